"""Defines `Ecosystem`, which each package manager's module (`node`, `go`, `cargo`, …) creates, and shared helpers."""

from __future__ import annotations

import os
import re
import shutil
from collections.abc import Callable, Iterable, Sequence, Set
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from halo_forge.types.project import Tree

_SKIPPED = frozenset({"vendor", "node_modules", "testdata", "fixtures", "__fixtures__"})  # third-party directories


@dataclass(frozen=True, slots=True)
class Packages:
    """The installed packages of one package manager, as commands in the sandbox get them.

    Attributes:
        read_only: the directories to mount.
        secret: the copies of the project and the credentials, which have to be hidden wherever they are visible.
        linking: calls of the shell functions in ``link.sh``, which make the packages usable.
        path: the directories that come first in ``PATH``.
    """

    read_only: Sequence[Path]
    secret: Sequence[Path]
    linking: Sequence[str]
    path: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class Ecosystem:
    """A package manager.

    Attributes:
        manifest: the name of the file that declares a package.
        own_names: the names of the packages that a tree declares.
        locate: returns the directories with the installed packages, given the repository and its newest tree.
        packages: builds `Packages` from the repository, the directories from `locate`, and the names from `own_names`.
        prebuild: returns a line for `linking_script` that compiles only a tree's dependencies, and the files it needs.
    """

    manifest: str
    own_names: Callable[[Tree], list[str]]
    locate: Callable[[Path, Tree], Iterable[Path]]
    packages: Callable[[Path, Sequence[Path], Set[str]], Packages]
    prebuild: Callable[[Tree], tuple[str, dict[str, str]]] | None = None


def declared_names(tree: Tree, manifest: str, parse_name: Callable[[bytes], str]) -> list[str]:
    """The package names in a tree's manifests, except in examples. `parse_name` may raise if there is no name."""
    names = set()
    for path in paths_named(tree, manifest):
        if "examples" in path.split("/"):  # an example is often named after the dependency that it shows
            continue
        with suppress(ValueError, LookupError, TypeError, SyntaxError):
            names.add(str(parse_name(tree.files[path])))
    return sorted(names)


def paths_named(tree: Tree, *names: str) -> list[str]:
    """The paths of the files that have one of these names, apart from tests' data and vendored packages."""
    return [path for path in tree.files if path.rpartition("/")[2] in names and _SKIPPED.isdisjoint(path.split("/"))]


def texts_named(tree: Tree, *names: str) -> dict[str, str]:
    return {path: tree.files[path].decode(errors="replace") for path in paths_named(tree, *names)}


def glob_in(directories: Iterable[Path], patterns: Sequence[str]) -> list[Path]:
    """The paths below these directories that fit one of the glob patterns."""
    return [path for directory in directories for pattern in patterns for path in directory.glob(pattern)]


def version_numbers(version: str) -> list[int]:
    """The numbers with which a version starts: ``[1, 2]`` for ``1.2-beta``, and none for ``${revision}``."""
    return list(map(int, re.findall(r"\d+", re.split(r"[^\d.]", version)[0])))


def tool_prefixes(tool: str) -> list[Path]:
    """The directory in which a tool is installed, such as ``/opt/node``; empty if it is not on PATH."""
    program = shutil.which(tool)
    return [] if program is None else [Path(os.path.realpath(program)).parents[1]]
