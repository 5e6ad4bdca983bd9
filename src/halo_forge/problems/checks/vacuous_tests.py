"""Finds tests whose text shows that they only print, and cannot fail. `screening` finds what needs the judge."""

from __future__ import annotations

import ast
import re

from halo_forge._util.caching.facts import remembered
from halo_forge.answers.extract.code import Code
from halo_forge.errors import quote
from halo_forge.problems.records.code_prompts import parse_python
from halo_forge.types import Language, Problem
from halo_forge.verifiers.inside.syntax import returns_result
from halo_forge.verifiers.python.idle_lines import with_assertions

_MAX_CHARS = 20_000  # longer suites are machine-generated, and slow to parse
_CAN_FAIL = re.compile(r"assert|raise|\b(?:_?exit|quit|fail\w*|abort|exec|eval|warns|expect\w*)\(")

# In the other languages, no answer can be written without knowing its types, so only the tests' code can tell.
# A doubt keeps the problem: these patterns match much that cannot fail.
_PRINTS = re.compile(r"\b(?:\w*print\w*|f?puts|cout|cerr|console|echo)\b", re.IGNORECASE)
_FAILING_SYNTAX = re.compile(
    r"assert|should_panic|\b(?:throw|exit|exitCode|die|testing|from)\b|\bfunc Example|\bmain\(\s*\)\s*->",
    re.IGNORECASE,
)
_FAILING_CALL = re.compile(
    r"exit|abort|halt|kill|raise|terminate|trap|throw|panic|unwrap|unreachable|reject|trigger_error|fail|fatal"
    r"|expect|check|require|import|include|test|verify",
    re.IGNORECASE,
)
_CALL = re.compile(r"\b(\w++)\s*+!?\(")
_MAIN_OR_MACRO = re.compile(r"(?<!void )(?<!func )(?<!fn )(?<!function )\b[mM]ain\s*\(|#\s*define\b")
_RETURNS_STATUS = re.compile(r"\breturn\b\s*+(?!(?:0|EXIT_SUCCESS)?\s*;)")


def printing_fault(problem: Problem) -> str:
    return f"the tests of problem {quote(problem.id)} only print, and cannot fail; make them fail with an assertion"


@remembered(bool)
def only_prints(problem: Problem) -> bool:
    """Whether a problem's tests report what they find, and have no means to fail."""
    if problem.calls is not None or problem.language is Language.BASH:  # a script fails with its last command
        return False
    if (tests := problem.tests) is None or len(tests) > _MAX_CHARS:
        return False

    if problem.language is Language.PYTHON:
        may_fail = _CAN_FAIL.search(f"{problem.preamble or ''}\n{tests}") or with_assertions(tests) != tests
        tree = None if may_fail else parse_python(tests)
        return tree is not None and _only_reports_comparisons(list(ast.walk(tree)), "pytest" in tests)

    given = problem.prompt if problem.prompt_starts_program else ""
    return _PRINTS.search(tests) is not None and not _may_fail(Code(f"{given}\n{tests}", problem.language))


def _may_fail(code: Code) -> bool:
    """Whether code in a language other than Python has a statement or a call that may end it with a failure."""
    if _FAILING_SYNTAX.search(code.masked) or re.search(r'#\s*include\s*"', code.text):
        return True
    if any(map(_FAILING_CALL.search, set(_CALL.findall(code.masked)) - code.defined)):
        return True

    start = _MAIN_OR_MACRO.search(code.masked)
    return start is not None and _RETURNS_STATUS.search(code.masked, start.end()) is not None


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
            case ast.Expr(value=ast.Compare() | ast.Call(func=ast.Attribute())):
                return False  # it may be there to raise
    return any(isinstance(node, ast.Compare) and ast.unparse(node.left) != "__name__" for node in nodes)
