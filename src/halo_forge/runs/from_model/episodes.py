"""Decides how many episodes of a run execute concurrently, and on which machines their workspaces are."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager

from halo_forge.judge.hosts.capacity import PROGRAM_FOOTPRINT, SHELL_FOOTPRINT, episode_capacity
from halo_forge.judge.hosts.local import LocalHosts
from halo_forge.judge.hosts.placing import HostedWorkspaces
from halo_forge.runs.session.judging import Judging
from halo_forge.runs.spec import RunSpec
from halo_forge.solvers.base import AgentSettings
from halo_forge.types.plan import EpisodePlan

_EPISODES_PER_REPLICA = 32  # at once, in halo-forge's own agent loop; each has a workspace
_PROGRAMS_PER_WORKER = 2  # default; each agent program takes up to 1 GB and uses wall-clock timeouts


def plan_episodes(
    spec: RunSpec, agent: AgentSettings, lanes: int | None, episodes: int, replicas: int = 1
) -> EpisodePlan:
    """Plan the remaining `episodes`. `lanes` is how many conversations the engine runs in parallel, if it is known."""
    is_program = agent.program is not None
    default = _PROGRAMS_PER_WORKER * spec.worker_count if is_program else _EPISODES_PER_REPLICA * replicas
    at_once = min(spec.concurrency or default, episodes, lanes or episodes)
    if spec.uses_ray and not is_program:
        return EpisodePlan(at_once, on_nodes=True)
    capacity = episode_capacity(spec.worker_count, PROGRAM_FOOTPRINT if is_program else SHELL_FOOTPRINT)
    why_fewer = f"fewer than {at_once}, because {capacity.limit}" if capacity.episodes < at_once else None
    return EpisodePlan(min(at_once, capacity.episodes), others_only_judge=spec.cluster is not None, why_fewer=why_fewer)


@contextmanager
def open_workspaces(judging: Judging, cancel: threading.Event, at_once: int | None) -> Iterator[HostedWorkspaces]:
    """The workspaces for the built-in agent loop: on the run's Ray cluster, or else on this machine."""
    if judging.nodes is not None:
        yield HostedWorkspaces(judging.nodes.place)
        return
    with closing(LocalHosts(judging.tasks, judging.config, judging.local_workers, cancel, at_once)) as hosts:
        yield HostedWorkspaces(hosts.place)
