"""Builds the content of a RAFT run's page, from the same parts as the report of results.

Limits: it only shows what is in the summary. For the individual samples, see the reports of the run's result files.
"""

from __future__ import annotations

from collections.abc import Iterator

from halo_forge._util.truncate import excerpt, truncate
from halo_forge.errors import pluralise
from halo_forge.report.content.cause_text import raft_cause_content
from halo_forge.report.content.cells import Cell, rate_cell
from halo_forge.report.content.numbers import format_percent, format_points
from halo_forge.report.content.raft_text import (
    all_differences,
    cycle_table,
    difference_in_words,
    dropped_table,
    further_verdicts,
    headline,
    headroom,
    main_verdict,
    measure_label,
    measure_table,
    pair_label,
    sentences,
    warning_lines,
)
from halo_forge.report.content.ranking_summary import (
    ScoreLine,
)
from halo_forge.report.html import charts
from halo_forge.report.html.build import MAX_SETTING_CHARS, Content, flat_settings
from halo_forge.report.html.causes import cause_cards
from halo_forge.report.html.parts import Section, Table, text_lines
from halo_forge.results.raft_run import BASELINE, BETTER, FINAL, GAIN, REFERENCE_CYCLE, SHAM, UNLIKE, WORSE, RaftRun

_LONGEST_TEXT = 4_000  # characters of a sample


def raft_content(run: RaftRun) -> Content:
    """The content of a RAFT run's page. The "sham" in it is a control model that was trained on random samples."""
    counts = run.problems
    subline = [headline(run), f"{pluralise(counts['train'], 'problem')} to train on"]
    subline += [f"{counts['dev']} to choose the cycle"] if counts["dev"] else []
    subline += [f"{counts['test']} to test"] if counts["test"] else []
    return Content(
        title=f"RAFT of {run.model}",
        headline=main_verdict(run),
        evidence=" ".join(further_verdicts(run)),
        subline=" · ".join(subline),
        tiles=list(_tiles(run)),
        scores=list(_score_lines(run)),
        score_titles=("model", "pass@1"),
        summary=measure_table(run),
        verdicts=list(_verdicts(run)),
        caveats=list(warning_lines(run)),
        remarks=list(sentences(run)),
        models=[run.model],
        sections=list(_sections(run)),
        settings=[
            (name, [excerpt(text, MAX_SETTING_CHARS, ())], False) for name, text in flat_settings(run.plan_without_ids)
        ],
    )


def _score_lines(run: RaftRun) -> Iterator[ScoreLine]:
    for name, test in run.tests.items():
        rates = {"strict pass@1": test.strict_pass_at_1, "compile rate": test.compile_rate}
        details = {title: Cell(format_percent(rate)) for title, rate in rates.items()}
        yield ScoreLine(name, rate_cell(test.pass_at_1), is_leading=name == FINAL, details=details)


def _tiles(run: RaftRun) -> Iterator[tuple[str, Cell]]:
    if (possible_gain := headroom(run)) is not None:
        yield "headroom", Cell(*possible_gain)
    for difference in all_differences(run).get(GAIN, ()):
        tone = difference.verdict if difference.verdict in (BETTER, WORSE) else ""
        points = f"{format_points(difference.value)} points"
        yield measure_label(difference.measure), Cell(points, difference.verdict, tone)


def _verdicts(run: RaftRun) -> Iterator[tuple[str | None, str]]:
    for pair, differences in all_differences(run).items():
        for difference in differences:
            line = f"{pair_label(pair)}: {difference_in_words(difference)}"
            if difference.verdict == UNLIKE:  # the two models were tested under different conditions: no badge
                yield None, line
            else:  # the badge before the line has the verdict
                yield difference.verdict.replace(" ", "_"), line.removesuffix(f": {difference.verdict}")


def _sections(run: RaftRun) -> Iterator[Section]:
    note = "Loss: mean of the first and of the last steps. Gradient norm: the median, before clipping."
    yield Section("cycles", "Cycles", note=note, table=cycle_table(run), keyed=True, open_table=True)
    note = "Of the samples of all cycles so far: how many are trained on, and why the others are not."
    yield Section("kept", "Kept and dropped", note=note, table=dropped_table(run), open_table=True)
    if shown := run.cycles[run.chosen_cycle - 1].shown:
        texts = []
        for name, cycle, text in shown:
            source = "its reference" if cycle == REFERENCE_CYCLE else f"drawn in cycle {cycle}"
            texts.append((f"{name}, {source}", text_lines(truncate(text, _LONGEST_TEXT))))
        note = f"Two of the samples that cycle {run.chosen_cycle} was trained on."
        yield Section("samples-kept", "Training examples", note=note, texts=texts)
    yield from _rates(run)
    yield from cause_cards(raft_cause_content(run), has_samples=False)
    curves = {
        "Loss": {row.name: list(enumerate(row.training.losses, 1)) for row in run.trainings},
        "Gradient norm": {row.name: list(enumerate(row.training.grad_norms, 1)) for row in run.trainings},
    }
    training_charts = [chart for title, lines in curves.items() if (chart := charts.line_chart(title, lines, "step"))]
    if training_charts:
        legend = [(charts.colour(number), row.name) for number, row in enumerate(run.trainings)]
        yield Section("training", "Training", training_charts, legend=legend)


def _rates(run: RaftRun) -> Iterator[Section]:
    """The rates of the baseline, of the dev problems after each cycle, of the final model and of the sham."""
    metrics_by_label = {name: run.tests[name] for name in (BASELINE,) if name in run.tests}
    metrics_by_label |= {str(cycle.cycle): cycle.dev for cycle in run.cycles if cycle.dev is not None}
    metrics_by_label |= {name: run.tests[name] for name in (FINAL, SHAM) if name in run.tests}
    groups = [
        (name, [("pass@1", row.pass_at_1), ("strict pass@1", row.strict_pass_at_1), ("compile rate", row.compile_rate)])
        for name, row in metrics_by_label.items()
    ]
    chart = charts.rates_chart("Rates, with 95% intervals", groups, "a number: dev problems after that cycle")
    if chart:
        table: Table = [{"": name, **{title: rate_cell(rate) for title, rate in rates}} for name, rates in groups]
        note = (
            "Dev and test problems differ: compare the cycles with each other, and the final model with the baseline."
        )
        legend = [(f"r{number}", title) for number, (title, _) in enumerate(groups[0][1])]
        yield Section("rates", "Before, during and after training", [chart], note, table, legend=legend)
