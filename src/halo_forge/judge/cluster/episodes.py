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
from typing import Any, Protocol, cast

from halo_forge.errors import Cancelled, HostLost, JudgeError, ToolchainError, first_line
from halo_forge.judge.cluster.dispatch import ClusterVerifier, JudgeLost, RemoteJudge
from halo_forge.judge.hosts.capacity import EpisodeCapacity
from halo_forge.judge.hosts.concurrency import CommandSlots
from halo_forge.judge.hosts.placing import HostHandle
from halo_forge.types import Problem

_log = logging.getLogger(__name__)

_POLL_S = 0.1


class HostingJudge(RemoteJudge, Protocol):
    """A judge that also keeps workspaces.

    Attributes:
        capacity: how many episodes it can keep open, and what limits that.
        slots: see `HostHandle`.
    """

    capacity: EpisodeCapacity
    slots: CommandSlots

    def call_host(self, cancel: threading.Event, method: str, *arguments: object) -> Any:
        """Like `HostHandle.call`, with a problem's id for the problem. Raises `JudgeLost` if the judge is lost."""


class NodeHosts:
    """Chooses a judge of the cluster for each episode. Safe to use from several threads at once."""

    def __init__(self, cluster: ClusterVerifier, cancel: threading.Event, *, waits_for_room: bool) -> None:
        """Without `waits_for_room`, an episode fails if all nodes are full: its caller may never close another one."""
        self._cluster = cluster
        self._cancel = cancel
        self._waits_for_room = waits_for_room
        self._changed = threading.Condition()
        self._episodes = Counter[HostingJudge]()
        self._commands = Counter[str]()
        self._warned: set[str] = set()

    def commands(self) -> dict[str, int]:
        """How many commands each machine has run."""
        with self._changed:
            return dict(sorted(self._commands.items()))

    @contextmanager
    def place(self, problem: Problem) -> Iterator[HostHandle]:
        """The least busy judge, until the context ends. If none is left, wait for one."""
        with self._changed:
            while (judge := self._choose()) is None:
                if self._cancel.is_set():
                    raise Cancelled("stopped")
                self._changed.wait(_POLL_S)
            self._episodes[judge] += 1
        try:
            yield HostHandle(partial(self._call, judge), judge.slots, self._cancel)
        finally:
            with self._changed:
                self._episodes[judge] -= 1
                self._changed.notify()

    def _choose(self) -> HostingJudge | None:
        self._cluster.check_connection()
        judges = cast(list[HostingJudge], self._cluster.usable_judges())
        full = [judge for judge in judges if self._episodes[judge] >= judge.capacity.episodes]
        for judge in full:
            if judge.machine not in self._warned:
                self._warned.add(judge.machine)
                _log.warning("%s takes no more episodes, because %s", judge.machine, judge.capacity.limit)
        if judges and len(full) == len(judges):
            if not any(judge.capacity.episodes for judge in judges):
                raise ToolchainError(f"no node can run episodes: {judges[0].capacity.limit}")
            if not self._waits_for_room:
                raise JudgeError(f"no node has room for another episode, because {judges[0].capacity.limit}")
        free = (judge for judge in judges if judge not in full)
        return min(free, key=lambda judge: self._episodes[judge] / judge.cpus, default=None)

    def _call(self, judge: HostingJudge, method: str, *arguments: object) -> Any:
        # Every node has the problems already.
        sent = (value.id if isinstance(value, Problem) else value for value in arguments)
        try:
            value = judge.call_host(self._cancel, method, *sent)
        except JudgeLost as error:
            self._cluster.suspect(judge, error)
            raise HostLost(f"{judge.machine} was lost ({first_line(error)})") from error
        except JudgeError as error:
            raise JudgeError(f"on {judge.machine}: {error}") from error
        if method == "run":
            with self._changed:
                self._commands[judge.machine] += 1
        return value
