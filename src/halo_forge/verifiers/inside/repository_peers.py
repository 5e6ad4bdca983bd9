"""Lets a project's tests call the model's version of one function, which runs in another sandbox (see `repository`).

`ProjectTester` is the tests' end of the connection, and `Answerer` the other. Both processes import the project. In the
tests' process (the tester) the function only forwards its calls. Plain data travels as JSON (`wire`). Objects of the
project's classes are copied (`copies`), so the methods that the tests call on a result, and its ``==``, are the
project's own. Classes, functions and sentinels travel by name.

Limits: the processes share no variables and no files. If the project itself executes data, as with ``eval``, an answer
can hand it code that runs in the tester.
"""

from __future__ import annotations

import functools
import importlib
import inspect
import os
import sys
from collections.abc import Callable, Iterable
from types import BuiltinFunctionType, FunctionType
from typing import Any

from .copies import Copies, can_be_copied
from .exceptions import library_class
from .peer import Peer
from .tester import Tester

_LOAD_OBJECT_NUMBER = 0  # the number under which the answer's process holds `Answerer.load`


class ProjectCopies(Copies):
    """Copies the objects of the project's classes. Classes, functions and sentinels are sent by name.

    Attributes:
        module: the name of the function's module, once it is imported.
        own_names: the names that the answer adds to that module, which the tester therefore lacks.
    """

    def __init__(self, shared: Iterable[str], *, is_tester: bool) -> None:
        """Set up the copying of a project's objects. `shared` are the paths of the Python files in both processes."""
        super().__init__(module="", is_tester=is_tester)
        self._root, self._is_tester = os.path.join(os.getcwd(), ""), is_tester
        self._shared_paths = frozenset(self._root + path for path in shared)
        self._values_by_name: dict[str, Any] = {"builtins:NotImplemented": NotImplemented, "builtins:Ellipsis": ...}
        self._names_by_id = {id(value): name for name, value in self._values_by_name.items()}
        self.module = ""
        self.own_names: frozenset[str] = frozenset()

    def is_of_project(self, module: str) -> bool:
        """Whether an imported module belongs to the project and exists in both processes."""
        return _module_file(module) in self._shared_paths

    def is_of_tests(self, module: str) -> bool:
        """Whether an imported module is one that only the tester has."""
        return _module_file(module).startswith(self._root) and not self.is_of_project(module)

    def name_of(self, kind: type) -> str | None:
        is_copied = self.is_of_project(kind.__module__) and can_be_copied(kind, self.is_of_project)
        return self._import_name(kind) if is_copied else None

    def shared_class(self, name: str) -> type | None:
        module, colon, qualified_name = name.partition(":")  # "shapes.circle:Circle"
        if not colon:
            return None
        # The answer chooses this name, so the tester imports only from the function's own top-level package.
        if module.partition(".")[0] == self.module.partition(".")[0] or not self._is_tester:
            importlib.import_module(module)
        return library_class(module, qualified_name) if self.is_of_project(module) else None

    def refer(self, value: Any) -> list[Any] | None:
        """A reference by name for a class, function or sentinel that both processes have; else as in `Copies`."""
        name = self._names_by_id.get(id(value))
        if name is None and issubclass(type(value), (type, FunctionType, BuiltinFunctionType)):
            # The tester may name anything that can be imported, and the answer only the project's classes.
            is_shared = self._is_tester or (isinstance(value, type) and self.is_of_project(value.__module__))
            name = self._import_name(value) if is_shared else None
        elif name is None and self._is_sentinel(value):  # such as MISSING = object(): find its variable
            variables = vars(sys.modules[self.module]).items()
            name = next((f"{self.module}:{key}" for key, variable in variables if variable is value), None)
            if name is not None and name.partition(":")[2] in self.own_names:  # the tester lacks that variable
                name = None
        return super().refer(value) if name is None else [self._remember(name, value), None]

    def resolve(self, name: str, which: Any) -> Any:
        """The class, function or object that a reference from the other process means.

        The tester accepts a function's name only if it has sent that name itself, so an answer can't name ``eval``.
        """
        if which is not None:  # an instance or an enum member
            return super().resolve(name, which)
        if name not in self._values_by_name:
            module, _, qualified_name = name.partition(":")
            if not self._is_tester:  # the tester is trusted
                value: Any = functools.reduce(getattr, qualified_name.split("."), importlib.import_module(module))
            elif (value := self.shared_class(name)) is None:  # not a class of the project, so it must be a sentinel
                value = vars(sys.modules[self.module])[qualified_name]
                if not self._is_sentinel(value):
                    raise KeyError(name)
            self._remember(name, value)
        return self._values_by_name[name]

    def _remember(self, name: str, value: Any) -> str:
        self._values_by_name[name], self._names_by_id[id(value)] = value, name
        return name

    def _import_name(self, value: Any) -> str | None:
        """The ``module:name`` under which the other process can import a class or function; ``None`` if it can't."""
        module, names = str(value.__module__), value.__qualname__.split(".")
        if self.is_of_tests(module) or (module == self.module and not self.own_names.isdisjoint(names)):
            return None
        found: object = sys.modules.get(module)
        for name in names:
            found = getattr(found, name, None)
        return f"{module}:{'.'.join(names)}" if found is value else None

    def _is_sentinel(self, value: Any) -> bool:
        """Whether an object is a sentinel: it has no attributes, so only its identity matters."""
        kind = type(value)
        return kind is object or (self.name_of(kind) is not None and not self.attributes(value))


