"""Runs the tests in the solution's own process and module, in the sandbox, as if they were appended to it.

This is for problems with ``in_process``; normally `judging` runs the tests in a separate process. Such tests can patch
the solution's libraries, capture its output and use any of its objects. A pass requires a final report that says that
every test passed, and that carries a nonce which is new for every run. So a solution gains nothing by ending the
process, skipping tests, or replacing unittest's assertions or the problem's helpers.

Limits. A solution can find the nonce and the expected values in its memory, and can return an object that claims to
equal everything. `judging` has neither weakness.
"""

from __future__ import annotations

import contextlib
import os
import sys
import unittest

from .candidate import exit_process
from .judging import load_suite, read_payload
from .names import SOLUTION_MODULE
from .peer import OtherSideGone
from .record import Record, solution_failure
from .source import SOLUTION_FILE, UNPARSABLE, compile_solution, encode_prelude
from .suite import FIXTURES, AssertionSuite
from .tools import Tools

TYPE_CHECKING = False  # importing typing takes longer than everything this module does
if TYPE_CHECKING:
    from types import FrameType
    from typing import Any, NoReturn

    from .suite import Suite

_WORKING_DIRECTORY = "work"  # tests may expect an empty working directory, or remove it
_SKIP_NAME_HINTS = ("skip", "xfail", "expectedfailure")


class LocalSolution:
    """Replaces `tester.Tester`, which documents these attributes, for the report writer (`Record`) in this mode."""

    def __init__(self) -> None:
        self.gone: str | None = None
        self.signal: int | None = None
        self.missed: str | None = None
        self.last_call = None  # the tests call the solution directly
        self.was_used = self.is_collecting = False

    @staticmethod
    def is_from_solution(error: BaseException) -> bool:
        """Whether the solution caused an exception: it raised it, or does not define a name that the tests use."""
        trace = error.__traceback__
        while trace is not None:
            if trace.tb_frame.f_code.co_filename == SOLUTION_FILE:
                return True
            trace = trace.tb_next
        return isinstance(error, NameError)


def main(argv: list[str]) -> NoReturn:
    """Run a solution and its tests in this one process, and write the same report as the module `judging`."""
    payload, attachment = read_payload(int(argv[1]))
    os.close(int(argv[1]))
    record = Record(LocalSolution(), int(argv[2]), nonce=payload.pop("word"))
    suite = load_suite(payload, attachment, record, SOLUTION_MODULE)
    if suite is not None:
        os.mkdir(_WORKING_DIRECTORY)
        os.chdir(_WORKING_DIRECTORY)
        os.environ["PWD"] = os.getcwd()
        sys.modules[SOLUTION_MODULE] = suite.module
        record.write({"importing": "what the problem's own code needs"})  # if the run dies here, it is a judge error
        if suite.execute_given_code(record, with_preamble=True):
            record.write({"importing": None})
            _run(suite, payload, record)
    record.close()
    exit_process()


def _run(suite: Suite, payload: dict[str, Any], record: Record) -> None:
    tools = Tools(suite.namespace, suite.names, suite.entry_point)
    source = {key: payload[key] for key in ("code", "prompt", "form", "entry_point")}
    try:
        codes = compile_solution(prelude=encode_prelude([], payload["prompt"], payload["form"]), **source)
    except UNPARSABLE as error:
        record.write({"parsed": False})
        record.fail_with("compile_error", f"{type(error).__name__}: {error}")
        return
    record.write({"parsed": True})
    # If the tests never mention skipping, any skip must come from the solution.
    record.allows_skips = any(hint in name.lower() for name in suite.names.used for hint in _SKIP_NAME_HINTS)
    original_methods = {name: value for name, value in vars(unittest.TestCase).items() if callable(value)}
    try:
        for code in codes:
            exec(code, suite.namespace)
    except BaseException as error:
        record.fail_with(*solution_failure(error))
        return
    for name in FIXTURES:  # otherwise unittest would call a setUpModule of the solution
        suite.namespace.pop(name, None)
    # Restore the problem's helper functions. Keep the solution's classes, since its objects are instances of them.
    suite.namespace |= {
        name: tool for name, tool in tools.own.items() if name in suite.names.used and not isinstance(tool, type)
    }
    _fail_if_unittest_patched(original_methods, record)
    if record.outcome is None:
        _test(suite, record)
    _fail_if_unittest_patched(original_methods, record)


def _test(suite: Suite, record: Record) -> None:
    """Run the tests. An error before their first call of the solution is the tests' fault, and gives no verdict."""

    def notice_call(frame: FrameType, event: str, argument: object) -> None:
        if frame.f_code.co_filename == SOLUTION_FILE:
            record.tester.was_used = True
            sys.setprofile(None)

    sys.setprofile(notice_call)
    try:
        suite.test(record)
    except BaseException as error:
        with contextlib.suppress(OtherSideGone):
            record.fail(error)
    sys.setprofile(None)
    # Tests may also read a variable, or call the solution in another thread or process.
    has_tests = not isinstance(suite, AssertionSuite) or suite.prepared > 0  # `prepared` is its number of tests
    mentions_solution = suite.entry_point in suite.names.used or bool(suite.names.free)
    record.tester.was_used |= has_tests and mentions_solution


def _fail_if_unittest_patched(original_methods: dict[str, Any], record: Record) -> None:
    for name, method in original_methods.items():
        if vars(unittest.TestCase).get(name) is not method:
            record.fail_with("wrong_answer", f"the solution replaced unittest's {name}")
