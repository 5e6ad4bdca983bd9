"""Plays episodes of the agent's loop without a sandbox, in a workspace that only records its commands."""

from __future__ import annotations

import contextlib
import itertools
import threading
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from halo_forge.errors import HostLost, JudgeError
from halo_forge.models.base import Engine, GenerationRequest, SamplingSettings, capabilities
from halo_forge.models.messages import Prompt, Reply, Request, ToolCall
from halo_forge.models.remote.connecting.address import parse_address
from halo_forge.models.remote.connecting.http import RetryPolicy
from halo_forge.models.remote.engine import OpenAIEngine
from halo_forge.solvers.agent.config import AgentConfig, default_agent_config
from halo_forge.solvers.agent.loop import Agent
from halo_forge.solvers.base import AgentSettings
from halo_forge.solvers.episodes.parallel import ParallelEpisodes
from halo_forge.store.steps import StepLog
from halo_forge.types import Answer, CommandResult, FinishReason, Language, Problem, Sample, SampleForm
from halo_forge.types.episode import AgentFormat
from support.servers.asking import HASTY

TASK = Problem("task", "Do it.", Language.PYTHON)
TOOLS = default_agent_config(AgentFormat.TOOLS)
TEXT = default_agent_config(AgentFormat.TEXT)


@dataclass
class Notebook:
    """A workspace whose commands print themselves, and whose changes are the list of those commands.

    A command that starts with ``false`` fails, the command ``crash`` breaks the sandbox, and ``lose N`` loses the
    first N workspaces.
    """

    path: str
    number: int
    commands: list[str] = field(default_factory=list)

    def run(self, command: str) -> CommandResult:
        if command == "crash":
            raise JudgeError("the sandbox broke")
        if command.startswith("lose ") and self.number < int(command.split()[1]):
            raise HostLost("the machine is off")
        self.commands.append(command)
        return CommandResult(command.removeprefix("false ").encode(), int(command.startswith("false")))

    def answer(self, submitted: str | None = None) -> Answer:
        return Answer("; ".join(self.commands) if submitted is None else submitted, SampleForm.PATCH)


class Notebooks:
    """Gives each episode a `Notebook`."""

    def __init__(self) -> None:
        self._numbers = itertools.count()

    def describe(self, problem: Problem) -> str:
        return problem.prompt

    @contextlib.contextmanager
    def open(
        self, problem: Problem, path: str, env: Mapping[str, str], cpu_s: float, overlay: object = None
    ) -> Iterator[Notebook]:
        yield Notebook(path, next(self._numbers))


@contextlib.contextmanager
def agent_in(folder: Path, config: AgentConfig = TOOLS, context: int | None = None, **limits: Any) -> Iterator[Agent]:
    """An agent that keeps its steps in `folder`, and resumes those that are there."""
    settings = AgentSettings(config.format, **{"max_steps": 20, "prompts": config.name, **limits})
    with contextlib.closing(StepLog(folder / "steps.jsonl", lambda key: False)) as log:
        yield Agent(config, settings, SamplingSettings(), Notebooks(), log, context)


def reply(text: str = "", *commands: str, **fields: Any) -> Reply:
    """A reply of 7 tokens to a prompt of 100, with a tool call for each command."""
    calls = tuple(ToolCall("", "bash", {"command": command}) for command in commands)
    usual = {"finish_reason": FinishReason.STOP, "n_tokens": 7, "prompt_tokens": 100, "tool_calls": calls}
    return Reply(TASK.id, 0, text, **(usual | fields))


def play(folder: Path, *replies: Reply, **settings: Any) -> tuple[Sample, list[Prompt]]:
    """Play one episode with these replies, and then "Done.". Returns its sample, and the prompts that were sent."""
    prompts: list[Prompt] = []
    remaining = iter(replies)

    def ask(request: Request) -> Reply:
        prompts.append(request.prompt)
        return next(remaining, reply("Done."))

    with agent_in(folder, **settings) as agent:
        return agent.play(ask, TASK, 0, 0), prompts


def play_on(engine: Engine, folder: Path, problems: Sequence[Problem] = (TASK,), **settings: Any) -> list[Sample]:
    """Play one episode of each problem on an engine, side by side. Returns the samples in the problems' order."""
    requests = [GenerationRequest(problem, 0, 1) for problem in problems]
    with agent_in(folder, context=capabilities(engine).context, **settings) as agent:
        lanes = ParallelEpisodes(engine, agent.play, len(problems), lambda reply: None, is_new_run=False)
        samples = {sample.problem_id: sample for sample in lanes.generate(requests, threading.Event())}
    return [samples[problem.id] for problem in problems]


@contextlib.contextmanager
def server_engine(url: str, retry: RetryPolicy = HASTY, key: str | None = None, **settings: Any) -> Iterator[Engine]:
    """The engine of a server, as an agent with tools opens it."""
    sampling = SamplingSettings(**{"reuses_prompts": True, "offers_tools": True, "needs_chat": "--agent", **settings})
    with contextlib.closing(OpenAIEngine(parse_address(url, {}), sampling, retry=retry, key=key)) as engine:
        yield engine


def ending(sample: Sample) -> str | None:
    """Why the sample's episode ended."""
    assert sample.episode is not None
    return sample.episode.ending