def _module_file(module: str) -> str:
    file = getattr(sys.modules.get(module), "__dict__", {}).get("__file__")
    return os.path.abspath(file) if isinstance(file, str) else ""


class Answerer(Peer):
    """Runs the model's function for the project's tests. It shares a process with that code, unprotected from it."""

    copies: ProjectCopies

    def __init__(self, reader: int, writer: int, copies: ProjectCopies) -> None:
        super().__init__(reader, writer, copies)
        self._function: Callable[..., Any]
        self.lend(self.load)

    def capture(self, function: Callable[..., Any]) -> Callable[..., Any]:
        """A decorator that stores the model's function, so that the tests can call it from their process.

        It is the function's innermost decorator. The other decorators run in the tests' process.
        """
        self._function = function
        return function

    def load(self, module: str, path: list[str], is_async: bool) -> Callable[..., Any]:
        """Import the function's module with the tester's import path, and return the function."""
        sys.path[:0] = map(os.path.abspath, path)
        self.copies.module = module
        importlib.import_module(module)
        if not is_async:
            return self._function
        import asyncio

        loop = asyncio.new_event_loop()
        return lambda *args, **kwargs: loop.run_until_complete(self._function(*args, **kwargs))


class ProjectTester(Tester):
    """The tests' end of the connection to the answer's process."""

    copies: ProjectCopies

    def __init__(self, reader: int, writer: int, copies: ProjectCopies) -> None:
        super().__init__(reader, writer, wait_for_exit=lambda timeout_s: None)  # it is in another sandbox
        self.copies = copies
        self._root = os.getcwd()
        self._function: Callable[..., Any] | None = None

    def stand_in(self, stub: Callable[..., Any]) -> Callable[..., Any]:
        """A decorator that replaces the function with calls to the answer's process. It is the innermost one."""
        self.copies.module = stub.__module__
        is_async = inspect.iscoroutinefunction(stub)

        def call(*args: Any, **kwargs: Any) -> Any:
            if self._function is None:
                path = [os.path.relpath(entry, self._root) for entry in sys.path if entry.startswith(self._root)]
                self._function = self.ask("call", _LOAD_OBJECT_NUMBER, (stub.__module__, path, is_async), {})
            return self._function(*args, **kwargs)

        async def call_async(*args: Any, **kwargs: Any) -> Any:
            return call(*args, **kwargs)

        return functools.wraps(stub)(call_async if is_async else call)

    def is_own_class(self, kind: type) -> bool:
        return self.copies.is_of_tests(kind.__module__)
