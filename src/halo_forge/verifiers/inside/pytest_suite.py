"""Runs a problem's pytest file in the sandbox, for `judging` and `in_process`, and writes the results to a `Record`.

pytest reads no file and no configuration, and loads no third-party plugin. It is given the test module, already
executed. Assertions are not rewritten, so that a solution's objects get no requests except those of the tests.
"""

from __future__ import annotations

import contextlib
import inspect
import os
import unittest
from collections.abc import Generator
from pathlib import Path
from types import ModuleType

import pytest

from .record import FILE, JUDGE_ERROR, Record

# These plugins are disabled, because they write files, search for files, or take time at the end.
_DISABLED_PLUGINS = (
    "cacheprovider",
    "doctest",
    "faulthandler",
    "junitxml",
    "pastebin",
    "threadexception",
    "unraisableexception",
)
_SKIP_EXCEPTIONS = (unittest.SkipTest, pytest.skip.Exception, pytest.xfail.Exception)
_ARGUMENTS = (
    *("-c", os.devnull, f"--rootdir={Path(FILE).parent}", "--noconftest"),
    *("--assert=plain", "--capture=sys", "--tb=native", "-q", "--no-header", "--no-summary"),
    *(f"-pno:{name}" for name in _DISABLED_PLUGINS),
    FILE,
)


def run_tests(module: ModuleType, record: Record) -> None:
    """Have pytest run the tests of a module.

    Tests that are skipped or expected to fail do not count, but a strict xfail test that passes is a failure.
    """
    os.environ["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"
    plugin = _Plugin(module, record)
    with (
        open(os.devnull, "w", encoding="utf-8") as devnull,
        contextlib.redirect_stdout(devnull),
        contextlib.redirect_stderr(devnull),
    ):
        status = pytest.main(list(_ARGUMENTS), plugins=[plugin])
    plugin.close(status)


class _InMemoryModule(pytest.Module):
    """Collects the tests from the executed module, because there is no file on disk."""

    tests: ModuleType

    def _getobj(self) -> ModuleType:
        return self.tests


class _Plugin:
    """Passes the tests to pytest, and counts them as they end."""

    def __init__(self, module: ModuleType, record: Record) -> None:
        self._module = module
        self._record = record
        self._session: pytest.Session
        self._test_ids: set[str] = set()
        self._error: BaseException | None = None  # the exception behind pytest's latest test report
        self._solution_skipped = False  # whether that exception is a skip that the solution raised
        self._failed_ids: set[str] = set()
        self._finished_ids: set[str] = set()
        self._uncounted_ids: set[str] = set()  # skipped or expected to fail; all these sets hold pytest's node ids

    # Collecting

    def pytest_collection(self, session: pytest.Session) -> bool:
        self._session = session
        self._record.tester.is_collecting = True
        file = _InMemoryModule.from_parent(session, path=Path(FILE))
        file.tests = self._module
        session.items = list(session.genitems(file))
        session.testscollected = len(session.items)
        session.config.hook.pytest_collection_modifyitems(session=session, config=session.config, items=session.items)
        self._record.tester.is_collecting = False
        self._test_ids = {item.nodeid for item in session.items}
        if any(inspect.iscoroutinefunction(getattr(item, "obj", None)) for item in session.items):
            self._record.fail_problem("pytest alone does not run async functions")
        self._report_count()
        return True

    def pytest_exception_interact(self, node: object, call: pytest.CallInfo[object]) -> None:
        if isinstance(node, pytest.Collector) and call.excinfo is not None:
            self._record.fail_loading(call.excinfo.value)

    # Running

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self, call: pytest.CallInfo[None]) -> Generator[None, object, object]:
        original_error = None if call.excinfo is None else call.excinfo.value  # before pytest converts unittest skips
        report = yield
        self._error = None if call.excinfo is None else call.excinfo.value
        # pytest may have replaced a skip with its own exception, so look at the original and at the context too.
        errors = (original_error, self._error, self._error and self._error.__context__)
        self._solution_skipped = any(
            isinstance(error, _SKIP_EXCEPTIONS) and self._record.tester.is_from_solution(error) for error in errors
        )
        return report

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        is_whole_test = type(report) is pytest.TestReport  # not a subtest
        if report.failed:
            self._failed_ids.add(report.nodeid)
            self._record_failure(report)
        elif self._solution_skipped or (is_whole_test and (report.skipped or hasattr(report, "wasxfail"))):
            is_failure = self._record.skip(report.nodeid.partition("::")[2], by_solution=self._solution_skipped)
            (self._failed_ids if is_failure else self._uncounted_ids).add(report.nodeid)
        if report.when == "teardown":
            self._finished_ids.add(report.nodeid)
            self._report_count()
        if self._record.is_over:
            self._session.shouldstop = "the verdict is known"

    def pytest_keyboard_interrupt(self, excinfo: pytest.ExceptionInfo[BaseException]) -> None:
        self._record.fail(excinfo.value)

    def pytest_internalerror(self, excinfo: pytest.ExceptionInfo[BaseException]) -> None:
        self._record.fail_loading(excinfo.value)

    def close(self, status: int | pytest.ExitCode) -> None:
        """Record a failure if pytest ended with an error, or without a test that passed."""
        if self._record.outcome is not None:
            return
        if status == pytest.ExitCode.USAGE_ERROR:
            self._record.fail_with(JUDGE_ERROR, "pytest does not take the arguments that it is given")
        elif not self._test_ids:
            self._record.fail_suite("there is no test in the file")
        elif status != pytest.ExitCode.OK or self._finished_ids != self._test_ids:
            self._record.fail_with("wrong_answer", f"pytest ended with status {int(status)}")
        elif not self._passed_ids():
            self._record.fail_suite("no test of the file was run to its end; all were skipped or expected to fail")

    def _record_failure(self, report: pytest.TestReport) -> None:
        test = report.nodeid.partition("::")[2]
        if isinstance(self._error, pytest.FixtureLookupError):
            self._record.fail_problem(f"{test}: there is no fixture that it asks for")
        elif self._error is None:  # a strict test that was expected to fail has passed
            self._record.fail_with("wrong_answer", f"{test}: {report.longreprtext}")
        else:
            with contextlib.suppress(BaseException):  # the caller checks whether the solution is gone
                self._record.fail(self._error, test)

    def _passed_ids(self) -> set[str]:
        return self._finished_ids - self._failed_ids - self._uncounted_ids

    def _report_count(self) -> None:
        total = len(self._test_ids) - len(self._uncounted_ids - self._failed_ids)  # a failed test always counts
        self._record.count(len(self._passed_ids()), max(total, 1))
