"""What a run needs to let its model work as an agent: the configuration, the settings, and the solver."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Iterator
from dataclasses import replace

from halo_forge.episode import AgentFormat
from halo_forge.errors import ModelError, UserError
from halo_forge.events import Listener, Note
from halo_forge.models.base import AgentSettings, Engine, Sampler, SamplingSettings, agent_support
from halo_forge.runs.counts import Counts
from halo_forge.runs.judging import Judging
from halo_forge.runs.spec import RunSpec
from halo_forge.solvers.agent import probe
from halo_forge.solvers.agent.config import AgentConfig, own_config
from halo_forge.solvers.agent.solver import AgentSolver
from halo_forge.solvers.single import SingleTurn
from halo_forge.store import RunStore
from halo_forge.store.steps import StepLog
from halo_forge.tasks.shell import AgentWorkspaces

_MAX_LANES = 32  # unless --concurrency says more; each has a workspace
_COMMANDS_PER_WORKER = 2  # a command may wait instead of computing


def agent_config(spec: RunSpec) -> AgentConfig:
    """The prompts and rules for a run with ``--agent``.

    Raises:
        UserError: the configuration can't be used.
    """
    wanted = None if spec.agent_format is None else AgentFormat(spec.agent_format)
    if spec.agent_config is None:
        return own_config(wanted or (AgentFormat.TEXT if callable(spec.model) else AgentFormat.TOOLS))
    from halo_forge.solvers.agent.mini import read_config

    config = read_config(str(spec.agent_config))
    if wanted not in (None, config.format):
        raise UserError(
            f"--agent-config {spec.agent_config} is for the format {config.format}; leave --agent-format out"
        )
    return config


def agent_sampling(
    spec: RunSpec, config: AgentConfig, sampling: SamplingSettings, listener: Listener
) -> SamplingSettings:
    """The run's `sampling` with an agent's settings and defaults."""
    max_steps = config.max_steps if spec.max_steps is None else spec.max_steps
    agent = AgentSettings(config.format, max_steps, config.name)
    notes = list(config.notes)
    if config.max_cost is not None and spec.prices is not None:
        agent = replace(agent, max_cost=config.max_cost, prices=spec.prices)
    elif config.max_cost is not None:
        notes.append(f"its cost limit of ${config.max_cost:g} applies only with --price-in and --price-out")
    if agent.max_steps is None and agent.max_cost is None:
        raise UserError(
            f"--agent-config {spec.agent_config} has no step limit, so an episode may never end; add --max-steps N"
        )
    for note in notes:
        listener(Note(f"note: --agent-config: {note}"))
    if config.temperature is not None and "temperature" not in spec.chosen_sampling():
        sampling = replace(sampling, temperature=config.temperature)
    return replace(sampling, agent=agent)


def check_agent(config: AgentConfig, sampler: Sampler, judging: Judging) -> None:
    """The checks of `open_agent` that generate nothing."""
    engine = _engine_of(sampler)
    AgentWorkspaces(judging.tasks)
    if config.format is AgentFormat.TOOLS:
        probe.tool_advice(engine)
    probe.stated_context(engine)


def _engine_of(sampler: Sampler) -> Engine:
    if not isinstance(sampler, SingleTurn):
        raise ModelError(f"engine {sampler.info.engine} answers problems, not conversations; it can't be an agent")
    return sampler.engine


@contextlib.contextmanager
def open_agent(
    spec: RunSpec,
    config: AgentConfig,
    sampler: Sampler,
    judging: Judging,
    store: RunStore,
    counts: Counts,
    cancel: threading.Event,
) -> Iterator[Sampler]:
    """The solver that plays episodes on the engine of `sampler`, after a test of that engine.

    Raises:
        UserError: the engine or the machine can't run an agent.
    """
    engine = _engine_of(sampler)
    workspaces = AgentWorkspaces(judging.tasks)
    lanes = agent_support(engine).lanes
    if spec.concurrency is None:
        lanes = min(lanes, _MAX_LANES)
    commands = _COMMANDS_PER_WORKER * spec.worker_count
    with contextlib.closing(StepLog(store.files.steps, store.has_answer)) as log:
        solver = AgentSolver(engine, config, workspaces, log, min(lanes, counts.to_generate), commands, counts.stepped)
        solver.check_engine(cancel)
        yield solver
