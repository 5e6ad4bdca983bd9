"""Turns one commit or merged branch into the record of a problem, or says why it makes none."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence, Set
from dataclasses import dataclass, replace
from functools import partial

from halo_forge.answers.extract import Refusal
from halo_forge.data.from_repo.commits import messages
from halo_forge.data.from_repo.commits.change import Change, Edit, is_documentation, language_of, text_of
from halo_forge.data.from_repo.commits.describing import Describer, can_be_described
from halo_forge.data.from_repo.commits.disclosure import knowledge_of, with_visible_tests
from halo_forge.data.from_repo.commits.log import Entry, Log
from halo_forge.data.from_repo.commits.missing_requirements import lacks_a_package
from halo_forge.data.from_repo.commits.mocks import mocking_tests
from halo_forge.data.from_repo.commits.projects import Projects
from halo_forge.data.from_repo.commits.roles import roles_of
from halo_forge.data.from_repo.commits.runner_choice import Tester, Testers
from halo_forge.data.from_repo.commits.screening import Screening, Tests
from halo_forge.data.from_repo.commits.suites import Commands
from halo_forge.data.from_repo.commits.trees import CommitFiles, Trees
from halo_forge.data.from_repo.request import SetRequest
from halo_forge.data.from_repo.screening import LeftOut, Reason
from halo_forge.errors import quote
from halo_forge.problems.projects.commits import CommitRecord, differing
from halo_forge.problems.projects.objects import Objects
from halo_forge.tasks.commit.installed_packages import commit_of
from halo_forge.tasks.project.applying import apply_patch
from halo_forge.tasks.project.verifier import project_of
from halo_forge.types import JSONObject, Problem
from halo_forge.types.project import Tree

_MAX_FILES, _MAX_NEW_LINES = 50, 300  # of a change to the source; no message describes more in enough detail
_ID_DIGITS = 10
_NAMES_VERSIONS = re.compile(r"(?:^|/)(?:pom\.xml|Cargo\.(?:toml|lock))$")  # for Go, see link.sh


@dataclass(frozen=True, slots=True)
class Draft:
    """A commit that may become a task, before its tests have run. `ways` are the commands that may test it."""

    entry: Entry
    change: Change
    message: str
    patch: bytes
    ways: Sequence[Commands]
    tester: Tester


@dataclass(frozen=True, slots=True)
class Screened:
    """A commit with tests that fail before it and pass after it."""

    draft: Draft
    problem: Problem
    tests: Tests


def id_of(entry: Entry) -> str:
    """The id of a commit's task. It lacks the repository's name, which a clone may change."""
    return entry.hash[:_ID_DIGITS]


@dataclass(frozen=True, slots=True)
class TaskMaker:
    """Turns a commit into the record of a problem. Only `screen` may be called from several threads."""

    log: Log
    trees: Trees
    request: SetRequest
    testers: Testers
    head: Tree
    objects: Objects
    describer: Describer | None

    @property
    def _shows_tests(self) -> bool:
        return self.request.spec.show_tests

    def draft(self, entry: Entry) -> Draft | LeftOut:
        """The commit's change, or why it cannot become a task if that is clear without running it."""

        def left_out(reason: Reason, detail: str = "") -> LeftOut:
            return LeftOut(id=id_of(entry), reason=reason, detail=detail)

        if len(entry.parents) != 1 and entry.hash not in self.log.branches:
            return left_out(Reason.MERGE if entry.parents else Reason.ROOT)
        paths = self.log.changed_paths(entry)
        if all(map(is_documentation, paths)):
            return left_out(Reason.NO_SOURCE)
        before, committed = self.trees.of(entry.parents[0]), self.trees.of(entry.hash)
        if not before.tree.files:  # the directory is new
            return left_out(Reason.ROOT)
        change = self._change(before, committed, paths)
        new_lines = sum(len(edit.added_lines()) for edit in change.source)
        if not change.source or not change.tests:
            return left_out(Reason.NO_TESTS if change.source else Reason.NO_SOURCE)
        if not any(edit.changes_behaviour() for edit in change.source):
            return left_out(Reason.NO_BEHAVIOUR)
        if len(change.source) > _MAX_FILES or new_lines > _MAX_NEW_LINES:
            return left_out(Reason.TOO_LARGE)

        of_branch = list(map(self.log.message, self.log.branches.get(entry.hash, ())))
        message = messages.told_about(self.log.message(entry), of_branch, change)
        if self.describer is not None and not can_be_described(change, message):
            return left_out(Reason.TOO_LARGE, "the change and its tests are too long to describe")
        needs_message = self.describer is None and not self._shows_tests
        if needs_message and (messages.says_too_little(message) or messages.leaves_it_to_an_issue(message)):
            return left_out(Reason.SHORT_MESSAGE)
        if needs_message and messages.denies_a_change(message):
            return left_out(Reason.CHORE)
        tester = self.testers.of(change, committed.own) if self._is_selected(change) else None
        if tester is None or not (ways := _ways(tester.projects, change, committed.own)):
            return left_out(Reason.OTHER_TESTS, f"it changes {quote(change.tests[0].path)}")
        if self._shows_tests:
            change = change.with_inline_tests()
        return Draft(entry, change, message, self._patch(entry, change), ways, tester)

    def screen(self, draft: Draft) -> Screened | LeftOut:
        """Run the tests of a commit, and write its prompt."""
        screened = self._screen(draft)
        if isinstance(screened, LeftOut) and lacks_a_package(screened.detail):
            # The commit names versions that the user no longer has. What is installed is what the newest one names.
            after = draft.change.after.files
            named = [path for path in self.head.files if _NAMES_VERSIONS.search(path) and path in after]
            if manifests := [path for path in named if after[path] != self.head.files[path]]:
                return self._screen(replace(draft, change=draft.change.with_manifests_of(self.head, manifests)))
        return screened

    def _screen(self, draft: Draft) -> Screened | LeftOut:
        change, name, projects = draft.change, id_of(draft.entry), draft.tester.projects
        language = projects.language(edit.path for edit in change.source)
        trees = change.tested if self._shows_tests else change.before, change.tested, change.after
        ways = [
            (way, Problem(name, "", language, project=projects.of(*trees, way, change.roles))) for way in draft.ways
        ]
        patch = draft.patch.decode(errors="surrogateescape")
        if isinstance(patched := apply_patch(projects.judge.context, project_of(ways[0][1]), patch), Refusal):
            return LeftOut(id=name, reason=Reason.NO_PATCH, detail=patched.detail)
        projects.prepare(ways[0][1])

        screening, tests = _reliable_tests(draft, ways)
        if isinstance(tests, LeftOut):
            return tests
        message: str | LeftOut = draft.message
        if self.describer is not None:
            message = self.describer.describe(name, change, draft.message, sorted(tests.to_fix))
        if isinstance(message, LeftOut):
            return message
        tell = with_visible_tests if self._shows_tests else knowledge_of
        knowledge = tell(change, message, screening.commands.usage)

        # The whole suite comes last, unless a changed helper can make any of its tests unfair.
        steps: list[Callable[[Tests], Tests | LeftOut]] = [partial(screening.fair_tests, knowledge=knowledge)]
        steps.insert(1 if change.changes_only_test_files else 0, screening.with_all_tests)
        if not self._shows_tests:
            steps.insert(0, partial(_without_mocks, draft, message))
        for step in steps:
            if isinstance(tests := step(tests), LeftOut):
                return tests
        return Screened(draft, replace(screening.problem, prompt=knowledge.prompt), tests)

    def record(self, screened: Screened, flaky: Set[str]) -> JSONObject | LeftOut:
        """Store the trees of a task, and return its record. The tests `flaky` are dropped from it."""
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
            shows_tests=self._shows_tests,
            described_by=None if self.describer is None else self.describer.name,
        )
        return {
            "id": problem.id,
            "date": commit.date,
            "language": problem.language.value,
            "time_limit": tests.limit_s,
            "prompt": problem.prompt,
            "repo_commit": commit.model_dump(exclude_defaults=True),
        }

    def _change(self, before: CommitFiles, committed: CommitFiles, paths: Sequence[str]) -> Change:
        submodules = sorted({*before.submodules, *committed.submodules})
        both = Tree({**before.own.files, **committed.own.files})
        built = [directory for projects in self.testers.projects for directory in projects.suites.build_directories]
        roles = roles_of(both, set(paths), (*submodules, *built, *self.request.kept))
        # Another version of a submodule is a dependency that the task supplies.
        foreign = tuple(f"{directory}/" for directory in submodules)
        of_submodules = [path for path in differing(before.tree, committed.tree) if path.startswith(foreign)]
        start = self.testers.projects[0].with_generated(before.tree)
        return Change.of(start, committed.tree, [*paths, *of_submodules], roles)

    def _is_selected(self, change: Change) -> bool:
        """Whether ``--tests`` allows one of the changed tests, if any of them is code."""
        with_code = [edit.path for edit in change.tests if language_of(edit.path)]
        return not with_code or any(map(self.testers.projects[0].suites.is_selected, with_code))

    def _patch(self, entry: Entry, change: Change) -> bytes:
        """The patch from the tree `tested` to the tree `after`."""
        paths = differing(change.tested, change.after)
        with_tests = [path for path in paths if change.tested.files.get(path) != change.before.files.get(path)]
        edits = (Edit(path, text_of(change.tested, path), text_of(change.after, path)) for path in with_tests)
        own = "".join(edit.patch() for edit in edits).encode(errors="surrogateescape")
        return self.log.patch(entry, [path for path in paths if path not in with_tests]) + own


