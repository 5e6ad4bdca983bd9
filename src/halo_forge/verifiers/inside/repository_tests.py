"""pytest plug-ins with which `repository` runs a project's own tests in the sandbox, and reports each test's result.

A test has passed if its setup, its call and its teardown raised nothing, and pytest says so too. A skip is no pass.
"""

from __future__ import annotations

import contextlib
import importlib.util
import inspect
import os
import signal
import sys
import threading
import time
import traceback
from collections.abc import Callable, Generator
from types import CodeType, FrameType
from typing import Any

import pytest

from .exceptions import MAX_DETAIL_CHARS
from .record import exception_text
from .tester import Tester

_ARGUMENTS = ("--rootdir=.", "--continue-on-collection-errors", "-pno:randomly", "-q", "--no-summary", "--color=no")
# These override the project's own pytest options, where such an option exists.
_OPTION_OVERRIDES = {"numprocesses": 0, "dist": "no", "hypothesis_seed": "0", "maxfail": 0, "showlocals": False}
_MAX_TEST_S = 60
_COVERAGE_VALUES = ("--cov", "--cov-report", "--cov-config", "--cov-fail-under", "--cov-context", "--cov-precision")
_COVERAGE_FLAGS = ("--cov-append", "--cov-branch", "--cov-reset", "--no-cov", "--no-cov-on-fail")
_WARNING_ASSERTION_NAMES = frozenset(
    {"warns", "deprecated_call", "recwarn", "catch_warnings", "assertWarns", "assertWarnsRegex"}
)
_RAISES_HELPERS = ("raises", "handle")  # the functions behind pytest.raises and assertRaises


def run_pytest(paths: list[str], plugin: Reporter) -> int:
    """Run the tests in these files, or by default those of the project's configuration. Returns the exit status."""
    return int(pytest.main([*_ARGUMENTS, "--tb=short", *paths], plugins=[plugin]))


class Reporter:
    """A pytest plug-in that writes one report line for each test."""

    def __init__(self, write: Callable[..., None]) -> None:
        """Create the pytest plug-in. It reports by calling `write`, which adds its keyword arguments to the report."""
        self.write = write
        self.session: pytest.Session  # set once the session has started
        self._failure: str | None = None  # the current test's failure message
        self._was_called = False

    def pytest_addoption(self, parser: pytest.Parser) -> None:
        """Accept the options of pytest-cov in the project's configuration, also where it is not installed."""
        if importlib.util.find_spec("pytest_cov") is None:
            for option in _COVERAGE_VALUES:
                parser.addoption(option, nargs="?")
            for option in _COVERAGE_FLAGS:
                parser.addoption(option, action="store_true")

    @pytest.hookimpl(hookwrapper=True)
    def pytest_load_initial_conftests(self, early_config: pytest.Config) -> Generator[None, Any, None]:
        # Disable pytest-cov: it is slow, and would replace our trace function.
        early_config.known_args_namespace.cov_source = []
        yield

    @pytest.hookimpl(hookwrapper=True)
    def pytest_cmdline_main(self, config: pytest.Config) -> Generator[None, Any, None]:
        vars(config.option).update({name: value for name, value in _OPTION_OVERRIDES.items() if name in config.option})
        yield

    def pytest_sessionstart(self, session: pytest.Session) -> None:
        self.session = session

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if report.failed:
            self.write(uncollected=report.nodeid, detail=report.longreprtext[-MAX_DETAIL_CHARS:])

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_protocol(self, item: pytest.Item) -> Generator[None, Any, None]:
        self._failure, self._was_called = None, False
        with self.watch(item) as details:
            yield
        failure = self._failure if self._was_called else (self._failure or "it was not run")
        self.write(test=item.nodeid, failure=failure, **details)

    @contextlib.contextmanager
    def watch(self, item: pytest.Item) -> Generator[dict[str, Any], None, None]:
        """A context manager around each test. It yields a dict for further keys of the test's report line."""
        yield {}

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_makereport(self, call: pytest.CallInfo[None]) -> Generator[None, Any, None]:
        raised = call.excinfo  # read it first, before code that an answer may have patched can run
        report = (yield).get_result()
        raised = raised or call.excinfo  # the exception of a unittest case appears only now
        self._was_called |= call.when == "call"
        if raised is not None and self._failure is None:
            self._failure = report.longreprtext[-MAX_DETAIL_CHARS:] or raised.typename
            self.note_exception(raised.value)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if self._failure is None and (not report.passed or hasattr(report, "wasxfail")):
            self._failure = report.longreprtext[-MAX_DETAIL_CHARS:] or report.outcome
        if report.failed:  # only the first failure is shown, and pytest takes long to format one in its own style
            self.session.config.option.tbstyle = "native"

    def note_exception(self, error: BaseException) -> None:
        """Called with the exception that fails a test."""


