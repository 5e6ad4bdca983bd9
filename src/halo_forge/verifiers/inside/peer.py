"""Remote calls between the tests' process and the solution's, in the sandbox. A *peer* is either end.

Each can operate on objects that the other holds. Requests are synchronous. While a process waits for an answer, it
serves the requests of the other one. So a suite can pass a function to a solution, and the solution can call it. The
two ends are `tester.Tester` and `candidate.Candidate`.

A message is four bytes of length, then a JSON object of limited size. Incoming messages are not trusted. The request
``{"do": "call", "on": 1, "names": [], "args": [2, 3]}`` calls object 1, and may get the answer ``{"value": 5}``.
"""

from __future__ import annotations

import collections
import collections.abc
import json
import sys
import types
from _thread import RLock  # the threading module would do extra work in every fork
from collections.abc import Callable
from os import _exit, read, write  # imported by name to save work in forks; see `zygote.isolation`
from typing import Any, NoReturn

from .copies import Copies
from .exceptions import describe, library_class, rebuild
from .remote import OPERATIONS, Remote, number_of
from .wire import IMMUTABLE, decode, encode, is_plain

MAX_MESSAGE_BYTES = 64 * 1024 * 1024
_READ_BYTES, _SIZE_BYTES = 65536, 4
_UPDATED_IN_PLACE = frozenset({list, dict, set, bytearray, collections.deque})  # see `update_in_place`
_UNEXPORTED_BUILTINS = {"generator": types.GeneratorType}  # built-in classes that the module `builtins` does not export
_RECURSION_LIMIT = 20_000  # so that values may be nested as deeply as a solution can build them
_encode_json = json.JSONEncoder(check_circular=False, separators=(",", ":")).encode  # `wire` has found any cycle
_decode_json = json.JSONDecoder().raw_decode


class ChannelError(Exception):
    """The received data is not a valid message."""


class OtherSideGone(BaseException):
    """The other process is gone, but is still needed. A suite must not catch this exception and then pass."""


def exit_process() -> NoReturn:
    """End the process without the interpreter's clean-up, which a solution may have prolonged."""
    try:
        sys.stdout.flush()
    finally:
        _exit(0)


def with_deep_recursion(action: Callable[..., Any], *args: Any) -> Any:
    """Call a function that recurses into a value. If it recurses too deeply, call it again with a higher limit."""
    try:
        return action(*args)
    except RecursionError:  # rare, because hardly any value is nested so deeply
        pass
    previous_limit = sys.getrecursionlimit()
    sys.setrecursionlimit(max(previous_limit, _RECURSION_LIMIT))
    try:
        return action(*args)
    finally:
        sys.setrecursionlimit(previous_limit)


