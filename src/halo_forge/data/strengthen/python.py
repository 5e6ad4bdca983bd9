"""Reads the calls in Python tests, and writes more of them. New tests compare as loosely as the loosest given one."""

from __future__ import annotations

import ast
import math
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import pairwise
from typing import Any

from halo_forge._util import python_syntax
from halo_forge._util.scripts import source_file
from halo_forge.data.strengthen.calls import DEFAULT_TOLERANCE, NO_CALLS, Unsuitable, allowed_error
from halo_forge.data.strengthen.inputs import MAX_LITERAL_CHARS
from halo_forge.data.strengthen.shapes import Arguments, items_of
from halo_forge.problems.records.code_prompts import parse_python
from halo_forge.types import Problem

_WRAPPERS = ("len", "bool", "set", "sorted", "int", "str", "list", "tuple")  # the loosest first
_EQUAL = re.compile(r"assert(?:\w*Equals?|Is)")
# Passing a result to one of these does not suggest that other results are right too.
_KNOWN_USES = {*_WRAPPERS, "isinstance", "type", "isclose", "approx"}
_CLOSE = re.compile(r"isclose|approx|Almost|\bf?abs\(")


@dataclass(frozen=True, slots=True)
class _Test:
    statement: ast.stmt
    callee: str
    arguments: Arguments
    wrapper: str | None  # the builtin through which the result is compared
    tolerance: float | None


class PythonCalls:
    """Implements `halo_forge.data.strengthen.calls.Calls` for the function that is tested most often."""

    def __init__(self, problem: Problem) -> None:
        self._problem = problem
        tree = parse_python(str(problem.tests))
        if tree is None or not (tests := list(_tests_in(tree, str(problem.reference_program)))):
            raise Unsuitable(NO_CALLS)

        ((signature, _),) = Counter((test.callee, len(test.arguments)) for test in tests).most_common(1)
        tests = [test for test in tests if (test.callee, len(test.arguments)) == signature]
        self._last = max(tests, key=lambda test: test.statement.lineno)
        if _may_accept_other_results(tree, self._last.callee):
            raise Unsuitable("a test may accept several results, as in f(1).lower() == 'a' or f(1) in (2, 3)")

        self._wrapper = next((name for name in _WRAPPERS if any(test.wrapper == name for test in tests)), None)
        self.inputs = [test.arguments for test in tests]
        self.tolerance = max((test.tolerance for test in tests if test.tolerance), default=None)

    def call(self, arguments: Arguments, callee: str | None = None) -> str:
        is_passed_in = self._last.callee == "candidate" and self._problem.entry_point
        call = f"{callee or is_passed_in or self._last.callee}({', '.join(map(literal, arguments))})"
        return call if self._wrapper is None else f"{self._wrapper}({call})"

    def probe(self, program: str, inputs: Sequence[Arguments]) -> str:
        problem = self._problem
        sources = [problem.preamble or "", problem.prompt if problem.prompt_starts_program else "", program]
        calls = [self.call(arguments) for arguments in inputs]
        return source_file(__package__, "probe.py.txt", sources=sources, calls=calls, max_chars=MAX_LITERAL_CHARS)

    def tests_with(self, cases: Sequence[tuple[Arguments, Any]]) -> str:
        lines, last = str(self._problem.tests).split("\n"), self._last.statement
        first_line = lines[last.lineno - 1]
        indent = first_line.removesuffix(first_line.lstrip())
        new = ["# Generated from the reference solution.", *(self._assertion(*case) for case in cases)]
        return "\n".join([*lines[: last.end_lineno], *(indent + line for line in new), *lines[last.end_lineno :]])

    def _assertion(self, arguments: Arguments, value: Any) -> str:
        call = self.call(arguments, self._last.callee)
        if (error := allowed_error(value, self.tolerance)) is not None:
            return f"assert abs({call} - {value:.12g}) <= {error:g}"
        return f"assert {call} == {literal(value)}"


def literal(value: Any) -> str:
    """Like `repr`, but with sets in a fixed order."""
    if isinstance(value, dict):
        return "{" + ", ".join(f"{literal(key)}: {literal(item)}" for key, item in value.items()) + "}"
    if not (value and isinstance(value, list | tuple | set)):
        return repr(value)
    items = ", ".join(map(literal, items_of(value)))
    if isinstance(value, tuple):
        return f"({items},)" if len(value) == 1 else f"({items})"
    return f"[{items}]" if isinstance(value, list) else f"{{{items}}}"


def _tests_in(tree: ast.Module, reference: str) -> Iterator[_Test]:
    """The tests that always run. One in a ``with`` or ``try`` block may expect an error."""
    defined = {"candidate", "solution", *re.findall(r"(?m)^(?:def|class) (\w+)", reference)}
    for block in ast.walk(tree):
        if isinstance(block, ast.Module | ast.FunctionDef):
            for previous, statement in pairwise([ast.Pass(), *block.body]):
                with suppress(ValueError, TypeError):  # an argument is no literal
                    if test := _test_in(statement, previous, defined):
                        yield test


