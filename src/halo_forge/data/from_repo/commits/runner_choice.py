"""Gives each commit the runner of its own tests. A runner is first tried on the newest commit, when it is needed."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

from halo_forge.data.from_repo.commits.change import Change, language_of
from halo_forge.data.from_repo.commits.head_run import HeadTestRun, try_newest
from halo_forge.data.from_repo.commits.projects import Projects
from halo_forge.data.from_repo.commits.recognition import not_run_note
from halo_forge.data.from_repo.commits.runners import Runner
from halo_forge.data.from_repo.commits.trees import CommitFiles
from halo_forge.errors import UserError
from halo_forge.types.events import Listener, Note
from halo_forge.types.languages import Language
from halo_forge.types.project import Tree

_TESTED_AS = {Language.TYPESCRIPT: Language.JAVASCRIPT, Language.C: Language.CPP}


class Tester(NamedTuple):
    """A runner that works here, and what it has shown at the newest commit."""

    projects: Projects
    newest: HeadTestRun


class Testers:
    """The runners of one repository, for a single thread.

    Attributes:
        projects: those of each runner that may work, the one with the most test files first.
    """

    def __init__(
        self, projects: Sequence[Projects], unusable: Sequence[Runner], head: CommitFiles, listener: Listener
    ) -> None:
        self.projects = projects
        self._unusable = unusable
        self._head = head
        self._listener = listener
        self._tried: dict[str, Tester | UserError] = {}

    def start(self, changed_tests: Sequence[Sequence[str]]) -> Tester:
        """Find a runner that works, beginning with that of the newest of some commits, given by their test files.

        Raises:
            UserError: none works.
        """
        owners = (self._with_most(self._head.own, paths) for paths in changed_tests)
        first = next(filter(None, owners), self.projects[0])
        for projects in sorted(self.projects, key=lambda one: one is not first):
            if isinstance(tester := self._try(projects), Tester):
                for other in self.projects:
                    self._note_failure(other)
                return tester
        error = self._tried[self.projects[0].suites.runner.name]
        assert isinstance(error, UserError)
        raise error

    def of(self, change: Change, tree: Tree) -> Tester | None:
        """The runner for a change whose own files are `tree`; ``None`` if that of its tests can't be run."""
        if (projects := self._choose(change, tree)) is None:
            return None
        is_new = projects.suites.runner.name not in self._tried
        tester = self._try(projects)
        if is_new:
            self._note_failure(projects)
        return tester if isinstance(tester, Tester) else None

    def note_untried(self) -> None:
        """Name the suites that no commit has needed."""
        for runner in (one.suites.runner for one in self.projects if one.suites.runner.name not in self._tried):
            self._listener(Note(f"note: {not_run_note(runner, self._head.own, 'no commit has needed them so far')}"))

    def _choose(self, change: Change, tree: Tree) -> Projects | None:
        tests = [edit.path for edit in change.tests]
        if (projects := self._with_most(tree, tests)) is not None:
            return projects
        if any(re.search(runner.test_files, path) for runner in self._unusable for path in tests):
            return None
        # Only helpers or data have changed, so the source shows which tests may read them.
        languages = Counter(filter(None, (language_of(edit.path) for edit in change.source)))
        by_language = {one.suites.runner.language: one for one in self.projects}
        found = (by_language.get(_TESTED_AS.get(language, language)) for language, _ in languages.most_common())
        return next(filter(None, found), self.projects[0])

    def _with_most(self, tree: Tree, paths: Sequence[str]) -> Projects | None:
        counts = [projects.suites.count_own(tree, paths) for projects in self.projects]
        return self.projects[counts.index(max(counts))] if any(counts) else None

    def _try(self, projects: Projects) -> Tester | UserError:
        name = projects.suites.runner.name
        if name not in self._tried:
            try:
                self._tried[name] = Tester(projects, try_newest(projects, self._head, self._listener))
            except UserError as error:
                self._tried[name] = error
        return self._tried[name]

    def _note_failure(self, projects: Projects) -> None:
        runner = projects.suites.runner
        if isinstance(error := self._tried.get(runner.name), UserError):
            self._listener(Note(f"warning: {not_run_note(runner, self._head.own, error)}"))
