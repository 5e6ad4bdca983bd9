"""Places the workspaces of episodes in this process, or in child processes that start as more episodes open.

Because of the GIL, one process can supervise only enough commands for a few CPUs. The first few episodes stay
in this process, because starting a child costs more than their steps do.
"""

from __future__ import annotations

import math
import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from typing import Any

from halo_forge._util.processes.remote import RemoteObject
from halo_forge._util.speedups import speedups_enabled
from halo_forge.judge.hosts.concurrency import CommandSlots
from halo_forge.judge.hosts.host import Host
from halo_forge.judge.hosts.placing import COMMANDS_PER_CPU, HostHandle
from halo_forge.sandbox.base import AUTO, Tier
from halo_forge.tasks.registry import Tasks
from halo_forge.tasks.shell import AgentWorkspaces
from halo_forge.types import Problem
from halo_forge.verifiers.config import JudgeConfig

EPISODES_PER_HOST = 8  # the most that this process hosts; another child starts when every child has this many
_CPUS_PER_CHILD = 2


class LocalHosts:
    """Chooses a process of this machine for each episode. Safe to use from several threads at once."""

    def __init__(
        self, tasks: Tasks, config: JudgeConfig, workers: int, cancel: threading.Event, expected: int | None = None
    ) -> None:
        """Start no process yet. Raises `ToolchainError` if this machine can't run episodes.

        Args:
            tasks: this process's `Tasks`, opened with the same `config` and `cancel`.
            expected: how many episodes will be open at once, if that is known.
        """
        self._tasks = tasks
        self._cancel = cancel
        self._local_host = Host(AgentWorkspaces(tasks))
        will_need_children = expected is not None and expected > EPISODES_PER_HOST
        self._max_local = 0 if will_need_children else EPISODES_PER_HOST
        self._max_children = math.ceil(workers / _CPUS_PER_CHILD)
        tier = tasks.context.judge.sandbox.tier
        # A child judges nothing, so it needs no verifier plug-in. It must use the same kind of sandbox as we do.
        self._config = replace(config, verifier=AUTO, sandbox=AUTO if tier is Tier.UNSAFE else tier.value)
        self._slots = CommandSlots(COMMANDS_PER_CPU * workers)
        self._lock = threading.Lock()
        self._children: list[RemoteObject] = []
        self._open_episodes = Counter[RemoteObject | None]()  # by host; `None` is this process

    @contextmanager
    def place(self, problem: Problem) -> Iterator[HostHandle]:
        """The host for an episode of `problem`, until the context ends."""
        with self._lock:
            child = self._choose_child()
            self._open_episodes[child] += 1
        try:
            if child is None:
                yield HostHandle(self._call_local, self._slots, self._cancel)
                return
            # Check the reference solution here: our judge needs the result too, and no child has to run it again.
            with self._slots.take(self._cancel):
                self._tasks.of(problem).check(problem)
            yield HostHandle(partial(child.call, cancel=self._cancel), self._slots, self._cancel)
        finally:
            with self._lock:
                self._open_episodes[child] -= 1

    def close(self) -> None:
        """End the children."""
        for child in self._children:  # signal all children first, so that they exit in parallel
            child.stop()
        for child in self._children:
            child.close()

    def _choose_child(self) -> RemoteObject | None:
        """The child with the fewest episodes, which may be a new one; ``None`` for this process."""
        if self._open_episodes[None] < self._max_local or not speedups_enabled():
            return None
        self._children = [child for child in self._children if child.is_alive]
        are_full = all(self._open_episodes[child] >= EPISODES_PER_HOST for child in self._children)
        if are_full and len(self._children) < self._max_children:
            self._children.append(RemoteObject("halo_forge.judge.hosts.host:open_host", self._config))
        return min(self._children, key=self._open_episodes.__getitem__)

    def _call_local(self, method: str, *arguments: object) -> Any:
        return getattr(self._local_host, method)(*arguments)
