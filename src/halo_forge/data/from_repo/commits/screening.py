"""Runs a commit's tests before and after its change, to choose those that can judge an answer fairly.

`maker` creates a `CommitScreening`, calls `reliable_tests`, and passes the result to `fair_tests` and `with_all_tests`.
The tests run once before and once after the change. The deciding ones are then repeated, to detect flaky tests. If the
runner starts quickly, only the changed test files run at first, and the others only if the commit becomes a task.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence, Set
from dataclasses import dataclass, replace
from pathlib import PurePosixPath

from halo_forge.data.from_repo.commits.change import Change, is_source, language_of
from halo_forge.data.from_repo.commits.fairness.disclosure import Disclosure
from halo_forge.data.from_repo.commits.head_run import WorkingRunner
from halo_forge.data.from_repo.commits.roles import is_build_file
from halo_forge.data.from_repo.commits.runners.known import changed_tests
from halo_forge.data.from_repo.commits.runners.suites import BUILD_STEP, CommandSet
from halo_forge.data.from_repo.commits.trials import RepeatedRun, best_run, run_repeated
from halo_forge.data.from_repo.screening import LeftOut, Reason
from halo_forge.errors import quote
from halo_forge.tasks.project import inline_tests, own_tests
from halo_forge.tasks.project.applying import Patched
from halo_forge.tasks.project.command import TestRun
from halo_forge.tasks.project.expected import ExpectedTest, expected_from, results_of, without_dates
from halo_forge.tasks.project.verifier import project_of
from halo_forge.types import LimitOverrides, Problem
from halo_forge.types.project import Project
from halo_forge.verifiers.base import shorten
from halo_forge.verifiers.frameworks.reports import Status

_REPEATS_AFTER, _REPEATS_BEFORE = 3, 2  # repetitions after and before the change; a flaky test would fail right answers
_TIME_FACTOR, _TIME_STEP_S = 5, 60  # a task's limit is this multiple of the reference's time, rounded up to a step
_MAX_TIME_S = 3600


@dataclass(frozen=True, slots=True)
class TaskTests:
    """The names of the tests that pass after a commit.

    `to_fix` fail before the commit, and `to_keep` pass before it too. `unfair` and `flaky` tests are dropped.
    """

    to_fix: frozenset[str]
    to_keep: frozenset[str]
    unfair: frozenset[str] = frozenset()
    flaky: frozenset[str] = frozenset()

    def without_unfair(self, names: Set[str]) -> TaskTests:
        unfair = self.unfair | ((self.to_fix | self.to_keep) & names)
        return replace(self, to_fix=self.to_fix - unfair, to_keep=self.to_keep - unfair, unfair=unfair)

    def without_flaky(self, names: Set[str]) -> TaskTests:
        """Move `names`, which were flaky at this or another commit, to `flaky`."""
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
        runner: WorkingRunner,
        change: Change,
        options: Sequence[tuple[CommandSet, Problem]],
        *,
        first_command: str | None = None,
    ) -> None:
        """Run the tests after the change. Those that `first_command` leaves out wait until `with_all_tests`."""
        self._runner, self._change = runner, change
        self._verifier = runner.factory.quick_verifier
        # Try first the commands that build, or do not build, like the ones that worked at HEAD.
        ordered = sorted(options, key=lambda option: (option[0].build is None) != (runner.commands.build is None))
        first_commands, first_problem = ordered[0]
        self._repeat_command = first_command or first_commands.changed_tests
        self._whole_suite = first_problem if first_command else None
        self._is_quick = first_command is not None and first_command == first_commands.quick_tests
        self._repeats_in_one_sandbox = any(commands.is_slow_to_start for commands, _ in ordered)
        problems = [_with_test_command(problem, first_command) for _, problem in ordered]
        repeats = _REPEATS_AFTER if self._repeats_in_one_sandbox else 0
        best, results = best_run(self._verifier.run_reference, problems, self._repeat_command, repeats, runner.failing)
        self.commands = ordered[best][0]
        self._failed_before = frozenset[str]()
        self._was_stopped_before = False  # whether a limit ended the tests before the change
        self._set_baseline(problems[best], results[best])

    def _set_baseline(self, problem: Problem, after: RepeatedRun) -> None:
        self._after = after  # the run after the change; `_passing` has the tests that pass in it
        self._expected = _usable_tests(project_of(problem), after.first)
        self._passing = frozenset[str]() if after.is_truncated else self._names_with_status(Status.PASSED, after.first)
        steps = max(1, math.ceil(_TIME_FACTOR * (after.cpu_s + self._runner.factory.reused_build_s) / _TIME_STEP_S))
        limit_s = float(min(_MAX_TIME_S, _TIME_STEP_S * steps))
        self.problem = replace(problem, limits=LimitOverrides(limit_s))

    @property
    def runs_cleanly(self) -> bool:
        """Whether tests pass after the change, and none fails, apart from those that fail at HEAD."""
        return bool(self._passing) and self._after.names(Status.FAILED) <= self._runner.failing

    def reliable_tests(self) -> TaskTests | LeftOut:
        """The tests that pass after the change and fail without it, or why the commit has none."""
        if not self._passing:
            return self._left_out(Reason.TESTS_DO_NOT_RUN, self._after.why_no_test_passes())
        repeats = _REPEATS_BEFORE if self._repeats_in_one_sandbox else 0
        before = run_repeated(self._run_before_change, self.problem, self._repeat_command, repeats)
        to_keep = self._passed(before.first)
        self._failed_before = self._names_with_status(Status.FAILED, before.first)
        self._was_stopped_before = before.first.execution.killed_by is not None
        if to_keep == self._passing:
            return self._why_no_test_fails()
        tests = TaskTests(self._passing - to_keep, to_keep)
        if not self._repeats_in_one_sandbox:
            before = self._with_repeats(before, tests)
        tests = tests.without_flaky(self._find_flaky(before, tests) | (self._runner.failing & tests.to_keep))
        if not tests.to_fix:
            return LeftOut(id=self.problem.id, reason=Reason.FLAKY_TESTS, flaky_tests=sorted(tests.flaky))
        return self._check_for_tested_copy(tests.to_fix) or tests

    def _with_repeats(self, before: RepeatedRun, tests: TaskTests) -> RepeatedRun:
        """Rerun the tests to fix and the tests that the commit edits. Returns `before` with its repetitions added."""
        changed = changed_tests(self._change.tests)
        edited = {test for test in tests.to_keep if any(own_tests.is_defined_as(test, name) for name in changed)}
        deciding = tests.to_fix | edited
        named_command = self.commands.by_name(deciding, self._is_quick)
        repeats = self._run_times(self._verifier.run_reference, named_command or self._repeat_command, _REPEATS_AFTER)
        if named_command is not None and not any(tests.to_fix & self._passed(run) for run in repeats):
            # No test to fix passes when selected by name. They may depend on their neighbours, so run the whole files.
            named_command = None
            repeats = self._run_times(self._verifier.run_reference, self._repeat_command, _REPEATS_AFTER)
        self._after = replace(self._after, repeats=repeats)
        self._repeat_command = named_command or self._repeat_command
        # Repeat only the tests that ran before the change. A test that failed to load then cannot be flaky.
        if not (ran_before := deciding & (self._failed_before | tests.to_keep)):
            return before
        command = (named_command and self.commands.by_name(ran_before, self._is_quick)) or self._repeat_command
        return replace(before, repeats=self._run_times(self._run_before_change, command, _REPEATS_BEFORE))

    def _run_times(self, run: Callable[[Problem], TestRun], command: str | None, times: int) -> list[TestRun]:
        result = run_repeated(run, _with_test_command(self.problem, command), rerun=None, repeats=times - 1)
        return [result.first, *result.repeats]

    def with_all_tests(self, tests: TaskTests) -> TaskTests | LeftOut:
        """If only the changed tests have run so far, run the task's own command, and keep its passing tests too."""
        if self._whole_suite is None:
            return tests
        changed_files_run, known_passing, first_limits = self._after, self._passing, self.problem.limits
        whole_run = run_repeated(self._verifier.run_reference, self._whole_suite, rerun=None, repeats=0)
        tests = _rename_tests(tests, changed_files_run.first, whole_run.first)
        self._set_baseline(self._whole_suite, replace(whole_run, repeats=changed_files_run.repeats))
        if not self._passing:
            return self._left_out(Reason.TESTS_DO_NOT_RUN, whole_run.why_no_test_passes())
        if tests.to_fix.isdisjoint(self._passing):
            return self._left_out(Reason.OTHER_TESTS, f"{min(tests.to_fix)[:300]} does not pass beside the others")
        # The other tests may have raised the task's limit so far that the old code is merely slow, and passes.
        has_more_time = self._was_stopped_before and self.problem.limits != first_limits
        if has_more_time and tests.to_fix & self._passing <= self._passed(self._run_before_change(self.problem)):
            return self._left_out(Reason.NO_TEST_FAILS)

        new_passing = self._passing - known_passing - tests.to_fix - tests.flaky - tests.unfair
        to_fix, to_keep = tests.to_fix & self._passing, (tests.to_keep & self._passing) | new_passing
        all_tests = replace(tests, to_fix=to_fix, to_keep=to_keep)
        return all_tests.without_flaky(self._runner.failing & new_passing)

    def fair_tests(self, tests: TaskTests, disclosure: Disclosure) -> TaskTests | LeftOut:
        """Drop the tests that fail on a variant of the change, as they need something that the agent cannot know."""
        can_narrow = self._change.changes_only_test_files
        problem, tests_run = self._with_fewest_tests(tests.to_fix) if can_narrow else (self.problem, self._passing)
        fair = tests
        if disclosure.variant:
            run = self._verifier.run_reference(problem, disclosure.variant)
            bystanders = set(filter(disclosure.is_bystander, self._names_with_status(Status.FAILED, run)))
            fair = fair.without_unfair(tests_run - self._passed(run) - bystanders)
        if disclosure.other_numbers and fair.to_fix:
            run = self._verifier.run_reference(problem, disclosure.other_numbers)
            if run.tests:  # otherwise the other numbers do not even compile
                fair = fair.without_unfair(tests_run - self._passed(run))

        left_out = self._left_out(Reason.UNKNOWABLE, shorten(", ".join(map(quote, disclosure.unknown))))
        if not fair.to_fix:
            return left_out
        # If a missing name stops a test file from loading, its old tests count as failing, and a stub would fix them.
        if fair != tests and fair.to_fix.isdisjoint(self._failed_before):  # tests were dropped; the rest did not load
            with_old_tests = replace(project_of(self.problem), tree=self._change.before, reference={})
            if fair.to_fix <= self._passed(self._run_before_change(replace(self.problem, project=with_old_tests))):
                return left_out
        return fair

    def _find_flaky(self, before: RepeatedRun, tests: TaskTests) -> frozenset[str]:
        """The tests whose result varies. If the repetitions missed a deciding test, the whole suite is repeated."""
        flaky = self._intermittent(self._after.repeats) | (self._intermittent(before.repeats) & tests.to_keep)
        if any(run.execution.killed_by is not None for run in self._after.repeats):  # they hang now and then
            flaky |= tests.to_fix
        for run in self._after.repeats:
            flaky |= self._names_with_status(Status.FAILED, run) | self._names_with_status(Status.SKIPPED, run)
        for run in before.repeats:
            flaky |= (tests.to_fix & self._passed(run)) | (tests.to_keep & self._names_with_status(Status.FAILED, run))
        if not (tests.to_fix - self._runner.passing) <= self._reported_by_all(self._after.repeats):
            for _ in range(_REPEATS_AFTER):
                flaky |= self._passing - self._passed(self._verifier.run_reference(self.problem))
        if not (tests.to_fix & self._failed_before) <= self._reported_by_all(before.repeats):
            for _ in range(_REPEATS_BEFORE):
                flaky |= tests.to_keep ^ self._passed(self._run_before_change(self.problem))  # changed results
        return flaky

    def _intermittent(self, runs: Sequence[TestRun]) -> frozenset[str]:
        """The tests that one repetition has and another lacks, for example because it crashed or hung."""
        reported = [self._reported_by_all([run]) for run in runs]
        return frozenset.union(*reported) - frozenset.intersection(*reported) if reported else frozenset()

    def _why_no_test_fails(self) -> LeftOut:
        if failing := self._after.names(Status.FAILED) - self._runner.failing:
            detail = f"{quote(min(failing))} fails after it\n{self._after.output()}"
            return self._left_out(Reason.NO_TEST_FAILS, shorten(detail))
        changed = [edit.path for edit in self._change.source]
        if self._passed(self._run_without(self.problem, deleted=changed)) == self._passing:
            return self._left_out(Reason.CODE_NOT_TESTED, f"the same tests pass without {quote(changed[0])}")
        return self._left_out(Reason.NO_TEST_FAILS)

    def _check_for_tested_copy(self, to_fix: frozenset[str]) -> LeftOut | None:
        """Reject the commit if its tests pass without the source, by falling back to an installed or compiled copy."""
        project = project_of(self.problem)
        editable = [path for path in project.paths() if is_source(path, self._change.roles)]
        build_files = list(filter(is_build_file, editable))
        code = [path for path in editable if language_of(path) and path not in build_files]
        problem, tests_run = self._with_fewest_tests(to_fix)
        to_fix &= tests_run
        if code and to_fix <= self._passed(self._run_without(problem, deleted=code)):
            return self._left_out(Reason.COPY_IS_TESTED, "they pass if the source files are deleted")
        is_built = project.build is not None or BUILD_STEP.search(project.test) is not None
        if build_files and is_built and to_fix <= self._passed(self._run_without(problem, emptied=build_files)):
            return self._left_out(Reason.COPY_IS_TESTED, f"they pass if {quote(build_files[0])} is emptied")
        return None

    def _with_fewest_tests(self, needed: Set[str]) -> tuple[Problem, frozenset[str]]:
        """The problem narrowed to the repeated tests, if those cover `needed`, and the tests that it runs."""
        repeated = self._reported_by_all(self._after.repeats)
        # Some needed test must have been repeated, and so must all of them that ran and failed before the change.
        has_needed = not needed.isdisjoint(repeated) and needed & self._failed_before <= repeated
        if self._repeat_command is None or not has_needed:
            return self.problem, self._passing
        return _with_test_command(self.problem, self._repeat_command), repeated

    def _run_before_change(self, problem: Problem) -> TestRun:
        return self._verifier.run_tests(problem, {})

    def _run_without(self, problem: Problem, deleted: Sequence[str] = (), emptied: Sequence[str] = ()) -> TestRun:
        files = dict.fromkeys((*deleted, *emptied), "")
        # Use the non-incremental verifier, because leftovers of an earlier build could make the tests pass.
        return self._runner.factory.verifier.run_tests(problem, files, Patched(files, frozenset(deleted)))

    def _reported_by_all(self, runs: Sequence[TestRun]) -> frozenset[str]:
        """The passing tests that every one of `runs` reports; empty if there is no run, or if one was killed."""
        if not runs or any(run.execution.killed_by is not None for run in runs):
            return frozenset()
        return self._passing.difference(*(self._names_with_status(Status.MISSING, run) for run in runs))

    def _passed(self, run: TestRun) -> frozenset[str]:
        return self._passing & self._names_with_status(Status.PASSED, run)

    def _names_with_status(self, status: Status, run: TestRun) -> frozenset[str]:
        """The names of the tests with this status, as a verdict would count them."""
        if run.execution.killed_by is not None:
            return frozenset()
        results = results_of(self._expected, _align_names(run, self._after.first).tests)
        return frozenset(test.name for test in results if test.status is status)

    def _left_out(self, reason: Reason, detail: str = "") -> LeftOut:
        return LeftOut(id=self.problem.id, reason=reason, detail=detail)


