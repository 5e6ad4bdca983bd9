"""Finds lines of a Python suite that look like tests and that no answer can fail."""

from __future__ import annotations

import ast
import re
import warnings

_MAX_CHARS = 20_000  # longer suites were written by a program, and take long to parse
# Few suites have such lines, so few are parsed.
_MAY_BE_IDLE = re.compile(r"^[ \t]*+(?:assert[ \t]*\(|(?:print\()?[\w.]++\([^\n]*==)", re.MULTILINE)


def has_idle_test(tests: str) -> bool:
    """Whether a suite asserts a tuple, drops the result of a comparison, or does nothing but print comparisons."""
    if len(tests) > _MAX_CHARS or not _MAY_BE_IDLE.search(tests):
        return False
    try:
        with warnings.catch_warnings(action="ignore"):
            tree = ast.parse(tests)
    except (SyntaxError, ValueError, RecursionError, MemoryError):  # judging reports it
        return False
    only_prints = all(map(_prints_comparison, tree.body))
    return only_prints or any(map(_is_idle, _statements(tree)))


def _statements(node: ast.AST) -> list[ast.AST]:
    """The nodes within `node`, without those whose purpose may be to raise an exception."""
    children = [child for child in ast.iter_child_nodes(node) if not isinstance(child, ast.expr | ast.Try | ast.With)]
    return [*children, *(inner for child in children for inner in _statements(child))]


def _is_idle(node: ast.AST) -> bool:
    match node:
        case ast.Assert(test=ast.Tuple(elts=[_, *_])) | ast.Expr(value=ast.Compare(left=ast.Call())):
            return True
    return False


def _prints_comparison(node: ast.stmt) -> bool:
    match node:
        case ast.Expr(value=ast.Call(func=ast.Name(id="print"), args=[ast.Compare()])):
            return True
    return False
