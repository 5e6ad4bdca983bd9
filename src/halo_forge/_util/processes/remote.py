"""Calls the methods of an object that lives in a child process. This module is also the child's entry point.

Any number of threads may call at once, and each call gets a thread in the child. Messages are pickled, because both
sides are the same program. The child ends when it is closed, or when its parent ends for any reason.
"""

from __future__ import annotations

import itertools
import logging
import os
import pickle
import queue
import signal
import subprocess
import sys
import threading
from abc import ABC, abstractmethod
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import suppress
from multiprocessing.connection import Connection, Pipe
from operator import methodcaller
from pkgutil import resolve_name
from typing import Any
from weakref import WeakValueDictionary

from halo_forge import errors
from halo_forge._util.processes.child import Child, after_fork, python_module
from halo_forge._util.processes.signals import stop_signals
from halo_forge._util.processes.threads import start_daemon
from halo_forge.errors import HaloForgeError, HostLost, JudgeError, first_line, os_errors, stop_if_cancelled

_POLL_S = 0.1  # how soon a caller notices that it was cancelled
_END_TIMEOUT_S = 30  # for the child to remove its files and stop its own children
_GRACE_S = 5  # the same after the parent has died; the sandbox's guard processes clean up the rest
_MAX_THREADS = 65_536  # practically unlimited: calls may wait for each other, so a full pool could deadlock
_FACTORY_CALL = 0  # the call number with which the child reports that the factory failed

_log = logging.getLogger(__name__)


def start_connected(module: str, *arguments: str, **options: Any) -> tuple[Child, Connection]:
    """Start ``python -m module DESCRIPTOR arguments``, and return the child and our end of a pipe to it."""
    ours, theirs = Pipe()
    with theirs:
        command = python_module(module, str(theirs.fileno()), *arguments)
        return Child(command, pass_fds=[theirs.fileno()], stdout=subprocess.DEVNULL, **options), ours


class ChildConnection(ABC):
    """The parent's end of a `start_connected` pipe. `is_alive` is true as long as the child takes messages.

    One thread sends and another receives. So a caller never blocks on the child, even if it hangs, and Ctrl-C in a
    caller cannot interrupt a message halfway.
    """

    _closed_message: str  # the error of the requests that `stop` cuts short

    def __init__(self, child: Child, connection: Connection) -> None:
        """Start both threads, so a subclass calls this once it is ready to receive."""
        self.is_alive = True
        self._child = child
        self._connection = connection
        self._lock = threading.Lock()
        self._error: HaloForgeError | None = None  # why the child has ended, if that is known
        self._outgoing: queue.SimpleQueue[object] = queue.SimpleQueue()  # `None` tells the child to exit
        _open_connections.add(self)
        self._sender = start_daemon("sender", self._send_all)
        self._receiver = start_daemon("receiver", self._receive_and_clean_up)

    def stop(self) -> None:
        """Tell the child to exit, without waiting for it. This is safe in a finalizer."""
        self._error = self._error or JudgeError(self._closed_message)
        self._outgoing.put(None)

    def close(self, timeout_s: float = _END_TIMEOUT_S) -> None:
        """End the child, and wait until it has cleaned up. The requests that have no reply yet fail."""
        self.stop()
        if self not in _open_connections:  # it has ended, or belongs to the process from which this one was forked
            return
        with suppress(subprocess.TimeoutExpired):
            self._child.process.wait(timeout_s)
        self._child.kill()  # the sandbox's guard processes clean up whatever it leaves
        if threading.current_thread() is not self._receiver:  # a future's callback runs in that thread
            self._receiver.join()

    @abstractmethod
    def _receive_all(self) -> None:
        """Handle the child's messages, until there can be no more."""

    @abstractmethod
    def _fail_pending(self) -> None:
        """Complete the requests that have no reply, now that the child has exited."""

    def _send_all(self) -> None:
        with suppress(OSError):  # the child has ended, which the receiver notices too
            try:
                while (message := self._outgoing.get()) is not None:
                    self._connection.send(message)
            finally:  # also if a message can't be pickled, or its caller would wait for ever
                self._connection.send(None)

    def _receive_and_clean_up(self) -> None:
        self._receive_all()

        with suppress(subprocess.TimeoutExpired):  # the child is exiting
            self._child.process.wait(_END_TIMEOUT_S)
        self._child.close()
        with self._lock:
            self.is_alive = False
        self._fail_pending()

        self._outgoing.put(None)
        self._sender.join()  # the sender must not use the descriptor after its number is reused
        _open_connections.discard(self)
        self._connection.close()

    def _forget(self) -> None:
        """After a fork, drop our handles to the child, so that it still notices when its real parent exits."""
        self._lock = threading.Lock()
        self.is_alive = False
        self._error = JudgeError("this belongs to the process from which this one was forked")
        self._child.forget()
        self._connection.close()


_open_connections: set[ChildConnection] = set()


@after_fork
def _forget_children() -> None:
    while _open_connections:
        _open_connections.pop()._forget()


