"""Gives an agent a shell in the workspace of a task. It limits each command, and works for every kind of task."""

from __future__ import annotations

import contextlib
import os
import re
import shlex
import shutil
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace

from halo_forge._util.image_parts import require_parts
from halo_forge._util.scripts import shell_script
from halo_forge.errors import JudgeError, SandboxError, Shortage, ToolchainError, convert_errors
from halo_forge.sandbox.environment import MEBIBYTE, PATH, judge_errors
from halo_forge.sandbox.workspace import Workspace
from halo_forge.tasks.base import Task
from halo_forge.tasks.project.command import tree_archive
from halo_forge.tasks.registry import Tasks, kind_of
from halo_forge.types import Answer, CommandResult, KilledBy, Problem, SampleForm
from halo_forge.types.overlay import Overlay

_OUTPUT_MB = 64  # a careless grep in django prints 35 MB
_WALL_PER_CPU = 2  # the limit on elapsed time, as a multiple of the CPU limit; it only ends commands that wait
_OVERLAY_S = 600
_PATCHED_FILE = re.compile(r"^(?=diff --git )", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class AgentShell:
    """An open workspace, as `halo_forge.solvers.episodes.workspaces.LocalShell`.

    Attributes:
        overlaid: the paths that an overlay has added or removed. No answer changes them.
        removed_files: how many it has removed, if it has patterns for that.
    """

    task: Task
    problem: Problem
    workspace: Workspace
    env: Mapping[str, str]
    cpu_s: float
    overlaid: frozenset[str] = frozenset()
    removed_files: int | None = None

    @property
    def path(self) -> str:
        return self.workspace.path

    def run(self, command: str) -> CommandResult:
        wall_s = _WALL_PER_CPU * self.cpu_s
        try:
            run = self.workspace.run(
                command,
                env=self.env,
                cpu_s=self.cpu_s,
                timeout_s=wall_s,
                output_bytes=_OUTPUT_MB * MEBIBYTE,
                merge_stderr=True,
            )
        except Shortage:
            self.workspace.close()  # the episode gets no verdict, and other episodes may need its space now
            raise
        if run.killed_by is None:
            return CommandResult(run.stdout, run.exit_code)
        why = {
            KilledBy.CPU: f"used more than {self.cpu_s:g} s of CPU time",
            KilledBy.WALL: f"did not end within {wall_s:g} s",
            KilledBy.MEMORY: "used too much memory",
            KilledBy.OUTPUT: f"printed more than {_OUTPUT_MB} MB",
            KilledBy.FILES: "filled the disk",
        }
        timed_out = run.killed_by in (KilledBy.CPU, KilledBy.WALL)
        return CommandResult(run.stdout, exit_code=None, limit=why[run.killed_by], timed_out=timed_out)

    def answer(self, submitted: str | None = None) -> Answer:
        """The patch that the agent has `submitted`, or else the changes in its workspace."""
        return replace(self._answer(submitted), removed_files=self.removed_files)

    def _answer(self, submitted: str | None) -> Answer:
        if submitted is None:
            with judge_errors("the workspace can't be read"):  # halo-forge itself may be out of open files
                return self.task.answer(self.problem, self.workspace)
        if self.problem.is_tree:
            endings = tuple(f" b/{path}" for path in self.overlaid)
            kept = (part for part in _PATCHED_FILE.split(submitted) if not part.partition("\n")[0].endswith(endings))
            return Answer("".join(kept), SampleForm.PATCH)
        # A single-file problem is judged by its file, so a submitted patch only signals that the agent has finished.
        return self.answer() if submitted else Answer("", SampleForm.PROGRAM)


class AgentWorkspaces:
    """Implements `halo_forge.solvers.episodes.workspaces.LocalWorkspaces`. Safe to use from several threads."""

    def __init__(self, tasks: Tasks, check: Callable[[Problem], None] | None = None) -> None:
        """`check` replaces `Task.check` before a workspace is opened. Raises `ToolchainError` if git is missing."""
        require_parts("git")
        if shutil.which("git", path=PATH) is None:
            raise ToolchainError("an agent needs git, and the system has none; install it (Debian: apt install git)")
        self._tasks = tasks
        self._check = check

    def describe(self, problem: Problem) -> str:
        return kind_of(problem).describe(problem)

    @contextlib.contextmanager
    def open(
        self, problem: Problem, path: str, env: Mapping[str, str], cpu_s: float, overlay: Overlay | None = None
    ) -> Iterator[AgentShell]:
        task = self._tasks.of(problem)
        (self._check or task.check)(problem)
        with convert_errors(SandboxError, to=JudgeError):  # a workspace that can't be opened fails only its episode
            workspace = task.open(problem, path)
        with workspace:
            shell = AgentShell(task, problem, workspace, env, cpu_s)
            yield shell if overlay is None else _with_overlay(shell, overlay)


def _with_overlay(shell: AgentShell, overlay: Overlay) -> AgentShell:
    """Remove and add the overlay's files in a new workspace."""
    arguments = shlex.join(f"--exclude={pattern}" for pattern in overlay.without)
    script = f"set -- {arguments}\n{shell_script(__package__, 'overlay.sh')}"
    run = shell.workspace.run(script, stdin=tree_archive(overlay.tree), timeout_s=_OVERLAY_S)
    if run.exit_code != 0:
        raise JudgeError(f"the workspace's files could not be added or removed: {run.failure_reason}")

    removed = os.fsdecode(run.stdout).split("\0")[:-1]
    overlaid = frozenset([*overlay.tree.files, *removed])
    shell.workspace.mark(ignored=overlaid)
    return replace(shell, overlaid=overlaid, removed_files=len(removed) if overlay.without else None)
