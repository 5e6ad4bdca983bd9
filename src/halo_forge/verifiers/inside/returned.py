"""Describes a solution's last call for a failed assertion: "the last call of the solution, with (1, 2), returned 4".

`record` calls this in the sandbox. No code of the solution or of the tests runs here, and the work is bounded. So
describing a value changes no verdict.
"""

from __future__ import annotations

from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Iterator
from itertools import islice
from typing import Any

from .wire import FROZENDICT

_MAX_CHARS = 300
_MAX_INT_BITS = 1000
_MAX_DEPTH = 20
_MAPPINGS = (Counter, OrderedDict, defaultdict) + (() if FROZENDICT is None else (FROZENDICT,))
_BRACKETS: dict[type, tuple[str, str]] = {
    list: ("[", "]"),
    tuple: ("(", ")"),
    set: ("{", "}"),
    dict: ("{", "}"),
    frozenset: ("frozenset({", "})"),
    deque: ("deque([", "])"),
    **{kind: (kind.__name__ + "({", "})") for kind in _MAPPINGS},
}


def describe_call(args: tuple[Any, ...] | None, value: Any) -> str:
    """The line for a call that returned `value`. `args` is ``None`` if the arguments are not known."""
    # Format the arguments as a list, and drop its brackets. A long list has already lost the closing one.
    arguments = "" if not args else f", with ({_short_repr(list(args))[1:].removesuffix(']')}),"
    return f"the last call of the solution{arguments} returned {_short_repr(value)}"


def _short_repr(value: Any) -> str:
    text = ""
    for piece in _repr_pieces(value, 0):
        text += piece
        if len(text) > _MAX_CHARS:
            return text[:_MAX_CHARS] + "…"
    return text


def _repr_pieces(value: Any, depth: int) -> Iterator[str]:
    """The parts of a value's `repr`. Only exact built-in containers are expanded; other classes may run any code."""
    kind = type(value)
    if kind is str or kind is bytes:
        yield repr(value[: _MAX_CHARS + 1])
    elif kind is int and value.bit_length() > _MAX_INT_BITS:
        yield f"<an integer of {value.bit_length()} bits>"
    elif value is None or kind in (bool, int, float, complex):
        yield repr(value)
    elif kind not in _BRACKETS:
        yield "<an object>" if kind.__name__ == "Remote" else f"<{kind.__name__}>"
    elif kind is set and not value:
        yield "set()"
    elif depth > _MAX_DEPTH:
        yield "…"
    else:
        opening, closing = _BRACKETS[kind]
        yield opening
        yield from _item_pieces(value, depth + 1)
        yield ",)" if kind is tuple and len(value) == 1 else closing


def _item_pieces(container: Any, depth: int) -> Iterator[str]:
    is_mapping = isinstance(container, (dict, *_MAPPINGS))
    for position, item in enumerate(islice(container.items() if is_mapping else container, _MAX_CHARS)):
        if position:
            yield ", "
        if is_mapping:
            yield from _repr_pieces(item[0], depth)
            yield ": "
        yield from _repr_pieces(item[1] if is_mapping else item, depth)
