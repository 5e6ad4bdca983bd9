"""Lists the files of an installed program: its links, its shared libraries, and its directories beside ``bin``.

A prefix such as ``~/.local`` or a conda installation also has the user's data and logins. So a program gets only the
directories that are its own, and those that hold the libraries that it loads.
"""

from __future__ import annotations

import os
import re
import subprocess
from collections.abc import Collection, Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

from halo_forge.errors import ToolchainError
from halo_forge.sandbox.visible import SYSTEM, is_in_system
from halo_forge.verifiers.tools.observing import TIMEOUT_S

NAMED_DIRECTORIES = tuple(f"{parent}/{{name}}*" for parent in ("lib", "lib64", "libexec", "share"))
"""Where an installation keeps a program's files by convention, as in ``share/cmake-4.4``."""
_LOADED_LIBRARY = re.compile(r" => (/.*) \(0x")  # "libz.so.1 => /opt/lib/libz.so.1 (0x00007f80ab200000)"
_PACKAGED = tuple(root / name for root in (SYSTEM, Path("/")) for name in ("bin", "lib", "lib64", "libexec", "share"))


class Parts(NamedTuple):
    """What a program needs besides itself.

    Attributes:
        paths: its files and directories.
        runtime: for a compiler, the directories of the libraries that its programs load, such as libstdc++.
        env: the variables without which it would not find its parts.
    """

    paths: tuple[Path, ...] = ()
    runtime: tuple[Path, ...] = ()
    env: tuple[tuple[str, str], ...] = ()


class Libraries(NamedTuple):
    """The directories of the libraries that some programs load, and those that only ``LD_LIBRARY_PATH`` reveals."""

    directories: list[Path]
    search_path: list[str]


def is_packaged(path: Path) -> bool:
    """Whether a file belongs to the distribution, whose programs need nothing outside /usr."""
    return any(map(path.resolve().is_relative_to, _PACKAGED))


def in_prefix(program: Path, patterns: Iterable[str]) -> Iterator[Path]:
    """The paths that match in the installation of ``PREFIX/bin/program``. ``.`` stands for all of it."""
    prefix = program.resolve().parent.parent
    for pattern in patterns:
        yield from [prefix] if pattern == "." else sorted(prefix.glob(pattern))


def npm_packages(program: Path) -> list[Path]:
    """The outermost ``node_modules`` that contains a program, which has its dependencies; none for other programs."""
    return [parent for parent in program.resolve().parents if parent.name == "node_modules"][-1:]


def named_in(arguments: Iterable[str]) -> Iterator[Path]:
    """The files and directories that arguments name, as in ``-L/opt/lib`` or ``-Wl,-rpath,/opt/lib``."""
    for argument in arguments:
        for name in re.findall(r"(?:^(?:-\w+)?|[=,:@])(/[^,:]*)", argument):
            if os.path.exists(name) and not holds_home(Path(name)):
                yield Path(name)


def libraries_of(paths: Iterable[Path], search_path: str = "") -> Libraries:
    """The libraries of the programs among `paths`. `search_path` is the ``LD_LIBRARY_PATH`` that they start with."""
    programs = sorted({path.resolve() for path in paths if is_native(path) and not is_packaged(path)})
    listing = _list_libraries(programs, search_path="")
    needs_search_path = bool(search_path) and "not found" in listing
    if needs_search_path:
        listing = _list_libraries(programs, search_path)

    directories = dict.fromkeys(Path(file).parent for file in _LOADED_LIBRARY.findall(listing))
    searched = [entry for entry in search_path.split(":") if needs_search_path and Path(entry) in directories]
    return Libraries(list(directories), searched)


def is_native(path: Path) -> bool:
    if not path.is_file():
        return False
    with path.open("rb") as file:
        return file.read(4) == b"\x7fELF"


def _list_libraries(programs: Collection[Path], search_path: str) -> str:
    if not programs:
        return ""
    listing = subprocess.run(
        ["ldd", *programs],
        env={"LD_LIBRARY_PATH": search_path, "LC_ALL": "C"},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,  # it has the versions of libraries that are not found
        timeout=TIMEOUT_S,
        check=False,
    )
    return os.fsdecode(listing.stdout)


def mounts_for(tool: Path, paths: Iterable[Path]) -> tuple[Path, ...]:
    """What the sandbox has to show so that these paths work in it: their real paths, and the links on the way.

    Raises ToolchainError if programs would see the user's home directory.
    """
    mounts: dict[Path, None] = {}
    for path in filter(os.path.exists, paths):
        mounts |= dict.fromkeys((path.resolve(), *links_followed(path)))
    outside = tuple(path for path in mounts if not is_in_system(path))
    for path in outside:
        if not path.is_symlink():
            refuse_home(tool, path)
    return outside


def links_followed(path: Path) -> Iterator[Path]:
    """Each symbolic link that is passed while the absolute `path` is resolved, such as ``env/bin/python``."""
    for step in (*reversed(path.parents), path):
        if step.is_symlink():
            link = step.parent.resolve() / step.name
            yield link
            yield from links_followed(link.parent / link.readlink())


def holds_home(directory: Path) -> bool:
    return Path.home().resolve().is_relative_to(directory.resolve())


def refuse_home(tool: Path, directory: Path) -> None:
    """Raise ToolchainError if programs would see the user's home directory, because `tool` needs `directory`."""
    if holds_home(directory):
        raise ToolchainError(
            f"{tool} can't be used, because programs would see all of {directory}; install it in a directory of its own"
        )
