"""Which GPU is found in a machine's files, and what its user is told to install."""

from __future__ import annotations

import sys
from dataclasses import replace
from pathlib import Path

import pytest

from halo_forge.cli.handlers import doctor_engines
from halo_forge.models.hardware import gpu, gpu_advice
from halo_forge.models.hardware.gpu import MachineGpu, TorchStatus, Vendor
from halo_forge.models.hardware.gpu_advice import install_extra, torch_remedy

STRIX_HALO = MachineGpu(Vendor.AMD, target="gfx1151")
PYPI_TORCH = TorchStatus("2.13.0+cu130", cuda="13.0", reason="Found no NVIDIA driver on your system")
ROCM_TORCH = TorchStatus("2.13.0+rocm", rocm="7.2", reason="No HIP GPUs are available")


def nvidia(*cuda: int) -> MachineGpu:
    return MachineGpu(Vendor.NVIDIA, "RTX", cuda=(cuda[0], cuda[1]))


@pytest.mark.parametrize("has_kfd", [True, False])
def test_a_strix_halo_is_found(has_kfd: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    files = {
        "dev/dri/renderD128": "",
        "sys/class/drm/renderD128/device/vendor": "0x1002\n",
        "sys/class/kfd/kfd/topology/nodes/0/properties": "simd_count 0\ngfx_target_version 0\n",
        "sys/class/kfd/kfd/topology/nodes/1/properties": "simd_count 80\ngfx_target_version 110501\n",
    }
    for name, text in (files | ({"dev/kfd": ""} if has_kfd else {})).items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    monkeypatch.setattr(gpu, "_ROOT", tmp_path)
    found = gpu.machine_gpu()
    assert found is not None
    assert str(found) == "an AMD GPU (gfx1151)"
    remedy = torch_remedy(found, ROCM_TORCH)
    assert remedy is None if has_kfd else str(remedy).startswith("there is no /dev/kfd; start a container with")


@pytest.mark.parametrize(
    ("card", "torch", "wanted"),
    [
        (STRIX_HALO, PYPI_TORCH, "torch[device-gfx1151]"),
        (nvidia(12, 4), PYPI_TORCH, "/whl/cu126 torch"),
        (nvidia(12, 9), PYPI_TORCH, "/whl/cu128 torch"),
        (nvidia(13, 0), TorchStatus("2.13.0+cpu"), "install torch"),
    ],
)
def test_a_wrong_torch_is_removed_first(card: MachineGpu, torch: TorchStatus, wanted: str) -> None:
    """pip would take it for the right one."""
    first, second = str(torch_remedy(card, torch)).split(" && ")
    assert "uninstall --yes torch" in first
    assert wanted in second


def test_the_build_that_is_there_is_not_advised() -> None:
    assert torch_remedy(nvidia(13, 0), PYPI_TORCH) is None
    assert str(torch_remedy(nvidia(11, 8), PYPI_TORCH)).startswith("update NVIDIA's driver")


def test_an_extra_comes_after_the_machines_torch(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(gpu_advice, "not_installed", list)
    first, second = install_extra("train", STRIX_HALO).split(" && ")
    assert "torch[device-gfx1151]" in first
    assert "halo-forge[train]" in second
    assert "&&" not in install_extra("train", nvidia(13, 0))
    assert "halo-forge[vllm]" not in install_extra("vllm", STRIX_HALO) + install_extra("vllm", nvidia(12, 8))


@pytest.mark.parametrize(
    ("card", "parts"),
    [
        (replace(nvidia(13, 0), capability=(7, 5)), ["[train,vllm]" if sys.version_info < (3, 15) else "[train]"]),
        (replace(nvidia(13, 0), capability=(7, 0)), ["cu126", "[train]"]),
        (nvidia(12, 8), ["cu128", "[train]"]),
        (STRIX_HALO, ["install uv", "-m uv pip install vllm", "[train]"]),
        (replace(STRIX_HALO, target="gfx1030"), ["device-gfx1030", "[train]"]),
    ],
)
def test_one_line_serves_sampling_and_training(
    card: MachineGpu, parts: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(gpu_advice, "not_installed", list)
    monkeypatch.setattr(gpu_advice, "_ROCM", tmp_path)
    monkeypatch.setattr(gpu_advice, "_VLLM_ROCM_PYTHON", sys.version_info[:2])
    (line,) = {install_extra(extra, card) for extra in ("transformers", "train")}
    assert all(part in command for part, command in zip(parts, line.split(" && "), strict=True))


def test_doctor_gives_torchs_own_reason(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(doctor_engines, "machine_gpu", lambda: STRIX_HALO)
    monkeypatch.setattr(
        doctor_engines, "not_installed", lambda packages: [name for name in packages if name != "torch"]
    )
    monkeypatch.setattr(doctor_engines, "try_torch_in_child", lambda: PYPI_TORCH)
    lines = {line.label: line for line in doctor_engines.engine_lines()}
    assert lines["gpu"].detail == "an AMD GPU (gfx1151)"
    assert lines["torch on the GPU"].detail == "2.13.0+cu130 says: Found no NVIDIA driver on your system"
    assert lines["torch on the GPU"].fix == torch_remedy(STRIX_HALO, PYPI_TORCH)
    assert "/vulkan xllamacpp" in str(lines["engine llamacpp"].fix)


@pytest.mark.parametrize(("megabytes", "is_named"), [(64, True), (8000, False)])
def test_shm_size_is_named_only_if_it_is_small(monkeypatch: pytest.MonkeyPatch, megabytes: int, is_named: bool) -> None:
    monkeypatch.setattr(gpu_advice, "free_bytes", lambda _: megabytes << 20)
    assert ("--shm-size" in str(gpu_advice.shared_memory_advice())) == is_named
