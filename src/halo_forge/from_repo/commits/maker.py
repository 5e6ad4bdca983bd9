"""Turns one commit into the record of a problem, or says why it makes none."""

from __future__ import annotations

import re
import threading
from collections import Counter
from collections.abc import Iterable, Set
from dataclasses import dataclass

from halo_forge.answers.extract import Refusal
from halo_forge.dependencies.installed import ECOSYSTEMS
from halo_forge.errors import Cancelled, ToolchainError, UserError, pluralise
from halo_forge.events import Listener, Waiting
from halo_forge.from_repo.commits.change import Change, is_source, language_of, may_have_tests
from halo_forge.from_repo.commits.knowledge import denies_a_change, knowledge_of, says_too_little, without_trailers
from halo_forge.from_repo.commits.log import Entry, Log
from halo_forge.from_repo.commits.runners import Runner
from halo_forge.from_repo.commits.screening import SCREENING_LIMITS, Tests, screen, why_no_test_passes
from halo_forge.from_repo.files import import_roots
from halo_forge.from_repo.request import SetRequest
from halo_forge.from_repo.screening import LeftOut, Reason
from halo_forge.languages import Language
from halo_forge.problems.projects.commits import CommitRecord, commit_project
from halo_forge.problems.projects.objects import Objects
from halo_forge.project import Commit, Project, Tree
from halo_forge.tasks.commit.surroundings import commit_of
from halo_forge.tasks.commit.verifier import CommitVerifier
from halo_forge.tasks.opening import OpenJudge
from halo_forge.tasks.project.applying import apply_patch
from halo_forge.tasks.project.messages import missing_names
from halo_forge.tasks.project.reports import Status
from halo_forge.tasks.project.verifier import project_of
from halo_forge.types import JSONObject, Problem

_MAX_FILES, _MAX_NEW_LINES = 50, 300  # of a change to the source; no message describes more in enough detail
_GENERATED = "_version.py"
_ID_DIGITS = 10


@dataclass(frozen=True, slots=True)
class Draft:
    """A commit that may become a task, before its tests have run."""

    entry: Entry
    change: Change
    message: str
    patch: bytes


@dataclass(frozen=True, slots=True)
class Screened:
    """A commit with tests that fail before it and pass after it."""

    draft: Draft
    problem: Problem
    tests: Tests


