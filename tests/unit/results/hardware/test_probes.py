"""The probes: NVML by recordings, sysfs by trees of real files."""

from __future__ import annotations

import os
import shutil
import tempfile
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from halo_forge.results.hardware.devices import energy_source
from halo_forge.results.hardware.figures import summarize_hardware
from halo_forge.results.hardware.probes import Smi, amd_gpus, cpu_packages, find_smi, nvidia_gpus, smi_at
from halo_forge.results.hardware.sampler import Collector, find_devices
from halo_forge.results.hardware.session import DeviceKind, EnergySource, NoDevices
from halo_forge.store import PhaseSpans
from support.results.measuring import BEGAN, GIB, Recording, joules, known_s, listed, looked_at, quiet_host, write_tree

NOBODY = 65534
CARD = "devices/pci0000:00/0000:00:08.1/0000:c5:00.0"


def no_smi(address: str) -> Smi | None:
    return None


@pytest.fixture
def strix(tmp_path: Path) -> Path:
    """A machine with unified memory: little VRAM, all else in GTT. Beside it a display adapter of another driver."""
    sys = write_tree(tmp_path / "sys", {
        f"{CARD}/mem_info_vram_used": 512 * 2**20, f"{CARD}/mem_info_gtt_used": 11 * GIB,
        f"{CARD}/gpu_busy_percent": 97,
        f"{CARD}/hwmon/hwmon5/power1_average": 70_800_000, f"{CARD}/hwmon/hwmon5/power1_input": 71_000_000,
        f"{CARD}/hwmon/hwmon5/temp1_input": 61_000,
        f"{CARD}/drm/renderD128/dev": "226:128",
        "devices/other/mem_info_vram_used": 1,
        "class/drm/version": "drm 1.1.0 20060810",
        "class/kfd/kfd/topology/nodes/0/gpu_id": 0,
        "class/kfd/kfd/topology/nodes/0/properties": "cpu_cores_count 32\ndrm_render_minor 0",
        "class/kfd/kfd/topology/nodes/1/gpu_id": 50245,
        "class/kfd/kfd/topology/nodes/1/properties": "cpu_cores_count 0\ndrm_render_minor 128",
        f"class/kfd/kfd/proc/{os.getpid()}/vram_50245": 4096,
        "class/kfd/kfd/proc/1/vram_50245": 0,
    })  # fmt: skip
    for driver in ("amdgpu", "ast"):
        (sys / f"bus/drivers/{driver}").mkdir(parents=True)
    for number, device, driver in ((0, "devices/other", "ast"), (1, CARD, "amdgpu")):
        (sys / f"class/drm/card{number}").mkdir()
        (sys / f"class/drm/card{number}/device").symlink_to(sys / device)
        (sys / device / "driver").symlink_to(sys / f"bus/drivers/{driver}")
    (sys / "class/drm/card1-HDMI-A-1").mkdir()
    return sys


def test_unified_memory_counts_gtt(strix: Path) -> None:
    (gpu,) = amd_gpus(strix, no_smi)
    reading = gpu.read()
    assert reading.memory_bytes == 11.5 * GIB
    assert (reading.power_w, reading.busy_pct, reading.temperature_c) == (pytest.approx(70.8), 97, 61)
    assert reading.pids == {os.getpid()}, "the other one holds nothing"
    assert reading.energy_j is None
    assert gpu.info.id == "amd-0000:c5:00.0"


def test_gpu_on_the_processor_is_known_by_its_table_of_metrics(strix: Path) -> None:
    for header, on_chip in ((b"\x08\x01\x03\x00", True), (b"\x80\x00\x02\x04", True), (b"\x78\x00\x01\x03", False),
                            (b"", False)):  # fmt: skip
        (strix / f"{CARD}/gpu_metrics").write_bytes(header)
        (gpu,) = amd_gpus(strix, no_smi)
        assert gpu.info.in_package is on_chip
        assert gpu.read().pids == ({1, os.getpid()} if on_chip else {os.getpid()}), "its memory is in no VRAM"


