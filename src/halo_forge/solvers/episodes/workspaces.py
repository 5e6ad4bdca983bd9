"""The interface through which an episode gets its task and its shell.

`halo_forge.tasks.shell` implements it in this process, and `halo_forge.judge.hosts` in any process or on any machine.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, Protocol

from halo_forge.types import Answer, CommandResult, Problem
from halo_forge.types.overlay import Overlay

if TYPE_CHECKING:
    from halo_forge.sandbox.workspace import Workspace


class Shell(Protocol):
    """The workspace of one episode. Its methods raise `JudgeError` if the sandbox fails."""

    @property
    def path(self) -> str:
        """The directory in which commands start."""

    def run(self, command: str) -> CommandResult:
        """Run a command in a new shell."""

    def answer(self, submitted: str | None = None) -> Answer:
        """The answer to judge: the `submitted` patch if there is one, or else the workspace's changes so far."""


class Workspaces(Protocol):
    """Provides the task description and the workspace for each problem."""

    def describe(self, problem: Problem) -> str:
        """What an agent is told about the problem."""

    def open(
        self, problem: Problem, path: str, env: Mapping[str, str], cpu_s: float, overlay: Overlay | None = None
    ) -> AbstractContextManager[Shell]:
        """A new workspace, in which each command gets `cpu_s` CPU seconds. A problem may override `path`."""


class LocalShell(Shell, Protocol):
    """A shell in this process."""

    @property
    def workspace(self) -> Workspace:
        """The underlying workspace, for a solver that needs more than `run`."""


class LocalWorkspaces(Workspaces, Protocol):
    """Workspaces in this process."""

    def open(
        self, problem: Problem, path: str, env: Mapping[str, str], cpu_s: float, overlay: Overlay | None = None
    ) -> AbstractContextManager[LocalShell]:
        """See `Workspaces.open`."""
