"""`Ecosystem`, which the module of each package manager (`node`, `go`, `cargo`, …) fills in, and their helpers."""

from __future__ import annotations

import os
import re
import shutil
from collections.abc import Callable, Iterable, Mapping, Sequence, Set
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

from halo_forge.types.project import Tree

_SYSTEM = Path("/usr")  # is mounted in every sandbox
_FOREIGN = frozenset({"vendor", "node_modules", "testdata", "fixtures", "__fixtures__"})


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

    def with_programs(self, *names: str) -> Packages:
        """These packages with those of the programs `names` that the user has installed outside /usr."""
        shown, path = list(self.read_only), list(self.path)
        for program in filter(None, map(shutil.which, names)):
            link = Path(os.path.realpath(os.path.dirname(program)), os.path.basename(program))
            real = Path(os.path.realpath(link))
            if real.is_relative_to(_SYSTEM) or (directory := _installation_directory(real)) is None:
                continue
            shown.append(directory)
            if not link.is_relative_to(_SYSTEM):
                if not link.is_relative_to(directory):
                    shown.append(link)
                path.append(str(link.parent))
        return replace(self, read_only=shown, path=path)


@dataclass(frozen=True, slots=True)
class Prebuild:
    """A line for `linking_script` that compiles a project's dependencies, and the files that it needs."""

    line: str = ""
    files: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Ecosystem:
    """A package manager.

    Attributes:
        manifest: the name of the file that declares a package.
        own_names: the names of the packages that a tree declares.
        locate: the directories with the installed packages, given the repository and its newest tree.
        packages: given the repository, those directories, and the names of the project's own packages.
        prebuild: how to compile the dependencies of a tree, but nothing of the tree itself.
    """

    manifest: str
    own_names: Callable[[Tree], list[str]]
    locate: Callable[[Path, Tree], Iterable[Path]]
    packages: Callable[[Path, Sequence[Path], Set[str]], Packages]
    prebuild: Callable[[Tree], Prebuild] = lambda tree: Prebuild()


def declared_names(tree: Tree, manifest: str, name_in: Callable[[bytes], str]) -> list[str]:
    """The names in a tree's manifests, apart from those of examples. `name_in` may fail on a file without one."""
    names = set()
    for path in named(tree, manifest):
        if "examples" in path.split("/"):  # an example is often named after the dependency that it shows
            continue
        with suppress(ValueError, LookupError, TypeError, SyntaxError):
            names.add(str(name_in(tree.files[path])))
    return sorted(names)


def named(tree: Tree, *names: str) -> list[str]:
    """The paths of the files that have one of these names, apart from tests' data and vendored packages."""
    return [path for path in tree.files if path.rpartition("/")[2] in names and _FOREIGN.isdisjoint(path.split("/"))]


def texts(tree: Tree, paths: Iterable[str]) -> dict[str, str]:
    return {path: tree.files[path].decode(errors="replace") for path in paths}


def matching(directories: Iterable[Path], patterns: Sequence[str]) -> list[Path]:
    """The paths below these directories that fit one of the glob patterns."""
    return [path for directory in directories for pattern in patterns for path in directory.glob(pattern)]


def version_numbers(version: str) -> list[int]:
    """The numbers with which a version starts: ``[1, 2]`` for ``1.2-beta``, and none for ``${revision}``."""
    return list(map(int, re.findall(r"\d+", re.split(r"[^\d.]", version)[0])))


def prefixes(tool: str) -> list[Path]:
    """The directory in which a tool is installed, such as ``/opt/node``; empty if it is not on PATH."""
    program = shutil.which(tool)
    return [] if program is None else [Path(os.path.realpath(program)).parents[1]]


def _installation_directory(program: Path) -> Path | None:
    """The directory that a program needs; ``None`` if that would show the user's other files too."""
    packages = [parent for parent in program.parents if parent.parent.name == "node_modules"]
    prefix = program.parents[1] if program.parent.name == "bin" else program.parent
    directory = packages[-1] if packages else prefix
    shared = (Path.home() / ".local/share").resolve()
    return None if shared.is_relative_to(directory) else directory
