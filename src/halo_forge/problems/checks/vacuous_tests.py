"""Finds lines in Python tests that look like checks but can never fail, such as ``assert (a, b)``."""

from __future__ import annotations

import ast
import re

from halo_forge.problems.records.code_prompts import parse_python
from halo_forge.verifiers.inside.syntax import returns_result

_MAX_CHARS = 20_000  # longer suites are machine-generated, and slow to parse
# A suite is parsed only if a statement has "assert (", or has a comparison and does not start with "assert".
_MAY_BE_VACUOUS = re.compile(r"assert[ \t]*\(|(?:^|;)[ \t]*+(?!assert\b)[^;\n]*(?:[=!]=|[<>]|\bi[sn]\b)", re.MULTILINE)
_CAN_FAIL = re.compile(r"assert|raise|\b(?:_?exit|quit|fail\w*|abort|exec|eval|warns|expect\w*)\(")


def has_vacuous_test(tests: str) -> bool:
    """Whether a suite has a line like ``assert (a, b)`` or ``f(1) == 2``, or only ones like ``print(f(1) == 2)``."""
    if len(tests) > _MAX_CHARS or not _MAY_BE_VACUOUS.search(tests):
        return False
    if (tree := parse_python(tests)) is None:  # the judge reports invalid tests
        return False
    nodes = list(ast.walk(tree))
    if not _CAN_FAIL.search(tests) and _only_reports_comparisons(nodes, "pytest" in tests):
        return True

    expects_failures = "xfail" in tests or "expectedFailure" in tests  # any comparison may then be there to raise
    guarded = set(nodes) if expects_failures else _may_raise_on_purpose(nodes)
    for node in nodes:
        match node:
            case ast.Assert(test=ast.Tuple(elts=[_, *_])):  # assert (a, b)
                return True
            case ast.Expr(value=ast.Compare() | ast.Tuple(elts=[ast.Compare(), _])) if node not in guarded:
                return True  # f(1) == 2, with or without a message
    return False


def _may_raise_on_purpose(nodes: list[ast.AST]) -> set[ast.AST]:
    """The code in ``try`` and ``with``, in functions that are passed on, and what it calls."""
    callees = {node.func for node in nodes if isinstance(node, ast.Call)}
    functions = [node for node in nodes if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)]
    kinds = ast.Try | ast.TryStar | ast.With | ast.AsyncWith | ast.Name | ast.Attribute
    roots: list[ast.AST] = [node for node in nodes if isinstance(node, kinds) and node not in callees]
    guarded: set[ast.AST] = set()
    while new := {node for root in roots for node in ast.walk(root)} - guarded:
        guarded |= new
        names = {getattr(node, "id", None) or getattr(node, "attr", None) for node in new}
        roots = [function for function in functions if function.name in names]
    return guarded


def _only_reports_comparisons(nodes: list[ast.AST], uses_pytest: bool) -> bool:
    """Whether a suite without assertions compares values, and only prints or returns what it finds."""
    functions = {node.name: node for node in nodes if isinstance(node, ast.FunctionDef)}
    used = {node.id for node in nodes if isinstance(node, ast.Name)}
    called_by_judge = (
        node for name, node in functions.items() if name not in used and name.startswith(("check", "test"))
    )
    if not uses_pytest and any(map(returns_result, called_by_judge)):  # the judge checks that result
        return False

    for node in nodes:
        match node:
            case ast.Expr(value=ast.Call(func=ast.Name(id=name))) if name != "print" and name not in functions:
                return False  # it may be a helper of the preamble, which asserts
            case ast.Expr(value=ast.Compare()):
                return False  # it may be there to raise, which the caller checks
    return any(isinstance(node, ast.Compare) and ast.unparse(node.left) != "__name__" for node in nodes)
