"""The cards below the samples: outcomes, tries, endings, categories, pass@k and costs.

For one result, they are its `content.sections`, with links and charts. Several results get tables that compare them.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from halo_forge.comparison import Comparison, Leaderboard
from halo_forge.comparison.checks import common_problems
from halo_forge.comparison.types import Category, Row
from halo_forge.errors import pluralise
from halo_forge.report.content.cells import Cell, rate_cell
from halo_forge.report.content.chart_data import as_listed, curves, outcome_bars, results_by_model
from halo_forge.report.content.comparison_text import OWN_SCORE
from halo_forge.report.content.numbers import NO_ESTIMATE, format_interval, format_percent
from halo_forge.report.content.ranking_text import table_order
from halo_forge.report.content.sections import sections_of
from halo_forge.report.content.sections.base import ResultSection
from halo_forge.report.content.sections.episodes import Episodes, endings_section, failure_section
from halo_forge.report.content.sections.provenance import provenance_section
from halo_forge.report.content.sections.rates import (
    COMPILE_RATE,
    INTERVAL,
    Rates,
    compile_rate,
    tries_section,
    what_passes,
)
from halo_forge.report.html import charts
from halo_forge.report.html.effort import effort_section, hardware_section, resource_section
from halo_forge.report.html.episodes import review_section
from halo_forge.report.html.parts import MAX_COLUMNS, Section, Table, filter_link, transposed
from halo_forge.results.other_tools.trials import own_score
from halo_forge.results.reading.companion_files import ResultEvidence
from halo_forge.results.summary import category_members
from halo_forge.results.tries import first_try
from halo_forge.types import Outcome

_MAX_TABLE_KS = 12  # maximum number of k values in the table of a curve
_ORDER = (
    *("outcomes", "causes", "tries", "episodes", "facts", "near-misses", "categories", "compiled", "curves"),
    *("resources", "effort", "hardware"),
)


def analyses(compared: Comparison | Leaderboard, evidences: Sequence[ResultEvidence]) -> list[Section]:
    """The cards of a page, in their order. `evidences` has one entry per model."""
    listed = as_listed(compared)
    drawn = [_outcome_section(compared, evidences), resource_section(compared)]
    if isinstance(listed, Comparison):
        rows = listed.rows
        drawn += [review_section([row.result for row in rows]), _pass_at_k_section(listed)]
        drawn += [effort_section(rows, evidences), hardware_section(rows)]
        if len(rows) > 1:
            drawn += _category_sections(listed, [name for name in table_order(compared) if name in listed.models])

    cards = {card.id: card for card in drawn if card}
    for section in filter(None, _shared_sections(listed, evidences)):
        cards[section.id] = _laid_out(section, cards.get(section.id), compared.models)
    return [cards[name] for name in dict.fromkeys([*_ORDER, *cards]) if name in cards]


def rates_of(row: Row) -> Rates:
    """The rates for the page of one result, which has the values of k that the command asked for."""
    own = {} if (score := own_score(row.result)) is None else {OWN_SCORE: replace(NO_ESTIMATE, value=score)}
    has_score = any(rate.value_or_lowest is not None for rate in row.pass_at_k.values())
    return Rates(row.pass_at_k, {**own, **row.metrics}, row.compile_rate, has_own_ks=not has_score)


def _shared_sections(
    listed: Comparison | Leaderboard, evidences: Sequence[ResultEvidence]
) -> Iterable[ResultSection | None]:
    episodes = dict(zip(listed.models, map(_episodes, evidences), strict=True))
    if isinstance(listed, Leaderboard):
        return [failure_section(episodes, is_detailed=True)]

    row, *others = rows = listed.rows
    if not others:
        sections = sections_of(row.result, rates_of(row), episodes[row.result.name], is_detailed=True)
        return [*sections.attempts, *sections.breakdowns, *sections.costs, provenance_section(row.result)]
    return [
        tries_section([first_try(row.result) for row in rows]),
        endings_section([row.result for row in rows], [caveat for row in rows for caveat in row.caveats]),
        failure_section(episodes, is_detailed=True),
    ]


def _episodes(evidence: ResultEvidence) -> Episodes:
    return ((answer.outline, answer.verdict) for answer in evidence.answers if answer.outline is not None)


def _laid_out(section: ResultSection, drawn: Section | None, models: Sequence[str]) -> Section:
    """A section as a card. If the page has `drawn` charts for it, its table is folded below them."""
    table = [_row(cells, models) for cells in section.table]
    if drawn is not None:
        return replace(drawn, table=table or drawn.table, lines=section.lines)
    is_narrow = all(len(row) <= 3 for row in section.table)
    return Section(section.id, section.title, table=table, lines=section.lines, open_table=True, is_narrow=is_narrow)


def _row(cells: dict[str, Cell], models: Sequence[str]) -> dict[str, str | Cell]:
    """A row with links to its samples. Its first rate gets a bar, in the colour of the result that the row names."""
    rate = next((cell.rate for cell in cells.values() if cell.rate), NO_ESTIMATE)
    bar = charts.interval_bar(rate, models.index(cells["result"].value) if "result" in cells else 0)
    return {**{title: _linked(cell) for title, cell in cells.items()}, "": bar}  # the page drops an empty column


def _linked(cell: Cell) -> Cell:
    if cell.filters is None:
        return cell
    is_key = cell.value in (cell.filters.get("outcome"), cell.filters.get("ending"))  # the filters show these as words
    return replace(cell, value=filter_link(cell.value.replace("_", " ") if is_key else cell.value, **cell.filters))


def _outcome_section(compared: Comparison | Leaderboard, evidences: Sequence[ResultEvidence]) -> Section | None:
    """The section with a bar of outcomes for each result; ``None`` if no outcomes are known."""
    results = results_by_model(as_listed(compared))
    counted = outcome_bars(results, evidences)
    bars = {name: counted[name] for name in table_order(compared) if name in counted}
    if not bars:
        return None

    present = {o: o.value.replace("_", " ") for o in Outcome if any(o in counts for counts in bars.values())}
    table: list[dict[str, str | Cell]] = []
    for name, counts in bars.items():
        cells = {title: Cell(f"{counts[o]:,}", f"{counts[o] / counts.total():.1%}") for o, title in present.items()}
        table.append({"": name, **cells})
    has_tries = any(count.tries for result in results for count in (first_try(result).problems or {}).values())
    return Section(
        "outcomes",
        "Outcomes",
        [charts.outcome_chart(bars, is_comparison=len(results) > 1)],
        "How the first tries were judged." if has_tries else "How the samples were judged.",
        transposed(table),
        legend=[(f"o-{outcome.value}", filter_link(name, outcome=outcome)) for outcome, name in present.items()],
    )


def _pass_at_k_section(comparison: Comparison) -> Section | None:
    lines = [curve for curve in curves(comparison) if curve.points]
    ks = sorted({k for curve in lines for k in curve.points})
    if len(ks) < 2:  # a single pass@k is already shown at the top of the page
        return None
    if len(ks) > _MAX_TABLE_KS:  # pick evenly spaced ones
        ks = sorted({ks[round(i * (len(ks) - 1) / (_MAX_TABLE_KS - 1))] for i in range(_MAX_TABLE_KS)})

    table: Table = [
        {"": curve.name, **{f"pass@{k}": rate_cell(curve.points.get(k, NO_ESTIMATE)) for k in ks}} for curve in lines
    ]
    passes = what_passes([row.result for row in comparison.rows])
    note = f"The chance that at least one of k samples {passes}, with 95% intervals for new problems of this kind."
    if len(ks) < charts.MIN_POINTS:
        return Section("curves", "pass@k", note=note, table=transposed(table), open_table=True)
    return Section("curves", "pass@k", [charts.pass_at_k_chart(lines)], note, transposed(table), has_model_colours=True)


def _category_sections(comparison: Comparison, order: Sequence[str]) -> Iterator[Section]:
    """The score of several results by category. If only some problems have tests, the compile rate follows."""
    if not comparison.categories:
        return
    results = [first_try(row.result) for row in comparison.rows]
    judged_by = {result.judged_by for result in results}

    def section(name: str, title: str, measure: str, categories: Sequence[Category]) -> Section:
        table = [row for category in categories for row in _category_rows(category, measure, comparison.models, order)]
        note = f"{measure} by category. Differences between categories are shown, not tested."
        return Section(name, title, note=note, table=table, open_table=True)

    is_compile_rate = judged_by == {"compile"} and comparison.k == comparison.tries == 1
    measure = COMPILE_RATE if is_compile_rate else comparison.measure()
    yield section("categories", "Categories", measure, comparison.categories)
    if "mixed" in judged_by:
        compiled = [
            Category(category, len(names), {result.name: compile_rate(result, names) for result in results})
            for category, names in category_members(results, common_problems(results)).items()
        ]
        yield section("compiled", "Compile rates", COMPILE_RATE, compiled)


def _category_rows(
    category: Category, measure: str, models: Sequence[str], order: Sequence[str]
) -> Iterator[dict[str, str | Cell]]:
    """One row with a column for each result, or a row for each result if they are many."""
    title = Cell(filter_link(category.name, category=category.name), pluralise(category.problems, "problem"))
    if len(models) <= MAX_COLUMNS:
        yield {"": title, **{name: rate_cell(category.pass_at_k.get(name, NO_ESTIMATE)) for name in order}}
        return
    for position, name in enumerate(name for name in order if name in category.pass_at_k):
        rate = category.pass_at_k[name]
        yield {
            "category": "" if position else title,
            "result": name,
            measure: format_percent(rate),
            INTERVAL: format_interval(rate),
            "": charts.interval_bar(rate, models.index(name)),
        }