def test_process_on_a_card_is_not_on_the_integrated_gpu_beside_it(strix: Path) -> None:
    """The kernel gives each ROCm process a file for every GPU, also for those that it does not use."""
    write_tree(strix, {f"{CARD}/hwmon/hwmon5/in1_input": 1012, "class/kfd/kfd/proc/1/vram_777": 20 * GIB})
    (gpu,) = amd_gpus(strix, no_smi)
    assert gpu.info.in_package
    assert gpu.read().pids == {os.getpid()}


def test_power_of_an_apu_is_never_added_to_that_of_its_processor(strix: Path) -> None:
    """Without the table of metrics, the voltage that only APUs have shows what it is."""
    (strix / f"{CARD}/hwmon/hwmon5/in1_input").write_text("1012\n")
    write_tree(strix / "class/powercap/intel-rapl:0", {
        "name": "package-0", "energy_uj": 5_000_000, "max_energy_range_uj": 65_532_610_987,
    })  # fmt: skip
    counter = strix / "class/powercap/intel-rapl:0/energy_uj"
    collector = Collector([*amd_gpus(strix, no_smi), *cpu_packages(strix / "class/powercap")], quiet_host)
    for second in range(11):
        counter.write_text(f"{5_000_000 + second * 72_000_000}\n")
        collector.collect(BEGAN + second, second)
    found = summarize_hardware([collector.session(0, complete=True)], PhaseSpans({}, {}), tokens=None, solved=0)
    assert found is not None
    assert (found.gpu_energy_wh, found.energy_wh) == (pytest.approx(708 / 3600), pytest.approx(720 / 3600))
    assert any("its power includes the CPU's; they are never added" in note for note in found.notes)


def test_counter_of_a_processor_that_stands_still_is_not_measured(strix: Path) -> None:
    write_tree(strix / "class/powercap/intel-rapl:0", {
        "name": "package-0", "energy_uj": 0, "max_energy_range_uj": 65_532_610_987,
    })  # fmt: skip
    session = looked_at([*amd_gpus(strix, no_smi), *cpu_packages(strix / "class/powercap")], range(11))
    found = summarize_hardware([session], PhaseSpans({}, {}), tokens=None, solved=0)
    assert found is not None
    assert (found.cpu_energy_wh, found.energy_wh) == (None, pytest.approx(708 / 3600))
    assert "stands still" in found.reasons["cpu_energy_wh"]


def test_power_is_integrated_where_the_counter_stands_still(strix: Path) -> None:
    smi = RecordedSmi({"current_socket_power": 70, "average_socket_power": 70, "socket_power": 70}, step=0)
    session = looked_at(amd_gpus(strix, lambda address: smi_at(smi, address)), range(11))
    assert (joules(session), known_s(session)) == (pytest.approx(708), 10)
    assert energy_source(session.devices[0]) is EnergySource.AMD_POWER


def test_power_of_newer_kernels(strix: Path) -> None:
    (strix / f"{CARD}/hwmon/hwmon5/power1_average").unlink()
    (gpu,) = amd_gpus(strix, no_smi)
    assert gpu.read().power_w == pytest.approx(71.0)


def test_amd_files_that_are_missing_are_none_with_the_reason(strix: Path) -> None:
    shutil.rmtree(strix / f"{CARD}/hwmon")
    (strix / f"{CARD}/mem_info_gtt_used").unlink()
    (strix / f"{CARD}/gpu_busy_percent").write_text("nonsense\n")
    (gpu,) = amd_gpus(strix, no_smi)
    reading = gpu.read()
    assert (reading.power_w, reading.memory_bytes, reading.busy_pct, reading.temperature_c) == (None,) * 4
    assert {"power_w", "memory_bytes", "busy_pct", "temperature_c", "energy_j"} == set(reading.faults)
    assert "mem_info_gtt_used" in reading.faults["memory_bytes"]


