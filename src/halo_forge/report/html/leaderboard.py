"""Builds the content of the HTML report for a leaderboard: several models on several benchmarks.

The page starts with a table of scores, with a row per model and a column per benchmark. The other sections are those
that `build` makes for a single benchmark, with each model's benchmarks combined into one result.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from halo_forge.comparison import Leaderboard
from halo_forge.report.content.chart_data import as_listed
from halo_forge.report.content.comparison_text import against_baseline
from halo_forge.report.content.gate_text import gate_lines
from halo_forge.report.content.leaderboard_text import legend, score_tables
from halo_forge.report.content.ranking_summary import (
    scope,
)
from halo_forge.report.content.ranking_text import shows_differences
from halo_forge.report.html.analyses import analyses
from halo_forge.report.html.build import (
    Content,
    badge_and_sentence,
    flat_settings,
    page_caveats,
    progress_of_running,
    setting_rows,
    with_scores,
)
from halo_forge.report.html.parts import Section
from halo_forge.results.reading.companion_files import ResultEvidence


def leaderboard_content(board: Leaderboard, evidences: Sequence[ResultEvidence], cuts: Sequence[str]) -> Content:
    """The content of a leaderboard's page, as `build` makes it. `evidences` has one entry per model."""
    main_table, *other_tables = score_tables(board)  # one table per metric, such as pass@1 and pass@10
    score_sections = []
    for number, table in enumerate(other_tables, 2):
        metric = next(iter(table[0]))  # the title of the first column
        score_sections.append(Section(f"scores-{number}", metric, table=table, keyed=True, open_table=True))

    before_gap = " on " if as_listed(board) is board else ": "  # a joined gap starts with its benchmark
    settings, missing_data = [], []
    for model, evidence in zip(board.models, evidences, strict=True):
        run_by_benchmark = {benchmark: result.run for benchmark, result in board.results(model).items()}
        settings.append(dict(flat_settings(run_by_benchmark)))
        missing_data += [f"{model}{before_gap}{gap}" for gap in evidence.gaps]

    results = {f"{model} on {name}": result for model in board.models for name, result in board.results(model).items()}
    content = Content(
        title=", ".join(board.benchmarks),
        headline=board.headline,
        subline=scope(board),
        summary=main_table,
        summary_legend=legend(board),
        verdicts=list(_significant_differences(board)),
        gate=gate_lines(board),
        caveats=list(page_caveats(board, results)),
        running=list(progress_of_running(results)),
        remarks=board.remarks,
        notes=[*missing_data, *cuts],
        models=board.models,
        sections=score_sections,
        after_samples=analyses(board, evidences),
        settings=list(setting_rows(settings)),
    )
    return with_scores(content, board)


def _significant_differences(board: Leaderboard) -> Iterator[tuple[str | None, str]]:
    """A badge and a sentence for each model that is better or worse than the baseline on a benchmark."""
    for benchmark, comparison in board.benchmarks.items() if shows_differences(board) else ():
        for pair, sentence in against_baseline(replace(comparison, is_baseline_chosen=True)):
            if pair.distinguishable and pair.b == board.baseline:
                yield badge_and_sentence(pair, f"{benchmark}: {sentence}")
