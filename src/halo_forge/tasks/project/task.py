"""A project with its own build and tests, as a task. Its hidden tests and its reference never enter the workspace."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from halo_forge.answers.code_blocks import whole_files
from halo_forge.answers.edits import edited_files
from halo_forge.answers.extract import Refusal
from halo_forge.sandbox.workspace import Workspace
from halo_forge.tasks.base import Kind, NeedsSetUp, Normalise, TaskContext
from halo_forge.tasks.dependencies import packages_of
from halo_forge.tasks.dependencies.installed import link_npm_packages
from halo_forge.tasks.dependencies.store import Dependency
from halo_forge.tasks.originals import ProjectCopies
from halo_forge.tasks.patches import PatchRules, collect_patch
from halo_forge.tasks.project.applying import files_of
from halo_forge.tasks.project.command import tree_archive
from halo_forge.tasks.project.used_tools import naming_commands
from halo_forge.tasks.project.verifier import ProjectVerifier, project_limits, project_of
from halo_forge.tasks.workspaces import CommandEnvironment, open_tree, with_tools
from halo_forge.types import Answer, Problem, Sample, Verdict
from halo_forge.types.project import Project, Tree, matches
from halo_forge.verifiers.frameworks.messages import blames_the_code, ran_no_test


def describe(problem: Problem) -> str:
    project = project_of(problem)
    editable_note = f"Only your changes to {', '.join(project.editable)} are kept."
    return f"{(project.task or problem.prompt).strip()}\n\n{editable_note}"


def visible_files(project: Project) -> Tree:
    return files_of(project, filter(project.is_visible, project.paths()))


def patch_rules(project: Project) -> PatchRules:
    """Which of an agent's changes to a project count."""
    visible = list(filter(project.is_visible, project.paths()))

    def start(is_wanted: Callable[[str], bool]) -> bytes:
        return tree_archive(files_of(project, filter(is_wanted, visible)))

    def is_asked_for(path: str) -> bool:
        specific_patterns = (pattern for pattern in project.editable if not pattern.endswith("*"))
        return path in project.reference or any(matches(path, pattern) for pattern in specific_patterns)

    def is_editable(path: str) -> bool:
        return project.is_editable(path) and project.is_visible(path)

    return PatchRules(start, is_editable, is_asked_for, has_links=False, known_files=frozenset(visible))


class ProjectTask(NeedsSetUp):
    """Implements `halo_forge.tasks.base.Task`."""

    def __init__(self, context: TaskContext, verifier_class: type[ProjectVerifier] = ProjectVerifier) -> None:
        self._verifier = verifier_class(context.judge, context.versions)
        self._context = context.judge
        self._copies_by_tree: dict[str, ProjectCopies] = {}
        self._lock = threading.Lock()

    def check(self, problem: Problem) -> None:
        self._verifier.check_reference(problem)

    def open(self, problem: Problem, path: str) -> Workspace:
        environment = self._environment(problem)
        return open_tree(self._context, problem, visible_files(project_of(problem)), path, environment)

    def answer(self, problem: Problem, workspace: Workspace) -> Answer:
        return collect_patch(self._context, workspace, patch_rules(project_of(problem)))

    def verify(self, problem: Problem, sample: Sample) -> Verdict:
        return self._verifier.verify(problem, sample)

    def dependencies(self, problems: Sequence[Problem]) -> Iterator[Dependency]:
        for problem in problems:
            packages = packages_of(project_of(problem))
            yield from packages
            # A setup's cache key includes the package versions, so skip the setup if a package failed to install.
            if all(package.installed_version() for package in packages):
                yield from self._verifier.dependencies(problem)

    def _environment(self, problem: Problem) -> CommandEnvironment:
        project, python = project_of(problem), self._context.interpreter
        dependencies = self._verifier.dependencies(problem)
        if project.dependencies.setup and not all(map(project.is_visible, project.dependencies.setup_files)):
            dependencies = dependencies[:-1]  # drop the setup, whose output may include the hidden tests
        commands = naming_commands(self._context, problem)
        environment = replace(with_tools(python, dependencies, commands), linking=link_npm_packages(project))
        if python.packages is None:  # this Python has only the standard library
            return environment
        # The user's environment may have a copy of the project, with the fix.
        with self._lock:
            if project.tree.digest not in self._copies_by_tree:
                self._copies_by_tree[project.tree.digest] = ProjectCopies(python, project.tree, (".", "src"), ())
        mounts = self._copies_by_tree[project.tree.digest].mounts()
        tool_mounts = environment.read_only[len(python.read_only) :]  # `with_tools` lists Python's mounts first
        return replace(environment, read_only=(*mounts.read_only, *tool_mounts), hidden=mounts.hidden)


def _failed_package(problem: Problem) -> str | None:
    for package in packages_of(project_of(problem)):
        if (state := package.state()) is not None and state.version is None:
            return f"{problem.id} needs {package.name}, which data prepare could not get"
    return None


def _normalised(problem: Problem, sample: Sample, normalise: Normalise) -> str | None:
    files = edited_files(problem, sample)
    if isinstance(files, Refusal):
        return None
    return "\n".join(f"{path}\n{normalise(text)}" for path, text in sorted(files.items()))


def unchanged_answer(problem: Problem) -> str:
    """The project's editable files as they are, or an empty file if none exist."""
    project = project_of(problem)
    files = {path: str(project.text(path)) for path in project.paths() if project.is_editable(path)}
    return whole_files(files or {project.editable[0].replace("*", "empty"): ""})


def _why_broken(problem: Problem, unchanged_verdict: Verdict) -> str | None:
    if ran_no_test(unchanged_verdict) and not blames_the_code(unchanged_verdict.detail, project_of(problem)):
        return "no test runs, and nothing shows that an answer could change that; fix it, or add a 'reference'"
    return None


KIND = Kind(
    accepts=lambda problem: problem.project is not None,
    describe=describe,
    open=ProjectTask,
    known_fault=_failed_package,
    normalised=_normalised,
    limits=project_limits,
    unchanged_answer=unchanged_answer,
    why_unsolvable=_why_broken,
)
