"""Measures the files and sockets of a running command (a job) in the confined sandbox. `supervise` polls this.

No file system of limited size stops it from filling the disk, so a job is killed once its files exceed their limit.

Limits: a tree of many files is scanned up to `_MAX_PAUSE_S` apart, unless the disk's free space shows that it has
grown. So the excess is noticed later if another process frees space at the same time.
"""

from __future__ import annotations

import contextlib
import errno
import os
import stat
import time
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path

from halo_forge.sandbox import proc
from halo_forge.sandbox.supervise import Gauge

_BLOCK_BYTES = 512  # the unit of st_blocks
_MANY_FILES = 500  # a smaller tree is scanned at every measurement
_PAUSE_PER_SCAN_TIME = 100  # the pause after a scan, as a multiple of its CPU time
_MAX_PAUSE_S = 5.0


class ConfinedGauge(Gauge):
    """Measures the memory, files and sockets of one job, which may store up to `max_bytes` in `directories`."""

    def __init__(self, directories: Sequence[Path], max_bytes: int, uid: int | None) -> None:
        self.directory = directories[0]
        self._directories = directories
        self._max_bytes = max_bytes
        self.uid = uid
        # What the last scan found: the job's files, and the free space of the file system.
        self._file_count = 0
        self._used_bytes = 0
        self._free_bytes = 0
        self._free_inodes = 0
        self._next_scan = 0.0

    def kernel_mb(self, root: int, pids: Collection[int]) -> float:
        if not pids:  # the job has ended, and its files are being removed
            return 0.0
        open_statuses = proc.open_files(pids, self.uid)
        sockets = sum(stat.S_ISSOCK(status.st_mode) for status in open_statuses)
        try:
            device = self._directories[0].stat().st_dev
            # A file that is deleted but still open takes space, and no scan finds it.
            deleted_files = [status for status in open_statuses if status.st_nlink == 0 and status.st_dev == device]
            self._scan_if_needed()
        except OSError as error:
            # A tree that is nested too deeply to be measured counts as over the limit.
            self.files_exceed_limit = error.errno == errno.ENAMETOOLONG
            return 0.0
        deleted_bytes = sum(status.st_blocks for status in deleted_files) * _BLOCK_BYTES
        self.files_exceed_limit = self._used_bytes + deleted_bytes > self._max_bytes
        return (self._file_count + len(deleted_files)) * proc.INODE_MB + sockets * proc.SOCKET_MB

    def _scan_if_needed(self) -> None:
        """Add up the file sizes. A large tree is scanned only at intervals, or if the free space suggests growth."""
        disk = os.statvfs(self._directories[0])
        free_bytes = disk.f_bfree * disk.f_frsize
        # What the whole file system has lost since the last scan may all have gone to this job.
        lost_bytes, lost_inodes = self._free_bytes - free_bytes, self._free_inodes - disk.f_ffree
        may_be_full = self._used_bytes + lost_bytes > self._max_bytes
        files_may_have_doubled = lost_inodes > self._file_count
        is_due = self._file_count < _MANY_FILES or time.monotonic() >= self._next_scan
        if not (is_due or may_be_full or files_may_have_doubled):
            return

        started = time.thread_time()
        blocks = [status.st_blocks for status in _files_below(self._directories)]
        self._file_count = len(blocks)
        self._used_bytes = sum(blocks) * _BLOCK_BYTES
        self._free_bytes = free_bytes
        self._free_inodes = disk.f_ffree
        scan_s = time.thread_time() - started
        self._next_scan = time.monotonic() + min(_MAX_PAUSE_S, _PAUSE_PER_SCAN_TIME * scan_s)


def _files_below(directories: Sequence[Path]) -> Iterator[os.stat_result]:
    unvisited = list(map(str, directories))
    while unvisited:
        with contextlib.suppress(FileNotFoundError, NotADirectoryError), os.scandir(unvisited.pop()) as entries:
            for entry in entries:
                with contextlib.suppress(FileNotFoundError):  # the job keeps running meanwhile
                    yield entry.stat(follow_symlinks=False)
                if entry.is_dir(follow_symlinks=False):
                    unvisited.append(entry.path)