def test_without_a_counter_the_reason_also_says_why_power_did_not_help(strix: Path) -> None:
    def reason(*clocks: float) -> str:
        session = looked_at(amd_gpus(strix, no_smi), clocks)
        found = summarize_hardware([session], PhaseSpans({}, {}), tokens=None, solved=0)
        assert found is not None
        return found.reasons["gpu_energy_wh"]

    assert "too far apart" in reason(0, 1, 101, 102)  # the run was suspended
    shutil.rmtree(strix / f"{CARD}/hwmon")
    assert "power1_average" in reason(0, 1, 2)


def test_amd_gpu_that_is_taken_out(strix: Path) -> None:
    (gpu,) = amd_gpus(strix, no_smi)
    readings: list[Any] = [gpu.read(), gpu.read()]
    shutil.rmtree(strix / CARD)
    with pytest.raises(FileNotFoundError, match="is gone") as gone:
        gpu.read()
    session = looked_at([listed([*readings, gone.value])], [0, 1, 2])
    assert (joules(session), known_s(session)) == (pytest.approx(70.8), 1)
    assert "is gone" in session.devices[0].faults["read"]


def test_no_amd_gpu(tmp_path: Path) -> None:
    with pytest.raises(NoDevices, match="amdgpu"):
        amd_gpus(tmp_path, no_smi)


class RecordedSmi:
    """What amdsmi returned for one GPU of the MI kind, played back."""

    def __init__(self, power: dict[str, Any], step: int = 10_000_000) -> None:
        self.power = power
        self.step = step
        self.steps = 0

    def amdsmi_init(self) -> None:
        """Nothing to do."""

    def amdsmi_get_processor_handles(self) -> list[str]:
        return ["handle"]

    def amdsmi_get_gpu_device_bdf(self, handle: str) -> str:
        return "0000:C5:00.0"

    def amdsmi_get_energy_count(self, handle: str) -> dict[str, Any]:
        self.steps += self.step
        return {"energy_accumulator": self.steps, "counter_resolution": 15.3, "timestamp": 1}

    def amdsmi_get_power_info(self, handle: str) -> dict[str, Any]:
        return self.power


def test_amdsmi_has_a_counter(strix: Path) -> None:
    shutil.rmtree(strix / f"{CARD}/hwmon")
    smi = RecordedSmi({"current_socket_power": "N/A", "average_socket_power": 153, "socket_power": 0})
    (gpu,) = amd_gpus(strix, lambda address: smi_at(smi, address))
    session = looked_at([gpu], [0, 1, 2])
    assert joules(session) == pytest.approx(2 * 153)
    assert gpu.read().power_w == 153
    assert session.devices[0].counted
    assert gpu.info.counter is EnergySource.AMDSMI_COUNTER


def test_amdsmi_without_power_or_of_another_gpu() -> None:
    smi = smi_at(RecordedSmi({"average_socket_power": "N/A"}), "0000:c5:00.0")
    assert smi is not None
    with pytest.raises(ValueError, match="no power"):
        smi.power_w()
    assert smi_at(RecordedSmi({}), "0000:03:00.0") is None


def test_amdsmi_that_is_not_there_is_no_fault() -> None:
    assert find_smi("0000:ff:1f.7") is None


def test_nvml_reading() -> None:
    recording, _ = Recording.of("two_gpus.jsonl")
    first, second = nvidia_gpus(recording)
    reading = first.read()
    assert (reading.energy_j, reading.power_w) == (pytest.approx(9_123_456.789), 20.0)
    assert second.read().energy_j is None
    assert second.read().faults == {"energy_j": "Not Supported"}
    assert (first.info.id, first.info.name) == ("GPU-0", "NVIDIA RTX A")


def test_nvml_without_a_driver_or_a_gpu() -> None:
    class NoDriver(Recording):
        def nvmlInit(self) -> None:
            raise RuntimeError("Driver Not Loaded")

    with pytest.raises(NoDevices, match="Driver Not Loaded"):
        nvidia_gpus(NoDriver([], []))
    with pytest.raises(NoDevices, match="no GPU"):
        nvidia_gpus(Recording([], []))


