"""Turns one commit or merged branch into a task, or says why it is rejected. `build` calls the three steps in order.

`TaskMaker.draft` rejects what it can without running anything, `screen` runs the tests, and `record` stores the task.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence, Set
from dataclasses import dataclass, replace
from functools import partial

from halo_forge.advice import say
from halo_forge.answers.extract import Refusal
from halo_forge.data.from_repo.commits import messages
from halo_forge.data.from_repo.commits.candidates import is_split
from halo_forge.data.from_repo.commits.change import Change, Edit, is_documentation, language_of, text_of
from halo_forge.data.from_repo.commits.fairness.describing import Describer, can_be_described
from halo_forge.data.from_repo.commits.fairness.disclosure import disclosure_for, with_visible_tests
from halo_forge.data.from_repo.commits.fairness.mocks import mocking_tests
from halo_forge.data.from_repo.commits.head_run import WorkingRunner
from halo_forge.data.from_repo.commits.log import Log, LogEntry
from halo_forge.data.from_repo.commits.nearby import nearby_test_files
from halo_forge.data.from_repo.commits.packages.installing import Installer
from halo_forge.data.from_repo.commits.packages.missing_requirements import (
    lacks_a_package,
    may_need_other_packages,
    with_changed_package,
)
from halo_forge.data.from_repo.commits.reworking import reworking_commits
from halo_forge.data.from_repo.commits.roles import is_generated, roles_of
from halo_forge.data.from_repo.commits.runner_choice import RunnerChooser
from halo_forge.data.from_repo.commits.runners.suites import CommandSet
from halo_forge.data.from_repo.commits.screening import CommitScreening, TaskTests
from halo_forge.data.from_repo.commits.trees import CommitFiles, TreeReader
from halo_forge.data.from_repo.request import SetRequest
from halo_forge.data.from_repo.screening import LeftOut, Reason
from halo_forge.data.from_repo.secrets import with_dummies
from halo_forge.errors import quote
from halo_forge.problems.projects.commits import CommitRecord, differing_paths
from halo_forge.problems.projects.objects import Objects
from halo_forge.tasks.commit.installed_packages import commit_of
from halo_forge.tasks.dependencies.store import DependencyError
from halo_forge.tasks.project.applying import apply_patch
from halo_forge.tasks.project.verifier import project_of
from halo_forge.types import JSONObject, Problem
from halo_forge.types.project import Tree

_MAX_FILES, _MAX_NEW_LINES = 50, 300  # limits on the source change; no message describes a larger one well enough
_ID_DIGITS = 10
_VERSION_MANIFEST = re.compile(r"(?:^|/)(?:pom\.xml|Cargo\.(?:toml|lock))$")  # Go's equivalent is handled in link.sh


@dataclass(frozen=True, slots=True)
class Draft:
    """A commit that may become a task, before its tests have run. `command_sets` are alternative ways to test it."""

    entry: LogEntry
    change: Change
    message: str
    patch: bytes
    command_sets: Sequence[CommandSet]
    runner: WorkingRunner
    packages: str | None = None  # see `Commit.packages`


@dataclass(frozen=True, slots=True)
class ScreenedCommit:
    """A commit with tests that fail before it and pass after it."""

    draft: Draft
    problem: Problem
    tests: TaskTests


def id_of(entry: LogEntry) -> str:
    """The id of a commit's task. It omits the repository's name, which may differ between clones."""
    return entry.hash[:_ID_DIGITS]


@dataclass(frozen=True, slots=True)
class TaskMaker:
    """Turns a commit into the record of a problem. Only `screen` may be called from several threads."""

    log: Log
    trees: TreeReader
    request: SetRequest
    chooser: RunnerChooser
    head: Tree
    objects: Objects
    describer: Describer | None
    installer: Installer | None

    def draft(self, entry: LogEntry) -> Draft | LeftOut:
        """The commit's change, or why it cannot become a task if that is clear without running it."""

        def left_out(reason: Reason, detail: str = "") -> LeftOut:
            return LeftOut(id=id_of(entry), reason=reason, detail=detail)

        if len(entry.parents) != 1 and entry.hash not in self.log.branches:
            return left_out(Reason.MERGE if entry.parents else Reason.ROOT)
        if is_split(self.log, entry):
            return left_out(Reason.MERGE, "its commits stand alone, and are tried one by one")
        paths = self.log.changed_paths([entry])[entry.hash]
        if all(map(is_documentation, paths)):
            return left_out(Reason.NO_SOURCE)
        before, committed = self.trees.of(entry.parents[0]), self.trees.of(entry.hash)
        if not before.tree.files:  # the directory is new
            return left_out(Reason.ROOT)
        change = self._change(before, committed, paths)
        for is_from_a_tool in (lambda edit: is_generated(edit.path, committed.own), Edit.is_renumbered):
            if _is_too_large(change) and (generated := {edit.path for edit in filter(is_from_a_tool, change.source)}):
                # The generated files stay as they were, so a test that needs their new content is not used.
                paths = [path for path in paths if path not in generated]
                change = self._change(before, committed, paths)
        if not change.source or not change.tests:
            return left_out(Reason.NO_TESTS if change.source else Reason.NO_SOURCE)
        if not any(edit.changes_behaviour() for edit in change.source):
            return left_out(Reason.NO_BEHAVIOUR)
        if _is_too_large(change):
            return left_out(Reason.TOO_LARGE)
        if (merge := self.log.merges.get(entry.hash)) and entry in reworking_commits(self.log, merge):
            return left_out(Reason.IN_A_BRANCH, f"another commit of {id_of(merge)} changes the same lines")

        branch_messages = list(map(self.log.message, self.log.branches.get(entry.hash, ())))
        message = messages.commit_description(self.log.message(entry), branch_messages, change)
        if self.describer is not None and not can_be_described(change, message):
            return left_out(Reason.TOO_LARGE, "the change and its tests are too long to describe")
        needs_message = self.describer is None and not self.request.spec.show_tests
        if needs_message and messages.says_too_little(message):
            return left_out(Reason.SHORT_MESSAGE)
        if needs_message and messages.is_chore(message):
            return left_out(Reason.CHORE)
        runner = self.chooser.of(change, committed.own) if self._is_selected(change) else None
        if runner is None or not (command_sets := _command_sets(runner, change, committed.own)):
            return left_out(Reason.OTHER_TESTS, f"it changes {quote(change.tests[0].path)}")
        if self.request.spec.show_tests:
            change = change.with_inline_tests()
        secrets = {secret for files in (before, committed) for path in paths for secret in files.secrets.get(path, ())}
        patch = with_dummies(self._patch(entry, change), secrets)  # git's diff has the real ones
        return Draft(entry, change, message, patch, command_sets, runner)

    def screen(self, draft: Draft) -> ScreenedCommit | LeftOut:
        """Run the tests of a commit, and write its prompt."""
        screened = self._screen(draft)
        if isinstance(screened, LeftOut) and lacks_a_package(screened.detail):
            # The commit pins versions that are no longer installed. Retry with the manifests of HEAD.
            files_after = draft.change.after.files
            common = [path for path in self.head.files if _VERSION_MANIFEST.search(path) and path in files_after]
            if manifests := [path for path in common if files_after[path] != self.head.files[path]]:
                return self._screen(replace(draft, change=draft.change.with_manifests_of(self.head, manifests)))
        if isinstance(screened, LeftOut) and may_need_other_packages(screened):
            return self._screen_with_own_packages(draft, screened)
        return screened

    def _screen_with_own_packages(self, draft: Draft, failure: LeftOut) -> ScreenedCommit | LeftOut:
        factory, tree = draft.runner.factory, draft.change.after
        failure = with_changed_package(failure, tree, self.head, factory.suites.runner.directory)
        if self.installer is None:
            return failure
        try:
            packages = self.installer.install(factory, tree, draft.entry)
        except DependencyError as error:
            return failure.model_copy(update={"detail": say(f"{failure.detail}\n[[--install]]: ", error)})
        screened = self._screen(replace(draft, packages=packages))
        return screened.model_copy(update={"had_own_packages": True}) if isinstance(screened, LeftOut) else screened

    def _screen(self, draft: Draft) -> ScreenedCommit | LeftOut:
        change, name, factory = draft.change, id_of(draft.entry), draft.runner.factory
        language = factory.language(edit.path for edit in change.source)
        start = change.tested if self.request.spec.show_tests else change.before
        options = []
        for commands in draft.command_sets:
            project = factory.of(start, change.tested, change.after, commands, change.roles, draft.packages)
            options.append((commands, Problem(name, "", language, project=project)))
        _, first_problem = options[0]
        patch = draft.patch.decode(errors="surrogateescape")
        if isinstance(patched := apply_patch(factory.judge.context, project_of(first_problem), patch), Refusal):
            return LeftOut(id=name, reason=Reason.NO_PATCH, detail=patched.detail)
        factory.prepare(first_problem)

        screening, tests = _reliable_tests(draft, options)
        if isinstance(tests, LeftOut):
            return tests
        message: str | LeftOut = draft.message
        if self.describer is not None:
            message = self.describer.describe(name, change, draft.message, sorted(tests.to_fix))
        if isinstance(message, LeftOut):
            return message
        disclose = with_visible_tests if self.request.spec.show_tests else disclosure_for
        disclosure = disclose(change, message, screening.commands.usage)

        # Run the other tests last. But if a helper changed, any test may be unfair, so run them before that check.
        drop_unfair = partial(screening.fair_tests, disclosure=disclosure)
        steps: list[Callable[[TaskTests], TaskTests | LeftOut]] = [drop_unfair, screening.with_all_tests]
        if not change.changes_only_test_files:
            steps = [screening.with_all_tests, drop_unfair]
        if not self.request.spec.show_tests:
            steps = [partial(_drop_mocking_tests, draft, message), *steps]
        for step in steps:
            if isinstance(tests := step(tests), LeftOut):
                return tests
        return ScreenedCommit(draft, replace(screening.problem, prompt=disclosure.prompt), tests)

    def record(self, screened: ScreenedCommit, flaky: Set[str]) -> JSONObject | LeftOut:
        """Store the task's trees, and return its JSON record. Tests named in `flaky` are dropped from the task."""
        problem, tests = screened.problem, screened.tests.without_flaky(flaky)
        entry, change = screened.draft.entry, screened.draft.change
        if not tests.to_fix:
            return LeftOut(id=problem.id, reason=Reason.FLAKY_TESTS, flaky_tests=sorted(tests.flaky))
        project = project_of(problem)
        commit = CommitRecord(
            repository=re.sub(r"[^\w.-]", "-", self.request.root.name) or "repository",
            commit=entry.hash,
            order=entry.order,
            date=str(entry.day),
            origin=self.log.key,
            before=self.objects.add_tree(change.before),
            tested=self.objects.add_tree(change.tested),
            after=self.objects.add_tree(change.after),
            patch=self.objects.add(screened.draft.patch),
            build=project.build,
            test=project.test,
            ecosystems=list(commit_of(project).ecosystems),
            roots=list(commit_of(project).roots),
            tests_to_fix=sorted(tests.to_fix),
            tests_to_keep=sorted(tests.to_keep),
            dropped_tests={"flaky": sorted(tests.flaky), "unfair": sorted(tests.unfair)},
            sources=list(change.roles.sources),
            supplied=list(change.roles.supplied),
            variables=list(commit_of(project).variables),
            packages=screened.draft.packages,
            databases=list(commit_of(project).databases),
            shows_tests=self.request.spec.show_tests,
            described_by=None if self.describer is None else self.describer.name,
        )
        return {
            "id": problem.id,
            "date": commit.date,
            "language": problem.language.value,
            "time_limit": problem.limits.cpu_s,
            "prompt": problem.prompt,
            "repo_commit": commit.model_dump(exclude_defaults=True),
        }

    def _change(self, before: CommitFiles, committed: CommitFiles, paths: Sequence[str]) -> Change:
        submodules = sorted({*before.submodules, *committed.submodules})
        merged_tree = Tree({**before.own.files, **committed.own.files})
        build_dirs = [directory for factory in self.chooser.factories for directory in factory.suites.build_directories]
        roles = roles_of(merged_tree, set(paths), (*submodules, *build_dirs, *self.request.kept))
        # A submodule update is not the agent's work: the task supplies the new version.
        prefixes = tuple(f"{directory}/" for directory in submodules)
        submodule_paths = [path for path in differing_paths(before.tree, committed.tree) if path.startswith(prefixes)]
        start = self.chooser.factories[0].with_generated(before.tree)
        return Change.of(start, committed.tree, [*paths, *submodule_paths], roles)

    def _is_selected(self, change: Change) -> bool:
        """Whether ``--tests`` allows one of the changed tests, if any of them is code."""
        with_code = [edit.path for edit in change.tests if language_of(edit.path)]
        return not with_code or any(map(self.chooser.factories[0].suites.is_selected, with_code))

    def _patch(self, entry: LogEntry, change: Change) -> bytes:
        """The patch from `tested` to `after`. git's diff does not apply to files that have got their inline tests."""
        paths = differing_paths(change.tested, change.after)
        with_inline_tests = [path for path in paths if change.tested.files.get(path) != change.before.files.get(path)]
        edits = (Edit(path, text_of(change.tested, path), text_of(change.after, path)) for path in with_inline_tests)
        inline_patch = "".join(edit.patch() for edit in edits).encode(errors="surrogateescape")
        return self.log.patch(entry, [path for path in paths if path not in with_inline_tests]) + inline_patch


