"""The size of the KV cache. The expected sizes are those that llama.cpp b11549 logs for models with these headers."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

import pytest
from gguf import GGUFWriter

from halo_forge.models.llamacpp import kv_cache, shared_memory, sizing
from halo_forge.models.llamacpp.build import Gpu, ServerPlan
from halo_forge.models.llamacpp.library import parameters
from halo_forge.models.llamacpp.long_context import with_long_context
from halo_forge.models.llamacpp.options import LlamaOptions
from halo_forge.models.weights.gguf import GGUFHeader, read_header

USUAL = {
    "block_count": 6, "embedding_length": 64, "attention.head_count": 4, "attention.head_count_kv": 2,
    "attention.key_length": 64, "attention.value_length": 64,
}  # fmt: skip
WINDOW = {"attention.sliding_window": 1024}
STATE = {"ssm.conv_kernel": 4, "ssm.inner_size": 128, "ssm.state_size": 32, "ssm.group_count": 2}
GEMMA_4 = WINDOW | {
    "attention.head_count_kv": [4, 1] * 3, "attention.sliding_window_pattern": [True, False] * 3,
    "attention.shared_kv_layers": 2, "attention.key_length": 128, "attention.value_length": 128,
    "attention.key_length_swa": 64, "attention.value_length_swa": 64,
}  # fmt: skip
LATENT = {"attention.head_count_kv": 1, "attention.key_length": 96, "attention.key_length_mla": 64}


@pytest.mark.parametrize(
    ("architecture", "settings", "on_gpu", "mib"),
    [
        ("llama", WINDOW, False, 48.0),  # this architecture ignores a window
        ("gemma3", WINDOW, False, 15.5),
        ("gpt-oss", WINDOW, False, 28.5),
        ("gemma4", GEMMA_4, True, 22.0),
        ("gemma4", GEMMA_4, False, 30.0),
        ("qwen35", STATE | {"full_attention_interval": 3}, False, 16.15),
        ("granitehybrid", STATE | {"attention.head_count_kv": [0, 0, 2] * 2}, False, 16.15),
        ("deepseek2", LATENT, False, 18.0),
    ],
)
def test_two_slots_take_what_llama_cpp_allocates(
    architecture: str, settings: dict[str, Any], on_gpu: bool, mib: float, tmp_path: Path
) -> None:
    slot_bytes = kv_cache.slot_bytes(header_of(architecture, settings, tmp_path), 8000, LlamaOptions(), on_gpu=on_gpu)
    assert round(2 * slot_bytes / 2**20, 2) == mib


@pytest.mark.parametrize(("architecture", "windows"), [("llama", 0), ("gemma3", 5)])
def test_llama_cpp_keeps_two_copies_of_each_window(architecture: str, windows: int, tmp_path: Path) -> None:
    window_bytes = 1024 * (2 * 64 + 2 * 64) * 2  # tokens, keys and values of two heads, float16
    header = header_of(architecture, WINDOW, tmp_path)
    assert kv_cache.checkpoint_bytes(header, 8000, LlamaOptions()) == 2 * windows * window_bytes
    assert parameters(ServerPlan(tmp_path / "header.gguf", 8000)).n_ctx_checkpoints == 2


@pytest.mark.parametrize(
    ("free_gib", "slots", "expected"),
    [(62, None, (262_144, 2)), (62, 4, (147_456, 4)), (14, None, (114_688, 1)), (3, None, (32_768, 4))],
)
def test_an_agent_gets_the_context_that_fits_beside_the_weights(
    free_gib: int, slots: int | None, expected: tuple[int, int], tmp_path: Path
) -> None:
    sizes = {"block_count": 48, "attention.head_count_kv": 8, "context_length": 262_144}  # 96 KiB for each token
    header = header_of("qwen3moe", sizes, tmp_path)
    short = ServerPlan(tmp_path / "header.gguf", 32_768, 4, LlamaOptions(slots=slots), (Gpu("CUDA0", free_gib << 30),))
    plan = with_long_context(short, header)
    assert (plan.context, plan.slots) == expected


@pytest.mark.parametrize(
    ("reported", "own", "main", "free", "available"),
    [(120, 0, 128, 120, 120), (120, 0, 128, 24, 24), (112, 96, 32, 4, 100), (100, None, 16, 8, 92)],
    ids=["idle", "other programs hold memory", "the BIOS has set it aside", "no driver shows that"],
)
def test_an_integrated_gpu_plans_with_the_memory_that_it_can_get(
    reported: int,
    own: int | None,
    main: int,
    free: int,
    available: int,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    header = header_of("qwen3moe", {"block_count": 48, "attention.head_count_kv": 8, "context_length": 2**20}, tmp_path)
    monkeypatch.setattr(shared_memory, "_DRM", tmp_path)
    monkeypatch.setattr(os, "sysconf", {"SC_PAGE_SIZE": 2**30, "SC_PHYS_PAGES": main}.get)
    monkeypatch.setattr(sizing, "free_memory", lambda: free << 30)
    monkeypatch.setattr(shared_memory, "free_memory", lambda: free << 30)
    if own is not None:
        (device := tmp_path / "renderD128/device").mkdir(parents=True)
        (device / "mem_info_vram_total").write_text(f"{(own + 1) << 30}\n")
        (device / "mem_info_vram_used").write_text(f"{1 << 30}\n")

    plan = ServerPlan(tmp_path / "header.gguf", 32_768, 64, gpus=(Gpu("Vulkan0", reported << 30, is_integrated=True),))
    short = sizing.CacheSizer(header, plan, plan.context, thinks=True, grows_cheaply=False).first
    for planned in (short, with_long_context(short, header)):
        cache = planned.slots * kv_cache.slot_bytes(header, planned.context, planned.options, on_gpu=True)
        assert 0.35 * available < cache / 2**30 <= 0.5 * available


def header_of(architecture: str, settings: dict[str, Any], tmp_path: Path) -> GGUFHeader:
    writer = GGUFWriter(tmp_path / "header.gguf", architecture)
    for name, value in (USUAL | settings).items():
        (writer.add_array if isinstance(value, list) else writer.add_uint32)(f"{architecture}.{name}", value)
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.close()
    return read_header(tmp_path / "header.gguf")
