"""Reads a directory into a `Tree`.

A tree is shown to a model and to its programs, so nothing outside the directory is read: a link is followed only to a
file inside it. Empty directories are not kept.
"""

from __future__ import annotations

import os
from collections.abc import Collection, Iterable, Iterator
from pathlib import Path, PurePosixPath

from halo_forge.errors import quote_path
from halo_forge.types.project import Tree, is_safe_relative_path

MAX_FILES = 20_000
MAX_MB = 256
# Version history and bytecode may reveal the solution. The other names are caches or installed packages.
LEFT_OUT = frozenset({".git", ".hg", ".svn", "__pycache__", ".pytest_cache", ".DS_Store", "node_modules", ".venv"})


def read_tree(directory: Path, left_out: Collection[str] = LEFT_OUT) -> Tree:
    """Read the files below a directory, skipping names in `left_out`. Raises ValueError if unreadable or too large."""
    root = Path(os.path.realpath(directory))
    return read_files(root, _paths(root, root, left_out), advice="remove what the tests do not need")


def read_files(root: Path, paths: Iterable[str], advice: str) -> Tree:
    """Read these files below `root`. Raises ValueError if one is unreadable, or with `advice` if they are too large."""
    files: dict[str, Path] = {}
    size = 0
    try:
        for path in paths:
            files[path] = root / path
            size += files[path].stat().st_size
            if len(files) > MAX_FILES or size > MAX_MB * 1024 * 1024:
                limit = f"{MAX_FILES} files" if len(files) > MAX_FILES else f"{MAX_MB} MB"
                raise ValueError(f"{quote_path(str(root))} has more than {limit}; {advice}")
        executable = frozenset(path for path, file in files.items() if file.stat().st_mode & 0o100)
        return Tree({path: file.read_bytes() for path, file in files.items()}, executable)
    except OSError as error:
        raise ValueError(f"{quote_path(str(error.filename))} cannot be read: {error.strerror}; check it") from None


def parent_directories(paths: Iterable[str]) -> set[str]:
    """All directories that contain one of these relative paths, at any depth: ``a/b`` gives ``a`` and ``.``."""
    return {str(parent) for path in paths for parent in PurePosixPath(path).parents}


def directories_with(marker: str, directory: Path, depth: int, skipped: Collection[str] = ()) -> Iterator[Path]:
    """Yield the outermost directories that have the file `marker`, down to `depth` levels below `directory`."""
    if os.path.isfile(directory / marker):
        yield directory
    elif depth:
        for child in sorted(filter(os.path.isdir, directory.glob("[!.]*"))):
            if child.name not in skipped:
                yield from directories_with(marker, child, depth - 1, skipped)


def _paths(directory: Path, root: Path, left_out: Collection[str]) -> Iterator[str]:
    for entry in sorted(directory.iterdir()):
        if entry.name in left_out:
            continue
        if entry.is_symlink() and not (entry.is_file() and entry.resolve().is_relative_to(root)):
            raise ValueError(f"the link {quote_path(str(entry))} leads to no file of the tree; put a copy in its place")
        if entry.is_dir():
            yield from _paths(entry, root, left_out)
        elif entry.is_file():
            path = entry.relative_to(root).as_posix()
            if not is_safe_relative_path(path):
                raise ValueError(f"the name of {quote_path(path)} has a character that is no text; rename it")
            yield path
