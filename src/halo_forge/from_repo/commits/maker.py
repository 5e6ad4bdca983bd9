"""Turns one commit or merged branch into the record of a problem, or says why it makes none."""

from __future__ import annotations

import re
from collections.abc import Sequence, Set
from dataclasses import dataclass, replace

from halo_forge.answers.extract import Refusal
from halo_forge.errors import quote
from halo_forge.from_repo.commits import messages
from halo_forge.from_repo.commits.change import Change, Edit, is_documentation, language_of, text_of
from halo_forge.from_repo.commits.describing import Describer, can_be_described
from halo_forge.from_repo.commits.knowledge import knowledge_of, with_visible_tests
from halo_forge.from_repo.commits.log import Entry, Log
from halo_forge.from_repo.commits.newest import Newest
from halo_forge.from_repo.commits.projects import Projects
from halo_forge.from_repo.commits.roles import roles_of
from halo_forge.from_repo.commits.screening import Screening, Tests
from halo_forge.from_repo.commits.suites import Commands
from halo_forge.from_repo.commits.trees import CommitFiles, Trees
from halo_forge.from_repo.screening import LeftOut, Reason
from halo_forge.problems.projects.commits import CommitRecord, differing
from halo_forge.problems.projects.objects import Objects
from halo_forge.project import Tree
from halo_forge.tasks.commit.surroundings import commit_of
from halo_forge.tasks.project.applying import apply_patch
from halo_forge.tasks.project.verifier import project_of
from halo_forge.types import JSONObject, Problem

_MAX_FILES, _MAX_NEW_LINES = 50, 300  # of a change to the source; no message describes more in enough detail
_ID_DIGITS = 10


@dataclass(frozen=True, slots=True)
class Draft:
    """A commit that may become a task, before its tests have run. `ways` are the commands that may test it."""

    entry: Entry
    change: Change
    message: str
    patch: bytes
    ways: Sequence[Commands]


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
    projects: Projects
    newest: Newest
    objects: Objects
    describer: Describer | None

    @property
    def _shows_tests(self) -> bool:
        return self.projects.request.spec.show_tests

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
        if len(change.source) > _MAX_FILES or new_lines > _MAX_NEW_LINES:
            return left_out(Reason.TOO_LARGE)

        of_branch = list(map(self.log.message, self.log.branches.get(entry.hash, ())))
        message = messages.told_about(self.log.message(entry), of_branch, change.before, change.after)
        if self.describer is not None and not can_be_described(change, message):
            return left_out(Reason.TOO_LARGE, "the change and its tests are too long to describe")
        needs_message = self.describer is None and not self._shows_tests
        if needs_message and messages.says_too_little(message):
            return left_out(Reason.SHORT_MESSAGE)
        if needs_message and messages.denies_a_change(message):
            return left_out(Reason.CHORE)
        if not (ways := self._ways(change, committed.own)):
            return left_out(Reason.OTHER_TESTS, f"it changes {quote(change.tests[0].path)}")
        if self._shows_tests:
            change = change.with_inline_tests()
        return Draft(entry, change, message, self._patch(entry, change), ways)

    def screen(self, draft: Draft) -> Screened | LeftOut:
        """Run the tests of a commit, and write its prompt."""
        change, name, projects = draft.change, id_of(draft.entry), self.projects
        language = projects.language(edit.path for edit in change.source)
        start = change.tested if self._shows_tests else change.before
        ways = [
            (
                way,
                Problem(name, "", language, project=projects.of(start, change.tested, change.after, way, change.roles)),
            )
            for way in draft.ways
        ]
        patch = draft.patch.decode(errors="surrogateescape")
        if isinstance(patched := apply_patch(projects.judge.context, project_of(ways[0][1]), patch), Refusal):
            return LeftOut(id=name, reason=Reason.NO_PATCH, detail=patched.detail)
        projects.prepare(ways[0][1])

        screening = Screening(projects.verifier, change, ways, self.newest)
        tests = screening.reliable_tests()
        if isinstance(tests, LeftOut):
            return tests
        message: str | LeftOut = draft.message
        if self.describer is not None:
            message = self.describer.describe(name, change, draft.message, sorted(tests.to_fix))
        if isinstance(message, LeftOut):
            return message
        tell = with_visible_tests if self._shows_tests else knowledge_of
        knowledge = tell(change, message, screening.commands.usage)
        tests = screening.fair_tests(tests, knowledge)
        problem = replace(screening.problem, prompt=knowledge.prompt)
        return tests if isinstance(tests, LeftOut) else Screened(draft, problem, tests)

    def record(self, screened: Screened, flaky: Set[str]) -> JSONObject | LeftOut:
        """Store the trees of a task, and return its record. The tests `flaky` are dropped from it."""
        problem, tests = screened.problem, screened.tests.without_flaky(flaky)
        entry, change = screened.draft.entry, screened.draft.change
        if not tests.to_fix:
            return LeftOut(id=problem.id, reason=Reason.FLAKY_TESTS, flaky_tests=sorted(tests.flaky))
        project = project_of(problem)
        commit = CommitRecord(
            repository=re.sub(r"[^\w.-]", "-", self.projects.request.root.name) or "repository",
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
        roles = roles_of(both, set(paths), (*submodules, *self.projects.suites.build_directories))
        # Another version of a submodule is a dependency that the task supplies.
        foreign = tuple(f"{directory}/" for directory in submodules)
        of_submodules = [path for path in differing(before.tree, committed.tree) if path.startswith(foreign)]
        return Change.of(self.projects.with_generated(before.tree), committed.tree, [*paths, *of_submodules], roles)

    def _ways(self, change: Change, own: Tree) -> list[Commands]:
        """The ways to test a change; none if its tests are in no suite, or if ``--tests`` leaves them out."""
        suites, tests = self.projects.suites, [edit.path for edit in change.tests]
        with_code = [path for path in tests if language_of(path)]
        if with_code and not any(map(suites.is_selected, with_code)):
            return []
        changed = [*tests, *(edit.path for edit in change.source)]
        roots = self.projects.roots(change.after)
        return suites.ways(own, changed, roots, suites.test_files(tests), self.newest.commands.directories)

    def _patch(self, entry: Entry, change: Change) -> bytes:
        """The patch from the tree `tested` to the tree `after`."""
        paths = differing(change.tested, change.after)
        with_tests = [path for path in paths if change.tested.files.get(path) != change.before.files.get(path)]
        edits = (Edit(path, text_of(change.tested, path), text_of(change.after, path)) for path in with_tests)
        own = "".join(edit.patch() for edit in edits).encode(errors="surrogateescape")
        return self.log.patch(entry, [path for path in paths if path not in with_tests]) + own
