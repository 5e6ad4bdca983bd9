"""Gives an agent what it may see of a problem: the task, and a workspace with the project's visible files.

Commands there get the tools, dependencies and Python that judge the answer. The hidden tests and the reference never
enter the workspace, its git history is one commit, and copies of the project in a Python environment are covered.
"""

from __future__ import annotations

import contextlib
import shutil
import threading
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path, PurePosixPath

from halo_forge.errors import JudgeError, SandboxError, ToolchainError, last_line
from halo_forge.problems.projects.blanks import PLACEHOLDER
from halo_forge.project import Project, Tree
from halo_forge.sandbox.environment import MEBIBYTE, PATH
from halo_forge.sandbox.workspace import File, Workspace
from halo_forge.sandbox.workspace.shell import PROGRAMS
from halo_forge.types import CommandResult, KilledBy, Problem
from halo_forge.verifiers.base import JudgeContext, Verifier
from halo_forge.verifiers.project.git_patches import file_content, fitting_a_patch, make_patch
from halo_forge.verifiers.project.instance.workspace import final_patch, open_workspace
from halo_forge.verifiers.registry import AutoVerifier
from halo_forge.verifiers.repository.jobs import with_visible_files
from halo_forge.verifiers.repository.originals import Originals

_OUTPUT_MB, _DISK_MB = 64, 4096  # a careless grep in django prints 35 MB
_MIN_MEMORY_MB, _PROCESSES = 4096, 512
_WALL_PER_CPU = 2  # the limit on elapsed time only ends commands that wait
_SETUP_S = 600
_ANSWER_FORMAT = "\n\nThe body of `"  # starts the last paragraph of a prompt of `data from-repo`
# With fixed dates, the commit has the same hash in every episode.
_FIRST_COMMIT = """
export GIT_AUTHOR_DATE='2020-01-01T00:00:00Z' GIT_COMMITTER_DATE='2020-01-01T00:00:00Z'
git init -q --template= && git config user.name agent && git config user.email agent@localhost &&
git config gc.auto 0 && git add -Af && git commit -q --allow-empty -m 'Start the task'
"""


@dataclass(frozen=True, slots=True)
class _Surroundings:
    """What the commands in a workspace get besides the project's files; see `Workspace`."""

    read_only: tuple[Path, ...]
    hidden: tuple[Path, ...]
    env: Mapping[str, str]
    programs: Mapping[str, Path] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class AgentShell:
    """An open workspace, as `halo_forge.solvers.agent.loop.Shell`."""

    workspace: Workspace
    env: Mapping[str, str]
    cpu_s: float
    patch: Callable[[], str]

    @property
    def path(self) -> str:
        return self.workspace.path

    def run(self, command: str) -> CommandResult:
        wall_s = _WALL_PER_CPU * self.cpu_s
        done = self.workspace.run(
            command,
            env=self.env,
            cpu_s=self.cpu_s,
            timeout_s=wall_s,
            output_bytes=_OUTPUT_MB * MEBIBYTE,
            merge_stderr=True,
        )
        if done.killed_by is None:
            return CommandResult(done.stdout, done.exit_code if done.signal is None else 128 + done.signal)
        limits = {
            KilledBy.CPU: f"used more than {self.cpu_s:g} s of CPU time",
            KilledBy.WALL: f"did not end within {wall_s:g} s",
            KilledBy.MEMORY: "used too much memory",
            KilledBy.OUTPUT: f"printed more than {_OUTPUT_MB} MB",
            KilledBy.FILES: "filled the disk",
        }
        return CommandResult(done.stdout, None, limits[done.killed_by], done.killed_by in (KilledBy.CPU, KilledBy.WALL))


