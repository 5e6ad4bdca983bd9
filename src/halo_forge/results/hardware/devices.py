"""Combines the hardware measurements of a run's sessions: which devices count, coverage, and chart data.

A GPU counts if a process of the run was observed on it. If none was observed on any GPU (because the model runs on the
CPU, or the driver does not list processes), all GPUs of the machine count, and a note says so. CPU packages always
count.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from urllib.parse import urlsplit

from halo_forge.results.hardware.session import (
    DeviceKind,
    DeviceLog,
    DeviceUsage,
    EnergySource,
    Session,
    Slice,
    max_known,
    merge_pairs,
)
from halo_forge.types import JSONObject

GIB = 2**30
J_PER_WH = 3600.0
MIN_COVERAGE = 0.99  # the share of the time that has to be measured for a figure to be reported
MAX_POINTS = 120  # points per chart; a run with more sessions gets one point per session
_DIGITS = 3
_LOCAL_HOSTS = ("localhost", "127.0.0.1", "::1", "0.0.0.0", "::")  # servers such as vLLM print the last two


def is_remote(source: str) -> bool:
    """Whether a model's source names a server on another machine, whose hardware is not measured."""
    urls = [url for url in source.split(", ") if url.startswith(("http://", "https://"))]  # there may be several
    try:
        return any(urlsplit(url).hostname not in _LOCAL_HOSTS for url in urls)
    except ValueError:
        return True


def counted_devices(session: Session, kind: DeviceKind) -> list[int]:
    """Indices into `Session.devices` of the devices whose measurements are attributed to the run.

    These are the devices of this kind that the run was seen to use, or all of this kind if it was seen on none.
    """
    all_of_kind = [index for index, log in enumerate(session.devices) if log.info.kind is kind]
    used_by_run = [index for index in all_of_kind if session.devices[index].ours]
    return used_by_run or all_of_kind


def with_used_gpus(sessions: Sequence[Session]) -> Iterator[Session]:
    """The sessions. One that was seen on no GPU, as when it only judged, takes over the GPUs that the others used."""
    used = {log.info for session in sessions for log in session.devices if log.ours}
    for session in sessions:
        if any(log.ours for log in session.devices):
            yield session
        else:
            yield replace(session, devices=tuple(replace(log, ours=log.info in used) for log in session.devices))


def energy_source(log: DeviceLog) -> EnergySource | None:
    """The source of a device's energy value: its counter if that was ever used, otherwise its power readings."""
    return log.info.counter if log.counted else log.info.power  # here `counted` means that the counter was used


def energy_sources(sessions: Sequence[Session], kind: DeviceKind) -> str | None:
    """The names of the energy sources of all counted devices of a kind, joined into one string."""
    return _source_names((session, index) for session in sessions for index in counted_devices(session, kind))


def _source_names(places: Iterable[tuple[Session, int]]) -> str | None:
    logs = (session.devices[i] for session, i in places if any(period.devices[i].known_s for period in session.slices))
    return "; ".join(sorted({source.value for source in map(energy_source, logs) if source is not None})) or None


def discrete_gpu_wh(sessions: Sequence[Session]) -> float:
    """The energy, in Wh, of the counted GPUs that are not integrated into a CPU package."""
    return sum(
        period.devices[index].energy_j / J_PER_WH
        for session in sessions
        for index in counted_devices(session, DeviceKind.GPU)
        if not session.devices[index].info.in_package
        for period in session.slices
    )


def device_summaries(sessions: Sequence[Session]) -> tuple[JSONObject, ...]:
    """A JSON summary of each device (energy, peak memory, other processes), combined over all sessions."""
    places: dict[tuple[str, str], list[tuple[Session, int]]] = {}  # by name too, because ids repeat across machines
    for session in sessions:
        for index, log in enumerate(session.devices):
            places.setdefault((log.info.id, log.info.name), []).append((session, index))
    return tuple(map(_device_summary, places.values()))


def _device_summary(places: Sequence[tuple[Session, int]]) -> JSONObject:
    """The summary of one device, given each session that has it, with its index there."""
    logs = [session.devices[index] for session, index in places]
    usages = [period.devices[index] for session, index in places for period in session.slices]
    info, known_s = logs[0].info, sum(usage.known_s for usage in usages)
    return {
        "kind": info.kind.value,
        "name": info.name,
        "energy_source": _source_names(places),
        "counted": any(index in counted_devices(session, info.kind) for session, index in places),
        "energy_wh": sum(usage.energy_j for usage in usages) / J_PER_WH if known_s else None,
        "known_s": float(known_s),
        "peak_memory_gb": _in_gb(max_known(*(usage.memory_bytes for usage in usages))),
        "others": sorted({pid for log in logs for pid in log.others}),
    }


def session_notes(sessions: Sequence[Session]) -> tuple[str, ...]:
    """Notes on figures that cover more or less than the run itself, without repeats."""
    part = "a part of this run" if any(log.ours for session in sessions for log in session.devices) else "this run"
    return tuple(dict.fromkeys(line for session in sessions for line in _notes(session, part)))


