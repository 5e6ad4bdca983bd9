"""The sections on what a result took: tokens, time, money, memory and energy."""

from __future__ import annotations

from collections.abc import Iterator

from halo_forge.errors import pluralise
from halo_forge.report.content.numbers import PRICE_SOURCES, format_dollars, format_seconds, format_significant
from halo_forge.report.content.sections.base import Line, ResultSection
from halo_forge.results.schema import Cost, Hardware, Result, Timing

_AFTER_CODE_THRESHOLD = 0.15  # suggest --stop-after-code if this share of the tokens follows the code


def usage_section(result: Result, *, is_detailed: bool) -> ResultSection:
    """The lines on tokens, money and time."""
    lines = [*_token_lines(result), *(_sample_lines(result) if is_detailed else ()), *_cost_lines(result)]
    if (repeats := result.samples.repeats) and is_detailed:
        lines.append(f"judged once: {pluralise(repeats, 'sample')} repeated a program, and got its verdict")
    if is_detailed or result.tokens.completion is None or result.timing.generation_time is None:
        lines += _time_line(result.timing)
    return ResultSection("effort", "Tokens and time", lines=list(map(Line, lines)))


def _token_lines(result: Result) -> Iterator[str]:
    tokens, timing = result.tokens, result.timing
    about = "about " if tokens.estimated else ""
    if tokens.completion is not None:
        speed = "" if tokens.per_second is None else f", {tokens.per_second:.0f} tokens/s"
        part = "" if result.beginning is None else " for the samples that count"
        thought = f", of them {tokens.thinking:,} of thinking" if tokens.thinking else ""
        taken = "" if timing.generation_time is None else f" in {format_seconds(timing.generation_time)}"
        yield f"{about}{tokens.completion:,} tokens generated{part}{taken}{thought}{speed}"
    if tokens.loops:
        yield f"{pluralise(tokens.loops, 'answer was', 'answers were')} ended in a loop"
    if tokens.estimated:
        closed_streams = pluralise(tokens.estimated, "stream was", "streams were")
        yield f"tokens and cost are estimates: {closed_streams} closed before the server had sent its counts"


def _sample_lines(result: Result) -> Iterator[str]:
    tokens, figures = result.tokens, []
    if tokens.completion is not None and (samples := result.generated_samples):
        figures.append(f"a mean of {tokens.completion / samples:,.0f} tokens")
    if (seconds := result.timing.median_answer_time) is not None:
        figures.append(f"a median of {format_seconds(seconds)} for an answer")
    if tokens.truncated:
        figures.append(f"{tokens.truncated:,} cut at the token limit")
    if figures:
        yield f"samples: {', '.join(figures)}"

    if (after := result.after_code) is not None and tokens.completion:
        share = after.tokens / tokens.completion
        changed = f"{after.other_programs:,} of {pluralise(result.generated_samples, 'program')}"
        changed += f" ({after.other_programs_passed:,} of them passed)" if after.other_programs else ""
        if share >= _AFTER_CODE_THRESHOLD:
            yield f"--stop-after-code would have saved about {share:.0%} of the tokens, and changed {changed}"


def _cost_lines(result: Result) -> Iterator[str]:
    tokens = result.tokens
    if result.cost is not None and (result.cost.total or not result.missing):  # unfinished episodes are not in it
        about = "about " if tokens.estimated and result.cost.total is not None else ""
        later_costs = [retry.cost for retry in result.later_tries.values() if retry.cost is not None]
        suffix = f", and {format_dollars(sum(later_costs))} for the later tries" if later_costs else ""
        yield f"cost: {about}{_cost(result.cost)}{suffix}{_cost_origin(result.cost, tokens.cached)}"
    if (spending := result.spending) is not None and spending.estimated:
        known, estimated = format_dollars(spending.known), format_dollars(spending.estimated)
        yield f"spent in all: {known} as counted, and an estimated {estimated} for requests without counts"
    elif spending is not None and result.beginning is not None:
        yield f"spent in all: {format_dollars(spending.known)}, with the answers that do not count yet"
    elif spending is not None and spending.known > 1.005 * _cost_of_tries(result):
        yield f"spent in all: {format_dollars(spending.known)}, with the requests that gave no counted answer"


def _cost_of_tries(result: Result) -> float:
    first = None if result.cost is None else result.cost.total
    return sum(filter(None, (first, *(retry.cost for retry in result.later_tries.values()))))


def _time_line(timing: Timing) -> Iterator[str]:
    phases = [
        f"{label} {format_seconds(seconds)}"
        for label, seconds in (("generating", timing.generation_time), ("judging", timing.verification_time))
        if seconds is not None
    ]
    if len(phases) == 2:
        phases[1] += " (side by side)"
    if timing.load_time is not None and timing.load_time >= 1:
        phases.insert(0, f"loading {format_seconds(timing.load_time)}")
    if phases:
        yield "time: " + ", ".join(phases)


def _cost(cost: Cost) -> str:
    if cost.total is None:
        return "not known, because tokens were not counted"
    each = "no problem was solved" if cost.per_solved is None else f"{format_dollars(cost.per_solved)} a solved problem"
    return f"{format_dollars(cost.total)} ({each})"


def _cost_origin(cost: Cost, cached_tokens: int | None) -> str:
    if cost.total is None:
        return ""
    if cost.stated:
        return ", as the service has stated it"
    in_full = (
        "; cached tokens count in full without --price-cached" if cached_tokens and cost.prices.lacks_cached else ""
    )
    return f", at {PRICE_SOURCES[cost.prices.source]}{in_full}"


def hardware_section(result: Result, *, is_detailed: bool) -> ResultSection | None:
    """The lines on memory and energy. Unless they are asked for, they need a figure of a GPU or of energy."""
    hardware = result.hardware
    if hardware is None or not (
        is_detailed or hardware.gpu_peak_memory_gb is not None or hardware.energy_wh is not None
    ):
        return None
    return ResultSection("hardware", "Hardware", lines=list(_hardware_lines(hardware)))


def _hardware_lines(hardware: Hardware) -> Iterator[Line]:
    memory = []
    if hardware.gpu_peak_memory_gb is not None:
        memory.append(f"{hardware.gpu_peak_memory_gb:.1f} GB of the GPU")
    if hardware.peak_memory_gb is not None:
        memory.append(f"{hardware.peak_memory_gb:.1f} GB of this run's processes")
    if memory:
        yield Line(f"memory: at most {', '.join(memory)}")
    if hardware.energy_wh is not None:
        yield Line(f"energy: {', '.join(_energy(hardware))}")
    for note in hardware.notes:
        yield Line(f"note: {note}", is_aside=True)


def _energy(hardware: Hardware) -> Iterator[str]:
    parts = {
        "GPU": (hardware.gpu_energy_wh, hardware.gpu_power_avg_w),
        "CPUs": (hardware.cpu_energy_wh, hardware.cpu_power_avg_w),
    }
    if sum(energy is not None for energy, _ in parts.values()) != 1:  # else the sum only repeats that part
        yield f"{format_significant(hardware.energy_wh or 0, 4)} Wh"
    for name, (energy, power) in parts.items():
        if energy is not None:
            yield f"{name} {format_significant(energy, 4)} Wh" + ("" if power is None else f" at {power:.1f} W")
    if hardware.wh_per_solved is not None:
        yield f"{format_significant(hardware.wh_per_solved)} Wh a solved problem"
    if hardware.tokens_per_wh is not None:
        yield f"{hardware.tokens_per_wh:.0f} tokens/Wh"