def _test_in(statement: ast.stmt, previous: ast.stmt, defined: set[str]) -> _Test | None:
    for result, wrapper in _compared(statement):
        match result:
            case ast.Call(func=ast.Name(id=name), args=[inner], keywords=[]) if name in set(_WRAPPERS) - defined:
                result, wrapper = inner, name
        match result, previous:
            case ast.Name(id=name), ast.Assign(targets=[ast.Name(id=assigned)], value=value) if name == assigned:
                result = value
        match result:
            case ast.Call(func=function, args=[_, *_] as nodes, keywords=[]):
                callee = ast.unparse(function)
                if re.split(r"\W", callee)[0] in defined:
                    arguments = tuple(map(_value, nodes))
                    return _Test(statement, callee, arguments, wrapper, _tolerance(statement, result))
    return None


def _may_accept_other_results(tree: ast.Module, callee: str) -> bool:
    """Whether an assertion is loose in a way that new tests cannot copy, so that they could fail a right answer."""
    nodes = list(ast.walk(tree))
    calls = {node for node in nodes if isinstance(node, ast.Call) and ast.unparse(node.func) == callee}
    names = {ast.unparse(node.targets[0]) for node in nodes if isinstance(node, ast.Assign) and node.value in calls}
    results = {*calls, *(node for node in nodes if isinstance(node, ast.Name) and node.id in names)}

    for node in nodes:
        match node:
            case ast.Assert(test=test) | ast.Expr(ast.Call(func=ast.Attribute(ast.Name(id="self"))) as test):
                loose = (operand for part in ast.walk(test) if part not in calls for operand in _loosely_used(part))
                if any(part in results for operand in loose for part in ast.walk(operand)):
                    return True
    return False


def _loosely_used(node: ast.AST) -> Sequence[ast.expr]:
    """The operands of which an expression may see only a part, or for which it allows alternatives."""
    match node:
        case ast.Attribute(value=operand) | ast.Subscript(value=operand) | ast.Compare(operand, ops=[ast.In()]):
            return [operand]
        case ast.BoolOp(op=ast.Or(), values=operands) | ast.Call(ast.Attribute(attr="assertIn"), args=operands):
            return operands
        case ast.Call(func=ast.Name(id="abs" | "fabs"), args=[ast.BinOp(op=ast.Sub())]):
            return []
        case ast.Call(func=ast.Name(id=name), args=operands) if name not in _KNOWN_USES:
            return operands
    return []


def _value(node: ast.expr) -> Any:
    constants = (part.value for part in ast.walk(node) if isinstance(part, ast.Constant))
    if any(isinstance(constant, bytes) or constant == math.inf for constant in constants):
        raise ValueError("it cannot be varied")
    return python_syntax.literal_eval(node)


def _compared(statement: ast.stmt) -> list[tuple[ast.expr, str | None]]:
    """The expressions whose values a statement fixes, each with the builtin through which it sees them."""
    match statement:
        case ast.Assert(test=ast.Compare(left=left, ops=[ast.Eq() | ast.Is()], comparators=[right])):
            return [(left, None), (right, None)]
        case ast.Assert(test=ast.Compare(left=ast.Call(args=[ast.BinOp(left, ast.Sub(), right)]))):
            return [(left, None), (right, None)]
        case ast.Assert(test=ast.Call(func=function, args=arguments)) if ast.unparse(function).endswith("isclose"):
            return [(argument, None) for argument in arguments]
        case ast.Assert(test=ast.UnaryOp(op=ast.Not(), operand=result)) | ast.Assert(test=result):
            return [(result, "bool")]
        case ast.Expr(ast.Call(func=ast.Attribute(attr="assertTrue" | "assertFalse"), args=[result, *_])):
            return [(result, "bool")]
        case ast.Expr(ast.Call(func=ast.Attribute(attr=method), args=arguments)) if _EQUAL.fullmatch(method):
            return [(argument, "sorted" if method == "assertCountEqual" else None) for argument in arguments[:2]]
    return []


def _tolerance(statement: ast.stmt, call: ast.expr) -> float | None:
    text = ast.unparse(statement).replace(ast.unparse(call), "")
    if not _CLOSE.search(text):
        return None
    stated = map(float, re.findall(r"(?:<=? |(?:tol|rel|abs|delta)=)(\d[\d.]*(?:e-\d+)?)", text))
    places = (10.0 ** -int(digits) for digits in re.findall(r"(?:places=|Almost.*,.*, )(\d+)\)", text))
    return max([DEFAULT_TOLERANCE, *stated, *places])
