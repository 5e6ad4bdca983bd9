"""What engines make of a machine's GPUs and configuration, as far as that can be tested without a GPU."""

from __future__ import annotations

import hashlib
import shutil
import sysconfig
from pathlib import Path

import pytest

from halo_forge.models.hardware.gpu_advice import triton_advice
from halo_forge.models.llamacpp import program
from halo_forge.models.llamacpp.build import used_gpus
from halo_forge.models.vllm.process import options_for_retry
from halo_forge.models.weights.gguf import file_size, sha256_of

CARD = "NVIDIA GeForce RTX 4060"


@pytest.mark.parametrize(
    ("devices", "used"),
    [
        ({"Vulkan0": "AMD Radeon Graphics (RADV RAPHAEL_MENDOCINO)", "Vulkan1": CARD}, ["Vulkan1"]),
        ({"Vulkan0": "Intel(R) Iris(R) Xe Graphics", "Vulkan1": "Intel(R) Arc(TM) A770 Graphics"}, ["Vulkan1"]),
        ({"ROCm0": "AMD Radeon RX 7900 XTX", "ROCm1": "AMD Radeon 780M"}, ["ROCm0"]),
        ({"CUDA0": CARD, "CUDA1": CARD, "Vulkan0": CARD, "Vulkan1": CARD}, ["CUDA0", "CUDA1"]),
        ({"ROCm0": "Radeon 8060S Graphics", "Vulkan0": "Radeon 8060S Graphics (RADV GFX1151)"}, ["ROCm0"]),
        ({"Vulkan0": CARD, "Vulkan7": "a new chip"}, ["Vulkan0"]),
        ({"Vulkan0": "Radeon 8065S Graphics", "Vulkan1": "NVIDIA GB10", "Vulkan2": CARD}, ["Vulkan2"]),
        ({}, []),
    ],
)
def test_only_the_gpus_that_llama_cpp_uses_count(devices: dict[str, str], used: list[str]) -> None:
    log = "ggml_vulkan: 7 = a new chip (driver) | uma: 1 | fp16: 1\nAvailable devices:\n"
    listing = log + "".join(f"  {name}: {about} (8192 MiB, 8000 MiB free)\n" for name, about in devices.items())
    assert [gpu.name for gpu in used_gpus(program.listed_gpus(listing))] == used


def test_every_part_of_a_split_file_counts(tmp_path: Path) -> None:
    first, second, whole = (tmp_path / f"m{part}.gguf" for part in ("-00001-of-00002", "-00002-of-00002", ""))
    for file in (first, second, whole):
        file.write_bytes(b"abc")
    before = sha256_of(first)
    second.write_bytes(b"other")
    assert (file_size(first), sha256_of(first) == before) == (8, False)
    assert sha256_of(whole) == hashlib.sha256(b"abc").hexdigest()


@pytest.mark.skipif(shutil.which(program.NAME) is None, reason="needs llama-server")
def test_a_config_file_of_llama_cpp_leaves_a_trace(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    versions = {program.build().settings}
    (tmp_path / "llama.cpp").mkdir()
    for option in ("rope-scale = 2", "rope-scale = 4"):
        (tmp_path / "llama.cpp/config.ini").write_text(f"{option}\n")
        versions.add(program.build().settings)
    assert len(versions) == 3


def test_what_triton_lacks_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sysconfig, "get_path", lambda _: str(tmp_path))
    assert "Triton needs Python.h (apt install python3." in str(triton_advice())
    (tmp_path / "Python.h").touch()
    assert triton_advice() is None
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.delenv("CC", raising=False)
    assert "a C compiler" in str(triton_advice())


def test_a_hybrid_model_gets_fewer_sequences_than_vllm_has_blocks() -> None:
    reason = "ValueError: max_num_seqs (256) exceeds available Mamba cache blocks (127). Each"
    assert options_for_retry(reason) == {"max_num_seqs": 115}
    assert options_for_retry("CUDA out of memory") == {}


def test_vllm_leaves_a_desktop_the_memory_that_it_holds() -> None:
    reason = "ValueError: Free memory on device cuda:0 (6.0/8.0 GiB) on startup is less than desired"
    assert options_for_retry(reason) == {"gpu_memory_utilization": 0.71}
