"""Measures all devices of this machine in one thread, behind one context manager.

The thread reads the devices about once a second, or less often if reading is expensive, so that it uses under 1% of one
CPU. The difference between two readings is stored as a time `Slice`. Measuring never harms the run: if a driver
hangs, the thread is abandoned. If a vendor's library raises an exception, the value is unknown, the reason is
recorded, and the next reading tries again.

Limits: resident memory is summed over processes, so shared libraries count once for each process. A forked child
counts only with what it has beyond its parent. Programs that start and end between two readings are missed.
A CPU's counter that is reset near its maximum seems to have wrapped.
"""

from __future__ import annotations

import logging
import os
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from copy import deepcopy
from dataclasses import dataclass, field

import psutil

from halo_forge.results.hardware.devices import MIN_COVERAGE
from halo_forge.results.hardware.probes import amd_gpus, cpu_packages, nvidia_gpus
from halo_forge.results.hardware.session import (
    MAX_SLICES,
    MAX_W,
    Device,
    DeviceKind,
    DeviceLog,
    DeviceUsage,
    NoDevices,
    Reading,
    Session,
    Slice,
    describe_error,
    max_known,
    merge_pairs,
    merge_slices,
)
from halo_forge.sandbox.proc import Stat, stat, tree

_log = logging.getLogger(__name__)

_INTERVAL_S = 1.0
_MAX_INTERVAL_S = 10.0
_MAX_LOAD = 0.005  # the fraction of one CPU that reading may use; storing may use as much again
_STORE_INTERVAL_S = 5.0  # minimum time between saves; a killed session loses the data since the last save
_STORE_SHARE = 0.005  # the time between saves grows to this fraction of the session's length
_TIMEOUT_S = 10.0  # how long to wait for a driver that may hang
_COUNTER_LAG_S = 1.0  # an energy counter may update only this often
_MIN_COUNTER_SHARE = 0.1  # of the energy that the lower of two power readings implies; less is a broken counter
_MAX_GAP_S = 30.0  # power and load are not interpolated between readings that are further apart
_MAX_FOREIGN_PIDS = 8
_TOO_FAR_APART = "its readings were too far apart"


@dataclass(frozen=True, slots=True)
class HostReading:
    """The state of this machine at one moment.

    Attributes:
        pids: this process and all its descendants, including the programs being judged.
        memory_bytes: resident memory of these processes.
        system_bytes: memory of the machine that is not available, whichever process uses it.
        busy_s: CPU seconds used since the machine started, out of `total_s` available ones.
    """

    pids: frozenset[int]
    memory_bytes: int
    system_bytes: int
    busy_s: float
    total_s: float


def read_host() -> HostReading:
    """Read the machine's current memory use and CPU time, and the processes of this run."""
    pids = tree(os.getpid())
    processes = {pid: process for pid in pids if (process := stat(pid)) is not None}
    resident_mb = sum(_own_mb(process, processes.get(process.parent)) for process in processes.values())
    memory, times = psutil.virtual_memory(), psutil.cpu_times()
    total_s = sum(times) - times.guest - times.guest_nice  # guest time is already included in user time
    return HostReading(
        pids=frozenset(pids),
        memory_bytes=round(resident_mb * 2**20),
        system_bytes=memory.total - memory.available,
        busy_s=total_s - times.idle - times.iowait,
        total_s=total_s,
    )


def _own_mb(process: Stat, parent: Stat | None) -> float:
    """Until a child calls exec, it shows its parent's memory, and that may hold a whole model."""
    return max(0.0, process.rss_mb - parent.rss_mb) if process.is_copy and parent is not None else process.rss_mb


@contextmanager
def measure(find_devices: Callable[[], Collector], number: int, keep: Callable[[Session], None]) -> Iterator[None]:
    """A context manager that measures the hardware in a background thread while its block runs.

    Args:
        find_devices: finds the devices; called in the thread.
        number: session number.
        keep: stores the measurements so far; called in the thread, from time to time and at the end. Its exceptions are
            logged and otherwise ignored.
    """
    sampler = _Sampler(find_devices, number, keep)
    thread = threading.Thread(target=sampler.run, name="hardware", daemon=True)
    thread.start()
    try:
        sampler.ready.wait(_TIMEOUT_S)
        yield
    finally:
        sampler.stop.set()
        thread.join(_TIMEOUT_S)
        sampler.abandoned.set()


