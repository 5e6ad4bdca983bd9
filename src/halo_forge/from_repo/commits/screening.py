"""Runs a commit's tests before and after its change, to choose those that can judge an answer fairly."""

from __future__ import annotations

import math
import re
from collections.abc import Sequence, Set
from dataclasses import dataclass, replace
from pathlib import PurePosixPath

from halo_forge.errors import last_line, quote
from halo_forge.from_repo.commits.change import Change
from halo_forge.from_repo.commits.knowledge import Knowledge
from halo_forge.from_repo.screening import LeftOut, Reason
from halo_forge.project import Project
from halo_forge.tasks.commit import inline_tests
from halo_forge.tasks.commit.verifier import CommitVerifier
from halo_forge.tasks.project import own_tests
from halo_forge.tasks.project.command import TestRun
from halo_forge.tasks.project.expected import ExpectedTest, expected_from, results_of
from halo_forge.tasks.project.reports import Status
from halo_forge.tasks.project.verifier import project_of
from halo_forge.types import LimitOverrides, Problem
from halo_forge.verifiers.base import shorten

SCREENING_LIMITS = LimitOverrides(cpu_s=900.0)
_RUNS_AFTER, _RUNS_BEFORE = 4, 3  # a test that passes by chance after the change would fail right answers
_TIME_FACTOR, _TIME_STEP_S = 5, 60  # a task's limit is this multiple of the reference's time, rounded up to a step
_MAX_TIME_S = 3600
_CAUSE = re.compile(r"error.*: |cannot find", re.I)


@dataclass(frozen=True, slots=True)
class Tests:
    """The tests of a task, and those that were dropped although they pass with the real change."""

    to_fix: frozenset[str]
    to_keep: frozenset[str]
    unfair: frozenset[str]
    flaky: frozenset[str]
    limit_s: float

    def without_flaky(self, names: Set[str]) -> Tests:
        """These tests without those that have been flaky, here or at another commit."""
        flaky = self.flaky | ((self.to_fix | self.to_keep) & names)
        return replace(self, to_fix=self.to_fix - flaky, to_keep=self.to_keep - flaky, flaky=flaky)


def screen(verifier: CommitVerifier, problem: Problem, change: Change, knowledge: Knowledge) -> Tests | LeftOut:
    """The tests that judge a commit's problem, or why it has none. The runs that reject most commits come first."""
    after = verifier.run_reference(replace(problem, limits=SCREENING_LIMITS))
    expected = _candidates(project_of(problem), after)
    passing = _with_status(Status.PASSED, expected, after)
    if not passing:
        return LeftOut(id=problem.id, reason=Reason.TESTS_DO_NOT_RUN, detail=why_no_test_passes(after))
    steps = max(1, math.ceil(_TIME_FACTOR * after.execution.cpu_s / _TIME_STEP_S))
    limit_s = float(min(_MAX_TIME_S, _TIME_STEP_S * steps))
    problem = replace(problem, limits=LimitOverrides(limit_s))

    def passed(run: TestRun) -> frozenset[str]:
        return passing & _with_status(Status.PASSED, expected, run)

    before = verifier.run_tests(problem, {})
    to_keep = passed(before)
    if to_keep == passing:
        return LeftOut(id=problem.id, reason=Reason.NO_TEST_FAILS)

    fair = passed(verifier.run_reference(problem, knowledge.variant)) if knowledge.variant else passing
    unfair = LeftOut(id=problem.id, reason=Reason.UNKNOWABLE, detail=shorten(", ".join(map(quote, knowledge.unknown))))
    to_fix = fair - to_keep
    if not to_fix:
        return unfair
    # If a missing name keeps a test file from loading, its old tests count as failing too. Alone, they ask for a stub.
    if fair != passing and to_fix.isdisjoint(_with_status(Status.FAILED, expected, before)):
        untouched = replace(project_of(problem), tree=change.before, reference={})
        if to_fix <= passed(verifier.run_tests(replace(problem, project=untouched), {})):
            return unfair

    flaky: set[str] = set()
    for _ in range(_RUNS_AFTER - 1):
        flaky |= passing - passed(verifier.run_reference(problem))
    for _ in range(_RUNS_BEFORE - 1):
        flaky |= to_keep ^ passed(verifier.run_tests(problem, {}))
    return Tests(to_fix, to_keep & fair, passing - fair, frozenset(), limit_s).without_flaky(flaky)


def why_no_test_passes(run: TestRun) -> str:
    """The cause, as far as the run shows it. The first line can stand alone."""
    if run.execution.killed_by is not None:
        return f"they reach the limit on {run.execution.killed_by}"
    failures = [test.message for test in run.tests if test.status is Status.FAILED]
    output = "\n".join([*failures[:1], run.output]).strip() or run.report
    errors = (line.strip() for line in output.split("\n") if _CAUSE.search(line[:500]))
    first = (
        next(errors, None) or last_line(output.encode(errors="replace")) or "the command writes no report to $REPORT"
    )
    return shorten(f"{first[:300]}\n{output}")


def _candidates(project: Project, after: TestRun) -> list[ExpectedTest]:
    """The reported tests, except those that only the reference's own source files have, which no answer gets."""
    created = [path for path in project.reference if project.text(path) is None]
    sources = {
        path: text if path in created else inline_tests.removed(path, text) for path, text in project.reference.items()
    }
    tests = own_tests.without_reference_tests(replace(project, reference=sources), after.tests)
    new_modules = {_rust_module(path) for path in created if path.endswith(".rs")}
    names = (test.name for test in tests if test.name and new_modules.isdisjoint(test.name.split("::")[:-1]))
    unique = list(dict.fromkeys(names))
    return expected_from(unique, after.tests) if unique else []


def _rust_module(path: str) -> str:
    file = PurePosixPath(path)
    return file.parent.name if file.stem == "mod" else file.stem


def _with_status(status: Status, expected: Sequence[ExpectedTest], run: TestRun) -> frozenset[str]:
    """The names of the tests with this status, as a verdict would count them."""
    if run.execution.killed_by is not None:
        return frozenset()
    return frozenset(test.name for test in results_of(expected, run.tests) if test.status is status)
