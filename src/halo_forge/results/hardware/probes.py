"""The devices that can be measured: GPUs of AMD (sysfs) and NVIDIA (NVML), and CPU packages (RAPL).

Each probe (`amd_gpus`, `nvidia_gpus`, `cpu_packages`) raises `NoDevices` with the reason if it finds nothing that it
can read. The vendors' Python libraries are only imported when a run starts.

AMD: memory is the sum of VRAM and GTT. GTT is system memory that the GPU uses. On machines with unified memory (Strix
Halo) it is nearly all of it. amdsmi is only used for energy and power, if it is installed; everything else comes from
the sysfs files of the amdgpu driver. Limit: only processes that use ROCm (kfd) are known.

NVIDIA, limits: NVML reports figures for the whole GPU, even if it is partitioned (MIG). In a container it may list no
processes, or the ids of processes that are not visible inside the container.

CPUs: many systems let only root read RAPL, and virtual machines seldom have it. Its energy includes only memory that
is inside the CPU package.
"""

from __future__ import annotations

import importlib
import importlib.util
import subprocess
import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from halo_forge.models.hardware.gpu import read_sysfs
from halo_forge.results.hardware.session import (
    Device,
    DeviceInfo,
    DeviceKind,
    EnergySource,
    NoDevices,
    Reading,
    ValueReader,
    describe_error,
)

_MICRO, _MILLI = 1e-6, 1e-3
_TIMEOUT_S = 10.0


@dataclass(frozen=True, slots=True)
class Smi:
    """One GPU, accessed through amdsmi."""

    amdsmi: Any
    handle: Any

    def energy_j(self) -> float:
        """Joules since an arbitrary start. The accumulator counts in units of ``counter_resolution`` microjoules."""
        count = self.amdsmi.amdsmi_get_energy_count(self.handle)
        accumulator = count.get("energy_accumulator", count.get("power"))  # its name in older versions of ROCm
        return float(accumulator) * float(count["counter_resolution"]) * _MICRO

    def power_w(self) -> float:
        """Power in watts. The GPU's generation decides which of the fields is set; the others are ``N/A`` or 0."""
        info = self.amdsmi.amdsmi_get_power_info(self.handle)
        for key in ("current_socket_power", "average_socket_power", "socket_power"):
            value = info.get(key)
            if isinstance(value, int | float) and value > 0:
                return float(value)
        raise ValueError("amdsmi reports no power for it")


def find_smi(address: str) -> Smi | None:
    """The GPU at a PCI address; ``None`` if amdsmi is missing or broken, or does not know the GPU."""
    try:
        if importlib.util.find_spec("amdsmi") is None:
            return None
        # Tried in a child process first, because a failed import prints to standard output.
        command = [sys.executable, "-P", "-c", "import amdsmi"]
        if subprocess.run(command, capture_output=True, check=False, timeout=_TIMEOUT_S).returncode != 0:
            return None
        return smi_at(importlib.import_module("amdsmi"), address)
    except Exception:  # a mismatched ROCm version can raise any exception
        return None


def smi_at(amdsmi: Any, address: str) -> Smi | None:
    """Find the GPU at a PCI address with the given amdsmi module; ``None`` if amdsmi does not know it."""
    amdsmi.amdsmi_init()
    for handle in amdsmi.amdsmi_get_processor_handles():
        if amdsmi.amdsmi_get_gpu_device_bdf(handle).lower() == address.lower():
            return Smi(amdsmi, handle)
    return None


def amd_gpus(sysfs: Path = Path("/sys"), smi_of: Callable[[str], Smi | None] = find_smi) -> Sequence[Device]:
    """The AMD GPUs under `sysfs`. `smi_of` returns the amdsmi handle of the GPU at a PCI address."""
    cards = [card for card in sorted(sysfs.glob("class/drm/card*")) if "-" not in card.name]  # card0-DP-1 is a port
    devices = [card / "device" for card in cards if (card / "device/driver").resolve().name == "amdgpu"]
    if not devices:
        raise NoDevices("no GPU of the driver amdgpu in /sys/class/drm")
    return [AmdGpu(device, sysfs, smi_of) for device in devices]