@dataclass(slots=True)
class _Sampler:
    find_devices: Callable[[], Collector]
    number: int
    keep: Callable[[Session], None]
    ready: threading.Event = field(default_factory=threading.Event)
    stop: threading.Event = field(default_factory=threading.Event)
    abandoned: threading.Event = field(default_factory=threading.Event)
    store_at: float = 0.0

    def run(self) -> None:
        deadline = time.monotonic() + _TIMEOUT_S  # then the run starts without waiting for the first reading
        try:
            collector = self.find_devices()
            collector.collect(time.time(), time.monotonic())
            self.ready.set()
            started, interval_s = time.monotonic(), _INTERVAL_S
            self._store(collector, started, complete=False)
            while not self.stop.wait(interval_s):
                cpu_before = time.thread_time()
                collector.collect(time.time(), time.monotonic())
                interval_at_max_load_s = (time.thread_time() - cpu_before) / _MAX_LOAD
                interval_s = min(_MAX_INTERVAL_S, max(_INTERVAL_S, interval_at_max_load_s))
                if time.monotonic() >= self.store_at:
                    self._store(collector, started, complete=False)
            collector.collect(time.time(), time.monotonic())
            now = time.monotonic()
            self._store(collector, started, complete=now - started >= MIN_COVERAGE * (now - deadline))
        except Exception as error:  # measuring never stops the run
            _log.warning("hardware measurement has stopped: %s", describe_error(error))
            _log.debug("measuring failed", exc_info=True)
        finally:
            self.ready.set()

    def _store(self, collector: Collector, started: float, *, complete: bool) -> None:
        if self.abandoned.is_set():
            return  # the run ended without waiting for this thread, and its files are closed
        cpu_before = time.thread_time()
        try:
            self.keep(collector.session(self.number, complete=complete))
        except Exception as error:  # such as a full disk, which writing the result will report too
            _log.info("the hardware measurements could not be stored: %s", describe_error(error))
        now = time.monotonic()
        pause_s = (time.thread_time() - cpu_before) / _MAX_LOAD
        self.store_at = now + max(_STORE_INTERVAL_S, _STORE_SHARE * (now - started), pause_s)


PROBES: dict[DeviceKind, tuple[Callable[[], Sequence[Device]], ...]] = {
    DeviceKind.GPU: (nvidia_gpus, amd_gpus),
    DeviceKind.CPU: (cpu_packages,),
}


def find_devices() -> Collector:
    """Find the devices of this machine. This may take seconds if a driver has to be woken."""
    devices: list[Device] = []
    missing: dict[DeviceKind, str] = {}
    for kind, probes in PROBES.items():
        reasons: list[str] = []
        for probe in probes:
            try:
                devices += probe()
            except NoDevices as error:
                reasons.append(str(error))
            except Exception as error:  # a driver may raise anything
                reasons.append(f"{probe.__name__}: {describe_error(error)}")
        if not any(device.info.kind is kind for device in devices):
            missing[kind] = "; ".join(reasons)
    return Collector(devices, read_host, missing)


@dataclass(frozen=True, slots=True)
class _Snapshot:
    at: float
    clock_s: float
    readings: tuple[Reading, ...]
    host: HostReading | None


@dataclass(slots=True)
class Collector:
    """Reads devices repeatedly and stores what happened between readings.

    Attributes:
        host: reads memory and CPU time.
        missing: why there are no devices of a kind.
    """

    devices: Sequence[Device]
    host: Callable[[], HostReading]
    missing: dict[DeviceKind, str] = field(default_factory=dict)
    _logs: list[DeviceLog] = field(init=False)
    _slices: list[Slice] = field(default_factory=list)
    _last: _Snapshot | None = None
    _periods_per_slice: int = 1
    _periods: int = 0
    _faults: set[str] = field(default_factory=set)

    def __post_init__(self) -> None:
        self._logs = [DeviceLog(device.info) for device in self.devices]

    def collect(self, at: float, clock_s: float) -> None:
        """Read all devices. `at` is Unix time, and `clock_s` a monotonic clock that stops while the machine sleeps."""
        started = time.monotonic()
        host = None
        try:
            host = self.host()
        except Exception as error:
            self._faults.add(f"memory of the machine: {describe_error(error)}")
        readings = tuple(map(_read, self.devices, self._logs))
        if host is not None:
            for log, reading in zip(self._logs, readings, strict=True):
                _log_processes(log, reading, host.pids)
        if time.monotonic() - started > _TIMEOUT_S:
            return  # a driver hung, so the values are from an unknown time after `clock_s`

        now = _Snapshot(at, clock_s, readings, host)
        before, self._last = self._last, now
        if before is not None and clock_s > before.clock_s:
            self._add_period(self._slice_between(before, now))

    def _add_period(self, period: Slice) -> None:
        """Add the period between two readings to the last slice, or start a new slice if that one is full."""
        if self._periods % self._periods_per_slice == 0:
            self._slices.append(period)
        else:
            self._slices[-1] = merge_slices(self._slices[-1], period)
        self._periods += 1
        if self._periods == MAX_SLICES * self._periods_per_slice:  # all slices are full
            self._slices = merge_pairs(self._slices)
            self._periods_per_slice *= 2

    def session(self, number: int, *, complete: bool) -> Session:
        """The measurements so far."""
        logs, faults = tuple(deepcopy(self._logs)), tuple(sorted(self._faults))
        return Session(number, complete, logs, tuple(self._slices), dict(self.missing), faults)

    def _slice_between(self, before: _Snapshot, now: _Snapshot) -> Slice:
        seconds = now.clock_s - before.clock_s
        pairs = zip(self._logs, before.readings, now.readings, strict=True)
        usages = tuple(_usage(log, old, new, seconds) for log, old, new in pairs)

        a, b = before.host, now.host
        busy_s = total_s = 0.0
        if a is not None and b is not None and b.total_s > a.total_s:
            total_s = b.total_s - a.total_s
            # Clamp, because the kernel's iowait counter can decrease.
            busy_s = min(max(0.0, b.busy_s - a.busy_s), total_s)
        return Slice(
            start=before.at,
            end=now.at,
            seconds=seconds,
            devices=usages,
            memory_bytes=max_known(*(host.memory_bytes for host in (a, b) if host is not None)),
            system_bytes=max_known(*(host.system_bytes for host in (a, b) if host is not None)),
            busy_s=busy_s,
            total_s=total_s,
        )


