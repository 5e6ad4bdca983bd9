"""Builds the content of a leaderboard's page, from the same parts as the report of results on one benchmark."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from halo_forge.comparison import Leaderboard
from halo_forge.report.caveat_text import CaveatLine, Severity, named_lines
from halo_forge.report.chart_data import results_by_model
from halo_forge.report.comparison_text import against_baseline
from halo_forge.report.gate_text import gate_lines
from halo_forge.report.html.build import (
    Content,
    caveats_besides_running,
    flat_settings,
    outcome_section,
    running_of,
    setting_rows,
    verdict_on,
    without_sandbox,
)
from halo_forge.report.html.effort import resource_section
from halo_forge.report.html.episodes import failure_section
from halo_forge.report.html.parts import Section
from halo_forge.report.leaderboard_text import legend, score_tables
from halo_forge.results.companion_files import ResultEvidence
from halo_forge.results.schema import Result


def leaderboard_content(board: Leaderboard, evidences: Sequence[ResultEvidence], cuts: Sequence[str]) -> Content:
    """The content of a leaderboard's page. `evidences` has one entry per model, which covers all its benchmarks."""
    first, *further = score_tables(board)
    sections = [
        Section(f"scores-{number}", next(iter(table[0])), table=table, keyed=True, open_table=True)
        for number, table in enumerate(further, 2)
    ]
    after_samples = (
        outcome_section(results_by_model(board), evidences),
        failure_section(results_by_model(board), evidences),
        resource_section(board),
    )
    settings = [
        dict(flat_settings({benchmark: result.run for benchmark, result in board.results(model).items()}))
        for model in board.models
    ]
    gaps = [
        f"{model} on {gap}" for model, evidence in zip(board.models, evidences, strict=True) for gap in evidence.gaps
    ]
    return Content(
        title=", ".join(board.benchmarks),
        headline=board.headline,
        subline="",
        summary=first,
        summary_legend=legend(board),
        verdicts=[
            verdict_on(pair, f"{benchmark}: {line}")
            for benchmark, comparison in board.benchmarks.items()
            for pair, line in against_baseline(comparison)
            if pair.distinguishable and pair.b == board.baseline
        ],
        gate=gate_lines(board),
        caveats=list(_caveats(board)),
        running=list(running_of(_results(board))),
        remarks=board.remarks,
        notes=[*gaps, *cuts],
        models=board.models,
        sections=sections,
        after_samples=[section for section in after_samples if section is not None],
        settings=list(setting_rows(settings)),
    )


def _results(board: Leaderboard) -> dict[str, Result]:
    return {f"{model} on {name}": result for model in board.models for name, result in board.results(model).items()}


def _caveats(board: Leaderboard) -> Iterator[CaveatLine]:
    yield from (CaveatLine(Severity.FAULT, f"FORCED, not comparable: {line}") for line in board.forced)
    yield from named_lines(caveats_besides_running(board, list(_results(board).values())))
    for model in board.models:
        if any(result.setting("sandbox", "tier") == "unsafe" for result in board.results(model).values()):
            yield without_sandbox(model)
