"""Comparing what a function returns with the JSON that a data set expects of it.

JSON has no tuples and only strings as keys, so neither difference counts. Floats may differ by 1e-6. A linked list is
the list of its values, and a tree is that of its levels, as on LeetCode.
"""

from __future__ import annotations

import builtins
import json
import math
import re
import sys

TYPE_CHECKING = False  # importing typing takes longer than all that is done here
if TYPE_CHECKING:
    from typing import Any

STATED_ERROR: tuple[float, float] | None = None  # absolute and relative; a suite may set it
_EDGE = 1 + 1e-9  # as binary floats, 0.31 and 0.30 differ by a little more than 0.01

sys.set_int_max_str_digits(0)  # of this process, which executes this suite alone


class Calls:
    """Calls of one function."""

    def __init__(self, function: Any, may_wrap: bool) -> None:
        """With `may_wrap`, the row does not show whether a list around each result belongs to it."""
        self._function, self._may_wrap = function, may_wrap
        self._kinds = [""]
        self.is_in_place = False  # whether the result is what the function has made of its first argument
        self.is_python = False  # whether the values are literals of Python, and not JSON

    def use_nodes(self, kinds: list[str], list_node: Any, tree_node: Any) -> None:
        """`kinds` has ``list``, ``lists``, ``tree``, ``trees`` or nothing for each parameter, and then the result."""
        self._kinds, self._list_node, self._tree_node = kinds, list_node, tree_node

    def agrees(self, arguments: str, expected: str, keywords: str = "", tolerance: float | None = None) -> bool:
        """Call the function with the items of a list and a dict, and compare the result. All three are literals."""
        constants = {"inf": math.inf, "nan": math.nan}
        named = eval(keywords, constants) if keywords else {}
        if self.is_python:
            wanted, given = eval(f"{expected}, {arguments}", constants)
        else:
            wanted, given = json.loads(expected), list(map(with_integer_keys, json.loads(arguments)))
        for position, kind in enumerate(self._kinds[:-1][: len(given)]):
            given[position] = self._built(kind, given[position])
        kind, result = self._kinds[-1], self._function(*given, **named)
        if self.is_in_place and result is None:
            kind, result = self._kinds[0], given[0]
        got = values_of(kind, result, len(expected))
        if kind and wanted is None:
            wanted = []
        if not same(got, wanted, tolerance) and not (self._may_wrap and same(got, [wanted], tolerance)):
            raise AssertionError(f"expected {shown(wanted)}, got {shown(got)}")
        return True

    def _built(self, kind: str, values: Any) -> Any:
        if not kind or not isinstance(values, list):
            return values
        if kind.endswith("s"):
            return [self._built(kind[:-1], one) for one in values]
        if kind == "list":
            head = None
            for value in reversed(values):
                head = self._list_node(value, head)
            return head
        nodes = [None if value is None else self._tree_node(value) for value in values or [None]]
        children = iter(nodes[1:])
        for node in nodes:
            if node is not None:
                node.left, node.right = next(children, None), next(children, None)
        return nodes[0]


def operating(kind: Any) -> Any:
    """A function that constructs an object of the class `kind`, calls its methods, and lists their results."""

    def operate(operations: list[str], arguments: list[list[Any]]) -> list[Any]:
        instance = kind(*arguments[0])
        return [None, *(getattr(instance, operations[at])(*arguments[at]) for at in range(1, len(operations)))]

    return operate


def with_integer_keys(value: Any) -> Any:
    """An argument with the integer keys that JSON has made strings of."""
    if isinstance(value, dict) and all(re.fullmatch(r"0|-?[1-9][0-9]*", key) for key in value):
        return {int(key): item for key, item in value.items()}
    return value


def values_of(kind: str, result: Any, most: int) -> Any:
    """A result without its nodes. No more than `most` of them are followed, because they may form a circle."""
    if not kind:
        return result
    if kind.endswith("s"):
        return [values_of(kind[:-1], one, most) for one in result]
    nodes, values = [result], []
    for node in nodes:
        values.append(None if node is None else node.val)
        if node is not None and len(values) <= most:
            nodes += [node.next] if kind == "list" else [node.left, node.right]
    while values and values[-1] is None:
        values.pop()
    return values


def same(got: Any, wanted: Any, tolerance: float | None = None) -> bool:
    """Whether a result is what JSON makes of the expected one. A `tolerance` replaces the default for numbers."""
    if isinstance(wanted, (list, tuple)):
        has_length = isinstance(got, (list, tuple)) and len(got) == len(wanted)
        return has_length and all(map(same, got, wanted, [tolerance] * len(wanted)))
    if isinstance(wanted, dict):
        dicts: Any = (dict, getattr(builtins, "frozendict", dict))
        if not isinstance(got, dicts):
            return False
        named = {key if isinstance(key, str) else json.dumps(key, default=str): item for key, item in got.items()}
        named.update(got)  # a Python literal may have any keys
        are_same = (key in named and same(named[key], wanted[key], tolerance) for key in wanted)
        return len(got) == len(wanted) and all(are_same)
    if tolerance is not None and all(isinstance(one, (int, float)) and abs(one) < 1e308 for one in (got, wanted)):
        return bool(abs(got - wanted) <= (0 if isinstance(wanted, bool) else tolerance * _EDGE))
    if isinstance(wanted, float) and isinstance(got, (int, float)) and abs(got) < 1e308:
        if STATED_ERROR is not None:
            absolute, relative = STATED_ERROR
            is_count = wanted.is_integer() and relative < absolute
            return math.isclose(got, wanted, rel_tol=1e-12 if is_count else relative, abs_tol=absolute * _EDGE)
        # A large float that is whole stands for a count, whose neighbours are wrong.
        return math.isclose(got, wanted, rel_tol=1e-12 if wanted.is_integer() else 1e-6, abs_tol=1e-6)
    return bool(got == wanted) or (wanted != wanted and isinstance(got, float) and math.isnan(got))


def shown(value: Any) -> str:
    """A value for a message."""
    text = repr(value)
    return text if len(text) <= 200 else text[:200] + "…"
