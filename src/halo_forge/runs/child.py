"""Executes a run, or another long task, in a child process, and forwards its events. The child runs this module.

The child isolates the caller from the run's side effects: it becomes a subreaper, starts threads, installs signal
handlers and holds the model's memory. Messages are pickled, because both sides are the same program.

Within `forking_children`, one process imports the modules, and each task without a local model runs in a fork of it.
"""

from __future__ import annotations

import contextlib
import logging
import os
import pickle
import queue
import re
import signal
import subprocess
import sys
import threading
from collections.abc import Iterable, Iterator
from contextvars import ContextVar
from functools import partial
from importlib import import_module
from multiprocessing.connection import Connection
from pkgutil import resolve_name
from typing import Any

from halo_forge._util.processes.child import Child
from halo_forge._util.processes.closing import Closeable, on_failure
from halo_forge._util.processes.remote import ParentConnection, start_connected, to_picklable_error
from halo_forge._util.processes.signals import stop_signals
from halo_forge._util.speedups import speedups_enabled
from halo_forge.advice import with_advice_of
from halo_forge.errors import Cancelled, HaloForgeError, RunKilled, UserError, require_linux
from halo_forge.models.function import ModelFunction
from halo_forge.models.registry import is_served
from halo_forge.results.schema import Result
from halo_forge.runs.fields import Settings
from halo_forge.runs.spec import RunSpec
from halo_forge.types.events import Event, Listener, Note

_POLL_S = 0.1  # how quickly a cancellation is forwarded to the child
_END_TIMEOUT_S = 10.0  # how long the process may take to exit after its last message
_OWN_DESCRIPTOR = re.compile(r"/dev/stdin|/(dev|proc/self)/fd/\d+")  # the child has other files at these paths
_EXECUTE = "halo_forge.runs.execute:execute"
_IMPORTED_BY_A_RUN = ("scipy.special", "halo_forge.models.remote.engine")  # at their first use, so again in each fork
# Chat messages for the caller's model function. The caller replies with a text, or with ``None`` to stop the run.
_ChatMessages = list[dict[str, str]]
_End = tuple[Any, HaloForgeError | None]  # the child's last message: what the task returned, and its error


def execute_in_child(spec: RunSpec, listener: Listener, cancel: threading.Event) -> Result:
    """Like `halo_forge.runs.execute.execute`, by `call_in_child`."""
    result: Result = call_in_child(_EXECUTE, spec, listener, cancel)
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
    if (forking := _forking_process.get()) is not None:
        if not isinstance(argument, RunSpec) or is_served(str(argument.model), argument.engine):
            with _calls_go_to(None):  # a listener may start a run of its own
                return forking.call_in_fork(task, argument, listener, cancel)
        forking.close()  # a local model may need its memory, and a fork's modules would count towards the model's
    with TaskProcess(task) as process:
        return process.call(argument, listener, cancel)


@contextlib.contextmanager
def forking_children() -> Iterator[None]:
    """Let this thread's calls of `call_in_child` share their imports, which take longer than the rest of a start."""
    with _ForkingProcess() as process, _calls_go_to(process if speedups_enabled("forked-runs") else None):
        yield


@contextlib.contextmanager
def _calls_go_to(process: _ForkingProcess | None) -> Iterator[None]:
    token = _forking_process.set(process)
    try:
        yield
    finally:
        _forking_process.reset(token)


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

        self._running = self._running or self._start()
        child, connection = self._running
        with on_failure(self.close):
            # An interrupt here kills the child, which would wait for the rest of the message for ever.
            with on_failure(child.kill), contextlib.suppress(OSError):  # `_listen` detects a child that has exited
                self._send_call(connection, pickle.dumps(argument))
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
                self._send_end(connection)
            child.process.wait(_END_TIMEOUT_S)

    def _start(self) -> tuple[Child, Connection]:
        return start_connected("halo_forge.runs.child", self._task)

    def _send_call(self, connection: Connection, argument: bytes) -> None:
        connection.send(argument)

    def _send_end(self, connection: Connection) -> None:
        connection.send(None)


class _ForkingProcess(TaskProcess):
    """A child process that forks for each call (`_serve_in_forks`), so that no task sees what another has left."""

    def __init__(self) -> None:
        super().__init__(task="")

    def call_in_fork(self, task: str, argument: object, listener: Listener, cancel: threading.Event) -> Any:
        self._task = task
        value = self.call(argument, listener, cancel)
        with on_failure(self.close):
            if cancel.is_set() or not self._end_fork():  # a cancellation may have sent an end already
                self.close()
        return value

    def _end_fork(self) -> bool:
        """Wait until the fork has exited and freed its memory. Returns whether the process can take another call."""
        assert self._running is not None
        child, connection = self._running
        with contextlib.suppress(EOFError, OSError):
            connection.send(None)
            while connection.poll(_END_TIMEOUT_S):
                if isinstance(connection.recv(), tuple):
                    return True
        child.kill()
        return False

    def _start(self) -> tuple[Child, Connection]:
        return start_connected("halo_forge.runs.child")

    def _send_call(self, connection: Connection, argument: bytes) -> None:
        connection.send(self._task)
        connection.send(argument)

    def _send_end(self, connection: Connection) -> None:
        connection.send(None)  # for the fork, if there is one
        connection.send(None)


_forking_process: ContextVar[_ForkingProcess | None] = ContextVar("forking_process", default=None)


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


def _serve_in_forks(descriptor: int) -> None:
    """Import each task that the caller names, and `_serve` it in a fork. This process itself starts no thread."""
    for signal_number in stop_signals():  # the fork handles them
        signal.signal(signal_number, lambda *_: None)
    connection = Connection(os.dup(descriptor))

    while (task := _next_task(connection)) is not None:
        for module in (task.partition(":")[0], *(_IMPORTED_BY_A_RUN if task == _EXECUTE else ())):
            import_module(module)
        if (pid := os.fork()) == 0:
            connection.close()
            _serve(descriptor, task)
            return

        if status := os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]):
            _end_with(status)  # the fork may have sent half a message, after which only an EOF helps the caller
        with contextlib.suppress(OSError):
            connection.send((None, _killed_error(status)))  # the call's last message, unless the fork has sent one


def _next_task(connection: Connection) -> str | None:
    with contextlib.suppress(EOFError, OSError):
        task: str | None = connection.recv()
        return task
    return None


def _end_with(status: int) -> None:
    """End this process with an exit status, or by the signal that a negative one stands for."""
    if status < 0:
        with contextlib.suppress(OSError):  # SIGKILL has no handler
            signal.signal(-status, signal.SIG_DFL)
        signal.raise_signal(-status)
    os._exit(status)


if __name__ == "__main__":
    if sys.argv[2:]:
        _serve(int(sys.argv[1]), sys.argv[2])
    else:
        _serve_in_forks(int(sys.argv[1]))
