"""Refuses to train an agent in workspaces that contain the answers to held-out problems.

For example, the tree of a later commit contains the change that an earlier commit's task asks for.

Limits: between problems of different kinds or repositories, only an answer's exact text at the same path is found.
"""

from __future__ import annotations

from itertools import product

from halo_forge.errors import ProblemFileError, quote
from halo_forge.training.split import Split, is_commit
from halo_forge.types import Problem
from halo_forge.types.project import Project


def refuse_shown_answers(parts: Split) -> None:
    """Raise `ProblemFileError` if the workspace of a training problem shows the answer to a dev or test problem."""
    train = [problem for problem in parts.train if problem.is_tree]
    for held_out, advice in (
        (parts.test, "train on another repository (--train-prompts), or on older commits"),
        (parts.dev, "give --dev-share 0"),
    ):
        with_trees = [problem for problem in held_out if problem.is_tree]
        for trained, tested in product(train, with_trees):
            if _shows_answer(trained, tested):
                raise ProblemFileError(
                    f"the workspace of {quote(trained.id)} to train on can show the answer to {quote(tested.id)}, "
                    f"which is held out; {advice}"
                )


def _shows_answer(trained: Problem, tested: Problem) -> bool:
    repository = trained.metadata.get("repository")
    if repository is not None and repository == tested.metadata.get("repository"):
        if not (is_commit(trained) and is_commit(tested)):
            return True  # nothing says which tree is older
        return int(trained.metadata["commit_order"]) > int(tested.metadata["commit_order"])
    workspace, project = trained.project, tested.project
    if workspace is None or project is None:
        return False
    if tested.blank is not None:  # the answer is one function, which was masked in its file
        (path,) = project.editable
        return tested.blank.original.rstrip() in (_shown_text(trained, workspace, path) or "").replace("\r\n", "\n")
    changes = {path: text for path, text in project.reference.items() if text != project.text(path)}
    return bool(changes) and all(_shown_text(trained, workspace, path) == text for path, text in changes.items())


def _shown_text(problem: Problem, project: Project, path: str) -> str | None:
    """A file as an agent finds it. The workspace of a repository's function has all source files."""
    return project.text(path) if problem.blank is not None or project.is_visible(path) else None
