"""Adapts a C or C++ toolchain to the user's ``--compile-flags``, so that they work as they do in a Makefile.

Libraries go after the source file, paths in the flags are mounted in the sandbox, and sanitizers get enough memory.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path

from halo_forge.verifiers.toolchain import CompiledLanguage
from halo_forge.verifiers.tools.parts import refuse_home

_HEADER_OPTIONS = ("-I", "-isystem", "-iquote", "-idirafter", "-include")
_LINKER_OPTIONS = ("-L", "-l", "-Xlinker", "-Wl,")
_LIBRARY_EXTENSIONS = {".a", ".o", ".so"}
# These sanitizers reserve terabytes of address space, of which they use little.
_SHADOW_MEMORY_SANITIZERS = {"address", "hwaddress", "leak", "memory", "thread"}
# The leak check stops the program's threads with ptrace, which the sandbox bans. The default quarantine of 256 MB would
# count against the memory limit.
_SANITIZER_ENV = {
    "ASAN_OPTIONS": "detect_leaks=0:allocator_may_return_null=1:quarantine_size_mb=16",
    "LSAN_OPTIONS": "detect_leaks=0",
    "UBSAN_OPTIONS": "halt_on_error=1",  # by default it only prints, and the program would pass
}


def with_flags(spec: CompiledLanguage, user_flags: tuple[str, ...]) -> CompiledLanguage:
    """The toolchain with the user's flags. Raises ToolchainError if one names a directory that must stay hidden."""
    flags: list[str] = []
    libraries: list[str] = []
    header_paths: list[Path] = []
    library_paths: list[Path] = []
    for option, value in _split_options(user_flags):
        is_for_linker = option in _LINKER_OPTIONS or (not option and _is_library(value))
        if (path := _path_in(option, value)) is not None:
            value = str(path)
            directory = path if path.is_dir() else path.parent
            refuse_home(path, directory)
            (library_paths if is_for_linker else header_paths).append(directory)
        arguments = [option, value] if option == "-Xlinker" else [option + value]
        (libraries if is_for_linker else flags).extend(arguments)

    sanitizers = {name for flag in flags if flag.startswith("-fsanitize=") for name in flag.split("=")[1].split(",")}
    configured = replace(
        spec,
        flags=tuple(flags),
        libraries=tuple(libraries),
        compile_directories=(*header_paths, *library_paths),
        run_env=dict(spec.run_env) | (_SANITIZER_ENV if sanitizers else {}),
        has_shadow_memory=not sanitizers.isdisjoint(_SHADOW_MEMORY_SANITIZERS),
    )
    return configured.with_libraries_in(library_paths)


def named_paths(flags: Sequence[str]) -> Iterator[tuple[str, Path]]:
    """The files and directories of this machine that the flags name, each with its option."""
    for option, value in _split_options(flags):
        if (path := _path_in(option, value)) is not None:
            yield option, path


def _path_in(option: str, value: str) -> Path | None:
    is_path = option in (*_HEADER_OPTIONS, "-L") or (not option and _is_library(value))
    return _host_path(value) if is_path else None


def _split_options(arguments: Sequence[str]) -> Iterator[tuple[str, str]]:
    """Each flag as option and value: ``-Idir`` and ``-I dir`` give ``("-I", "dir")``, ``-O2`` gives ``("", "-O2")``."""
    remaining = iter(arguments)
    for argument in remaining:
        option = next((known for known in (*_HEADER_OPTIONS, *_LINKER_OPTIONS) if argument.startswith(known)), "")
        value = argument.removeprefix(option)
        if option and not value:  # "-I dir"
            value = next(remaining, "")
        yield option, value


def _is_library(argument: str) -> bool:
    """Whether an argument is a file for the linker, such as ``libz.so.1``."""
    return not argument.startswith("-") and not _LIBRARY_EXTENSIONS.isdisjoint(Path(argument).suffixes)


def _host_path(name: str) -> Path | None:
    """The real path of a file or directory on this machine; ``None`` if there is none.

    ``.`` is not resolved, because the user's working directory probably holds the expected outputs.
    """
    return Path(os.path.realpath(name)) if os.path.normpath(name) != "." and os.path.exists(name) else None