class AmdGpu:
    """The GPU whose sysfs directory is `device`. There, power is in microwatts and temperature in millidegrees."""

    def __init__(self, device: Path, sysfs: Path, smi_of: Callable[[str], Smi | None]) -> None:
        address = device.resolve().name
        self.info = DeviceInfo(
            kind=DeviceKind.GPU,
            id=f"amd-{address}",
            name=read_sysfs(device / "product_name") or f"AMD GPU {address}",
            counter=EnergySource.AMDSMI_COUNTER,
            power=EnergySource.AMD_POWER,
            in_package=_is_in_package(device),
        )
        self.device = device
        self.sysfs = sysfs
        self.power = _first_match(device, "hwmon/hwmon*/power1_average", "hwmon/hwmon*/power1_input")
        self.temperature = _first_match(device, "hwmon/hwmon*/temp1_input")
        self.kfd_id = _kfd_id(device, sysfs)  # kfd is the ROCm part of the driver
        self.smi = smi_of(address)

    def read(self) -> Reading:
        if not self.device.is_dir():
            raise FileNotFoundError(f"{self.device} is gone")
        try_read = ValueReader()
        power_w = try_read("power_w", lambda: _number(self.power) * _MICRO)
        memory_files = [self.device / f"mem_info_{kind}_used" for kind in ("vram", "gtt")]
        energy_j = None
        if self.smi is None:
            try_read.faults["energy_j"] = "amdgpu has no energy counter in sysfs, and amdsmi is missing or unusable"
        else:
            if power_w is None:
                del try_read.faults["power_w"]  # it is no reason for a gap, since amdsmi stands in for sysfs
                power_w = try_read("power_w", self.smi.power_w)
            energy_j = try_read("energy_j", self.smi.energy_j)
        return Reading(
            energy_j=energy_j,
            power_w=power_w,
            memory_bytes=try_read("memory_bytes", lambda: sum(map(_number, memory_files))),
            busy_pct=try_read("busy_pct", lambda: float(_number(self.device / "gpu_busy_percent"))),
            temperature_c=try_read("temperature_c", lambda: _number(self.temperature) * _MILLI),
            pids=self._pids(),
            faults=try_read.faults,
        )

    def _pids(self) -> frozenset[int]:
        files = self.sysfs.glob(f"class/kfd/kfd/proc/*/vram_{self.kfd_id}")  # each process has one for every GPU
        return frozenset(int(file.parent.name) for file in files if self._is_used(file))

    def _is_used(self, vram: Path) -> bool:
        # Unified memory is not counted as any process's VRAM, so an APU counts if the process has no other GPU.
        return read_sysfs(vram) not in ("", "0") or (self.info.in_package and [*vram.parent.glob("vram_*")] == [vram])


def _is_in_package(device: Path) -> bool:
    """Whether the GPU is integrated into a CPU (an APU). The driver then reports the power of the whole chip.

    Only an APU reports a second voltage, for the part that CPU and GPU share. Also, the third byte of its metrics table
    is the table's format. In the kernel's ``kgd_pp_interface.h`` 1 is for a card, and 2 and 3 are for APUs.
    """
    if _first_match(device, "hwmon/hwmon*/in1_input", "hwmon/hwmon*/in1_label").exists():
        return True
    try:
        return (device / "gpu_metrics").read_bytes()[2] in (2, 3)
    except (OSError, IndexError):
        return False


def _kfd_id(device: Path, sysfs: Path) -> str:
    """The GPU's id in kfd, or "". Its node there has the number of its render device: 128 for ``renderD128``."""
    for render in device.glob("drm/renderD*"):
        line = f"drm_render_minor {render.name.removeprefix('renderD')}"
        for node in sysfs.glob("class/kfd/kfd/topology/nodes/*"):
            if line in read_sysfs(node / "properties").splitlines():
                return read_sysfs(node / "gpu_id")
    return ""


def _first_match(device: Path, *patterns: str) -> Path:
    """The first file that matches. If there is none, the first pattern, which the error of reading it then names."""
    return next((path for pattern in patterns for path in sorted(device.glob(pattern))), device / patterns[0])


def _number(path: Path) -> int:
    return int(path.read_text())


def nvidia_gpus(nvml: Any = None) -> Sequence[Device]:
    """The GPUs that `nvml` reports. It is a module with NVML's functions by their own names; by default ``pynvml``."""
    nvml = nvml or importlib.import_module("pynvml")
    try:
        nvml.nvmlInit()
        count = nvml.nvmlDeviceGetCount()
    except Exception as error:  # the driver may raise anything
        raise NoDevices(f"no NVIDIA driver answers ({describe_error(error)})") from error
    if not count:
        raise NoDevices("the NVIDIA driver knows no GPU")
    return [NvidiaGpu(nvml, index) for index in range(count)]


