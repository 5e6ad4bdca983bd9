"""The monitor of the confined sandbox: trusted code that checks and performs a sandboxed program's system calls.

It replaces namespaces, and runs in the zygote, the parent of each sandboxed command (a job). A seccomp filter stops the
job's calls and passes them here. The handlers are in `file_calls`, `alias_calls`, `socket_calls` and `process_calls`.
Once the monitor has stopped listening, all those calls fail, so what is left of a job can neither open a file nor start
a process.

These round trips are most of the confined sandbox's cost, but none can be left to the kernel. Most calls are ``stat``,
which Landlock does not restrict, so a program would learn the sizes and times of the user's files. A seccomp filter
cannot read a path, so it cannot tell an ordinary one from an alias such as /testbed, nor the ``fstat`` of glibc 2.33 to
2.38 from the ``stat`` of any other file. And Landlock cannot hide a directory inside a readable one, such as the
packages below /usr.
"""

from __future__ import annotations

import errno
import os
from fcntl import ioctl

from .caller import Caller
from .file_calls import FileCalls
from .process_calls import ProcessCalls
from .socket_calls import SocketCalls
from .view import View

TYPE_CHECKING = False  # importing `typing` would slow down the zygote's start
if TYPE_CHECKING:
    from collections.abc import Callable

    from .view import Table

_SET_FLAGS, _SYNC_WAKE_UP = 0x40082104, 1  # SECCOMP_IOCTL_NOTIF_SET_FLAGS and its flag


class Monitor:
    """Handles the stopped system calls of jobs, one job at a time.

    Args:
        numbers: name -> number of the calls that the filter stops.
        root_pids: returns the job's first process and its orphans.
        aliases: real path -> the path that jobs see, such as /workspace. Only a workspace has any.
        token: the secret with which a restarted call passes the seccomp filter; see `Restarter`.

    Attributes:
        listener: becomes readable when a call waits; -1 between jobs.
    """

    def __init__(
        self,
        table: Table,
        numbers: dict[str, int],
        root_pids: Callable[[], list[int]],
        aliases: dict[bytes, bytes],
        token: int,
    ) -> None:
        self.listener = -1
        self.processes = ProcessCalls(root_pids)
        self._view = view = View(table, self.processes.is_member, aliases)
        handlers = FileCalls(view, numbers, self.processes.clone).handlers()
        handlers |= SocketCalls(view).handlers() | self.processes.handlers()
        if aliases:
            from .alias_calls import AliasCalls
            from .restart import Restarter

            handlers |= AliasCalls(view, Restarter(token, lambda pid: pid in root_pids())).handlers()
        self._handlers = {number: handlers[name] for name, number in numbers.items()}
        self._caller = Caller(self.listener)
        self._memory_changing_calls = {numbers.get(name) for name in ("clone", "fork", "vfork", "execve", "execveat")}
        self._undelivered: dict[int, tuple[int, tuple[int, ...]]] = {}  # thread -> call performed, but not answered

    def listen(self, listener: int) -> None:
        """Start monitoring a new job, given the listener descriptor of its seccomp filter."""
        self.stop()
        self._view.forget_directories()
        self.listener = listener
        self._caller = Caller(listener)
        try:  # noqa: SIM105 - importing contextlib would slow down the zygote's start
            ioctl(listener, _SET_FLAGS, _SYNC_WAKE_UP)  # caller and monitor take turns on one CPU
        except OSError:
            pass  # before Linux 6.6

    def stop(self) -> None:
        if self.listener >= 0:
            os.close(self.listener)
            self.listener = -1
            self._undelivered.clear()
            self._caller.forget_memory()

    def answer(self) -> None:
        """Handle the next stopped system call, and resume the thread that made it."""
        caller = self._caller
        try:
            caller.receive()
        except OSError:
            return  # the call was interrupted
        call = caller.number, caller.arguments
        result: int | None = None
        error_number = 0
        try:
            was_performed = self._undelivered.pop(caller.thread, None) == call  # only its answer was lost; see below
            if not was_performed:
                result = self._handlers[caller.number](caller, *caller.arguments)
        except OSError as failure:
            result, error_number = 0, failure.errno or errno.EINVAL
        except (OverflowError, ValueError, IndexError, RecursionError):  # from arguments that make no sense
            result, error_number = 0, errno.EINVAL
        try:
            caller.answer(result or 0, error_number)
        except OSError:
            # Before Linux 5.19 a signal can interrupt a call that is being handled, and the caller makes it again.
            # Handlers that change something return None, and must not run twice.
            if result is None:
                self._undelivered[caller.thread] = call
        caller.release()
        if caller.number in self._memory_changing_calls:
            caller.forget_memory()
