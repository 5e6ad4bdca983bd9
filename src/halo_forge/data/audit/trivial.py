"""Writes answers that solve nothing, which good tests must reject: an empty one, and constant ones.

Limits: a constant is found only for programs that print, and for Python functions whose tests compare with a literal or
take a truth value.
"""

from __future__ import annotations

import ast
import copy
import re
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress

from halo_forge._util import python_syntax
from halo_forge.problems.records.code_prompts import parse_python
from halo_forge.types import Problem

_LONGEST_CONSTANT = 1 << 20  # characters
_ENTRY_POINT = re.compile(r"(?:(?P<class>\w+)\(\)\.)?(?P<function>\w+)")  # f, or Solution().f
_EQUAL_METHODS = ("assertEqual", "assertEquals", "assertIs", "assertAlmostEqual", "assertListEqual", "assertCountEqual")


def constant_output(problem: Problem) -> str | None:
    """The commonest expected output. ``None`` if no case has input, because a constant is then the right answer."""
    if not any(case.stdin.strip() for case in problem.cases):
        return None
    outputs = Counter(case.expected_output for case in problem.cases if len(case.expected_output) <= _LONGEST_CONSTANT)
    return outputs.most_common(1)[0][0] if outputs else None


def constant_results(tests: str) -> list[str]:
    """The constant return values, as Python source, that are most likely to pass these tests."""
    tree = parse_python(tests)
    expected = Counter(() if tree is None else _expected_literals(tree))
    return [expected.most_common(1)[0][0]] if expected else ["True", "False"]


def constant_program(result: str, problem: Problem, reference: ast.Module | None) -> str | None:
    """A program whose functions do nothing but return `result`; ``None`` if their names are not known."""
    if reference is not None:
        tree = copy.deepcopy(reference)
        functions = [node for node in ast.walk(tree) if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)]
        for node in functions:
            node.body = python_syntax.parse("pass" if node.name == "__init__" else f"return {result}").body
        return ast.unparse(tree) if functions else None  # otherwise it would be the reference itself
    if (match := _ENTRY_POINT.fullmatch(problem.entry_point or "")) is None:
        return None
    function = f"def {match['function']}(*args, **kwargs): return {result}"
    return function if match["class"] is None else f"class {match['class']}:\n    {function}"


def _expected_literals(tests: ast.Module) -> Iterator[str]:
    for node in ast.walk(tests):
        match node:
            case ast.Assert(test=ast.Compare(left=left, ops=[ast.Eq() | ast.Is()], comparators=[right])):
                yield from _first_literal(right, left)
            case ast.Call(func=ast.Attribute(attr=name), args=[left, right, *_]) if name in _EQUAL_METHODS:
                yield from _first_literal(right, left)


def _first_literal(*sides: ast.expr) -> list[str]:
    for side in sides:
        with suppress(ValueError, TypeError, RecursionError):
            python_syntax.literal_eval(side)
            return [ast.unparse(side)]
    return []
