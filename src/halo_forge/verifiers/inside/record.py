"""Writes the report of a test run in the sandbox. `halo_forge.verifiers.python.reports` reads it on the host.

Every change is written immediately, because a run may be killed at any moment. The first failure decides the outcome.
"""

from __future__ import annotations

import os
import re
from json import dumps
from typing import TYPE_CHECKING, Any

from .exceptions import MAX_DETAIL_CHARS
from .peer import OtherSideGone
from .returned import describe_call
from .source import SOLUTION_MODULE
from .statements import source_lines, statement_at

if TYPE_CHECKING:
    from .in_process import LocalSolution
    from .tester import Tester

FILE = "/tests.py"  # the file name in the suite's code objects; no such file exists or can be created
_IMPORTS = ("import ", "from ", "lazy import ", "lazy from ")
JUDGE_ERROR = "judge_error"
_MAX_CAUSES = 10
_EXIT = r"\b(exit|quit|SystemExit)\b"
# The first line. It is overwritten with every new count, so its length is fixed.
_COUNT_TEMPLATE = b'{"passed": %-20d, "total": %-20d}'
_FIRST_LINE_BYTES = len(_COUNT_TEMPLATE % (0, 0))


class Record:
    """Writes the results to a memory file: the number of tests, how many of them passed, and the first failure.

    The file has one JSON object per line. Together the objects are the whole result. Every failure ends up in
    `fail_with`. The other ``fail`` methods choose its outcome: whether the solution or the problem is to blame.

    Attributes:
        tester: the connection to the solution's process. `tester.gone` says why that process ended, if it has.
        tests: the source of the suite, from which failures quote lines.
        outcome: the outcome of the first failure; ``None`` while there is none.
        allows_skips: whether a test may be skipped. If not, a skip is blamed on the solution and fails the test.
        solution_names: the names through which tests in the solution's process may reach it.
        stops_at_failure: whether the first failure ends the tests.
    """

    def __init__(self, tester: Tester | LocalSolution, fd: int, nonce: str | None = None) -> None:
        """Start the report of a test run in the file `fd`.

        If the solution can write to that file too, `nonce` is a secret that authenticates the last line. Until
        the solution runs, it also stands in the first line, to show that a failure so far is not the solution's.
        """
        self.tester = tester
        self._fd, self._nonce = fd, nonce
        self._write, self._overwrite = os.write, os.pwrite  # saved, because tests may patch `os`
        self.allows_skips = True
        self.solution_names: set[str] = set()
        self.stops_at_failure = False
        self.tests = ""
        self.outcome: str | None = None
        self._detail = ""
        self._failed_by_exit = False  # the first failure is that the solution's process ended
        self._did_not_start = False  # the first failure came before the first test, and before any use of the solution
        first_line = b"{}" if nonce is None else dumps({"starting": nonce}).encode()
        os.write(fd, first_line.ljust(_FIRST_LINE_BYTES) + b"\n")

    @property
    def is_over(self) -> bool:
        """Whether there is no point in running further tests."""
        return self.tester.gone is not None or (self.stops_at_failure and self.outcome is not None)

    def write(self, result: dict[str, Any]) -> None:
        """Append `result` to the report of the test run, as one line of JSON."""
        self._write(self._fd, dumps(result).encode() + b"\n")

    def end_start(self) -> None:
        """Erase the nonce from the first line, because a solution that has parsed is about to run in this process."""
        self._overwrite(self._fd, b"{}".ljust(_FIRST_LINE_BYTES), 0)

    def count(self, passed: int, total: int) -> None:
        """Overwrite the counts so far. Ignored once the solution is gone, because no test can pass then."""
        if self.tester.gone is None:
            self._overwrite(self._fd, _COUNT_TEMPLATE % (passed, total), 0)

    def fail(self, error: BaseException, test: str = "") -> None:
        """Record that a test, or the whole suite, ended with an exception. Raises `OtherSideGone` if `is_over`."""
        if self.outcome is None and (module := self._missing_test_package(error)):
            self.fail_problem(f"ModuleNotFoundError: No module named '{module}'")
        if self.outcome is None:
            outcome, detail, parts = self._classify(error)
            self.write({"test": test, **parts})  # separate from the detail, for feedback that hides the tests
            self.fail_with(outcome, f"{test}: {detail}" if test else detail)
        if self.is_over:  # formatting the error may have ended the process
            raise OtherSideGone(self.tester.gone)

    def fail_outside_tests(self, error: BaseException) -> None:
        """Record that the suite raised an exception outside its tests."""
        # The solution may lack a name, use up the memory or send a signal, without being called.
        if self.outcome is None and isinstance(error, Exception) and not isinstance(error, (NameError, MemoryError)):
            self._did_not_start = not _is_missing_import(error) and not self._may_be_from_solution(error)
        self.fail(error)

    def is_end_of_tests(self, error: BaseException) -> bool:
        """Whether `error` comes from an ``exit(0)`` that is written in the tests."""
        if type(error) is not SystemExit or error.code not in (None, 0) or self.tester.is_from_solution(error):
            return False
        return re.search(_EXIT, statement_at(source_lines(self.tests), _failed_line_number(error))) is not None

    def fail_with(self, outcome: str, detail: str) -> None:
        """Record a failure with the given outcome, unless there was one before."""
        if self.outcome is None:
            self.outcome, self._detail = outcome, detail[:MAX_DETAIL_CHARS]
            self.write({"outcome": self.outcome, "detail": self._detail})

    def skip(self, test: str, *, by_solution: bool) -> bool:
        """Record that a test was skipped. Returns whether that is a failure, which a skip `by_solution` always is."""
        is_failure = by_solution or not self.allows_skips
        if is_failure:
            self.fail_with("wrong_answer", f"{test}: the solution skipped it")
        return is_failure

    def fail_problem(self, reason: str) -> None:
        """Record that no answer to this problem can be judged."""
        self.fail_with(JUDGE_ERROR, f"the tests can't be used: {reason}")

    def fail_suite(self, detail: str) -> None:
        """Record that the tests can't be used. This is a judge error unless they have already used the solution."""
        self.fail_with("wrong_answer" if self.tester.was_used else JUDGE_ERROR, detail)

    def fail_loading(self, error: BaseException) -> None:
        """Record that a test file could not be loaded.

        This counts against the solution if it lacks a name, raised the exception, is gone or was already used.
        """
        if _is_missing_import(error):
            self.fail_with("runtime_error", exception_text(error))
        elif self._may_be_from_solution(error):
            self.fail(error)
        else:
            self.fail_suite(f"the tests can't be used: {exception_text(error)}")

    def close(self) -> None:
        """Write the final outcome, which is a pass if there was no failure."""
        if self.outcome is None and self.tester.gone is not None:  # the suite caught the exception
            self.fail_with(*self._exit_failure())
        if self.outcome is None and not self.tester.was_used:
            self.fail_with(JUDGE_ERROR, "the tests never use the solution (see halo-forge manual tests)")
        outcome = "accepted" if self.outcome is None else self.outcome
        self.write(
            {
                "outcome": outcome,
                "detail": self._detail,
                "signal": self.tester.signal,
                "by_end": self._failed_by_exit,
                "did_not_start": self._did_not_start,
                "word": self._nonce,
            }
        )

    def _may_be_from_solution(self, error: BaseException) -> bool:
        if self.tester.is_from_solution(error) or self.tester.was_used or self.tester.gone is not None:
            return True
        # In one process, a wrong signature or a wrong constant fails without any call.
        reached = next((number for file, number in frames_of(error) if file == FILE), 0)
        lines = (line for line in source_lines(self.tests)[:reached] if not line.startswith(_IMPORTS))
        return any(self.solution_names.intersection(re.findall(r"\w+", line)) for line in lines)

    def _missing_test_package(self, error: BaseException) -> str | None:
        """The name of the package that the tests, or a library that they call, could not import; otherwise ``None``.

        This can happen in the middle of a test, because libraries import some packages only on first use.
        """
        if self.tester.gone is not None or self.tester.is_from_solution(error) or not isinstance(error, ImportError):
            return None
        cause = _failed_import(error)
        if cause is None or self.tester.is_from_solution(cause):
            return None
        # A name that comes from neither the tests nor a package may be a wrong result that the tests try to import.
        return cause.name if str(cause.name) in self.tests or _passed_through_package(error) else None

    def _classify(self, error: BaseException) -> tuple[str, str, dict[str, str]]:
        """The outcome for a test that raised `error`, the verdict's detail text, and its parts (line and exception)."""
        if self.tester.gone is not None:
            return *self._exit_failure(), {}
        lines, number = source_lines(self.tests), _failed_line_number(error)
        if self.tester.is_from_solution(error):
            outcome, exception = solution_failure(error)
            detail = exception
        else:
            outcome, exception = "wrong_answer", exception_text(error)
            statement = statement_at(lines, number)
            quoted_statement = f"{statement}\n" if statement else ""
            detail = quoted_statement + exception + self._last_call_note(error, statement)
        line = lines[number - 1].strip() if 0 < number <= len(lines) else ""
        return outcome, detail, {"line": line[:MAX_DETAIL_CHARS], "exception": exception[:MAX_DETAIL_CHARS]}

    def _last_call_note(self, error: BaseException, statement: str) -> str:
        """A line with the solution's last return value, for a failed ``assert``. Other failures show their values.

        It goes only into the detail, because the arguments belong to the tests, which feedback may have to hide.
        """
        last_call = self.tester.last_call
        if last_call is None or type(error) is not AssertionError:
            return ""
        if error.args and not statement.startswith("assert"):  # such as self.assertEqual, whose message has the values
            return ""
        try:
            return f"\n{describe_call(*last_call)}"
        except (MemoryError, RuntimeError):  # near a limit, or a thread of the tests changed the value
            return ""

    def _exit_failure(self) -> tuple[str, str]:
        """The outcome and the detail if the first failure is that the solution's process ended."""
        self._failed_by_exit = True
        return "runtime_error", f"the solution {self.tester.gone}"


