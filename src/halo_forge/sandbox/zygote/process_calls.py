"""Checks the system calls with which a program (a job) in the confined sandbox starts, signals or affects processes.

This runs in the monitor, the trusted process to which seccomp passes those calls (`monitor`). That is a subreaper, so
every process of a job descends from it, and none starts without its consent. So it can limit their number, and can kill
them all, however quickly they try to fork.
"""

from __future__ import annotations

import errno
import os
from sys import byteorder

from .caller import CONTINUE, error, field, read_file, signed

TYPE_CHECKING = False  # importing `typing` would slow down the zygote's start
if TYPE_CHECKING:
    from collections.abc import Callable

    from .caller import Caller

HOST_NAME = "sandbox"
_SIGKILL = 9
_SA_RESTART = 0x10000000
_WORD_BYTES, _NAME_BYTES = 8, 65  # field sizes in struct sigaction and in struct utsname
_ALL_CHILDREN = 0x40000000  # __WALL


class ProcessCalls:
    """The handlers of process-related system calls, for one job at a time; see `file_calls`.

    Args:
        root_pids: returns the children of the monitor that belong to the job: its first process, and orphans.
    """

    def __init__(self, root_pids: Callable[[], list[int]]) -> None:
        self._root_pids = root_pids
        self._first_pid = self._max_threads = self._thread_count = 0
        # Cached, because checking that these threads still exist is much quicker than finding them.
        self._counted_threads: list[int] = []

    def begin(self, first_pid: int, max_threads: int) -> None:
        """Start tracking the job with this first process. It may have `max_threads` processes and threads."""
        self._first_pid, self._max_threads, self._thread_count = first_pid, max_threads, 1
        self._counted_threads = []

    def reap_orphans(self) -> None:
        """Reap the orphans that have ended, as process 1 would."""
        for pid in self._root_pids():
            if pid != self._first_pid:
                os.waitpid(pid, os.WNOHANG | _ALL_CHILDREN)

    def is_member(self, pid: int) -> bool:
        """Whether a process or thread belongs to the job."""
        root_pids = self._root_pids()
        try:
            while pid > 1:
                status = b"/proc/%d/status" % pid
                if int(field(status, b"Tgid")) in root_pids:
                    return True
                pid = int(field(status, b"PPid"))
        except (OSError, IndexError):
            pass  # the process has ended
        return False

    def clone(self, *_: object) -> int:
        """Allow a new process or thread, unless the job has reached its limit."""
        if self._thread_count >= self._max_threads:  # the count may be too high, because the monitor sees no exits
            was_at_limit = len(self._counted_threads) >= self._max_threads
            is_still_at_limit = was_at_limit and all(map(_process_group, self._counted_threads))  # none has ended
            if not is_still_at_limit:
                self.reap_orphans()
                self._counted_threads = [int(thread) for pid in self._members() for thread in _threads(pid)]
            self._thread_count = len(self._counted_threads)
            if self._thread_count >= self._max_threads:
                raise error(errno.EAGAIN)
        self._thread_count += 1
        return CONTINUE

    def kill(self, caller: Caller, target: int, number: int, *_: int) -> int:
        pid = signed(target)
        if pid >= 0:  # 0 is the caller's group, which lies within the job's own session
            return self._allow_within_job(caller, pid)
        if pid == -1:  # every process that the caller may signal
            others = set(self._members()) - {int(caller.status(b"Tgid"))}
            signalled = [member for member in others if _try_signal(member, signed(number))]
            if not signalled:
                raise error(errno.ESRCH)
            return 0
        if -pid not in map(_process_group, self._members()):  # any other negative number names a process group
            raise error(errno.ESRCH)
        return CONTINUE

    def _allow_within_job(self, caller: Caller, target: int, *_: int) -> int:
        """Allow a call whose first argument is a process or thread of the job."""
        pid = signed(target)
        if pid in (1, os.getpid()):
            return 0  # ignore the call, as the kernel does for signals to process 1 of a namespace
        if pid not in (0, caller.thread) and not self.is_member(pid):
            raise error(errno.ESRCH)
        return CONTINUE

    def setpriority(self, caller: Caller, which: int, who: int, *_: int) -> int:
        if signed(which) != os.PRIO_PROCESS:
            raise error(errno.EPERM)
        return self._allow_within_job(caller, who)

    def rt_sigaction(self, caller: Caller, _sigchld: int, action: int, *_: int) -> int:
        """Add SA_RESTART to a SIGCHLD handler that a program installs, so that interrupted system calls restart.

        A call that waits for the monitor can be interrupted, and shells do not expect that of fork() or stat().
        """
        if action and int.from_bytes(caller.read(action, _WORD_BYTES), byteorder) > 1:  # neither default nor ignored
            flags = int.from_bytes(caller.read(action + _WORD_BYTES, _WORD_BYTES), byteorder)
            caller.write(action + _WORD_BYTES, (flags | _SA_RESTART).to_bytes(_WORD_BYTES, byteorder))
        return CONTINUE

    def uname(self, caller: Caller, result: int, *_: int) -> None:
        system, _name, *rest = os.uname()
        names = (system, HOST_NAME, *rest, "(none)")
        caller.write(result, b"".join(name.encode().ljust(_NAME_BYTES, b"\0") for name in names))

    def handlers(self) -> dict[str, Callable[..., int | None]]:
        """The handlers by system call name."""
        signals = ("tkill", "tgkill", "rt_sigqueueinfo", "rt_tgsigqueueinfo")
        scheduling = ("sched_setaffinity", "sched_setattr", "sched_setparam", "sched_setscheduler")
        return {
            **dict.fromkeys(("clone", "fork", "vfork"), self.clone),
            **dict.fromkeys(signals + scheduling, self._allow_within_job),
            **{name: getattr(self, name) for name in ("kill", "setpriority", "rt_sigaction", "uname")},
        }

    def _members(self) -> list[int]:
        return tree(*self._root_pids())


def tree(*roots: int) -> list[int]:
    """These processes and all their living descendants."""
    pids = list(roots)
    for pid in pids:  # the list grows during the loop
        pids += children(pid)
    return pids


def children(pid: int) -> list[int]:
    """The children of a process, including zombies."""
    pids: list[int] = []
    for thread in _threads(pid):
        try:  # noqa: SIM105 - importing contextlib would slow down the zygote's start
            pids += map(int, read_file(b"/proc/%d/task/%s/children" % (pid, thread)).split())
        except OSError:
            pass  # the thread has ended
    return pids


def end_processes(root_pids: Callable[[], list[int]]) -> None:
    """Kill and reap the children that `root_pids` returns, and then their adopted orphans, until none is left."""
    while pids := root_pids():
        for pid in pids:
            os.kill(pid, _SIGKILL)
        for pid in pids:
            os.waitpid(pid, _ALL_CHILDREN)


def _threads(pid: int) -> list[bytes]:
    try:
        return os.listdir(b"/proc/%d/task" % pid)
    except OSError:
        return []


def _try_signal(pid: int, number: int) -> bool:
    try:
        os.kill(pid, number)
    except ProcessLookupError:
        return False
    return True


def _process_group(pid: int) -> int:
    """The process group of a process or thread; 0 if it has ended."""
    try:
        return os.getpgid(pid)
    except ProcessLookupError:
        return 0
