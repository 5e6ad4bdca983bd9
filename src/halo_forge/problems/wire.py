"""Converts a problem to and from the JSON that a run sends to a judge server's ``/verdicts``. It reads no file.

Both sides have the same version of halo-forge, which the run checks first, so this form is free to change.
"""

from __future__ import annotations

import base64
import dataclasses
from dataclasses import asdict, replace

from pydantic import Base64Bytes, BaseModel, ConfigDict

from halo_forge.errors import JudgeError, UserError
from halo_forge.types import JSONObject, Problem
from halo_forge.types.problem_fields import Sent, use_of
from halo_forge.types.project import Project, Tree, is_safe_relative_path
from halo_forge.verifiers.python.harness import with_harness
from halo_forge.verifiers.readings import may_take_other_language


def to_wire(problem: Problem) -> JSONObject:
    """The problem as JSON for a request. Raises `JudgeError` if the wire format cannot express its kind of task."""
    if problem.own_work is not None:
        raise JudgeError("no judge server knows this kind of task; judge it here, or on a Ray cluster")

    sent = replace(
        with_harness(problem),
        project=None if problem.project is None else _without_trees(problem.project),
        prompt_is_code=problem.prompt_starts_program,  # a judge does not care how that is known
        language_is_inferred=may_take_other_language(problem),
    )
    values = asdict(sent)
    fields = {one.name: values[one.name] for one in dataclasses.fields(Problem) if use_of(one).sent is Sent.YES}
    if problem.project is None:
        return {"problem": fields}

    tree = problem.project.tree
    files = {path: base64.b64encode(content).decode() for path, content in tree.files.items()}
    fields["project"]["tree"] = {}
    if problem.project.commit is not None:
        fields["project"]["commit"]["earlier_tests"] = {}
    return {"problem": fields, "tree": files, "executable": sorted(tree.executable)}


def _without_trees(project: Project) -> Project:
    """JSON has no bytes, so the project's files follow in Base64. Only an agent needs a commit's earlier tests."""
    commit = None if project.commit is None else replace(project.commit, earlier_tests=Tree())
    return replace(project, tree=Tree(), commit=commit)


class WireProblem(BaseModel):
    """The keys of a request that `to_wire` has written."""

    model_config = ConfigDict(arbitrary_types_allowed=True)  # `Problem.own_work` then accepts only null

    problem: Problem
    tree: dict[str, Base64Bytes] = {}
    executable: frozenset[str] = frozenset()

    def whole_problem(self) -> Problem:
        """The problem with its project's files put back. Raises `UserError` if a path leads out of the project."""
        if self.problem.project is None:
            return self.problem
        project = replace(self.problem.project, tree=Tree(self.tree, self.executable))
        if not all(map(is_safe_relative_path, (*project.paths(), *project.reference))):
            raise UserError("the project has a file whose path is not inside it")
        return replace(self.problem, project=project)
