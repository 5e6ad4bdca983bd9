"""Calls a checker or an interactor as its convention says, and reads its verdict.

A convention fixes the arguments and the exit statuses. Sources: the ICPC (Kattis) problem package format (legacy and
2025-09), testlib.h, and the checkers of open-r1/codeforces. Anything less than full points is a wrong answer.
"""

from __future__ import annotations

import re
import signal
from dataclasses import dataclass, replace

from halo_forge.errors import JudgeError, ToolchainError
from halo_forge.sandbox.base import RESULT_PATH, Command
from halo_forge.types import Case, Checker, Convention, Execution, Outcome, Problem
from halo_forge.verifiers.base import JudgeContext, failure, shorten
from halo_forge.verifiers.output_comparison import CheckerCrash, CheckerError, Failure
from halo_forge.verifiers.special_judge.build import start_command

_INPUT = "case/input"
_EXPECTED = "case/expected"
_OUTPUT = "case/output"
_KATTIS_RIGHT = 42  # exit statuses
_KATTIS_WRONG = 43
# These scripts run the checker and return the files that it wrote. Kattis files come as NUL, name, NUL, content.
_WITH_FEEDBACK = (
    'result=$1; shift; mkdir feedback; "$@"; status=$?; '
    "for name in judgemessage.txt teammessage.txt judgeerror.txt score.txt score_multiplier.txt nextpass.in; do "
    'if [ -s feedback/$name ]; then printf "\\0%s\\0" $name; head -c 2000 feedback/$name | tr -d "\\0"; fi; '
    'done >"$result"; exit $status'
)
_WITH_OUTFILE = 'result=$1; shift; "$@"; status=$?; if [ -f outfile ]; then cat outfile >"$result"; fi; exit $status'
_TESTLIB_WRONG = (1, 2, 4, 8)  # wrong answer, presentation error, output left over, early end of file
_TESTLIB_POINTS = 7
_POINTS = re.compile(r"(?:points )?(\d+(?:\.\d+)?)")  # "points 12.5 …", the start of testlib's message
_CRASH = re.compile(rb"Traceback \(most recent call last\)|Exception in thread|  File \"")  # crashes also exit with 1
_CRASH_SIGNALS = (signal.SIGABRT, signal.SIGSEGV, signal.SIGFPE)
_OF_SIGNAL = 128  # a shell adds this to the signal that ended its command
_NUMBER = re.compile(r"[+-]?(?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d+)?")
_OPEN_R1_FULL_POINTS = (1, 100)  # its checkers use both scales
_POINTS_TOLERANCE = 1e-6
_MAX_SHOWN = 80  # characters
_MB = 1024 * 1024


