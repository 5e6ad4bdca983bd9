"""The HTML report's sections on what results cost: tokens, time, money and hardware use, where the files state them."""

from __future__ import annotations

import itertools
import math
import sys
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from markupsafe import Markup

from halo_forge.comparison import Comparison, Leaderboard, Row
from halo_forge.errors import first_few
from halo_forge.report.content.numbers import format_seconds, format_significant
from halo_forge.report.content.ranking_text import leaders
from halo_forge.report.content.resource_text import main_trade_offs, resource_table, score_title, shown_trade_offs
from halo_forge.report.html import charts
from halo_forge.report.html.parts import Section, transposed
from halo_forge.report.html.scatter import scatter_chart
from halo_forge.results.reading.companion_files import ResultEvidence
from halo_forge.results.schema import Hardware, Result
from halo_forge.results.tries import AfterTries, first_try

_MIN_MODELS = 3  # for a chart of the score against a cost
_BINS = 24
_AXIS_QUANTILE = 0.99  # share of the values that the axis covers; the last bin has the rest
_TIME_AXIS_COLUMNS = ("session", "at", "seconds")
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
    """The score against the resources that the first table lacks; ``None`` if the models differ in none of them."""
    in_first_table = {trade_off.resource.title for trade_off in main_trade_offs(compared)}
    others = {item.resource.title for item in shown_trade_offs(compared) if item.amounts_differ} - in_first_table
    if not others:
        return None
    table = [
        {title: cell for title, cell in row.items() if title not in in_first_table} for row in resource_table(compared)
    ]
    has_marks = any(cell.value.startswith("* ") for row in table for cell in row.values())
    note = "*: no other model beats this one in both." if has_marks else ""
    return Section("resources", "Score against other costs", note=note, table=table, open_table=True)


def trade_off_sections(compared: Comparison | Leaderboard) -> Iterator[Section]:
    """The charts below the ranking: the score against the cost, and against the time."""
    for trade_off in main_trade_offs(compared):
        resource = trade_off.resource
        points = [point for point in trade_off.points.values() if point.amount > 0]
        if len(points) < _MIN_MODELS or not trade_off.amounts_differ:
            continue
        free = [name for name, point in trade_off.points.items() if point.amount == 0]
        note = f"At 0, and so not on this logarithmic axis: {first_few(free, 3)}." if free else ""
        title = f"{score_title(compared)} against the {resource.title}"
        yield Section(f"by-{resource.key}", title, [scatter_chart(title, resource, points, leaders(compared))], note)


def effort_section(rows: Sequence[Row], evidences: Sequence[ResultEvidence]) -> Section | None:
    """The histograms of tokens and time, and a table that compares several results; ``None`` if nothing is known."""
    efforts = [dict(_effort(row)) if len(rows) > 1 else {} for row in rows]
    names = list(dict.fromkeys(itertools.chain(*efforts)))
    table = [
        {"": row.result.name, **{name: effort.get(name, "n/a") for name in names}}
        for row, effort in zip(rows, efforts, strict=True)
    ]
    tokens = [[float(a.sample.n_tokens) for a in e.answers if a.sample.n_tokens is not None] for e in evidences]
    cpu = [[a.verdict.cpu_s for a in e.answers if a.verdict.cpu_s is not None] for e in evidences]
    histograms = [
        charts.line_chart("Samples (%) by generated tokens", _histogram(rows, tokens), "tokens of a sample", 100),
        charts.line_chart("Samples (%) by CPU time", _histogram(rows, cpu), "CPU seconds of a program", 100),
    ]
    has_agent = bool(names) and any(row.result.agent is not None for row in rows)
    shown = transposed(table) if names else []
    note = "Episodes can differ even with the same seed, because cached prompts and the output of commands vary."
    return _section(
        "effort", "Tokens and time", histograms, shown, note=note if has_agent else "", open_table=bool(shown)
    )


def _section(id_: str, title: str, svg_charts: Sequence[Markup], table: Any, **more: Any) -> Section | None:
    shown = [chart for chart in svg_charts if chart]
    if not shown and not table:
        return None
    return Section(id_, title, shown, table=table, has_model_colours=bool(shown), **more)


