"""Enforces the disk limit of a workspace, whose files lie on a file system without a quota.

Adding up a tree of thousands of files takes longer than most commands. So the file system's free space is watched
instead, which costs one system call. The files are added up only if the space that vanished while commands ran could
have reached the limit. Another process may free space at the same time and hide the growth, so they are also added up
at intervals of the commands' elapsed time.

A sparse file counts with its whole length, because reading it takes that much memory. The free space does not show it,
so a small tree is also added up after every command.

The limits of all workspaces together may be far more than the disk has. So each also gets a share of the free space.
Workspaces may belong to different processes, so they are counted by listing their directories.
"""

from __future__ import annotations

import os
import stat
import time
from collections.abc import Collection
from pathlib import Path

from halo_forge.errors import Shortage
from halo_forge.sandbox import proc
from halo_forge.sandbox.confined.directory import WORKSPACE_PREFIX
from halo_forge.sandbox.environment import MAX_UIDS, MEBIBYTE
from halo_forge.sandbox.supervise import Gauge
from halo_forge.sandbox.workspace.files import walk
from halo_forge.sandbox.zygote.confinement import is_disk_full

_BLOCK_BYTES = 512  # the unit of st_blocks
_MIN_FILE_BYTES = 4096  # so that the limit also bounds the number of files
_MIN_INTERVAL_S = 1.0
_INTERVAL_PER_SCAN_TIME = 50  # periodic scans add at most 2% to the time of commands
_FEW_FILES = 300  # scanning this many files takes about a millisecond
_CLEAN_UP_BYTES = MEBIBYTE  # what a command may add to a workspace that is already full
_MAX_SHARES = 16  # a workspace may take this multiple of an equal share of the free space, since most take none
_MAX_FRACTION = 0.5  # the most of the free space that one workspace may take
_MAX_FILE_FRACTION = 0.75  # the same for one file, as an rlimit: a small disk can fill up between two measurements
_FULL_DISK_WAIT_S, _FULL_DISK_POLL_S = 2.0, 0.1  # wait for the workspace that filled the disk to be removed
_NOTICE_S = 0.5  # long enough for every running command to be measured once
_ADVICE = "make room, or name a larger one in TMPDIR"


