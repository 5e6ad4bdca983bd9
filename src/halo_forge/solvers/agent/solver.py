"""halo-forge's own loop as a `halo_forge.solvers.base.Solver`: it tests the engine, and then plays the episodes."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace

from halo_forge.episode import AgentFormat
from halo_forge.errors import ModelError
from halo_forge.models.base import Engine, Sampler, SamplingSettings, capabilities
from halo_forge.models.messages import Reply
from halo_forge.solvers.agent import probe
from halo_forge.solvers.agent.config import AgentConfig
from halo_forge.solvers.agent.lanes import Lanes
from halo_forge.solvers.agent.loop import Agent, Workspaces
from halo_forge.solvers.agent.watching import CacheWatch
from halo_forge.solvers.base import AgentSettings, Session
from halo_forge.store.steps import StepLog

_MAX_LANES = 32  # unless --concurrency says more; each has a workspace
_COMMANDS_PER_WORKER = 2  # a command may wait instead of computing


@dataclass(frozen=True, slots=True)
class AgentSolver:
    """Lets the model work in a shell, with the prompts and rules of `config` and within the limits of `agent`."""

    config: AgentConfig
    agent: AgentSettings

    def sampling(self, settings: SamplingSettings) -> SamplingSettings:
        temperature = settings.temperature if self.config.temperature is None else self.config.temperature
        return replace(
            settings, temperature=temperature, needs_chat="--agent", reuses_prompts=True, offers_tools=self._has_tools
        )

    def check(self, model: Engine | Sampler, workspaces: Callable[[], Workspaces]) -> list[str]:
        engine = conversing(model)
        workspaces()
        if self._has_tools:
            probe.tool_advice(engine)
        probe.stated_context(engine)
        return []

    @contextlib.contextmanager
    def open(self, model: Engine | Sampler, session: Session) -> Iterator[Sampler]:
        engine = conversing(model)
        workspaces = session.workspaces()
        config = self.config
        if self._has_tools or engine.info.engine != "function":  # a function refuses nothing, and may count its calls
            config = probe.check_conversation(engine, config, session.cancel)
        context = probe.check_context(engine, session.cancel)

        lanes = capabilities(engine).lanes
        if session.concurrency is None:
            lanes = min(lanes, _MAX_LANES)
        busy = threading.Semaphore(_COMMANDS_PER_WORKER * session.workers)
        on_reply = watching_cache(engine, session)
        store = session.store
        is_new_run = not (store.judged_keys or store.waiting_keys)
        with contextlib.closing(StepLog(store.files.steps, store.has_answer)) as log:
            agent = Agent(config, self.agent, engine.settings, workspaces, log, context, busy, session.on_episode)
            yield Lanes(engine, agent.play, min(lanes, session.samples), on_reply, is_new_run=is_new_run)

    @property
    def _has_tools(self) -> bool:
        return self.config.format is AgentFormat.TOOLS


def watching_cache(engine: Engine, session: Session) -> Callable[[Reply], None]:
    """`Session.on_step`, with a warning if tokens cost money and none come from a cache."""
    is_paid = session.has_prices or capabilities(engine).is_hosted
    return CacheWatch(session.on_step) if is_paid else session.on_step


def conversing(model: Engine | Sampler) -> Engine:
    """The model as an engine. Raises `ModelError` if it takes no conversations."""
    if isinstance(model, Sampler):
        raise ModelError(f"engine {model.info.engine} answers problems, not conversations; it can't be an agent")
    return model
