"""Finds lines in Python tests that look like checks but can never fail, such as ``assert (a, b)``."""

from __future__ import annotations

import ast
import re

from halo_forge.problems.code_prompts import parse_python

_MAX_CHARS = 20_000  # longer suites are machine-generated, and slow to parse
# Matches lines like "assert (", "f(1) == 2" and "print(f(1) == 2)". Only suites with such a line are parsed.
_MAY_BE_VACUOUS = re.compile(r"^[ \t]*+(?:assert[ \t]*\(|(?:print\()?[\w.]++\([^\n]*==)", re.MULTILINE)


def has_vacuous_test(tests: str) -> bool:
    """Whether a suite has a line like ``assert (a, b)`` or ``f(1) == 2``, or only ones like ``print(f(1) == 2)``."""
    if len(tests) > _MAX_CHARS or not _MAY_BE_VACUOUS.search(tests):
        return False
    if (tree := parse_python(tests)) is None:  # the judge reports invalid tests
        return False
    only_prints = all(map(_prints_comparison, tree.body))
    return only_prints or any(map(_is_vacuous, _statements(tree)))


def _statements(tree: ast.AST) -> list[ast.AST]:
    """The statements within `tree`, except ``try`` and ``with`` blocks, which may exist to raise an exception."""
    found = [tree]
    for node in found:  # the list grows; recursion would overflow on a long chain of elif
        found += (child for child in ast.iter_child_nodes(node) if not isinstance(child, ast.expr | ast.Try | ast.With))
    return found


def _is_vacuous(node: ast.AST) -> bool:
    match node:  # "assert (a, b)", or the bare statement "f(1) == 2"
        case ast.Assert(test=ast.Tuple(elts=[_, *_])) | ast.Expr(value=ast.Compare(left=ast.Call())):
            return True
    return False


def _prints_comparison(node: ast.stmt) -> bool:
    match node:
        case ast.Expr(value=ast.Call(func=ast.Name(id="print"), args=[ast.Compare()])):
            return True
    return False
