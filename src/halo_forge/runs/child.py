"""Executes a run, or another long task, in a child process, and forwards its events. The child runs this module.

The child isolates the caller from the run's side effects: it becomes a subreaper, starts threads, installs signal
handlers and holds the model's memory. Messages are pickled, because both sides are the same program.
"""

from __future__ import annotations

import contextlib
import logging
import pickle
import queue
import re
import signal
import subprocess
import sys
import threading
from collections.abc import Iterable
from functools import partial
from multiprocessing.connection import Connection
from pkgutil import resolve_name
from typing import Any

from halo_forge._util.processes.child import Child
from halo_forge._util.processes.closing import Closeable, on_failure
from halo_forge._util.processes.exiting import skip_collection_at_exit
from halo_forge._util.processes.remote import ParentConnection, start_connected, to_picklable_error
from halo_forge._util.processes.signals import stop_signals
from halo_forge.advice import with_advice_of
from halo_forge.errors import Cancelled, HaloForgeError, RunKilled, UserError, require_linux
from halo_forge.models.function import ModelFunction
from halo_forge.results.schema import Result
from halo_forge.runs.fields import Settings
from halo_forge.runs.spec import RunSpec
from halo_forge.types.events import Event, Listener, Note

_POLL_S = 0.1  # how quickly a cancellation is forwarded to the child
_END_TIMEOUT_S = 10.0  # how long the process may take to exit after its last message
_OWN_DESCRIPTOR = re.compile(r"/dev/stdin|/(dev|proc/self)/fd/\d+")  # the child has other files at these paths
# Chat messages for the caller's model function. The caller replies with a text, or with ``None`` to stop the run.
_ChatMessages = list[dict[str, str]]
_End = tuple[Any, HaloForgeError | None]  # the child's last message: what the task returned, and its error


def execute_in_child(spec: RunSpec, listener: Listener, cancel: threading.Event) -> Result:
    """Like `halo_forge.runs.execute.execute`, by `call_in_child`."""
    result: Result = call_in_child("halo_forge.runs.execute:execute", spec, listener, cancel)
    return result


def picklable(spec: RunSpec) -> RunSpec:
    """`spec` with the placeholder `str` for a model that is a function, because not every function can be pickled."""
    _refuse_descriptors(spec.inputs)
    return spec.model_copy(update={"model": str}) if callable(spec.model) else spec


def _refuse_descriptors(values: Iterable[object]) -> None:
    for value in values:
        if isinstance(value, list | tuple):
            _refuse_descriptors(value)
        elif isinstance(value, str) and _OWN_DESCRIPTOR.fullmatch(value):
            raise UserError(f"{value} can't be read by the process that performs the run; give a regular file")


def call_in_child(task: str, argument: object, listener: Listener, cancel: threading.Event) -> Any:
    """Call ``task(argument, listener, cancel)`` in a child process, and return its value.

    `listener` runs in this thread, and so does a model that is a function. An exception in them stops the task as
    `cancel` does, and is then raised again. So does a `KeyboardInterrupt`, but a second one kills the task.

    Args:
        task: ``MODULE:FUNCTION``. Only the child imports the module.

    Raises:
        RunKilled: the process ended without a result. Finished work is kept.
    """
    with TaskProcess(task) as process:
        return process.call(argument, listener, cancel)


class TaskProcess(Closeable):
    """A child process that performs one task several times. It starts with the first call, and again after `close`."""

    def __init__(self, task: str) -> None:
        self._task = task
        self._running: tuple[Child, Connection] | None = None

    def call(self, argument: object, listener: Listener, cancel: threading.Event) -> Any:
        """See `call_in_child`. Any error ends the process."""
        require_linux()
        function = argument.model if isinstance(argument, RunSpec) and callable(argument.model) else None
        if isinstance(argument, RunSpec):
            argument = picklable(argument)
        elif isinstance(argument, Settings):
            _refuse_descriptors(value for name, value in argument if name not in ("output", "html"))

        self._running = self._running or start_connected("halo_forge.runs.child", self._task)
        child, connection = self._running
        with on_failure(self.close):
            # An interrupt here kills the child, which would wait for the rest of the message for ever.
            with on_failure(child.kill), contextlib.suppress(OSError):  # `_listen` detects a child that has exited
                connection.send(pickle.dumps(argument))
            try:
                end = _listen(connection, child.process, listener, function, cancel)
            except BaseException:
                stop = threading.Event()
                stop.set()
                with on_failure(child.kill), contextlib.suppress(Exception):  # an interrupt may have cut a message
                    _listen(connection, child.process, partial(_try_listener, listener), function=None, cancel=stop)
                raise

            if end is None:
                self.close()  # only then is the exit status known
                raise _killed_error(child.process.returncode)
            value, error = end
            if error is not None:
                raise error
            return value

    def close(self) -> None:
        if self._running is None:
            return
        child, connection = self._running
        self._running = None
        with connection, child, contextlib.suppress(subprocess.TimeoutExpired):
            with contextlib.suppress(OSError):
                connection.send(None)
            child.process.wait(_END_TIMEOUT_S)


