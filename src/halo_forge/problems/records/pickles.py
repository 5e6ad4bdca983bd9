"""Reads a pickle of plain data by its opcodes, without executing it.

Strings, numbers, lists and dicts are read. Any opcode that names or calls something is refused.
"""

from __future__ import annotations

import pickletools
from typing import Any

_IGNORED = frozenset({"PROTO", "FRAME", "STOP"})
_SCALARS = frozenset(
    {"UNICODE", "BINUNICODE", "SHORT_BINUNICODE", "BINUNICODE8"}
    | {"BININT", "BININT1", "BININT2", "LONG1", "LONG4", "BINFLOAT"}
)
_CONSTANTS = {"NONE": None, "NEWTRUE": True, "NEWFALSE": False}
_ITEMS_POPPED = {"APPEND": 1, "SETITEM": 2}


def plain_data(pickled: bytes, budget: int) -> Any:
    """Decode a pickle. Raises ValueError if it is damaged, or holds anything but plain data.

    A pickle can repeat a string by referring to it. `budget` limits how many characters such references may add.
    """
    stack: list[Any] = []
    marks: list[int] = []
    memo: dict[Any, Any] = {}
    try:
        for opcode, argument, _ in pickletools.genops(pickled):
            name = opcode.name
            if name in _SCALARS or name in _CONSTANTS:
                stack.append(_CONSTANTS.get(name, argument))
            elif name in ("EMPTY_LIST", "EMPTY_DICT"):
                stack.append([] if name == "EMPTY_LIST" else {})
            elif name == "MARK":
                marks.append(len(stack))
            elif name in ("MEMOIZE", "PUT", "BINPUT", "LONG_BINPUT"):
                memo[len(memo) if argument is None else argument] = stack[-1]
            elif name in ("BINGET", "LONG_BINGET"):
                stack.append(memo[argument])
                if not isinstance(stack[-1], str):  # a repeated list or dict could be cyclic, or grow hugely
                    raise ValueError("it has the same list or object twice")
                budget -= len(stack[-1])
                if budget < 0:
                    raise ValueError("it repeats too much")
            elif name in _ITEMS_POPPED:
                _fill_container(stack, len(stack) - _ITEMS_POPPED[name], name)
            elif name in ("APPENDS", "SETITEMS"):  # these pop everything since the last mark
                _fill_container(stack, marks.pop(), name)
            elif name not in _IGNORED:
                raise ValueError(f"it has the instruction {name}")
        (value,) = stack
    except (LookupError, TypeError, AttributeError):
        raise ValueError("it is damaged") from None
    return value


def _fill_container(stack: list[Any], start: int, name: str) -> None:
    """Move the top of the stack into the list or dict below it."""
    items, stack[start:] = stack[start:], []
    if name.startswith("APPEND"):
        stack[-1].extend(items)
    else:
        stack[-1].update(zip(items[::2], items[1::2], strict=True))
