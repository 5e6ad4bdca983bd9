"""Writing one function of a repository as a task. The workspace has neither the tests nor the original body."""

from __future__ import annotations

import threading
from collections import defaultdict
from dataclasses import replace
from pathlib import Path, PurePosixPath

from halo_forge.advice import say
from halo_forge.answers.extract import Refusal
from halo_forge.errors import JudgeError, NeedsOneProcess, ToolchainError, convert_errors
from halo_forge.sandbox.workspace import Workspace
from halo_forge.tasks.base import Kind, Normalise, TaskContext
from halo_forge.tasks.function.jobs import Checkout, with_visible_files
from halo_forge.tasks.function.origins import environment_of, origin_of
from halo_forge.tasks.function.verifier import answer_code, project_and_function, run_tests
from halo_forge.tasks.patches import collect_patch
from halo_forge.tasks.project.applying import apply_patch
from halo_forge.tasks.project.task import patch_rules, unchanged_answer, visible_files
from halo_forge.tasks.project.verifier import project_limits
from halo_forge.tasks.workspaces import CommandEnvironment, open_tree
from halo_forge.types import Answer, Outcome, Problem, Sample, SampleForm, Verdict
from halo_forge.types.project import PLACEHOLDER
from halo_forge.verifiers.base import VerdictBuilder, shorten
from halo_forge.verifiers.python.suites import NEEDS_ONE_PROCESS
from halo_forge.verifiers.registry import shell_tools
from halo_forge.verifiers.tools.interpreter import find_interpreter

_MAY_NEED_ONE_PROCESS = frozenset({Outcome.WRONG_ANSWER, Outcome.RUNTIME_ERROR, Outcome.TIME_LIMIT})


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
        self._locks = defaultdict[object, threading.Lock](threading.Lock)
        self._checkouts: dict[object, Checkout] = {}
        self._original_verdicts: dict[str, Verdict] = {}

    def check(self, problem: Problem) -> None:
        """Raise `JudgeError` if the original function does not pass its tests here."""
        checkout = self._checkout(problem)
        with self._locks[problem.hash]:
            if problem.hash not in self._original_verdicts:
                test_run = run_tests(checkout, problem, project_and_function(problem)[1].original)
                self._original_verdicts[problem.hash] = test_run.verdict()
        if not (verdict := self._original_verdicts[problem.hash]).passed:
            raise JudgeError(
                shorten(say(f"the original function fails its tests here; check [[--python]]\n{verdict.detail}"))
            )

    def open(self, problem: Problem, path: str) -> Workspace:
        project, _ = project_and_function(problem)
        checkout = self._checkout(problem)
        tools = shell_tools(checkout.python)
        mounts = checkout.originals.mounts(project.editable, shown=tools.read_only)
        env = {**tools.env, "PYTHONPATH": ":".join(str(PurePosixPath(path, root)) for root in checkout.roots)}
        tree = visible_files(with_visible_files(project))
        return open_tree(self._context, problem, tree, path, CommandEnvironment(mounts.read_only, env, mounts.hidden))

    def answer(self, problem: Problem, workspace: Workspace) -> Answer:
        project, _ = project_and_function(problem)
        return collect_patch(self._context, workspace, patch_rules(with_visible_files(project)))

    def verify(self, problem: Problem, sample: Sample) -> Verdict:
        """Put the answer's function into the project, run the problem's tests, and return the verdict."""
        builder, is_patch = VerdictBuilder(sample), sample.form is SampleForm.PATCH
        code = self._patched_file(problem, sample) if is_patch else answer_code(problem, sample)
        if isinstance(code, Refusal):
            return builder.build(code.outcome, compiled=False, detail=code.detail, errors=code.detail)
        checkout = self._checkout(problem)
        test_run = run_tests(checkout, problem, code)
        verdict = test_run.verdict(builder)
        if verdict.passed or not verdict.compiled:
            return verdict
        self.check(problem)  # a failure counts against the model only if the original function passes here
        # An answer that passes only in-process gets no verdict, because there it could have forged the result.
        if verdict.outcome in _MAY_NEED_ONE_PROCESS and (reason := test_run.why_one_process_may_help()):
            in_process_problem = replace(problem, in_process=True, stop_at_first_failure=True)
            if run_tests(checkout, in_process_problem, code).verdict().passed:
                advice = 'to judge it there, set "in_process": true (see halo-forge manual from-repo)'
                raise NeedsOneProcess(f"{NEEDS_ONE_PROCESS}, which {reason}; {advice}")
        return verdict

    def _patched_file(self, problem: Problem, sample: Sample) -> str | Refusal:
        project = with_visible_files(project_and_function(problem)[0])
        patched = apply_patch(self._context, project, sample.text)
        return patched if isinstance(patched, Refusal) else patched.files[project.editable[0]]

    def _checkout(self, problem: Problem) -> Checkout:
        """The project of a problem with its Python environment. Raises `JudgeError` if that can't be used."""
        project, function = project_and_function(problem)
        key = (project.tree.digest, function.roots)
        with self._locks[key]:
            if key not in self._checkouts:
                origin = origin_of(project.tree)
                folders = [] if origin is None else map(Path, origin.folders)
                with convert_errors(ToolchainError, to=JudgeError):
                    python = self._context.python or find_interpreter(str(environment_of([problem])))
                    self._checkouts[key] = Checkout(self._context, python, project.tree, function.roots, folders)
        return self._checkouts[key]


def _normalised(problem: Problem, sample: Sample, normalise: Normalise) -> str | None:
    function = answer_code(problem, sample)
    return None if isinstance(function, Refusal) else normalise(function)


KIND = Kind(
    accepts=lambda problem: problem.blank is not None,
    describe=describe,
    open=FunctionTask,
    is_repository=True,
    normalised=_normalised,
    limits=project_limits,
    unchanged_answer=unchanged_answer,
)
