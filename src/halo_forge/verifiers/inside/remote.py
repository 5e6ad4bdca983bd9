"""Proxies through which the tests use objects in the solution's process, and the reverse (see `peer`).

The other process can't cheat in comparisons, because expected values are not sent to it. ``remote == 3`` requests the
object's plain value and compares it in this process. Ordering and arithmetic work only between two objects of the other
process. So an object can neither learn the value that is expected of it nor claim to be equal to it. Its other answers
(its length, its truth value, whether it contains something) are believed, as they would be for a plain value.
"""

from __future__ import annotations

import builtins
import operator
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from .exceptions import import_paths

if TYPE_CHECKING:
    from .peer import Peer

_BUILTIN_OPERATIONS = ("len", "iter", "next", "reversed", "bool", "str", "repr", "hash", "int", "float", "round")
_OPERATORS = ("getitem", "setitem", "delitem", "contains", "neg", "pos", "abs", "invert")
_BINARY_OPERATORS = (
    "lt",
    "le",
    "gt",
    "ge",
    "add",
    "sub",
    "mul",
    "matmul",
    "truediv",
    "floordiv",
    "mod",
    "pow",
    "and_",
    "or_",
    "xor",
    "lshift",
    "rshift",
    "divmod",
)


def _leave_block(manager: Any, raise_error: Callable[[], None] | None = None) -> Any:
    """Call a context manager's ``__exit__``. `raise_error` raises the exception that ended the block, if one did."""
    try:
        if raise_error is not None:
            raise_error()
    except Exception as error:
        return type(manager).__exit__(manager, type(error), error, None)  # no traceback: its frames must stay private
    return type(manager).__exit__(manager, None, None, None)


# The operations that can be requested. The process that holds the object calls the function with it and the arguments.
OPERATIONS: dict[str, Callable[..., Any]] = {
    "call": lambda target, /, *args, **kwargs: target(*args, **kwargs),
    "plain": lambda target: target,
    "get": getattr,
    "set": setattr,
    "delete": delattr,
    "is_instance": lambda target, value: isinstance(value, target),
    "is_subclass": lambda target, kind: issubclass(kind, target),
    "classes": lambda target: import_paths(type(target)),
    "enter": lambda target: type(target).__enter__(target),
    "exit": _leave_block,
    **{
        name: getattr(operator, name, None) or getattr(builtins, name)
        for name in ("eq", *_BUILTIN_OPERATIONS, *_OPERATORS, *_BINARY_OPERATORS)
    },
}
_FORWARDED_DUNDERS = frozenset(
    {
        "__name__",
        "__qualname__",
        "__dict__",
        "__wrapped__",
        "__annotations__",
        "__signature__",
        "__defaults__",
    }
)


class Remote:
    """A proxy for an object of the other process."""

    __slots__ = ("__number", "__peer")

    def __init__(self, peer: Peer, number: int) -> None:
        object.__setattr__(self, "_Remote__peer", peer)
        object.__setattr__(self, "_Remote__number", number)

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        return ask(self, "call", *args, **kwargs)

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__") and name.endswith("__") and name not in _FORWARDED_DUNDERS:
            raise AttributeError(name)
        return ask(self, "get", name)

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        """The class that `isinstance` checks after the proxy's real type."""
        return _peer_of(self).class_of(self)

    def __setattr__(self, name: str, value: Any) -> None:
        ask(self, "set", name, value)

    def __delattr__(self, name: str) -> None:
        ask(self, "delete", name)

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> Any:
        if error is None:
            return ask(self, "exit")
        # The message of a failed assertion may contain the expected value, so it is not sent. Nor can the other
        # process suppress the failure. pytest's own failures are no `Exception`.
        is_failure = isinstance(error, AssertionError) or not isinstance(error, Exception)

        def raise_error() -> None:  # exceptions cross between the processes only when they are raised
            raise AssertionError if is_failure else error

        is_suppressed = ask(self, "exit", raise_error)
        return not is_failure and is_suppressed

    def __instancecheck__(self, value: Any) -> bool:
        return type(value) is Remote and ask(self, "is_instance", value) is True

    def __subclasscheck__(self, kind: Any) -> bool:
        return type(kind) is Remote and ask(self, "is_subclass", kind) is True

    def __eq__(self, other: object) -> bool:
        if type(other) is Remote:
            return other is self or ask(self, "eq", other) is True
        plain_value = ask(self, "plain")
        if type(plain_value) is Remote:  # it has no plain value, so a reference came back
            _peer_of(self).note_refused_comparison(self)
            return False
        return bool(plain_value == other)


def _forwarding_method(operation: str) -> Callable[..., Any]:
    def method(self: Remote, *args: Any) -> Any:
        return ask(self, operation, *args)

    return method


def _binary_method(operation: str) -> Callable[[Remote, Any], Any]:
    def method(self: Remote, other: Any) -> Any:
        return ask(self, operation, other) if type(other) is Remote else NotImplemented

    return method


# Define the remaining special methods, such as __len__ and __add__. `strip` turns "and_" into "and".
for _name in ("enter", *_BUILTIN_OPERATIONS, *_OPERATORS):
    setattr(Remote, f"__{_name}__", _forwarding_method(_name))
for _name in _BINARY_OPERATORS:
    setattr(Remote, f"__{_name.strip('_')}__", _binary_method(_name))
Remote.__doc__ = property(lambda self: ask(self, "get", "__doc__"))  # type: ignore[assignment]


def ask(remote: Remote, operation: str, /, *args: Any, **kwargs: Any) -> Any:
    """Have the other process perform one of `OPERATIONS` on its object."""
    return _peer_of(remote).ask(operation, number_of(remote), args, kwargs)


def _peer_of(remote: Remote) -> Peer:
    peer: Peer = object.__getattribute__(remote, "_Remote__peer")
    return peer


def number_of(remote: Remote) -> int:
    """The number by which the other process identifies the object."""
    number: int = object.__getattribute__(remote, "_Remote__number")
    return number