@dataclass(frozen=True, slots=True)
class SpecialJudge:
    """A checker or an interactor that is ready to run."""

    context: JudgeContext
    checker: Checker
    role: str  # "checker" or "interactor"
    start: Command  # starts the program, without arguments

    @classmethod
    def of(cls, context: JudgeContext, problem: Problem, checker: Checker, role: str) -> SpecialJudge:
        """Build a checker or an interactor, unless it is cached.

        It runs with a compiler's limits, and with at least twice the answer's CPU time.
        """
        limits = context.compile_limits(address_space=False)
        answer_cpu_s = problem.limits.apply(context.limits).cpu_s
        limits = replace(limits, cpu_s=max(limits.cpu_s, 2 * answer_cpu_s))
        try:
            return cls(context, checker, role, start_command(context, checker, limits))
        except ToolchainError as error:
            raise JudgeError(shorten(f"the {role} of the problem can't be built: {error}")) from error
        except JudgeError as error:
            raise JudgeError(shorten(f"the {role} of the problem {error}")) from error

    def command(self, case: Case, output: bytes | None = None) -> Command:
        """The command that checks `output` or, if there is none, runs the interactor for a case."""
        files = {_INPUT: _encode(case.stdin), _EXPECTED: _encode(case.expected_output)}
        convention = self.checker.convention
        script = None
        stdin = b""
        paths: tuple[str, ...]
        if convention is Convention.KATTIS:  # a checker or an interactor; it reads the output from stdin
            paths = (_INPUT, _EXPECTED, "feedback/")
            script = _WITH_FEEDBACK
            stdin = output or b""
        elif output is not None:  # any other checker
            files[_OUTPUT] = output
            output_paths = (_EXPECTED, _OUTPUT) if convention is Convention.OPEN_R1 else (_OUTPUT, _EXPECTED)
            paths = (_INPUT, *output_paths)
        elif convention is Convention.TESTLIB:  # an interactor, which writes "outfile" for the checker
            paths = (_INPUT, "outfile", _EXPECTED)
            script = _WITH_OUTFILE
        else:  # any other interactor
            paths = (_INPUT, _EXPECTED)

        argv = (*self.start.argv, *paths, *self.checker.args, *case.args)
        if script is not None:
            argv = ("/bin/sh", "-c", script, self.role, RESULT_PATH, *argv)

        # The data of the case must not use up the checker's own space.
        size_mb = (sum(map(len, files.values())) + len(stdin)) // _MB
        limits = self.start.limits
        return replace(
            self.start,
            argv=argv,
            files={**self.start.files, **files},
            stdin=stdin,
            wants_result=script is not None,
            limits=replace(limits, file_mb=limits.file_mb + size_mb, tmp_mb=limits.tmp_mb + size_mb),
        )

    def check(self, case: Case, output: bytes) -> Failure | None:
        """Why the checker rejects an output; ``None`` if it accepts it. Raises `CheckerError` if it does neither."""
        execution = self.context.run(self.command(case, output))
        if self._crashed_on_malformed_output(case, output, execution):
            reason = _text(execution.stderr).rpartition("\n")[2]
            return Outcome.WRONG_ANSWER, f"the checker reads the expected output, but not this one: {reason}"
        return self.verdict(case, execution)

    def _crashed_on_malformed_output(self, case: Case, output: bytes, execution: Execution) -> bool:
        """Whether the checker crashed on malformed output. We assume so if it accepts the expected output.

        Many checkers parse an output without validating it, and the judges of data sets count an exception as a wrong
        answer. If such answers got no verdict, they would be left out of every pass rate.
        """
        expected = _encode(case.expected_output)
        if not _has_crashed(execution) or output == expected:
            return False
        try:
            return self.verdict(case, self.context.run(self.command(case, expected))) is None
        except CheckerError:
            return False

    def verdict(self, case: Case, execution: Execution) -> Failure | None:
        """Why a run of the checker or interactor rejects the answer, if it does. No verdict raises `CheckerError`."""
        if execution.killed_by is not None or execution.signal is not None:
            raise self._no_verdict_error(execution)
        # A rejection is the program's message, which may be empty. None means that it accepts the answer.
        match self.checker.convention:
            case Convention.KATTIS | Convention.FUNCTION:
                rejection = self._kattis_rejection(case, execution)
            case Convention.TESTLIB:
                rejection = self._testlib_rejection(case, execution)
            case Convention.OPEN_R1:
                rejection = self._open_r1_rejection(execution)
        if rejection is None:
            return None
        return Outcome.WRONG_ANSWER, f"the {self.role} says: {rejection or 'wrong'}"

    def _kattis_rejection(self, case: Case, execution: Execution) -> str | None:
        feedback = _feedback_files(execution.result)
        judge_message = feedback.get("judgemessage.txt", "")
        message = judge_message or feedback.get("teammessage.txt") or _text(execution.stderr)
        if execution.exit_code == _KATTIS_WRONG:
            return message
        if execution.exit_code != _KATTIS_RIGHT:
            raise self._no_verdict_error(execution, feedback.get("judgeerror.txt") or judge_message)
        if "nextpass.in" in feedback:
            raise CheckerError(f"the {self.role} asks for another pass, and multi-pass problems are not supported")
        for name, full_points in (("score_multiplier.txt", 1.0), ("score.txt", case.full_score)):
            if name not in feedback or full_points is None:
                continue
            points = self._parse_points(feedback[name])
            if points < full_points - _POINTS_TOLERANCE:
                return f"{points:g} of {full_points:g} points. {message}"
        return None

    def _testlib_rejection(self, case: Case, execution: Execution) -> str | None:
        message = _text(execution.stderr)
        if execution.exit_code == 1 and _CRASH.match(execution.stderr):
            raise self._no_verdict_error(execution)
        is_partial = message.startswith("partially correct")  # with any exit status
        if execution.exit_code in _TESTLIB_WRONG or is_partial:
            return message
        if execution.exit_code == _TESTLIB_POINTS:
            has_full_points = self._points(execution) >= self._full_points(case) - _POINTS_TOLERANCE
            return None if has_full_points else message
        if execution.exit_code != 0:
            raise self._no_verdict_error(execution)
        return None

    def _full_points(self, case: Case) -> float:
        """The points of the expected output. They count as the maximum, because testlib does not define one."""
        if self.role == "interactor":
            raise CheckerError("the interactor gives points, and testlib does not say how many a pass needs")
        execution = self.context.run(self.command(case, _encode(case.expected_output)))
        if execution.exit_code not in (0, _TESTLIB_POINTS):
            raise CheckerError("the checker gives points, but none to the expected output, so the most are not known")
        if execution.exit_code == 0:  # a right output is accepted outright, so no number of points is enough
            return float("inf")
        return self._points(execution)

    def _points(self, execution: Execution) -> float:
        message = _text(execution.stderr)
        found = _POINTS.match(message)
        return self._parse_points(message if found is None else found[1])

    def _open_r1_rejection(self, execution: Execution) -> str | None:
        if execution.exit_code != 0:
            raise self._no_verdict_error(execution)
        last_line = _text(execution.stdout).rpartition("\n")[2]
        points = self._parse_points(last_line)
        if points in _OPEN_R1_FULL_POINTS:
            return None
        return _text(execution.stderr) or f"{points:g} points"

    def _parse_points(self, text: str) -> float:
        if not _NUMBER.fullmatch(text):
            shown = text[:_MAX_SHOWN]
            raise CheckerError(f"the {self.role} of the problem gave {shown!r} instead of a number of points")
        return float(text)

    def _no_verdict_error(self, execution: Execution, feedback: str = "") -> CheckerError:
        failed = failure(execution, self.start.limits)
        how = f"exit status 0\n{_text(execution.stderr)}" if failed is None else failed[1]
        who = f"the {self.role} of the problem ({self.checker.convention.value})"
        kind = CheckerCrash if _has_crashed(execution) else CheckerError
        return kind(shorten(f"{who} gave no verdict: {how}\n{feedback}"))


def _has_crashed(execution: Execution) -> bool:
    """Whether a checker ended with an exception, or with a signal of its own making. A limit is no crash."""
    if execution.killed_by is not None:
        return False
    if execution.exit_code == 1:
        return _CRASH.search(execution.stderr) is not None
    return (execution.signal or (execution.exit_code or 0) - _OF_SIGNAL) in _CRASH_SIGNALS


def _feedback_files(result: bytes) -> dict[str, str]:
    """The text of each file that `_WITH_FEEDBACK` returned, by name."""
    parts = result.decode(errors="replace").split("\0")[1:]  # name, text, name, …
    return {name: text.strip() for name, text in zip(parts[::2], parts[1::2], strict=False)}


def _encode(text: str) -> bytes:
    return text.encode("utf-8", "surrogatepass")


def _text(output: bytes) -> str:
    return output.decode(errors="replace").strip()