class Survey(Reporter):
    """A reporter that also records each test's duration, the functions it runs, and the exceptions that reach it."""

    def __init__(self, write: Callable[..., None], functions: list[list[Any]]) -> None:
        """Create a pytest plug-in that reports which of `functions` each test runs.

        Each function is given as its path, its first line and its name. The report refers to it by its index.
        """
        super().__init__(write)
        self._indexes = {(os.path.abspath(path), line, name): i for i, (path, line, name) in enumerate(functions)}

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        self.write(collected=len(session.items))

    @contextlib.contextmanager
    def watch(self, item: pytest.Item) -> Generator[dict[str, Any], None, None]:
        code_objects = {}
        exception_frames: set[tuple[CodeType, int, str]] = set()
        own_file = str(item.fspath)

        def trace(frame: FrameType, event: str, argument: object) -> Any:
            """Record each call. In the test's own file and in ``raises``, have `trace_test` watch for exceptions."""
            code = code_objects[id(frame.f_code)] = frame.f_code
            if code.co_filename != own_file and code.co_name not in _RAISES_HELPERS:
                return None
            frame.f_trace_lines = False
            return trace_test

        def trace_test(frame: FrameType, event: str, argument: Any) -> Any:
            if event == "exception":
                kind, _, stack = argument
                exception_frames.update((step.f_code, line, kind.__name__) for step, line in traceback.walk_tb(stack))
            return trace_test

        details: dict[str, Any] = {"is_function": isinstance(item, pytest.Function)}
        signal.signal(signal.SIGALRM, lambda *_: pytest.fail(f"it takes more than {_MAX_TEST_S} s"))
        signal.alarm(_MAX_TEST_S)
        started = time.monotonic()
        threading.settrace(trace)
        sys.settrace(trace)
        yield details
        sys.settrace(None)
        signal.alarm(0)
        locations = set(map(_location, [*code_objects.values()]))  # a copy: the test's threads may still add to it
        details["seconds"] = time.monotonic() - started
        details["functions"] = sorted(self._indexes[location] for location in locations & self._indexes.keys())
        raised = ((self._indexes.get(_location(code)), line, name) for code, line, name in [*exception_frames])
        details["expects_warning"] = _expects_warning(item)
        # Each is (function index, line, exception class). The index is None for code that is not being surveyed.
        details["exceptions"] = [exception for exception in raised if None not in exception]


def _expects_warning(item: pytest.Item) -> bool:
    code = getattr(getattr(item, "function", None), "__code__", None)
    return code is not None and not _WARNING_ASSERTION_NAMES.isdisjoint((*code.co_names, *code.co_varnames))


def _location(code: CodeType) -> tuple[str, int, str]:
    return os.path.abspath(code.co_filename), code.co_firstlineno, code.co_name


class JudgingReporter(Reporter):
    """A reporter that runs only the tests of one problem, and also records what the answer raised."""

    def __init__(self, write: Callable[..., None], payload: dict[str, Any], tester: Tester | None) -> None:
        """Create a pytest plug-in that runs only the tests that `payload` names.

        `tester` is the connection to the answer's process; ``None`` if the answer runs in this process.
        """
        super().__init__(write)
        self._tester = tester
        self._selected_tests = frozenset(payload["tests"])
        self._fail_fast = payload["stop_at_first_failure"]
        self._function = (os.path.abspath(payload["path"]), payload["name"].rpartition(".")[2])
        self._answer_exception: str | None = None

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        items[:] = [item for item in items if item.nodeid in self._selected_tests]

    @contextlib.contextmanager
    def watch(self, item: pytest.Item) -> Generator[dict[str, Any], None, None]:
        self._answer_exception = None
        details: dict[str, Any] = {}
        yield details
        if self._failure is not None:
            details.update(raised=self._answer_exception, source=_source_and_fixtures(item))
        answer_is_gone = self._tester is not None and self._tester.gone
        if (self._fail_fast and self._failure is not None) or answer_is_gone:
            self.session.shouldstop = "the verdict is known"

    def note_exception(self, error: BaseException) -> None:
        if self._tester is None:  # the answer runs in this process, so look for its function in the traceback
            code_objects = (frame.f_code for frame, _ in traceback.walk_tb(error.__traceback__))
            is_from_answer = self._function in {(code.co_filename, code.co_name) for code in code_objects}
        else:
            is_from_answer = self._tester.is_from_solution(error)
        self._answer_exception = exception_text(error)[:MAX_DETAIL_CHARS] if is_from_answer else None


def _source_and_fixtures(item: pytest.Item) -> str:
    """The code of a test and the names of its fixtures, which show whether it changes the state of its process."""
    try:
        code = inspect.getsource(getattr(item, "function"))  # noqa: B009 - only some items have one
    except (AttributeError, OSError, TypeError):
        code = ""
    return " ".join([code, *getattr(item, "fixturenames", ())])