def test_nvml_gpu_that_is_lost_from_the_start() -> None:
    class Lost(Recording):
        def nvmlDeviceGetHandleByIndex(self, index: int) -> int:
            if index:
                raise RuntimeError("GPU is lost")
            return index

    recording, _ = Recording.of("two_gpus.jsonl")
    session = Lost(recording.names, recording.moments).played()
    assert [known_s(session, device) for device in (0, 1)] == [120, 0]
    assert session.devices[1].faults == {"read": "GPU is lost"}


@pytest.mark.parametrize(
    ("function", "answer", "unknown"),
    [
        ("nvmlDeviceGetMemoryInfo", {"total": 24 * GIB, "used": 2**64 - 3 * 2**20}, "memory_bytes"),
        ("nvmlDeviceGetMemoryInfo", {"total": 24 * GIB, "used": 25 * GIB}, "memory_bytes"),
        ("nvmlDeviceGetUtilizationRates", {"gpu": 2**32 - 1}, "busy_pct"),
        ("nvmlDeviceGetTemperature", 65535, "temperature_c"),
        ("nvmlDeviceGetPowerUsage", 2**32 - 1, "power_w"),
        ("nvmlDeviceGetTotalEnergyConsumption", float("nan"), "energy_j"),
        ("nvmlDeviceGetTotalEnergyConsumption", float("inf"), "energy_j"),
    ],
)
def test_an_impossible_value_is_unknown_and_the_others_stay(function: str, answer: Any, unknown: str) -> None:
    recording, _ = Recording.of("two_gpus.jsonl")
    gpu = nvidia_gpus(recording)[0]
    before = gpu.read()
    recording.moments[0]["gpus"][0][function] = answer
    after = gpu.read()
    assert "the driver reported" in after.faults[unknown]
    assert after == replace(before, **{unknown: None}, faults=after.faults)


def test_a_gpu_without_a_readable_name_and_the_old_temperature_call_is_measured() -> None:
    class Nameless(Recording):
        def nvmlDeviceGetName(self, handle: int) -> str:
            return b"\xf8".decode()

    recording, _ = Recording.of("two_gpus.jsonl")
    recording.moments[0]["gpus"][0] |= {
        "nvmlDeviceGetTemperature": {"error": "Function Not Found"},
        "nvmlDeviceGetTemperatureV": 51,
    }
    gpu = nvidia_gpus(Nameless(recording.names, recording.moments))[0]
    assert (gpu.info.id, gpu.info.name) == ("GPU-0", "NVIDIA GPU 0")
    assert (gpu.read().power_w, gpu.read().temperature_c) == (20.0, 51.0)


def test_the_binding_has_what_is_asked_of_it() -> None:
    pynvml = pytest.importorskip("pynvml", reason="nvidia-ml-py is not installed")
    recording, _ = Recording.of("two_gpus.jsonl")
    functions = {*recording.moments[0]["gpus"][0], *(name for name in vars(Recording) if name.startswith("nvml"))}
    assert all(callable(getattr(pynvml, function)) for function in functions)
    assert recording.NVML_TEMPERATURE_GPU == pynvml.NVML_TEMPERATURE_GPU


@pytest.fixture
def rapl() -> Iterator[Path]:
    """Two packages, of which one has parts; where every user may look."""
    root = Path(tempfile.mkdtemp())
    root.chmod(0o755)
    for zone, name, energy_uj in (
        ("intel-rapl:0", "package-0", 65_000_000_000), ("intel-rapl:0:0", "core", 1), ("intel-rapl:1", "package-1", 5),
        ("intel-rapl:2", "psys", 9), ("intel-rapl-mmio:0", "package-0", 7),
    ):  # fmt: skip
        write_tree(root / zone, {"name": name, "energy_uj": energy_uj, "max_energy_range_uj": 65_532_610_987})
    yield root
    shutil.rmtree(root)


