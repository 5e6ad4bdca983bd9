"""The HTML report's sections on what results cost: tokens, time, money and hardware use, where the files state them."""

from __future__ import annotations

import itertools
import math
import sys
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from markupsafe import Markup

from halo_forge.comparison import Comparison, Leaderboard, Row
from halo_forge.report.html import charts
from halo_forge.report.html.parts import Section, in_columns
from halo_forge.report.numbers import format_seconds, format_significant
from halo_forge.report.resource_text import model_names, resource_table, score_title
from halo_forge.results.companion_files import ResultEvidence
from halo_forge.results.schema import Hardware, Result
from halo_forge.results.tries import AfterTries

_BINS = 24
_MOST_SHOWN = 0.99  # share of the values that the axis covers; the last bin has the rest
_NOT_DRAWN = ("session", "at", "seconds")
_SERIES_TITLES = {
    "gpu_power_w": "GPU power (W)",
    "gpu_memory_gb": "GPU memory (GiB)",
    "gpu_utilization_pct": "GPU utilisation (%)",
    "gpu_temperature_c": "GPU temperature (°C)",
    "cpu_power_w": "CPU power (W)",
    "cpu_utilization_pct": "CPU utilisation (%)",
    "memory_gb": "Memory of the run (GiB)",
    "system_memory_gb": "Memory of the machine in use (GiB)",
}


def resource_section(compared: Comparison | Leaderboard) -> Section | None:
    """The score against size, memory, speed, energy and cost; ``None`` if the models differ in none of them."""
    names, table = model_names(compared), resource_table(compared)
    choices = [one for one in compared.trade_offs if one.is_a_choice and len(one.points) >= charts.FEWEST_POINTS]
    drawn = [charts.trade_off_chart(one, names, score_title(compared)) for one in choices]
    note = f"{'A filled dot, and * in the table' if drawn else '*'}: no other model beats this one in both."
    return _section("resources", "Score against cost", drawn, table, note=note, open_table=True)


def effort_section(rows: Sequence[Row], evidences: Sequence[ResultEvidence]) -> Section | None:
    """The section on tokens and time; ``None`` if nothing is known."""
    found = [dict(_effort(row)) for row in rows]
    names = list(dict.fromkeys(itertools.chain(*found)))
    table = [
        {"": row.result.name, **{name: one.get(name, "n/a") for name in names}}
        for row, one in zip(rows, found, strict=True)
    ]
    tokens = [[float(a.sample.n_tokens) for a in e.answers if a.sample.n_tokens is not None] for e in evidences]
    cpu = [[a.verdict.cpu_s for a in e.answers if a.verdict.cpu_s is not None] for e in evidences]
    histograms = [
        charts.line_chart("Samples (%) by generated tokens", _histogram(rows, tokens), "tokens of a sample"),
        charts.line_chart("Samples (%) by CPU time", _histogram(rows, cpu), "CPU seconds of a program"),
    ]
    has_agent = any(row.result.agent is not None for row in rows)
    shown = in_columns(table, even_one=has_agent) if names else []  # an agent has too many figures for a row
    note = "Episodes can differ even with the same seed, because cached prompts and the output of commands vary."
    return _section("effort", "Tokens and time", histograms, shown, note=note if has_agent else "", open_table=True)


def _section(id_: str, title: str, drawn: Sequence[Markup], table: Any, **more: Any) -> Section | None:
    """A report section with the non-empty charts of `drawn` and `table`; ``None`` if it would have neither."""
    shown = [chart for chart in drawn if chart]
    if not shown and not table:
        return None
    return Section(id_, title, shown, table=table, has_model_colours=bool(shown), **more)


def _effort(row: Row) -> Iterator[tuple[str, str]]:
    result = row.result
    tokens, timing = result.tokens, result.timing
    yield from _effort_of_agent(result)
    if tokens.completion is not None:
        yield "tokens generated", f"{tokens.completion:,}"
        if row.samples:
            yield "tokens a sample", f"{tokens.completion / row.samples:,.0f}"
        for name, number in (
            ("of them thinking", tokens.thinking),
            ("tokens/s", tokens.per_second),
            ("samples with estimated tokens and cost", tokens.estimated or None),
            ("cut at the token limit", None if isinstance(result, AfterTries) else tokens.truncated),
        ):
            if number is not None:
                yield name, f"{number:,.0f}"
    phases = {"loading": timing.load_time, "generating": timing.generation_time, "judging": timing.verification_time}
    for name, seconds in phases.items():
        if seconds is not None:
            yield name, format_seconds(seconds)
    if result.cost is not None and (dollars := result.cost.total) is not None:
        yield "cost", f"${dollars:,.2f}" if dollars >= 1 else f"${format_significant(dollars, 4)}"
    if result.energy_wh is not None:
        yield "energy", f"{format_significant(result.energy_wh)} Wh"