def _read(device: Device, log: DeviceLog) -> Reading:
    try:
        reading = device.read()
    except Exception as error:
        reading = Reading(faults={"read": describe_error(error)})
    log.faults.update(reading.faults)
    return reading


def _log_processes(log: DeviceLog, reading: Reading, own_pids: frozenset[int]) -> None:
    foreign_pids = reading.pids - own_pids
    visible_pids = {pid for pid in foreign_pids if os.path.exists(f"/proc/{pid}")}
    log.ours |= not own_pids.isdisjoint(reading.pids | reading.drawing)
    log.others = tuple(sorted(visible_pids.union(log.others))[:_MAX_FOREIGN_PIDS])
    log.strangers |= visible_pids != foreign_pids


def _usage(log: DeviceLog, before: Reading, now: Reading, seconds: float) -> DeviceUsage:
    energy_j = _energy_between(log, before, now, seconds)
    busy = [reading.busy_pct for reading in (before, now) if reading.busy_pct is not None]
    if busy and seconds > _MAX_GAP_S:  # this process was suspended, or a driver hung
        log.faults["busy_pct"] = _TOO_FAR_APART
        busy = []
    return DeviceUsage(
        energy_j=0.0 if energy_j is None else energy_j,
        known_s=0.0 if energy_j is None else seconds,
        memory_bytes=max_known(before.memory_bytes, now.memory_bytes),
        busy_s=sum(busy) / len(busy) / 100 * seconds if busy else 0.0,
        load_known_s=seconds if busy else 0.0,
        temperature_c=max_known(before.temperature_c, now.temperature_c),
    )


def _energy_between(log: DeviceLog, before: Reading, now: Reading, seconds: float) -> float | None:
    """Joules between two readings; ``None`` if unknown. Records in `log` whether the counter was used, or stalled.

    The energy counter is preferred. If there is none, it has stalled, or it was reset (for example because the driver
    was reloaded), the power is interpolated linearly between the readings. `seconds` is the time between them, on a
    clock that stops while the machine sleeps.
    """
    # A stalled counter may catch up, with energy that was already calculated from the power.
    counter_j = None if log.counter_replaced else _counter_increase(before, now, seconds, log.info.wraps_at_j)
    # Every device that is on draws some power, so a counter that stands still is broken, as in some virtual machines.
    is_stalled = counter_j == 0 and (seconds >= _COUNTER_LAG_S or not log.counted)
    if is_stalled:
        log.faults["energy_j"] = "its energy counter stands still"
        counter_j = None

    powers = [power_w for power_w in (before.power_w, now.power_w) if power_w is not None and 0 <= power_w <= MAX_W]
    can_integrate = len(powers) == 2 and seconds <= _MAX_GAP_S
    if counter_j and can_integrate and counter_j < _MIN_COUNTER_SHARE * min(powers) * seconds:
        log.faults["energy_j"] = "its energy counter rises far more slowly than its power readings imply"
        log.counter_replaced, counter_j = True, None

    if not counter_j and can_integrate:
        log.counter_replaced |= is_stalled
        return sum(powers) / 2 * seconds
    if counter_j is None and seconds > _MAX_GAP_S:
        log.faults["power_w"] = _TOO_FAR_APART
    log.counted |= counter_j is not None
    return counter_j


def _counter_increase(before: Reading, now: Reading, seconds: float, wraps_at_j: float | None) -> float | None:
    if before.energy_j is None or now.energy_j is None:
        return None
    increase_j, max_j = now.energy_j - before.energy_j, MAX_W * (seconds + _COUNTER_LAG_S)
    if wraps_at_j:
        if seconds > _MAX_GAP_S and max_j > wraps_at_j:
            return None  # it may have wrapped more than once
        increase_j %= wraps_at_j
    return increase_j if 0 <= increase_j <= max_j else None
