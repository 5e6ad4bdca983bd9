"""Runs a project's tests several times in one sandbox, so that the project is built only once."""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Sequence, Set
from dataclasses import dataclass, replace

from halo_forge._util.scripts import shell_script
from halo_forge.errors import last_line
from halo_forge.tasks.project.command import MAX_REPORT_BYTES, TestRun
from halo_forge.tasks.project.reports import Status
from halo_forge.tasks.project.verifier import project_of
from halo_forge.types import KilledBy, LimitOverrides, Problem
from halo_forge.verifiers.base import shorten

_CPU_S, _WALL_S = 900, 1800  # for each run
_MARKER = "halo-forge: end of a run"
_END = re.compile(rb"\0%s\n.*\n(\d+)m([\d.]+)s (\d+)m([\d.]+)s\n" % _MARKER.encode())
_ENDED_BY_TIMEOUT = 124
_CAUSE = re.compile(
    r"\berror\b.*: \S|Error\b.*: \S|cannot find|not found|^CMake Error|^\[ERROR\] \S|disabled by GOPROXY", re.I
)


@dataclass(frozen=True, slots=True)
class Trial:
    """A run of a project's tests, and the repetitions that followed it.

    Attributes:
        cpu_s: the CPU time of the build and of the first run.
        is_cut: whether the report of the first run was too long to be read.
    """

    first: TestRun
    repeats: Sequence[TestRun]
    cpu_s: float
    is_cut: bool

    def names(self, status: Status) -> frozenset[str]:
        """The tests that have this status in the first run; none if that run is not whole."""
        is_whole = not self.is_cut and self.first.execution.killed_by is None
        return frozenset(test.name for test in self.first.tests if test.status is status and is_whole)

    def why_no_test_passes(self) -> str:
        """The cause, as far as the run shows it. The first line can stand alone."""
        run = self.first
        if self.is_cut:
            return f"their report has more than {MAX_REPORT_BYTES // 1024**2} MB"
        if run.execution.killed_by is not None:
            return f"they reach the limit on {run.execution.killed_by}"
        output = self.output()
        lines = [line.strip() for line in output.split("\n") if line.strip()]
        at = next((number for number, line in enumerate(lines) if _CAUSE.search(line[:500])), None)
        # A line that ends with a colon only announces the cause.
        words = last_line(output.encode(errors="replace")) if at is None else lines[at]
        if at is not None and words.endswith(":"):
            words = " ".join(lines[at : at + 3])
        return shorten(f"{words[:300] or 'the command prints nothing, and writes no report to $REPORT'}\n{output}")

    def output(self) -> str:
        """What the first run printed, after the runner's message for its first failure."""
        failures = [test.message for test in self.first.tests if test.status is Status.FAILED]
        return "\n".join([*failures[:1], self.first.output]).strip() or self.first.report


def best_trial(
    run: Callable[[Problem], TestRun], ways: Sequence[tuple[Problem, str | None]], repeats: int, may_fail: Set[str]
) -> tuple[int, list[Trial]]:
    """Try ways to test a project until only the tests `may_fail` fail. Each is a problem with its command to repeat.

    Returns:
        The number of the way in which most tests passed, and the trial of each way that was tried.
    """
    trials: list[Trial] = []
    for problem, again in ways:
        is_final = len(trials) == len(ways) - 1 or bool(may_fail)
        trials.append(run_trial(run, problem, again, repeats, even_if_failed=is_final))
        if trials[-1].names(Status.PASSED) and trials[-1].names(Status.FAILED) <= may_fail:
            break
    best = max(range(len(trials)), key=lambda number: len(trials[number].names(Status.PASSED)))
    if len(ways) > 1 and repeats and trials[best].names(Status.PASSED) and not trials[best].repeats:
        trials[best] = run_trial(run, *ways[best], repeats)
    return best, trials


def run_trial(
    run: Callable[[Problem], TestRun], problem: Problem, again: str | None, repeats: int, *, even_if_failed: bool = True
) -> Trial:
    """Test a problem's project with `run`, and then repeat the command `again`, or else all tests."""
    project = project_of(problem)
    values = {"test": project.test, "again": again or project.test, "repeats": repeats}
    values |= {"even_if_failed": even_if_failed, "limit_s": _WALL_S, "marker": _MARKER}
    settings = "".join(f"{name}={shlex.quote(str(value))}\n" for name, value in values.items())
    repeating = replace(project, test=settings + shell_script(__package__, "trials.sh"))
    whole = run(replace(problem, project=repeating, limits=LimitOverrides(cpu_s=_CPU_S * (1.0 + repeats))))

    execution = whole.execution
    if execution.exit_code == _ENDED_BY_TIMEOUT:
        execution = replace(execution, killed_by=KilledBy.WALL)
    stages = execution.result.partition(b"\0")[0]
    runs, times, start = [], [], len(stages)
    for end in _END.finditer(execution.result):
        runs.append(TestRun.of(replace(execution, result=stages + execution.result[start : end.start()])))
        times.append(60 * int(end[1]) + float(end[2]) + 60 * int(end[3]) + float(end[4]))
        start = end.end()
    if not runs:
        return Trial(whole, (), execution.cpu_s, whole.is_report_cut)
    return Trial(runs[0], runs[1:], max(0.0, execution.cpu_s - (times[-1] - times[0])), is_cut=False)
