"""Runs Ray's client in a child process, and proxies the judges of `halo_forge.judge.cluster.ray_nodes` through it.

When its cluster goes away, Ray's client exits with status 1 from native code, which Python cannot catch.
This way only the child exits, and the run can report what happened.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import wait
from contextlib import contextmanager
from importlib import import_module
from types import ModuleType
from typing import Any

from halo_forge._util.processes.remote import RemoteObject
from halo_forge.errors import ClusterLost, HostLost, UserError, missing_build, pip_install, quote
from halo_forge.host import container_host
from halo_forge.judge.cluster.dispatch import CpusBusy, JudgeLost, RemoteJudge, SampleToJudge
from halo_forge.judge.cluster.node import IDLE_COMMANDS_PER_CPU, NodeJob
from halo_forge.judge.hosts.capacity import EpisodeCapacity
from halo_forge.judge.hosts.concurrency import CommandSlots
from halo_forge.judge.hosts.placing import COMMANDS_PER_CPU
from halo_forge.types import JSONObject, Problem, Verdict

_END_TIMEOUT_S = 5.0  # shorter than the minute that Ray's client would wait for a lost cluster


def import_ray_nodes() -> ModuleType:
    """Import and return `halo_forge.judge.cluster.ray_nodes`. Raises `UserError` if Ray is not installed."""
    if container_host() is not None:
        raise UserError("the container cannot join a Ray cluster; give [[--cluster]] the URLs of halo-forge serve")
    os.environ["RAY_ENABLE_AUTO_CONNECT"] = "0"  # Ray must not start a cluster by itself; it reads this on import
    try:
        return import_module("halo_forge.judge.cluster.ray_nodes")
    except ModuleNotFoundError as error:
        advice = missing_build("cluster") or f"run: {pip_install('halo-forge[cluster]')}"
        raise UserError(f"[[--cluster]] needs {error.name}; {advice}") from error


class RayProcess:
    """Implements `dispatch.Cluster`. Its first call raises `UserError` if Ray can't be joined."""

    def __init__(self, address: str, job: NodeJob, problems: Mapping[str, Problem], cancel: threading.Event) -> None:
        self._address = address
        self._cancel = cancel
        self.description: JSONObject = {}
        self._child = RemoteObject(f"{__name__}:open_client", address, job, problems)

    def new_judges(self) -> Iterator[RemoteJudge]:
        try:
            # Fetch the description now: the result needs it, and the cluster may be gone by then.
            self.description = self.description or self._child.call("description", cancel=self._cancel)
            while (judge_info := self._child.call("new_judge", cancel=self._cancel)) is not None:
                yield RayJudgeProxy(self._child, *judge_info)
        except HostLost as error:
            raise ClusterLost(
                f"the connection to the Ray cluster {quote(self._address)} has ended. Finished work is kept: "
                "to resume, repeat the command when 'ray status' shows the cluster again, or without [[--cluster]]"
            ) from error

    def close(self) -> None:
        """Leave the cluster."""
        self._child.close(_END_TIMEOUT_S)


class RayJudgeProxy:
    """A `RemoteJudge` that also hosts the workspaces of episodes. It forwards calls to a `RayJudge` in the child."""

    def __init__(self, child: RemoteObject, number: int, machine: str, cpus: int) -> None:
        self._child = child
        self._number = number
        self.machine = machine
        self.cpus = cpus
        self.capacity = EpisodeCapacity(0, "it is not open yet")
        self.slots = CommandSlots(COMMANDS_PER_CPU * cpus, max_idle=IDLE_COMMANDS_PER_CPU * cpus)

    def open(self) -> str:
        tier, self.capacity = self._call("open")
        return str(tier)

    def judge(self, answers: Sequence[SampleToJudge]) -> list[Verdict]:
        return list(self._call("call_node", "judge", answers))

    def call_host(self, cancel: threading.Event, method: str, *arguments: object) -> Any:
        """Call a method of the judge's `Host`, passing problems by id. Raises `JudgeLost` if the judge is lost."""
        return self._call("call_node", "call_host", method, *arguments, cancel=cancel)

    def is_reachable(self) -> bool | None:
        try:
            can_judge: bool | None = self._call("is_reachable")
        except JudgeLost:
            return False
        return can_judge

    def close(self) -> None:
        wait([self._child.submit("close_judge", self._number)], _END_TIMEOUT_S)

    def _call(self, method: str, *arguments: object, cancel: threading.Event | None = None) -> Any:
        try:
            value = self._child.call("call_judge", self._number, method, *arguments, cancel=cancel)
        except HostLost as error:
            raise JudgeLost("Ray's client has ended") from error
        if isinstance(value, JudgeLost | CpusBusy):
            raise value
        return value


@contextmanager
def open_client(address: str, job: NodeJob, problems: Mapping[str, Problem]) -> Iterator[object]:
    """Connect to the cluster, and yield its `RayCluster`. This runs in the child process."""
    ray_nodes = import_ray_nodes()
    with ray_nodes.joined(address):
        yield ray_nodes.RayCluster(job, problems)
