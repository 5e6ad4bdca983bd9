"""Calculates a run's hardware metrics ("figures") from its stored sessions, with a reason for each missing one.

A figure that does not cover the whole run is ``None``. The helpers return either a number or, as a string, the reason
why there is none; `MissingReasons.record` tells the two apart.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from halo_forge.results.hardware.devices import (
    GIB,
    J_PER_WH,
    MIN_COVERAGE,
    chart_columns,
    counted_devices,
    counted_usages,
    coverage_gap,
    device_summaries,
    discrete_gpu_wh,
    energy_sources,
    hottest_c,
    memory_gb,
    session_notes,
    with_used_gpus,
)
from halo_forge.results.hardware.session import DeviceKind, DeviceUsage, Session, Slice, max_known
from halo_forge.results.schema import Hardware, HardwareFigures
from halo_forge.store import PhaseSpans

_TOO_SHORT = "too short to be measured"
_NONE_SOLVED = "no problem was solved"


@dataclass(frozen=True, slots=True)
class SessionSpan:
    """A session, or the part of it between two Unix times."""

    session: Session
    within: tuple[float, float] = (-math.inf, math.inf)

    def periods(self) -> Iterator[tuple[Slice, float]]:
        """Yield each time slice that overlaps this part of a session, with the fraction of it that is inside."""
        for period in self.session.slices:
            if (weight := period.part_within(*self.within)) > 0:
                yield period, weight

    @property
    def seconds(self) -> float:
        return sum(period.seconds * weight for period, weight in self.periods())

    def known_s(self, device: int, attribute: str) -> float:
        return sum(period.known_s(device, attribute) * weight for period, weight in self.periods())


class MissingReasons(dict[str, str]):
    """The reason why each missing hardware figure is ``None``, by the figure's key."""

    def record(self, value: float | str, *keys: str) -> float | None:
        """Return `value` if it is a number. If it is a string, store it as the reason for `keys`; return ``None``."""
        if isinstance(value, str):
            self.update(dict.fromkeys(keys, value))
            return None
        return value


def compute_figures(parts: Sequence[SessionSpan], reasons: MissingReasons, missed_s: float = 0.0) -> HardwareFigures:
    """Compute the hardware figures over the given parts of sessions. Reasons for missing ones go into `reasons`.

    `missed_s` is the time that the figures should cover too, but in which nothing was measured.
    """
    parts = [part for part in parts if part.seconds]  # a phase may lie outside of all slices
    seconds = sum(part.seconds for part in parts)
    scope = _Scope(parts, allowed_unknown_s=max(0.0, seconds - MIN_COVERAGE * (seconds + missed_s)))
    energy = {
        kind: reasons.record(scope.energy_wh(kind), f"{kind}_energy_wh", f"{kind}_power_avg_w") for kind in DeviceKind
    }
    power = {kind: None if wh is None else wh * J_PER_WH / seconds for kind, wh in energy.items()}

    return HardwareFigures(
        seconds=seconds,
        gpu_peak_memory_gb=reasons.record(scope.gpu_peak("memory_bytes", memory_gb), "gpu_peak_memory_gb"),
        gpu_power_avg_w=power[DeviceKind.GPU],
        gpu_energy_wh=energy[DeviceKind.GPU],
        gpu_utilization_pct=reasons.record(scope.gpu_busy_pct(), "gpu_utilization_pct"),
        gpu_temperature_max_c=reasons.record(scope.gpu_peak("temperature_c", hottest_c), "gpu_temperature_max_c"),
        cpu_power_avg_w=power[DeviceKind.CPU],
        cpu_energy_wh=energy[DeviceKind.CPU],
        cpu_utilization_pct=reasons.record(scope.cpu_busy_pct(), "cpu_utilization_pct"),
        peak_memory_gb=reasons.record(scope.host_peak_gb("memory_bytes"), "peak_memory_gb"),
        system_peak_memory_gb=reasons.record(scope.host_peak_gb("system_bytes"), "system_peak_memory_gb"),
    )


