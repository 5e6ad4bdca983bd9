"""Identifies the headers and libraries that ``--compile-flags`` names, because verdicts depend on their content."""

from __future__ import annotations

import hashlib
import os
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from halo_forge._util.caching.known_hashes import known_sha256
from halo_forge.advice import say
from halo_forge.verifiers.languages.c_flags import named_paths

TOOL_NAME = say("files of [[--compile-flags]]")
# A folder may also have results or build products, which change from run to run.
_HEADER_EXTENSIONS = frozenset(
    ["", ".c", ".cc", ".cpp", ".def", ".h", ".hh", ".hpp", ".hxx", ".inc", ".inl", ".ipp", ".tcc", ".tpp"]
)
_SYSTEM_FOLDERS = ("/usr/include", "/usr/lib", "/usr/lib64")  # they are large, and change only with the system


def as_tool(flags: Sequence[str]) -> dict[str, str]:
    """An entry for the versions of a run's tools, with a digest of these files; empty if the flags name none."""
    digest, has_paths = hashlib.sha256(), False
    for option, path in named_paths(flags):
        if any(map(path.is_relative_to, _SYSTEM_FOLDERS)):
            continue
        has_paths = True
        for file in sorted(_files(option, path, flags)):
            with suppress(OSError):  # the compiler cannot read it either
                digest.update(os.fsencode(os.path.relpath(file, path)) + known_sha256(file).encode())
    return {TOOL_NAME: digest.hexdigest()[:16]} if has_paths else {}


def _files(option: str, path: Path, flags: Sequence[str]) -> Iterator[Path]:
    if not path.is_dir():
        yield path
    elif option == "-L":
        for name in (flag.removeprefix("-l") for flag in flags if not flag.startswith("-") or flag.startswith("-l")):
            yield from (file for file in (path / f"lib{name}.a", path / f"lib{name}.so") if file.is_file())
    else:
        for folder, subfolders, names in path.walk():
            subfolders[:] = (name for name in subfolders if not name.startswith("."))
            headers = (folder / name for name in names if not name.startswith("."))
            yield from (file for file in headers if file.suffix.lower() in _HEADER_EXTENSIONS and file.is_file())
