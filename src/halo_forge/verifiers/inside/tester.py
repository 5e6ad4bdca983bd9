"""The tests' end of the connection to the solution, and the proxies (stand-ins) for the solution's names.

This runs in the sandbox, in the process of the tests, called the tester (see `judging`). It does not trust the
solution's process, called the candidate, and limits its access to the tests' objects (`lending`).
"""

from __future__ import annotations

import contextlib
import os
import types
from collections.abc import Callable, Iterable
from typing import Any

from .copies import Copies
from .exceptions import exception_class
from .lending import TESTS_MODULE, is_allowed
from .peer import ChannelError, OtherSideGone, Peer
from .remote import Remote, ask

_FROM_SOLUTION = "raised by the solution"  # a key in an exception's `__dict__` that marks where it came from
_SOLUTION_MODULE_NUMBER = 0  # the number under which the candidate holds the solution's module
_EXIT_TIMEOUT_S = 0.5  # enough on a busy machine


class Tester(Peer):
    """The tests' end of the connection to the solution's process (the candidate), whose messages may be forged.

    Attributes:
        gone: why the candidate can't answer any more; ``None`` while it can.
        signal: the signal that ended its process, if one did.
        was_used: the solution has received a request, not counting those of a framework that collects tests.
        is_collecting: a framework is collecting tests now, and inspects every object to find them.
        met_wildcard: the tests have compared a value with an object that equals everything.
        last_call: the arguments and the value of the latest call that returned. The arguments are ``None`` if the call
            changed them, or had keywords.
    """

    def __init__(self, reader: int, writer: int, wait_for_exit: Callable[[float], int | None]) -> None:
        """Connect to the solution's process (the candidate) through the pipes `reader` and `writer`.

        `wait_for_exit` waits at most the given number of seconds for the candidate to end. It returns the exit code,
        or minus the signal; ``None`` if the candidate still runs.
        """
        super().__init__(reader, writer, Copies(TESTS_MODULE, is_tester=True))
        self._wait_for_exit = wait_for_exit
        self.gone: str | None = None
        self.signal: int | None = None
        self.was_used = False
        self.is_collecting = False
        self.met_wildcard = False
        self.last_call: tuple[tuple[Any, ...] | None, Any] | None = None
        self._changed_arguments = False

    def receive(self) -> dict[str, Any]:
        """The next message from the candidate. Raises `OtherSideGone` if there will be no more."""
        if self.gone is None:
            try:
                message = self.read_message()
            except ChannelError as error:
                self.gone = f"sent nonsense ({error})"
            else:
                if message is not None:
                    return message
                self._record_candidate_exit()
        raise OtherSideGone(self.gone)

    def send(self, message: dict[str, Any]) -> None:
        """Send one message to the candidate. Raises `OtherSideGone` if it does not receive messages any more."""
        if self.gone is not None:
            raise OtherSideGone(self.gone)
        try:
            super().send(message)
        except OSError:
            self._record_candidate_exit()
            raise OtherSideGone(self.gone) from None

    def ask(self, operation: str, number: int, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        self.was_used = self.was_used or not self.is_collecting
        if operation != "call":
            return super().ask(operation, number, args, kwargs)
        self.last_call = None  # reset first: the call may raise, and a large old value should be freed now
        value = super().ask(operation, number, args, kwargs)
        shown_args = None if kwargs or self._changed_arguments else args
        self.last_call = (shown_args, value)
        return value

    def read_answer(self, answer: dict[str, Any], arguments: list[Any]) -> Any:
        """Return the value in a reply from the solution's process, or raise the exception that it reports.

        A malformed reply raises `OtherSideGone`, as if that process had ended.
        """
        self._changed_arguments = "changed" in answer
        try:
            return super().read_answer(answer, arguments)
        except OtherSideGone:
            raise
        except BaseException as error:
            if "error" not in answer:  # the solution reported no exception, so its reply could not be decoded
                self.gone = f"sent nonsense ({type(error).__name__})"
                raise OtherSideGone(self.gone) from None
            error.__dict__[_FROM_SOLUTION] = True
            raise

    @staticmethod
    def is_from_solution(error: BaseException) -> bool:
        """Whether `error` was raised in the solution's process."""
        return _FROM_SOLUTION in error.__dict__

    def perform(self, operation: str, target: Any, args: list[Any], kwargs: dict[str, Any]) -> Any:
        """Perform the solution's request on an object of the tests, unless it could lead to one of their frames."""
        if not is_allowed(operation, target, args, is_own=self.is_own_class(type(target))):
            # functools.wraps ignores AttributeError
            raise AttributeError(f"a solution can't {operation} {args[0]!r} of a {type(target).__name__} of the tests")
        return super().perform(operation, target, args, kwargs)

    def note_refused_comparison(self, remote: Remote) -> None:
        """Find out whether the object equals a random text, which reveals no expected value."""
        with contextlib.suppress(Exception):  # an honest ``__eq__`` may expect another type
            self.met_wildcard |= ask(remote, "eq", os.urandom(8).hex()) is True

    def is_own_class(self, kind: type) -> bool:
        """Whether the class `kind` is defined in the tests' module."""
        return kind.__module__ == TESTS_MODULE

    def _record_candidate_exit(self) -> None:
        if self.gone is not None:
            return
        self.gone = "ended its process"
        # The pipes close shortly before the process ends. It may also have closed them itself and still run.
        status = self._wait_for_exit(_EXIT_TIMEOUT_S)
        if status is not None and status < 0:
            self.signal = -status
            self.gone = f"was ended by signal {self.signal}"


class SolutionProxies:
    """Creates stand-ins for the names of a solution. The names and kinds (`Candidate.names`) may be forged."""

    def __init__(self, tester: Tester, load_reply: dict[str, Any]) -> None:
        """Take the names from the message that the candidate sends after it has loaded the solution."""
        names = load_reply.get("names")
        if type(names) is not dict or not all(type(kind) in (str, list, dict) for kind in names.values()):
            raise OtherSideGone("sent nonsense")
        self._tester = tester
        self.kinds: dict[str, Any] = names

    def create(self, names: Iterable[str], entry_point: str | None = None) -> dict[str, Any]:
        """Stand-ins for the entry point, which the solution has to define, and for those of `names` that it defines.

        Reading plain data, or a built-in function or class, counts as use of the solution, which chose that value.
        """
        required = {}
        if entry_point is not None and entry_point not in self.kinds:  # it is missing, or named like a built-in
            required[entry_point] = self.get(entry_point)
        selected_names = self.kinds.keys() & {*names, entry_point}
        # The kind of an exception class lists its bases, so this order creates a base before its subclasses.
        bases_first = sorted(selected_names, key=lambda name: len(self.kinds[name]))
        created = {name: self._create(name) for name in bases_first} | required
        self._tester.was_used = any(  # any value that is neither a proxy nor an exception class
            type(value) is not Remote and type(self.kinds.get(name)) is not list for name, value in created.items()
        )
        return created

    def get(self, name: str) -> Any:
        """The stand-in for a name. If there is no such name, raises the exception of the solution's process."""
        if type(self.kinds.get(name)) is list:  # an exception class
            return self._create(name)
        return self._tester.ask("get", _SOLUTION_MODULE_NUMBER, (name,), {})

    def set(self, name: str, value: Any) -> None:
        """Assign a new value to a name in the solution's process."""
        self._tester.ask("set", _SOLUTION_MODULE_NUMBER, (name, value), {})

    def _create(self, name: str) -> Any:
        kind = self.kinds[name]
        if type(kind) is str:  # "value" or "class"
            return self.get(name)
        if type(kind) is dict:  # a function, whose reference came with the names
            return self._tester.read_answer({"value": kind}, [])
        created = exception_class(kind, self._tester.exception_classes)  # `kind` is the list of its name and bases
        self._tester.exception_classes[created.__name__] = created
        return created


class SolutionModule(types.ModuleType):
    """The module ``solution`` that a test file imports. Patches to it also apply in the solution's process."""

    def __init__(self, proxies: SolutionProxies, created: dict[str, Any]) -> None:
        super().__init__("solution")
        # Our own state has keys that start with "__", which are never forwarded. "__patched" has the original values.
        self.__dict__.update(created, __stand_ins=proxies, __patched={})

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__"):
            raise AttributeError(f"module 'solution' has no attribute {name!r}")
        value = self.__dict__[name] = self.__dict__["__stand_ins"].get(name)
        return value

    def __setattr__(self, name: str, value: Any) -> None:
        if not name.startswith("__"):
            self.__dict__["__patched"].setdefault(name, getattr(self, name, None))
            self.__dict__["__stand_ins"].set(name, value)
        self.__dict__[name] = value

    def __delattr__(self, name: str) -> None:
        if name in self.__dict__["__patched"]:  # unittest.mock deletes a name to undo a patch
            self.__dict__["__stand_ins"].set(name, self.__dict__["__patched"].pop(name))
        del self.__dict__[name]
