"""Sends exceptions as data between the tests' process and the solution's, so that one can catch the other's.

`peer` uses this, in the sandbox. An exception is sent as its class and base classes, its message, its arguments and its
attributes. It arrives as the most specific of these classes that the receiver has: one that is built in, one of a
library that it has imported, or one that both sides know by name. No module is imported for this.
"""

from __future__ import annotations

import builtins
import sys
from collections.abc import Callable, Mapping
from typing import Any

MAX_DETAIL_CHARS = 2000
ORIGINAL = "the exception of the other process"  # this and `_MESSAGE` are `__dict__` keys that no attribute can have
_MESSAGE = "its message"
# Exceptions of these packages skip a test, end a run, or have another meaning for the tester. So a solution must not be
# able to raise them in the tester.
_FRAMEWORK_PACKAGES = frozenset({"unittest", "pytest", "_pytest", "pluggy", "bdb", __name__.partition(".")[0]})
_PER_PROCESS_MODULES = frozenset({"solution", "tests", "__main__"})  # modules that differ between the two processes


def class_names(kind: type) -> list[str]:
    """The names of an exception's class and of its bases up to the built-in ones."""
    return [base.__name__ for base in kind.__mro__ if issubclass(base, BaseException)]


def import_paths(kind: type) -> list[list[str]]:
    """The module and the qualified name of a class and of each of its bases, nearest first."""
    return [[str(base.__module__), base.__qualname__] for base in kind.__mro__]


def library_class(module: str, name: str) -> type | None:
    """The class `name` of an already imported library module; ``None`` if there is none or it is a test framework's."""
    if module in _PER_PROCESS_MODULES:
        return None
    found: Any = sys.modules.get(module)
    for part in name.split("."):
        found = getattr(found, "__dict__", {}).get(part)
    # Reject a class that the module has only imported from elsewhere.
    if not isinstance(found, type) or found.__module__ != module:
        return None
    return None if any(base.__module__.partition(".")[0] in _FRAMEWORK_PACKAGES for base in found.__mro__) else found


def describe(error: BaseException, pack: Callable[[Any], Any]) -> dict[str, Any]:
    """An exception as data. `pack` converts its arguments, its attributes and a reference to the exception itself."""
    try:
        message = str(error)
    except BaseException:
        message = ""
    kind = type(error)
    description: dict[str, Any] = {"error": class_names(kind), "words": message[:MAX_DETAIL_CHARS]}
    try:
        description["paths"] = import_paths(kind)
        description["args"] = pack(_arguments(error))
        description["object"] = pack(error.__dict__.get(ORIGINAL, error))
        description["attributes"] = pack({name: value for name, value in vars(error).items() if name.isidentifier()})
    except BaseException:  # a part can't be serialised, so send the parts collected so far
        return description
    return description


def _arguments(error: BaseException) -> tuple[Any, ...]:
    if isinstance(error, OSError) and error.filename is not None:  # the file name is not in `args`
        return (error.errno, error.strerror, error.filename, None, error.filename2)
    return error.args


def rebuild(description: Mapping[str, Any], known: Mapping[str, type], unpack: Callable[[Any], Any]) -> BaseException:
    """The described exception, as an instance of its nearest class that is built in, imported or in `known`."""
    original = unpack(description["object"]) if "object" in description else None
    if issubclass(type(original), BaseException):  # it was raised here, and the other process did not catch it
        return original  # type: ignore[return-value]
    message = str(description.get("words", ""))[:MAX_DETAIL_CHARS]
    args = unpack(description["args"]) if "args" in description else (message,)
    attributes = unpack(description["attributes"]) if "attributes" in description else {}
    # "paths" is missing if `describe` failed early. "error", the bare class names, is always there.
    class_paths = description.get("paths") or (("builtins", name) for name in description["error"])
    for module, name in class_paths:
        kind = library_class(module, name) or known.get(name.rpartition(".")[2])
        if kind is None or not issubclass(kind, BaseException):
            continue
        error = _create(kind, args, attributes, message)
        if error is not None:
            error.__dict__.update({ORIGINAL: original, _MESSAGE: message})
            return error
    return Exception(message)


def _create(kind: type[BaseException], args: Any, attributes: dict[str, Any], message: str) -> BaseException | None:
    """Create an exception without calling a library's constructor, whose parameters often differ from `args`."""
    builtin_base: Any = next(base for base in kind.__mro__ if base.__module__ == "builtins")
    for arguments in (args, (message,)):  # if the built-in class rejects `args`, use only the message
        try:
            error: BaseException = builtin_base.__new__(kind, *arguments)
            builtin_base.__init__(error, *arguments)
        except Exception:
            continue
        error.__dict__.update({name: value for name, value in attributes.items() if is_data_name(kind, name)})
        return error
    return None


def is_data_name(kind: type, name: str) -> bool:
    """Whether the other process may set an attribute of an object of this class: it must not replace a method."""
    class_attribute = getattr(kind, name, None)
    return name.isidentifier() and not name.startswith("__") and not callable(class_attribute)


def exception_class(names: list[str], known: Mapping[str, type]) -> type:
    """A class that stands for an exception class of the other process, given its name and those of its bases."""
    bases = (known.get(name) or getattr(builtins, name, None) for name in names[1:])
    valid_bases = (base for base in bases if isinstance(base, type) and issubclass(base, BaseException))
    return type(names[0], (next(valid_bases, Exception),), {"__getattr__": _remote_attribute, "__str__": _message_of})


def _remote_attribute(error: BaseException, name: str) -> Any:
    if name.startswith("__") or error.__dict__.get(ORIGINAL) is None:
        raise AttributeError(name)
    return getattr(error.__dict__[ORIGINAL], name)


def _message_of(error: BaseException) -> str:
    return str(error.__dict__.get(_MESSAGE, ", ".join(map(str, error.args))))
