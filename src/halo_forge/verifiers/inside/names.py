"""What the syntax trees of a problem say about its names. The tester gets it with the compiled suite."""

from __future__ import annotations

import builtins

TYPE_CHECKING = False  # importing typing takes longer than everything this module does
if TYPE_CHECKING:
    import ast
    from collections.abc import Iterable, Iterator

SOLUTION_MODULE = "solution"
# Tests that were written to be appended to an answer use these without importing them. Not among them are modules
# whose state the tests may want to share with the solution (random, os, sys), and those named like their own members.
_LIBRARIES = {
    **{name: name for name in ("bisect", "cmath", "collections", "copy", "decimal", "fractions", "functools", "heapq")},
    **{name: name for name in ("itertools", "json", "math", "numpy", "operator", "pandas", "re", "statistics")},
    "np": "numpy",
    "pd": "pandas",
}


class Names:
    """Sets of names.

    Attributes:
        used: all that the tests may look up, attributes and modules included.
        free: those that the tests use but do not define, other than the built-in ones.
        variables: those of them that are never called, and likewise the attributes of ``solution``.
        assigned: those that the tests assign to, and those that the problem's code declares ``global``.
        unfinished: what the problem's code leaves to the solution: the entry point, stubs, and the end of the prompt.
    """

    def __init__(self, *sets: Iterable[str]) -> None:
        self.sets = tuple(map(frozenset, sets))
        self.used, self.free, self.variables, self.assigned, self.unfinished = self.sets


def free_names(nodes: list[ast.AST]) -> set[str]:
    """The names that code uses and binds nowhere, or imports from the solution. `nodes` are all of its nodes."""
    import ast  # see `syntax`

    loaded: set[str] = set()
    bound = set(vars(builtins))
    for node in nodes:
        if isinstance(node, ast.Name):
            (loaded if isinstance(node.ctx, ast.Load) else bound).add(node.id)
        elif isinstance(node, ast.ImportFrom) and node.module == SOLUTION_MODULE:
            loaded |= {alias.name for alias in node.names if alias.name != "*"}
        elif isinstance(node, (ast.Import, ast.ImportFrom)):
            bound |= {(alias.asname or alias.name).partition(".")[0] for alias in node.names} - {SOLUTION_MODULE}
        elif isinstance(node, ast.arg):
            bound.add(node.arg)
        elif not isinstance(node, ast.alias) and isinstance(name := getattr(node, "name", None), str):
            bound.add(name)  # a definition, a handler or a pattern
    return loaded - bound


def variables(nodes: list[ast.AST], free: set[str]) -> set[str]:
    """See `Names.variables`."""
    import ast

    functions = [node.func for node in nodes if isinstance(node, ast.Call)]
    called = {getattr(function, "id", None) or getattr(function, "attr", None) for function in functions}
    attributes = (node for node in nodes if isinstance(node, ast.Attribute))
    of_module = {node.attr for node in attributes if getattr(node.value, "id", None) == SOLUTION_MODULE}
    return {name for name in free | of_module if name not in called}


def missing_imports(nodes: list[ast.AST], free: set[str]) -> list[ast.stmt]:
    """Imports of the libraries that tests expect the answer to import, and that it could otherwise replace."""
    import ast

    found = []
    for name in sorted(free & _LIBRARIES.keys()):
        uses = sum(isinstance(node, ast.Name) and node.id == name for node in nodes)
        as_module = sum(isinstance(node, ast.Attribute) and getattr(node.value, "id", None) == name for node in nodes)
        if uses == as_module:
            found += ast.parse(f"import {_LIBRARIES[name]} as {name}").body
    return found


def continued(prompt: ast.Module, entry_point: str | None) -> list[ast.stmt]:
    """The statement at the end of a prompt, if it is what the answer has to complete."""
    last = prompt.body[-1:]
    methods = {getattr(part, "name", None) for node in last for part in getattr(node, "body", ())}
    return last if entry_point is None or entry_point in methods else []


def stubs(tree: ast.Module) -> Iterator[str]:
    """The names of the functions without a body, and of the classes with such a method."""
    import ast

    def is_stub(node: ast.stmt) -> bool:
        if isinstance(node, ast.ClassDef):
            return not _is_abstract(node) and any(map(is_stub, node.body))
        return isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)) and all(map(_does_nothing, node.body))

    return (node.name for node in tree.body if is_stub(node))  # type: ignore[attr-defined]


def _is_abstract(node: ast.ClassDef) -> bool:
    import ast

    return any("abstractmethod" in ast.dump(it) for part in node.body for it in getattr(part, "decorator_list", ()))


def _does_nothing(node: ast.stmt) -> bool:
    import ast

    if isinstance(node, ast.Raise):
        return "NotImplementedError" in ast.dump(node)
    return isinstance(node, ast.Pass) or (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant))
