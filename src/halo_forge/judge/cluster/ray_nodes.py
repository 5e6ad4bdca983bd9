"""Starts a judge as a Ray actor on each machine of a cluster. The run's process has to be on one of the machines.

Up to four CPUs of a machine share a judge, because one Python process cannot keep more of them busy with short
programs. Ray is not asked to restart or retry anything: it waits 15 seconds to be sure that a machine is gone, while we
can give that machine's samples to others after one second.

Limits: several runs can share a cluster, but a judge keeps its CPUs until its run ends. A trainer's judges
reserve no CPUs, because each process of the trainer starts its own judges.
"""

from __future__ import annotations

import itertools
import logging
import random
import signal
import socket
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import Any

import ray
from ray.exceptions import ActorUnavailableError, GetTimeoutError, RayError, RayTaskError
from ray.util.scheduling_strategies import NodeAffinitySchedulingStrategy

from halo_forge.errors import HaloForgeError, ToolchainError, UserError, first_line, quote
from halo_forge.judge.cluster.dispatch import BATCHES_IN_FLIGHT, CpusBusy, JudgeLost
from halo_forge.judge.cluster.node import IDLE_COMMANDS_PER_CPU, NodeJob, NodeJudge, NodeReport, report
from halo_forge.judge.hosts.capacity import EpisodeCapacity
from halo_forge.judge.hosts.placing import COMMANDS_PER_CPU
from halo_forge.types import JSONObject, Problem

AUTO = "auto"
_CPUS_PER_JUDGE = 4
_CONNECT_TIMEOUT_S = 10.0
_REPORT_TIMEOUT_S = 120.0
_START_TIMEOUT_S = 30.0  # if a judge's process has not started by then, its CPUs count as busy
_SPARE_CALLS = 4  # extra concurrent calls per actor: ping, is_waiting, interrupt and close_episode


@contextmanager
def joined(address: str) -> Iterator[None]:
    """Connect to a running Ray cluster until the context ends. Raises `UserError` if that fails."""
    _check_address(address)
    sigterm_handler = signal.getsignal(signal.SIGTERM)  # Ray installs a handler that exits at once
    try:
        ray.init(address, log_to_driver=False, logging_level=logging.ERROR, configure_logging=False)
    except ConnectionError as error:
        why = "no Ray runs on this machine; start it, or name a cluster's head as HOST:PORT"
        if address != AUTO:
            why = f"{first_line(error)} (for a server of halo-forge serve, write http://{address})"
        raise UserError(f"[[--cluster {quote(address)}]]: {why}") from error
    except (RayError, RuntimeError, ValueError, TimeoutError) as error:
        raise UserError(f"[[--cluster {quote(address)}]]: {first_line(error)}") from error
    finally:
        if threading.current_thread() is threading.main_thread():
            signal.signal(signal.SIGTERM, sigterm_handler)
    try:
        yield
    finally:
        ray.shutdown()


def _check_address(address: str) -> None:
    """Refuse a malformed or unreachable address quickly. Ray would try for a minute, and may then end the process."""
    if address == AUTO:
        return
    host, colon, port = address.rpartition(":")
    if not (host and colon and port.isdecimal()) or "/" in address:
        raise UserError(f"[[--cluster {quote(address)}]]: give HOST:PORT of the cluster's head, or auto")
    try:
        socket.create_connection((host.strip("[]"), int(port)), _CONNECT_TIMEOUT_S).close()
    except (OSError, OverflowError) as error:
        raise UserError(f"[[--cluster {quote(address)}]]: nothing answers there ({error}); see 'ray status'") from None


@dataclass(frozen=True, slots=True)
class _CpuGroup:
    """The CPUs of one node that one judge uses."""

    node: str  # Ray's node id
    first_cpu: int
    machine: str = field(compare=False)
    cpus: int = field(compare=False)


class RayCluster:
    """The judges on the cluster to which `joined` has connected. `ray_process` refers to them by number."""

    def __init__(self, job: NodeJob, problems: Mapping[str, Problem]) -> None:
        self.job = job
        self.problems = ray.put(problems)  # sent to each machine once
        self._numbers = itertools.count()
        self._judges: dict[int, RayJudge] = {}

    def new_judge(self) -> tuple[int, str, int] | None:
        """Start a judge, and return its number, its machine and its CPUs; ``None`` if all CPUs have a judge."""
        in_use = {judge.group for judge in self._judges.copy().values()}  # other threads close judges
        free_groups = [group for group in _cpu_groups() if group not in in_use]
        if not free_groups:
            return None
        group = random.choice(free_groups)  # other runs may use the same cluster, and would all take the first CPUs
        number = next(self._numbers)
        self._judges[number] = RayJudge(group, self)
        return number, group.machine, group.cpus

    def call_judge(self, number: int, method: str, *arguments: object) -> Any:
        """Call a judge's method. `JudgeLost` and `CpusBusy` are returned, as `RemoteObject` would convert them."""
        if (judge := self._judges.get(number)) is None:
            return JudgeLost("it was closed")
        try:
            return getattr(judge, method)(*arguments)
        except (JudgeLost, CpusBusy) as error:
            return error

    def close_judge(self, number: int) -> None:
        if (judge := self._judges.pop(number, None)) is not None:
            judge.close()

    def description(self) -> JSONObject:
        return {"ray": ray.__version__}


