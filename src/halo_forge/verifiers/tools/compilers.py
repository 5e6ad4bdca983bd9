"""Asks gcc or clang where its parts are: its passes, assembler, linker, headers and libraries."""

from __future__ import annotations

import os
import re
import shlex
import shutil
from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import partial
from itertools import pairwise
from pathlib import Path

from halo_forge.verifiers.tools.installed import Tool
from halo_forge.verifiers.tools.observing import Launch
from halo_forge.verifiers.tools.parts import Parts, is_packaged, named_in

# With these, a compiler reads more directories. They count only if its own script sets them, and not the user's shell.
_SEARCH_VARIABLES = ("CPATH", "C_INCLUDE_PATH", "CPLUS_INCLUDE_PATH", "LIBRARY_PATH", "GCC_EXEC_PREFIX")
_COMPANIONS = ("bin/*gcov", "bin/*gcc-ar", "bin/*gcc-nm", "bin/*gcc-ranlib")  # for coverage and link-time optimisation
_COMMAND = re.compile(r'^ ("?/.* -E .*)', re.M)  # the preprocessor's command, as -v prints it
_HEADER_DIRECTORIES = re.compile(r"^#include \"\.\.\.\" search starts here:$(.*?)^End of search list", re.M | re.S)
_STATED_FILE = re.compile(r"^(?:COLLECT_GCC=|Configuration file: |Reading specs from )(/.*)", re.M)
_LIBRARY_DIRECTORIES = re.compile(r"^libraries: =?(.*)", re.M)


def c_compiler(name: str, install: str = "") -> Tool:
    """A compiler for C or C++ that takes gcc's options."""
    return Tool(name, install, files=_COMPANIONS, ask=partial(_parts, "c++" if name.endswith("++") else "c"))


def _parts(language: str, launch: Launch) -> Parts:
    changed = {name: value for name, value in launch.env.items() if value != os.getenv(name)}
    own_variables = {name: changed[name] for name in _SEARCH_VARIABLES if name in changed}
    other_variables = {name: value for name, value in launch.env.items() if name not in _SEARCH_VARIABLES}
    launch = replace(launch, env=other_variables | own_variables)

    report = launch.ask("-v", "-E", "-x", language, os.devnull).stderr
    preprocessor = [word for line in _COMMAND.findall(report) for word in shlex.split(line)]
    sysroots = [Path(word) for flag, word in pairwise(preprocessor) if flag == "-isysroot"]
    sysroots = [path.resolve() for path in sysroots if path.resolve() != Path("/")]
    headers = [Path(line.strip()) for block in _HEADER_DIRECTORIES.findall(report) for line in block.splitlines()]
    libraries = _library_directories(launch)
    binutils, binutils_path = _binutils(launch)

    paths = (
        *_passes(preprocessor, launch.program),
        *binutils,
        *map(Path, _STATED_FILE.findall(report)),
        *sysroots,
        *filter(Path.is_absolute, headers),
        *libraries,
    )
    env = own_variables | ({"COMPILER_PATH": binutils_path} if binutils_path else {})
    return Parts(paths, tuple(_runtime(libraries, sysroots)), tuple(env.items()))


def _passes(preprocessor: list[str], driver: Path) -> Iterator[Path]:
    """gcc's compiler proper, and its directory with the other passes. clang does all in one program."""
    for program in map(Path, preprocessor[:1]):
        yield program
        if program.resolve().parent != driver.resolve().parent:
            yield program.parent


def _library_directories(launch: Launch) -> list[Path]:
    listed = ":".join(_LIBRARY_DIRECTORIES.findall(launch.ask("-print-search-dirs").stdout)).split(":")
    directories = [*named_in((*launch.before, *launch.after)), *map(Path, listed)]
    return [path for path in directories if path.is_absolute() and path.is_dir()]


def _binutils(launch: Launch) -> tuple[list[Path], str]:
    """The assembler and the linker, and the directories of those that the compiler takes from the user's PATH."""
    programs: list[Path] = []
    directories: dict[str, None] = {}
    for name in ("as", "ld"):
        stated = launch.ask(f"-print-prog-name={name}").stdout.strip()
        if (found := shutil.which(stated, path=launch.env.get("PATH"))) is None:
            continue
        programs.append(program := Path(found).absolute())
        if found != stated and not is_packaged(program):
            directories[str(program.parent)] = None
    return programs, ":".join(directories)


def _runtime(libraries: Iterable[Path], sysroots: list[Path]) -> Iterator[Path]:
    """The directories with the compiler's own shared libraries. The C library of a sysroot is only for linking."""
    for directory in dict.fromkeys(path.resolve() for path in libraries):
        is_for_linking = any(map(directory.is_relative_to, sysroots))
        if not is_for_linking and not is_packaged(directory) and any(directory.glob("*.so.*")):
            yield directory
