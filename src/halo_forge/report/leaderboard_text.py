"""Describes a `Leaderboard` in sentences, and as columns of text for the terminal, Markdown, LaTeX and HTML."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial

from halo_forge.comparison import Leaderboard, Row, Standing
from halo_forge.errors import pluralise
from halo_forge.report.comparison_text import UNKNOWN, Cell, Table, open_verdict, pass_at_k_cell, rate_cell

MARKS = {Standing.BEST: "★", Standing.TIED: "≈"}  # `standing in MARKS` means the best, or tied with it


def headline(board: Leaderboard) -> str:
    """A short summary that names the models that are best, or tied with the best, on every benchmark."""
    standings = {name: ranks for name in board.benchmarks if (ranks := board.standings(name))}
    size = f"{pluralise(len(board.models), 'model')} on {pluralise(len(board.benchmarks), 'benchmark')}"
    if not standings:
        return _untested_headline(board, size)
    for name in standings:
        if why_open := open_verdict(board.benchmarks[name]):
            return f"{size}. No verdict on {name}: {why_open}"
    leading = [model for model in board.models if all(ranks.get(model) in MARKS for ranks in standings.values())]
    where = "every benchmark" if len(standings) == len(board.benchmarks) else ", ".join(standings)
    if not leading:
        return f"{size}. No model keeps up with the best at {board.measure()} on {where}."
    if len(leading) == 1 and all(ranks[leading[0]] is Standing.BEST for ranks in standings.values()):
        tied = [name for name, ranks in standings.items() if sum(rank in MARKS for rank in ranks.values()) > 1]
        but = f", but not distinguishable from all others on {', '.join(tied)}" if tied else ""
        return f"{size}. {leading[0]} is the best at {board.measure()} on {where}{but}."
    return f"{size}. The best at {board.measure()}, or not distinguishable from it, on {where}: {', '.join(leading)}."


def _untested_headline(board: Leaderboard, size: str) -> str:
    """Why no benchmark has a best model."""
    contested = {name: comparison for name, comparison in board.benchmarks.items() if len(comparison.rows) > 1}
    if not contested:
        return f"{size}; none has two models to test against each other."
    if unfinished := [f"{model} on {name}" for name in contested for model in contested[name].unfinished]:
        return f"{size}. No verdict while a run is unfinished: {', '.join(unfinished)}."
    return f"{size}. No verdict: on no benchmark do two results have counts for problems that they share."


def legend(board: Leaderboard) -> list[str]:
    """The line that explains the table's marks ★ (best score) and ≈ (tied with it); empty if there are no marks."""
    if not any(map(board.standings, board.benchmarks)):
        return []
    mean = "; the mean is not tested" if _has_means(board) else ""
    return [f"★ the best score; ≈ not distinguishable from it (paired test at 5%, Holm's correction){mean}"]


def score_tables(board: Leaderboard) -> list[Table]:
    """Tables of models by benchmarks. The first marks the best scores; each further k and metric has its own."""
    main_table = _table(board, board.measure(), partial(pass_at_k_cell, k=board.k))
    for benchmark in board.benchmarks:
        standings, title = board.standings(benchmark), _column_title(board, benchmark)
        for model, cells in zip(board.models, main_table, strict=True):
            if (standing := standings.get(model)) in MARKS:
                cells[title] = replace(cells[title], value=f"{MARKS[standing]} {cells[title].value}", tone="leading")
    if _has_means(board):
        for model, cells in zip(board.models, main_table, strict=True):
            cells["mean"] = Cell(UNKNOWN if (mean := board.mean(model)) is None else f"{100 * mean:.1f}%")
    metrics = dict.fromkeys(name for comparison in board.benchmarks.values() for name in comparison.rows[0].metrics)
    return [
        main_table,
        *(_table(board, f"pass@{k}", partial(pass_at_k_cell, k=k)) for k in board.ks[1:]),
        *(_table(board, name, partial(_metric_cell, name=name)) for name in metrics),
    ]


def _has_means(board: Leaderboard) -> bool:
    return len(board.benchmarks) > 1 and any(board.mean(model) is not None for model in board.models)


def _table(board: Leaderboard, measure: str, cell_of: Callable[[Row], Cell]) -> Table:
    table = []
    for model in board.models:
        cells = {measure: Cell(model)}
        for benchmark in board.benchmarks:
            row = board.row(model, benchmark)
            cells[_column_title(board, benchmark)] = Cell("no result") if row is None else cell_of(row)
        table.append(cells)
    return table


def _column_title(board: Leaderboard, benchmark: str) -> str:
    return f"{benchmark} ({max(row.total or 0 for row in board.benchmarks[benchmark].rows)})"


def _metric_cell(row: Row, name: str) -> Cell:
    return rate_cell(row.metrics[name]) if name in row.metrics else Cell(UNKNOWN)
