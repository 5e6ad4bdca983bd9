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
import queue
import signal
import subprocess
import sys
import threading
from collections.abc import Mapping
from multiprocessing.connection import Connection, Pipe
from typing import Any

from halo_forge import errors
from halo_forge.errors import Cancelled, HaloForgeError, RunKilled, UserError
from halo_forge.models.function import ModelFunction
from halo_forge.result import Result
from halo_forge.runs.events import Event, Listener, Note
from halo_forge.runs.spec import RunSpec

_POLL_S = 0.1  # how soon a cancelled run is told so
_END_TIMEOUT_S = 10.0  # for the process to end after its last message
_PR_SET_PDEATHSIG = 1
_End = Result | dict[str, str] | HaloForgeError  # the child's last message
_Question = list[dict[str, str]]  # messages for the caller's function. It replies with a text; ``None`` stops the run


def execute_in_child(spec: RunSpec, listener: Listener, cancel: threading.Event) -> Result:
    """Like `halo_forge.runs.execute.execute`. `listener`, and a model that is a function, run in this thread.

    What they raise, or a `KeyboardInterrupt`, stops the run as `cancel` does, and is then raised again. A second
    `KeyboardInterrupt` kills the run.

    Raises:
        RunKilled: the process ended without a result. Finished work is kept.
    """
    function = spec.model if callable(spec.model) else None
    sent = spec if function is None else spec.model_copy(update={"model": None})
    result: Result = _in_child(sent, listener, function, cancel)
    return result


def check_in_child(specs: Mapping[str, RunSpec], listener: Listener, cancel: threading.Event) -> dict[str, str]:
    """Like `halo_forge.runs.check.check`, which opens a sandbox too."""
    # No function is called, and not every function can be pickled.
    sent = {
        title: spec.model_copy(update={"model": str}) if callable(spec.model) else spec for title, spec in specs.items()
    }
    digests: dict[str, str] = _in_child(sent, listener, None, cancel)
    return digests


def _in_child(
    task: RunSpec | dict[str, RunSpec], listener: Listener, function: ModelFunction | None, cancel: threading.Event
) -> Any:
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
                connection.send(task)
            end = _listen(connection, process, listener, function, cancel)
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(_END_TIMEOUT_S)
        except BaseException:
            stop = threading.Event()
            stop.set()
            with contextlib.suppress(Exception):  # an interrupt may have torn a message
                _listen(connection, process, listener, None, stop)
                process.wait(_END_TIMEOUT_S)
            raise
        finally:
            process.kill()
            process.wait()
    if end is None or isinstance(end, HaloForgeError):
        raise end or _killed(process.returncode)
    return end


def _listen(
    connection: Connection,
    process: subprocess.Popen[bytes],
    listener: Listener,
    function: ModelFunction | None,
    cancel: threading.Event,
) -> _End | None:
    """Pass events on until the child's last message, and return that; ``None`` if it ends without one."""
    is_told = False
    while True:
        if cancel.is_set() and not is_told:
            is_told = True
            with contextlib.suppress(OSError):
                connection.send(None)
        has_ended = process.poll() is not None  # a fork may hold its end of the pipe open, so there may be no EOF
        if not connection.poll(0 if has_ended else _POLL_S):
            if has_ended:
                return None
            continue
        try:
            message = connection.recv()
        except (EOFError, OSError):
            return None
        if isinstance(message, Result | dict | HaloForgeError):
            return message
        if not isinstance(message, list):
            listener(message)
        elif function is not None and not is_told:
            answer = function(message)
            if not isinstance(answer, str):
                kind = type(answer).__name__
                raise UserError(f"the model's function returned a value of type {kind}; return the answer's text")
            with contextlib.suppress(OSError):
                connection.send(str(answer))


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
        self._answers: queue.SimpleQueue[str | None] = queue.SimpleQueue()

    def send(self, message: Event | _Question | _End) -> None:
        with self._sending, contextlib.suppress(OSError):  # the caller has ended
            self._connection.send(message)

    def emit(self, record: logging.LogRecord) -> None:
        self.send(Note(self.format(record)))

    def receive_all(self) -> None:
        with contextlib.suppress(EOFError, OSError):
            while (answer := self._connection.recv()) is not None:
                self._answers.put(answer)
        self.stop()

    def stop(self) -> None:
        self.cancel.set()
        self._answers.put(None)

    def ask(self, messages: _Question) -> str:
        """The caller's function."""
        self.send(messages)
        if (answer := self._answers.get()) is None:
            raise Cancelled("stopped")
        return answer


def _serve(descriptor: int, parent: int) -> None:
    ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)
    if os.getppid() != parent:  # it was killed before that took effect
        return
    from halo_forge.runs.check import check  # callers import this module, and need none of that
    from halo_forge.runs.execute import execute

    os.set_inheritable(descriptor, False)
    connection = Connection(descriptor)
    task = connection.recv()
    caller = _Caller(connection)
    if isinstance(task, RunSpec) and task.model is None and task.samples_file is None:
        task = task.model_copy(update={"model": caller.ask})
    logging.getLogger("halo_forge").addHandler(caller)
    for number in (signal.SIGINT, signal.SIGTERM):  # a scheduler sends them to every process of a job
        signal.signal(number, lambda *_: caller.stop())
    threading.Thread(target=caller.receive_all, daemon=True).start()
    try:
        caller.send((execute if isinstance(task, RunSpec) else check)(task, caller.send, caller.cancel))
    except HaloForgeError as error:
        # An engine's own kind of error may not survive pickling.
        public = next(kind for kind in type(error).__mro__ if kind.__module__ == errors.__name__)
        caller.send(Cancelled("stopped") if caller.cancel.is_set() else public(str(error)))


if __name__ == "__main__":
    _serve(int(sys.argv[1]), int(sys.argv[2]))