def _is_too_large(change: Change) -> bool:
    return len(change.source) > _MAX_FILES or sum(len(edit.added_lines()) for edit in change.source) > _MAX_NEW_LINES


def _command_sets(runner: WorkingRunner, change: Change, own: Tree) -> list[CommandSet]:
    factory, suites = runner.factory, runner.factory.suites
    changed = [edit.path for edit in (*change.tests, *change.source)]
    nearby = []
    for test_files in () if runner.runs_all_tests else suites.grouped(own, own.files.keys() & change.after.files):
        nearby += nearby_test_files(change, test_files, runner.passing)
    return suites.command_sets(own, changed, factory.roots(change.after), change.tests, nearby)


def _reliable_tests(
    draft: Draft, options: Sequence[tuple[CommandSet, Problem]]
) -> tuple[CommitScreening, TaskTests | LeftOut]:
    """Screen a commit. If that is faster, first try running only its changed test files."""
    commands, _ = options[0]
    if len(options) == 1 and commands.changed_tests is not None and not commands.is_slow_to_start:
        for command in filter(None, (commands.quick_tests, commands.changed_tests)):
            screening = CommitScreening(draft.runner, draft.change, options, first_command=command)
            if screening.runs_cleanly:
                break
        tests = screening.reliable_tests()
        # If helpers or data changed, the test that the commit fixes may be in an unchanged file, so run all tests.
        if not isinstance(tests, LeftOut) or draft.change.changes_only_test_files:
            return screening, tests
    screening = CommitScreening(draft.runner, draft.change, options)
    return screening, screening.reliable_tests()


def _drop_mocking_tests(draft: Draft, description: str, tests: TaskTests) -> TaskTests | LeftOut:
    mocking = mocking_tests(draft.change, tests.to_fix | tests.to_keep, description)
    if tests.to_fix <= mocking.keys():
        test = min(tests.to_fix)
        detail = say(
            f"{test[:300]} passes only with its call of {quote(mocking[test])}; [[--show-tests]] keeps the commit"
        )
        return LeftOut(id=id_of(draft.entry), reason=Reason.MOCKS, detail=detail)
    return tests.without_unfair(mocking.keys())
