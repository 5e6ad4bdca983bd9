"""halo-forge's handle on a zygote, a prestarted process in a sandbox that forks once for each command (a job).

Each zygote has its own sandbox and runs one command at a time, so there are as many zygotes as commands that run
in parallel. A zygote that does not answer as expected is stopped and replaced.
"""

from __future__ import annotations

import contextlib
import marshal
import os
import socket
import subprocess
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from multiprocessing.connection import wait
from typing import TYPE_CHECKING, Any

from halo_forge._util.processes.closing import on_failure
from halo_forge.errors import convert_errors, last_line
from halo_forge.sandbox import proc
from halo_forge.sandbox.base import CONTROL_FD, WORKDIR, Zygote
from halo_forge.sandbox.disturbances import WatchedPaths
from halo_forge.sandbox.environment import max_rlimits, memory_file, prlimit_command
from halo_forge.sandbox.spawned import kill_and_reap, kill_process, start_process
from halo_forge.sandbox.zygote.messages import GET_PROCESSES, IN_FILE, MAX_BYTES, PROCESSES, readable, receive, send
from halo_forge.sandbox.zygote.syscalls import pidfd_open, pidfd_wait

if TYPE_CHECKING:
    from halo_forge.sandbox.zygote.messages import Job

_START_TIMEOUT_S, _ANSWER_TIMEOUT_S = 60.0, 10.0  # a zygote that takes longer is replaced
_MAX_ANSWER_BYTES, _PEEK_BYTES = 256, len(PROCESSES) + 1


class ZygoteFailed(Exception):
    """A zygote did not answer as expected. The command's run is lost, and there is no result."""


class NoZygotes(ZygoteFailed):
    """Zygotes can't be started on this machine, or their forks can't be isolated."""


def spawn_zygote(
    kind: Zygote, prefix: Sequence[str], fds: Sequence[int], env: dict[str, str], stdin: int, cwd: str | None = None
) -> tuple[subprocess.Popen[bytes], socket.socket]:
    """Start a zygote behind the command `prefix`, which inherits `fds`. Returns its process and its control socket."""
    control, zygote_end = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    with zygote_end, on_failure(control.close):
        control.setblocking(False)
        start = [str(zygote_end.fileno()) if argument == CONTROL_FD else argument for argument in kind.start.argv]
        argv = [*prefix, *prlimit_command(max_rlimits()), *start]
        process = start_process(argv, [*fds, zygote_end.fileno()], env, (stdin, subprocess.PIPE, subprocess.PIPE), cwd)
    return process, control


