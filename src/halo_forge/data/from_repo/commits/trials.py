"""Runs a project's tests several times in one sandbox, so that the project is built only once."""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Sequence, Set
from dataclasses import dataclass, replace

from halo_forge._util.scripts import shell_script
from halo_forge.errors import last_line
from halo_forge.tasks.project.command import MAX_REPORT_BYTES, TestRun
from halo_forge.tasks.project.verifier import project_of
from halo_forge.types import KilledBy, LimitOverrides, Problem
from halo_forge.verifiers.base import shorten
from halo_forge.verifiers.frameworks.reports import Status

type _RunFunction = Callable[[Problem], TestRun]
_RUN_CPU_S, _RUN_WALL_S = 900, 1800
_MARKER = "halo-forge: end of a run"
# The marker, and the output of the shell's `times`, whose second line is like "0m1.25s 0m0.10s"
_END_OF_RUN = re.compile(rb"\0%s\n.*\n(\d+)m([\d.]+)s (\d+)m([\d.]+)s\n" % _MARKER.encode())
_TIMEOUT_EXIT_STATUS = 124  # the exit status of `timeout`
_CAUSE = re.compile(  # a line that seems to give the cause of a failure
    r"\berror\b.*: \S|Error\b.*: \S|cannot find|not found|^CMake Error|^\[ERROR\] \S|disabled by GOPROXY", re.I
)


@dataclass(frozen=True, slots=True)
class RepeatedRun:
    """A run of a project's tests, and the repetitions that followed it."""

    first: TestRun
    repeats: Sequence[TestRun]
    cpu_s: float  # CPU time of the build and the first run
    is_truncated: bool  # whether the first run's report was too long to read

    def names(self, status: Status) -> frozenset[str]:
        """The tests that have this status in the first run; none if it was killed or its report is truncated."""
        is_whole = not self.is_truncated and self.first.execution.killed_by is None
        return frozenset(test.name for test in self.first.tests if test.status is status and is_whole)

    def why_no_test_passes(self) -> str:
        """The cause of the failure on the first line, as far as the run shows it, followed by any output."""
        run = self.first
        if self.is_truncated:
            return f"their report has more than {MAX_REPORT_BYTES // 1024**2} MB"
        if run.execution.killed_by is not None:
            return f"they reach the limit on {run.execution.killed_by}"
        output = self.output()
        lines = [line.strip() for line in output.split("\n") if line.strip()]
        cause_index = next((number for number, line in enumerate(lines) if _CAUSE.search(line[:500])), None)
        if cause_index is None:
            cause = last_line(output.encode(errors="replace"))
        elif lines[cause_index].endswith(":"):  # such a line only announces the cause
            cause = " ".join(lines[cause_index : cause_index + 3])
        else:
            cause = lines[cause_index]
        return shorten(f"{cause[:300] or 'the command prints nothing, and writes no report to $REPORT'}\n{output}")

    def output(self) -> str:
        """The message of the first failed test and the output of the first run, or else its raw report."""
        failures = [test.message for test in self.first.tests if test.status is Status.FAILED]
        return "\n".join([*failures[:1], self.first.output]).strip() or self.first.report


def best_run(
    run: _RunFunction, options: Sequence[Problem], rerun: str | None, repeats: int, may_fail: Set[str]
) -> tuple[int, list[RepeatedRun]]:
    """Try each option until no test fails except those in `may_fail`. See `run_repeated` for `rerun`.

    Returns the index of the option with the most passing tests, and the result of each option that was tried.
    """
    results: list[RepeatedRun] = []
    for problem in options:
        # Repeat a failed run only if it may be the one that is used: no option follows, or failures are expected.
        is_last = len(results) == len(options) - 1
        results.append(run_repeated(run, problem, rerun, repeats, even_if_failed=is_last or bool(may_fail)))
        if results[-1].names(Status.PASSED) and results[-1].names(Status.FAILED) <= may_fail:
            break
    best = max(range(len(results)), key=lambda number: len(results[number].names(Status.PASSED)))
    if len(options) > 1 and repeats and results[best].names(Status.PASSED) and not results[best].repeats:
        results[best] = run_repeated(run, options[best], rerun, repeats)  # its repetitions were skipped above
    return best, results


def run_repeated(
    run: _RunFunction, problem: Problem, rerun: str | None, repeats: int, *, even_if_failed: bool = True
) -> RepeatedRun:
    """Test a problem's project with `run`. Then run the command `rerun`, or else all tests, `repeats` more times.

    The problem's time limit, if it has one, is allowed for each run.
    """
    project, cpu_s = project_of(problem), problem.limits.cpu_s or _RUN_CPU_S
    values = {"test": project.test, "again": rerun or project.test, "repeats": repeats}
    values |= {"even_if_failed": even_if_failed, "limit_s": _RUN_WALL_S, "marker": _MARKER}
    settings = "".join(f"{name}={shlex.quote(str(value))}\n" for name, value in values.items())
    repeating = replace(project, test=settings + shell_script(__package__, "trials.sh"))
    combined = run(replace(problem, project=repeating, limits=LimitOverrides(cpu_s=cpu_s * (1.0 + repeats))))

    execution = combined.execution
    if execution.exit_code == _TIMEOUT_EXIT_STATUS:
        execution = replace(execution, killed_by=KilledBy.WALL)
    # The result starts with a header that all runs share. Each run's report follows, ended by `_END_OF_RUN`.
    header = execution.result.partition(b"\0")[0]
    runs, times, start = [], [], len(header)
    for end in _END_OF_RUN.finditer(execution.result):
        runs.append(TestRun.of(replace(execution, result=header + execution.result[start : end.start()])))
        times.append(60 * int(end[1]) + float(end[2]) + 60 * int(end[3]) + float(end[4]))
        start = end.end()
    if not runs:
        return RepeatedRun(combined, (), execution.cpu_s, combined.is_report_cut)
    repeats_cpu_s = times[-1] - times[0]  # the times are running totals
    return RepeatedRun(runs[0], runs[1:], max(0.0, execution.cpu_s - repeats_cpu_s), is_truncated=False)
