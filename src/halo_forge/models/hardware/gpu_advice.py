"""Says what to install so that an engine or the training uses the machine's GPU. Nothing is installed here.

PyPI's torch and vLLM are built for CUDA 13. Neither ``pip install halo-forge[extra]`` nor ``pip install torch`` from
another index replaces an installed torch. So the right build has to be installed before the extra, and a wrong build
has to be uninstalled first.
"""

from __future__ import annotations

import os
import shutil
import sys
import sysconfig
from collections.abc import Callable, Iterable
from pathlib import Path

from halo_forge._util.caching.cache import free_bytes
from halo_forge._util.image_parts import require_parts
from halo_forge._util.text import format_bytes
from halo_forge.advice import say
from halo_forge.errors import ModelError, missing_build, pip_command, pip_install
from halo_forge.host import container_host
from halo_forge.models.base import GGUF_ENGINES, Engine, Sampler, runs_on_this_cpu
from halo_forge.models.hardware.gpu import STRIX_HALO, MachineGpu, TorchStatus, Vendor, machine_gpu, try_torch
from halo_forge.models.packages import not_installed

MANUAL = "halo-forge manual engines"
_PYPI_CUDA = (13, 0)
_OLDEST_CUDA = (12, 0)  # older drivers run no build of torch 2.9
_OLDEST_CAPABILITY = (7, 5)  # a T4. CUDA 13 has dropped older cards
_ROCM, _VLLM_ROCM_PYTHON = Path("/opt/rocm"), (3, 12)  # what vLLM's wheels for ROCm need
_TORCH_INDEX = "https://download.pytorch.org/whl"
_ROCM_INDEX = "https://stable.repo.amd.com/rocm/whl-next/"
_VLLM_ROCM_INDEX = "https://wheels.vllm.ai/rocm/"
_XLLAMACPP_INDEX = "https://xorbitsai.github.io/xllamacpp/whl"
_SHARED_MEMORY, _ENOUGH_SHARED_BYTES = Path("/dev/shm"), 10**9  # Docker's default is 64 MB
# These packages work with only one build of torch, and transformers imports them if they are installed.
_TIED_TO_TORCH = ("torch", "torchvision", "torchaudio", "triton")


def require_training_packages(packages: Iterable[str], message_start: str) -> None:
    """Raise `ModelError` if packages for training, or for the conversion of weights, are not installed.

    The message begins with `message_start`, such as ``training needs``.
    """
    if names := not_installed(packages):
        require_parts("train")
        raise ModelError(f"{message_start} {', '.join(names)}; run: {install_extra('train', machine_gpu())}")


def install_extra(extra: str, gpu: MachineGpu | None) -> str:
    """The commands that install an extra that needs torch, with the build that fits the machine.

    A GPU gets one line for sampling and training. vLLM pins its torch, so adding it later would download torch again.
    """
    if gpu is not None and extra != "openvino" and (with_vllm := _install_with_vllm(gpu)) is not None:
        return with_vllm
    if extra == "vllm":
        return _vllm_advice(gpu)
    if gpu is not None and extra == "transformers":
        extra = "train"  # which includes it

    install = pip_install(f"halo-forge[{extra}]")
    install_torch = _install_torch(gpu) if not_installed(["torch"]) and container_host() is None else None
    return install if install_torch is None else f"{install_torch} && {install}"


def _install_with_vllm(gpu: MachineGpu) -> str | None:
    """The line for training and vLLM; ``None`` if no build of vLLM is known to fit."""
    if gpu.vendor is Vendor.NVIDIA:
        is_unfit = missing_build("vllm") or _has_old_driver(gpu) or _is_old_card(gpu)
        return None if is_unfit else pip_install("halo-forge[train,vllm]")

    has_wheels = gpu.target == STRIX_HALO and sys.version_info[:2] == _VLLM_ROCM_PYTHON and _ROCM.exists()
    if not (has_wheels and not_installed(["torch"])):  # they would replace a torch that the user has chosen
        return None
    # pip would prefer PyPI's build for CUDA.
    vllm = pip_install("vllm", "--extra-index-url", _VLLM_ROCM_INDEX).replace(" -m pip ", " -m uv pip ")
    return f"{pip_install('uv')} && {vllm} && {pip_install('halo-forge[train]')}"


def _vllm_advice(gpu: MachineGpu | None) -> str:
    if gpu is None:
        return f"for vLLM without a GPU, see {MANUAL}"
    if gpu.vendor is Vendor.AMD:
        return f"for vLLM, with Python 3.12: uv pip install vllm --extra-index-url {_VLLM_ROCM_INDEX}"
    if _is_old_card(gpu):
        return "vLLM needs a newer GPU, with compute capability 7.5 or more"
    return missing_build("vllm") or "for vLLM, first update NVIDIA's driver to 580 or newer (CUDA 13)"


def _is_old_card(gpu: MachineGpu) -> bool:
    return gpu.capability is not None and gpu.capability < _OLDEST_CAPABILITY


