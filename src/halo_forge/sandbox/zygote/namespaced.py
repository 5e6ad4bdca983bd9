"""The zygote of the strict sandbox: a prestarted process that forks for each command, and gives the fork namespaces.

It runs inside bubblewrap. `forker` has the loop, which calls the methods below, and `isolation` makes the system
calls.
"""

from __future__ import annotations

import os
import time

from . import isolation
from .forker import Forker
from .server import SIGKILL, reap

TYPE_CHECKING = False  # importing `typing` would slow down the zygote's start
if TYPE_CHECKING:
    from _socket import socket as Socket

    from .messages import Job
    from .server import Exit

_SOCKSTAT_BYTES = 4096
_SOCKET_CHECKS, _SOCKET_CHECK_EVERY_S = 40, 0.005  # retries, as the kernel frees some sockets after a delay


class NamespacedForker(Forker):
    """A zygote that isolates each fork in new Linux namespaces.

    With `fork_is_init`, the fork is process 1 of its PID namespace. Otherwise the idle process `_init_pid` is.
    """

    def __init__(self, control: Socket, program: bytes, *, fork_is_init: bool) -> None:
        self._fork_is_init = fork_is_init
        self._filter = isolation.filter_argument(program) if program else None
        isolation.empty_bounding_set()
        self._pid_namespace_fd = os.open("/proc/self/ns/pid", os.O_RDONLY)
        self._sockstat_fd = os.open("/proc/self/net/sockstat", os.O_RDONLY)
        self._socket_count = self._count_sockets()
        isolation.call(*isolation.NOT_DUMPABLE)  # process 1 of each fork shares all memory with this one
        super().__init__(control)

    def _prepare(self, *, has_new_server: bool = False) -> None:
        if has_new_server:
            self._socket_count = self._count_sockets()
        self._init_pid = isolation.new_namespace(self._pid_namespace_fd, fork_is_init=self._fork_is_init)

    def _enter(self, job: Job) -> None:
        if self._init_pid:
            os.setpgid(0, 1)  # join the group of process 1, so that a signal to the fork's group misses the zygote
        else:
            os.setsid()
        isolation.enter_namespaces(job[2])  # the capacity of /tmp

    def _drop_privileges(self, job: Job) -> None:
        rlimits, uid, outer_ids, _ = job[-1]
        isolation.drop_privileges(uid, outer_ids, rlimits, self._filter)

    def _end_fork(self, pid: int) -> Exit:
        if self._init_pid:
            os.kill(self._init_pid, SIGKILL)
        end = reap(pid)
        if self._init_pid:
            os.waitpid(self._init_pid, 0)
        return end

    def _is_clean(self) -> bool:
        """Whether the ended fork left no sockets behind. One sent over itself (SCM_RIGHTS) outlives its process."""
        for _ in range(_SOCKET_CHECKS):
            remaining = self._count_sockets()
            if remaining <= self._socket_count:
                self._socket_count = remaining
                return True
            time.sleep(_SOCKET_CHECK_EVERY_S)
        return False

    def _count_sockets(self) -> int:
        """The number of sockets, including connections in TIME-WAIT, which keep a port for a minute after they end."""
        fields = os.pread(self._sockstat_fd, _SOCKSTAT_BYTES, 0).split()  # "sockets: used 3 TCP: inuse 0 orphan 0 tw 1"
        return int(fields[fields.index(b"used") + 1]) + int(fields[fields.index(b"tw") + 1])
