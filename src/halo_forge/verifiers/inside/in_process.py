"""Runs the tests in the solution's own process, in the sandbox, as their own runner would.

Tests that import the module ``solution`` get a real ``solution.py``. Others run in that module, as if they were
appended to it. A pass requires a final report that says that every test passed, and that carries a nonce which is new
for every run. So a solution gains nothing by ending the process, skipping tests, or replacing unittest's assertions or
the problem's helpers.

Limits. A solution can find the nonce and the expected values in its memory, and can return an object that claims to
equal everything. `judging` has neither weakness.
"""

from __future__ import annotations

import builtins
import contextlib
import os
import re
import sys

# What `importlib.machinery` and `importlib.util` offer; importing those takes longer than most suites.
from _frozen_importlib_external import SourceFileLoader, spec_from_file_location
from collections.abc import Container
from types import CodeType, FrameType, ModuleType
from typing import TYPE_CHECKING, Any, NoReturn

from .child_processes import solution_codes
from .judging import load_suite, read_payload
from .peer import OtherSideGone, exit_process
from .record import FILE, Record, frames_of, solution_failure
from .source import (
    CHECK,
    SOLUTION_FILE,
    SOLUTION_MODULE,
    UNPARSABLE,
    compile_solution,
    encode_prelude,
    referenced_names,
)
from .suite import FIXTURES, AssertionSuite, Suite
from .tools import Tools

if TYPE_CHECKING:
    from importlib.machinery import ModuleSpec

_WORKING_DIRECTORY = "work"  # tests may expect an empty working directory, or remove it
_TESTS_MODULE = "test_solution"
# "from solution import f", "import os, solution", import_module("solution"), or the file's name in a string
_USES_FILE = r"""(?m)^[ \t]*(lazy +)?(from|import( [\w., ]+,)?) +solution\b|\(["']solution["']\)|\bsolution\.py["']"""
_USES_MAIN = r"\b__main__\.\w|\btestmod\b"  # patch("__main__.f"), doctest.testmod()
_SKIP_NAME_HINTS = ("skip", "xfail", "expectedfailure")


class LocalSolution:
    """Replaces `tester.Tester`, which documents these attributes, for the report writer (`Record`) in this mode."""

    def __init__(self) -> None:
        self.gone: str | None = None
        self.signal: int | None = None
        self.last_call = None  # the tests call the solution directly
        self.was_used = self.is_collecting = False

    @staticmethod
    def is_from_solution(error: BaseException) -> bool:
        """Whether the solution caused an exception: it raised it, or does not define a name that the tests use."""
        is_attribute = isinstance(error, AttributeError) and str(error).startswith(f"module '{SOLUTION_MODULE}'")
        return is_attribute or isinstance(error, NameError) or any(_is_solution(file) for file, _ in frames_of(error))

    def notice_call(self, frame: FrameType, event: str, argument: object) -> None:
        """A function for `sys.setprofile` that waits for the tests' first call of the solution."""
        if _is_solution(frame.f_code.co_filename):
            self.was_used = True
            sys.setprofile(None)


class _SolutionLoader(SourceFileLoader):
    """Finds and loads the module ``solution``, from any working directory."""

    def find_spec(self, name: str, *_: object) -> ModuleSpec | None:
        return spec_from_file_location(name, self.path, loader=self) if name == self.name else None

    def exec_module(self, module: ModuleType) -> None:
        profiler = sys.getprofile()
        sys.setprofile(None)  # an import is not a call of the solution
        try:
            super().exec_module(module)
        finally:
            sys.setprofile(profiler)


def _is_solution(file: str) -> bool:
    return file.rpartition("/")[2] == SOLUTION_FILE


def main(argv: list[str]) -> NoReturn:
    """Run a solution and its tests in this one process, and write the same report as the module `judging`."""
    payload, attachment = read_payload(int(argv[1]))
    os.close(int(argv[1]))
    solution = LocalSolution()
    record = Record(solution, int(argv[2]), nonce=payload.pop("word"))
    suite = load_suite(payload, attachment, record, SOLUTION_MODULE)
    if suite is not None:
        os.mkdir(_WORKING_DIRECTORY)
        os.chdir(_WORKING_DIRECTORY)
        os.environ["PWD"] = os.getcwd()
        sys.modules[SOLUTION_MODULE] = suite.module
        record.write({"importing": "what the problem's own code needs"})  # if the run dies here, it is a judge error
        if suite.execute_given_code(record, with_preamble=True):
            record.write({"importing": None})
            _run(suite, payload, solution, record)
    record.close()
    exit_process()


