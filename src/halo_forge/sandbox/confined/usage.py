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
_PAUSE_IN_SCANS = 100  # the pause after a scan, as a multiple of its CPU time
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
        self._files = 0
        self._bytes = 0
        self._free_bytes = 0
        self._free_inodes = 0
        self._next_scan = 0.0

    def memory_mb(self, pids: Collection[int]) -> float:
        with reading_as(self._uid):
            return super().memory_mb(pids)

    def kernel_mb(self, root: int, pids: Collection[int]) -> float:
        if not pids:  # the job has ended, and its files are being removed
            return 0.0
        opened = open_files(pids, self._uid)
        sockets = sum(stat.S_ISSOCK(status.st_mode) for status in opened)
        try:
            device = self._directories[0].stat().st_dev
            # A file that is deleted but still open takes space, and no scan finds it.
            deleted = [status for status in opened if status.st_nlink == 0 and status.st_dev == device]
            self._scan_if_needed()
        except OSError as error:
            # A tree that is nested too deeply to be measured counts as over the limit.
            self.has_too_many_files = error.errno == errno.ENAMETOOLONG
            return 0.0
        deleted_bytes = sum(status.st_blocks for status in deleted) * _BLOCK_BYTES
        self.has_too_many_files = self._bytes + deleted_bytes > self._max_bytes
        return (self._files + len(deleted)) * proc.INODE_MB + sockets * proc.SOCKET_MB

    def _scan_if_needed(self) -> None:
        """Add up the files. For a large tree that is slow, so it waits unless the disk's free space shows growth."""
        disk = os.statvfs(self._directories[0])
        free_bytes = disk.f_bfree * disk.f_frsize
        may_be_full = self._bytes + self._free_bytes - free_bytes > self._max_bytes
        has_doubled = self._free_inodes - disk.f_ffree > self._files
        is_due = self._files < _MANY_FILES or time.monotonic() >= self._next_scan
        if not (is_due or may_be_full or has_doubled):
            return

        started = time.thread_time()
        blocks = [status.st_blocks for status in _files_below(self._directories)]
        self._files = len(blocks)
        self._bytes = sum(blocks) * _BLOCK_BYTES
        self._free_bytes = free_bytes
        self._free_inodes = disk.f_ffree
        scan_s = time.thread_time() - started
        self._next_scan = time.monotonic() + min(_MAX_PAUSE_S, _PAUSE_IN_SCANS * scan_s)


def open_files(pids: Collection[int], uid: int | None) -> Collection[os.stat_result]:
    """The files and sockets that these processes of the user `uid` have open, each once."""
    with reading_as(uid):
        by_inode = {(status.st_dev, status.st_ino): status for pid in pids for status in _open_files(pid)}
    return by_inode.values()


def _open_files(pid: int) -> Iterator[os.stat_result]:
    with contextlib.suppress(OSError), os.scandir(f"/proc/{pid}/fd") as entries:  # it may have ended
        for entry in entries:
            with contextlib.suppress(OSError):
                yield entry.stat()


def _files_below(directories: Sequence[Path]) -> Iterator[os.stat_result]:
    rest = list(map(str, directories))
    while rest:
        with contextlib.suppress(FileNotFoundError, NotADirectoryError), os.scandir(rest.pop()) as entries:
            for entry in entries:
                with contextlib.suppress(FileNotFoundError):  # the job keeps running meanwhile
                    yield entry.stat(follow_symlinks=False)
                if entry.is_dir(follow_symlinks=False):
                    rest.append(entry.path)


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
        _prctl(_PR_SET_PDEATHSIG, death_signal.value)  # a change of ids resets these two
        if dumpable == 1:
            _prctl(_PR_SET_DUMPABLE, 1)


def _prctl(option: int, value: int = 0) -> int:
    return int(_libc.prctl(option, value, 0, 0, 0))
