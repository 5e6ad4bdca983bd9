"""Refuses to train an agent in workspaces that contain the answers to held-out problems.

For example, the tree of a later commit contains the change that an earlier commit's task asks for.

Limits: between problems of different kinds or repositories, only an answer's exact text at the same path is found.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import chain, product

from halo_forge.advice import say
from halo_forge.errors import ProblemFileError, quote
from halo_forge.problems.checks.fingerprints import is_commit
from halo_forge.training.split import Split
from halo_forge.types import Problem
from halo_forge.types.project import Project


def reject_leaked_answers(split: Split, also_tested: Iterable[Sequence[Problem]] = ()) -> None:
    """Raise `ProblemFileError` if the workspace of a training problem shows the answer to a dev or test problem."""
    train = [problem for problem in split.train if problem.is_tree]
    for_test = say("train on another repository ([[--train-prompts]]), or on older commits")
    for_dev = say("give [[--dev-share 0]]")
    for held_out, advice in ((chain(split.test, *also_tested), for_test), (split.dev, for_dev)):
        for seen, unseen in product(train, held_out):
            if unseen.is_tree and _shows_answer(seen, unseen):
                leak = f"the workspace of {quote(seen.id)} to train on can show the answer to {quote(unseen.id)}"
                raise ProblemFileError(f"{leak}, which is held out; ", advice)


def _shows_answer(train: Problem, test: Problem) -> bool:
    if _share_repository(train, test):
        if not (is_commit(train) and is_commit(test)):
            return True  # nothing says which tree is older
        return int(train.metadata["commit_order"]) > int(test.metadata["commit_order"])
    workspace, project = train.project, test.project
    if workspace is None or project is None:
        return False
    if test.blank is not None:  # the answer is one function, which was masked in its file
        (path,) = project.editable
        return _comparable(test.blank.original) in _comparable(_shown_text(train, workspace, path) or "")
    deleted = () if project.commit is None else project.commit.deleted  # the reference has them as empty files
    written = {path: text for path, text in project.reference.items() if path not in deleted}
    changes = {path: text for path, text in written.items() if text != project.text(path)}
    return bool(changes) and all(_shown_text(train, workspace, path) == text for path, text in changes.items())


def _share_repository(train: Problem, test: Problem) -> bool:
    """A commit's ``repository`` is only a folder's name. Its `origin` is that folder's in every full clone."""
    has_same_name = "repository" in train.metadata and train.metadata["repository"] == test.metadata.get("repository")
    workspace, project = train.project, test.project
    if workspace is None or project is None or workspace.commit is None or project.commit is None:
        return has_same_name
    if workspace.commit.origin == project.commit.origin:
        return True
    return has_same_name and not workspace.tree.files.keys().isdisjoint(project.reference)


def _comparable(source: str) -> bytes:
    """Python source without the parts that depend on its file's encoding and line endings."""
    return b"\n".join(source.rstrip().encode("ascii", "ignore").splitlines())


def _shown_text(problem: Problem, project: Project, path: str) -> str | None:
    """A file's text in the agent's workspace, if it is there. A masked-function problem shows all source files."""
    return project.text(path) if problem.blank is not None or project.is_visible(path) else None