def _run(suite: Suite, payload: dict[str, Any], solution: LocalSolution, record: Record) -> None:
    code, prompt, form = payload["code"], payload["prompt"], payload["form"]
    try:
        codes = compile_solution(code, prompt, encode_prelude(suite.prelude, prompt, form), form, suite.entry_point)
    except UNPARSABLE as error:
        record.fail_with("compile_error", f"{type(error).__name__}: {error}")
        return
    record.end_start()
    solution_codes.extend(codes if suite.preamble is None else [suite.preamble, *codes])

    # A whole program comes after the prompt's prelude, which has run already. Other code continues the prompt.
    is_whole = prompt is None or form == "program" or len(codes) > 1
    uses_file = re.search(_USES_FILE, record.tests) is not None
    _write_file(
        suite.module, code if is_whole else prompt + code, SOLUTION_FILE if uses_file else f"../{SOLUTION_FILE}"
    )
    aliases = re.findall(r"solution as (\w+)", record.tests)
    record.solution_names = {*suite.names.free, *aliases, suite.entry_point or SOLUTION_MODULE, CHECK}

    # If the tests never mention skipping, any skip must come from the solution.
    record.allows_skips = any(hint in name.lower() for name in suite.names.used for hint in _SKIP_NAME_HINTS)
    original_methods = _test_case_methods()
    if uses_file and not suite.names.bare and prompt is None and suite.preamble is None:
        del sys.modules[SOLUTION_MODULE]  # the tests may prepare something before they import it
    else:
        _load(suite, codes[-1], record)
    if uses_file:
        _give_tests_their_module(suite, {*suite.names.bare, suite.entry_point})
    elif payload["separates_names"]:
        _give_tests_their_module(suite, {name for name in suite.namespace if not name.startswith("__")})
    if re.search(_USES_MAIN, record.tests):  # not always, because multiprocessing would import it again
        sys.modules["__main__"] = suite.module

    _fail_if_unittest_patched(original_methods, record)
    if record.outcome is None:
        at_risk = {} if uses_file else _values_at_risk(suite, codes[-1])
        _test(suite, solution, record, uses_file=uses_file)
        if any(suite.namespace.get(name, value) is not value for name, value in at_risk.items()):
            record.write({"names_clash": True})
    _fail_if_unittest_patched(original_methods, record)


def _write_file(module: ModuleType, source: str, path: str) -> None:
    """Write the solution's file, for tests that import, read or start it."""
    with open(path, "wb") as file:
        file.write(source.encode("utf-8", "surrogatepass"))

    loader = _SolutionLoader(SOLUTION_MODULE, os.path.abspath(path))
    vars(module).update(__file__=loader.path, __loader__=loader, __spec__=loader.find_spec(SOLUTION_MODULE))
    sys.meta_path.insert(0, loader)


def _load(suite: Suite, code: CodeType, record: Record) -> None:
    """Execute the solution in the module that has the problem's own code."""
    tools = Tools(suite.namespace, suite.names, suite.entry_point)
    try:
        exec(code, suite.namespace)
    except BaseException as error:
        record.fail_with(*solution_failure(error))

    for name in FIXTURES:  # otherwise unittest would call a setUpModule of the solution
        suite.namespace.pop(name, None)
    # Restore the problem's helper functions. Keep the solution's classes, since its objects are instances of them.
    suite.namespace |= {
        name: tool for name, tool in tools.own.items() if name in suite.names.used and not isinstance(tool, type)
    }


def _values_at_risk(suite: Suite, code: CodeType) -> dict[str, Any]:
    """The globals and builtins that the solution uses, and whose names the tests may bind too."""
    values = vars(builtins) | suite.namespace
    names = (referenced_names(code) & suite.names.used) - suite.names.free
    return {name: values[name] for name in names if name in values}


def _give_tests_their_module(suite: Suite, shared: Container[str | None]) -> None:
    """Separate the tests' names from the solution's. The tests start with those in `shared`."""
    borrowed = {name: value for name, value in suite.namespace.items() if name in shared}
    suite.module = sys.modules[_TESTS_MODULE] = ModuleType(_TESTS_MODULE)
    suite.namespace = vars(suite.module)
    suite.namespace.update(borrowed, __file__=os.getcwd() + FILE)


def _test(suite: Suite, solution: LocalSolution, record: Record, *, uses_file: bool) -> None:
    """Run the tests. An error before their first call of the solution is the tests' fault, and gives no verdict."""
    sys.setprofile(solution.notice_call)
    try:
        suite.test(record)
    except BaseException as error:
        with contextlib.suppress(OtherSideGone):
            record.fail_outside_tests(error)
    sys.setprofile(None)

    # Tests may also read a variable, or call the solution in another thread or process.
    has_tests = not isinstance(suite, AssertionSuite) or suite.prepared > 0  # `prepared` is its number of tests
    solution.was_used |= has_tests and (uses_file or suite.entry_point in suite.names.used or bool(suite.names.free))


def _test_case_methods() -> dict[str, Any]:
    """The methods of unittest's `TestCase`; none if the tests have not imported it."""
    unittest = sys.modules.get("unittest")
    return {} if unittest is None else {name: part for name, part in vars(unittest.TestCase).items() if callable(part)}


def _fail_if_unittest_patched(original_methods: dict[str, Any], record: Record) -> None:
    methods = _test_case_methods()
    for name, method in original_methods.items():
        if methods.get(name) is not method:
            record.fail_with("wrong_answer", f"the solution replaced unittest's {name}")