def _ways(projects: Projects, change: Change, own: Tree) -> list[Commands]:
    """The ways to test a change; none if its tests are in no suite."""
    changed = [edit.path for edit in (*change.tests, *change.source)]
    return projects.suites.ways(own, changed, projects.roots(change.after), change.tests)


def _reliable_tests(draft: Draft, ways: Sequence[tuple[Commands, Problem]]) -> tuple[Screening, Tests | LeftOut]:
    """Screen a commit, at first only with its changed test files if that is quicker."""
    projects, newest = draft.tester
    if len(ways) == 1 and ways[0][0].changed_tests is not None and not ways[0][0].is_slow_to_start:
        screening = Screening(projects, draft.change, ways, newest, is_narrow=True)
        tests = screening.reliable_tests()
        # With changed helpers or data, a test of another file may be the one that fails before.
        if not isinstance(tests, LeftOut) or draft.change.changes_only_test_files:
            return screening, tests
    screening = Screening(projects, draft.change, ways, newest)
    return screening, screening.reliable_tests()


def _without_mocks(draft: Draft, description: str, tests: Tests) -> Tests | LeftOut:
    mocking = mocking_tests(draft.change, tests.to_fix | tests.to_keep, description)
    if tests.to_fix <= mocking.keys():
        test = min(tests.to_fix)
        detail = f"{test[:300]} passes only with its call of {quote(mocking[test])}; --show-tests keeps the commit"
        return LeftOut(id=id_of(draft.entry), reason=Reason.MOCKS, detail=detail)
    return tests.without_unfair(mocking.keys())
