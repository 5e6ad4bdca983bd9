"""Turns lines of Python tests that look like checks but never fail into assertions, such as ``f(1) == 2``.

The problem and its hash stay as they are. Only the suite that is run changes, and it keeps its line numbers.
"""

from __future__ import annotations

import ast
import re
import warnings
from itertools import accumulate

from halo_forge._util import python_syntax
from halo_forge._util.caching.lru import LruCache
from halo_forge.types import Problem
from halo_forge.verifiers.inside.source import UNPARSABLE
from halo_forge.verifiers.inside.syntax import is_test_case
from halo_forge.verifiers.python.processes import runs_in_process

_MAX_CHARS = 20_000  # longer suites are machine-generated, and slow to parse
# A suite is parsed only if a statement has "assert (", or has a comparison and does not start with "assert".
_MAY_BE_IDLE = re.compile(r"assert[ \t]*\(|(?:^|;)[ \t]*+(?!assert\b)[^;\n]*(?:[=!]=|[<>]|\bi[sn]\b)", re.MULTILINE)
_SAID_TO_BE_FALSE = re.compile(rb"[ \t]*#[-=> \t]*[Ff]alse\b")  # a comment after a comparison
_READS_RESULT = re.compile(r"\.(?:wasSuccessful|failures|errors)\b")  # of a run of unittest


def repaired_tests(problem: Problem) -> str:
    """The tests of a problem `with_assertions`.

    Tests of the answer's classes may compare objects for the operator's effect, as in ``"key" in cache``. If they have
    assertions, and no reference can show what is meant, their bare comparisons stay.
    """
    tests = problem.tests or ""
    if (repaired := with_assertions(tests)) == tests or problem.solution is not None or not runs_in_process(problem):
        return repaired
    return with_assertions(tests, True)


@LruCache
def with_assertions(tests: str, may_test_operators: bool = False) -> str:
    """The suite with an assertion in place of each line like ``f(1) == 2`` or ``assert (f(1) == 2, "message")``."""
    if len(tests) > _MAX_CHARS or not (_MAY_BE_IDLE.search(tests) or "TextTestRunner" in tests):
        return tests
    try:
        with warnings.catch_warnings(action="ignore"):
            nodes = list(ast.walk(python_syntax.parse(tests)))
    except UNPARSABLE:  # the tester reports it
        return tests

    expects_failures = "xfail" in tests or "expectedFailure" in tests  # any comparison may then be there to raise
    keeps_comparisons = expects_failures or (may_test_operators and any(map(_is_assertion, nodes)))
    guarded = set(nodes) if keeps_comparisons else _may_raise_on_purpose(nodes)
    statements = [node for node in nodes if isinstance(node, ast.Assert) or node not in guarded]
    assertions = {node: _meant_assertion(node) for node in statements if isinstance(node, ast.stmt)}
    assertions |= _checked_runs(tests, nodes)

    # Positions count bytes. The last statement is replaced first, so that those of the others stay valid.
    source = bytearray(tests.encode())
    line_starts = [0, *accumulate(map(len, source.splitlines(keepends=True)))]
    for node in sorted(assertions, key=_position, reverse=True):
        if (assertion := assertions[node]) is not None:
            last_line = node.end_lineno or node.lineno
            start, end = line_starts[node.lineno - 1], line_starts[last_line - 1]
            end += node.end_col_offset or 0
            if not (_SAID_TO_BE_FALSE.match(source, end) and _may_be_false(assertion)):
                text = ast.unparse(assertion).replace(" ", " " + "\\\n" * (last_line - node.lineno), 1)
                source[start + node.col_offset : end] = text.encode()
    return source.decode()


def _may_be_false(assertion: ast.Assert) -> bool:
    """In ``f(1) == False  # False``, the comment repeats the expected result, and the comparison has to be true."""
    return not any(isinstance(node, ast.Constant) and node.value is False for node in ast.walk(assertion))


def _is_assertion(node: ast.AST) -> bool:
    return isinstance(node, ast.Assert) or (isinstance(node, ast.Attribute) and node.attr.startswith("assert"))


def _position(statement: ast.stmt) -> tuple[int, int]:
    return statement.lineno, statement.col_offset


def _meant_assertion(statement: ast.stmt) -> ast.Assert | None:
    """What an idle statement clearly stands for. That is unknown for ``assert (f(1), 2)``."""
    match statement:
        case ast.Expr(value=ast.Compare() as test):
            return ast.Assert(test)
        case ast.Expr(value=ast.Tuple(elts=parts)) | ast.Assert(test=ast.Tuple(elts=parts)) if parts:
            if all(isinstance(part, ast.Compare) for part in parts):
                return ast.Assert(ast.BoolOp(ast.And(), parts))
            if len(parts) == 2 and isinstance(parts[0], ast.Compare):
                return ast.Assert(*parts)
    return None


def _checked_runs(tests: str, nodes: list[ast.AST]) -> dict[ast.stmt, ast.Assert]:
    """An assertion for each statement with which a function runs its own test cases, if nothing reads the result.

    Test cases at the top level need none, because the judge runs those itself.
    """
    if "TextTestRunner" not in tests or _READS_RESULT.search(tests):
        return {}

    functions = (node for node in nodes if isinstance(node, ast.FunctionDef) and any(map(is_test_case, node.body)))
    statements = [
        node for function in functions for node in ast.walk(function) if isinstance(node, ast.Expr | ast.Assign)
    ]
    assignments = (node for node in nodes if isinstance(node, ast.Assign) and _makes_runner(node.value))
    runners = {ast.unparse(node.targets[0]) for node in assignments}

    assertions: dict[ast.stmt, ast.Assert] = {}
    for node in statements:
        match node.value, getattr(node, "targets", [ast.Name("_result")]):
            case ast.Call(ast.Attribute(runner, "run")), [ast.Name(name)]:
                if _makes_runner(runner) or ast.unparse(runner) in runners:
                    # If the tests never mention skipping, any skip comes from the answer.
                    no_skip = "" if "skip" in tests.lower() else f" and not {name}.skipped"
                    test = f"({name} := {ast.unparse(node.value)}).wasSuccessful(){no_skip}"
                    (statement,) = python_syntax.parse(f"assert {test}").body
                    assert isinstance(statement, ast.Assert)
                    assertions[node] = statement
    return assertions


def _makes_runner(node: ast.expr) -> bool:
    return isinstance(node, ast.Call) and ast.unparse(node.func).endswith("TextTestRunner")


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