class NvidiaGpu:
    """One GPU. NVML reports power in milliwatts, and energy in millijoules since the driver was loaded."""

    def __init__(self, nvml: Any, index: int) -> None:
        self.nvml = nvml
        self.index = index
        # A broken GPU has no handle, which each reading reports. Under WSL, the name of a working one may not be UTF-8.
        try_read, handle_of = ValueReader(), nvml.nvmlDeviceGetHandleByIndex
        name = try_read("name", lambda: str(nvml.nvmlDeviceGetName(handle_of(index)))) or f"NVIDIA GPU {index}"
        uuid = try_read("id", lambda: str(nvml.nvmlDeviceGetUUID(handle_of(index)))) or f"nvidia-{index}"
        self.info = DeviceInfo(DeviceKind.GPU, uuid, name, EnergySource.NVML_COUNTER, EnergySource.NVML_POWER)

    def read(self) -> Reading:
        nvml, try_read = self.nvml, ValueReader()
        handle = nvml.nvmlDeviceGetHandleByIndex(self.index)
        return Reading(
            energy_j=try_read("energy_j", lambda: float(nvml.nvmlDeviceGetTotalEnergyConsumption(handle)) * _MILLI),
            power_w=try_read("power_w", lambda: float(nvml.nvmlDeviceGetPowerUsage(handle)) * _MILLI),
            memory_bytes=try_read("memory_bytes", lambda: self._used_bytes(handle)),
            busy_pct=try_read("busy_pct", lambda: float(nvml.nvmlDeviceGetUtilizationRates(handle).gpu)),
            temperature_c=try_read("temperature_c", lambda: self._temperature_c(handle)),
            pids=_pids(try_read, handle, nvml.nvmlDeviceGetComputeRunningProcesses),
            drawing=_pids(try_read, handle, nvml.nvmlDeviceGetGraphicsRunningProcesses),
            faults=try_read.faults,
        )

    def _used_bytes(self, handle: Any) -> int:
        try:  # version 2 leaves out what the driver reserves, as nvidia-smi does
            memory = self.nvml.nvmlDeviceGetMemoryInfo(handle, self.nvml.nvmlMemory_v2)
        except Exception:  # an older driver or pynvml lacks it; any other fault comes again
            memory = None
        if memory is None or memory.used > memory.total:
            memory = self.nvml.nvmlDeviceGetMemoryInfo(handle)
        if memory.used > memory.total:
            raise ValueError(f"the driver reported {memory.used} bytes in use, of {memory.total}")
        return int(memory.used)

    def _temperature_c(self, handle: Any) -> float:
        errors = set()  # CUDA 14 removes the first call, and older drivers lack the second
        for call in ("nvmlDeviceGetTemperature", "nvmlDeviceGetTemperatureV"):
            try:
                return float(getattr(self.nvml, call)(handle, self.nvml.NVML_TEMPERATURE_GPU))
            except Exception as error:
                errors.add(describe_error(error))
        raise ValueError("; ".join(sorted(errors)))


def _pids(try_read: ValueReader, handle: Any, processes: Callable[[Any], Sequence[Any]]) -> frozenset[int]:
    return try_read("pids", lambda: frozenset(int(process.pid) for process in processes(handle))) or frozenset()


def cpu_packages(powercap: Path = Path("/sys/class/powercap")) -> Sequence[Device]:
    """The CPU packages whose energy can be read."""
    # Only whole packages: ``core``, ``uncore`` and ``dram`` are parts of one, and ``psys`` covers the whole platform.
    names = {zone: read_sysfs(zone / "name") for zone in sorted(powercap.glob("intel-rapl:*"))}
    zones = [zone for zone, name in names.items() if name.startswith("package")]
    if not zones:
        raise NoDevices("this system has no RAPL (/sys/class/powercap/intel-rapl:*)")
    try:
        return [CpuPackage(zone, names[zone]) for zone in zones]
    except PermissionError as error:
        raise NoDevices(f"only root may read {error.filename}") from error
    except (OSError, ValueError) as error:
        raise NoDevices(f"RAPL cannot be read: {error}") from error


class CpuPackage:
    """One CPU package. Its counter is in microjoules and wraps at ``max_energy_range_uj``."""

    def __init__(self, zone: Path, name: str) -> None:
        wraps_at_j = _number(zone / "max_energy_range_uj") * _MICRO
        self.info = DeviceInfo(DeviceKind.CPU, zone.name, name, EnergySource.RAPL, wraps_at_j=wraps_at_j)
        self.zone = zone
        self.read()  # raises if we lack permission

    def read(self) -> Reading:
        return Reading(energy_j=_number(self.zone / "energy_uj") * _MICRO)
