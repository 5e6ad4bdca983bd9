"""Runs a problem's unittest file in the sandbox, for `judging` and `in_process`, and reports to a `Record`."""

from __future__ import annotations

import sys
import unittest
from types import ModuleType, TracebackType
from typing import TYPE_CHECKING, Any

from .record import Record

if TYPE_CHECKING:
    from typing import TypeAlias

    ErrorInfo: TypeAlias = tuple[type[BaseException], BaseException, TracebackType] | tuple[None, None, None]


def run_tests(module: ModuleType, record: Record) -> None:
    """Have unittest run the tests of a module. Expected failures do not count, nor do skips that `record` allows."""
    loader = unittest.TestLoader()
    try:
        tests = loader.loadTestsFromModule(module)
    except Exception as error:
        record.fail_loading(error)
        return
    total = tests.countTestCases()
    if loader.errors or total == 0:
        record.fail_suite(str(loader.errors[0]) if loader.errors else "there is no test in the file")
        return
    result = _CountingResult(record, total)
    tests.run(result)
    result.close()


class _CountingResult(unittest.TestResult):
    """Counts tests as they end. A failed class or module fixture is a failure, but is not counted as a test."""

    def __init__(self, record: Record, total: int) -> None:
        super().__init__()
        self._record = record
        self._total = total
        self._passed = 0
        self._is_counted = self._has_failed = False  # the state of the current test
        record.count(0, total)

    def startTest(self, test: unittest.TestCase) -> None:
        super().startTest(test)
        self._is_counted, self._has_failed = True, False

    def stopTest(self, test: unittest.TestCase) -> None:
        super().stopTest(test)
        if not self._is_counted and not self._has_failed:
            self._total -= 1
        if self._is_counted and not self._has_failed:
            self._passed += 1
        self._record.count(self._passed, max(self._total, 1))

    def addError(self, test: unittest.TestCase, err: ErrorInfo) -> None:
        self._has_failed = True
        if err[1] is not None:
            self._record.fail(err[1], _name_in_module(test))

    addFailure = addError

    def addSubTest(self, test: unittest.TestCase, subtest: unittest.TestCase, err: ErrorInfo | None) -> None:
        if err is not None:
            self.addError(subtest, err)

    def addSkip(self, test: unittest.TestCase, reason: str) -> None:
        error = sys.exc_info()[1]
        by_solution = error is not None and self._record.tester.is_from_solution(error)
        self._has_failed |= self._record.skip(_name_in_module(test), by_solution=by_solution)
        self._is_counted = self._is_counted and isinstance(test, _SUBTEST_CLASS)  # a subtest skips only itself

    def addExpectedFailure(self, test: unittest.TestCase, err: ErrorInfo) -> None:
        self._is_counted = False
        if self._record.tester.gone is not None:  # after any other failure, `record.fail` ends the run
            self.stop()

    def addUnexpectedSuccess(self, test: unittest.TestCase) -> None:
        self._has_failed = True
        self._record.fail_with("wrong_answer", f"{_name_in_module(test)}: passed, though it was expected to fail")

    def close(self) -> None:
        """Record a failure if no test has passed, and report the final count."""
        if self._record.outcome is not None:
            return
        if self._passed < self._total and not self._record.allows_skips:
            self._record.fail_with("wrong_answer", f"only {self._passed} of {self._total} tests were run")
            return
        if self._passed == 0:
            self._record.fail_suite("no test of the file was run to its end; all were skipped or expected to fail")
        # Nothing failed, so any other tests were skipped with their whole class, and leave the total too.
        self._record.count(self._passed, max(self._passed, 1))


def _name_in_module(test: Any) -> str:
    return str(test.id()).partition(".")[2] or str(test.id())  # "tests.TestAdd.test_zero" without "tests."


_SUBTEST_CLASS: Any = getattr(unittest.case, "_SubTest", ())
