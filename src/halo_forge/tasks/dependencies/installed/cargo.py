"""The `Ecosystem` for Rust: mounts the crates in the user's ``CARGO_HOME``, and hides tokens and the project's own."""

from __future__ import annotations

import glob
import json
import os
import re
import shlex
import stat
import tomllib
from collections.abc import Iterator, Sequence, Set
from contextlib import suppress
from pathlib import Path

from halo_forge.tasks.dependencies.installed.base import (
    Ecosystem,
    Packages,
    Prebuild,
    declared_names,
    matching,
    named,
    texts,
)
from halo_forge.types.project import Tree

_REGISTRY_KEYS = ("registry", "replace-with", "directory", "index")  # those of cargo's keys that hold no token
_HAS_CREDENTIALS = re.compile(r"//[^/]*:[^/]*@|https?://[^/]*@")  # https://user:password@host, https://token@host


def _own_names(tree: Tree) -> list[str]:
    return declared_names(tree, "Cargo.toml", lambda content: tomllib.loads(content.decode())["package"]["name"])


def _locate_cargo(repository: Path, tree: Tree) -> list[Path]:
    return [Path(os.path.realpath(os.environ.get("CARGO_HOME") or Path.home() / ".cargo"))]


def _cargo_packages(repository: Path, homes: Sequence[Path], own_names: Set[str]) -> Packages:
    # Only these two directories are mounted, because the others have tokens and installed programs.
    caches = [Path(os.path.realpath(path)) for path in matching(homes, ["registry", "git"])]
    # Each part is mounted by itself, because the sandbox hides a "src" that lies directly below a mounted directory.
    mounted = matching(caches, ["index", "cache", "src", "db", "checkouts"])
    clone = f"-{'[0-9a-f]' * 16}"  # follows the last name in the address of a git dependency
    patterns = ["credentials*", "config", "config.toml", f"git/*/{glob.escape(repository.name)}{clone}"]
    debian_copies = []
    for name in filter(re.compile(r"[\w-]+").fullmatch, own_names):
        version = f"{name}-[0-9]*.[0-9]*.[0-9]*"
        patterns += [f"registry/*/*/{version}", f"git/*/{name}{clone}"]
        debian_copies += matching([Path("/usr/share/cargo/registry")], [version])
    settings = "\n".join(line for home in homes for line in _registry_settings(home))
    linking = [shlex.join(["link_cargo", settings, *map(str, caches)])]
    if unreadable := list(_unreadable_crates(caches)):
        linking.append(shlex.join(["unpack_again", *unreadable]))
    return Packages(mounted, [*matching(homes, patterns), *debian_copies], [*linking, "check_cargo_lock"])


def _unreadable_crates(caches: Sequence[Path]) -> Iterator[str]:
    """The unpacked crates that a sandbox cannot read, as paths below ``registry/src``.

    cargo keeps the modes of a crate's archive, and the sandbox of root runs as another user.
    """
    for crate in matching(caches, ["src/*/*"]) if os.geteuid() == 0 else ():
        files = (Path(directory, name) for directory, _, names in os.walk(crate) for name in names)
        if any(not file.lstat().st_mode & stat.S_IROTH for file in files):
            yield f"{crate.parent.name}/{crate.name}"


def _registry_settings(home: Path) -> Iterator[str]:
    """The user's mirrors and registries as lines of TOML, without credentials. cargo finds cached crates by them."""
    with suppress(OSError, ValueError, AttributeError):
        config = tomllib.loads((home / "config.toml").read_text(encoding="utf-8"))
        for table in ("source", "registries"):
            for name, keys in config.get(table, {}).items():
                for key, value in keys.items():
                    if key in _REGISTRY_KEYS and not _HAS_CREDENTIALS.search(str(value)):
                        yield f"{table}.{json.dumps(name)}.{key} = {json.dumps(value)}"


def _prebuild_cargo(tree: Tree) -> Prebuild:
    stubs = {path: "fn main() {}\n" for path in tree.files if path.endswith(".rs")}
    return Prebuild("prebuild_cargo", stubs | texts(tree, named(tree, "Cargo.toml", "Cargo.lock")))


ECOSYSTEM = Ecosystem("Cargo.toml", _own_names, _locate_cargo, _cargo_packages, _prebuild_cargo)
