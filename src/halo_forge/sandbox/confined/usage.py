"""Measures the files and sockets of a running command (a job) in the confined sandbox. `supervise` polls this.

No file system of limited size stops it from filling the disk, so a job is killed once its files exceed their limit.
"""

from __future__ import annotations

import contextlib
import ctypes
import errno
import os
import stat
import time
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path

from halo_forge.sandbox import proc
from halo_forge.sandbox.supervise import Gauge
from halo_forge.sandbox.zygote.confinement import PR_SET_SECUREBITS, SECBIT_NO_SETUID_FIXUP

_PR_SET_PDEATHSIG = 1
_PR_GET_PDEATHSIG = 2
_PR_GET_DUMPABLE = 3
_PR_SET_DUMPABLE = 4
_PR_GET_SECUREBITS = 27
_BLOCK_BYTES = 512  # the unit of st_blocks
_MANY_FILES = 500  # a smaller tree is scanned at every measurement
_PAUSE_PER_SCAN_TIME = 100  # the pause after a scan, as a multiple of its CPU time
_MAX_PAUSE_S = 5.0
_libc = ctypes.CDLL(None)


class ConfinedGauge(Gauge):
    """Measures the memory, files and sockets of one job, which may store up to `max_bytes` in `directories`."""

    def __init__(self, directories: Sequence[Path], max_bytes: int, uid: int | None) -> None:
        self.directory = directories[0]
        self._directories = directories
        self._max_bytes = max_bytes
        self._uid = uid
        # What the last scan found: the job's files, and the free space of the file system.
        self._file_count = 0
        self._used_bytes = 0
        self._free_bytes = 0
        self._free_inodes = 0
        self._next_scan = 0.0

    def memory_mb(self, pids: Collection[int]) -> float:
        with reading_as(self._uid):
            return super().memory_mb(pids)

    def kernel_mb(self, root: int, pids: Collection[int]) -> float:
        if not pids:  # the job has ended, and its files are being removed
            return 0.0
        open_statuses = open_files(pids, self._uid)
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


def open_files(pids: Collection[int], uid: int | None) -> Collection[os.stat_result]:
    """The files and sockets that these processes of the user `uid` have open, each once."""
    with reading_as(uid):
        by_inode = {(status.st_dev, status.st_ino): status for pid in pids for status in _open_files(pid)}
    return by_inode.values()


def _open_files(pid: int) -> Iterator[os.stat_result]:
    with contextlib.suppress(OSError), os.scandir(f"/proc/{pid}/fd") as entries:  # the process may have ended
        for entry in entries:
            with contextlib.suppress(OSError):
                yield entry.stat()


def _files_below(directories: Sequence[Path]) -> Iterator[os.stat_result]:
    unvisited = list(map(str, directories))
    while unvisited:
        with contextlib.suppress(FileNotFoundError, NotADirectoryError), os.scandir(unvisited.pop()) as entries:
            for entry in entries:
                with contextlib.suppress(FileNotFoundError):  # the job keeps running meanwhile
                    yield entry.stat(follow_symlinks=False)
                if entry.is_dir(follow_symlinks=False):
                    unvisited.append(entry.path)


@contextlib.contextmanager
def reading_as(uid: int | None) -> Iterator[None]:
    """Switch this thread's file system ids to `uid`, so that it can read the job's files in /proc.

    Root in a container cannot read them otherwise, because it lacks CAP_SYS_PTRACE.
    """
    if uid is None:
        yield
        return
    securebits = _prctl(_PR_GET_SECUREBITS)
    dumpable = _prctl(_PR_GET_DUMPABLE)
    death_signal = ctypes.c_int()
    _libc.prctl(_PR_GET_PDEATHSIG, ctypes.byref(death_signal), 0, 0, 0)

    # Keep the capabilities during the switch, because the reader needs every capability of the job.
    _prctl(PR_SET_SECUREBITS, securebits | SECBIT_NO_SETUID_FIXUP)
    own_gid = _libc.setfsgid(uid)
    own_uid = _libc.setfsuid(uid)
    try:
        yield
    finally:
        _libc.setfsuid(own_uid)
        _libc.setfsgid(own_gid)
        _prctl(PR_SET_SECUREBITS, securebits)
        _prctl(_PR_SET_PDEATHSIG, death_signal.value)  # changing ids resets the death signal and the dumpable flag
        if dumpable == 1:
            _prctl(_PR_SET_DUMPABLE, 1)


def _prctl(option: int, value: int = 0) -> int:
    return int(_libc.prctl(option, value, 0, 0, 0))
