"""Runs a commit's tests before and after its change, to choose those that can judge an answer fairly.

The tests run once on each side, and those that decide the task are repeated. If starting the runner is cheap, that is
done with the changed test files alone, and the whole suite runs only for a commit that becomes a task.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Iterable, Sequence, Set
from dataclasses import dataclass, replace
from pathlib import PurePosixPath

from halo_forge.data.from_repo.commits.change import Change, is_source, language_of
from halo_forge.data.from_repo.commits.disclosure import Disclosure
from halo_forge.data.from_repo.commits.head_run import HeadTestRun
from halo_forge.data.from_repo.commits.projects import ProjectFactory
from halo_forge.data.from_repo.commits.roles import is_build_file
from halo_forge.data.from_repo.commits.runners import changed_tests
from halo_forge.data.from_repo.commits.suites import CommandSet
from halo_forge.data.from_repo.commits.trials import RepeatedRun, best_run, run_repeated
from halo_forge.data.from_repo.screening import LeftOut, Reason
from halo_forge.errors import quote
from halo_forge.tasks.commit import inline_tests
from halo_forge.tasks.project import own_tests
from halo_forge.tasks.project.applying import Patched
from halo_forge.tasks.project.command import TestRun
from halo_forge.tasks.project.expected import ExpectedTest, expected_from, results_of, undated
from halo_forge.tasks.project.reports import Status
from halo_forge.tasks.project.verifier import project_of
from halo_forge.types import LimitOverrides, Problem
from halo_forge.types.project import Project
from halo_forge.verifiers.base import shorten

_REPEATS, _REPEATS_BEFORE = 3, 2  # a test that passes by chance would fail right answers
_TIME_FACTOR, _TIME_STEP_S = 5, 60  # a task's limit is this multiple of the reference's time, rounded up to a step
_MAX_TIME_S = 3600
_BUILD_STEP = re.compile(r"build|make|install|setup\.py|meson|\.sh\b")  # in the command of --test


@dataclass(frozen=True, slots=True)
class TaskTests:
    """The names of the tests that pass after a commit, and the task's time limit.

    `to_fix` fail before the commit, and `to_keep` pass before it too. `unfair` and `flaky` tests are dropped.
    """

    to_fix: frozenset[str]
    to_keep: frozenset[str]
    unfair: frozenset[str]
    flaky: frozenset[str]
    limit_s: float

    def without_unfair(self, names: Set[str]) -> TaskTests:
        """These tests without those that a right answer may fail."""
        unfair = self.unfair | ((self.to_fix | self.to_keep) & names)
        return replace(self, to_fix=self.to_fix - unfair, to_keep=self.to_keep - unfair, unfair=unfair)

    def without_flaky(self, names: Set[str]) -> TaskTests:
        """These tests without those that have been flaky, here or at another commit."""
        flaky = self.flaky | ((self.to_fix | self.to_keep) & names)
        return replace(self, to_fix=self.to_fix - flaky, to_keep=self.to_keep - flaky, flaky=flaky)


class CommitScreening:
    """Runs the tests of one commit, and sorts them into those to fix, to keep and to drop.

    Attributes:
        commands: of the alternative commands, those with which the most tests pass after the change.
        problem: the task with these commands and its time limit.
    """

    def __init__(
        self,
        factory: ProjectFactory,
        change: Change,
        options: Sequence[tuple[CommandSet, Problem]],
        head_run: HeadTestRun,
        *,
        changed_files_only: bool = False,
    ) -> None:
        """Run the tests after the change. With `changed_files_only`, the others wait until `with_all_tests`."""
        self._factory, self._change, self._head_run = factory, change, head_run
        self._verifier = factory.quick_verifier
        # First come the commands that are like those which worked at HEAD: with a build, or without one.
        ordered = sorted(options, key=lambda option: (option[0].build is None) != (head_run.commands.build is None))
        first_commands, first_problem = ordered[0]
        self._repeat_command = first_commands.changed_tests
        self._whole_suite = first_problem if changed_files_only else None
        self._repeats_in_one_sandbox = any(commands.is_slow_to_start for commands, _ in ordered)
        test_command = self._repeat_command if changed_files_only else None
        problems = [(_with_test(problem, test_command), self._repeat_command) for _, problem in ordered]
        repeats = _REPEATS if self._repeats_in_one_sandbox else 0
        best, results = best_run(self._verifier.run_reference, problems, repeats, head_run.failing)
        self.commands = ordered[best][0]
        self._failed_before = frozenset[str]()
        self._set_baseline(problems[best][0], results[best])

    def _set_baseline(self, problem: Problem, after: RepeatedRun) -> None:
        self._after = after
        self._expected = _usable_tests(project_of(problem), after.first)
        self._passing = frozenset[str]() if after.is_truncated else self._with_status(Status.PASSED, after.first)
        steps = max(1, math.ceil(_TIME_FACTOR * (after.cpu_s + self._factory.reused_build_s) / _TIME_STEP_S))
        self._limit_s = float(min(_MAX_TIME_S, _TIME_STEP_S * steps))
        self.problem = replace(problem, limits=LimitOverrides(self._limit_s))

    def reliable_tests(self) -> TaskTests | LeftOut:
        """The tests that pass after the change and fail without it, or why the commit has none."""
        if not self._passing:
            return self._left_out(Reason.TESTS_DO_NOT_RUN, self._after.why_no_test_passes())
        repeats = _REPEATS_BEFORE if self._repeats_in_one_sandbox else 0
        before = run_repeated(self._run_untouched, self.problem, self._repeat_command, repeats)
        to_keep = self._passed(before.first)
        self._failed_before = self._with_status(Status.FAILED, before.first)
        if to_keep == self._passing:
            return self._why_no_test_fails()
        tests = TaskTests(self._passing - to_keep, to_keep, frozenset(), frozenset(), self._limit_s)
        if not self._repeats_in_one_sandbox:
            before = self._with_repeats(before, tests)
        tests = tests.without_flaky(self._flaky(before, tests) | (self._head_run.failing & tests.to_keep))
        if not tests.to_fix:
            return LeftOut(id=self.problem.id, reason=Reason.FLAKY_TESTS, flaky_tests=sorted(tests.flaky))
        return self._why_a_copy_is_tested(tests.to_fix) or tests

    def _with_repeats(self, before: RepeatedRun, tests: TaskTests) -> RepeatedRun:
        """Repeat the tests to fix, and the others that the commit changes. Returns `before` with its repetitions."""
        changed = changed_tests(self._change.tests)
        edited = {test for test in tests.to_keep if any(own_tests.is_defined_as(test, name) for name in changed)}
        deciding = tests.to_fix | edited
        by_name = self.commands.by_name or (lambda names: None)
        selecting = by_name(deciding)
        repeats = self._repeated(self._verifier.run_reference, selecting or self._repeat_command, _REPEATS)
        if selecting is not None and not any(tests.to_fix & self._passed(run) for run in repeats):
            # They may need the other tests of their files.
            selecting, repeats = None, self._repeated(self._verifier.run_reference, self._repeat_command, _REPEATS)
        self._after, self._repeat_command = replace(self._after, repeats=repeats), selecting or self._repeat_command
        if not (ran := deciding & (self._failed_before | tests.to_keep)):  # a test that can't be loaded is not flaky
            return before
        command = (selecting and by_name(ran)) or self._repeat_command
        return replace(before, repeats=self._repeated(self._run_untouched, command, _REPEATS_BEFORE))

    def _repeated(self, run: Callable[[Problem], TestRun], command: str | None, times: int) -> list[TestRun]:
        result = run_repeated(run, _with_test(self.problem, command), None, times - 1)
        return [result.first, *result.repeats]

    def with_all_tests(self, tests: TaskTests) -> TaskTests | LeftOut:
        """The tests with all others that pass after the change, if only the changed files have been run so far."""
        if self._whole_suite is None:
            return tests
        narrow, known = self._after, self._passing
        whole = run_repeated(self._verifier.run_reference, self._whole_suite, None, 0)
        tests = _with_names_of(tests, narrow.first, whole.first)
        self._set_baseline(self._whole_suite, replace(whole, repeats=narrow.repeats))
        if not self._passing:
            return self._left_out(Reason.TESTS_DO_NOT_RUN, whole.why_no_test_passes())
        if tests.to_fix.isdisjoint(self._passing):
            return self._left_out(Reason.OTHER_TESTS, f"{min(tests.to_fix)[:300]} does not pass in the whole suite")
        others = self._passing - known - tests.to_fix - tests.flaky - tests.unfair
        to_fix, to_keep = tests.to_fix & self._passing, (tests.to_keep & self._passing) | others
        all_tests = replace(tests, to_fix=to_fix, to_keep=to_keep, limit_s=self._limit_s)
        return all_tests.without_flaky(self._head_run.failing & others)

    def fair_tests(self, tests: TaskTests, disclosure: Disclosure) -> TaskTests | LeftOut:
        """The tests without those that need what the agent cannot know, or why too few are left."""
        if not disclosure.variant:
            return tests
        is_local = self._change.changes_only_test_files
        problem, scope = self._with_fewest_tests(tests.to_fix) if is_local else (self.problem, self._passing)
        run = self._verifier.run_reference(problem, disclosure.variant)
        fair = tests.without_unfair(scope - self._passed(run))
        left_out = self._left_out(Reason.UNKNOWABLE, shorten(", ".join(map(quote, disclosure.unknown))))
        if not fair.to_fix:
            return left_out
        # If a missing name keeps a test file from loading, its old tests count as failing. A mere stub would fix them.
        if fair != tests and fair.to_fix.isdisjoint(self._failed_before):
            untouched = replace(project_of(self.problem), tree=self._change.before, reference={})
            if fair.to_fix <= self._passed(self._run_untouched(replace(self.problem, project=untouched))):
                return left_out
        return fair

    def _flaky(self, before: RepeatedRun, tests: TaskTests) -> frozenset[str]:
        """The tests whose result varies. If the repetitions have missed some that matter, all tests are repeated."""
        flaky = self._missing_at_times(self._after.repeats) | (self._missing_at_times(before.repeats) & tests.to_keep)
        for run in self._after.repeats:
            flaky |= self._with_status(Status.FAILED, run) | self._with_status(Status.SKIPPED, run)
        for run in before.repeats:
            flaky |= (tests.to_fix & self._passed(run)) | (tests.to_keep & self._with_status(Status.FAILED, run))
        if not (tests.to_fix - self._head_run.passing) <= self._ran_in(self._after.repeats):
            for _ in range(_REPEATS):
                flaky |= self._passing - self._passed(self._verifier.run_reference(self.problem))
        if not (tests.to_fix & self._failed_before) <= self._ran_in(before.repeats):
            for _ in range(_REPEATS_BEFORE):
                flaky |= tests.to_keep ^ self._passed(self._run_untouched(self.problem))
        return flaky

    def _missing_at_times(self, runs: Sequence[TestRun]) -> frozenset[str]:
        """The tests that one repetition has and another lacks, for example because it crashed or hung."""
        ran = [self._ran_in([run]) for run in runs]
        return frozenset.union(*ran) - frozenset.intersection(*ran) if ran else frozenset()

    def _why_no_test_fails(self) -> LeftOut:
        changed = [edit.path for edit in self._change.source]
        if self._passed(self._run_without(self.problem, deleted=changed)) == self._passing:
            return self._left_out(Reason.CODE_NOT_TESTED, f"the same tests pass without {quote(changed[0])}")
        if failing := self._after.names(Status.FAILED) - self._head_run.failing:
            return self._left_out(Reason.NO_TEST_FAILS, f"{quote(min(failing))} fails after it")
        return self._left_out(Reason.NO_TEST_FAILS)

    def _why_a_copy_is_tested(self, to_fix: frozenset[str]) -> LeftOut | None:
        """Whether an answer could pass by making the tests fall back to an installed or compiled copy."""
        project = project_of(self.problem)
        editable = [path for path in project.paths() if is_source(path, self._change.roles)]
        build_files = list(filter(is_build_file, editable))
        code = [path for path in editable if language_of(path) and path not in build_files]
        problem, scope = self._with_fewest_tests(to_fix)
        to_fix &= scope
        if code and to_fix <= self._passed(self._run_without(problem, deleted=code)):
            return self._left_out(Reason.COPY_IS_TESTED, "they pass if the source files are deleted")
        is_built = project.build is not None or _BUILD_STEP.search(project.test) is not None
        if build_files and is_built and to_fix <= self._passed(self._run_without(problem, emptied=build_files)):
            return self._left_out(Reason.COPY_IS_TESTED, f"they pass if {quote(build_files[0])} is emptied")
        return None

    def _with_fewest_tests(self, needed: Set[str]) -> tuple[Problem, frozenset[str]]:
        """The problem, limited to the repeated tests if they include the `needed` ones, and the tests that it runs."""
        repeated = self._ran_in(self._after.repeats)
        has_needed = not needed.isdisjoint(repeated) and needed & self._failed_before <= repeated
        if self._repeat_command is None or not has_needed:
            return self.problem, self._passing
        return _with_test(self.problem, self._repeat_command), repeated

    def _run_untouched(self, problem: Problem) -> TestRun:
        return self._verifier.run_tests(problem, {})

    def _run_without(self, problem: Problem, deleted: Iterable[str] = (), emptied: Iterable[str] = ()) -> TestRun:
        gone = frozenset(deleted)
        files = dict.fromkeys((*gone, *emptied), "")
        return self._factory.verifier.run_tests(problem, files, Patched(files, gone))  # an earlier build would pass

    def _ran_in(self, runs: Sequence[TestRun]) -> frozenset[str]:
        """The tests that each of these runs has; none if there is no run."""
        if not runs or any(run.execution.killed_by is not None for run in runs):
            return frozenset()
        return self._passing.difference(*(self._with_status(Status.MISSING, run) for run in runs))

    def _passed(self, run: TestRun) -> frozenset[str]:
        return self._passing & self._with_status(Status.PASSED, run)

    def _with_status(self, status: Status, run: TestRun) -> frozenset[str]:
        """The names of the tests with this status, as a verdict would count them."""
        if run.execution.killed_by is not None:
            return frozenset()
        results = results_of(self._expected, _renamed(run, self._after.first).tests)
        return frozenset(test.name for test in results if test.status is status)

    def _left_out(self, reason: Reason, detail: str = "") -> LeftOut:
        return LeftOut(id=self.problem.id, reason=reason, detail=detail)


def _with_test(problem: Problem, command: str | None) -> Problem:
    """The problem with another command for its tests, if there is one."""
    return problem if command is None else replace(problem, project=replace(project_of(problem), test=command))


def _with_names_of(tests: TaskTests, earlier: TestRun, later: TestRun) -> TaskTests:
    """Rename `tests` from their names in the `earlier` run to those in the `later` one. A name may contain the time."""
    names = {old.name: new.name for old, new in zip(earlier.tests, _renamed(earlier, later).tests, strict=True)}
    groups = (tests.to_fix, tests.to_keep, tests.unfair, tests.flaky)
    to_fix, to_keep, unfair, flaky = (frozenset(names.get(name, name) for name in group) for group in groups)
    return TaskTests(to_fix, to_keep, unfair, flaky, tests.limit_s)


def _renamed(run: TestRun, first: TestRun) -> TestRun:
    """A copy of `run` in which each test whose name contains the time has its name from the `first` run."""
    names, current = {test.name for test in first.tests}, {test.name for test in run.tests}
    if current <= names:
        return run
    earlier: dict[str, list[str]] = {}
    for name in dict.fromkeys(test.name for test in first.tests if test.name not in current):
        earlier.setdefault(undated(name), []).append(name)
    tests = []
    for test in run.tests:
        same_undated = [] if test.name in names else earlier.get(undated(test.name), [])
        tests.append(replace(test, name=same_undated.pop(0)) if same_undated else test)
    return replace(run, tests=tests)


def _usable_tests(project: Project, after: TestRun) -> list[ExpectedTest]:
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