class RemoteObject(ChildConnection):
    """A proxy for an object in a child process. Calls are pickled by the caller, which thus gets any error of that."""

    _closed_message = "the episodes were closed"

    def __init__(self, factory: str, *arguments: object, cwd: str | None = None) -> None:
        """Start the child, and return without waiting for it. Raises `JudgeError` if no process can be started.

        Args:
            factory: ``MODULE:FUNCTION``. Given `arguments`, it returns a context manager that yields the object. If
                that fails, every call raises its error.
        """
        self._call_numbers = itertools.count(_FACTORY_CALL + 1)
        self._pending: dict[int, Future[Any]] = {}
        with os_errors(JudgeError, "no process can be started for the episodes"):
            super().__init__(*start_connected(__name__, factory, grace_s=_GRACE_S, cwd=cwd))
        self._outgoing.put(pickle.dumps(arguments))

    def call(self, method: str, *arguments: object, cancel: threading.Event | None = None) -> Any:
        """Call a method, and return its value.

        Raises:
            HaloForgeError: the method raised it. Any other exception of the method becomes a `JudgeError`.
            HostLost: the child has ended.
            Cancelled: `cancel` was set. The method is not interrupted.
        """
        future = self.submit(method, *arguments)
        while cancel is not None and not wait([future], _POLL_S).done:
            stop_if_cancelled(cancel)
        return future.result()

    def submit(self, method: str, *arguments: object, in_order_with: int | None = None) -> Future[Any]:
        """Start a `call`. Its future can't be cancelled. Calls with the same `in_order_with` run one after another."""
        future: Future[Any] = Future()
        future.set_running_or_notify_cancel()
        number = next(self._call_numbers)
        message = pickle.dumps((in_order_with, number, methodcaller(method, *arguments)))
        with self._lock:
            if self.is_alive:
                self._pending[number] = future
                self._outgoing.put(message)
            else:
                future.set_exception(self._exit_error())
        return future

    def notify(self, method: str, *arguments: object) -> None:
        """Call a method without waiting for it. This takes no lock, so it is safe in a finalizer."""
        in_order_with = number = None  # the child does not reply to a call without a number
        self._outgoing.put(pickle.dumps((in_order_with, number, methodcaller(method, *arguments))))

    def _exit_error(self) -> HaloForgeError:
        if self._error is not None:
            return type(self._error)(str(self._error))  # a copy for each caller
        return HostLost(f"the process of the episodes has ended (exit status {self._child.process.returncode})")

    def _receive_all(self) -> None:
        with suppress(EOFError, OSError):
            while True:
                self._handle_message(*self._connection.recv())

    def _fail_pending(self) -> None:
        while self._pending:
            self._pending.popitem()[1].set_exception(self._exit_error())

    def _handle_message(self, number: int | None, value: Any, error: HaloForgeError | None) -> None:
        if number is None:  # a warning that the child has logged
            _log.warning("%s", value)
        elif number == _FACTORY_CALL:
            self._error = error
        elif error is None:
            self._pending.pop(number).set_result(value)
        else:
            self._pending.pop(number).set_exception(error)


class ParentConnection(logging.Handler):
    """The child's end of the `start_connected` pipe. It is also a log handler: subclasses send warnings in `emit`."""

    def __init__(self, descriptor: int) -> None:
        super().__init__(logging.WARNING)
        os.set_inheritable(descriptor, False)
        self.connection = Connection(descriptor)
        self._send_lock = threading.Lock()
        logging.getLogger("halo_forge").addHandler(self)

    def send(self, message: object) -> None:
        with self._send_lock, suppress(OSError):  # the parent has ended
            self.connection.send(message)


class _Parent(ParentConnection):
    """Sends ``(call number, value, error)`` to the parent. A warning has no number, and the parent logs it."""

    def emit(self, record: logging.LogRecord) -> None:
        self.send((None, self.format(record), None))

    def answer(self, target: object, number: int | None, call: methodcaller, after: Future[None] | None) -> None:
        if after is not None:
            wait([after])
        value, error = None, None
        try:
            value = call(target)
        except BaseException as raised:  # the caller is waiting, so always reply
            error = to_picklable_error(raised)
        if number is not None:
            self.send((number, value, error))


def to_picklable_error(error: BaseException) -> HaloForgeError:
    """Convert an exception to a class of `halo_forge.errors`, because other classes may not survive pickling."""
    if not isinstance(error, HaloForgeError):
        return JudgeError(f"{type(error).__name__}: {first_line(error)}")
    error_class: type[HaloForgeError] = next(kind for kind in type(error).__mro__ if kind.__module__ == errors.__name__)
    return error_class(str(error))


def _serve(descriptor: int, factory: str) -> None:
    parent = _Parent(descriptor)
    for signal_number in stop_signals():  # a scheduler signals every process; leave it to the parent
        signal.signal(signal_number, lambda *_: None)
    threads = ThreadPoolExecutor(_MAX_THREADS)
    last_calls = WeakValueDictionary[int, Future[None]]()  # the latest call for each value of `in_order_with`
    try:
        arguments = pickle.loads(parent.connection.recv())
        with resolve_name(factory)(*arguments) as target, suppress(EOFError, OSError):
            while (message := parent.connection.recv()) is not None:
                order_key, number, call = pickle.loads(message)
                call_future = threads.submit(parent.answer, target, number, call, after=last_calls.get(order_key))
                if order_key is not None:
                    last_calls[order_key] = call_future
    except Exception as error:
        parent.send((_FACTORY_CALL, None, to_picklable_error(error)))
    os._exit(0)  # without waiting for calls that are under way


if __name__ == "__main__":
    _serve(int(sys.argv[1]), sys.argv[2])
