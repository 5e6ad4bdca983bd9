"""Lets a zygote (the prestarted process that forks for each command, or job) keep a helper process across jobs.

That helper is the *server*, an isolated fork. This module is the zygote's handle on it, and runs in the sandbox. The
only server is the process that runs Python tests (`halo_forge.verifiers.inside.serving`), but nothing here knows what
it does. For each job, these messages cross its control socket:

1. To the server: the job's CPU time limit, with the job's named descriptors and two pipes to the job's fork.
2. From the server, any number of times: ``SECONDS``. It asks how the fork has ended, and waits that long for it.
   The reply is the exit code or minus the signal, or is empty if the fork still runs.
3. From the server: ``CPU_MICROSECONDS more``, or ``CPU_MICROSECONDS last`` if it takes no further job. The job is over.
"""

from __future__ import annotations

import os
from resource import RLIMIT_CPU

from .messages import FIRST_NAMED, STDERR, readable, send
from .syscalls import pidfd_open

TYPE_CHECKING = False  # importing `typing` would slow down the zygote's start
if TYPE_CHECKING:
    from _socket import socket as Socket
    from collections.abc import Callable
    from typing import TypeAlias

    from .messages import Job

    Exit: TypeAlias = tuple[int, int, int]  # exit code or minus the signal, CPU microseconds, peak memory in KiB

_MAX_MESSAGE_BYTES = 64
SIGKILL = 9  # not imported, because the enums of the signal module would slow down the start


class Server:
    """A running server.

    Attributes:
        pid: its process id.
        control: the socket that it answers on.
        alive: whether it has not been closed yet.
    """

    def __init__(self, pid: int, init_pid: int, control: Socket, job: Job) -> None:
        """`init_pid` is the idle process 1 of the server's namespace, or 0 if there is none. `job` is its first job."""
        self.pid = pid
        self.control = control
        self.alive = True
        self._init_pid = init_pid
        self._fixed_settings = _fixed_settings(job)
        self._cpu_limit = b"%d" % _cpu_limit(job)
        self._reported_us = 0  # its CPU time in all finished jobs
        self._message: list[bytes] = []  # its latest message, split at spaces; empty if it has ended

    def serves(self, job: Job) -> bool:
        """Whether the server can take part in `job`: it is still running and was started with the same limits."""
        has_ended = readable(self.control.fileno())  # between jobs, it sends nothing
        return _fixed_settings(job) == self._fixed_settings and not has_ended

    def connect(self, fds: list[int]) -> list[int]:
        """Pass a job to the server, with its CPU time limit. Returns the fork's descriptors; the last two are new.

        Args:
            fds: descriptors of the job. Those that its arguments name go to the server, and stderr goes to both.
        """
        from_server, to_fork = os.pipe()
        from_fork, to_server = os.pipe()
        try:  # noqa: SIM105 - importing contextlib would slow down the zygote's start
            send(self.control, self._cpu_limit, [fds[STDERR], *fds[FIRST_NAMED:], from_fork, to_fork])
        except OSError:
            pass  # the server has ended, which `receive_question` will notice
        os.close(from_fork)
        os.close(to_fork)
        return [*fds[:FIRST_NAMED], from_server, to_server]

    def receive_question(self) -> bool:
        """Receive the next message. Returns whether the server asks how the job's fork ended.

        Otherwise the job is over, or the server has ended.
        """
        try:
            self._message = self.control.recv(_MAX_MESSAGE_BYTES).split()
        except OSError:
            self._message = []
        return len(self._message) == 1  # a question is one word, SECONDS, and the end of a job is two

    def answer(self, pid: int, ready: Callable[[tuple[int, ...], float], list[int]]) -> bool:
        """Tell the server how the job's fork ended, if it ends in time. Returns whether it did. It is not reaped.

        Args:
            ready: waits for descriptors, for at most the given number of seconds.
        """
        (wait_s,) = self._message
        pidfd = pidfd_open(pid)
        ended = bool(ready((pidfd,), float(wait_s)))
        os.close(pidfd)
        status = b""
        if ended and (event := os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)):
            status = b"%d" % (event.si_status if event.si_code == os.CLD_EXITED else -event.si_status)
        try:  # noqa: SIM105 - see `connect`
            self.control.send(status)
        except OSError:
            pass
        return ended

    def end(self, fork: Exit) -> Exit:
        """The job's exit status, CPU time and peak memory, combined from those of its `fork` and of the server.

        The status is 0 if the server reported the end of the job. If the server itself has ended, it is the server's.
        """
        _, fork_us, peak_kb = fork
        if not self._message:
            status, lifetime_us, _ = self.close()
            return status, fork_us + lifetime_us - self._reported_us, peak_kb
        server_us, is_last = int(self._message[0]), self._message[1] == b"last"
        self._reported_us += server_us
        if is_last:
            self.close()
        return 0, fork_us + server_us, peak_kb

    def close(self) -> Exit:
        """Kill the server. Returns how it ended."""
        self.alive = False
        self.control.close()
        os.kill(self._init_pid or self.pid, SIGKILL)
        try:
            end = reap(self.pid)
        except ChildProcessError:  # the kernel has reaped it, while `isolation.new_namespace` ignored SIGCHLD
            end = -SIGKILL, self._reported_us, 0
        if self._init_pid:
            os.waitpid(self._init_pid, 0)
        return end


def _fixed_settings(job: Job) -> tuple[object, ...]:
    """The parts of a job that can't change once a server runs."""
    _, _, tmp_size, server_arguments, settings = job
    return tmp_size, server_arguments, settings


def _cpu_limit(job: Job) -> int:
    """A job's limit on CPU seconds; 0 if it has none."""
    _, _, _, _, (rlimits, _, _, _) = job
    return max((soft for which, soft, _ in rlimits if which == RLIMIT_CPU), default=0)


def server_job(job: Job) -> Job:
    """The job that starts the server which `job` asks for.

    There is no CPU limit in it, because the server's time is limited for each job. The arguments name one descriptor,
    the control socket.
    """
    _, _, tmp_size, server, (rlimits, uid, outer_ids, niceness) = job
    rlimits = [limit for limit in rlimits if limit[0] != RLIMIT_CPU]
    return [*server, str(FIRST_NAMED)], [], tmp_size, server, (rlimits, uid, outer_ids, niceness)


def reap(pid: int) -> Exit:
    """Wait for a process. Returns how it ended and which resources it used."""
    _, status, usage = os.wait4(pid, 0)
    return os.waitstatus_to_exitcode(status), round((usage.ru_utime + usage.ru_stime) * 1_000_000), usage.ru_maxrss
