"""Converts a problem to and from the JSON that a run sends to a judge server's ``/verdicts``. It reads no file.

This wire format must stay compatible with released servers and clients, so it differs from `Problem`: newer fields
are omitted when unused, and a SWE-bench instance is sent as a key of an otherwise empty project.
"""

from __future__ import annotations

import base64
import dataclasses
from dataclasses import asdict, replace

from pydantic import Base64Bytes, BaseModel, ConfigDict, field_validator

from halo_forge.errors import JudgeError, UserError
from halo_forge.types import JSONObject, Problem
from halo_forge.types.problem_fields import Sent, use_of
from halo_forge.types.project import Project, Roles, Tree, is_safe_relative_path
from halo_forge.verifiers.python.harness import with_harness
from halo_forge.verifiers.readings import may_take_other_language


def to_wire(problem: Problem) -> JSONObject:
    """The problem as JSON for a request. Raises `JudgeError` if the wire format cannot express its kind of task."""
    if problem.own_work is not None:
        raise JudgeError("no judge server knows this kind of task; judge it here, or on a Ray cluster")

    project = problem.project or Project(Tree(), editable=(), test="")
    # JSON has no bytes, so the trees are emptied. The files follow in Base64; only an agent needs the earlier tests.
    commit = None if project.commit is None else replace(project.commit, earlier_tests=Tree())
    sent = replace(
        with_harness(problem),
        project=replace(project, tree=Tree(), commit=commit),
        prompt_is_code=problem.prompt_starts_program,  # a judge does not care how that is known
        language_is_inferred=may_take_other_language(problem),
    )
    values = asdict(sent)
    fields = {one.name: values[one.name] for one in dataclasses.fields(Problem) if _is_sent(one, sent)}
    if not problem.is_tree:
        return {"problem": fields | {"project": None}}

    fields["project"] |= {"tree": {}, "instance": values["instance"]}
    if commit is None:
        del fields["project"]["commit"]
    else:
        fields["project"]["commit"]["earlier_tests"] = {}
        if commit.roles == Roles():
            del fields["project"]["commit"]["roles"]
        for name in ("variables", "tests_to_fix", "packages", "databases"):
            if not getattr(commit, name):
                del fields["project"]["commit"][name]
    files = {path: base64.b64encode(content).decode() for path, content in project.tree.files.items()}
    return {"problem": fields, "tree": files, "executable": sorted(project.tree.executable)}


def _is_sent(one: dataclasses.Field[object], problem: Problem) -> bool:
    sent = use_of(one).sent
    return sent is Sent.ALWAYS or (sent is Sent.IF_SET and getattr(problem, one.name) != one.default)


class WireProblem(BaseModel):
    """The keys of a request that `to_wire` has written."""

    model_config = ConfigDict(arbitrary_types_allowed=True)  # `Problem.own_work` then accepts only null

    problem: Problem
    tree: dict[str, Base64Bytes] = {}
    executable: frozenset[str] = frozenset()

    @field_validator("problem", mode="before")
    @classmethod
    def _with_instance_on_its_own(cls, fields: object) -> object:
        if isinstance(fields, dict) and isinstance(project := fields.get("project"), dict) and project.get("instance"):
            return fields | {"project": None, "instance": project["instance"]}
        return fields

    def whole_problem(self) -> Problem:
        """The problem with its project's files put back. Raises `UserError` if a path leads out of the project."""
        if self.problem.project is None:
            return self.problem
        project = replace(self.problem.project, tree=Tree(self.tree, self.executable))
        if not all(map(is_safe_relative_path, (*project.paths(), *project.reference))):
            raise UserError("the project has a file whose path is not inside it")
        return replace(self.problem, project=project)
