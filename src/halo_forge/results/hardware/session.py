"""The readings of devices, and the stored form of a measured session: slices of time, with what was used in each.

The number of slices is limited, so a session's JSON object does not grow with its length. Slices are stored as rows of
numbers, in the order of the attributes of `Slice` and `DeviceUsage`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Annotated, Protocol

import msgspec

from halo_forge.advice import plain
from halo_forge.types import JSONObject

_Finite = Annotated[float, msgspec.Meta(gt=-1e18, lt=1e18)]  # excludes infinities and NaN
_Amount = Annotated[float, msgspec.Meta(ge=0, lt=1e18)]
_Bytes = Annotated[int, msgspec.Meta(ge=0)]

MAX_W = 3_000.0  # per device; a counter that implies more was reset
MAX_SLICES = 512  # per session; beyond that, slices are merged in pairs


class DeviceUsage(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """One device's use during a slice.

    Attributes:
        energy_j: energy during `known_s`, the seconds for which it is known.
        memory_bytes, temperature_c: the highest observed values.
        busy_s: busy seconds out of `load_known_s`, the seconds for which the load is known.
    """

    energy_j: _Amount
    known_s: _Amount
    memory_bytes: _Bytes | None
    busy_s: _Amount
    load_known_s: _Amount
    temperature_c: _Finite | None


class Slice(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """The hardware usage during one period of a session.

    Attributes:
        start, end: Unix seconds, on the wall clock, which may jump.
        seconds: length, on a monotonic clock that stops while the machine sleeps.
        devices: in the order of the session's devices.
        memory_bytes: highest observed resident memory of the run's processes.
        system_bytes: the same for the whole machine.
        busy_s: CPU seconds used on the machine, out of `total_s`.
    """

    start: _Finite
    end: _Finite
    seconds: _Amount
    devices: tuple[DeviceUsage, ...]
    memory_bytes: _Bytes | None
    system_bytes: _Bytes | None
    busy_s: _Finite  # a stored value may be negative, because the kernel's iowait counter can jump
    total_s: _Amount

    def part_within(self, start: float, end: float) -> float:
        """The fraction of this slice, 0 to 1, that lies between two Unix times."""
        if self.end <= self.start:  # the clock was set back during the slice
            return float(start <= self.start <= end)
        return max(0.0, min(end, self.end) - max(start, self.start)) / (self.end - self.start)

    def known_s(self, device: int, attribute: str) -> float:
        """The seconds for which this attribute of `Reading` is known for the device with this index."""
        usage = self.devices[device]
        if attribute in ("memory_bytes", "temperature_c"):  # only the peak is stored
            return 0.0 if getattr(usage, attribute) is None else self.seconds
        return usage.load_known_s if attribute == "busy_pct" else usage.known_s


def merge_slices(a: Slice, b: Slice) -> Slice:
    """Combine the measurements of two consecutive time slices into one slice."""
    return Slice(
        start=a.start,
        end=b.end,
        seconds=a.seconds + b.seconds,
        devices=tuple(_merged_usage(x, y) for x, y in zip(a.devices, b.devices, strict=True)),
        memory_bytes=max_known(a.memory_bytes, b.memory_bytes),
        system_bytes=max_known(a.system_bytes, b.system_bytes),
        busy_s=a.busy_s + b.busy_s,
        total_s=a.total_s + b.total_s,
    )


def merge_pairs(slices: Sequence[Slice]) -> list[Slice]:
    """Merge neighbouring slices in pairs. If their number is odd, the last one is unchanged."""
    pairs = [merge_slices(a, b) for a, b in zip(slices[::2], slices[1::2], strict=False)]
    return pairs + list(slices[len(pairs) * 2 :])


def max_known[N: (int, float)](*values: N | None) -> N | None:
    """The largest value that is not ``None``."""
    return max((value for value in values if value is not None), default=None)


def _merged_usage(a: DeviceUsage, b: DeviceUsage) -> DeviceUsage:
    return DeviceUsage(
        energy_j=a.energy_j + b.energy_j,
        known_s=a.known_s + b.known_s,
        memory_bytes=max_known(a.memory_bytes, b.memory_bytes),
        busy_s=a.busy_s + b.busy_s,
        load_known_s=a.load_known_s + b.load_known_s,
        temperature_c=max_known(a.temperature_c, b.temperature_c),
    )


@dataclass(slots=True)
class DeviceLog:
    """What is known of one device in a session. Each reading adds to it.

    Attributes:
        counted: whether its energy counter was used at least once.
        counter_replaced: whether its power has stood in for its stalled or slow counter, which is then ignored.
        ours: whether a process of the run was observed on it.
        others: ids of observed processes that do not belong to the run.
        strangers: whether a process was observed whose owner is unknown, because it is in a different PID namespace.
        faults: the latest reason why a value could not be read, by attribute of `Reading`; ``read`` if the whole
            reading failed.
    """

    info: DeviceInfo
    counted: bool = False
    counter_replaced: bool = False
    ours: bool = False
    others: tuple[int, ...] = ()
    strangers: bool = False
    faults: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Session:
    """The measurements of one session of a run.

    Attributes:
        number: session number, as in the samples.
        complete: whether it was measured from start to end. Otherwise the process was killed, or measuring failed.
        slices: in order of time.
        missing: why there are no devices of a kind.
        faults: other errors, one line each.
    """

    number: int
    complete: bool
    devices: tuple[DeviceLog, ...]
    slices: tuple[Slice, ...]
    missing: dict[DeviceKind, str] = field(default_factory=dict)
    faults: tuple[str, ...] = ()


def encode_session(session: Session) -> JSONObject:
    """The session as JSON."""
    data = msgspec.to_builtins(session, enc_hook=plain)
    return {"session": data.pop("number"), **data}


def decode_session(data: JSONObject) -> Session:
    """Read a session from JSON. Raises `ValueError` if the data is not a valid session."""
    session = msgspec.convert({**data, "number": data.get("session")}, Session)
    if any(len(period.devices) != len(session.devices) for period in session.slices):
        raise ValueError("a slice has other devices than its session")
    return session


class DeviceKind(StrEnum):
    """The kind of a measured device."""

    GPU = "gpu"
    CPU = "cpu"


class EnergySource(StrEnum):
    """The source of an energy figure."""

    NVML_COUNTER = "NVML energy counter"
    NVML_POWER = "NVML power, integrated"
    AMDSMI_COUNTER = "amdsmi energy counter"
    AMD_POWER = "amdgpu power, integrated"
    RAPL = "RAPL"


@dataclass(frozen=True, slots=True)
class DeviceInfo:
    """The fixed properties of a device.

    Attributes:
        id: unique on this machine, and the same after a restart.
        counter: the source to report if energy comes from its counter.
        power: the source to report if energy is integrated from its power.
        wraps_at_j: the value at which the energy counter wraps to 0; ``None`` if it never does.
        in_package: whether it is a GPU on the CPU's chip. The CPU package's energy then includes the GPU's.
    """

    kind: DeviceKind
    id: str
    name: str
    counter: EnergySource
    power: EnergySource | None = None
    wraps_at_j: float | None = None
    in_package: bool = False


@dataclass(frozen=True, slots=True)
class Reading:
    """The state of one device at one moment. Values that could not be read are ``None``.

    Attributes:
        energy_j: value of an energy counter with an arbitrary start.
        busy_pct: 0 to 100.
        memory_bytes: memory used by all processes.
        pids: ids of processes that use the device for computing; `drawing` has those that use it for graphics.
        faults: why a value could not be read, by attribute.
    """

    energy_j: float | None = None
    power_w: float | None = None
    memory_bytes: int | None = None
    busy_pct: float | None = None
    temperature_c: float | None = None
    pids: frozenset[int] = frozenset()
    drawing: frozenset[int] = frozenset()
    faults: Mapping[str, str] = field(default_factory=dict)


class Device(Protocol):
    """A device whose power or energy can be measured."""

    @property
    def info(self) -> DeviceInfo:
        """The device's properties, the same at every call."""

    def read(self) -> Reading:
        """Read the current state. May raise any exception; the state at this moment is then unknown."""


