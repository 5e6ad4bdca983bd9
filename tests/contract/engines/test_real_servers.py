"""Episodes on a real Ollama and a real llama-server, in each API that they offer."""

from __future__ import annotations

import json
import re
import threading
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Any

import httpx2
import pytest

from halo_forge.models.base import SamplingSettings
from halo_forge.models.messages import Prompt
from halo_forge.models.remote.connecting.address import parse_address
from halo_forge.models.remote.engine import OpenAIEngine
from halo_forge.models.wire import chat, served
from halo_forge.solvers.agent.solver import check_conversation
from support.episodes.loops import TOOLS, ending, play_on, server_engine
from support.runs.running import read_lines, run, write_problems
from support.servers import real_servers
from support.servers.asking import HASTY
from support.servers.real_servers import CONTEXT, THOUGHT, RealServer

pytestmark = pytest.mark.extended

APIS = ("chat/completions", "responses", "messages")
# Ollama's own API is the default for its address.
PLACES = [
    *(("llama_server", f"v1/{api}") for api in APIS),
    *(("ollama", f"v1/{api}") for api in APIS),
    ("ollama", "v1"),
]
RETRY = replace(HASTY, first_delay_s=0.05, max_delay_s=0.5)  # a model may still be loading


@pytest.fixture(scope="module")
def models(model_path: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("models")
    real_servers.write_models(model_path, folder)
    return folder


@pytest.fixture(scope="module")
def llama_server(models: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealServer]:
    with real_servers.llama_server(models, tmp_path_factory.mktemp("llama-server")) as server:
        yield server


@pytest.fixture(scope="module")
def ollama(models: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealServer]:
    with real_servers.ollama(models, tmp_path_factory.mktemp("ollama")) as server:
        yield server


@pytest.fixture(params=PLACES, ids="-".join)
def place(request: pytest.FixtureRequest) -> tuple[RealServer, str]:
    """A server, and the URL of one of its APIs."""
    name, path = request.param
    server: RealServer = request.getfixturevalue(name)
    return server, f"{server.root}/{path}"


def test_the_rendered_prompt_has_the_earlier_thinking(place: tuple[RealServer, str], tmp_path: Path) -> None:
    server, url = place
    logged_before = server.log.stat().st_size
    with server_engine(f"{url}#good", RETRY) as engine:
        (sample,) = play_on(engine, tmp_path, max_steps=2)
    assert sample.episode is not None
    assert (sample.text, sample.error) == ("seq 9; seq 9", None)
    assert [str(step.reasoning).strip() for step in sample.episode.steps] == [THOUGHT] * 2
    rendered = server.prompt_with_result(logged_before)
    assert re.search(rf"assistant\n<think>\n{THOUGHT}\s+</think>\s+<tool_call>", rendered), rendered


@pytest.mark.nightly(cases=["ollama-v1"])
def test_a_growing_conversation_ends_with_a_full_context(place: tuple[RealServer, str], tmp_path: Path) -> None:
    with server_engine(f"{place[1]}#good", RETRY, max_tokens=64) as engine:
        assert check_conversation(engine, TOOLS, threading.Event()) is TOOLS
        (sample,) = play_on(engine, tmp_path, max_steps=50)
    assert sample.episode is not None
    assert (ending(sample), sample.error) == ("context_full", None)
    assert CONTEXT - 300 < max(step.prompt_tokens or 0 for step in sample.episode.steps) <= CONTEXT


@pytest.mark.parametrize("model", ["broken", "unanswered"])
def test_a_broken_call_and_thinking_alone_are_format_errors(
    place: tuple[RealServer, str], model: str, tmp_path: Path
) -> None:
    with server_engine(f"{place[1]}#{model}", RETRY, max_tokens=16) as engine:
        (sample,) = play_on(engine, tmp_path)
    assert (ending(sample), sample.text, sample.error) == ("format_errors", "", None)


def test_a_call_that_the_limit_cuts_is_not_run_and_is_no_format_error(
    place: tuple[RealServer, str], tmp_path: Path
) -> None:
    with server_engine(f"{place[1]}#good", RETRY, max_tokens=4) as engine:
        (sample,) = play_on(engine, tmp_path)
    assert (ending(sample), sample.text, sample.error) == ("token_limit", "", None)


def test_an_effort_that_ollamas_renderer_lacks_is_omitted(ollama: RealServer) -> None:
    address = parse_address(f"{ollama.root}#good", {})
    with closing(OpenAIEngine(address, SamplingSettings(reasoning_effort="low"))) as engine:
        assert engine.omitted_settings == ("reasoning_effort",)


@pytest.mark.parametrize("parser", ["deepseek", "none"])
def test_llama_server_gives_the_same_verdicts_with_and_without_its_parser(
    llama_server: RealServer, parser: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    write_problems("a")

    def outcome(model: str, limit: int, **settings: Any) -> str:
        url, fields = f"{llama_server.root}/v1#{model}", {"reasoning_format": parser}
        run(model=url, samples=1, greedy=True, max_tokens=limit, request_field=fields, **settings)
        (line,) = read_lines("r.samples.jsonl")
        return str(line["detail"].partition(":")[0] or line["outcome"])

    assert outcome("drafting", 2) == "thinking cut"
    assert outcome("drafting", 16) == "accepted"  # the cut answer is finished
    assert outcome("unanswered", 16, fresh=True) == "thinking cut"


SCHEMA = {"type": "object", "properties": {"path": {"type": "string"}}}
FUNCTION = {"name": "read", "description": "Reads a file", "parameters": SCHEMA}
TWO_TEXTS = [{"type": "text", "text": "One."}, {"type": "text", "text": "Two."}]
REQUESTS: dict[str, Any] = {
    "chat/completions": {
        "tools": [{"type": "function", "function": FUNCTION}],
        "messages": [
            {"role": "developer", "content": "Be brief."},
            {"role": "user", "content": TWO_TEXTS},
            {
                "role": "assistant",
                "content": None,
                "reasoning_content": "Hm.",
                "tool_calls": [
                    {"id": "a", "type": "function", "function": {"name": "read", "arguments": '{"path":"ä"}'}}
                ],
            },
            {"role": "tool", "tool_call_id": "a", "content": TWO_TEXTS},
            {"role": "user", "content": "And now?"},
        ],
    },
    "responses": {
        "instructions": "Be brief.",
        "tools": [{"type": "function", **FUNCTION}],
        "input": [
            {"role": "user", "content": [{**part, "type": "input_text"} for part in TWO_TEXTS]},
            {"role": "user", "content": "Three."},
            {"type": "reasoning", "summary": [], "content": [{"type": "reasoning_text", "text": "Hm."}]},
            {"type": "message", "role": "assistant", "content": [{"type": "output_text", "text": "I look."}]},
            *({"type": "function_call", "call_id": one, "name": "read", "arguments": '{"path":"ä"}'} for one in "ab"),
            *({"type": "function_call_output", "call_id": one, "output": f"text of {one}"} for one in "ab"),
        ],
    },
    "messages": {
        "system": TWO_TEXTS,
        "tools": [{"name": "read", "description": "Reads a file", "input_schema": SCHEMA}],
        "messages": [
            {"role": "user", "content": TWO_TEXTS},
            {
                "role": "assistant",
                "content": [
                    {"type": "thinking", "thinking": "Hm.", "signature": "s"},
                    {"type": "text", "text": "I look."},
                    {"type": "tool_use", "id": "a", "name": "read", "input": {"path": "ä"}},
                ],
            },
            {"role": "user", "content": [{"type": "tool_result", "tool_use_id": "a", "content": TWO_TEXTS}]},
        ],
    },
}


@pytest.mark.parametrize("api", APIS)
def test_the_bridge_makes_the_same_prompt_of_a_request_as_llama_server(llama_server: RealServer, api: str) -> None:
    def post(path: str, body: Any) -> Any:
        sent = {"model": "good", "max_tokens": 1, "max_output_tokens": 1, **body}
        return (
            httpx2.post(f"{llama_server.root}/{path}", json=sent, trust_env=False, timeout=300)
            .raise_for_status()
            .json()
        )

    body = json.dumps(REQUESTS[api]).replace("One.", f"Sent to {api}.")
    post(f"v1/{api}", json.loads(body))
    as_chat = json.loads(body) if api == "chat/completions" else llama_server.converted_request(f"Sent to {api}")
    theirs = post("apply-template", as_chat)["prompt"]
    incoming = served.APIS[f"/{api}"]().read(body.encode())
    ours = post("apply-template", chat.request_fields(Prompt("", incoming.messages, tools=incoming.tools)))["prompt"]
    assert ours == theirs
