"""For ``data check``: checks that a stored task from a commit is fair by the current rules. Nothing is run here.

The task may have been made under fewer rules.
"""

from __future__ import annotations

from collections.abc import Iterator

from halo_forge.data.from_repo.commits.change import Change, is_source, language_of, with_texts
from halo_forge.data.from_repo.commits.fairness.disclosure import DECLARATIONS_INTRO
from halo_forge.data.from_repo.commits.fairness.mocks import mocking_tests
from halo_forge.data.from_repo.commits.fairness.quoting import QuoteFinder
from halo_forge.data.from_repo.commits.roles import roles_of
from halo_forge.errors import quote
from halo_forge.problems.projects.commits import SHOWS_TESTS, differing_paths
from halo_forge.types import Problem
from halo_forge.types.project import Project, Tree


def why_unfair(problem: Problem) -> Iterator[str]:
    """Yield each current rule that a task from a commit breaks. Yields nothing for other kinds of problem."""
    if not isinstance(project := problem.work, Project) or project.commit is None:
        return
    change = _rebuilt_change(project)
    description = problem.prompt.partition(DECLARATIONS_INTRO)[0]
    if not problem.metadata.get(SHOWS_TESTS):
        mocking = mocking_tests(change, project.expected_tests, description)
        if mocking:
            test, call = min(mocking.items())
            yield f"a test mocks a call of {quote(call)} that the change introduces: {test[:300]}"
    if (line := QuoteFinder(change).first_in(description)) is not None:
        yield f"the prompt quotes the change: {line}"
    hidden_data = [path for path in project.hidden or () if path in change.after.files and not language_of(path)]
    current_roles = roles_of(change.after, {*hidden_data, *project.reference}) if hidden_data else change.roles
    if shipped := [path for path in hidden_data if is_source(path, current_roles)]:
        yield f"the project ships {quote(min(shipped))}, but an answer's change to it is not kept"
    if change.source and not any(edit.changes_behaviour() for edit in change.source):
        yield "it changes only comments or versions"


def _rebuilt_change(project: Project) -> Change:
    assert project.commit is not None
    tested, hidden = project.tree.files, set(project.hidden or ())
    before = {path: content for path, content in tested.items() if path not in hidden}
    before.update(project.commit.earlier_tests.files)
    after = with_texts(Tree(tested), project.reference, project.commit.deleted)
    return Change.of(Tree(before), after, differing_paths(Tree(before), after), project.commit.roles)