def _with_test_command(problem: Problem, command: str | None) -> Problem:
    return problem if command is None else replace(problem, project=replace(project_of(problem), test=command))


def _rename_tests(tests: TaskTests, earlier: TestRun, later: TestRun) -> TaskTests:
    """Rename `tests` from their names in the `earlier` run to those in the `later` one. A name may contain the time."""
    names = {old.name: new.name for old, new in zip(earlier.tests, _align_names(earlier, later).tests, strict=True)}
    groups = (tests.to_fix, tests.to_keep, tests.unfair, tests.flaky)
    to_fix, to_keep, unfair, flaky = (frozenset(names.get(name, name) for name in group) for group in groups)
    return TaskTests(to_fix, to_keep, unfair, flaky)


def _align_names(run: TestRun, first: TestRun) -> TestRun:
    """A copy of `run` in which test names that contain a timestamp are replaced by their names in the `first` run."""
    names, current = {test.name for test in first.tests}, {test.name for test in run.tests}
    if current <= names:
        return run
    old_names: dict[str, list[str]] = {}
    for name in dict.fromkeys(test.name for test in first.tests if test.name not in current):
        old_names.setdefault(without_dates(name), []).append(name)
    tests = []
    for test in run.tests:
        same_undated = [] if test.name in names else old_names.get(without_dates(test.name), [])
        tests.append(replace(test, name=same_undated.pop(0)) if same_undated else test)
    return replace(run, tests=tests)


def _usable_tests(project: Project, after: TestRun) -> list[ExpectedTest]:
    """The reported tests, except those defined inside the reference solution's source files, which an answer lacks."""
    created = [path for path in project.reference if project.text(path) is None]
    sources = {
        path: text if path in created else inline_tests.without_tests(path, text)
        for path, text in project.reference.items()
    }
    tests = own_tests.without_reference_tests(replace(project, reference=sources), after.tests)
    new_modules = {_rust_module(path) for path in created if path.endswith(".rs")}
    names = (test.name for test in tests if test.name and new_modules.isdisjoint(test.name.split("::")[:-1]))
    unique = list(dict.fromkeys(names))
    return expected_from(unique, after.tests) if unique else []


def _rust_module(path: str) -> str:
    file = PurePosixPath(path)
    return file.parent.name if file.stem == "mod" else file.stem
