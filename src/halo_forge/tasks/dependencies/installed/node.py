"""The `Ecosystem` for npm, pnpm and yarn: mounts a repository's ``node_modules``, and hides copies of the project."""

from __future__ import annotations

import json
import os
import shlex
from collections.abc import Iterator, Sequence, Set
from pathlib import Path

from halo_forge.tasks.dependencies.installed.base import Ecosystem, Packages, declared_names, matching, named, prefixes
from halo_forge.types.project import Tree

_NODE_CACHES = (".cache", ".vite*", ".tmp")
# As in a script of package.json, the programs of a package and of the workspace above it are found by their names.
_PROGRAMS = [f"{'../' * levels}node_modules/.bin" for levels in range(5)]


def _own_names(tree: Tree) -> list[str]:
    return declared_names(tree, "package.json", lambda content: json.loads(content)["name"])


def _locate_node(repository: Path, tree: Tree) -> Iterator[Path]:
    for manifest in named(tree, "package.json"):
        directory = (repository / manifest).with_name("node_modules")
        if directory.is_dir() and Path(os.path.realpath(directory.parent)).is_relative_to(repository):
            yield directory


def _node_packages(repository: Path, directories: Sequence[Path], own_names: Set[str]) -> Packages:
    real = [Path(os.path.realpath(directory)) for directory in directories]
    targets = [f"./{directory.relative_to(repository)}" for directory in directories]
    linking = [shlex.join(["link_node_modules", str(one), target]) for one, target in zip(real, targets, strict=True)]
    global_directories = [Path("/usr/share/nodejs"), *(prefix / "lib/node_modules" for prefix in prefixes("node"))]
    packages = (package for directory in real for package in _below_node_modules(directory))
    copies = [package for package in packages if _node_name(package) in own_names]
    copies += [directory / name for directory in global_directories for name in own_names if name and ".." not in name]
    credentials = [prefix / "etc/npmrc" for prefix in prefixes("node")]
    secret = [*copies, *matching(real, _NODE_CACHES), *credentials]
    return Packages(real, secret, [*linking, "link_package_managers"], _PROGRAMS).with_programs("pnpm", "yarn")


def _below_node_modules(directory: Path) -> Iterator[Path]:
    """The packages that are no links, at any depth and in pnpm's store."""
    for entry in directory.glob("*"):
        if entry.is_symlink() or not entry.is_dir():
            continue
        if entry.name.startswith("@") and directory.name == "node_modules":
            yield from _below_node_modules(entry)
        elif entry.name in (".pnpm", ".store"):
            for inner in matching([entry], ["*/node_modules"]):
                yield from _below_node_modules(inner)
            yield from matching([entry], ["*/package"])  # yarn's layout
        else:
            yield entry
            yield from _below_node_modules(entry / "node_modules")


def _node_name(package: Path) -> str:
    """The name that a package declares. Its directory may have an alias."""
    try:
        return str(json.loads((package / "package.json").read_bytes())["name"])
    except (OSError, ValueError, LookupError, TypeError):
        return package.name


ECOSYSTEM = Ecosystem("package.json", _own_names, _locate_node, _node_packages)
