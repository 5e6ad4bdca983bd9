"""The `Ecosystem` for Rust: mounts the crates in ``CARGO_HOME``, and hides tokens and the project's own crates.

Limits: only the strict sandbox can reuse compiled crates. The confined one compiles them for each answer.
"""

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

from halo_forge.tasks.dependencies.installed.base import Ecosystem, Packages, declared_names, glob_in, texts_named
from halo_forge.types.project import Tree

_REGISTRY_KEYS = ("registry", "replace-with", "directory", "index")  # the config keys that never hold a token
_HAS_CREDENTIALS = re.compile(r"//[^/]*:[^/]*@|https?://[^/]*@")  # https://user:password@host, https://token@host


def _own_names(tree: Tree) -> list[str]:
    return declared_names(tree, "Cargo.toml", lambda content: tomllib.loads(content.decode())["package"]["name"])


def _locate_cargo(repository: Path, tree: Tree) -> list[Path]:
    return [Path(os.path.realpath(os.environ.get("CARGO_HOME") or Path.home() / ".cargo"))]


def _cargo_packages(repository: Path, cargo_homes: Sequence[Path], own_names: Set[str]) -> Packages:
    # Only these two directories are mounted, because the rest of CARGO_HOME holds tokens and installed programs.
    caches = [Path(os.path.realpath(path)) for path in glob_in(cargo_homes, ["registry", "git"])]
    # Mount each subdirectory separately, because the sandbox hides any "src" directly below a mounted directory.
    mounted = glob_in(caches, ["index", "cache", "src", "db", "checkouts"])
    clone_suffix = f"-{'[0-9a-f]' * 16}"  # cargo names a git clone after its repository, plus this hash
    patterns = ["credentials*", "config", "config.toml", f"git/*/{glob.escape(repository.name)}{clone_suffix}"]
    debian_copies = []
    for name in filter(re.compile(r"[\w-]+").fullmatch, own_names):
        release_pattern = f"{name}-[0-9]*.[0-9]*.[0-9]*"
        patterns += [f"registry/*/*/{release_pattern}", f"git/*/{name}{clone_suffix}"]
        debian_copies += glob_in([Path("/usr/share/cargo/registry")], [release_pattern])
    settings = "\n".join(line for home in cargo_homes for line in _registry_settings(home))
    linking = [shlex.join(["link_cargo", settings, *map(str, caches)])]
    if unreadable_crates := list(_unreadable_crates(caches)):
        linking.append(shlex.join(["unpack_again", *unreadable_crates]))
    to_hide = [*glob_in(cargo_homes, patterns), *debian_copies]
    return Packages(read_only=mounted, secret=to_hide, linking=[*linking, "check_cargo_lock"])


def _unreadable_crates(caches: Sequence[Path]) -> Iterator[str]:
    """The unpacked crates that a sandbox cannot read, as paths below ``registry/src``.

    cargo keeps the file modes of a crate's archive, and if halo-forge runs as root, the sandbox runs as another user.
    """
    if os.geteuid() != 0:
        return
    for crate in glob_in(caches, ["src/*/*"]):
        files = (Path(directory, name) for directory, _, names in os.walk(crate) for name in names)
        if any(not file.lstat().st_mode & stat.S_IROTH for file in files):
            yield f"{crate.parent.name}/{crate.name}"


def _registry_settings(home: Path) -> Iterator[str]:
    """The user's mirrors and registries as lines of TOML, without credentials. cargo needs them to find its cache."""
    with suppress(OSError, ValueError, AttributeError):
        config = tomllib.loads((home / "config.toml").read_text(encoding="utf-8"))
        for table in ("source", "registries"):
            for name, keys in config.get(table, {}).items():
                for key, value in keys.items():
                    if key in _REGISTRY_KEYS and not _HAS_CREDENTIALS.search(str(value)):
                        yield f"{table}.{json.dumps(name)}.{key} = {json.dumps(value)}"


def _prebuild_cargo(tree: Tree) -> tuple[str, dict[str, str]]:
    stubs = {path: "fn main() {}\n" for path in tree.files if path.endswith(".rs")}  # in place of the project's code
    return "prebuild_cargo", stubs | texts_named(tree, "Cargo.toml", "Cargo.lock")


ECOSYSTEM = Ecosystem("Cargo.toml", _own_names, _locate_cargo, _cargo_packages, _prebuild_cargo)
