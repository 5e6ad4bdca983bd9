"""A `Leaderboard` as JSON, CSV, Markdown and LaTeX.

JSON and CSV have unrounded numbers. docs/reference/compare.md lists the keys.
"""

from __future__ import annotations

from collections.abc import Iterator

from halo_forge._util.privacy import without_home
from halo_forge.comparison import Leaderboard
from halo_forge.report import comparison_formats
from halo_forge.report.comparison_formats import estimate_columns, rate_as_json
from halo_forge.report.leaderboard_text import legend, score_tables
from halo_forge.report.resource_text import amounts, pareto_fronts
from halo_forge.report.table_formats import csv_text, latex_text, markdown_text
from halo_forge.results.result_file import COMPARISON
from halo_forge.types import Estimate, JSONObject

_NO_RESULT = Estimate(None, None, None, 0, 0)


def to_json(board: Leaderboard) -> JSONObject:
    """The leaderboard as JSON: its table, and the complete comparison on each benchmark."""
    gate, found = board.gate, board.trade_offs
    gate_json = None
    if gate is not None:
        gate_json = {"require": gate.rule.require, "margin_points": gate.rule.margin_points, "outcome": gate.outcome}
    document = {
        "kind": COMPARISON,
        "headline": board.headline,
        "k": board.k,
        "tries": board.tries,
        "baseline": board.baseline,
        "gate": gate_json,
        "models": [
            {
                "name": model,
                "scores": {benchmark: _score(board, model, benchmark) for benchmark in board.benchmarks},
                "mean": board.mean(model),
                **dict(amounts(found, model)),
            }
            for model in board.models
        ],
        "unbeaten": pareto_fronts(found),
        "benchmarks": {name: comparison_formats.to_json(comparison) for name, comparison in board.benchmarks.items()},
        "forced": list(board.forced),
        "notes": list(board.remarks),
    }
    return without_home(document)


def _score(board: Leaderboard, model: str, benchmark: str) -> JSONObject | None:
    if (row := board.row(model, benchmark)) is None:
        return None
    return {**rate_as_json(row.pass_at_k[board.k]), "standing": board.standings(benchmark).get(model)}


def to_csv(board: Leaderboard) -> str:
    """The leaderboard as CSV, with one line for each model. Unknown values are empty."""
    found = board.trade_offs
    return csv_text([dict([*_numbers(board, model), *amounts(found, model)]) for model in board.models])


def _numbers(board: Leaderboard, model: str) -> Iterator[tuple[str, object]]:
    yield "name", model
    for benchmark, comparison in board.benchmarks.items():
        row = board.row(model, benchmark)
        for k in board.ks:
            yield from estimate_columns(
                f"{benchmark} {board.measure(k)}", _NO_RESULT if row is None else row.pass_at_k[k]
            )
        for name in comparison.rows[0].metrics:
            yield from estimate_columns(f"{benchmark} {name}", _NO_RESULT if row is None else row.metrics[name])
        yield f"{benchmark} standing", board.standings(benchmark).get(model)
        yield f"{benchmark} caveats", None if row is None else " ".join(map(str, row.caveats))
        if (gate := comparison.gate) is not None:
            yield f"{benchmark} gate", next((one.outcome for one in gate.candidates if one.name == model), None)
    yield "mean", board.mean(model)


def to_markdown(board: Leaderboard) -> str:
    """The leaderboard as Markdown: the tables, with the outcome of the gate or else the headline."""
    return markdown_text(board, score_tables(board), [*legend(board), *_headline(board)])


def to_latex(board: Leaderboard) -> str:
    """The leaderboard as LaTeX tables for the booktabs package. The headline is in a comment above them."""
    return latex_text(board, score_tables(board), [*_headline(board), *legend(board)])


def _headline(board: Leaderboard) -> list[str]:
    """The headline, unless the sentences of a gate are the finding."""
    return [board.headline] if board.gate is None else []