class NoDevices(Exception):
    """A probe found nothing to measure on this machine. The message is the reason for the result file."""


# Valid ranges by attribute of `Reading`. Drivers may report a wrapped-around value, or all bits set for "unknown".
_VALID_RANGES = {"memory_bytes": (0, 2**44), "busy_pct": (0, 100), "temperature_c": (-100, 200), "power_w": (0, MAX_W)}


class ValueReader:
    """Calls functions that read one value each. If one fails, the reason is recorded in `faults`."""

    def __init__(self) -> None:
        self.faults: dict[str, str] = {}

    def __call__[T](self, name: str, read: Callable[[], T]) -> T | None:
        """The value that `read` returns. If it raises, ``None``, with the reason stored under `name`."""
        try:
            value = read()
            low, high = _VALID_RANGES.get(name, (-1e18, 1e18))
            if isinstance(value, int | float) and not low <= value <= high:  # also true for NaN
                raise ValueError(f"the driver reported {value:g}, which is impossible")
            return value
        except Exception as error:  # drivers may raise anything
            self.faults[name] = describe_error(error)
            return None


def describe_error(error: BaseException) -> str:
    """The error as one line for the reader."""
    if isinstance(error, OSError) and error.strerror is not None:
        return f"{error.strerror}: {error.filename}" if error.filename else error.strerror
    return " ".join(str(error).split()) or type(error).__name__
