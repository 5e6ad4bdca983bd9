"""Copies objects of a problem's own classes, such as ``ListNode``, between the tests' process and the solution's.

`peer` uses this, in the sandbox. Each process has its own definition of such a class, so the solution can't change what
the tests compute with it. An object has the same number in both processes and one instance in each, so cycles and
identity survive. Its attributes are sent with every message that refers to it, directly or indirectly, and sent back
with the answer.

Limits: a change that is made between two calls is seen only once the object is passed again.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from enum import Enum
from types import MemberDescriptorType
from typing import Any

from .exceptions import is_data_name


class Copies:
    """Tracks the objects, such as a ``ListNode``, that are copied between the solution's process and the tests'.

    The sender calls `refer` for each object in a message, and then `send` for their attributes. The receiver calls
    `receive` for the attributes, and `resolve` for each reference.
    """

    def __init__(self, module: str, *, is_tester: bool) -> None:
        """Start with no copied objects. Objects of the classes of `module` can be copied to the other process."""
        self._module = module
        self._sign = 1 if is_tester else -1  # of the numbers that this process gives to objects, so that none clash
        self._names: frozenset[str] = frozenset()
        self._namespace: Mapping[str, Any] = {}
        self._objects: dict[int, Any] = {}  # number -> object
        self._numbers: dict[int, int] = {}  # id(object) -> its number
        self.unsent: dict[int, Any] = {}  # by number, the objects whose attributes have to go with the next message

    def share(self, names: Iterable[str], namespace: Mapping[str, Any]) -> None:
        """Name the classes that both processes have, whose objects are copied between them.

        The classes are looked up in `namespace` on use, because a solution may redefine them.
        """
        self._names, self._namespace = frozenset(names), namespace

    def shared_class(self, name: str) -> type | None:
        """This process's class of that name, if it is shared."""
        return self._namespace[name] if name in self._names else None

    def name_of(self, kind: type) -> str | None:
        """The name under which a class is shared; ``None`` if it is not."""
        return kind.__name__ if kind.__name__ in self._names and kind.__module__ == self._module else None

    @staticmethod
    def attributes(value: Any) -> dict[str, Any]:
        """The attributes of an object that are sent to the other process, including those in slots."""
        slot_values = {name: getattr(value, name) for name in _slot_names(type(value)) if hasattr(value, name)}
        return {**getattr(value, "__dict__", {}), **slot_values}

    def refer(self, value: Any) -> list[Any] | None:
        """The reference to send for a value of a shared class, or for the class; ``None`` for any other value.

        It is ``[name, number]`` for an instance, ``[name, [value]]`` for an enum member, ``[name, None]`` for a class.
        """
        is_class = issubclass(type(value), type)
        kind = value if is_class else type(value)
        if (name := self.name_of(kind)) is None:
            return None
        if is_class:
            return [name, None]
        if issubclass(kind, Enum):
            return [name, [value.value]]
        if id(value) not in self._numbers:
            self._add(self._sign * (len(self._objects) + 1), value)
        self.unsent[self._numbers[id(value)]] = value
        return [name, self._numbers[id(value)]]

    def resolve(self, name: str, which: Any) -> Any:
        """The value for a reference from `refer`. A new object gets its attributes later, from `receive`."""
        kind = self.shared_class(name)
        if kind is None:
            raise KeyError(name)
        if which is None:  # the class itself
            return kind
        if issubclass(kind, Enum):  # `which` is [value]
            return kind(*which)
        if which not in self._objects:  # `which` is the number of an instance
            self._add(which, object.__new__(kind))
        return self._objects[which]

    def send(self, pack: Callable[[Any], Any]) -> list[Any]:
        """Encode the objects that the other process does not have yet, for the caller to put into a message.

        The result has the attributes of each object in `unsent`, and of all objects that these refer to.

        This is a loop and not a recursion, because linked lists can be long.
        """
        states: dict[int, Any] = {}
        while self.unsent:
            number, value = self.unsent.popitem()
            if number not in states:
                name, attributes = self.name_of(type(value)), self.attributes(value)
                states[number] = [name, number, list(attributes), pack(list(attributes.values()))]
        # Inner objects first, because a set or dict in an outer one may hash them.
        return list(reversed(states.values()))

    def receive(self, states: list[Any], unpack: Callable[[Any], Any]) -> dict[int, Any]:
        """Update the local copies of objects with the attributes that the other process sent; return them by number."""
        for name, number, names, values in states:
            _set_attributes(self.resolve(name, int(number)), dict(zip(names, unpack(values))))
        return {number: self._objects[number] for _, number, _, _ in states}

    def _add(self, number: int, value: Any) -> None:
        self._objects[number], self._numbers[id(value)] = value, number


def can_be_copied(kind: type, is_shared: Callable[[str], bool] = lambda module: False) -> bool:
    """Whether objects of a class consist only of their attributes, unlike subclasses of list or Exception.

    Its bases may be from its own module, and from the other modules that both processes have (`is_shared`).
    """
    modules = {base.__module__ for base in kind.__mro__[:-1]} - {kind.__module__, "abc", "typing", "collections.abc"}
    return issubclass(kind, Enum) or all(map(is_shared, modules))


def _slot_names(kind: type) -> list[str]:
    if not hasattr(kind, "__slots__"):
        return []
    return [name for base in kind.__mro__ for name, value in vars(base).items() if type(value) is MemberDescriptorType]


def _set_attributes(value: Any, attributes: dict[str, Any]) -> None:
    kind = type(value)
    for name in _slot_names(kind):
        if name in attributes:
            object.__setattr__(value, name, attributes.pop(name))
    if hasattr(value, "__dict__"):
        vars(value).clear()
        vars(value).update({name: part for name, part in attributes.items() if is_data_name(kind, name)})