def _has_old_driver(gpu: MachineGpu) -> bool:
    return gpu.cuda is not None and gpu.cuda < _PYPI_CUDA


def _install_torch(gpu: MachineGpu | None) -> str | None:
    """The command for the build of torch that fits the machine; ``None`` if that is PyPI's."""
    if gpu is None:
        return pip_install("--index-url", f"{_TORCH_INDEX}/cpu", "torch")
    if gpu.vendor is Vendor.AMD:
        return pip_install("--index-url", _ROCM_INDEX, f"torch[device-{gpu.target or 'all'}]")
    if _is_old_card(gpu):
        return pip_install("--index-url", f"{_TORCH_INDEX}/cu126", "torch")
    if gpu.cuda is None or not _has_old_driver(gpu):
        return None
    # Every driver for CUDA 12 runs the build for 12.6, but the newest cards need 12.8.
    return pip_install("--index-url", f"{_TORCH_INDEX}/{'cu128' if gpu.cuda >= (12, 8) else 'cu126'}", "torch")


def torch_remedy(gpu: MachineGpu, torch: TorchStatus) -> str | None:
    """Advice for a torch that cannot use the GPU; ``None`` if no cause was found."""
    if gpu.cuda is not None and gpu.cuda < _OLDEST_CUDA:
        return "update NVIDIA's driver to 580 or newer (CUDA 13)"
    if gpu.vendor is Vendor.AMD:
        is_wrong_build = torch.rocm is None
    else:  # a build without CUDA, or for a newer major version than the driver supports
        is_wrong_build = torch.cuda is None or (gpu.cuda is not None and int(torch.cuda.split(".")[0]) > gpu.cuda[0])
    steps = []
    if is_wrong_build:
        uninstall = pip_command("uninstall", "--yes", *_TIED_TO_TORCH)
        steps.append(f"{uninstall} && {_install_torch(gpu) or pip_install('torch')}")
    if gpu.obstacle:
        steps.append(gpu.obstacle)
    return "; also, ".join(steps) or None


def install_xllamacpp(gpu: MachineGpu) -> str:
    """The command that replaces the CPU build of xllamacpp. Vulkan needs no toolkit, and runs on both vendors' GPUs."""
    has_cuda = gpu.cuda is not None and gpu.cuda >= (12, 8)
    index = f"{_XLLAMACPP_INDEX}/{'cu128' if has_cuda else 'vulkan'}"
    return pip_install("--force-reinstall", "--no-deps", "--index-url", index, "xllamacpp")


def triton_advice() -> str | None:
    """What to install so that Triton can compile its C module at first use, if anything. Torch, TRL and vLLM use it."""
    missing = {}  # what is missing -> its apt package
    if not any(shutil.which(name) for name in (os.environ.get("CC", "gcc"), "gcc", "clang")):
        missing["a C compiler"] = "gcc"
    if not Path(sysconfig.get_path("include"), "Python.h").exists():
        missing["Python.h"] = f"python{sysconfig.get_python_version()}-dev"
    if not missing:
        return None
    return f"on a GPU, Triton needs {' and '.join(missing)} (apt install {' '.join(missing.values())})"


def shared_memory_advice() -> str | None:
    """What to do if there is little of the shared memory through which NCCL connects several GPUs."""
    if (free := free_bytes(_SHARED_MEMORY)) >= _ENOUGH_SHARED_BYTES:
        return None
    advice = "start a container with --shm-size 8g, or set NCCL_SHM_DISABLE=1"
    return f"{_SHARED_MEMORY} has only {format_bytes(free)} free, so {advice}"


def unused_gpu_warning(sampler: Engine | Sampler, is_usable: Callable[[], bool]) -> str | None:
    """A warning if the model runs on the CPU despite a GPU. `is_usable` tells if another engine could use it."""
    if not runs_on_this_cpu(sampler) or (gpu := machine_gpu()) is None:
        return None
    subject = f"engine {sampler.info.engine}"
    if is_usable():
        return _warning(gpu, subject, say("to use it, leave [[--engine]] out"))
    if sampler.info.engine not in GGUF_ENGINES:
        return torch_on_cpu_warning(subject)
    platform = "CUDA" if gpu.vendor is Vendor.NVIDIA else "ROCm"
    advice = f"put the llama-server of a {platform} or Vulkan build of llama.cpp on the PATH (see {MANUAL})"
    return _warning(gpu, subject, f"to use it, {advice}")


def torch_on_cpu_warning(subject: str) -> str | None:
    """The warning for something that runs on the CPU because torch finds no GPU; ``None`` if the machine has none."""
    if (gpu := machine_gpu()) is None:
        return None
    torch = try_torch()
    remedy = torch_remedy(gpu, torch) or "see `halo-forge doctor`"
    return _warning(gpu, subject, f"torch {torch.version} says: {torch.reason}; to use the GPU: {remedy}")


def _warning(gpu: MachineGpu, subject: str, advice: str) -> str:
    return say(f"this machine has {gpu}, and {subject} runs on the CPU; ", advice)
