"""Shows a `Comparison` at a terminal: first the verdict, then the table and the details."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace

from rich.console import Console, Group, RenderableType
from rich.measure import Measurement
from rich.table import Table
from rich.text import Text

from halo_forge.comparison.board import Leaderboard
from halo_forge.comparison.gate import GateOutcome
from halo_forge.comparison.types import Comparison, Pair
from halo_forge.errors import pluralise
from halo_forge.report.caveat_text import compared_lines, remark_line
from halo_forge.report.comparison_text import (
    Cell,
    against_baseline,
    best_first,
    comparison_table,
    endings_table,
    format_points,
    headline,
    rate_cell,
    rerun_sentence,
    sides,
)
from halo_forge.report.comparison_text import Table as CellTable
from halo_forge.report.gate_text import gate_lines, worst_first
from halo_forge.report.resource_text import resource_legend, resource_table
from halo_forge.report.terminal import plain_table

_MOST_IN_CATEGORIES = 4  # maximum number of results side by side
_WIDEST_NAME = 32
_TONES = {"better": "green", "worse": "red", "leading": "bold"}
_GATE_STYLES = {GateOutcome.PASSED: "bold green", GateOutcome.FAILED: "bold red", GateOutcome.UNDECIDED: "bold yellow"}
_UNBOUNDED = 10_000  # columns


def render(comparison: Comparison, console: Console) -> RenderableType:
    """The complete output, top to bottom. The width of `console` decides whether the table has to be split."""
    tables = fitted_tables(comparison_table(comparison), console)
    findings = gate_texts(comparison) or [Text(headline(comparison), "bold")]
    parts: list[RenderableType] = [*findings, Text(), *tables]
    if endings := endings_table(comparison):
        parts += [Text(), *fitted_tables(endings, console)]
    if caveats := compared_lines(comparison, has_endings=True):
        parts += [Text(), *caveats]
    if comparison.gate is None and (sentences := list(_sentences(comparison))):
        parts += [Text(), *map(Text, sentences)]
    if (foremost := _foremost(comparison)) is not None:
        parts += [Text(), *(Text(line) for line in sides(foremost))]
    parts += resource_lines(comparison, console)
    if comparison.categories:
        parts += [Text(), _categories(comparison)]
    parts += [Text(), *_warnings(comparison)] if comparison.remarks or comparison.forced else []
    return Group(*parts)


def resource_lines(compared: Comparison | Leaderboard, console: Console) -> list[RenderableType]:
    """An empty line and the table of size, memory, speed, energy and cost; nothing if all are unknown."""
    if not (table := resource_table(compared)):
        return []
    return [Text(), *fitted_tables(table, console), *(Text(line, "dim") for line in resource_legend(compared))]


def gate_texts(comparison: Comparison | Leaderboard) -> list[Text]:
    """One coloured line per model with its outcome of ``--require``."""
    return [
        Text.assemble((f"{outcome.upper()}: ", _GATE_STYLES[outcome]), line) for outcome, line in gate_lines(comparison)
    ]


def fitted_tables(rows: CellTable, console: Console) -> list[Table]:
    """One table, or several if the window is too narrow. Each has the first column and as many others as fit."""
    names, *titles = rows[0]
    unbounded = console.options.update(width=_UNBOUNDED)
    tables: list[Table] = []
    fitting = [names]
    for title in titles:
        longer = _table(rows, [*fitting, title])
        if len(fitting) > 1 and Measurement.get(console, unbounded, longer).maximum > console.width:
            tables.append(_table(rows, fitting))
            fitting = [names]
        fitting.append(title)
    return [*tables, _table(rows, fitting)]


def _table(rows: CellTable, titles: Sequence[str]) -> Table:
    table = plain_table(*titles)
    table.columns[0].max_width = _WIDEST_NAME
    table.columns[0].overflow = "fold"
    for column in table.columns[1:]:
        column.justify = "right"
        column.no_wrap = True
    for row in rows:
        name, *others = (row[title] for title in titles)
        table.add_row(_cell(replace(name, value=_wrapped_name(name.value))), *map(_cell, others))
    return table


def _wrapped_name(name: str) -> str:
    """A long name in lines that end at its separators, so that it need not break inside a word."""
    lines = [""]
    for part in re.split(r"(?<=[-_/ ])", name):
        if lines[-1] and len(lines[-1] + part) > _WIDEST_NAME:
            lines.append("")
        lines[-1] += part
    return "\n".join(lines)


def _cell(cell: Cell) -> Text:
    return Text.assemble((cell.value, _TONES.get(cell.tone, "")), "\n" if cell.below else "", (cell.below, "dim"))


def _foremost(comparison: Comparison) -> Pair | None:
    """The pair of results whose gained and lost problems are listed; ``None`` if there is none.

    It is the baseline and the best-scoring result that has problems in common with it, or the one that decides a gate.
    """
    names = [row.result.name for row in best_first(comparison)]
    if comparison.gate is not None:
        names = [one.name for one in worst_first(comparison.gate)]
    return next((pair for name in names if (pair := comparison.against_baseline(name)) and pair.problems), None)


def _sentences(comparison: Comparison) -> Iterator[str]:
    shown = against_baseline(comparison)
    for pair, line in shown:
        yield line
        if len(shown) == 1 and pair.rerun_se is not None:
            yield rerun_sentence(pair)
    if len(shown) > 1:
        yield f"All {len(comparison.pairs)} pairs, with the problems that differ: --format json, or --output FILE"


def _categories(comparison: Comparison) -> Table:
    names = [row.result.name for row in comparison.rows if row.result.name in comparison.categories[0].pass_at_k]
    shown = sorted(names, key=lambda name: name != comparison.baseline)  # differences are against the baseline
    if len(names) > _MOST_IN_CATEGORIES:  # the baseline and the best of the others, because more would not fit
        pair = _foremost(comparison)
        shown = [best_first(comparison)[0].result.name] if pair is None else [pair.b, pair.a]
    table = plain_table("category", "problems", *(f"{name}, {comparison.measure()}" for name in shown))
    if len(shown) == 2:
        table.add_column("difference (not tested)")
    for column in table.columns[1:]:
        column.justify = "right"
    for category in comparison.categories:
        rates = [category.pass_at_k[name] for name in shown]
        cells: list[Text | str] = [_cell(rate_cell(rate)) for rate in rates]
        if len(shown) == 2:
            low, high = (rate.value for rate in rates)
            cells.append("" if low is None or high is None else f"{format_points(high - low)} pts")
        table.add_row(category.name, str(category.problems), *cells)
    return table


def _warnings(comparison: Comparison) -> Iterator[RenderableType]:
    if comparison.forced:
        problems = pluralise(max((row.total or 0 for row in comparison.rows if row.samples), default=0), "problem")
        yield Text(f"FORCED: these results are not comparable (what they have in common: {problems})", "bold red")
        yield from (Text(f"  {line}") for line in comparison.forced)
    yield from map(remark_line, comparison.remarks)
