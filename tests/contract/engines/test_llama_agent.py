"""An agent on both builds of llama.cpp, with a tiny model that answers everything with the same tool call."""

from __future__ import annotations

import re
import threading
from contextlib import closing
from dataclasses import replace
from itertools import pairwise
from pathlib import Path

import pytest

import halo_forge as hf
from halo_forge.errors import ModelError, StoreError
from halo_forge.models.base import SamplingSettings
from halo_forge.models.llamacpp import library
from halo_forge.models.llamacpp.build import RunningModel, ServerPlan
from halo_forge.models.llamacpp.engine import LlamaCppEngine
from halo_forge.types.episode import Step
from support.episodes.agents import project
from support.episodes.programs import stored_episode
from support.models.fixtures_models import own_llama_server
from support.models.small_gguf import talkative_gguf
from support.servers.real_servers import free_port, started

pytestmark = pytest.mark.nightly

TEMPLATE = Path(__file__).parents[3] / "examples/chatml-tools.jinja"
CALL = {"Ġand": "<tool_call>", "def": 'Ċ{"name":Ġ"bash",Ġ"arguments":Ġ{"command":Ġ"seqĠ9"}}Ċ', "for": "</tool_call>"}


@pytest.fixture(scope="module")
def caller(model_path: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    tokens = ["", *CALL.values(), "<|im_end|>"]
    shares = {last: {following: 1.0} for last, following in pairwise(tokens)}
    return talkative_gguf(model_path, tmp_path_factory.mktemp("caller") / "caller.gguf", shares, CALL)


@pytest.fixture(params=["llamacpp", "llama-server"])
def engine(request: pytest.FixtureRequest) -> str:
    if request.param == "llama-server":
        own_llama_server()
    return str(request.param)


def test_calls_are_parsed_and_each_episode_keeps_its_cache_until_the_context_is_full(
    caller: Path, engine: str, tmp_path: Path
) -> None:
    options = {"chat_template": str(TEMPLATE), "slots": "2", "threads": "1", "context": "3000"}
    problems = [project(name) for name in "abc"]
    result = hf.run(caller, problems, agent=True, engine=engine, engine_option=options, output=tmp_path / "r.json")
    assert result.agent is not None
    assert (list(result.agent.endings), result.agent.format_errors) == (["context_full"], 0)
    assert result.agent.commands == result.agent.steps > 3 * 20
    assert result.records()[0]["messages"][3]["content"].endswith("8\n9\n")
    assert all(one["cached_tokens"] >= 0.9 * one["prompt_tokens"] for one in result.records())
    assert result.setting("model", "deterministic") is False


def test_a_template_that_ignores_tools_is_named(caller: Path, tmp_path: Path) -> None:
    with pytest.raises(ModelError, match=r"ignores tools.*chat_template"):
        hf.run(caller, [project("a")], agent=True, engine_option={"slots": "1"}, output=tmp_path / "r.json")


def test_a_template_that_prints_no_calls_gets_the_name_of_one_that_works(caller: Path, tmp_path: Path) -> None:
    own = tmp_path / "own.jinja"
    own.write_text(
        "<|im_start|>system\n{% if tools %}{{ tools | tojson }}{% endif %} Call them in <tool_call> tags.<|im_end|>\n"
        "{% for one in messages %}<|im_start|>{{ one.role }}\n{{ one.content }}<|im_end|>\n{% endfor %}"
        "{% if add_generation_prompt %}<|im_start|>assistant\n{% endif %}"
    )

    def commands(template: str) -> int:
        options = {"chat_template": template, "slots": "1", "threads": "1"}
        settings = {"agent": True, "max_steps": 2, "engine_option": options, "output": tmp_path / "r.json"}
        return hf.run(caller, [project("a")], **settings).agent.commands

    with pytest.raises(ModelError, match="never prints a call") as refusal:
        commands(str(own))
    (advised,) = re.findall(r"chat_template=(.+\.jinja)", str(refusal.value))
    assert commands(advised) == 2


def test_a_higher_option_for_the_context_continues_an_episode(caller: Path, tmp_path: Path) -> None:
    def steps_at(context: int) -> int:
        options = {"chat_template": str(TEMPLATE), "slots": "1", "threads": "1", "context": str(context)}
        result = hf.run(caller, [project("a")], agent=True, engine_option=options, output=tmp_path / "r.json")
        return result.agent.steps

    assert 0 < steps_at(1024) < steps_at(1536)
    with pytest.raises(StoreError, match="other settings"):
        steps_at(1280)


def test_a_server_that_is_restarted_with_a_longer_context_continues_an_episode(caller: Path, tmp_path: Path) -> None:
    def steps_at(context: int) -> tuple[Step, ...]:
        port = free_port()
        options = f"--port {port} --ctx-size {context} --parallel 1 --threads 1 --jinja --chat-template-file".split()
        with started(["llama-server", "--model", str(caller), *options, str(TEMPLATE)], {}, port, tmp_path) as server:
            hf.run(f"{server.root}/v1", [project("a")], agent=True, output=tmp_path / "r.json")
        episode = stored_episode(tmp_path / "r.samples.jsonl")
        assert (episode.ending, episode.context) == ("context_full", context)
        return episode.finished_steps

    before, after = steps_at(1024), steps_at(1536)
    assert 0 < len(before) < len(after)
    assert after[: len(before)] == before  # the server draws the ids of calls at random


@pytest.mark.parametrize(("loads", "expected"), [(8192, 8192), (4000, 2048)])
def test_work_in_a_repository_gets_the_whole_context_if_that_loads(
    caller: Path, loads: int, expected: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    def load(plan: ServerPlan, cancel: threading.Event) -> RunningModel:
        if plan.context > loads:
            raise ModelError("out of memory")
        return library.build().load(plan, cancel)

    monkeypatch.setattr("halo_forge.models.prompts.prompting.CONVERSATION_CONTEXT", 2048)
    settings = SamplingSettings(reuses_prompts=True, needs_long_context=True)
    with closing(LlamaCppEngine(caller, settings, 100, build=replace(library.build(), load=load))) as engine:
        engine.load_model(threading.Event())
        assert engine.capabilities.context == expected