class Peer:
    """This process's end of the connection. Subclasses define which objects it shares, and the tester trusts less.

    Attributes:
        reader, writer: the descriptors of a pipe from the other process and one to it.
        copies: the objects that both processes have.
        exception_classes: by name, the local classes that represent the other process's exception classes.
    """

    def __init__(self, reader: int, writer: int, copies: Copies) -> None:
        self.reader, self.writer = reader, writer
        self.copies = copies
        self._buffer = b""  # bytes that were read together with the previous message
        self.exception_classes: dict[str, type] = {}
        self._objects: list[Any] = []  # the objects that the other process may use by proxy; the index is their number
        self._numbers: dict[int, int] = {}  # id(object) -> number; ids stay unique, as `_objects` keeps them alive
        self._remotes: dict[int, Remote] = {}  # the proxies for the other process's objects, by number
        self._classes: dict[int, list[list[str]]] = {}  # the `import_paths` of each remote object, by its number
        self._lock = RLock()  # one thread at a time sends requests

    def send(self, message: dict[str, Any]) -> None:
        """Send one message. Raises OSError if the other process is gone."""
        if self.copies.unsent:
            message["copies"] = self.copies.send(self.pack)
        data = with_deep_recursion(_encode_json, message).encode()
        if len(data) > MAX_MESSAGE_BYTES:
            raise OverflowError(f"more than {MAX_MESSAGE_BYTES >> 20} MiB of data")
        data = len(data).to_bytes(_SIZE_BYTES, "big") + data
        sent = write(self.writer, data)
        while sent < len(data):
            sent += write(self.writer, memoryview(data)[sent:])

    def read_message(self) -> dict[str, Any] | None:
        """The next message; ``None`` at the end of the stream. Raises `ChannelError` if it is too long or invalid."""
        data = self._read_bytes()
        if not data:
            return None
        try:
            text = data.decode()
            message, end = with_deep_recursion(_decode_json, text)
        except (ValueError, RecursionError, MemoryError) as error:
            raise ChannelError(type(error).__name__) from None
        if type(message) is not dict or end != len(text):
            raise ChannelError("no object")
        return message

    def _read_bytes(self) -> bytes:
        """The next message as bytes; empty at the end of the stream."""
        size = int.from_bytes(self._read_exactly(_SIZE_BYTES), "big")
        if size > MAX_MESSAGE_BYTES:
            raise ChannelError(f"more than {MAX_MESSAGE_BYTES >> 20} MiB of data")
        return self._read_exactly(size)

    def _read_exactly(self, size: int) -> bytes:
        """The next `size` bytes; empty if the stream ends before that."""
        chunks, received = [self._buffer], len(self._buffer)
        while received < size:
            chunk = read(self.reader, _READ_BYTES)
            if not chunk:
                return b""
            chunks.append(chunk)
            received += len(chunk)
        data = b"".join(chunks)
        self._buffer = data[size:]
        return data[:size]

    def receive(self) -> dict[str, Any]:
        """The next message from the tester, which is trusted. Ends the process if the tester is gone."""
        message = self.read_message()
        if message is None:
            exit_process()
        return message

    def class_of(self, remote: Remote) -> type:
        """The most specific class of a remote object that this process also has and trusts; otherwise `Remote`."""
        number = number_of(remote)
        if number not in self._classes:
            paths = Peer.ask(self, "classes", number, (), {})  # this does not count as a use of the solution
            self._classes[number] = [[str(module), str(name)] for module, name in paths]

        for module, name in self._classes[number]:
            kind = self.copies.shared_class(name) or library_class(module, name) or _UNEXPORTED_BUILTINS.get(name)
            if kind is not None and _is_trusted_class(kind):
                return kind
        return Remote

    def perform(self, operation: str, target: Any, args: list[Any], kwargs: dict[str, Any]) -> Any:
        """Perform an operation that the other process requested."""
        return OPERATIONS[operation](target, *args, **kwargs)

    def note_refused_comparison(self, remote: Remote) -> None:
        """Called when a remote object is taken as unequal to a local value, without being asked."""

    def returns_reference(self, operation: str, target: Any) -> bool:
        """Whether the result of an operation is sent as a reference, even if it could be sent as plain data."""
        return False

    def ask(self, operation: str, number: int, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        """Perform an operation on an object of the other process; returns its value or raises its exception."""
        with self._lock:
            arguments = [*args, *kwargs.values()]
            self.send({"do": operation, "on": number, "names": list(kwargs), "args": self.pack(arguments)})
            while "do" in (answer := self.receive()):  # a request of the other process, such as a callback
                self.serve(answer)
            return self.read_answer(answer, arguments)

    def read_answer(self, answer: dict[str, Any], arguments: list[Any]) -> Any:
        """Return the value in a reply from the other process, or raise the exception that it reports.

        If the other process changed the arguments of the call, the same changes are made to `arguments`.
        """
        if "copies" in answer:
            self.copies.receive(answer["copies"], self.unpack)
        if "error" in answer:
            raise rebuild(answer, self.exception_classes, self.unpack)
        # If the call returned one of its own arguments, "same" is the index of that argument.
        value = arguments[answer["same"]] if "same" in answer else self.unpack(answer["value"])
        if "changed" in answer:
            for target, new in zip(arguments, self.unpack(answer["changed"])):
                update_in_place(target, new)
        return value

    def serve(self, request: dict[str, Any]) -> None:
        """Perform one request of the other process and send it the result."""
        try:
            self.send(self._answer(request))
        except (OverflowError, RecursionError, MemoryError) as error:  # the answer is too large to send
            self.copies.unsent.clear()
            self.send(describe(error, self.pack))

    def _answer(self, request: dict[str, Any]) -> dict[str, Any]:
        received: dict[int, Any] = {}
        try:
            if "copies" in request:
                received = self.copies.receive(request["copies"], self.unpack)
            target = self._objects[request["on"]]
            arguments, names = self.unpack(request["args"]), request["names"]  # the last arguments are keywords
            positional_count = len(arguments) - len(names)
            kwargs = dict(zip(names, arguments[positional_count:]))
            value = self.perform(request["do"], target, arguments[:positional_count], kwargs)
            is_reference = self.returns_reference(request["do"], target)
            answer = {"value": self.refer(value) if is_reference else self.pack(value)}
            if not IMMUTABLE.issuperset(map(type, arguments)):  # the call may have changed an argument in place
                if (changed := self.pack(arguments)) != request["args"]:
                    answer["changed"] = changed
                if type(value) in _UPDATED_IN_PLACE and id(value) in (ids := list(map(id, arguments))):
                    del answer["value"]
                    answer["same"] = ids.index(id(value))  # the call returned one of its own arguments
            return answer
        except OtherSideGone:
            raise
        except BaseException as error:
            return describe(error, self.pack)
        finally:
            self.copies.unsent |= received  # send all copied objects back, since the call may have changed them

    def pack(self, value: Any) -> Any:
        """Encode `value` as JSON data for a message to the other process."""
        return with_deep_recursion(encode, value, self.refer)

    def unpack(self, data: Any) -> Any:
        """The value that `data` encodes."""
        return with_deep_recursion(decode, data, self._resolve)

    def refer(self, value: Any) -> dict[str, Any]:
        """The reference that is sent for an object that is not plain data."""
        if type(value) is Remote:
            return {"yours": number_of(value)}
        if id(value) not in self._numbers and (copy := self.copies.refer(value)) is not None:
            return {"copy": copy}
        return self.lend(value)

    def lend(self, value: Any) -> dict[str, Any]:
        """A reference to an object that stays in this process. The object is kept alive from then on."""
        if id(value) not in self._numbers:
            self._numbers[id(value)] = len(self._objects)
            self._objects.append(value)
        return {"mine": self._numbers[id(value)]}

    def _resolve(self, tag: str, content: Any) -> Any:
        """The object for a reference from the other process's `refer`. The tags are from the sender's point of view."""
        if tag == "copy":
            return self.copies.resolve(*content)
        if tag == "yours":  # the number of an object that this process has lent
            return self._objects[content]
        if content not in self._remotes:  # "mine": the number of an object of the sender
            self._remotes[content] = Remote(self, content)
        return self._remotes[content]


def _is_trusted_class(kind: type) -> bool:
    """Whether the claim of a remote object to be an instance of `kind` is accepted.

    We reject the claim for plain data, which is never sent as a reference; for functions, classes and modules, which
    callers would inspect; and for sets, which compare by asking the other object whether it has their elements.
    """
    if kind.__module__ == "builtins":
        return hasattr(kind, "__next__")  # of the built-in classes, only iterators
    return not is_plain(kind) and not issubclass(kind, (collections.abc.Set, type, types.ModuleType, BaseException))


def update_in_place(target: Any, new: Any) -> None:
    """Update a container in place to the contents `new`, which the other process sent back."""
    if type(target) is not type(new):
        return
    if type(target) is tuple:
        for part, new_part in zip(target, new):
            update_in_place(part, new_part)
    elif type(target) in (list, bytearray):
        target[:] = new
    elif isinstance(target, (dict, set)):
        target.clear()
        target.update(new)
    elif type(target) is collections.deque:
        target.clear()
        target.extend(new)
    elif type(target).__name__ == "ndarray" and target.shape == new.shape:
        target[...] = new
