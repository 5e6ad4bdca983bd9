"""Describes a `Leaderboard` in sentences, and as columns of text for the terminal, Markdown, LaTeX and HTML."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from statistics import fmean

from halo_forge.comparison import Comparison, Leaderboard, Row
from halo_forge.errors import pluralise
from halo_forge.report.content.absent_text import model_count, whole_headline
from halo_forge.report.content.agent_text import is_agent
from halo_forge.report.content.cells import UNKNOWN, Cell, Table, rate_cell
from halo_forge.report.content.comparison_text import (
    OWN_SCORE,
    open_verdict,
    other_judges_headline,
    own_score_cell,
    pass_at_k_cell,
    rank_cell,
)
from halo_forge.report.content.numbers import NO_ESTIMATE
from halo_forge.report.content.ranking_text import all_score_zero, leaders, ranking_headline, shows_ranks, table_order
from halo_forge.results.other_tools.trials import own_score


def headline(board: Leaderboard) -> str:
    """A short summary that names the models that have the best mean, or may have it."""
    if board.absent and len(board.models) == len(board.benchmarks) == 1:
        return whole_headline(board, next(iter(board.benchmarks.values())).headline)
    return whole_headline(board, _verdict_headline(board))


def _verdict_headline(board: Leaderboard) -> str:
    size = f"{pluralise(model_count(board), 'model')} on {pluralise(len(board.benchmarks), 'benchmark')}"
    if shows_ranks(board):
        return ranking_headline(board)
    if outdated := [f"{model} on {name}" for name, part in board.benchmarks.items() for model in part.to_judge_again]:
        return f"{size}. {other_judges_headline(outdated)}"
    if not any(part.ranking for part in board.benchmarks.values()):
        return _untested_headline(board, size)

    for name, why_open in open_verdicts(board).items():
        return f"{size}. No verdict on {name}: {why_open}"
    if not board.ranking:
        return f"{size}. No ranking: fewer than two models have a finished result on every benchmark."
    return ranking_headline(board)


def open_verdicts(compared: Comparison | Leaderboard) -> dict[str, str]:
    """By benchmark, how cut answers leave the order of two models open, neither of which is beaten overall."""
    if len(leaders(compared)) == 1:  # a sole winner has won however the cut answers would have ended
        return {}
    beaten = {name for name, place in compared.ranking.items() if not place.may_be_best}
    return {
        name: why
        for name, part in compared.benchmarks.items()
        if any(pair.depends_on_cut and not {pair.a, pair.b} & beaten for pair in part.pairs)
        and (why := open_verdict(part))
    }


def _untested_headline(board: Leaderboard, size: str) -> str:
    """Why no benchmark has a best model."""
    contested = {name: comparison for name, comparison in board.benchmarks.items() if len(comparison.rows) > 1}
    if not contested:
        return f"{size}; none has two models to test against each other."
    if unfinished := [f"{model} on {name}" for name in contested for model in contested[name].unfinished]:
        return f"{size}. No verdict while a run is unfinished: {', '.join(unfinished)}."
    return f"{size}. No verdict: on no benchmark do two results have counts for problems that they share."


def legend(board: Leaderboard) -> list[str]:
    """The line that names the benchmarks that do not count; empty if all do."""
    unranked = ", ".join(board.unranked_benchmarks)
    return [f"The mean leaves out {unranked}, which too few of the models share."] if unranked and board.ranking else []


def score_tables(board: Leaderboard) -> list[Table]:
    """Tables of models by benchmarks. The first has the means and ranks; each further k and metric has its own."""
    main_table = _table(board, board.measure(), partial(pass_at_k_cell, k=board.k))
    has_means, is_ranking = _has_means(board), shows_ranks(board)
    for position, cells in enumerate(main_table):
        model = cells[board.measure()].value
        place = board.ranking.get(model)
        start = {board.measure(): Cell(model)}
        if has_means:
            mean = replace(NO_ESTIMATE, value=board.mean(model)) if place is None else place.mean
            start["mean"] = rate_cell(mean)
        if is_ranking:
            start["rank"] = rank_cell(place)
        main_table[position] = start | cells | compile_cells(board, model)

    metrics = dict.fromkeys(name for comparison in board.benchmarks.values() for name in comparison.rows[0].metrics)
    has_own_scores = any(own_score(result) is not None for result in board.named_results.values())
    return [
        main_table,
        *([_table(board, OWN_SCORE, own_score_cell)] if has_own_scores else []),
        *(_table(board, f"pass@{k}", partial(pass_at_k_cell, k=k)) for k in board.ks[1:]),
        *(_table(board, name, partial(_metric_cell, name=name)) for name in metrics),
    ]


def compile_cells(compared: Comparison | Leaderboard, model: str) -> dict[str, Cell]:
    """If all models score 0, a model's compile rate, which is then the only difference to see."""
    if not all_score_zero(compared) or any(map(is_agent, compared.named_results.values())):
        return {}
    rates = [row.compile_rate.value for part in compared.parts for row in part.rows if row.result.name == model]
    known = [rate for rate in rates if rate is not None]
    return {"compile rate": rate_cell(replace(NO_ESTIMATE, value=fmean(known) if known else None))}


def _has_means(board: Leaderboard) -> bool:
    return len(board.benchmarks) > 1 and any(board.mean(model) is not None for model in board.models)


def _table(board: Leaderboard, measure: str, cell_of: Callable[[Row], Cell]) -> Table:
    titles = {benchmark: _column_title(board, benchmark) for benchmark in board.benchmarks}
    table = []
    for model in table_order(board):
        cells = {measure: Cell(model)}
        for benchmark in board.benchmarks:
            row = board.row(model, benchmark)
            cells[titles[benchmark]] = Cell("no result") if row is None else cell_of(row)
        table.append(cells)
    return table


def _column_title(board: Leaderboard, benchmark: str) -> str:
    return f"{benchmark} ({max(row.total or 0 for row in board.benchmarks[benchmark].rows)})"


def _metric_cell(row: Row, name: str) -> Cell:
    return rate_cell(row.metrics[name]) if name in row.metrics else Cell(UNKNOWN)
