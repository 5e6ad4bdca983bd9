"""The paths that only a GPU takes, with a pretended device. What a real GPU calculates is not tested."""

from __future__ import annotations

import threading
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest import mock

import pytest

from halo_forge.models import registry
from halo_forge.models.base import Placement, SamplingSettings, capabilities
from halo_forge.models.hardware import gpu_memory
from halo_forge.models.llamacpp import LlamaCppEngine, kv_cache, library, program
from halo_forge.models.llamacpp.build import Gpu, ServerPlan
from halo_forge.models.llamacpp.options import LlamaOptions
from halo_forge.models.messages import Message, Prompt, Request
from halo_forge.models.preview import engine_plan
from halo_forge.models.weights.gguf import read_header
from halo_forge.runs.execute import execute
from halo_forge.runs.spec import RunSpec
from halo_forge.types.plan import EnginePlan
from support.models.fixtures_models import own_llama_server

pytestmark = pytest.mark.extended

SETTINGS = SamplingSettings(max_tokens=4)
QUESTION = Prompt("p", (Message("user", "Hi"),))
GIBIBYTE = 1 << 30


@pytest.mark.parametrize("name", ["llamacpp", "llama-server"])
@pytest.mark.parametrize("reuses_prompts", [False, True])
def test_llama_cpp_starts_with_the_settings_for_a_gpu(
    name: str, reuses_prompts: bool, small_file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The real build gets those settings, finds no GPU, and calculates on the CPU."""
    if name == "llama-server":
        own_llama_server()  # first, because later tests get the build that it finds
    gpus = (Gpu("CUDA0", small_file.stat().st_size + 4 * 2**20),)
    monkeypatch.setattr(library, "gpus", lambda: gpus)
    monkeypatch.setattr(program, "listed_gpus", lambda listing: gpus)
    build = library.build() if name == "llamacpp" else program.build()
    settings = replace(SETTINGS, reuses_prompts=reuses_prompts)
    options = LlamaOptions(context=2048, threads=1)
    with closing(LlamaCppEngine(small_file, settings, 100, build=build, options=options)) as engine:
        assert engine_plan(engine) == EnginePlan(name, "CUDA0", 2048)
        assert capabilities(engine).lanes == 4  # half of the free memory, at 256 bytes for each token
        assert "[CUDA]" in engine.info.engine_version
        assert not engine.info.deterministic
        prompts = [replace(QUESTION, id=str(lane), lane=lane if reuses_prompts else None) for lane in range(6)]
        replies = list(engine.reply(map(Request, prompts), threading.Event()))
    assert [reply.n_tokens for reply in replies] == [4] * 6


@pytest.mark.parametrize(("share", "layers"), [(1.0, 3), (0.7, 2), (0.0, 0)])
def test_our_own_llama_cpp_gets_as_many_layers_as_fit(share: float, layers: int, small_file: Path) -> None:
    cache = kv_cache.slot_bytes(read_header(small_file), 8, LlamaOptions(), on_gpu=True)
    needed, reserve = small_file.stat().st_size + cache, 3 * GIBIBYTE // 2
    plan = ServerPlan(small_file, 8, gpus=(Gpu("CUDA0", reserve + int(share * needed)),))
    with closing(library.build().load(plan, threading.Event())) as model:
        assert model.placement == Placement("CUDA0" if layers else "CPU", layers, 3)


@pytest.mark.parametrize(
    ("share", "layout"), [(1.0, "4 replicas"), (0.6, "2 replicas, each split over 2 GPUs"), (0.3, "CUDA3")]
)
def test_replicas_of_llama_cpp_have_room_for_the_weights_and_the_context(
    share: float, layout: str, small_file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    needed = LlamaCppEngine(small_file, SETTINGS, 100).replica_size().stored_bytes
    assert needed > small_file.stat().st_size
    monkeypatch.setattr(
        library, "gpus", lambda: [Gpu(f"CUDA{n}", 3 * GIBIBYTE + int(share * needed)) for n in range(4)]
    )
    request = registry.EngineRequest(registry.find_model(str(small_file), "llamacpp"), SETTINGS, 100, gpus="all")
    assert str(engine_plan(registry.open_engine(request)).device).endswith(layout)


@pytest.fixture
def cuda(small_directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    import torch

    monkeypatch.setattr(torch.cuda, "is_available", lambda: True)
    card = SimpleNamespace(is_integrated=True, name="Card", major=7, total_memory=8 * GIBIBYTE)
    monkeypatch.setattr(torch.cuda, "get_device_properties", lambda _: card)
    monkeypatch.setattr(torch.cuda, "device_count", lambda: 1)
    monkeypatch.setattr(torch.cuda, "mem_get_info", lambda: (GIBIBYTE, 8 * GIBIBYTE))


@pytest.mark.engines
@pytest.mark.usefixtures("cuda")
@pytest.mark.parametrize(("available", "reserved", "expected"), [(6, 0, 6), (100, 5, 3), (0, 0, 1)])
def test_the_page_cache_is_free_for_a_gpu_that_shares_main_memory(
    available: int, reserved: int, expected: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The driver reports 1 of 8 GiB as free. Without any available main memory, it has a part of its own."""
    monkeypatch.setattr(gpu_memory, "free_memory", lambda: available * GIBIBYTE)
    monkeypatch.setattr(gpu_memory, "_UNIFIED_LIMIT", 100)  # whatever this machine has
    monkeypatch.setattr("torch.cuda.memory_reserved", lambda: reserved * GIBIBYTE)
    assert gpu_memory.free_gpu_memory() == expected * GIBIBYTE


class ShortOfMemory:
    """Stands for vLLM's process on a GPU that has room for a context of only 100 tokens."""

    def __init__(self, opening: dict[str, Any], environment: dict[str, str]) -> None:
        assert opening["arguments"]["max_model_len"] == -1
        assert opening["arguments"]["gpu_memory_utilization"] == 0.6  # the GPU shares the machine's memory
        assert opening["arguments"]["dtype"] == "float16"  # its kernels need 16 bits, and this card lacks bfloat16
        assert "VLLM_ENABLE_V1_MULTIPROCESSING" not in environment
        self._messages: list[dict[str, Any]] = [{"ready": 100}]

    def send(self, message: dict[str, Any]) -> None:
        self._messages.append({"done": message["ask"], "ids": [100] * 4, "finish": "length"})

    def receive(self, timeout_s: float) -> dict[str, Any] | None:
        return self._messages.pop(0) if self._messages else None

    def close(self, timeout_s: float) -> None:
        assert timeout_s > 0  # its workers need time to free their shared memory


@pytest.mark.engines
@pytest.mark.usefixtures("cuda")
def test_vllm_has_the_models_context_until_it_says_how_much_fits(
    small_directory: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    from transformers import AutoConfig

    from halo_forge.models.transformers.describe import context_of
    from halo_forge.models.vllm import engine as vllm
    from halo_forge.solvers.episodes import probe

    monkeypatch.setattr(vllm, "VllmProcess", ShortOfMemory)
    own_limit = context_of(AutoConfig.from_pretrained(small_directory))
    with closing(vllm.VllmEngine(small_directory, replace(SETTINGS, reuses_prompts=True), 100)) as engine:
        assert engine_plan(engine) == EnginePlan("vllm", "cuda", own_limit)
        assert probe.check_context(engine, threading.Event()) == 100 != own_limit
        too_long = Prompt("long", (Message("user", "one two " * 100),))
        replies = engine.reply([Request(QUESTION), Request(too_long)], threading.Event())
        assert {reply.prompt_id: reply.finish_reason for reply in replies} == {"p": "length", "long": "context"}


class NeverStarts:
    """Stands for vLLM's process on a card for which its build has no kernels."""

    starts = 0

    def __init__(self, opening: dict[str, Any], environment: dict[str, str]) -> None:
        NeverStarts.starts += 1

    def receive(self, timeout_s: float) -> dict[str, Any]:
        return {"failed": "no kernel image is available"}

    def close(self, timeout_s: float) -> None:
        """Nothing was started."""


@pytest.mark.engines
def test_auto_takes_transformers_if_vllm_does_not_start_and_resumes_with_it(
    small_directory: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    from halo_forge.models.vllm import engine as vllm

    monkeypatch.setattr(vllm, "VllmProcess", NeverStarts)
    monkeypatch.setattr(registry, "missing_packages_for", lambda engine: [])
    monkeypatch.setattr(registry, "_has_gpu", lambda: True)
    for samples in (1, 2):
        spec = RunSpec(
            model=str(small_directory),
            prompts="composed",
            limit=1,
            samples=samples,
            max_tokens=2,
            output=tmp_path / "r.json",
        )
        result = execute(spec, lambda event: None, threading.Event())  # in this process, which has the stand-in
        assert (result.samples.total, result.run["model"]["engine"]) == (samples, "transformers")
    assert NeverStarts.starts == 1
    assert "no kernel image is available; using engine transformers instead" in caplog.text


@pytest.mark.engines
@pytest.mark.usefixtures("cuda")
def test_transformers_keeps_every_tensor_on_the_device_and_sizes_its_slots_by_it(small_directory: Path) -> None:
    """Torch's device ``meta`` calculates nothing, but refuses to mix its tensors with those of the CPU."""
    from halo_forge.models.decoding.token_choice import apply_penalties
    from halo_forge.models.transformers import engine as torch_engine
    from halo_forge.models.transformers.engine import TransformersEngine, _TorchDecoder
    from halo_forge.models.transformers.load import load
    from halo_forge.models.transformers.slots import TorchSlots, prefill
    from halo_forge.models.weights.directories import resolve

    engine = TransformersEngine(small_directory, SETTINGS, 100)
    assert (engine_plan(engine).device, capabilities(engine).context) == ("cuda", engine.context_length)

    model = load(resolve(small_directory, Path), "meta", "bfloat16")
    prompt = prefill(model, [5, 6, 7])
    slots = TorchSlots(model, 8)
    slots.place(0, prompt, 10)
    logits = apply_penalties(
        slots.step([7], [2]), replace(SETTINGS, repetition_penalty=1.1, presence_penalty=1), [[5]], [[6]]
    )
    assert (logits.device.type, len(logits)) == ("meta", 1)

    on_gpu = SimpleNamespace(device=SimpleNamespace(type="cuda"), config=model.config, forward=model.forward)
    # With 20 typical sequences' worth of memory, a high token limit costs no slots.
    free = 20 * prompt.slot_bytes(torch_engine._TYPICAL_LENGTH) / torch_engine._KV_FRACTION["cuda"]
    with mock.patch.object(torch_engine, "usable_memory", return_value=free):
        assert _TorchDecoder(on_gpu, 100_000, None).slots(prompt).count == 16
