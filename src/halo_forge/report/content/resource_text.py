"""Formats the resources that models need (file size, memory, speed, energy, cost) for display next to the score."""

from __future__ import annotations

from collections.abc import Sequence

from halo_forge.comparison import Comparison, Leaderboard
from halo_forge.comparison.resources import COSTS, RESOURCES, SHOWN_RESOURCES, TIMES, Resource, TradeOff
from halo_forge.comparison.resources import trade_offs as trade_offs_of
from halo_forge.report.content.cells import UNKNOWN, Cell, Table
from halo_forge.report.content.numbers import format_dollars, format_percent, format_significant
from halo_forge.report.content.ranking_text import table_order
from halo_forge.types import JSONObject

# What is measured on a machine varies between runs of the same model, so a smaller ratio than this proves nothing.
_MEASURED = ("tokens_per_second", "peak_memory_gb", "gpu_peak_memory_gb", "wh_per_solved")
_NOISE_RATIO = 1.5


def differs_clearly(trade_off: TradeOff) -> bool:
    """Whether the models differ in a resource by more than two runs of one model may."""
    amounts = [point.amount for point in trade_off.points.values()]
    return max(amounts) > min(amounts) * (_NOISE_RATIO if trade_off.resource.key in _MEASURED else 1)


def score_title(compared: Comparison | Leaderboard) -> str:
    """The name of the score that resources are plotted against, such as ``mean pass@1``."""
    is_mean = len(compared.benchmarks) > 1
    return f"{'mean ' if is_mean else ''}{compared.measure()}"


def format_amount(resource: Resource, amount: float) -> str:
    """An amount of a resource with its unit, such as ``4.68 GB``, ``105 MB`` or ``1250 tokens/s``."""
    value, unit = amount * resource.scale, resource.unit
    if unit == "tokens":  # the title has the unit
        return f"{value:,.0f}"
    if unit == "USD":
        return format_dollars(value, digits=2, cents_from=0.095)
    if unit == "s":
        return f"{value:,.0f} s" if value >= 10 else f"{value:.1f} s" if value >= 1 else f"{value:.2g} s"
    if unit == "GB" and value < 1:
        value, unit = 1000 * value, "MB"
    return f"{value:.0f} {unit}" if value >= 100 else f"{format_significant(value)} {unit}"


def amount_cell(trade_off: TradeOff, name: str) -> Cell:
    """A model's amount of a resource."""
    if (point := trade_off.points.get(name)) is None:
        return Cell(UNKNOWN)
    return Cell(format_amount(trade_off.resource, point.amount), number=point.amount)


def amounts_line(trade_off: TradeOff, names: Sequence[str]) -> str:
    """A resource in one line, such as ``file size: 145 MB for Q8_0, 105 MB for Q4_K_M``."""
    amounts = (f"{amount_cell(trade_off, name).value} for {name}" for name in names)
    return f"{trade_off.resource.title}: {', '.join(amounts)}"


def main_trade_offs(compared: Comparison | Leaderboard) -> list[TradeOff]:
    """The cost and the time that are known for the most models. For local models, the cost is their size or memory."""
    kinds = (trade_offs_of(compared.scored_results, resources) for resources in (COSTS, TIMES))
    return [max(known, key=lambda item: (item.amounts_differ, len(item.points))) for known in kinds if known]


def shown_trade_offs(compared: Comparison | Leaderboard) -> Sequence[TradeOff]:
    """The score-versus-resource data to show: all of it, or nothing if the models use the same resources."""
    trade_offs = trade_offs_of(compared.scored_results, SHOWN_RESOURCES)
    return trade_offs if any(trade_off.amounts_differ for trade_off in trade_offs) else ()


def resource_table(compared: Comparison | Leaderboard) -> Table:
    """A row for each model and a column for each of `shown_trade_offs`."""
    trade_offs, title = shown_trade_offs(compared), score_title(compared)
    scores = {name: point.score for trade_off in trade_offs for name, point in trade_off.points.items()}
    return [
        {"model": Cell(name), title: Cell(format_percent(scores[name])), **cells}
        for name, cells in resource_cells(compared).items()
        if name in scores
    ]


def resource_cells(compared: Comparison | Leaderboard) -> dict[str, dict[str, Cell]]:
    """The table cells with each model's resource use, by its name and then by column title."""
    rows: dict[str, dict[str, Cell]] = {name: {} for name in table_order(compared)}
    for trade_off in shown_trade_offs(compared):
        for name, cells in rows.items():
            cell = Cell(UNKNOWN)
            if (point := trade_off.points.get(name)) is not None:
                mark = "* " if point.unbeaten and differs_clearly(trade_off) else ""
                cell = Cell(mark + format_amount(trade_off.resource, point.amount))
            cells[trade_off.resource.title] = cell
    return rows


def resource_legend(compared: Comparison | Leaderboard) -> list[str]:
    """The line that explains the resource table's mark for Pareto-optimal models; empty if no cell has it."""
    has_marks = any(map(differs_clearly, shown_trade_offs(compared)))
    return ["* no other model beats this one in both the score and this column"] if has_marks else []


def amounts_by_key(trade_offs: Sequence[TradeOff], name: str) -> dict[str, float | None]:
    """A model's amount of every resource, unrounded, by key."""
    known = {item.resource.key: item.points[name].amount for item in trade_offs if name in item.points}
    return {resource.key: known.get(resource.key) for resource in RESOURCES}


def pareto_fronts(trade_offs: Sequence[TradeOff]) -> JSONObject:
    """Map each known resource, such as memory, to the models that no other beats in both that resource and score."""
    return {item.resource.key: [name for name, point in item.points.items() if point.unbeaten] for item in trade_offs}
