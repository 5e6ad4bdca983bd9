"""Runs the workspaces of an agent's episodes on the nodes of a Ray cluster.

The model and the agent's loop stay in the run's process. Only the commands and their output cross the network.
"""

from __future__ import annotations

import logging
import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any, cast

from halo_forge.errors import HostLost, JudgeError, ToolchainError, first_line, stop_if_cancelled
from halo_forge.judge.cluster.dispatch import ClusterVerifier, JudgeLost
from halo_forge.judge.cluster.ray_process import RayJudgeProxy
from halo_forge.judge.hosts.placing import HostHandle
from halo_forge.types import Problem

_log = logging.getLogger(__name__)

_POLL_S = 0.1


class NodeHosts:
    """Chooses a judge of the cluster for each episode. Safe to use from several threads at once."""

    def __init__(self, cluster: ClusterVerifier, cancel: threading.Event, *, waits_for_capacity: bool) -> None:
        """If all nodes are full, a new episode waits if `waits_for_capacity`, or else fails, to avoid a deadlock."""
        self._cluster = cluster
        self._cancel = cancel
        self._waits_for_capacity = waits_for_capacity
        self._changed = threading.Condition()
        self._open_episodes = Counter[RayJudgeProxy]()
        self._commands_by_machine = Counter[str]()
        self._warned_machines: set[str] = set()

    def commands(self) -> dict[str, int]:
        """How many commands each machine has run."""
        with self._changed:
            return dict(sorted(self._commands_by_machine.items()))

    @contextmanager
    def place(self, problem: Problem) -> Iterator[HostHandle]:
        """Assign an episode to the least busy judge until the context ends. Wait if no judge is available."""
        with self._changed:
            while (judge := self._choose_judge()) is None:
                stop_if_cancelled(self._cancel)
                self._changed.wait(_POLL_S)
            self._open_episodes[judge] += 1
        try:
            yield HostHandle(partial(self._call, judge), judge.slots, self._cancel)
        finally:
            with self._changed:
                self._open_episodes[judge] -= 1
                self._changed.notify()

    def _choose_judge(self) -> RayJudgeProxy | None:
        self._cluster.check_connection()
        judges = cast(list[RayJudgeProxy], self._cluster.usable_judges())
        full_judges = [judge for judge in judges if self._open_episodes[judge] >= judge.capacity.episodes]
        for judge in full_judges:
            if judge.machine not in self._warned_machines:
                self._warned_machines.add(judge.machine)
                _log.warning("%s takes no more episodes, because %s", judge.machine, judge.capacity.limit)
        if judges and len(full_judges) == len(judges):
            if not any(judge.capacity.episodes for judge in judges):
                raise ToolchainError(f"no node can run episodes: {judges[0].capacity.limit}")
            if not self._waits_for_capacity:
                raise JudgeError(f"no node has room for another episode, because {judges[0].capacity.limit}")
        free_judges = (judge for judge in judges if judge not in full_judges)
        return min(free_judges, key=lambda judge: self._open_episodes[judge] / judge.cpus, default=None)

    def _call(self, judge: RayJudgeProxy, method: str, *arguments: object) -> Any:
        # Send only a problem's id, because every node already has the problems.
        remote_arguments = (value.id if isinstance(value, Problem) else value for value in arguments)
        try:
            value = judge.call_host(self._cancel, method, *remote_arguments)
        except JudgeLost as error:
            self._cluster.suspect(judge, error)
            raise HostLost(f"{judge.machine} was lost ({first_line(error)})") from error
        except JudgeError as error:
            raise JudgeError(f"on {judge.machine}: {error}") from error
        if method == "run":
            with self._changed:
                self._commands_by_machine[judge.machine] += 1
        return value
