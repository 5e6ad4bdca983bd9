"""Chooses the test runner for each commit, in a repository that may have several, such as pytest and jest.

The first time that a runner is needed, it is tried on HEAD to see whether it works.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence

from halo_forge.data.from_repo.commits.change import Change, language_of
from halo_forge.data.from_repo.commits.head_run import WorkingRunner, run_head_tests
from halo_forge.data.from_repo.commits.projects import ProjectFactory
from halo_forge.data.from_repo.commits.runners.known import Runner
from halo_forge.data.from_repo.commits.runners.recognition import not_run_note
from halo_forge.data.from_repo.commits.trees import CommitFiles
from halo_forge.errors import UserError
from halo_forge.types.events import Listener, Note
from halo_forge.types.languages import Language
from halo_forge.types.project import Tree

_TESTED_AS = {Language.TYPESCRIPT: Language.JAVASCRIPT, Language.C: Language.CPP}  # languages that share a runner


class RunnerChooser:
    """Chooses among the test runners of one repository. It is not thread-safe."""

    def __init__(
        self, factories: Sequence[ProjectFactory], unusable: Sequence[Runner], head: CommitFiles, listener: Listener
    ) -> None:
        self.factories = factories  # one per runner that may work; the runner with the most test files comes first
        self._unusable = unusable
        self._head = head
        self._listener = listener
        self._untried = list(factories)
        self._working: dict[ProjectFactory, WorkingRunner] = {}
        self._errors: dict[ProjectFactory, UserError] = {}

    def start(self, changed_tests: Sequence[Sequence[str]]) -> WorkingRunner:
        """Find a runner that works at HEAD, or raise `UserError`.

        `changed_tests` has each commit's test files, newest first. The newest commit's runner is tried first.
        """
        by_commit = (self._with_most_tests(self._head.own, paths) for paths in changed_tests)
        first = next(filter(None, by_commit), self.factories[0])
        for factory in sorted(self.factories, key=lambda other: other is not first):  # `first`, then the others
            self._try_on_head(factory)
            if factory in self._working:
                for other in self.factories:
                    self._warn_if_failed(other)
                return self._working[factory]
        raise self._errors[self.factories[0]]

    def of(self, change: Change, tree: Tree) -> WorkingRunner | None:
        """The runner for a change, given the commit's `tree`; ``None`` if the runner of its tests does not work."""
        if (factory := self._choose(change, tree)) is None:
            return None
        if factory in self._untried:
            self._try_on_head(factory)
            self._warn_if_failed(factory)
        return self._working.get(factory)

    def note_untried(self) -> None:
        """Tell the user about the runners that no commit has needed."""
        for factory in self._untried:
            note = not_run_note(factory.suites.runner, self._head.own, "no commit has needed them so far")
            self._listener(Note(f"note: {note}"))

    def _choose(self, change: Change, tree: Tree) -> ProjectFactory | None:
        tests = [edit.path for edit in change.tests]
        if (factory := self._with_most_tests(tree, tests)) is not None:
            return factory
        if any(re.search(runner.test_files, path) for runner in self._unusable for path in tests):
            return None
        # Only helpers or data have changed, so the source shows which tests may read them.
        languages = Counter(filter(None, (language_of(edit.path) for edit in change.source)))
        by_language = {factory.suites.runner.language: factory for factory in self.factories}
        by_frequency = (by_language.get(_TESTED_AS.get(language, language)) for language, _ in languages.most_common())
        return next(filter(None, by_frequency), self.factories[0])

    def _with_most_tests(self, tree: Tree, paths: Sequence[str]) -> ProjectFactory | None:
        counts = [sum(map(len, factory.suites.grouped(tree, paths))) for factory in self.factories]
        return self.factories[counts.index(max(counts))] if any(counts) else None

    def _try_on_head(self, factory: ProjectFactory) -> None:
        self._untried.remove(factory)
        try:
            self._working[factory] = run_head_tests(factory, self._head, self._listener)
        except UserError as error:
            self._errors[factory] = error

    def _warn_if_failed(self, factory: ProjectFactory) -> None:
        if (error := self._errors.get(factory)) is not None:
            self._listener(Note.warning(not_run_note(factory.suites.runner, self._head.own, error)))