def test_packages_count_once_and_wrap(rapl: Path) -> None:
    packages = cpu_packages(rapl)
    assert [package.info.name for package in packages] == ["package-0", "package-1"]
    before = [package.read() for package in packages]
    (rapl / "intel-rapl:0/energy_uj").write_text("67389013\n")  # 600 J on, around the end
    (rapl / "intel-rapl:1/energy_uj").write_text("250000005\n")
    after = [package.read() for package in packages]
    pairs = zip(before, after, packages, strict=True)
    devices = [listed([a, b], DeviceKind.CPU, one.info.wraps_at_j) for a, b, one in pairs]
    session = looked_at(devices, [0, 10])
    assert [joules(session, device) for device in (0, 1)] == [pytest.approx(600), pytest.approx(250)]


def test_rapl_for_root_only(rapl: Path) -> None:
    for zone in rapl.glob("intel-rapl:*"):
        (zone / "energy_uj").chmod(0o400)
    user = os.geteuid()
    if user == 0:
        os.seteuid(NOBODY)
    else:
        (rapl / "intel-rapl:0/energy_uj").chmod(0)
    try:
        with pytest.raises(NoDevices, match=r"only root may read .*energy_uj"):
            cpu_packages(rapl)
    finally:
        os.seteuid(user)


def test_no_rapl_or_a_broken_one(tmp_path: Path) -> None:
    with pytest.raises(NoDevices, match="no RAPL"):
        cpu_packages(tmp_path)
    write_tree(tmp_path / "intel-rapl:0", {"name": "package-0", "energy_uj": "?", "max_energy_range_uj": 1})
    with pytest.raises(NoDevices, match="cannot be read"):
        cpu_packages(tmp_path)


def test_every_probe_finds_something_here_or_says_why_not() -> None:
    collector = find_devices()
    found = {device.info.kind for device in collector.devices}
    assert found.isdisjoint(collector.missing)
    assert found | set(collector.missing) == set(DeviceKind)
    assert all(collector.missing.values())


def test_a_missing_power_file_is_not_blamed_if_amdsmi_has_the_power(strix: Path) -> None:
    shutil.rmtree(strix / CARD / "hwmon")
    smi = RecordedSmi({"current_socket_power": 70}, step=0)
    session = looked_at(amd_gpus(strix, lambda address: smi_at(smi, address)), [0, 1, 500, 501])
    hardware = summarize_hardware([session], PhaseSpans({}, {}), tokens=1, solved=1)
    assert hardware is not None
    assert "too far apart" in hardware.reasons["gpu_energy_wh"]
    assert "power1" not in hardware.reasons["gpu_energy_wh"]


def test_the_counter_of_an_older_amdsmi_is_read() -> None:
    class Older(RecordedSmi):
        def amdsmi_get_energy_count(self, handle: str) -> dict[str, Any]:
            return {"power": 10_000_000, "counter_resolution": 15.3, "timestamp": 1}

    assert Smi(Older({}), "handle").energy_j() == pytest.approx(153)


def test_a_missing_call_does_not_hide_why_there_is_no_temperature() -> None:
    recording, _ = Recording.of("two_gpus.jsonl")
    recording.moments[0]["gpus"][0] |= {
        "nvmlDeviceGetTemperature": {"error": "Not Supported"},
        "nvmlDeviceGetTemperatureV": {"error": "Function Not Found"},
    }
    assert "Not Supported" in nvidia_gpus(recording)[0].read().faults["temperature_c"]


@pytest.mark.parametrize(("has_version_2", "used"), [(True, 8), (False, 912)])
def test_the_drivers_reserve_is_left_out_if_nvml_tells_it_apart(has_version_2: bool, used: int) -> None:
    class Driver(Recording):
        def nvmlDeviceGetMemoryInfo(self, handle: int, version: int | None = None) -> SimpleNamespace:
            if version and not has_version_2:
                raise RuntimeError("Function Not Found")
            return SimpleNamespace(total=GIB, used=8 if version else 912)

    driver, _ = Driver.of("two_gpus.jsonl")
    assert nvidia_gpus(driver)[0].read().memory_bytes == used