def _effort_of_agent(result: Result) -> Iterator[tuple[str, str]]:
    if (agent := result.agent) is None:
        return
    tokens = result.tokens
    if agent.median_steps is not None:
        yield "steps, median", f"{agent.median_steps:g}"
    for name, number in (
        ("steps, at most", agent.max_steps),
        ("commands", agent.commands),
        ("format errors", agent.format_errors),
        ("broken tool calls, not in tokens and cost", agent.withheld_replies or None),
        ("longest conversation", agent.max_context),
    ):
        if number is not None:
            yield name, f"{number:,}"
    if tokens.prompt:
        episodes = agent.episodes + result.unscored  # the token counts include those without a verdict
        yield "tokens in, a sample", f"{tokens.prompt / max(1, episodes):,.0f}"
        if tokens.cached is not None:
            yield "of them from the cache", f"{tokens.cached / tokens.prompt:.0%}"


def _histogram(rows: Sequence[Row], found: Sequence[Sequence[float]]) -> list[charts.Line]:
    """The share of each result's samples in each bin, as a step line."""
    everything = sorted(itertools.chain(*found))
    if max(map(len, found), default=0) < _BINS:  # most bins would be empty
        return []
    width = everything[min(len(everything) - 1, math.ceil(_MOST_SHOWN * len(everything)))] / _BINS
    if width <= 0:
        return []
    lines = []
    for row, values in zip(rows, found, strict=True):
        counts = [0] * _BINS
        for value in values:
            counts[min(_BINS - 1, int(value / width))] += 1
        shares = [100 * count / len(values) for count in counts] if values else []
        steps = [(edge * width, share) for bin_, share in enumerate(shares) for edge in (bin_, bin_ + 1)]
        lines.append(charts.Line(row.result.name, steps))
    return lines


def hardware_section(rows: Sequence[Row]) -> Section | None:
    """All numbers under ``hardware``, and charts over time; ``None`` if no file has any."""
    models = [row.result.name for row in rows]
    found = [row.result.hardware or Hardware() for row in rows]
    numbers = [dict(_numbers(one.model_dump(exclude_unset=True))) for one in found]
    table = [
        {"": name, **{model: one.get(name, "n/a") for model, one in zip(models, numbers, strict=True)}}
        for name in dict.fromkeys(itertools.chain(*numbers))
    ]
    series = [_series(one.series) for one in found]
    drawn = []
    for name in dict.fromkeys(itertools.chain(*series)):
        lines = [charts.Line(model, one.get(name, [])) for model, one in zip(models, series, strict=True)]
        most = 100.0 if name.endswith("_pct") else math.inf
        drawn.append(charts.line_chart(_SERIES_TITLES.get(name, name), lines, "measured seconds", most))
    remarks = list(dict.fromkeys(line for one in found for line in _remarks(one)))
    return _section("hardware", "Hardware", drawn, table, remarks=remarks)


def _numbers(value: Mapping[str, Any], prefix: str = "") -> Iterator[tuple[str, str]]:
    """Flatten nested hardware measurements into (label, formatted value) pairs.

    Unknown values are left out; `_remarks` gives the reasons.
    """
    for key, inner in value.items():
        name = prefix + key.replace("_", " ")
        if key in ("series", "reasons") or isinstance(inner, bool):
            continue
        if isinstance(inner, dict):
            yield from _numbers(inner, "" if key == "phases" else f"{name}: ")
        elif isinstance(inner, str):
            yield name, inner
        elif isinstance(inner, int | float) and abs(inner) <= sys.float_info.max:  # neither NaN nor too large
            yield name, format_significant(float(inner), 4)


def _remarks(hardware: Hardware) -> Iterator[str]:
    yield from (f"{line}." for line in hardware.notes)
    missing: dict[str, list[str]] = {}
    for key, why in hardware.reasons.items():
        missing.setdefault(why, []).append(key.replace("_", " "))
    yield from (f"Not measured: {', '.join(keys)} ({why})." for why, keys in missing.items())


def _series(columns: Mapping[str, Sequence[float | None] | None]) -> dict[str, list[tuple[float, float]]]:
    """Each hardware series as (seconds, value) points. The time axis skips the pauses between a run's sessions."""
    at = list(itertools.accumulate(length or 0.0 for length in columns.get("seconds") or ()))
    return {
        name: [(x, y) for x, y in zip(at, values, strict=False) if y is not None and y >= 0]
        for name, values in columns.items()
        if at and values is not None and name not in _NOT_DRAWN
    }