@dataclass(frozen=True, slots=True)
class _Scope:
    """The time that a set of figures describes. A value that is unknown for over `allowed_unknown_s` has no figure."""

    parts: Sequence[SessionSpan]
    allowed_unknown_s: float

    def energy_wh(self, kind: DeviceKind) -> float | str:
        energy_j = sum(usage.energy_j * weight for usages, weight in self._usages(kind) for usage in usages)
        return self._why_unknown(kind, "energy_j") or (energy_j / J_PER_WH if self.parts else _TOO_SHORT)

    def gpu_peak(self, attribute: str, aggregate: Callable[[Sequence[DeviceUsage]], float | None]) -> float | str:
        peak = max_known(*(aggregate(usages) for usages, _ in self._usages(DeviceKind.GPU)))
        return self._why_unknown(DeviceKind.GPU, attribute) or (_TOO_SHORT if peak is None else peak)

    def gpu_busy_pct(self) -> float | str:
        weighted = [(usage, weight) for usages, weight in self._usages(DeviceKind.GPU) for usage in usages]
        busy_s = sum(usage.busy_s * weight for usage, weight in weighted)
        known_s = sum(usage.load_known_s * weight for usage, weight in weighted)
        return self._why_unknown(DeviceKind.GPU, "busy_pct") or _pct(busy_s, known_s)

    def cpu_busy_pct(self) -> float | str:
        busy_s = sum(period.busy_s * weight for period, weight in self._periods())
        total_s = sum(period.total_s * weight for period, weight in self._periods())
        return self._why_host_is_unknown() or _pct(busy_s, total_s)

    def host_peak_gb(self, attribute: str) -> float | str:
        peak = max_known(*(getattr(period, attribute) for period, _ in self._periods()))
        return self._why_host_is_unknown() or (_TOO_SHORT if peak is None else peak / GIB)

    def _periods(self) -> Iterator[tuple[Slice, float]]:
        return (weighted for part in self.parts for weighted in part.periods())

    def _usages(self, kind: DeviceKind) -> Iterator[tuple[list[DeviceUsage], float]]:
        """For each slice, the usage of the counted devices, and the fraction of the slice that is inside its part."""
        for part in self.parts:
            for period, weight in part.periods():
                yield counted_usages(part.session, period, kind), weight

    def _why_unknown(self, kind: DeviceKind, attribute: str) -> str | None:
        """Why this attribute of `Reading` is unknown for too much of all parts' time; ``None`` if it is not."""
        gaps = []  # for each part: the seconds that are unknown, and its least known device
        for part in self.parts:
            known = [(part.known_s(index, attribute), index) for index in counted_devices(part.session, kind)]
            known_s, device = min(known, default=(0.0, None))
            gaps.append((part.seconds - known_s, part, device))
        if sum(unknown_s for unknown_s, _, _ in gaps) <= self.allowed_unknown_s:
            return None

        _, part, device = max(gaps, key=lambda gap: gap[0])
        prefix = "" if len(self.parts) == 1 else f"session {part.session.number}: "
        if device is None:
            return prefix + part.session.missing.get(kind, f"no {kind.name} that can be measured")
        log = part.session.devices[device]
        if attribute != "energy_j":
            return prefix + (log.faults.get(attribute) or log.faults.get("read") or _TOO_SHORT)
        faults = dict.fromkeys(log.faults[name] for name in ("read", "energy_j", "power_w") if name in log.faults)
        why = "; ".join(faults) or "its readings were too far apart, or its counter jumped or was set back"
        share = f"{round(part.known_s(device, attribute), 2):g} of {round(part.seconds, 2):g} s"
        return f"{prefix}{log.info.name}: energy is known for {share} ({why})"

    def _why_host_is_unknown(self) -> str | None:
        unread_s = sum(period.seconds * weight for period, weight in self._periods() if period.memory_bytes is None)
        if unread_s <= self.allowed_unknown_s:
            return None
        return next((fault for part in self.parts for fault in part.session.faults), _TOO_SHORT)


def _pct(part: float, whole: float) -> float | str:
    return min(100.0, max(0.0, 100 * part / whole)) if whole else _TOO_SHORT  # rounding may push it above 100


def for_solved(hardware: Hardware, solved: int) -> Hardware:
    """The same measurements, after new verdicts have changed how many problems are solved."""
    if hardware.energy_wh is None:
        return hardware
    reasons = {name: why for name, why in hardware.reasons.items() if name != "wh_per_solved"}
    if not solved:
        return hardware.model_copy(update={"wh_per_solved": None, "reasons": reasons | {"wh_per_solved": _NONE_SOLVED}})
    return hardware.model_copy(update={"wh_per_solved": hardware.energy_wh / solved, "reasons": reasons})


