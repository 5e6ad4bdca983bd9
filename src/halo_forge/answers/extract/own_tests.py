"""Removes the imports that only a Python answer's own tests need, together with those tests.

An answer may end with tests that import pytest, a plotting library, or the function itself from a made-up module. Such
an import fails before the problem's tests can call the function. `examples` removes the statements that try it out.
"""

from __future__ import annotations

import ast
import re
import sys
import warnings

from halo_forge._util import python_syntax

_IMPORTED_MODULE = re.compile(r"^(?:from|import) +([.\w]\w*)", re.M)
_AVAILABLE = sys.stdlib_module_names | {"solution"}
_DEFINITIONS = (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)


def imports_packages(code: str) -> bool:
    """Whether the code imports something outside the standard library at its top level."""
    return not _AVAILABLE.issuperset(_IMPORTED_MODULE.findall(code))


def without_own_tests(code: str, wanted: set[str], of_examples: set[str]) -> str:
    """The code with blank lines in place of its tests, if it then needs fewer imports. Otherwise it stays as it is.

    Args:
        wanted: the names that the problem's own code may take from the answer.
        of_examples: the words of the examples that were already removed.
    """
    try:
        with warnings.catch_warnings(action="ignore"):
            statements = python_syntax.parse(code).body
    except (SyntaxError, ValueError, RecursionError, MemoryError):  # the judge reports it
        return code

    imports = {node: _bound_by(node) for node in statements if _imports_package(node)}
    packages = {name for names in imports.values() for name in names}
    tests, read = _split([node for node in statements if node not in imports], wanted, packages)
    if not read.isdisjoint(("eval", "exec", "globals")):  # any name may then be needed
        return code

    of_tests = of_examples.union(*map(_names_in, tests))
    unneeded = []
    for node, names in imports.items():
        defined = {part.name for part in statements if isinstance(part, _DEFINITIONS) and part.lineno < node.lineno}
        if isinstance(node, ast.ImportFrom) and names & defined:  # the tests were meant to be another file
            is_unneeded = not (names - defined) & (read | wanted)
        elif _modules_of(node) == {"pytest"}:  # the problem's tests have their own
            is_unneeded = "*" not in names and not names & read
        else:
            is_unneeded = bool(names & of_tests) and not names & (read | wanted)
        if is_unneeded:
            unneeded.append(node)
    return _blanked(code, statements, {*unneeded, *tests}) if unneeded else code


def _split(statements: list[ast.stmt], wanted: set[str], packages: set[str]) -> tuple[list[ast.stmt], set[str]]:
    """The statements that only test the answer, and the names that all others read."""
    definitions = [node for node in statements if isinstance(node, _DEFINITIONS)]
    own = {node.name for node in definitions}
    start = next((node.lineno for node in definitions if node.name in wanted), None)
    if start is None:
        return [], {name for node in statements for name in _names_in(node)}

    # The names by which each possible test may turn out to be needed.
    imported = packages.union(*(_bound_by(node) for node in statements if _modules_of(node)))
    provided = {node: _provided_by_test(node, start, own, packages, imported) for node in statements}
    tests = {node: names for node, names in provided.items() if names is not None}

    read = {name for node in statements if node not in tests for name in _names_in(node)}
    while needed := [node for node, names in tests.items() if names & (read | (wanted - {"pytest"}))]:
        for node in needed:
            del tests[node]
            read |= _names_in(node)
    return list(tests), read


def _provided_by_test(
    node: ast.stmt, start: int, own: set[str], packages: set[str], imported: set[str]
) -> set[str] | None:
    """The names that a statement binds or changes, if it may belong to tests. The answer's function is at `start`."""
    names = _names_in(node)
    match node:
        case ast.FunctionDef() | ast.AsyncFunctionDef() | ast.ClassDef():
            decorators = [part.func if isinstance(part, ast.Call) else part for part in node.decorator_list]
            registers_itself = any(not _names_in(decorator) <= imported for decorator in decorators)
            tries_out = "print" in names or any(isinstance(part, ast.Assert) for part in ast.walk(node))
            is_test = (
                node.name.lower().startswith(("test", "main", "demo", "example")) or "pytest" in names or tries_out
            )
            return {node.name} if is_test and not registers_itself else None
        case ast.If(test=ast.Compare(left=ast.Name("__name__"), ops=[ast.Eq()]), orelse=[]):
            return set()  # the problem's tests import the answer, so this never runs
        case ast.Assign(targets=targets) if node.lineno > start and not names & own:
            return {name for target in targets for name in _names_in(target)}
        case ast.Expr(ast.Call(ast.Attribute(ast.Name(owner)))) if node.lineno > start and owner in packages:
            return names - own - {"pytest"}  # plt.plot(…), which may change its arguments
    return None


def _imports_package(node: ast.stmt) -> bool:
    return not _modules_of(node) <= _AVAILABLE


def _modules_of(node: ast.stmt) -> set[str]:
    if isinstance(node, ast.ImportFrom):
        return {"." * node.level + (node.module or "").partition(".")[0]}
    return {alias.name.partition(".")[0] for alias in node.names} if isinstance(node, ast.Import) else set()


def _bound_by(statement: ast.stmt) -> set[str]:
    aliases = (node for node in ast.walk(statement) if isinstance(node, ast.alias))
    return {alias.asname or alias.name.partition(".")[0] for alias in aliases}


def _names_in(tree: ast.AST) -> set[str]:
    return {node.id for node in ast.walk(tree) if isinstance(node, ast.Name)}


def _blanked(code: str, statements: list[ast.stmt], removed: set[ast.stmt]) -> str:
    """The code with blank lines in place of these statements, unless one shares a line with a statement that stays."""
    blank = {line for node in removed for line in _lines_of(node)}
    if any(not blank.isdisjoint(_lines_of(node)) for node in statements if node not in removed):
        return code
    return "\n".join("" if number in blank else line for number, line in enumerate(re.split(r"\r\n?|\n", code), 1))


def _lines_of(node: ast.stmt) -> range:
    first = min(part.lineno for part in (node, *getattr(node, "decorator_list", ())))
    return range(first, (node.end_lineno or node.lineno) + 1)
