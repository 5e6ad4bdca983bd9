"""Decides what a solution may do with an object that the tests *lend* to it, that is, pass as a proxy and not a copy.

`tester` calls this in the tests' sandboxed process, where the real object stays. Code that reaches a frame, a module or
a library's class in that process can read the expected values and forge the verdict. Public attributes can lead there
too (``gi_frame``, ``f_globals``), so they are accessible only on the classes listed here and the tests' own classes.
"""

from __future__ import annotations

from typing import Any

TESTS_MODULE = "tests"  # the suite's module name, also in ``__module__`` of its classes
_READABLE_DUNDERS = frozenset({"__name__", "__qualname__", "__doc__"})
_ATTRIBUTE_OPERATIONS = frozenset({"get", "set", "delete"})
# Libraries whose objects have only data and methods as public attributes.
_SAFE_MODULES = frozenset(
    {
        "_csv",
        "_io",
        "_queue",
        "_random",
        "_thread",
        "array",
        "csv",
        "io",
        "ipaddress",
        "queue",
        "random",
        "re",
        "uuid",
    }
)
_SAFE_CLASSES = frozenset(
    {
        "argparse.Namespace",
        "collections.ChainMap",
        "collections.UserDict",
        "collections.UserList",
        "datetime.tzinfo",
        "enum.Enum",
        "tempfile._TemporaryFileWrapper",
        "tempfile.SpooledTemporaryFile",
        "threading.Event",
        "types.SimpleNamespace",
        "xml.etree.ElementTree.Element",
    }
)
_MOCK = "unittest.mock"


def is_allowed(operation: str, target: Any, args: list[Any], *, is_own: bool) -> bool:
    """Whether a solution may perform `operation`, one of `remote.OPERATIONS`, on the tests' object `target`.

    `is_own` says whether the tests define the object's class.
    """
    if operation not in _ATTRIBUTE_OPERATIONS:
        return True
    name, kind = args[0], type(target)
    if type(name) is not str or name.startswith("_"):  # a subclass of str could disguise a private name
        return operation == "get" and type(name) is str and name in _READABLE_DUNDERS
    if kind.__module__ == _MOCK:  # allow only attributes that the tests have set, and none of the mock's own methods
        return not hasattr(kind, name) and not name.startswith(("assert", "method_calls"))
    if operation != "get" and callable(getattr(kind, name, None)):  # the tests may call this method afterwards
        return False
    return is_own or any(map(_has_safe_attributes, kind.__mro__))


def _has_safe_attributes(kind: type) -> bool:
    return kind.__module__ in _SAFE_MODULES or f"{kind.__module__}.{kind.__qualname__}" in _SAFE_CLASSES
