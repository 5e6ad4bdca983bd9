"""Reads /proc for the CPU time, memory, waiting time, open files and children of processes.

Nearly all of this is readable for every user, so it also works for processes in a sandbox that run as a different user.
A process that ends while it is being read counts as zero.

Limits: the kernel discards the CPU time of a process whose parent ignores SIGCHLD. `TreeMeter` keeps its last
measurement of such a process. Any CPU time that the process used after that measurement is lost.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
import re
import threading
import time
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

from halo_forge.sandbox.zygote.confinement import PR_SET_SECUREBITS, SECBIT_NO_SETUID_FIXUP
from halo_forge.sandbox.zygote.process_calls import children as children  # a zygote can't import this module
from halo_forge.sandbox.zygote.process_calls import tree as tree

_TICK_S = 1.0 / os.sysconf("SC_CLK_TCK")
_PAGE_MB = os.sysconf("SC_PAGE_SIZE") / 2**20
_PROC = "/proc"
INODE_MB = 1 / 1024  # approximate kernel memory for one file in a tmpfs
SOCKET_MB = 0.25  # approximate capacity of a socket's buffers (net.core.wmem_default)
# A line of /proc/PID/maps such as "7f00-7f80 rw-s 00000000 00:01 1034   /dev/zero (deleted)"
_SHARED_MAPPING = re.compile(rb"^([0-9a-f]+)-([0-9a-f]+) \S+ \S+ \S+ (\d+) +/dev/zero \(deleted\)$", re.MULTILINE)
_SOCKETS = re.compile(rb"^sockets: used (\d+)", re.MULTILINE)  # "sockets: used 12"
_PF_FORKNOEXEC = 0x40
_PR_SET_PDEATHSIG = 1
_PR_GET_PDEATHSIG = 2
_PR_GET_DUMPABLE = 3
_PR_SET_DUMPABLE = 4
_PR_GET_SECUREBITS = 27
_libc = ctypes.CDLL(None)


class Stat(NamedTuple):
    """A line of /proc/PID/stat. `own_s` is the process's CPU time, and `reaped_s` that of its reaped children."""

    state: str
    session: int
    started: int
    own_s: float
    reaped_s: float
    threads: int
    virtual_mb: float
    rss_mb: float
    parent: int = 0
    is_copy: bool = False  # whether it was forked, and has not called exec since


@dataclass(frozen=True, slots=True)
class TreeUsage:
    """The CPU time that a process tree has used so far, and the memory that it uses now."""

    pids: tuple[int, ...] = ()
    cpu_s: float = 0.0
    rss_mb: float = 0.0
    virtual_mb: float = 0.0
    threads: int = 0


@dataclass(slots=True)
class TreeMeter:
    """Measures one or more process trees repeatedly."""

    _last: dict[int, Stat] = field(default_factory=dict)
    _unreaped_cpu_s: float = 0.0
    _shared_baseline_s: dict[int, float] = field(default_factory=dict)  # pid in `shared` -> its earlier CPU time

    def measure(self, roots: Iterable[int], shared: Iterable[int] = ()) -> TreeUsage:
        """The usage of `roots` and their descendants.

        Args:
            shared: processes that also take part, but were started earlier. The CPU time that they had used before
                their first measurement is not counted.
        """
        pids = set(tree(*roots))
        for pid in shared:
            pids.add(pid)
            if pid not in self._shared_baseline_s and (current := stat(pid)) is not None:
                self._shared_baseline_s[pid] = current.own_s + current.reaped_s
        stats = {pid: current for pid in pids | self._last.keys() if (current := stat(pid)) is not None}
        # A different start time means that the process id was reused.
        stats = {pid: new for pid, new in stats.items() if new.started == self._last.get(pid, new).started}
        # When a process is reaped, its CPU time moves to its parent's `reaped_s`. Keep what has arrived at no parent.
        gone_s = sum(last.own_s + last.reaped_s for pid, last in self._last.items() if pid not in stats)
        credited_s = sum(stats[pid].reaped_s - last.reaped_s for pid, last in self._last.items() if pid in stats)
        self._unreaped_cpu_s += max(0.0, gone_s - credited_s)
        self._last = stats
        living_s = sum(process.own_s + process.reaped_s for process in stats.values())
        return TreeUsage(
            pids=tuple(stats),
            cpu_s=self._unreaped_cpu_s + living_s - sum(self._shared_baseline_s.values()),
            rss_mb=sum(process.rss_mb for process in stats.values()),
            virtual_mb=sum(process.virtual_mb for process in stats.values()),
            threads=sum(process.threads for process in stats.values()),
        )


