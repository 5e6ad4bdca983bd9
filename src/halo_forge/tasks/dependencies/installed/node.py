"""The `Ecosystem` for npm, pnpm and yarn: mounts a repository's ``node_modules``, and hides copies of the project."""

from __future__ import annotations

import json
import os
import shlex
from collections.abc import Iterator, Sequence, Set
from pathlib import Path

from halo_forge.tasks.dependencies.installed.base import (
    Ecosystem,
    Packages,
    declared_names,
    glob_in,
    paths_named,
    tool_prefixes,
)
from halo_forge.types.project import Tree

_NODE_CACHES = (".cache", ".vite*", ".tmp")
# Added to PATH, so that commands find the programs of a package and of its workspace, as npm scripts do.
_BIN_PATH = [f"{'../' * levels}node_modules/.bin" for levels in range(5)]


def _own_names(tree: Tree) -> list[str]:
    return declared_names(tree, "package.json", lambda content: json.loads(content)["name"])


def _locate_node(repository: Path, tree: Tree) -> Iterator[Path]:
    for manifest in paths_named(tree, "package.json"):
        directory = (repository / manifest).with_name("node_modules")
        if directory.is_dir() and Path(os.path.realpath(directory.parent)).is_relative_to(repository):
            yield directory


def _node_packages(repository: Path, directories: Sequence[Path], own_names: Set[str]) -> Packages:
    resolved = [Path(os.path.realpath(directory)) for directory in directories]
    targets = [f"./{directory.relative_to(repository)}" for directory in directories]
    linking = [
        shlex.join(["link_node_modules", str(source), target]) for source, target in zip(resolved, targets, strict=True)
    ]
    global_directories = [Path("/usr/share/nodejs"), *(prefix / "lib/node_modules" for prefix in tool_prefixes("node"))]
    packages = (package for directory in resolved for package in _installed_packages(directory))
    copies = [package for package in packages if _package_name(package) in own_names]
    copies += [directory / name for directory in global_directories for name in own_names if name and ".." not in name]
    credentials = [prefix / "etc/npmrc" for prefix in tool_prefixes("node")]
    to_hide = [*copies, *glob_in(resolved, _NODE_CACHES), *credentials]
    return Packages(resolved, to_hide, [*linking, "link_package_managers"], _BIN_PATH)


def _installed_packages(directory: Path) -> Iterator[Path]:
    """The package directories in a ``node_modules``, at any depth and in pnpm's store. Symlinks are skipped."""
    for entry in directory.glob("*"):
        if entry.is_symlink() or not entry.is_dir():
            continue
        if entry.name.startswith("@") and directory.name == "node_modules":  # a scope, such as @types
            yield from _installed_packages(entry)
        elif entry.name in (".pnpm", ".store"):
            for inner in glob_in([entry], ["*/node_modules"]):
                yield from _installed_packages(inner)
            yield from glob_in([entry], ["*/package"])  # yarn's layout
        else:
            yield entry
            yield from _installed_packages(entry / "node_modules")


def _package_name(package: Path) -> str:
    """The name that a package declares. Its directory name may be an alias."""
    try:
        return str(json.loads((package / "package.json").read_bytes())["name"])
    except (OSError, ValueError, LookupError, TypeError):
        return package.name


ECOSYSTEM = Ecosystem("package.json", _own_names, _locate_node, _node_packages)
