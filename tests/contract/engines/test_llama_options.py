"""``--engine-option`` reaches both builds of llama.cpp, as their own servers report it."""

from __future__ import annotations

import threading
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import psutil
import pytest

from halo_forge.errors import ModelError
from halo_forge.models.base import SamplingSettings
from halo_forge.models.llamacpp import library
from halo_forge.models.llamacpp.build import Gpu, ServerPlan
from halo_forge.models.llamacpp.options import LlamaOptions
from halo_forge.models.messages import Message, Prompt, Request
from halo_forge.models.registry import EngineRequest, check_request, find_model, open_engine
from support.models.fixtures_models import own_llama_server
from support.models.small_gguf import talkative_gguf

pytestmark = pytest.mark.extended

SETTINGS = SamplingSettings(max_tokens=2)
OPTIONS = {"context": "512", "slots": "3", "threads": "1", "gpu-layers": "0", "cache_type": "Q8_0"}


def request(file: Path, engine: str, options: dict[str, str]) -> EngineRequest:
    return EngineRequest(find_model(str(file), engine), SETTINGS, 100, options=options)


@pytest.mark.parametrize("engine", ["llamacpp", "llama-server"])
def test_the_server_runs_with_the_options(engine: str, model_path: Path) -> None:
    if engine == "llama-server":
        own_llama_server()
    with closing(open_engine(request(model_path, engine, OPTIONS))) as opened:
        reply, *_ = opened.reply([Request(Prompt("p", (Message("user", "Hi."),)), 0, 4)], threading.Event())
        properties = opened._model._client.get("/props").json()
        if engine == "llama-server":
            command = " ".join(psutil.Process(opened._model.process.pid).cmdline())
            for part in ("--threads 1", "--n-gpu-layers 0", "--cache-type-k q8_0", "--cache-type-v q8_0"):
                assert part in command
    assert reply.n_tokens == 2
    assert (properties["total_slots"], properties["default_generation_settings"]["n_ctx"]) == (3, 512)
    assert opened.info.engine_version.endswith(", context=512, cache_type=q8_0, flash_attention=on")
    assert not opened.info.deterministic


def test_the_library_gets_threads_layers_and_the_type_of_the_cache() -> None:
    options = LlamaOptions.parse({"threads": "5", "n_gpu_layers": "7", "cache_type": "q4_0"})
    params = library.parameters(ServerPlan(Path("m.gguf"), 512, options=options, gpus=(Gpu("CUDA0", 2**30),)))
    import xllamacpp

    assert (params.cpuparams.n_threads, params.n_gpu_layers) == (5, 7)
    assert params.cache_type_k == params.cache_type_v == xllamacpp.ggml_type.GGML_TYPE_Q4_0


def test_only_options_that_change_the_text_make_another_run(small_file: Path) -> None:
    def identity(**options: str) -> object:
        return open_engine(request(small_file, "llamacpp", options)).info.runs_as

    assert identity() == identity(threads="1", slots="2", cache_type="f16")
    assert identity() != identity(cache_type="q8_0")
    assert identity(context="256") != identity(context="512")


@pytest.mark.parametrize(
    ("options", "complaint"),
    [
        ({"contxt": "5"}, r"'contxt' \(did you mean 'context'\?\): llama.cpp takes context, gpu_layers"),
        ({"slots": "0"}, "slots='0': give a whole number from 1 to 256"),
        ({"threads": "²"}, "give a whole number"),
        ({"cache_type": "q3"}, "give one of f32, f16"),
        ({"cache_type": "q8_0", "flash_attention": "off"}, "needs flash_attention=on"),
        ({"ngl": "1", "gpu_layers": "2"}, "gpu_layers is given twice"),
    ],
)
def test_a_wrong_option_is_refused_before_the_model_is_read(
    options: dict[str, str], complaint: str, tmp_path: Path
) -> None:
    (tmp_path / "m.gguf").touch()
    with pytest.raises(ModelError, match=complaint):
        check_request(request(tmp_path / "m.gguf", "llamacpp", options))


def test_a_context_that_the_model_lacks_is_refused(small_file: Path) -> None:
    with pytest.raises(ModelError, match="context=1000000: the model has a context of"):
        open_engine(request(small_file, "llamacpp", {"context": "1000000"}))


@pytest.mark.nightly
@pytest.mark.parametrize("temperature", [0.2, 1.5])
def test_dropping_negligible_tokens_first_changes_no_text(
    temperature: float, model_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    asked = replace(request(model_path, "llamacpp", {}), settings=SamplingSettings(temperature, max_tokens=6))
    texts = []
    with closing(open_engine(asked)) as opened:
        for speedups in ("on", "off"):
            monkeypatch.setenv("HALO_FORGE_SPEEDUPS", speedups)
            replies = opened.reply([Request(Prompt("p", (Message("user", "Hi."),)), 0, 4)], threading.Event())
            texts.append({reply.index: reply.text for reply in replies})
    assert texts[0] == texts[1]


@pytest.mark.parametrize("engine", ["llamacpp", "llama-server"])
def test_an_end_of_turn_that_only_the_template_names_ends_an_answer(
    engine: str, model_path: Path, tmp_path: Path
) -> None:
    if engine == "llama-server":
        own_llama_server()
    template = "{% for m in messages %}{{ m.content }}<|turn|>{% endfor %}{{ 'A' if add_generation_prompt }}"
    shares = {"": {"Ġa": 1.0}, "Ġa": {"<|turn|>": 1.0}}
    file = talkative_gguf(model_path, tmp_path / "m.gguf", shares, {"<issue_start>": "<|turn|>"}, template)
    with closing(open_engine(replace(request(file, engine, {}), settings=SamplingSettings(max_tokens=8)))) as opened:
        (reply,) = opened.reply([Request(Prompt("p", (Message("user", "Hi."),)))], threading.Event())
    assert (reply.text, reply.finish_reason) == (" a", "stop")