def _is_missing_import(error: BaseException) -> bool:
    return isinstance(error, ImportError) and error.name == SOLUTION_MODULE


def _failed_line_number(error: BaseException) -> int:
    """The number of the suite's line that raised the exception; 0 if there is none."""
    return next((number for file, number in reversed(frames_of(error)) if file == FILE), 0)


def frames_of(error: BaseException) -> list[tuple[str, int]]:
    """The file and the line of each frame in an exception's traceback, the outermost first."""
    frames, trace = [], error.__traceback__
    while trace is not None:
        frames.append((trace.tb_frame.f_code.co_filename, trace.tb_lineno))
        trace = trace.tb_next
    return frames


def solution_failure(error: BaseException) -> tuple[str, str]:
    """The outcome and the detail for an exception that the solution raised."""
    detail, cause = exception_text(error), _failed_import(error)
    if cause is not None and cause is not error and isinstance(error, ImportError):
        detail += f"\n{exception_text(cause)}"
    outcome = "memory_limit" if isinstance(error, MemoryError) else "runtime_error"
    return outcome, detail


def _failed_import(error: BaseException | None) -> ModuleNotFoundError | None:
    """The `ModuleNotFoundError` for a top-level package that caused `error`, if any. Libraries often wrap it."""
    for _ in range(_MAX_CAUSES):
        if error is None:
            break
        if type(error) is ModuleNotFoundError and error.args == (f"No module named '{error.name}'",):
            return None if "." in str(error.name) else error
        error = error.__cause__ or error.__context__
    return None


def _passed_through_package(error: BaseException) -> bool:
    """Whether an installed package was called between the tests and an exception."""
    files = [file for file, _ in frames_of(error) if file == FILE or "-packages/" in file]  # site- or dist-packages
    return bool(files) and files[-1] != FILE


def exception_text(error: BaseException) -> str:
    """The class name and the message of an exception."""
    try:
        return f"{type(error).__name__}: {error}"
    except BaseException:  # the message contains an object of the solution that can't be formatted
        return type(error).__name__
