"""Writing one function of a repository as a task. The workspace has neither the tests nor the original body."""

from __future__ import annotations

from pathlib import PurePosixPath

from halo_forge.answers.extract import Refusal
from halo_forge.sandbox.environment import PATH
from halo_forge.sandbox.workspace import Workspace
from halo_forge.tasks.base import Kind, Normalise, TaskContext
from halo_forge.tasks.function.jobs import with_visible_files
from halo_forge.tasks.function.verifier import FunctionVerifier, answer_code, project_and_function
from halo_forge.tasks.patches import collect_patch
from halo_forge.tasks.project.task import patch_rules, unchanged_answer, visible_files
from halo_forge.tasks.project.verifier import project_limits
from halo_forge.tasks.workspaces import CommandEnvironment, open_tree
from halo_forge.types import Answer, Problem, Sample, Verdict
from halo_forge.types.project import PLACEHOLDER


def describe(problem: Problem) -> str:
    project, function = project_and_function(problem)
    return (
        f"{project.task or problem.prompt}\n\n"
        f"In {project.editable[0]}, the body of `{function.name}` is now `{PLACEHOLDER}`. Replace it. Only that "
        "function is kept, with the imports and new helpers in its file that it needs."
    )


class FunctionTask:
    """Implements `halo_forge.tasks.base.Task`."""

    def __init__(self, context: TaskContext) -> None:
        self._context = context.judge
        self._verifier = FunctionVerifier(context.judge)

    def check(self, problem: Problem) -> None:
        self._verifier.check_original(problem)

    def open(self, problem: Problem, path: str) -> Workspace:
        project, _ = project_and_function(problem)
        checkout = self._verifier.checkout(problem)
        mounts = checkout.originals.mounts(project.editable)
        env = {
            **checkout.python.env,
            "PATH": f"{checkout.python.executable.parent}:{PATH}",
            "PYTHONPATH": ":".join(str(PurePosixPath(path, root)) for root in checkout.roots),
            "PYTHONDONTWRITEBYTECODE": "1",
        }
        tree = visible_files(with_visible_files(project))
        return open_tree(self._context, problem, tree, path, CommandEnvironment(mounts.read_only, env, mounts.hidden))

    def answer(self, problem: Problem, workspace: Workspace) -> Answer:
        project, _ = project_and_function(problem)
        return collect_patch(self._context, workspace, patch_rules(with_visible_files(project)))

    def verify(self, problem: Problem, sample: Sample) -> Verdict:
        return self._verifier.verify(problem, sample)


def _normalised(problem: Problem, sample: Sample, normalise: Normalise) -> str | None:
    function = answer_code(problem, sample)
    return None if isinstance(function, Refusal) else normalise(function)


KIND = Kind(
    accepts=lambda problem: problem.blank is not None,
    describe=describe,
    open=FunctionTask,
    normalised=_normalised,
    limits=project_limits,
    unchanged_answer=unchanged_answer,
)