@dataclass(frozen=True, slots=True)
class TaskMaker:
    """Turns a commit into the record of a problem. Only `screen` may be called from several threads."""

    request: SetRequest
    log: Log
    runner: Runner
    judge: OpenJudge
    verifier: CommitVerifier
    objects: Objects
    cancel: threading.Event

    def id_of(self, entry: Entry) -> str:
        # Without the repository's name, which a clone may change.
        return entry.hash[:_ID_DIGITS]

    def try_newest(self, newest: Tree, listener: Listener) -> str:
        """Compile the dependencies and run the newest tests. Returns a line about them.

        Raises:
            UserError: no test passes, so that no older commit is likely to work either.
        """
        tree = self._with_generated(newest)
        language = self._language(filter(is_source, tree.files))
        problem = Problem("HEAD", "", language, project=self._project(tree, tree, tree), limits=SCREENING_LIMITS)
        listener(Waiting("preparing the dependencies"))
        self._prepare(problem)
        listener(Waiting(f"running the tests with {self.runner.name}"))
        run = self.verifier.run_tests(problem, {})
        passed = sum(test.status is Status.PASSED for test in run.tests)
        if not passed or run.execution.killed_by is not None:
            cause = why_no_test_passes(run).partition("\n")[0]
            advice = "install the dependencies so that they pass without a network, or give another command with --test"
            own = {name for one in self.runner.ecosystems for name in ECOSYSTEMS[one].own_names(tree)}
            if not own.isdisjoint(missing_names(run.output)):
                advice = "the tests' tools need an installed copy of this project, which is hidden for having the fixes"
            raise UserError(f"no test of the newest commit passes in the sandbox: {cause}; {advice}")
        seconds = f"{run.execution.cpu_s:.1f} CPU seconds"
        return (
            f"{passed} of {pluralise(len(run.tests), 'test')} of the newest commit passed in the sandbox, in {seconds}"
        )

    def draft(self, entry: Entry) -> Draft | LeftOut:
        """The commit's change, or why it cannot become a task if that is clear without running it."""

        def left_out(reason: Reason) -> LeftOut:
            return LeftOut(id=self.id_of(entry), reason=reason)

        if len(entry.parents) != 1:
            return left_out(Reason.MERGE if entry.parents else Reason.ROOT)
        paths = self.log.changed_paths(entry)
        if not any(map(is_source, paths)):
            return left_out(Reason.NO_SOURCE)
        if not any(map(may_have_tests, paths)):
            return left_out(Reason.NO_TESTS)
        before = self.log.tree(entry.parents[0])
        if not before.files:  # the directory is new
            return left_out(Reason.ROOT)
        change = Change.of(self._with_generated(before), self.log.tree(entry.hash), paths)
        if not change.source or not change.tests:
            return left_out(Reason.NO_TESTS if change.source else Reason.NO_SOURCE)
        new_lines = sum(len(edit.added_lines()) for edit in change.source)
        if len(change.source) > _MAX_FILES or new_lines > _MAX_NEW_LINES:
            return left_out(Reason.TOO_LARGE)
        message = without_trailers(self.log.message(entry))
        if says_too_little(message):
            return left_out(Reason.SHORT_MESSAGE)
        if denies_a_change(message):
            return left_out(Reason.CHORE)
        reference = self._project(change.before, change.tested, change.after).reference
        return Draft(entry, change, message, self.log.patch(entry, list(reference)))

    def screen(self, draft: Draft) -> Screened | LeftOut:
        """Run the tests of a commit."""
        change, name = draft.change, self.id_of(draft.entry)
        project = self._project(change.before, change.tested, change.after)
        patched = apply_patch(self.judge.context, project, draft.patch.decode(errors="surrogateescape"))
        if isinstance(patched, Refusal):
            return LeftOut(id=name, reason=Reason.NO_PATCH, detail=patched.detail)
        knowledge = knowledge_of(change, draft.message, self.runner.usage(self.request.tests))
        problem = Problem(name, knowledge.prompt, self._language(edit.path for edit in change.source), project=project)
        self._prepare(problem)
        tests = screen(self.verifier, problem, change, knowledge)
        return tests if isinstance(tests, LeftOut) else Screened(draft, problem, tests)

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
            test=project.test,
            ecosystems=list(self.runner.ecosystems),
            roots=list(commit_of(project).roots),
            tests_to_fix=sorted(tests.to_fix),
            tests_to_keep=sorted(tests.to_keep),
            dropped_tests={"flaky": sorted(tests.flaky), "unfair": sorted(tests.unfair)},
        )
        return {
            "id": problem.id,
            "date": commit.date,
            "language": problem.language.value,
            "time_limit": tests.limit_s,
            "prompt": problem.prompt,
            "repo_commit": commit.model_dump(),
        }

    def _project(self, before: Tree, tested: Tree, after: Tree) -> Project:
        python = self.judge.context.python
        roots = () if python is None else import_roots(self.request.root, after, python)
        commit = Commit(self.log.key, self.runner.ecosystems, roots)
        return commit_project(before, tested, after, self.runner.test(self.request.tests, roots), commit)

    def _language(self, paths: Iterable[str]) -> Language:
        """The language of most of these files, if the runner can test it. A run needs the tools of this language."""
        counts = Counter(filter(None, map(language_of, paths)))
        language = counts.most_common(1)[0][0] if counts else self.runner.language
        is_typescript = self.runner.language is Language.JAVASCRIPT and language is Language.TYPESCRIPT
        return language if is_typescript or self.request.spec.test is not None else self.runner.language

    def _with_generated(self, tree: Tree) -> Tree:
        """The tree with the version files that installing a Python project has written into its packages."""
        packages = (path.removesuffix("__init__.py") for path in tree.files if path.endswith("/__init__.py"))
        missing = {package + _GENERATED for package in packages} - tree.files.keys() - self.request.history.tracked
        files = {path: self.request.root / path for path in sorted(missing)}
        generated = {
            path: file.read_bytes() for path, file in files.items() if file.is_file() and not file.is_symlink()
        }
        return Tree({**tree.files, **generated}, tree.executable)

    def _prepare(self, problem: Problem) -> None:
        """Test the tools of a problem's language, and compile its dependencies unless they are in the cache."""

        def stop_if_cancelled() -> None:
            if self.cancel.is_set():
                raise Cancelled("stopped")

        try:
            self.judge.prepare_once(problem.language)
        except ToolchainError as error:
            raise ToolchainError(str(error).partition(" or choose")[0]) from None
        for dependency in self.verifier.dependencies(problem):
            state = dependency.prepare(on_wait=stop_if_cancelled)
            if state.version is None:
                raise UserError(f"the dependencies of {self.request.typed} could not be compiled: {state.remark}")