class RayJudge:
    """A `NodeJudge` on one node of the cluster. A run uses it through `halo_forge.judge.cluster.ray_process`."""

    def __init__(self, group: _CpuGroup, cluster: RayCluster) -> None:
        self.group = group
        self._cluster = cluster
        max_commands = (COMMANDS_PER_CPU + IDLE_COMMANDS_PER_CPU) * group.cpus
        options = {
            "num_cpus": group.cpus if cluster.job.reserves_cpus else 0,
            "max_concurrency": BATCHES_IN_FLIGHT + max_commands + _SPARE_CALLS,
            "scheduling_strategy": NodeAffinitySchedulingStrategy(group.node, soft=False),
            # Ray would kill the sandbox's guard process, and then nothing would kill the judge's other descendants.
            "runtime_env": {"env_vars": {"RAY_kill_child_processes_on_worker_exit": "false"}},
        }
        self._actor = ray.remote(NodeJudge).options(**options).remote()

    def open(self) -> tuple[str, EpisodeCapacity]:
        """Prepare this Ray actor for judging, and return the tier of its sandbox and its capacity for episodes."""
        try:
            ray.get(self._actor.ping.remote(), timeout=_START_TIMEOUT_S)
            opening = self._actor.open.remote(self._cluster.job, self._cluster.problems, self.group.cpus)
            installation, tier, capacity = ray.get(opening)
        except RayTaskError as error:
            ray.kill(self._actor)
            if isinstance(error.cause, HaloForgeError):
                raise error.cause from None
            raise ToolchainError(first_line(error.cause)) from error
        except GetTimeoutError as error:
            raise CpusBusy from error
        except RayError as error:
            raise JudgeLost(_last_line(error)) from error
        if (difference := self._cluster.job.installation.difference(installation)) is not None:
            ray.kill(self._actor)
            raise ToolchainError(difference)
        return str(tier), capacity

    def call_node(self, method: str, *arguments: object) -> Any:
        """Call a method of the `NodeJudge`. If it returns an error, that error is raised."""
        try:
            value = ray.get(getattr(self._actor, method).remote(*arguments))
        except RayError as error:
            raise JudgeLost(type(error).__name__) from error
        if isinstance(value, HaloForgeError):
            raise value
        return value

    def is_reachable(self) -> bool | None:
        try:
            ray.get(self._actor.ping.remote())
        except ActorUnavailableError:  # Ray does not know yet whether the actor has died
            return None
        except RayError:
            return False
        return True

    def close(self) -> None:
        """End the Ray actor, which releases its CPUs."""
        if ray.is_initialized():
            with suppress(RayError):
                ray.kill(self._actor)


def reports() -> Iterator[tuple[str, int, NodeReport | str]]:
    """For each node: its name, its number of CPUs, and its report or the reason why there is none."""
    groups = list(_cpu_groups())
    machine_names = {group.node: group.machine for group in groups}
    cpus = {node_id: sum(group.cpus for group in groups if group.node == node_id) for node_id in machine_names}
    pending_reports = {
        node_id: ray.remote(report)
        .options(num_cpus=0, max_retries=0, scheduling_strategy=NodeAffinitySchedulingStrategy(node_id, soft=False))
        .remote()
        for node_id in machine_names
    }
    for node_id, machine in machine_names.items():
        try:
            yield machine, cpus[node_id], ray.get(pending_reports[node_id], timeout=_REPORT_TIMEOUT_S)
        except RayError as error:
            yield machine, cpus[node_id], _last_line(error)


def _cpu_groups() -> Iterator[_CpuGroup]:
    for node in ray.nodes():
        cpus = int(node["Resources"].get("CPU", 0)) if node["Alive"] else 0
        for first_cpu in range(0, cpus, _CPUS_PER_JUDGE):
            count = min(_CPUS_PER_JUDGE, cpus - first_cpu)
            yield _CpuGroup(node["NodeID"], first_cpu, node["NodeManagerHostname"], count)


def _last_line(error: RayError) -> str:
    """The line that says what went wrong. Ray puts a traceback of the other machine before it."""
    lines = [line.strip() for line in str(error).splitlines() if line.strip()]
    fallback = lines[0] if lines else type(error).__name__
    return next((line for line in reversed(lines) if "Error: " in line), fallback)
