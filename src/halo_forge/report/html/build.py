"""Builds the `Content` of the HTML report for one result, or for several on the same benchmark.

``page.html.j2`` renders it. The pages of leaderboards, RAFT runs and the list of runs fill the same class.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from operator import itemgetter
from typing import Any

from halo_forge._util.truncate import excerpt
from halo_forge.comparison import Leaderboard
from halo_forge.comparison.types import Comparison, Direction, Pair, Row
from halo_forge.errors import pluralise
from halo_forge.report.content.agent_text import is_agent
from halo_forge.report.content.cause_text import cause_content, needless_hints
from halo_forge.report.content.caveat_text import CaveatLine, remark_line
from halo_forge.report.content.cells import UNKNOWN, Cell, rate_cell
from halo_forge.report.content.comparison_text import (
    DISTINGUISHABLE,
    against_baseline,
    comparison_table,
    per_problem_lines,
    rerun_sentence,
    verdict,
)
from halo_forge.report.content.cut_text import measure_within_limit
from halo_forge.report.content.gate_text import gate_lines
from halo_forge.report.content.numbers import format_percent, format_period, format_points
from halo_forge.report.content.ranking_summary import (
    HOW_TESTED,
    ScoreLine,
    compared_lines,
    practical_lines,
    score_lines,
)
from halo_forge.report.content.ranking_text import has_stages, shows_ranks
from halo_forge.report.content.resource_text import score_title
from halo_forge.report.content.sections.rates import rate_section
from halo_forge.report.html import charts
from halo_forge.report.html.analyses import analyses, rates_of
from halo_forge.report.html.causes import cause_cards
from halo_forge.report.html.effort import trade_off_sections
from halo_forge.report.html.parts import Section, Table, element
from halo_forge.results.other_tools.trials import own_score
from halo_forge.results.reading.companion_files import ResultEvidence
from halo_forge.results.reading.unfinished import is_running
from halo_forge.results.schema import Result
from halo_forge.results.stages import stage_numbers
from halo_forge.types import Caveat
from halo_forge.types.caveat_kinds import Severity

MAX_SETTING_CHARS = 160
_MIN_STAGES = 3  # the fewest training stages for which a curve is drawn
_HASH = re.compile(r"(?:^| )[0-9a-f]{16}$")  # at the end of a setting, as in "humaneval 3fa9c2d10b7e4a55"
_UNSET_VALUES = ("", "null", "[]", "{}")


@dataclass(frozen=True, slots=True)
class RunProgress:
    """The progress of a running run: the numbers of judged and requested samples, and a sentence about them."""

    judged: int
    wanted: int | None
    sentence: str


@dataclass(frozen=True, slots=True)
class Content:
    """Everything that the HTML report shows, except the samples.

    Attributes:
        evidence: the interval and the test behind the headline.
        choices: the sentences on what the models cost.
        scores, score_titles: the lines with bars, and the titles of their names and their scores.
        summary: the full table, which is folded below the bars.
        absent: the name of each model without a score, with the reason.
        method: how the ranking was tested. A page that has it folds its notes.
        verdicts: (direction, sentence) pairs for the findings that neither the headline nor the summary states.
        runs: the table of a page that lists runs.
        gate: the outcome of ``--require`` for each model, with its sentence.
        caveats: warnings about the numbers. Only those that make the numbers wrong or incomplete are red.
        running: the progress of running runs, which is shown separately from the caveats.
        remarks: notes for readers of the numbers.
        notes: notes for readers of the samples.
        after_samples: the sections that follow the list of samples. `sections` come before it.
        settings: for each setting, its name, its value for each model, and whether these values differ.
    """

    title: str
    headline: str
    subline: str = ""
    models: Sequence[str] = ()
    sections: Sequence[Section] = ()
    settings: Sequence[tuple[str, Sequence[str], bool]] = ()
    evidence: str = ""
    choices: Sequence[str] = ()
    scores: Sequence[ScoreLine] = ()
    score_titles: tuple[str, str] = ("measure", "rate")
    absent: Sequence[tuple[str, str]] = ()
    method: str = ""
    runs: Table = ()
    tiles: Sequence[tuple[str, Cell]] = ()
    summary: Table = ()
    summary_legend: Sequence[str] = ()
    verdicts: Sequence[tuple[str | None, str]] = ()
    gate: Sequence[tuple[str, str]] = ()
    details: Sequence[str] = ()
    caveats: Sequence[CaveatLine] = ()
    running: Sequence[RunProgress] = ()
    remarks: Sequence[str] = ()
    notes: Sequence[str] = ()
    after_samples: Sequence[Section] = ()


def build(comparison: Comparison, evidences: Sequence[ResultEvidence], cuts: Sequence[str]) -> Content:
    """Build the content of the report. A comparison with a single result becomes the report of that result.

    `evidences` has one entry per row. `cuts` has a sentence for each thing that the page leaves out.
    """
    rows = comparison.rows
    has_several_results = len(rows) > 1
    results = {row.result.name: row.result for row in rows}
    names = list(results)
    problems = comparison.benchmark_name
    title = " and ".join(names[:2]) + (" …" if len(rows) > 2 else "")
    subject = f"{title} on {problems}" if problems is not None else title
    has_verdict = has_several_results and comparison.gate is None  # a gate's sentences replace the verdict
    has_evidence = has_verdict and len(rows) == 2 and not comparison.unfinished
    missing_data = [(name, gap) for name, evidence in zip(names, evidences, strict=True) for gap in evidence.gaps]
    causes = cause_content(comparison, is_detailed=True)
    content = Content(
        title=title,
        headline=_headline(comparison) if has_verdict else _single_headline(comparison) or subject,
        subline=" · ".join(_subline(comparison)),
        summary=_summary(comparison) if has_several_results else (),
        evidence=_evidence(*against_baseline(comparison)[0]) if has_evidence else "",
        gate=gate_lines(comparison),
        details=list(_details(comparison)),
        caveats=list(page_caveats(comparison, results, needless_hints(comparison, causes))),
        running=list(progress_of_running(results)),
        remarks=comparison.remarks,
        notes=[*(f"{name}: {gap}" if has_several_results else gap for name, gap in missing_data), *cuts],
        models=names,
        sections=[*_stage_sections(comparison), *(cause_cards(causes) if causes else ())],
        after_samples=analyses(comparison, evidences),
        settings=list(setting_rows([dict(flat_settings(_settings(row.result))) for row in rows])),
    )
    return with_scores(content, comparison) if has_several_results else _with_rates(content, rows[0])


def _with_rates(content: Content, row: Row) -> Content:
    """Add the first screen of a page of one result. Its rates become bars, and its other figures tiles."""
    table = rate_section(row.result, rates_of(row), is_detailed=True).table
    scores, tiles = [], []
    for name, value, *_ in (cells.values() for cells in table):
        if value.rate is None or value.number is None:
            tiles.append((name.value, Cell(value.value, name.below)))
        else:
            label = element("span", name.value) + element("small", name.below)
            scores.append(ScoreLine(label, rate_cell(value.rate), is_leading=bool(value.tone)))
    scores.sort(key=lambda line: not line.is_leading)
    name_title, value_title, *_ = table[0] if table else content.score_titles
    return replace(content, scores=scores, tiles=tiles, score_titles=(name_title, value_title))


def with_scores(content: Content, compared: Comparison | Leaderboard) -> Content:
    """Add the first screen of a page of several results: a bar for each model, and the charts of cost and time."""
    lines = score_lines(compared)
    known = {title for line in lines for title, cell in line.details.items() if cell.value != UNKNOWN}
    lines = [
        replace(line, details={title: cell for title, cell in line.details.items() if title in known}) for line in lines
    ]
    trade_offs = trade_off_sections(compared)
    content = replace(
        content,
        choices=practical_lines(compared),
        scores=lines if any(line.score.rate for line in lines) else (),
        score_titles=("model", score_title(compared)),
        sections=[*content.sections, *trade_offs] if has_stages(compared) else [*trade_offs, *content.sections],
    )
    if not shows_ranks(compared):
        return content
    # Some remarks are warnings, which must not be folded away with the notes.
    return replace(
        content, method=HOW_TESTED, caveats=[*content.caveats, *map(remark_line, content.remarks)], remarks=()
    )


def _single_headline(comparison: Comparison) -> str | None:
    """The score as a sentence, if the page has one finished result."""
    row, *others = comparison.rows
    if others or comparison.unfinished or row.pass_at_k[comparison.k].value is None:
        return None
    if own_score(row.result) is not None or (problems := row.result.run_record.problems.name) is None:
        return comparison.headline
    score = format_percent(row.pass_at_k[comparison.k])
    return f"{row.result.name} scores {score} at {measure_within_limit(comparison)} on {problems}."


def badge_and_sentence(pair: Pair, sentence: str) -> tuple[str | None, str]:
    """The badge (direction) for a pair of results, and `sentence` without the verdict that the badge already shows."""
    winner = pair.a if pair.direction is Direction.BETTER else pair.b
    return pair.direction, sentence.removesuffix(f" {DISTINGUISHABLE} {winner} is better.")


def _headline(comparison: Comparison) -> str:
    """The page's headline. If the other model lost to the baseline, it says so, and not that the baseline won."""
    pair, *others = comparison.pairs
    if others or pair.direction is not Direction.WORSE or pair.difference is None:
        return comparison.headline
    return (
        f"{pair.a} is worse than {pair.b}: {format_points(pair.difference)} pts at {measure_within_limit(comparison)}."
    )


