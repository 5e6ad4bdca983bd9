"""Finds the names that a problem's tests use and define, which shows what they need from the solution.

`suite` calls this while it compiles the tests, on the host or in the sandbox. For ``assert add(1, 2) == LIMIT``, the
free names are ``add`` and ``LIMIT``. Like `syntax`, it is imported late, because `ast` is large.
"""

from __future__ import annotations

import ast
import builtins
from collections.abc import Iterator

from .source import SOLUTION_MODULE

# Libraries that tests use without importing them, because the tests were written to be appended to an answer. The list
# leaves out modules whose state the tests may want to share with the solution (random, os, sys), and modules that have
# the same name as one of their members.
_IMPLICIT_LIBRARIES = {
    **{name: name for name in ("bisect", "cmath", "collections", "copy", "decimal", "fractions", "functools", "heapq")},
    **{name: name for name in ("itertools", "json", "math", "numpy", "operator", "pandas", "re", "statistics")},
    "np": "numpy",
    "pd": "pandas",
}


def free_names(nodes: list[ast.AST]) -> set[str]:
    """The names that code uses but never binds, or imports from the solution. `nodes` are all its syntax nodes."""
    read_names: set[str] = set()
    bound_names = set(vars(builtins))
    for node in nodes:
        if isinstance(node, ast.Name):
            (read_names if isinstance(node.ctx, ast.Load) else bound_names).add(node.id)
        elif isinstance(node, ast.ImportFrom) and node.module == SOLUTION_MODULE:
            read_names |= {alias.name for alias in node.names if alias.name != "*"}
        elif isinstance(node, (ast.Import, ast.ImportFrom)):
            bound_names |= {(alias.asname or alias.name).partition(".")[0] for alias in node.names} - {SOLUTION_MODULE}
        elif isinstance(node, ast.arg):
            bound_names.add(node.arg)
        elif not isinstance(node, ast.alias) and isinstance(name := getattr(node, "name", None), str):
            bound_names.add(name)  # a def or class, an ``except … as``, or a capture in a ``match``
    return read_names - bound_names


def missing_imports(nodes: list[ast.AST], free: set[str]) -> list[ast.stmt]:
    """Import statements for the libraries that the tests use without importing them.

    Otherwise the tests would get these libraries from the answer, which could replace them.
    """
    imports = []
    for name in sorted(free & _IMPLICIT_LIBRARIES.keys()):
        uses = sum(isinstance(node, ast.Name) and node.id == name for node in nodes)
        dotted_uses = sum(isinstance(node, ast.Attribute) and getattr(node.value, "id", None) == name for node in nodes)
        if uses == dotted_uses:  # always as "math.x", so it is not a function of the solution that is called "math"
            imports += ast.parse(f"import {_IMPLICIT_LIBRARIES[name]} as {name}").body
    return imports


def unfinished_statement(prompt: ast.Module, entry_point: str | None) -> list[ast.stmt]:
    """The prompt's last statement, in a list, if the answer has to complete it; otherwise an empty list."""
    last_statement = prompt.body[-1:]
    methods = {getattr(part, "name", None) for node in last_statement for part in getattr(node, "body", ())}
    # The statement is a class with the method to be written or, without an entry point, whatever the prompt ends with.
    return last_statement if entry_point is None or entry_point in methods else []


def stubs(tree: ast.Module) -> Iterator[str]:
    """The names of the functions without a body, and of the classes with such a method."""

    def is_stub(node: ast.stmt) -> bool:
        if isinstance(node, ast.ClassDef):
            return not _is_abstract(node) and any(map(is_stub, node.body))
        return isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)) and all(map(does_nothing, node.body))

    return (node.name for node in tree.body if is_stub(node))  # type: ignore[attr-defined]


def _is_abstract(node: ast.ClassDef) -> bool:
    decorators = (decorator for member in node.body for decorator in getattr(member, "decorator_list", ()))
    return any("abstractmethod" in ast.dump(decorator) for decorator in decorators)


def does_nothing(node: ast.stmt) -> bool:
    """Whether a statement only stands in for a function's body."""
    if isinstance(node, ast.Raise):
        return "NotImplemented" in ast.dump(node)
    return isinstance(node, ast.Pass) or (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant))
