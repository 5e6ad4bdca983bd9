"""Real engines and servers compute a prompt once, and stop after the code if they are asked to."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import replace
from itertools import pairwise
from pathlib import Path
from typing import Any

import pytest

from halo_forge.models.base import Engine, GenerationRequest, SamplingSettings
from halo_forge.models.llamacpp import LlamaCppEngine, library
from halo_forge.models.llamacpp.build import Build, RunningModel
from halo_forge.models.llamacpp.options import LlamaOptions
from halo_forge.models.remote.connecting.address import parse_address
from halo_forge.models.remote.engine import OpenAIEngine
from halo_forge.problems import load_problems
from halo_forge.solvers.single import SingleTurn
from halo_forge.types import Anomaly, FinishReason, JSONObject, Language, Problem, PromptStyle, Sample
from support.models.fixtures_models import own_llama_server
from support.models.small_gguf import talkative_gguf
from support.servers import real_servers

pytestmark = pytest.mark.nightly

SAMPLED = SamplingSettings(max_tokens=12, seed=3)
ADD = Problem("add", "Write add(a, b) in Python.", Language.PYTHON, tests="assert add(1, 2) == 3", entry_point="add")
SHORT = [replace(ADD, id=word, prompt=f"{word}: {ADD.prompt * 3}") for word in ("one", "two", "three")]
SHARING = list(load_problems("long-context:500").problems[:6])  # four of one module, and two of another
ENGINES = pytest.mark.parametrize("build", [library.build, own_llama_server], ids=["llamacpp", "llama-server"])
Samples = dict[tuple[str, int], Sample]


def drawn(engine: Engine, problems: list[Problem], count: int, first: int = 0) -> Samples:
    requests = [GenerationRequest(problem, first, count) for problem in problems]
    with closing(SingleTurn(engine)) as sampler:
        return {sample.key: sample for sample in sampler.generate(requests, threading.Event())}


def counting(build: Build, computed: list[int]) -> Build:
    """A build that notes how many tokens of each request's prompt llama.cpp says it has computed."""

    def load(*arguments: Any) -> RunningModel:
        model = build.load(*arguments)
        generate = model.generate

        def counted(body: JSONObject, receive: Callable[[JSONObject], bool]) -> None:
            counts = []

            def noted(chunk: JSONObject) -> bool:
                counts.append(chunk.get("timings", {}).get("prompt_n", 0))
                return receive(chunk)

            generate(body, noted)
            computed.append(max(counts))

        model.generate = counted
        return model

    return replace(build, load=load)


@ENGINES
@pytest.mark.parametrize("options", [LlamaOptions(slots=4), LlamaOptions(slots=4, kv_unified=True)], ids=["cpu", "gpu"])
def test_a_prompt_is_computed_once_and_each_sample_adds_its_last_token(
    small_file: Path, build: Callable[[], Build], options: LlamaOptions
) -> None:
    computed: list[int] = []
    settings = replace(SAMPLED, stop_after_code=True)  # so that each sample has to be a request of its own
    samples = drawn(
        LlamaCppEngine(small_file, settings, 400, build=counting(build(), computed), options=options), SHORT, 10
    )
    assert 0 < sum(computed) <= sum(int(samples[problem.id, 0].prompt_tokens or 0) + 9 for problem in SHORT)


@ENGINES
def test_a_start_that_prompts_share_is_computed_once(small_file: Path, build: Callable[[], Build]) -> None:
    computed: list[int] = []
    engine = LlamaCppEngine(small_file, replace(SAMPLED, temperature=0), 2000, build=counting(build(), computed))
    samples = drawn(engine, SHARING, 1)
    assert 2 < sum(computed) / min(sample.prompt_tokens or 0 for sample in samples.values()) < 2.6