def _evidence(pair: Pair, sentence: str) -> str:
    """The sentence about the only pair, without the difference and the verdict, which the headline already states."""
    if pair.difference is None:
        return sentence
    _, shorter = badge_and_sentence(pair, sentence)
    return shorter.replace(f"{format_points(pair.difference)} pts, ", "", 1).replace(f" {verdict(pair)}", "", 1)


def _subline(comparison: Comparison) -> Iterator[str]:
    rows = comparison.rows
    if len(rows) > 2:
        yield pluralise(len(rows), "model")
    if len(rows) > 1 and (name := comparison.benchmark_name):
        yield name
    if len({row.total for row in rows}) == 1 and rows[0].total is not None:
        periods = {format_period(row.result.run_record.problems.dates) for row in rows}
        yield pluralise(rows[0].total, "problem") + (periods.pop() if len(periods) == 1 else "")
    samples = [row.samples for row in rows if row.samples is not None]
    if samples:
        noun = "episode" if all(is_agent(row.result) for row in rows) else "sample"
        yield f"{sum(samples):,} {noun}{'s' * (sum(samples) != 1)}" + (" of all results" if len(samples) > 1 else "")
    if unscored := sum(row.result.unscored for row in rows):
        yield f"{unscored:,} more not judged"
    verifier = rows[0].result.run_record.verifier
    if verifier not in (None, "auto"):
        yield f"verifier {verifier}"