def _effort(row: Row) -> Iterator[tuple[str, str]]:
    result = row.result
    tokens, timing = result.tokens, result.timing
    yield from _effort_of_agent(result)
    if tokens.completion is not None:
        yield "tokens generated", f"{tokens.completion:,}"
        if samples := first_try(result).generated_samples:  # the row covers only the shared problems
            yield "tokens a sample", f"{tokens.completion / samples:,.0f}"
        for name, number in (
            ("of them thinking", tokens.thinking),
            ("tokens/s of the whole run", tokens.per_second),
            ("samples with estimated tokens and cost", tokens.estimated or None),
            ("cut at the token limit", None if isinstance(result, AfterTries) else tokens.truncated),
            ("ended in a loop", None if isinstance(result, AfterTries) else tokens.loops or None),
        ):
            if number is not None:
                yield name, f"{number:,.0f}"
    phases = {"loading": timing.load_time, "generating": timing.generation_time, "judging": timing.verification_time}
    for name, seconds in (phases | {"an answer, median": timing.median_answer_time}).items():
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
        yield "tokens in, a sample", f"{tokens.prompt / max(1, result.total_episodes):,.0f}"
        if tokens.cached is not None:
            yield "of them from the cache", f"{tokens.cached / tokens.prompt:.0%}"


def _histogram(rows: Sequence[Row], values_by_row: Sequence[Sequence[float]]) -> charts.Lines:
    """The share of each result's samples in each bin, as a step line."""
    all_values = sorted(itertools.chain(*values_by_row))
    if max(map(len, values_by_row), default=0) < _BINS:  # most bins would be empty
        return {}
    quantile_index = min(len(all_values) - 1, math.ceil(_AXIS_QUANTILE * len(all_values)))
    bin_width = all_values[quantile_index] / _BINS
    if bin_width <= 0:
        return {}
    lines = {}
    for row, values in zip(rows, values_by_row, strict=True):
        counts = Counter(min(_BINS - 1, int(value / bin_width)) for value in values)
        shares = [100 * counts[bin_] / len(values) for bin_ in range(_BINS)] if values else []
        steps = [(edge * bin_width, share) for bin_, share in enumerate(shares) for edge in (bin_, bin_ + 1)]
        lines[row.result.name] = steps
    return lines


def hardware_section(rows: Sequence[Row]) -> Section | None:
    """All numbers under ``hardware``, and charts over time; ``None`` if no file has any."""
    hardware = {row.result.name: row.result.hardware or Hardware() for row in rows}
    numbers = {model: dict(_measurements(usage.model_dump(exclude_unset=True))) for model, usage in hardware.items()}
    table = [
        {"": name, **{model: values.get(name, "n/a") for model, values in numbers.items()}}
        for name in dict.fromkeys(itertools.chain(*numbers.values()))
    ]
    series = {model: _series(usage.series) for model, usage in hardware.items()}
    svg_charts = []
    for name in dict.fromkeys(itertools.chain(*series.values())):
        lines = {model: points.get(name, []) for model, points in series.items()}
        y_limit = 100.0 if name.endswith("_pct") else math.inf
        svg_charts.append(charts.line_chart(_SERIES_TITLES.get(name, name), lines, "measured seconds", y_limit))
    # The section of a single result has its notes among its lines.
    notes = [f"{note}." for usage in hardware.values() for note in usage.notes] if len(rows) > 1 else []
    remarks = list(dict.fromkeys([*notes, *(line for usage in hardware.values() for line in _not_measured(usage))]))
    return _section("hardware", "Hardware", svg_charts, table, remarks=remarks)


def _measurements(value: Mapping[str, Any], prefix: str = "") -> Iterator[tuple[str, str]]:
    """Nested hardware measurements as (label, text) pairs. Unknown values are left out; `_not_measured` says why."""
    for key, inner in value.items():
        name = prefix + key.replace("_", " ")
        if key in ("series", "reasons") or isinstance(inner, bool):
            continue
        if isinstance(inner, dict):
            yield from _measurements(inner, "" if key == "phases" else f"{name}: ")
        elif isinstance(inner, str):
            yield name, inner
        elif isinstance(inner, int | float) and abs(inner) <= sys.float_info.max:  # neither NaN nor too large
            yield name, format_significant(float(inner), 4)


def _not_measured(hardware: Hardware) -> Iterator[str]:
    missing: dict[str, list[str]] = {}
    for key, why in hardware.reasons.items():
        missing.setdefault(why, []).append(key.replace("_", " "))
    yield from (f"Not measured: {', '.join(keys)} ({why})." for why, keys in missing.items())


def _series(columns: Mapping[str, Sequence[float | None] | None]) -> dict[str, list[tuple[float, float]]]:
    """Each hardware series as (seconds, value) points. The time axis skips the pauses between a run's sessions."""
    times = list(itertools.accumulate(length or 0.0 for length in columns.get("seconds") or ()))
    return {
        name: [(x, y) for x, y in zip(times, values, strict=False) if y is not None and y >= 0]
        for name, values in columns.items()
        if times and values is not None and name not in _TIME_AXIS_COLUMNS
    }
