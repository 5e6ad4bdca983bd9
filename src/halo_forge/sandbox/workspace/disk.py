"""Enforces the disk limit of a workspace, whose files lie on a file system without a quota.

Adding up a tree of thousands of files takes longer than most commands. So the file system's free space is watched
instead, which costs one system call. The files are added up only if the space that vanished while commands ran could
have reached the limit. Another process may free space at the same time and hide the growth, so they are also added up
at intervals of the commands' elapsed time.

A sparse file counts with its whole length, because reading it takes that much memory. The free space does not show it,
so a small tree is also added up after every command.
"""

from __future__ import annotations

import os
import stat
import time
from collections.abc import Collection
from pathlib import Path

from halo_forge.sandbox import proc
from halo_forge.sandbox.confined.usage import open_files, reading_as
from halo_forge.sandbox.environment import MEBIBYTE
from halo_forge.sandbox.supervise import Gauge
from halo_forge.sandbox.workspace.files import walk

_BLOCK_BYTES = 512
_MIN_FILE_BYTES = 4096  # so that the limit also bounds the number of files
_MIN_INTERVAL_S = 1.0
_INTERVAL_IN_SCANS = 50  # scans at intervals add at most a fiftieth to the time of commands
_FEW_FILES = 300  # adding up so many takes about a millisecond
_CLEAN_UP_BYTES = MEBIBYTE  # what a command may add to a workspace that is already full


class DiskGauge(Gauge):
    """Measures the commands of one workspace, whose files below `directory` may take `max_mb`."""

    def __init__(self, directory: Path, max_mb: int, uid: int | None) -> None:
        self._directory = directory
        self._device = directory.stat().st_dev
        self._max_mb = max_mb
        self._uid = uid
        self._allowed = max_mb * MEBIBYTE
        self._free = self._free_space()
        self._checked_at = time.monotonic()
        self._used = 0  # bytes at the last scan
        self._growth = 0  # bytes that the files may have gained since
        self._files = 0  # at the last scan
        self._next_scan_s = 0.0  # elapsed time of commands until the next scan
        self._scan()

    @property
    def file_mb(self) -> int:
        """The largest file that the next command may write.

        A command can overshoot the limit until it is measured. To keep that from adding up, commands can only read and
        delete once the files take twice the limit.
        """
        return 0 if self._used > 2 * self._max_mb * MEBIBYTE else self._max_mb

    def add(self, size: int) -> None:
        """Count a file that the free space may not show, such as one that halo-forge itself has written."""
        self._growth += size + _MIN_FILE_BYTES

    def start(self) -> None:
        """Prepare for a command. Space that others have taken since the last command does not count."""
        limit = self._max_mb * MEBIBYTE
        if self._used + self._growth > limit:
            self._scan()
        self._allowed = limit if self._used <= limit else self._used + _CLEAN_UP_BYTES
        self._free, self._checked_at = self._free_space(), time.monotonic()

    def exceeds_disk_limit(self, pids: Collection[int]) -> bool:
        """Whether the files take more than the command may use. `pids` is empty once the command has ended."""
        free, now = self._free_space(), time.monotonic()
        self._growth += sum(max(0, before - after) for before, after in zip(self._free, free, strict=True))
        self._next_scan_s -= now - self._checked_at
        self._free, self._checked_at = free, now
        # If the workspace was full, the command may have made room, which the free space does not prove.
        was_full = not pids and self._used > self._max_mb * MEBIBYTE
        is_quick = not pids and self._files < _FEW_FILES
        if was_full or is_quick or self._used + self._growth > self._allowed or self._next_scan_s <= 0:
            self._scan(pids)
        return self._used > self._allowed

    def memory_mb(self, pids: Collection[int]) -> float:
        with reading_as(self._uid):
            return super().memory_mb(pids)

    def kernel_mb(self, root: int, pids: Collection[int]) -> float:
        return proc.SOCKET_MB * sum(stat.S_ISSOCK(found.st_mode) for found in open_files(pids, self._uid))

    def _free_space(self) -> tuple[int, int]:
        """The free blocks and the free inodes of the file system, both in bytes."""
        found = os.statvfs(self._directory)
        return found.f_bfree * found.f_frsize, found.f_ffree * _MIN_FILE_BYTES

    def _scan(self, pids: Collection[int] = ()) -> None:
        """Add up the files, including deleted ones that `pids` still have open."""
        started = time.monotonic()
        deleted = (
            found for found in open_files(pids, self._uid) if not found.st_nlink and found.st_dev == self._device
        )
        used = sum(map(_size, deleted))
        is_complete = True
        self._files = 0
        for _, found in walk(self._directory, is_changing=bool(pids)):
            self._files += 1
            if found is None:
                is_complete = False
            else:
                used += _size(found)
        # Anything may lie in a directory that can't be listed, so the estimate stands.
        self._used = used if is_complete else max(used, self._used + self._growth)
        self._growth = 0
        self._next_scan_s = max(_MIN_INTERVAL_S, _INTERVAL_IN_SCANS * (time.monotonic() - started))


def _size(found: os.stat_result) -> int:
    names = 1 if stat.S_ISDIR(found.st_mode) else max(1, found.st_nlink)  # hard links share their blocks
    return max(_MIN_FILE_BYTES, max(found.st_size, found.st_blocks * _BLOCK_BYTES) // names)