def _listen(
    connection: Connection,
    process: subprocess.Popen[bytes],
    listener: Listener,
    function: ModelFunction | None,
    cancel: threading.Event,
) -> _End | None:
    """Forward the child's events to `listener`, and return its last message; ``None`` if it exits without one."""
    cancel_sent = False
    while True:
        if cancel.is_set() and not cancel_sent:
            cancel_sent = True
            with contextlib.suppress(OSError):
                connection.send(None)  # asks the child to stop
        has_ended = process.poll() is not None  # a fork may hold its end of the pipe open, so there may be no EOF
        if not connection.poll(0 if has_ended else _POLL_S):
            if has_ended:
                return None
            continue
        try:
            message = connection.recv()
        except (EOFError, OSError):
            return None
        # A tuple is the last message, a list has chat messages for the model's function, and all else is an event.
        if isinstance(message, tuple):
            return message
        if not isinstance(message, list):
            listener(message)
        elif function is not None and not cancel_sent:
            answer = function(message)
            if not isinstance(answer, str):
                kind = type(answer).__name__
                raise UserError(f"the model's function returned a value of type {kind}; return the answer's text")
            with contextlib.suppress(OSError):
                connection.send(str.__str__(answer))  # a plain str; str() gives the name of an Enum


def _try_listener(listener: Listener, event: Event) -> None:
    with contextlib.suppress(Exception):  # the task needs its time to stop, even if the listener fails again
        listener(event)


def _killed_error(status: int) -> RunKilled:
    if status == -signal.SIGKILL:
        what = "the run's process was killed, as the system does when memory runs out"
        return RunKilled(f"{what}; 'halo-forge manual troubleshooting' says what needs less")
    return RunKilled(f"the run's process ended without a result (exit status {status})")


class _CallerConnection(ParentConnection):
    """The child's side of the connection. Warnings that are logged here reach the caller as notes."""

    def __init__(self, descriptor: int) -> None:
        super().__init__(descriptor)
        self.cancel = threading.Event()
        self.arguments: queue.SimpleQueue[bytes | None] = queue.SimpleQueue()  # pickled, one for each call
        self._answers: queue.SimpleQueue[str | None] = queue.SimpleQueue()

    def emit(self, record: logging.LogRecord) -> None:
        arguments = record.args if isinstance(record.args, tuple) else ()
        text = with_advice_of(self.format(record), record.msg, *arguments)
        self.send(Note(text, kind=getattr(record, "note_kind", None)))

    def receive_all(self) -> None:
        with contextlib.suppress(EOFError, OSError):
            while (message := self.connection.recv()) is not None:
                if isinstance(message, bytes):
                    self.arguments.put(message)
                else:
                    self._answers.put(message)
        self.stop()
        self.arguments.put(None)

    def stop(self) -> None:
        self.cancel.set()
        self._answers.put(None)

    def ask(self, messages: _ChatMessages) -> str:
        """Call the model function in the caller's process with `messages`, and return its answer."""
        self.send(messages)
        if (answer := self._answers.get()) is None:
            raise Cancelled("stopped")
        return answer


def _serve(descriptor: int, task: str) -> None:
    call = resolve_name(task)
    caller = _CallerConnection(descriptor)
    for signal_number in stop_signals():  # a scheduler sends them to every process of a job
        signal.signal(signal_number, lambda *_: caller.stop())
    threading.Thread(target=caller.receive_all, daemon=True).start()

    for argument in map(pickle.loads, iter(caller.arguments.get, None)):
        if isinstance(argument, RunSpec) and callable(argument.model):  # see `picklable`
            argument = argument.model_copy(update={"model": caller.ask})
        try:
            caller.send((call(argument, caller.send, caller.cancel), None))
        except HaloForgeError as error:
            caller.send((None, Cancelled("stopped") if caller.cancel.is_set() else to_picklable_error(error)))


if __name__ == "__main__":
    skip_collection_at_exit()
    _serve(int(sys.argv[1]), sys.argv[2])
