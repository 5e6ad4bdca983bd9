"""`execute_in_child`: runs a spec in a process of its own. The module is also that process's program.

The caller's process stays as it is: it adopts no orphans, gets no threads and no signal handlers, and all memory of the
model is free afterwards. Messages are pickled, because both sides are the same program. The child is in its own
session, so that Ctrl-C is for the caller alone, and the kernel kills it if the caller is killed.
"""

from __future__ import annotations

import contextlib
import ctypes
import logging
import os
import signal
import subprocess
import sys
import threading
from multiprocessing.connection import Connection, Pipe

from halo_forge import errors
from halo_forge.errors import Cancelled, HaloForgeError, RunKilled
from halo_forge.result import Result
from halo_forge.runs.events import Event, Listener, Note
from halo_forge.runs.spec import RunSpec

_POLL_S = 0.1  # how soon a cancelled run is told so
_END_TIMEOUT_S = 10.0  # for the process to end after its last message
_PR_SET_PDEATHSIG = 1
_STOP = "stop"


def execute_in_child(spec: RunSpec, listener: Listener, cancel: threading.Event) -> Result:
    """Like `halo_forge.runs.execute.execute`. `listener` is called in the caller's thread.

    A `KeyboardInterrupt` stops the run as `cancel` does, and is then raised again. A second one kills it.

    Raises:
        RunKilled: the process ended without a result. Finished work is kept.
    """
    connection, its_connection = Pipe()
    with connection:
        with its_connection:
            process = subprocess.Popen(
                [sys.executable, "-P", "-m", "halo_forge.runs.child", str(its_connection.fileno()), str(os.getpid())],
                pass_fds=[its_connection.fileno()],
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                start_new_session=True,
            )
        try:
            with contextlib.suppress(OSError):  # it has ended already, which is found out next
                connection.send(spec)
            end = _listen(connection, process, listener, cancel)
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(_END_TIMEOUT_S)
        except KeyboardInterrupt:
            stop = threading.Event()
            stop.set()
            with contextlib.suppress(Exception):  # the interrupt may have torn a message
                _listen(connection, process, listener, stop)
                process.wait(_END_TIMEOUT_S)
            raise
        finally:
            process.kill()
            process.wait()
    if isinstance(end, Result):
        return end
    raise end or _killed(process.returncode)


def _listen(
    connection: Connection, process: subprocess.Popen[bytes], listener: Listener, cancel: threading.Event
) -> Result | HaloForgeError | None:
    """Pass events on until the child's last message, and return that; ``None`` if it ends without one."""
    is_told = False
    while True:
        if cancel.is_set() and not is_told:
            is_told = True
            with contextlib.suppress(OSError):
                connection.send(_STOP)
        has_ended = process.poll() is not None  # a fork may hold its end of the pipe open, so there may be no EOF
        if not connection.poll(0 if has_ended else _POLL_S):
            if has_ended:
                return None
            continue
        try:
            message = connection.recv()
        except (EOFError, OSError):
            return None
        if isinstance(message, Result | HaloForgeError):
            return message
        listener(message)


def _killed(status: int) -> RunKilled:
    if status == -signal.SIGKILL:
        return RunKilled(
            "the run's process was killed, as the system does when memory runs out; a smaller model, or fewer "
            "--workers, may do with less"
        )
    return RunKilled(f"the run's process ended without a result (exit status {status})")


class _Caller(logging.Handler):
    """The child's side of the connection. Warnings that are logged here reach the caller as notes."""

    def __init__(self, connection: Connection) -> None:
        super().__init__(logging.WARNING)
        self.cancel = threading.Event()
        self._connection = connection
        self._sending = threading.Lock()

    def send(self, message: Event | Result | HaloForgeError) -> None:
        with self._sending, contextlib.suppress(OSError):  # the caller has ended
            self._connection.send(message)

    def emit(self, record: logging.LogRecord) -> None:
        self.send(Note(self.format(record)))

    def receive_all(self) -> None:
        with contextlib.suppress(EOFError, OSError):
            while self._connection.recv() != _STOP:
                pass
        self.cancel.set()


def _serve(descriptor: int, parent: int) -> None:
    ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)
    if os.getppid() != parent:  # it was killed before that took effect
        return
    from halo_forge.runs.execute import execute  # callers import this module, and need none of that

    os.set_inheritable(descriptor, False)
    connection = Connection(descriptor)
    spec = connection.recv()
    caller = _Caller(connection)
    logging.getLogger("halo_forge").addHandler(caller)
    for number in (signal.SIGINT, signal.SIGTERM):  # a scheduler sends them to every process of a job
        signal.signal(number, lambda *_: caller.cancel.set())
    threading.Thread(target=caller.receive_all, daemon=True).start()
    try:
        caller.send(execute(spec, caller.send, caller.cancel))
    except HaloForgeError as error:
        # An engine's own kind of error may not survive pickling.
        public = next(kind for kind in type(error).__mro__ if kind.__module__ == errors.__name__)
        caller.send(Cancelled("stopped") if caller.cancel.is_set() else public(str(error)))


if __name__ == "__main__":
    _serve(int(sys.argv[1]), int(sys.argv[2]))