def summarize_hardware(
    sessions: Sequence[Session], spans: PhaseSpans, *, tokens: int | None, solved: int, notes: Iterable[str] = ()
) -> Hardware | None:
    """All hardware figures; ``None`` if measuring started in no session.

    Args:
        spans: when the run's sessions generated and judged.
        tokens: generated tokens of all samples; ``None`` if not counted. Ignored for samples from a file, which were
            not generated here.
    """
    if not sessions:
        return None
    reasons = MissingReasons()
    gap = coverage_gap(sessions, spans.generation, spans.judging)
    sessions = [session for session in with_used_gpus(sessions) if session.slices]  # others were killed at once
    parts = [SessionSpan(session) for session in sessions]
    if isinstance(gap, str):
        total = HardwareFigures(seconds=sum(part.seconds for part in parts))
        reasons.record(gap, *(name for name in HardwareFigures.model_fields if name != "seconds"), "energy_wh")
        energy_wh = None
    else:
        total = compute_figures(parts, reasons, missed_s=gap)
        energy_wh = reasons.record(_all_energy_wh(sessions, total, reasons), "energy_wh")
    spans_by_phase = {"generation": spans.generation, "verification": spans.judging}
    phases = {name: _phase(name, sessions, times, gap, reasons) for name, times in spans_by_phase.items()}
    wh_per_solved: float | str = "energy_wh is not known"
    tokens_per_wh: float | str = wh_per_solved
    if energy_wh is not None:
        wh_per_solved = energy_wh / solved if solved else _NONE_SOLVED
        tokens_per_wh = (tokens or 0) / energy_wh if energy_wh else "too little energy to be measured"
    if tokens is None:
        tokens_per_wh = "no tokens were counted in this run"
    elif not spans.generation:
        tokens_per_wh = "the samples were not generated in this run"
    return Hardware(
        **dict(total),
        phases=phases,
        energy_wh=energy_wh,
        wh_per_solved=reasons.record(wh_per_solved, "wh_per_solved"),
        tokens_per_wh=reasons.record(tokens_per_wh, "tokens_per_wh"),
        energy_source={
            "gpu": None if total.gpu_energy_wh is None else energy_sources(sessions, DeviceKind.GPU),
            "cpu": None if total.cpu_energy_wh is None else energy_sources(sessions, DeviceKind.CPU),
        },
        devices=device_summaries(sessions),
        series=chart_columns(sessions),
        notes=(*session_notes(sessions), *notes),
        reasons=reasons,
    )


def _phase(
    name: str,
    sessions: Sequence[Session],
    spans: dict[int, tuple[float, float]],
    gap: float | str,
    reasons: MissingReasons,
) -> HardwareFigures | None:
    if not spans:
        gap = "this run had no such phase"
    elif any(end < start for start, end in spans.values()):
        gap = "the clock was set back during this phase"
    elif not isinstance(gap, str):
        gap = coverage_gap(sessions, spans)  # a small gap in the run may be most of a short phase
    if (missed_s := reasons.record(gap, f"phases.{name}")) is None:
        return None
    parts = [SessionSpan(session, spans[session.number]) for session in sessions if session.number in spans]
    phase_reasons = MissingReasons()
    figures = compute_figures(parts, phase_reasons, missed_s)
    for key, why in phase_reasons.items():
        if key not in reasons:  # otherwise the whole run's reason applies
            reasons[f"phases.{name}.{key}"] = why
    return figures


def _all_energy_wh(sessions: Sequence[Session], total: HardwareFigures, reasons: Mapping[str, str]) -> float | str:
    """The total energy of GPUs and CPUs, or the reason why it is unknown.

    CPUs are left out if the system does not report their energy. If a GPU's energy is unknown, so is the total.
    """
    has_gpu = any(counted_devices(session, DeviceKind.GPU) for session in sessions)
    if total.gpu_energy_wh is None and has_gpu:
        return reasons["gpu_energy_wh"]
    if total.cpu_energy_wh is not None:  # it already includes an integrated GPU
        return total.cpu_energy_wh + discrete_gpu_wh(sessions)
    if total.gpu_energy_wh is not None:
        return total.gpu_energy_wh
    return "neither a GPU's energy nor the CPUs' could be measured"