@dataclass(slots=True)
class RunningZygote:
    """A zygote that was started. Its methods raise `ZygoteFailed` if it can't be reached or gives no valid answer.

    Attributes:
        control: the control socket, which is non-blocking.
        uid: user id of its forks; ``None`` if they keep the zygote's.
        outer_ids: user and group id of its forks outside the sandbox, if they get their own user namespace.
        needed_paths: its own files and the directories that it shows. It keeps showing one that was replaced.
        usable: whether it may be given another job.
        can_isolate: whether its forks can isolate themselves.
        on_close: releases its user id and its directory.
        workdir: the working directory of its forks.
        pid: the id of the child of `process`, once it is ready.
        answer_timeout_s: how long it may take to answer.
    """

    process: subprocess.Popen[bytes]
    control: socket.socket
    uid: int | None
    outer_ids: tuple[int, int] | None
    needed_paths: WatchedPaths = field(default_factory=WatchedPaths)
    usable: bool = True
    can_isolate: bool = True
    on_close: Callable[[], None] = lambda: None
    workdir: str = WORKDIR
    pid: int = 0
    answer_timeout_s: float = _ANSWER_TIMEOUT_S
    _niceness: int = 0  # the niceness of its session
    _root_pidfd: int | None = None  # a pidfd of process 1 of its sandbox
    _has_pending_request: bool = False  # whether a request for the job's processes is still unanswered

    def wait_until_ready(self, filter_program: bytes, confinement: Mapping[str, object] | None = None) -> None:
        """Send the system-call filter and any confinement settings, and wait until the zygote has started.

        Raises:
            NoZygotes: it does not work on this machine. The message is the last line that it wrote to stderr.
        """
        try:
            settings: Any = (filter_program, confinement)
            self.control.send(marshal.dumps(settings))
            if self._answers_before_exit() and self._receive()[0] == b"ready":
                self.pid = proc.children(self.process.pid)[0]
                self._root_pidfd = pidfd_open(self.pid)
                return
        except (OSError, IndexError, ZygoteFailed):
            pass
        self.control.close()  # a zygote can outlive a bwrap that is killed while it starts, and would keep stderr open
        kill_and_reap(self.process)
        stderr = b"" if self.process.stderr is None else self.process.stderr.read()
        raise NoZygotes(last_line(stderr) or "it does not start")

    def _answers_before_exit(self) -> bool:
        pidfd = pidfd_open(self.process.pid)
        try:
            return self.control in wait([self.control, pidfd], _START_TIMEOUT_S)
        finally:
            os.close(pidfd)

    def fork(self, job: Job, fds: Sequence[int], niceness: int) -> None:
        """Send a job to the zygote, which forks to run it."""
        if niceness != self._niceness:
            # Set the autogroup niceness of the session that bwrap's child leads. Each fork sets the niceness of its
            # own process.
            children = proc.children(self.process.pid)
            if all(proc.set_session_niceness(child, max(0, niceness)) for child in children):
                self._niceness = niceness
        if len(message := marshal.dumps(job)) <= MAX_BYTES:
            self._send(message, fds)
            return
        with contextlib.ExitStack() as stack:
            self._send(IN_FILE, [*fds, memory_file("job", message, stack)])

    def is_waiting(self) -> bool:
        """Whether a zygote without a job is alive. Its control socket becomes readable when it ends."""
        return not readable(self.control.fileno())

    def is_over(self) -> bool:
        """Whether the current job has ended, so that `result` would return at once."""
        return readable(self.control.fileno()) and self._peek() != PROCESSES

    def processes(self, count: int) -> list[int]:
        """The `count` pidfds of the job's processes. There are none if the job is over; call `result` then."""
        if not self._has_pending_request:  # otherwise an earlier wait for the answer was interrupted
            self._has_pending_request = True
            self._send(GET_PROCESSES)
        self._wait(self.answer_timeout_s)
        if self._peek() != PROCESSES:  # the only other message is the job's result
            return []
        _, pidfds = self._receive()
        self._has_pending_request = False
        if len(pidfds) != count:
            for fd in pidfds:
                os.close(fd)
            raise ZygoteFailed("its processes can't be watched; too many files are open")
        return pidfds

    def result(self) -> tuple[int, float, float]:
        """How a fork ended: exit code or minus the signal, CPU seconds and peak memory in MiB."""
        message, fds = self._receive()
        while message == PROCESSES:  # an answer to `processes` that was never read
            for fd in fds:
                os.close(fd)
            message, fds = self._receive()
        self._has_pending_request = False  # the zygote ignores a question that arrives too late
        try:
            status, cpu_us, peak_kb, isolated, clean = map(int, message.split())
        except ValueError:
            raise ZygoteFailed("it does not say how a fork ended") from None
        self.can_isolate = self.can_isolate and bool(isolated)
        self.usable = self.usable and bool(clean)  # otherwise later forks could notice what was left behind
        return status, cpu_us / 1e6, peak_kb / 1024

    def kill(self) -> None:
        """Kill the zygote and everything in its sandbox. `close` waits until they have ended."""
        self.control.close()
        if self._root_pidfd is not None:
            kill_process(self._root_pidfd)

    def close(self) -> None:
        """Kill the zygote and everything in its sandbox, wait for their end, and release its resources."""
        self.kill()
        kill_and_reap(self.process)
        if self._root_pidfd is not None:
            with contextlib.suppress(ChildProcessError):  # bwrap has reaped it
                pidfd_wait(self._root_pidfd)
            os.close(self._root_pidfd)
        for stream in (self.process.stdin, self.process.stdout, self.process.stderr):
            if stream is not None:
                stream.close()
        self.on_close()

    def _wait(self, timeout_s: float) -> None:
        if not readable(self.control.fileno(), timeout_s):
            raise ZygoteFailed(f"no answer within {timeout_s:g} s")

    def _peek(self) -> bytes:
        """The start of the next message, without removing it from the socket."""
        with convert_errors(OSError, to=ZygoteFailed):
            return self.control.recv(_PEEK_BYTES, socket.MSG_PEEK)

    def _receive(self) -> tuple[bytes, list[int]]:
        self._wait(self.answer_timeout_s)
        with convert_errors(OSError, to=ZygoteFailed):
            message, fds = receive(self.control, _MAX_ANSWER_BYTES)
        if not message:
            raise ZygoteFailed("it has ended")
        return message, fds

    def _send(self, message: bytes, fds: Sequence[int] = ()) -> None:
        with convert_errors(OSError, to=ZygoteFailed):
            send(self.control, message, fds)