class AgentWorkspaces:
    """Implements `halo_forge.solvers.agent.loop.Workspaces`. Safe to use from several threads at once."""

    def __init__(self, context: JudgeContext, verifier: Verifier) -> None:
        """Raises `ToolchainError` if git is missing."""
        assert isinstance(verifier, AutoVerifier)  # no other verifier judges projects
        if shutil.which("git", path=PATH) is None:
            raise ToolchainError("an agent needs git, and the system has none; install it (Debian: apt install git)")
        self._context, self._verifier = context, verifier
        self._originals: dict[str, Originals] = {}
        self._lock = threading.Lock()

    def task(self, problem: Problem) -> str:
        project, blank = _project(problem), problem.blank
        if problem.instance is not None:
            return problem.prompt
        if blank is not None:
            return (
                f"{problem.prompt.rpartition(_ANSWER_FORMAT)[0] or problem.prompt}\n\n"
                f"In {project.editable[0]}, the body of `{blank.name}` is now `{PLACEHOLDER}`. Replace it. Only that "
                "function is kept, with the imports and new helpers in its file that it needs."
            )
        kept = f"Only your changes to {', '.join(project.editable)} are kept."
        return f"{(project.task or problem.prompt).strip()}\n\n{kept}"

    @contextlib.contextmanager
    def open(self, problem: Problem, path: str, env: Mapping[str, str], cpu_s: float) -> Iterator[AgentShell]:
        project = _project(problem)
        if problem.instance is not None:
            prepared, _ = self._verifier.projects.instances.checked(problem.instance)  # before the model is paid for
            with open_workspace(prepared) as workspace:
                yield AgentShell(workspace, env, cpu_s, partial(final_patch, prepared, workspace))
            return
        if problem.blank is None:
            surroundings = self._of_project(problem)
        else:
            project, surroundings = with_visible_files(project), self._of_function(problem, path)
        with self._filled(problem, project, path, surroundings) as workspace:
            done = workspace.run(_FIRST_COMMIT, timeout_s=_SETUP_S)
            if done.exit_code != 0:
                raise JudgeError(f"git could not be set up in the workspace: {last_line(done.stderr)}")
            yield AgentShell(workspace, env, cpu_s, partial(self._patch, project, workspace))

    def _filled(self, problem: Problem, project: Project, path: str, surroundings: _Surroundings) -> Workspace:
        visible = filter(project.is_visible, project.paths())
        files = {name: File(file_content(project, name), name in project.tree.executable) for name in visible}
        try:
            return Workspace(
                files,
                path=path,
                env=surroundings.env,
                read_only=[one for one in surroundings.read_only if one.is_symlink() or one.exists()],
                hidden=surroundings.hidden,
                programs=surroundings.programs,
                sandbox=self._context.sandbox,
                memory_mb=max(_MIN_MEMORY_MB, problem.limits.apply(self._context.limits).memory_mb),
                disk_mb=_DISK_MB,
                processes=max(_PROCESSES, problem.limits.processes or 0),
            )
        except SandboxError as error:
            raise JudgeError(str(error)) from error

    def _of_project(self, problem: Problem) -> _Surroundings:
        project, projects = _project(problem), self._verifier.projects
        dependencies, python = projects.dependencies(problem), projects.python
        if project.dependencies.setup and not all(map(project.is_visible, project.dependencies.setup_files)):
            dependencies = dependencies[:-1]  # the setup may have built the hidden tests
        tools, env = projects.environment(dependencies)
        # Not the directory of all dependencies, which has the setups of other projects.
        own = (*tools, *(dependency.directory for dependency in dependencies))
        if python.packages is None:
            env = {**env, "PATH": f"{PROGRAMS}:{env['PATH']}"}
            return _Surroundings((*python.read_only, *own), (), env, {"python": python.executable})
        with self._lock:
            if project.tree.digest not in self._originals:
                self._originals[project.tree.digest] = Originals(python, project.tree, (".", "src"), ())
        mounts = self._originals[project.tree.digest].mounts()
        return _Surroundings((*mounts.read_only, *own), mounts.hidden, env)

    def _of_function(self, problem: Problem, path: str) -> _Surroundings:
        checkout = self._verifier.functions.checkout(problem)
        python, mounts = checkout.python, checkout.originals.mounts(_project(problem).editable[0])
        env = {
            **python.env,
            "PATH": f"{python.executable.parent}:{PATH}",
            "PYTHONPATH": ":".join(str(PurePosixPath(path, root)) for root in checkout.roots),
            "PYTHONDONTWRITEBYTECODE": "1",
        }
        return _Surroundings(mounts.read_only, mounts.hidden, env)

    def _patch(self, project: Project, workspace: Workspace) -> str:
        """The changes to the editable files. A project has no links, so a link counts as no file."""
        changes = workspace.changes(
            fitting_a_patch(lambda path: project.is_editable(path) and project.is_visible(path))
        )
        files = {path: file for path, file in changes.items() if file is not None and file.link is None}
        executable = frozenset(path for path, file in files.items() if file.executable)
        new = Tree({path: file.content for path, file in files.items()}, executable)
        return make_patch(self._context, project, new, frozenset(changes.keys() - files.keys()))


def _project(problem: Problem) -> Project:
    assert problem.project is not None
    return problem.project
