"""Finds the files that a workspace's commands have added, changed or deleted, for `Workspace.changes`.

It runs outside the sandbox and does not use git, whose index and configuration a command can change. It compares
content, the executable bit and link targets, as git does. Empty directories, FIFOs and sockets are not files.
"""

from __future__ import annotations

import hashlib
import os
import stat
from collections.abc import Callable, Iterator, Set
from dataclasses import dataclass
from io import BufferedReader
from pathlib import Path
from typing import NamedTuple

from halo_forge.sandbox.workspace.files import walk


@dataclass(frozen=True, slots=True)
class File:
    """A regular file or a symbolic link.

    Attributes:
        content: empty for a link.
        link: the target, if it is a symbolic link.
    """

    content: bytes = b""
    executable: bool = False
    link: str | None = None


class _Entry(NamedTuple):
    status: os.stat_result
    digest: bytes


class Snapshot:
    """The state of the files below `tree` when the snapshot was made, apart from the `ignored` paths."""

    def __init__(self, tree: Path, ignored: Set[str] = frozenset()) -> None:
        self._tree = tree
        self._ignored = ignored
        os.utime(tree.parent)  # touch it, to read the time from the file system's own clock, which may be coarse
        self._created_ns = tree.parent.stat().st_ctime_ns
        self._entries = {path: _Entry(status, self._digest(path, status)) for path, status in self._files().items()}

    def changes(self, include: Callable[[str, int], bool]) -> dict[str, File | None]:
        """The files that were added, changed or deleted (``None``), for which ``include(path, size)`` is true."""
        return {
            path: None if status is None else self._read(path, status)
            for path, status in self._changed()
            if include(path, 0 if status is None else status.st_size)
        }

    def changed_sizes(self) -> dict[str, int | None]:
        """The size of each file that was added or changed since, and ``None`` for each that was deleted."""
        return {path: None if status is None else status.st_size for path, status in self._changed()}

    def _changed(self) -> Iterator[tuple[str, os.stat_result | None]]:
        files = self._files()
        for path in sorted(files.keys() | self._entries.keys()):
            status = files.get(path)
            if status is None or self._differs(path, status):
                yield path, status

    def _files(self) -> dict[str, os.stat_result]:
        return {
            path: status
            for path, status in walk(self._tree, skipped_names=(".git",))
            if status is not None and (stat.S_ISREG(status.st_mode) or stat.S_ISLNK(status.st_mode))
            if path not in self._ignored
        }

    def _differs(self, path: str, status: os.stat_result) -> bool:
        old_entry = self._entries.get(path)
        if old_entry is None or _type_mode_and_size(old_entry.status) != _type_mode_and_size(status):
            return True
        # A command can fake the mtime, but not the ctime. Only a write within the same clock tick keeps the ctime.
        is_untouched = os.path.samestat(old_entry.status, status) and old_entry.status.st_ctime_ns == status.st_ctime_ns
        if is_untouched and status.st_ctime_ns < self._created_ns:  # that tick was over before the snapshot
            return False
        return self._digest(path, status) != old_entry.digest

    def _digest(self, path: str, status: os.stat_result) -> bytes:
        if stat.S_ISLNK(status.st_mode):
            return os.fsencode(os.readlink(self._tree / path))
        with self._open(path, status) as file:
            return hashlib.file_digest(file, "sha256").digest()

    def _read(self, path: str, status: os.stat_result) -> File:
        if stat.S_ISLNK(status.st_mode):
            return File(link=os.readlink(self._tree / path))
        with self._open(path, status) as file:
            return File(file.read(), executable=bool(status.st_mode & stat.S_IXUSR))

    def _open(self, path: str, status: os.stat_result) -> BufferedReader:
        real_path = f"{self._tree}/{path}"
        if status.st_mode & stat.S_IRUSR:
            return open(real_path, "rb")
        os.chmod(real_path, stat.S_IRUSR)  # a command has made the file unreadable
        try:
            return open(real_path, "rb")
        finally:
            os.chmod(real_path, stat.S_IMODE(status.st_mode))


def _type_mode_and_size(status: os.stat_result) -> tuple[int, int, int]:
    return stat.S_IFMT(status.st_mode), status.st_mode & stat.S_IXUSR, status.st_size