def _notes(session: Session, part: str) -> Iterator[str]:
    gpus = counted_devices(session, DeviceKind.GPU)
    logs = [session.devices[index] for index in gpus]
    if logs and not any(log.ours for log in logs):
        which, it = ("the machine's GPU", "it") if len(logs) == 1 else (f"all {len(logs)} GPUs of the machine", "them")
        yield f"no process of {part} was seen on a GPU: the GPU figures are those of {which}, whoever used {it}"
    for log in logs:
        if log.info.in_package:
            yield f"{log.info.name} is integrated into a CPU: its power includes the CPU's; they are never added"
        if log.others:
            pids = ", ".join(map(str, log.others))
            yield f"{log.info.name} was used by other processes too (pid {pids}); its figures include theirs"
        elif log.strangers:
            yield f"{log.info.name} was used by processes that cannot be told from this run's here (a container?)"
    for log in session.devices:
        if "read" in log.faults:  # a whole reading failed
            yield f"{log.info.name} could not be read all the time: {log.faults['read']}"
    yield from session.faults
    asleep_s = sum(period.end - period.start - period.seconds for period in session.slices)  # wall minus monotonic time
    if asleep_s > max(2.0, 0.01 * sum(period.seconds for period in session.slices)):
        yield f"the machine slept for {asleep_s:.0f} s, or its clock was set forward; that time is in no figure"


def coverage_gap(sessions: Sequence[Session], *phases: dict[int, tuple[float, float]]) -> float | str:
    """The seconds of the phases that were not measured. If they are too many, a message that names the largest part."""
    work_s, missing_s = {}, {}  # by session
    for number in sorted({number for phase in phases for number in phase}):
        spans = [phase[number] for phase in phases if number in phase]
        start, end = min(first for first, _ in spans), max(last for _, last in spans)
        slices = [period for session in sessions if session.number == number for period in session.slices]
        covered_s = sum(max(0.0, min(one.end, end) - max(one.start, start)) for one in slices)
        missing_s[number] = max(0.0, end - start - covered_s)  # slices overlap if the clock was set back
        awake_s = sum(one.seconds * one.part_within(start, end) for one in slices)
        work_s[number] = missing_s[number] + awake_s
    if sum(missing_s.values()) <= (1 - MIN_COVERAGE) * sum(work_s.values()):
        return sum(missing_s.values())

    worst = max(missing_s, key=missing_s.__getitem__)
    completions = [session.complete for session in sessions if session.number == worst]
    if not completions:
        return f"session {worst} of this run was not measured"
    gap = f"{round(missing_s[worst], 3)} of {round(work_s[worst], 3)} s of session {worst} were not measured"
    return gap if all(completions) else f"{gap}; the run was killed, or measuring failed"


def chart_columns(sessions: Sequence[Session]) -> dict[str, list[float | None] | None]:
    """The time series for the hardware chart, by name. A series without any data is ``None``."""
    timelines: list[tuple[Session, Sequence[Slice]]] = [(session, session.slices) for session in sessions]
    while sum(len(slices) for _, slices in timelines) > MAX_POINTS and any(len(slices) > 1 for _, slices in timelines):
        timelines = [(session, merge_pairs(slices)) for session, slices in timelines]
    columns: dict[str, list[float | None]] = {}
    for name, value_of in _SERIES_FUNCTIONS.items():
        values = (value_of(session, period) for session, slices in timelines for period in slices)
        columns[name] = [None if value is None else round(value, _DIGITS) for value in values]
    return {name: None if all(v is None for v in column) else column for name, column in columns.items()}


def counted_usages(session: Session, period: Slice, kind: DeviceKind) -> list[DeviceUsage]:
    """The usage of the `counted_devices` during one slice."""
    return [period.devices[index] for index in counted_devices(session, kind)]


def _power_w(session: Session, period: Slice, kind: DeviceKind) -> float | None:
    known = [usage.energy_j / usage.known_s for usage in counted_usages(session, period, kind) if usage.known_s]
    return sum(known) if known else None


def memory_gb(usages: Sequence[DeviceUsage]) -> float | None:
    """The sum of several devices' memory peaks in one slice, even if they were reached at different readings."""
    known = [usage.memory_bytes for usage in usages if usage.memory_bytes is not None]
    return sum(known) / GIB if known else None


def hottest_c(usages: Sequence[DeviceUsage]) -> float | None:
    """The highest temperature of several devices."""
    return max_known(*(usage.temperature_c for usage in usages))


def _gpu_busy_pct(session: Session, period: Slice) -> float | None:
    usages = counted_usages(session, period, DeviceKind.GPU)
    load_known_s = sum(usage.load_known_s for usage in usages)
    return 100 * sum(usage.busy_s for usage in usages) / load_known_s if load_known_s else None


def _in_gb(used_bytes: int | None) -> float | None:
    return None if used_bytes is None else used_bytes / GIB


_SERIES_FUNCTIONS: dict[str, Callable[[Session, Slice], float | None]] = {
    "session": lambda session, period: session.number,
    "at": lambda session, period: period.start,
    "seconds": lambda session, period: period.seconds,
    "gpu_power_w": lambda session, period: _power_w(session, period, DeviceKind.GPU),
    "gpu_memory_gb": lambda session, period: memory_gb(counted_usages(session, period, DeviceKind.GPU)),
    "gpu_utilization_pct": _gpu_busy_pct,
    "gpu_temperature_c": lambda session, period: hottest_c(counted_usages(session, period, DeviceKind.GPU)),
    "cpu_power_w": lambda session, period: _power_w(session, period, DeviceKind.CPU),
    "cpu_utilization_pct": lambda session, period: 100 * period.busy_s / period.total_s if period.total_s else None,
    "memory_gb": lambda session, period: _in_gb(period.memory_bytes),
    "system_memory_gb": lambda session, period: _in_gb(period.system_bytes),
}