@dataclass(slots=True)
class WaitMeter:
    """Measures how long a process tree was ready to run but got no CPU (schedstat, second field).

    Waiting times are only added up for threads that ran one after the other. Otherwise a tree with parallel threads
    would collect more waiting time than has elapsed, and could sleep for that long later. The processes that serve a
    job, such as its monitor, take turns with it: the job sleeps while they wait, so their time is added to its own.

    Limits: the time that a thread waited after its last measurement is lost, so children that live for a few hundredths
    of a second are missed.
    """

    longest_s: float = 0.0  # the result: the waiting time of the job and of the processes that serve it
    _started: float = field(default_factory=time.monotonic)
    _job_wait_s: float = 0.0  # of the job alone
    _wait_before_thread: dict[str, float] = field(default_factory=dict)  # thread -> the tree's earlier wait
    _shared_wait_s: dict[int, float] = field(default_factory=dict)  # pid in `shared` -> its last measured wait

    def measure(self, pids: Iterable[int], shared: Collection[int] = ()) -> None:
        """Update `longest_s` with the waiting times of the threads of these processes.

        Args:
            shared: those of `pids` that serve the job and were started earlier, see `TreeMeter.measure`.
        """
        previous_job_wait_s = self._job_wait_s
        known_threads = self._wait_before_thread
        self._wait_before_thread = {}
        new_shared_wait_s = 0.0
        for pid in pids:
            waits = _waiting_times(pid)
            if pid not in shared:
                for task, waited_s in waits.items():  # a thread's wait adds to what the tree had before it appeared
                    self._wait_before_thread[task] = known_threads.get(task, previous_job_wait_s)
                    self._job_wait_s = max(self._job_wait_s, self._wait_before_thread[task] + waited_s)
            elif waits:
                waited_s = max(waits.values())
                new_shared_wait_s += max(0.0, waited_s - self._shared_wait_s.get(pid, waited_s))
                self._shared_wait_s[pid] = waited_s
        # The job and its helpers may have waited at the same time, so cap the sum at the elapsed time.
        combined_s = self.longest_s + self._job_wait_s - previous_job_wait_s + new_shared_wait_s
        capped_s = min(combined_s, time.monotonic() - self._started)
        self.longest_s = max(self._job_wait_s, capped_s)


def _waiting_times(pid: int) -> dict[str, float]:
    """How long each thread of a process has waited for a CPU, in seconds."""
    lines = {task: read_file(f"{_PROC}/{pid}/task/{task}/schedstat").split() for task in _list(f"{_PROC}/{pid}/task")}
    return {task: int(values[1]) / 1e9 for task, values in lines.items() if len(values) == 3}  # the wait is in ns


def stat(pid: int) -> Stat | None:
    """The content of /proc/PID/stat; ``None`` if there is no such process."""
    line = read_file(f"{_PROC}/{pid}/stat")
    if not line:
        return None
    values = line[line.rindex(b")") + 2 :].split()  # the name before it may contain spaces and brackets
    user, system, waited_user, waited_system = map(int, values[11:15])
    return Stat(
        state=values[0].decode(),
        session=int(values[3]),
        started=int(values[19]),
        own_s=(user + system) * _TICK_S,
        reaped_s=(waited_user + waited_system) * _TICK_S,
        threads=int(values[17]),
        virtual_mb=int(values[20]) / 2**20,
        rss_mb=int(values[21]) * _PAGE_MB,
        parent=int(values[1]),
        is_copy=bool(int(values[6]) & _PF_FORKNOEXEC),
    )


