"""Build the warning for a model that runs on the CPU although the machine has a GPU, with what to install."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from halo_forge.models.base import GGUF_ENGINES, Engine, Sampler, runs_on_this_cpu

_ROOT = Path("/")
_AMD = "0x1002"  # as a vendor of PCI devices


def machine_gpu() -> str | None:
    """The kind of GPU whose device files this process sees. A container may see a driver, but none of its GPUs."""
    if any(_ROOT.glob("dev/nvidia[0-9]*")):
        return "an NVIDIA GPU"
    vendors = (_ROOT / "sys/class/drm" / node.name / "device/vendor" for node in _ROOT.glob("dev/dri/renderD*"))
    if any(vendor.is_file() and vendor.read_text().strip() == _AMD for vendor in vendors):
        return "an AMD GPU"
    return "an NVIDIA GPU" if (_ROOT / "usr/lib/wsl/lib/libcuda.so.1").exists() else None


def unused_gpu(sampler: Engine | Sampler, is_usable: Callable[[], bool]) -> str | None:
    """A warning that the model runs on the CPU although there is a GPU; ``None`` if that is not the case.

    Args:
        is_usable: whether another engine that is installed would run this model on the GPU.
    """
    if not runs_on_this_cpu(sampler) or (gpu := machine_gpu()) is None:
        return None
    engine = sampler.info.engine
    platform = "CUDA" if "NVIDIA" in gpu else "ROCm"
    if is_usable():
        advice = "leave --engine out"
    elif engine in GGUF_ENGINES:
        advice = (
            f"put the llama-server of a {platform} or Vulkan build of llama.cpp on the PATH (docs/reference/engines.md)"
        )
    else:
        advice = f"install the {platform} build of torch (docs/reference/engines.md)"
    return f"this machine has {gpu}, and engine {engine} runs on the CPU; to use it, {advice}"