@pytest.mark.parametrize("can_save", [True, False])
def test_the_text_of_a_seed_depends_neither_on_the_slots_nor_on_what_was_computed_before(
    small_file: Path, can_save: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    def texts(problems: list[Problem], count: int, first: int, slots: int) -> dict[tuple[str, int], str]:
        engine = LlamaCppEngine(small_file, SAMPLED, 2000, options=LlamaOptions(slots=slots))
        return {key: sample.text for key, sample in drawn(engine, problems, count, first).items()}

    problems = [SHORT[0], *SHARING, *SHORT[1:]]
    alone = texts(problems[::-1], 1, 2, slots=1)
    if not can_save:
        monkeypatch.setattr(RunningModel, "slot_action", lambda *_: {"error": "the disk is full"})
    assert alone.items() <= texts(problems, 3, 0, slots=8).items()


PIECES = ("```python\n", "def add(a, b):\n    return a + b\n", "```\n", "Again", " and again.")
PROGRAM = "".join(PIECES[:3])


@pytest.fixture(scope="module")
def models(model_path: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A folder with a model that writes `PROGRAM`, and then never ends."""
    folder = tmp_path_factory.mktemp("models")
    tokens = [text.replace(" ", "\u0120").replace("\n", "\u010a") for text in PIECES]
    shares = {last: {following: 1.0} for last, following in pairwise(["", *tokens, tokens[-2]])}
    renamed = dict(zip(real_servers.SPARE_TOKENS, tokens, strict=True))
    talkative_gguf(model_path, folder / "endless.gguf", shares, renamed)
    return folder


STOPPING = SamplingSettings(max_tokens=1500, stop_after_code=True, prompt_style=PromptStyle.CHAT)


@pytest.mark.extended
@ENGINES
def test_llama_cpp_stops_after_the_code(models: Path, build: Callable[[], Build]) -> None:
    samples = drawn(LlamaCppEngine(models / "endless.gguf", STOPPING, 400, build=build()), [ADD], 3).values()
    assert {(one.text, one.finish_reason, one.n_tokens) for one in samples} == {(PROGRAM, FinishReason.CODE, 3)}
    assert len({one.prompt_tokens for one in samples}) == 1


@pytest.fixture(scope="module")
def llama_server(models: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    own_llama_server()
    with real_servers.llama_server(models, tmp_path_factory.mktemp("llama-server"), is_verbose=False) as server:
        yield server.root


@pytest.mark.parametrize("api", ["chat/completions", "responses", "messages"])
def test_a_servers_stream_is_closed_after_the_code(llama_server: str, api: str) -> None:
    engine = OpenAIEngine(parse_address(f"{llama_server}/v1/{api}#endless", {}), STOPPING)
    for sample in drawn(engine, [ADD], 2).values():
        assert (sample.text, sample.finish_reason) == (PROGRAM, FinishReason.CODE)
        is_estimate = Anomaly.TOKENS_ESTIMATED in (sample.anomalies or ())
        assert (sample.n_tokens, is_estimate) == ((3, False) if api == "chat/completions" else (11, True))


@pytest.mark.engines("transformers")
def test_transformers_stops_after_the_code_of_a_real_answer(model_directory: Path) -> None:
    from halo_forge.models.transformers.engine import TransformersEngine

    settings = SamplingSettings(temperature=0, max_tokens=80, stop_after_code=True)
    problem = replace(ADD, prompt="Write a Python function add(a, b), and then explain it.")
    (sample,) = drawn(TransformersEngine(model_directory, settings, 400, slots=1), [problem], 1).values()
    assert (sample.finish_reason, sample.text[-5:], sample.n_tokens) == (
        FinishReason.CODE, "\n```\n", len(sample.token_ids or ()),
    )  # fmt: skip


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=pytest.mark.engines(name)) for name in ("transformers", "openvino")]
)
def test_a_shared_start_changes_no_text_in_the_other_engines(small_directory: Path, name: str) -> None:
    from halo_forge.models.registry import EngineRequest, find_model, open_engine

    def texts(problems: list[Problem]) -> dict[tuple[str, int], str]:
        engine: Any = open_engine(EngineRequest(find_model(str(small_directory), name), SAMPLED, 2000))
        return {key: sample.text for key, sample in drawn(engine, problems, 1).items()}

    together = texts(SHARING[:3])
    assert texts([SHARING[2]]).items() <= together.items()
    assert all(together.values())
