"""halo-forge's own loop as a `halo_forge.solvers.base.Solver`: it tests the engine, and then plays the episodes."""

from __future__ import annotations

import contextlib
import logging
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace

from halo_forge.advice import say
from halo_forge.models.base import Engine, Sampler, SamplingSettings
from halo_forge.models.messages import Reply
from halo_forge.solvers.agent.config import AgentConfig, template_variables
from halo_forge.solvers.agent.loop import Agent
from halo_forge.solvers.agent.replies import step_from_reply
from halo_forge.solvers.base import AgentSettings, SolverSession
from halo_forge.solvers.episodes import probe
from halo_forge.solvers.episodes.workspaces import LocalWorkspaces
from halo_forge.store.steps import StepLog
from halo_forge.types import FinishReason
from halo_forge.types.episode import AgentFormat, Call, Step

_log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class AgentSolver:
    """Lets the model work in a shell, with the prompts and rules of `config` and within the limits of `agent`."""

    config: AgentConfig
    agent: AgentSettings

    def sampling(self, settings: SamplingSettings) -> SamplingSettings:
        temperature = settings.temperature if self.config.temperature is None else self.config.temperature
        return replace(
            settings,
            temperature=temperature,
            needs_chat=say("[[--agent]]"),
            reuses_prompts=True,
            offers_tools=self._has_tools,
        )

    def check(self, model: Engine | Sampler, workspaces: Callable[[], LocalWorkspaces]) -> list[str]:
        engine = probe.as_engine(model)
        workspaces()  # this call and the next ones are made only for their errors and warnings
        if self._has_tools:
            _tool_advice(engine, self.config)
        probe.stated_context(engine)
        return probe.repository_warnings(engine)

    @contextlib.contextmanager
    def open(self, model: Engine | Sampler, session: SolverSession) -> Iterator[Sampler]:
        engine = probe.as_engine(model)
        with session.workspaces() as workspaces:
            config = self.config
            # Skip the test for a Python function as the model: it refuses nothing, and may keep state.
            if self._has_tools or engine.info.engine != "function":
                config = check_conversation(engine, config, session.cancel)
            context = probe.check_context(engine, session.cancel)

            with contextlib.closing(StepLog(session.store.files.steps, session.store.has_answer)) as log:
                agent = Agent(config, self.agent, engine.settings, workspaces, log, context, session.on_episode)
                yield session.episodes(engine, agent.play)

    @property
    def _has_tools(self) -> bool:
        return self.config.format is AgentFormat.TOOLS


def _tool_advice(engine: Engine, config: AgentConfig) -> str:
    # A file of mini-swe-agent, in which a command submits the work, decides the format itself.
    return probe.tool_advice(engine, has_text_format=not config.submitting.needs_command)


def check_conversation(engine: Engine, config: AgentConfig, cancel: threading.Event) -> AgentConfig:
    """Play a small conversation: a call, its result, a format error, and another turn. No command is run.

    Returns `config`, or a variant of it that keeps replies with a format error, if the engine needs alternating roles.
    Raises `ModelError` if the engine makes no tool call or refuses the conversation. That would happen in the episodes
    too, and count as the model's failure.
    """
    if config.format is AgentFormat.TOOLS:
        question, first_step = probe.first_tool_call(engine, _tool_advice(engine, config), cancel)
        reply = probe.next_reply(engine, config.format, question, [first_step], cancel)
        second_reply = probe.require_accepted(reply, engine, "a tool call and its result")
    else:  # the conversation is plain text, so invented replies are enough
        question = probe.QUESTIONS[0]
        first_step = Step("I list the files.", (Call(id="", command="ls", output=probe.OUTPUT),))
        second_reply = Reply(prompt_id="", index=0, text="")
    # Marking the reply as truncated gives a format error that has the model's own thinking.
    cut_reply = replace(second_reply, finish_reason=FinishReason.LENGTH)
    error_step = step_from_reply(cut_reply, config, 1, template_variables(question))
    reply = probe.next_reply(engine, config.format, question, [first_step, error_step], cancel)
    if reply.refusal is not None and error_step.is_dropped:
        _log.warning("%s needs a reply before each message, so replies with a format error are kept", engine.info.name)
        config = replace(config, drops_bad_replies=False)
        kept_error_step = replace(error_step, is_dropped=False)
        reply = probe.next_reply(engine, config.format, question, [first_step, kept_error_step], cancel)
    probe.require_accepted(reply, engine, "a format error")
    return config
