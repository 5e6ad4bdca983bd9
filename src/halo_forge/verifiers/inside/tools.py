"""Decides which definitions in a problem's preamble and prompt are the tests' own helpers, here called *tools*.

In the sandbox, the tests' process executes that code itself. So an answer that redefines ``is_same_list`` or
``ListNode`` changes them only in its own process. Names that the problem leaves unfinished are taken from the solution.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from types import FunctionType
from typing import Any

from .copies import can_be_copied
from .source import referenced_names

_MUTABLE = (list, dict, set, bytearray, deque)


class Names:
    """The names that a problem's tests and other code use and define: five sets, passed in this order.

    Attributes:
        used: all names that the tests may look up, including attributes and modules.
        free: the names that the tests use but do not define, other than the built-in ones.
        bare: the free names that the tests do not import from the solution by name.
        assigned: the variables that the tests assign at their top level, or that are declared ``global``.
        unfinished: the names that the solution has to write: the entry point, stubs, and the prompt's last definition.
    """

    def __init__(self, *sets: Iterable[str]) -> None:
        self.used, self.free, self.bare, self.assigned, self.unfinished = map(frozenset, sets)


class Tools:
    """The definitions in a problem's preamble and prompt for which the tests use their own copy, not the solution's.

    Attributes:
        values: all of these definitions by name, including what the problem's code has imported.
        own: the functions and classes among them that the problem's code defines itself.
        needed: the names that the tests and these functions may look up.
    """

    def __init__(self, namespace: dict[str, Any], names: Names, entry_point: str | None) -> None:
        """Take the definitions from the namespace in which the problem's code was executed."""
        self._module, self._names = namespace["__name__"], names
        helper_names = {name for name in namespace if not name.startswith("__")} - names.unfinished
        # If the problem defines every name that the tests use, the solution is meant to redefine those names.
        if entry_point is None and names.free <= helper_names:
            helper_names -= names.free
        self.values = {name: namespace[name] for name in helper_names}
        self.own = {
            name: value
            for name, value in self.values.items()
            if isinstance(value, (type, FunctionType)) and value.__module__ == self._module
        }
        self._uses = {  # for each of the problem's functions, the names that it may look up
            name: referenced_names(value.__code__) for name, value in self.own.items() if type(value) is FunctionType
        }
        self.needed = names.used.union(*self._uses.values())

    def copied_classes(self) -> list[str]:
        """The names of the classes whose objects are copied between the processes."""
        return [
            name
            for name, value in self.own.items()
            if isinstance(value, type) and value.__name__ == name and can_be_copied(value)
        ]

    def exception_classes(self) -> dict[str, type]:
        """The exception classes that the problem's code defines, by name."""
        classes = {name: value for name, value in self.own.items() if isinstance(value, type)}
        return {name: kind for name, kind in classes.items() if issubclass(kind, BaseException)}

    def stateful_objects(self) -> dict[str, Any]:
        """The mutable objects that the tests change or observe, and the functions that use them, by name.

        An example is ``guess(n)`` with a number that the tests pick. The solution has to use the tests' copies of
        these, not its own.
        """
        stateful = {name for name, value in self.values.items() if self._is_mutable(value)} | self._names.assigned
        # Add the functions that use these objects, directly or through other functions.
        while users := {name for name, uses in self._uses.items() if name not in stateful and uses & stateful}:
            stateful |= users
        if not stateful & self.values.keys() & self._names.used:  # the tests touch none of them
            return {}
        return {name: self.values[name] for name in stateful & self.values.keys()}

    def _is_mutable(self, value: Any) -> bool:
        return isinstance(value, _MUTABLE) or type(value).__module__ == self._module
