"""Gives an agent its `Workspaces`, each of which lives in a `host.Host` in this process or another one.

`local.LocalHosts` or `cluster.episodes.NodeHosts` chooses the host of each episode.
"""

from __future__ import annotations

import itertools
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, suppress
from dataclasses import dataclass, field
from typing import Any

from halo_forge.errors import Cancelled, JudgeError
from halo_forge.judge.hosts.concurrency import CommandSlots
from halo_forge.tasks.registry import kind_of
from halo_forge.types import Answer, CommandResult, Problem
from halo_forge.types.overlay import Overlay

COMMANDS_PER_CPU = 2  # more than one, because a command may block instead of computing


@dataclass(frozen=True, slots=True)
class HostHandle:
    """The host of one episode.

    Attributes:
        call: calls a method of `host.Host`, given its name and its arguments. It raises `HostLost` if
            the host has ended.
        slots: limits how many episodes set up a workspace or run a command at once, because each needs memory.
        cancel: aborts a call, or the wait for a slot.
    """

    call: Callable[..., Any]
    slots: CommandSlots
    cancel: threading.Event


class HostedWorkspaces:
    """Implements `halo_forge.solvers.episodes.workspaces.Workspaces`. Safe to use from several threads at once."""

    def __init__(self, place: Callable[[Problem], AbstractContextManager[HostHandle]]) -> None:
        """`place` chooses the host of an episode, for as long as the episode lasts."""
        self._place = place
        self._keys = itertools.count()

    def describe(self, problem: Problem) -> str:
        return kind_of(problem).describe(problem)

    @contextmanager
    def open(
        self, problem: Problem, path: str, env: Mapping[str, str], cpu_s: float, overlay: Overlay | None = None
    ) -> Iterator[_HostedShell]:
        key = next(self._keys)
        with self._place(problem) as host:
            try:
                with host.slots.take(host.cancel):
                    real_path = host.call("open", key, problem, path, dict(env), cpu_s, overlay)
                yield _HostedShell(host, key, real_path)
            finally:
                with suppress(JudgeError, Cancelled):  # if this fails, the workspace is removed when its host exits
                    host.call("close_episode", key)


@dataclass(frozen=True, slots=True)
class _HostedShell:
    host: HostHandle
    key: int
    path: str
    command_numbers: Iterator[int] = field(default_factory=itertools.count)

    def run(self, command: str) -> CommandResult:
        number = next(self.command_numbers)
        with self.host.slots.take(self.host.cancel, self._is_waiting):
            try:
                result: CommandResult = self.host.call("run", self.key, number, command)
            except Cancelled:  # only our wait was cancelled; the command may still run in another process
                with suppress(JudgeError, Cancelled):
                    self.host.call("interrupt", self.key, number)
                raise
        return result

    def _is_waiting(self) -> bool:
        with suppress(JudgeError, Cancelled):  # the pending "run" call reports such errors
            return bool(self.host.call("is_waiting", self.key))
        return False

    def answer(self, submitted: str | None = None) -> Answer:
        with self.host.slots.take(self.host.cancel):
            answer: Answer = self.host.call("answer", self.key, submitted)
        return answer
