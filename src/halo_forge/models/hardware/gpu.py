"""Finds the machine's GPU without any engine, and asks torch whether it can use it.

Run with ``python -m``, it prints `try_torch` as JSON, for a caller that must not load torch or a driver.
"""

from __future__ import annotations

import importlib
import json
import os
import re
import subprocess
import warnings
from contextlib import suppress
from dataclasses import asdict, dataclass
from enum import StrEnum
from pathlib import Path

from halo_forge._util.processes.child import python_module
from halo_forge.errors import first_line, last_line

STRIX_HALO = "gfx1151"
_ROOT = Path("/")  # tests replace it
_AMD_PCI_VENDOR = "0x1002"  # as in sysfs
_PROBE_TIMEOUT_S = 180.0  # for the first import of torch, and a driver's start


class Vendor(StrEnum):
    NVIDIA = "NVIDIA"
    AMD = "AMD"


@dataclass(frozen=True, slots=True)
class MachineGpu:
    """A GPU whose device files this process sees."""

    vendor: Vendor
    product: str | None = None
    target: str | None = None  # AMD's name for its architecture, such as `STRIX_HALO`
    cuda: tuple[int, int] | None = None  # the newest version of CUDA that NVIDIA's driver supports
    obstacle: str | None = None  # why this user cannot use the GPU through ROCm, and how to fix that
    capability: tuple[int, int] | None = None  # NVIDIA's compute capability

    def __str__(self) -> str:
        name = self.product or f"an {self.vendor} GPU"
        detail = self.target if self.cuda is None else "driver for CUDA {}.{}".format(*self.cuda)
        return name if detail is None else f"{name} ({detail})"


def machine_gpu() -> MachineGpu | None:
    """The GPU of this machine. A container may see a driver, but none of its GPUs."""
    if any(_ROOT.glob("dev/nvidia[0-9]*")):
        return _nvidia_gpu()
    devices = (_ROOT / "sys/class/drm" / node.name / "device" for node in sorted(_ROOT.glob("dev/dri/renderD*")))
    device = next((device for device in devices if read_sysfs(device / "vendor") == _AMD_PCI_VENDOR), None)
    if device is not None:
        product = read_sysfs(device / "product_name") or None
        return MachineGpu(Vendor.AMD, product, _amd_target(), obstacle=_kfd_obstacle())
    return _nvidia_gpu() if (_ROOT / "usr/lib/wsl/lib/libcuda.so.1").exists() else None


def _nvidia_gpu() -> MachineGpu:
    product = cuda = capability = None
    with suppress(Exception):  # a driver may raise anything, and its GPU is still there
        nvml = importlib.import_module("pynvml")
        nvml.nvmlInit()
        major, rest = divmod(int(nvml.nvmlSystemGetCudaDriverVersion()), 1000)  # 12080 means CUDA 12.8
        cuda = major, rest // 10
        card = nvml.nvmlDeviceGetHandleByIndex(0)
        product = str(nvml.nvmlDeviceGetName(card))
        capability = nvml.nvmlDeviceGetCudaComputeCapability(card)
    return MachineGpu(Vendor.NVIDIA, product, cuda=cuda, capability=capability)


def _amd_target() -> str | None:
    """The architecture of the largest GPU that ROCm's driver knows. There often is an integrated GPU too."""
    sizes_and_names = []
    for file in _ROOT.glob("sys/class/kfd/kfd/topology/nodes/*/properties"):
        values = {name: int(value) for name, value in re.findall(r"^(\w+) (\d+)$", read_sysfs(file), re.MULTILINE)}
        if version := values.get("gfx_target_version"):  # 110501 means gfx1151
            name = f"gfx{version // 10_000}{version // 100 % 100:x}{version % 100:x}"
            sizes_and_names.append((values.get("simd_count", 0), name))
    return max(sizes_and_names)[1] if sizes_and_names else None


def _kfd_obstacle() -> str | None:
    kfd = _ROOT / "dev/kfd"
    if not kfd.exists():
        return "there is no /dev/kfd; start a container with --device /dev/kfd --device /dev/dri"
    if not os.access(kfd, os.R_OK | os.W_OK):
        return "you may not open /dev/kfd; run `sudo usermod -aG render,video $USER`, and log in again"
    return None


def read_sysfs(path: Path) -> str:
    """The text of a file in sysfs; empty if it cannot be read."""
    try:
        return path.read_text().strip()
    except (OSError, UnicodeDecodeError):
        return ""


@dataclass(frozen=True, slots=True)
class TorchStatus:
    """Whether the installed torch can use the machine's GPU."""

    version: str | None = None
    cuda: str | None = None  # the CUDA version that torch was built for
    rocm: str | None = None  # the same for ROCm
    gpu: str | None = None  # the name of the GPU, if a test computation on it has worked
    reason: str | None = None  # torch's error message, if that test has failed


def try_torch() -> TorchStatus:
    """Import torch and multiply two matrices on the GPU, because torch may detect a GPU that it has no kernels for."""
    import torch

    gpu = reason = None
    with warnings.catch_warnings(action="ignore"):  # torch's warnings only repeat the exception
        try:
            ones = torch.ones(8, 8, device="cuda")
            (ones @ ones).cpu()
            gpu = torch.cuda.get_device_name()
        except Exception as error:  # an AssertionError for the CPU build, and whatever a driver raises
            reason = first_line(error).partition(". ")[0].removesuffix(".")
    return TorchStatus(str(torch.__version__), torch.version.cuda, torch.version.hip, gpu, reason)


def try_torch_in_child() -> TorchStatus:
    """Run `try_torch` in a child process, because a GPU driver may crash it."""
    try:
        process = subprocess.run(python_module(__name__), capture_output=True, timeout=_PROBE_TIMEOUT_S, check=False)
    except subprocess.TimeoutExpired:
        return TorchStatus(reason=f"it did not answer within {_PROBE_TIMEOUT_S:g} s")
    if process.returncode:
        return TorchStatus(reason=last_line(process.stderr) or f"its process ended with status {process.returncode}")
    return TorchStatus(**json.loads(last_line(process.stdout)))


if __name__ == "__main__":
    print(json.dumps(asdict(try_torch())))  # noqa: T201
