"""What solvers and engines know of each other, and the exchange between them."""

from __future__ import annotations

import json
import re
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

from halo_forge import models
from halo_forge.models import base
from halo_forge.models.function import FunctionEngine
from halo_forge.models.messages import Message, Prompt, Request
from halo_forge.models.remote.connecting.address import parse_address
from halo_forge.models.remote.engine import OpenAIEngine
from halo_forge.solvers.agent.solver import AgentSolver
from halo_forge.solvers.base import AgentSettings
from halo_forge.solvers.episodes.request_queue import RequestQueue
from halo_forge.types import Prices
from halo_forge.types.episode import AgentFormat
from support.episodes.loops import TOOLS
from support.servers.asking import HASTY
from support.servers.serving import Act, Body, answer, serving


def test_engines_know_nothing_of_agents() -> None:
    files = Path(models.__file__).parent.rglob("*.py")
    # The exceptions are a header, a type of OpenAI's API, a flag of llama-server, and a documented attribute.
    knows = re.compile(r'(?<!"user-)agent(?!_message"|_support"|\|)|episode', re.IGNORECASE)
    assert [file.name for file in files if knows.search(file.read_text())] == []


def test_an_agents_identity_is_stored_as_it_was_released() -> None:
    agent = AgentSettings(AgentFormat.TOOLS, 100, "halo-forge 1", 3.0, Prices(1.0, 2.0))
    sampling = AgentSolver(TOOLS, agent).sampling(base.SamplingSettings(left_to_server=("top_k",)))
    identity = sampling.identity(agent=agent.identity())
    del identity["prompt_revision"]  # a stored run without it has the first
    assert json.dumps(identity) == (
        '{"temperature": 0.7, "top_p": 0.95, "max_tokens": 512, "seed": 0, "system_prompt": null, '
        '"prompt_style": "auto", "stop": [], "left_to_server": ["top_k"], "agent": {"format": "tools", '
        '"max_steps": 100, "prompts": "halo-forge 1", "max_cost": 3.0, '
        '"prices": {"prompt": 1.0, "completion": 2.0, "cached": null}}, "top_k": null}'
    )


def test_a_plug_in_may_state_its_capabilities_as_agent_support() -> None:
    class PlugIn(FunctionEngine):
        agent_support = base.Capabilities(lanes=7, context=99)

    assert base.capabilities(PlugIn(str, base.SamplingSettings(), "plug-in")) == base.Capabilities(7, 99)


def test_several_requests_of_one_sample_are_open_at_once_and_each_gets_its_own_reply() -> None:
    all_arrived = threading.Event()
    stop = threading.Event()

    def act(number: int, body: Body) -> Act:
        if number == 2:
            all_arrived.set()
        return Act(answer(body), until=all_arrived)

    with (
        serving(act) as server,
        closing(OpenAIEngine(parse_address(server.url, {}), base.SamplingSettings(), retry=HASTY)) as engine,
        ThreadPoolExecutor(4) as threads,
    ):
        exchange = RequestQueue(engine, stop, lambda reply: None)
        threads.submit(exchange.serve)
        requests = [Request(Prompt("p", (Message("user", text),), seed=10), first_index=5) for text in "abc"]
        try:
            replies = list(threads.map(exchange.ask, requests))
        finally:
            stop.set()
    assert [(reply.key, reply.text) for reply in replies] == [(("p", 5), f"{text} 15") for text in "abc"]