class DiskGauge(Gauge):
    """Measures the commands of one workspace, whose files below `directory` may take `max_mb`."""

    directory: Path

    def __init__(self, directory: Path, max_mb: int, uid: int | None) -> None:
        self.directory = directory
        self._device = directory.stat().st_dev
        self._max_mb = max_mb
        self.uid = uid
        self._max_bytes = max_mb * MEBIBYTE  # the current command's limit; higher if the workspace was full already
        self._free = self._free_space()
        self._checked_at = time.monotonic()
        self._used_bytes = 0  # bytes at the last scan
        self._new_bytes = 0  # bytes that the files may have gained since the last scan
        self._file_count = 0  # files at the last scan
        self._until_scan_s = 0.0  # elapsed time of commands until the next scan
        self._disk_bytes = 0  # bytes at the last scan, without the holes of sparse files
        self._workspace_count: int | None = None  # workspaces on this disk; counted at most once per command
        self._scan()
        self.mark()

    def mark(self) -> None:
        """Exempt the present files from the workspace's share of the free space. Only later additions count."""
        if self._new_bytes > MEBIBYTE:
            self._scan()
        self._bytes_at_mark = self._bytes_at_start = self._disk_bytes
        self._files_at_mark = self._files_at_start = self._file_count

    @property
    def file_mb(self) -> int:
        """The largest file that the next command may write.

        A command can overshoot the limit until it is measured. To keep that from adding up, commands can only read and
        delete once the files take twice the limit.
        """
        if self._used_bytes > 2 * self._max_mb * MEBIBYTE:
            return 0
        disk = os.statvfs(self.directory)
        if not disk.f_blocks:  # this file system gives no sizes
            return self._max_mb
        fitting_bytes = self._used_bytes + self._new_bytes + _MAX_FILE_FRACTION * disk.f_bavail * disk.f_frsize
        return min(self._max_mb, max(1, int(fitting_bytes) // MEBIBYTE))

    def note_oversized_file(self, file_mb: int) -> None:
        """Count a file that hit the size limit `file_mb`. Raises `Shortage` if lack of space had lowered that limit."""
        if 0 < file_mb < self._max_mb:
            raise Shortage(f"a file of over {file_mb:,} MB does not fit on the disk; {_ADVICE}")
        self.add(file_mb * MEBIBYTE)  # count it here, since other processes may have freed as much space

    def add(self, size: int) -> None:
        """Count a file that the free space may not show, such as one that halo-forge itself has written."""
        self._new_bytes += size + _MIN_FILE_BYTES

    def start(self) -> None:
        """Prepare for a command. Space that others have taken since the last command does not count."""
        give_up_at = time.monotonic() + _FULL_DISK_WAIT_S
        while is_disk_full(bytes(self.directory)) and time.monotonic() < give_up_at:
            time.sleep(_FULL_DISK_POLL_S)
        limit = self._max_mb * MEBIBYTE
        if self._used_bytes + self._new_bytes > limit:
            self._scan()
        self._bytes_at_start, self._files_at_start = self._disk_bytes, self._file_count
        self._workspace_count = None
        self._max_bytes = limit if self._used_bytes <= limit else self._used_bytes + _CLEAN_UP_BYTES
        self._free, self._checked_at = self._free_space(), time.monotonic()

    def exceeds_disk_limit(self, pids: Collection[int]) -> bool:
        """Whether the files take more than the command may use. `pids` is empty once the command has ended."""
        free, now = self._free_space(), time.monotonic()
        self._new_bytes += sum(max(0, before - after) for before, after in zip(self._free, free, strict=True))
        self._until_scan_s -= now - self._checked_at
        self._free, self._checked_at = free, now
        # If the workspace was full, the command may have made room, which the free space does not prove.
        was_full = self._used_bytes > self._max_mb * MEBIBYTE
        needs_final_scan = not pids and (was_full or self._file_count < _FEW_FILES)
        may_exceed_limit = self._used_bytes + self._new_bytes > self._max_bytes
        if needs_final_scan or may_exceed_limit or self._until_scan_s <= 0:
            self._scan(pids)
        return self._used_bytes > self._max_bytes

    def check_disk_share(self, pids: Collection[int]) -> None:
        if not self._is_beyond_share():
            return
        if self._new_bytes:  # the estimated growth may come from other workspaces, so measure exactly
            self._scan(pids)
            if not self._is_beyond_share():
                return
        raise Shortage(
            f"a workspace took more than its share of the disk's free space ({self._disk_bytes // MEBIBYTE:,} MB in "
            f"{self._file_count:,} files); {_ADVICE}"
        )

    def _is_beyond_share(self) -> bool:
        """Whether the running command may have taken the workspace past its share of the free bytes or inodes."""
        disk = os.statvfs(self.directory)
        on_disk, files = self._disk_bytes + self._new_bytes, self._file_count + self._new_bytes // _MIN_FILE_BYTES
        has_more_bytes = disk.f_blocks > 0 and on_disk > self._bytes_at_start + MEBIBYTE
        if has_more_bytes and self._exceeds_share(on_disk - self._bytes_at_mark, disk.f_bavail * disk.f_frsize):
            return True
        has_more_files = disk.f_files > 0 and files > self._files_at_start + _FEW_FILES
        return has_more_files and self._exceeds_share(files - self._files_at_mark, disk.f_favail)

    def _exceeds_share(self, taken: int, free: int) -> bool:
        fraction = taken / max(1, taken + free)
        if fraction <= _MAX_SHARES / MAX_UIDS:  # within the share even with the most workspaces possible
            return False
        if self._workspace_count is None:
            self._workspace_count = sum(name.startswith(WORKSPACE_PREFIX) for name in os.listdir(self.directory.parent))
        return fraction > min(_MAX_FRACTION, _MAX_SHARES / max(1, self._workspace_count))

    def wait_until_others_notice(self) -> None:
        """If the disk is full, wait until other workspaces have noticed, so they report a shortage, not a verdict."""
        if is_disk_full(bytes(self.directory)):
            time.sleep(_NOTICE_S)

    def kernel_mb(self, root: int, pids: Collection[int]) -> float:
        return proc.SOCKET_MB * sum(stat.S_ISSOCK(status.st_mode) for status in proc.open_files(pids, self.uid))

    def _free_space(self) -> tuple[int, int]:
        """The free blocks and the free inodes of the file system, both in bytes."""
        status = os.statvfs(self.directory)
        return status.f_bfree * status.f_frsize, status.f_ffree * _MIN_FILE_BYTES

    def _scan(self, pids: Collection[int] = ()) -> None:
        """Add up the files, including deleted ones that `pids` still have open."""
        started = time.monotonic()
        deleted = [
            status
            for status in proc.open_files(pids, self.uid)
            if not status.st_nlink and status.st_dev == self._device
        ]
        used = sum(map(_size, deleted))
        self._disk_bytes = sum(map(_size_on_disk, deleted))
        is_complete = True
        self._file_count = 0
        for _, status in walk(self.directory, is_changing=bool(pids)):
            self._file_count += 1
            if status is None:
                is_complete = False
            else:
                used += _size(status)
                self._disk_bytes += _size_on_disk(status)
        # A directory that can't be listed may hold anything, so keep the estimate if it is higher.
        self._used_bytes = used if is_complete else max(used, self._used_bytes + self._new_bytes)
        self._new_bytes = 0
        self._until_scan_s = max(_MIN_INTERVAL_S, _INTERVAL_PER_SCAN_TIME * (time.monotonic() - started))


def _size(status: os.stat_result) -> int:
    return max(_MIN_FILE_BYTES, status.st_size // _link_count(status), _size_on_disk(status))


def _size_on_disk(status: os.stat_result) -> int:
    return status.st_blocks * _BLOCK_BYTES // _link_count(status)


def _link_count(status: os.stat_result) -> int:
    """How many hard links share a file's blocks."""
    return 1 if stat.S_ISDIR(status.st_mode) else max(1, status.st_nlink)