def _summary(comparison: Comparison) -> Table:
    rows = comparison_table(comparison)
    if len(rows) > 2:
        return rows
    return [{title: cell for title, cell in row.items() if title not in ("difference", "p")} for row in rows]


def _details(comparison: Comparison) -> Iterator[str]:
    pairs = [pair for pair, _ in against_baseline(comparison)]
    for pair, line in against_baseline(comparison):
        if len(pairs) > 1:
            yield line
        yield from per_problem_lines(pair)
    if len(pairs) == 1 and pairs[0].difference is not None and comparison.gate is None:
        yield rerun_sentence(pairs[0])


def page_caveats(
    compared: Comparison | Leaderboard, results: Mapping[str, Result], needless: Iterable[Caveat] = ()
) -> Iterator[CaveatLine]:
    """The warnings of a page, without those that it shows elsewhere. `results` has them by the names to show."""
    if compared.forced:
        yield CaveatLine(Severity.FAULT, "FORCED: these results are not comparable.")
        yield from (CaveatLine(Severity.FAULT, reason) for reason in compared.forced)

    running = set(map(_running_caveat, results.values()))  # `progress_of_running` shows these
    # The page of one benchmark has a table of endings.
    yield from compared_lines(compared, has_endings=isinstance(compared, Comparison), without={*running, *needless})

    # Without a sandbox, the programs could have changed their tests, or anything else.
    if unsafe := ", ".join(name for name, result in results.items() if result.run_record.sandbox.tier == "unsafe"):
        sentence = f"{unsafe}: NO SANDBOX was used; these programs ran with their user's own rights"
        yield CaveatLine(Severity.FAULT, sentence)