def adopted() -> list[int]:
    """The children of the main thread, to which the kernel gives this process's orphans, and of the calling thread.

    `children` reads a file for every thread, and a run may have hundreds.
    """
    threads = {os.getpid(), threading.get_native_id()}
    return [int(child) for task in threads for child in read_file(f"{_PROC}/self/task/{task}/children").split()]


def niceness_of(pid: int) -> int:
    """The niceness of a process; 0 if there is no such process."""
    with contextlib.suppress(ProcessLookupError):
        return os.getpriority(os.PRIO_PROCESS, pid)
    return 0


def set_session_niceness(pid: int, niceness: int) -> bool:
    """Set the niceness of the session that a process belongs to.

    The kernel may divide CPU time among sessions first (autogroup). The niceness of a process then only counts within
    its session. Returns False if the caller should try again later, because the kernel rate-limits ordinary users.
    """
    try:
        with open(f"{_PROC}/{pid}/autogroup", "w") as file:
            file.write(str(niceness))
    except BlockingIOError:
        return False
    except OSError:
        pass  # the kernel has no autogroups, or the process has ended
    return True


def memory_mb(pids: Iterable[int]) -> float:
    """Memory of processes. Each page counts once, and shared memory counts with its mapped size, used or not.

    Resident size is not enough: it counts a page once for every process that shares it, and leaves out shared memory
    that was written and then released with MADV_DONTNEED. An unreadable process counts with its whole address space.
    """
    total_mb = 0.0
    shared_mb: dict[bytes, float] = {}
    for pid in pids:
        rollup = read_file(f"{_PROC}/{pid}/smaps_rollup")
        if not rollup:
            current = stat(pid)
            total_mb += current.virtual_mb if current is not None else 0.0
            continue
        kilobytes = {line.split(b":")[0]: int(line.split()[1]) for line in rollup.splitlines()[1:]}
        total_mb += (kilobytes.get(b"Pss", 0) - kilobytes.get(b"Pss_Shmem", 0)) / 1024
        for start, end, inode in _SHARED_MAPPING.findall(read_file(f"{_PROC}/{pid}/maps")):
            shared_mb[inode] = max(shared_mb.get(inode, 0.0), (int(end, 16) - int(start, 16)) / 2**20)
    return total_mb + sum(shared_mb.values())


def kernel_memory_mb(pid: int, directory: str) -> float:
    """Kernel memory for the files below `directory` and for the sockets that the sandboxed process `pid` sees."""
    sockets = _SOCKETS.search(read_file(f"{_PROC}/{pid}/net/sockstat"))
    inside = f"{_PROC}/{pid}/root{directory}"
    used_inodes = 0
    with contextlib.ExitStack() as stack, contextlib.suppress(OSError):
        fd = os.open(inside, os.O_PATH | os.O_DIRECTORY)  # open it once, because bwrap may still be moving the mounts
        stack.callback(os.close, fd)
        # If the device is the same, bwrap has not mounted the tmpfs yet, and this is the host's directory.
        if os.fstat(fd).st_dev != os.stat(directory).st_dev:
            files = os.fstatvfs(fd)
            used_inodes = files.f_files - files.f_ffree
    return used_inodes * INODE_MB + (int(sockets[1]) * SOCKET_MB if sockets else 0.0)


def threads_of(uid: int) -> int:
    """The number of threads that a user has on this machine."""
    total = 0
    for entry in filter(str.isdigit, _list(_PROC)):
        with contextlib.suppress(OSError):  # it has ended
            if os.stat(f"{_PROC}/{entry}").st_uid == uid and (current := stat(int(entry))) is not None:
                total += current.threads
    return total


def read_file(path: str) -> bytes:
    """The content of a file of the kernel; empty if it can't be read."""
    try:
        with open(path, "rb", buffering=0) as file:
            return file.readall()
    except OSError:
        return b""


def _list(path: str) -> list[str]:
    try:
        return os.listdir(path)
    except OSError:
        return []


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


@contextlib.contextmanager
def reading_as(uid: int | None) -> Iterator[None]:
    """Switch this thread's file system ids to `uid`, so that it can read that user's files in /proc.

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
