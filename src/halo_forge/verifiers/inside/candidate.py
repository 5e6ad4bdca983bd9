"""The candidate: the sandboxed process that executes a model's solution, and answers calls from the tests.

The tests run in another process, the tester (see `judging`). Nothing here is protected from the solution, and nothing
needs to be: this process never learns what its answers are compared with.
"""

from __future__ import annotations

import builtins
import sys
from types import FunctionType, ModuleType
from typing import Any, NoReturn

from .child_processes import solution_codes
from .copies import Copies
from .exceptions import MAX_DETAIL_CHARS, class_names, describe
from .peer import Peer, exit_process
from .source import PREAMBLE_FILE, UNPARSABLE, compile_solution

_BUILTIN_NAMESPACE = builtins.__dict__


class Candidate(Peer):
    """The solution's end of the connection to the process that runs the tests.

    The first object that it makes available to the tests, under the number 0, is the solution's `module`.
    """

    def __init__(self, reader: int, writer: int) -> None:
        super().__init__(reader, writer, Copies("solution", is_tester=False))
        self.module = ModuleType("solution")
        self.refer(self.module)

    def names(self) -> dict[str, Any]:
        """The names that the solution defines, each with the kind of its value.

        A kind is ``"value"``, ``"class"``, or for an exception class a list of its name and its bases' names. For a
        function it is a reference to the function, which saves the tester a request.
        """
        return {
            name: self.refer(value) if type(value) is FunctionType else _kind_of(value)
            for name, value in list(self.module.__dict__.items())
            if isinstance(name, str) and not name.startswith("__") and name not in _BUILTIN_NAMESPACE
        }

    def returns_reference(self, operation: str, target: Any) -> bool:
        """Whether the result of an operation is sent to the tests as a reference, instead of as a copy.

        A reference is used for new objects of the solution's classes, even for subclasses of dict.
        """
        return operation == "call" and isinstance(target, type) and target.__module__ == "solution"


def main(argv: list[str]) -> NoReturn:
    """Run the solution's process, connected by two pipes to a test process that already runs (see `serving`)."""
    run(Candidate(int(argv[1]), int(argv[2])))


def run(candidate: Candidate) -> NoReturn:
    """Execute the solution, then answer requests until the tester closes the connection.

    The replies say in turn whether it parses, and which names it defines. Their key "words" holds an error message.
    """
    module = sys.modules["solution"] = candidate.module
    source = candidate.receive()
    if "preamble" in source:  # a preamble comes first, in a message of its own
        _execute_preamble(candidate, source["preamble"], source["names"])
        source = candidate.receive()
    shared = source.pop("shared", None)  # the problem's helpers that both processes have
    try:
        codes = compile_solution(**source)
    except UNPARSABLE as error:
        candidate.send({"parsed": False, "words": f"{type(error).__name__}: {error}"[:MAX_DETAIL_CHARS]})
        exit_process()
    candidate.send({"parsed": True})
    solution_codes.extend(codes)
    try:
        for code in codes:
            exec(code, module.__dict__)
    except BaseException as error:
        candidate.send(describe(error, candidate.pack))
        exit_process()
    if shared is not None:
        _share(candidate, **shared)
    names = candidate.names()
    # The tests may raise the solution's own exceptions, in a callback or in a ``with`` block.
    candidate.exception_classes |= {name: module.__dict__[name] for name, kind in names.items() if type(kind) is list}
    candidate.send({"names": names})
    while True:
        candidate.serve(candidate.receive())


def _execute_preamble(candidate: Candidate, preamble: str, names: list[str]) -> None:
    """Execute the preamble, and tell the tester whether that worked and whether it defines one of `names`.

    No code of the solution has run yet.
    """
    namespace = candidate.module.__dict__
    try:
        code = compile(preamble, PREAMBLE_FILE, "exec", dont_inherit=True)
        solution_codes.append(code)
        exec(code, namespace)
    except BaseException as error:
        candidate.send({"words": f"{type(error).__name__}: {error}"[:MAX_DETAIL_CHARS]})
        exit_process()
    candidate.send({"defines": any(name in namespace for name in names)})


def _share(candidate: Candidate, copied: list[str], exceptions: list[str], lent: dict[str, Any]) -> None:
    """Link the problem's helpers to the tester's versions. `lent` has references to its objects."""
    namespace = candidate.module.__dict__
    candidate.copies.share(namespace.keys() & copied, namespace)
    candidate.exception_classes |= {name: namespace[name] for name in namespace.keys() & exceptions}
    namespace |= {name: candidate.unpack(reference) for name, reference in lent.items()}


def _kind_of(value: Any) -> Any:
    if not issubclass(type(value), type):  # `isinstance` would ask an object of the tests for its class
        return "value"
    return class_names(value) if issubclass(value, BaseException) else "class"