def progress_of_running(results: Mapping[str, Result]) -> Iterator[RunProgress]:
    """The progress of each run that is still running. `results` has them by the names to show."""
    for name, result in results.items():
        if result.unfinished is not None and (caveat := _running_caveat(result)) is not None:
            judged, wanted = result.unfinished.judged, result.unfinished.wanted
            count = f"{judged:,} judged" if wanted is None else f"{judged:,} of {wanted:,} judged"
            _, colon, consequence = caveat.what.partition(": ")  # our count replaces the part before the colon
            prefix = f"{name}: " if len(results) > 1 else ""
            yield RunProgress(judged, wanted, f"{prefix}{count}{colon}{consequence}.")


def _running_caveat(result: Result) -> Caveat | None:
    if not is_running(result):
        return None
    return next((caveat for caveat in result.caveats if caveat.kind == "unfinished"), None)


def _stage_sections(comparison: Comparison) -> Iterator[Section]:
    if comparison.trainings:
        yield from _training_sections(comparison)
        return
    numbers = stage_numbers([row.result for row in comparison.rows])
    numbered = [(number, row) for number, row in zip(numbers, comparison.rows, strict=True) if number is not None]
    rows = [row for _, row in sorted(numbered, key=itemgetter(0))]
    if len(rows) < _MIN_STAGES:
        return
    scores = [(row.result.name, row.pass_at_k[comparison.k]) for row in rows]
    if chart := charts.stages_chart(comparison.measure(), scores):
        note = "In the order of training, with 95% intervals. The table above says which differences are real."
        yield Section("stages", "Stages of training", [chart], note)


def _training_sections(comparison: Comparison) -> Iterator[Section]:
    scores = {row.result.name: row.pass_at_k[comparison.k] for row in comparison.rows}
    curves = {
        training: [(step, name, scores[name]) for step, name in steps.items()]
        for training, steps in comparison.trainings.items()
    }
    if chart := charts.trainings_chart(comparison.measure(), list(curves.values())):
        note = "Step 0 is the starting model. The bars are 95% intervals; the table says which differences are real."
        legend = [(charts.colour(number), training) for number, training in enumerate(curves)]
        yield Section("stages", "Trainings", [chart], note, legend=legend)


def _settings(result: Result) -> Mapping[str, Any]:
    """The command's options only repeat the other settings."""
    return replace(result.run_record, options=None).to_json()


def setting_rows(settings: Sequence[Mapping[str, str]]) -> Iterator[tuple[str, Sequence[str], bool]]:
    """Yield (name, value for each model, whether the values differ). Hashes are only shown if they differ."""
    for name in dict.fromkeys(name for model_settings in settings for name in model_settings):
        values = [model_settings.get(name, "") for model_settings in settings]
        if len(set(values)) > 1:
            yield name, [excerpt(value, MAX_SETTING_CHARS, values) for value in values], True
            continue
        value = _HASH.sub("", values[0]) if name.endswith(("hash", "prompts")) else values[0]
        if value not in _UNSET_VALUES:
            yield name, [excerpt(value, MAX_SETTING_CHARS, ())] * len(values), False


def flat_settings(value: Mapping[str, Any], prefix: str = "") -> Iterator[tuple[str, str]]:
    """Settings as text, with names such as ``sampling.top_p``."""
    for key, inner in value.items():
        if isinstance(inner, dict) and inner:
            yield from flat_settings(inner, f"{prefix}{key}.")
        else:
            yield prefix + key, inner if isinstance(inner, str) else json.dumps(inner, ensure_ascii=False)
