"""A `Leaderboard` as JSON, CSV, Markdown and LaTeX.

JSON and CSV have unrounded numbers. docs/reference/compare.md lists the keys.
"""

from __future__ import annotations

from collections.abc import Iterator

from halo_forge.comparison import Leaderboard
from halo_forge.report import comparison_formats
from halo_forge.report.comparison_formats import estimate_columns, json_document, rate_as_json, verdict_lines
from halo_forge.report.leaderboard_text import legend, score_tables
from halo_forge.report.numbers import NO_ESTIMATE
from halo_forge.report.resource_text import amounts_by_key
from halo_forge.report.table_formats import csv_text, latex_text, markdown_text
from halo_forge.types import JSONObject


def to_json(board: Leaderboard) -> JSONObject:
    """The leaderboard as JSON: its table, and the complete comparison on each benchmark."""
    models: list[JSONObject] = []
    for model in board.models:
        scores = {benchmark: _score(board, model, benchmark) for benchmark in board.benchmarks}
        models.append({"name": model, "scores": scores, "mean": board.mean(model)})
    benchmarks = {name: comparison_formats.to_json(comparison) for name, comparison in board.benchmarks.items()}
    return json_document(board, models, benchmarks=benchmarks)


def _score(board: Leaderboard, model: str, benchmark: str) -> JSONObject | None:
    if (row := board.row(model, benchmark)) is None:
        return None
    return {**rate_as_json(row.pass_at_k[board.k]), "standing": board.standings(benchmark).get(model)}


def to_csv(board: Leaderboard) -> str:
    """The leaderboard as CSV, with one line for each model. Unknown values are empty."""
    trade_offs = board.trade_offs
    return csv_text([dict(_csv_columns(board, model)) | amounts_by_key(trade_offs, model) for model in board.models])


def _csv_columns(board: Leaderboard, model: str) -> Iterator[tuple[str, object]]:
    yield "name", model
    for benchmark, comparison in board.benchmarks.items():
        row = board.row(model, benchmark)
        for k in board.ks:
            rate = NO_ESTIMATE if row is None else row.pass_at_k[k]
            yield from estimate_columns(f"{benchmark} {board.measure(k)}", rate)
        for name in comparison.rows[0].metrics:
            yield from estimate_columns(f"{benchmark} {name}", NO_ESTIMATE if row is None else row.metrics[name])
        yield f"{benchmark} standing", board.standings(benchmark).get(model)
        yield f"{benchmark} caveats", None if row is None else " ".join(map(str, row.caveats))
        if (gate := comparison.gate) is not None:
            yield f"{benchmark} gate", next((entry.outcome for entry in gate.candidates if entry.name == model), None)
    yield "mean", board.mean(model)


def to_markdown(board: Leaderboard) -> str:
    """The leaderboard as Markdown: the tables, with the outcome of the gate or else the headline."""
    return markdown_text(board, score_tables(board), [*legend(board), *verdict_lines(board)])


def to_latex(board: Leaderboard) -> str:
    """The leaderboard as LaTeX tables for the booktabs package. The headline is in a comment above them."""
    return latex_text(board, score_tables(board), [*verdict_lines(board), *legend(board)])
