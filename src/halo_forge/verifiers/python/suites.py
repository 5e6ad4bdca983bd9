"""Analyses and compiles a problem's Python tests (its suite) on the host, once for all samples of the problem.

No code of the suite is executed here. That is left to the tester, the sandboxed process in `inside.judging`.
"""

from __future__ import annotations

import ast
import re
import warnings

from halo_forge._util import python_syntax
from halo_forge._util.caching.lru import LruCache
from halo_forge.types import Framework, JSONObject, Verdict
from halo_forge.types.verdict import ErrorCause
from halo_forge.verifiers.inside.lending import TESTS_MODULE
from halo_forge.verifiers.inside.source import UNPARSABLE
from halo_forge.verifiers.inside.suite import AssertionSuite
from halo_forge.verifiers.inside.syntax import (
    call_source,
    has_tests,
    imported_modules,
    is_test_case,
    nodes_of,
    uncalled_tests,
)

NEEDS_ONE_PROCESS = "the answer passes only in the process of its tests"  # starts a judge error's detail

# Hide syntax warnings about suites, because the user can't change their source. The file name identifies them.
warnings.filterwarnings("ignore", category=SyntaxWarning, module="^/tests$")
warnings.filterwarnings("ignore", category=SyntaxWarning, module="^(prompt|preamble)$")

_DEFINES_TESTS = re.compile(r"^\s*(async +)?def +test", re.MULTILINE)  # "def test_add"
_PYTEST_FIXTURES = re.compile(r"^def (setup|teardown)_(function|module)\b", re.MULTILINE)  # "def setup_module"


def is_unconfirmed(verdict: Verdict) -> bool:
    """Whether an answer has no verdict because it passed in only one process."""
    return verdict.cause is ErrorCause.NEEDS_ONE_PROCESS


@LruCache
def framework_of(tests: str, candidate: str | None) -> Framework:
    """For a problem that names no framework: pytest or unittest if only they would run its tests, else assertions."""
    if not _DEFINES_TESTS.search(tests):
        return Framework.ASSERTS
    try:
        tree = python_syntax.parse(tests, "/tests.py")
    except UNPARSABLE:  # the tester reports it
        return Framework.ASSERTS
    uncalled = [test for test in uncalled_tests(tree, nodes_of(tree)) if test.name != candidate]
    if has_tests(tree):  # the suite already runs tests, so a function with parameters is probably an unused helper
        uncalled = [test for test in uncalled if not isinstance(test, ast.FunctionDef) or _looks_like_test(test)]
    uses_pytest = "pytest" in imported_modules(tree) or _PYTEST_FIXTURES.search(tests) is not None
    if not uncalled:
        return Framework.ASSERTS
    if uses_pytest:
        return Framework.PYTEST
    if all(call_source(test, candidate) for test in uncalled):  # plain functions, which `add_missing_calls` will call
        return Framework.ASSERTS
    return Framework.UNITTEST if all(map(is_test_case, uncalled)) else Framework.PYTEST


def _looks_like_test(test: ast.FunctionDef) -> bool:
    return bool(test.decorator_list) or not test.args.args


class _InspectedSuite(AssertionSuite):
    """A suite that is compiled on the host, and notes whether it is free of lasting side effects."""

    def __init__(self, payload: JSONObject, directories: tuple[str, ...]) -> None:
        self.directories = directories
        super().__init__(payload, TESTS_MODULE)

    def inspect_nodes(self, nodes: list[ast.AST]) -> None:
        self.is_repeatable = is_repeatable(nodes)


def suite_fields(tests: str | None, prompt: str | None, entry_point: str | None, preamble: str | None) -> JSONObject:
    """The fields that describe a problem's tests to `Suite` in the sandbox, as a JSON object.

    For an entry point like ``Solution().add``, ``entry_point`` is ``Solution`` and ``candidate`` is the whole text.
    """
    name = None if entry_point is None else re.split(r"[.(]", entry_point)[0]
    return {"tests": tests, "prompt": prompt, "entry_point": name, "candidate": entry_point, "preamble": preamble}


@LruCache
def compile_suite(
    tests: str | None,
    prompt: str | None,
    entry_point: str | None,
    preamble: str | None = None,
    directories: tuple[str, ...] = (),
) -> tuple[bytes, bool]:
    """The compiled suite, for the same Python in the sandbox, and whether one tester may execute it repeatedly.

    The bytes are empty if the suite is faulty or imports modules that are not installed. The tester then has to compile
    the suite itself.

    Args:
        prompt: the prompt, if it is code; the suite may use names that it defines.
        directories: where installed packages are.
    """
    try:
        with python_syntax.PARSER_LOCK:
            suite = _InspectedSuite(suite_fields(tests, prompt, entry_point, preamble), directories)
        return suite.compiled, suite.is_repeatable
    except Exception:
        return b"", False


PURE_MODULES = frozenset(
    {
        "__future__",
        "bisect",
        "collections",
        "copy",
        "fractions",
        "heapq",
        "itertools",
        "math",
        "random",
        "re",
        "statistics",
        "string",
        "typing",
    }
)
UNSAFE_NAMES = frozenset(
    {
        "__import__",
        "breakpoint",
        "compile",
        "delattr",
        "eval",
        "exec",
        "exit",
        "getattr",
        "globals",
        "input",
        "locals",
        "memoryview",
        "open",
        "quit",
        "setattr",
        "super",
        "vars",
    }
)
_UNSAFE_SYNTAX = frozenset({ast.AsyncFunctionDef, ast.ClassDef, ast.Global, ast.With, ast.YieldFrom})


def is_repeatable(nodes: list[ast.AST]) -> bool:
    """Whether code has no lasting side effects, judged by its relevant syntax nodes (see `nodes_of`)."""
    kinds = set(map(type, nodes))
    # A generator that is suspended inside a `try` runs code when it is freed, perhaps during a later sample.
    may_run_later = ast.Yield in kinds and not kinds.isdisjoint({ast.Try, ast.TryStar})
    if not kinds.isdisjoint(_UNSAFE_SYNTAX) or may_run_later:
        return False
    return all(map(_is_safe, nodes))


def _is_safe(node: ast.AST) -> bool:
    match node:
        case ast.Name(id=name):
            return name not in UNSAFE_NAMES
        case ast.Import(names=names):
            return all(alias.name in PURE_MODULES for alias in names)
        case ast.ImportFrom(module=module, level=level):
            return level == 0 and (module or "").partition(".")[0] in PURE_MODULES
        case ast.Attribute(attr=name, ctx=context):
            # Abstract base classes never forget a class that was registered.
            return isinstance(context, ast.Load) and not name.startswith("_") and name != "register"
    return True


def skip_asserts(tests: str, count: int) -> str:
    """The suite without its first `count` asserts; it has one assert per line."""
    if not count:  # the same object, whose hash the caches have already computed
        return tests
    lines = tests.splitlines(keepends=True)
    asserts = [number for number, line in enumerate(lines) if line.startswith("assert ")]
    skipped_lines = set(asserts[:count])
    return "".join(line for number, line in enumerate(lines) if number not in skipped_lines)
