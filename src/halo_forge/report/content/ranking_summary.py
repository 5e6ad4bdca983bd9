"""What follows the headline of a ranking in every format: the practical choice, a line per model, and warnings."""

from __future__ import annotations

import math
from collections.abc import Container, Iterator
from dataclasses import dataclass, field, replace

from halo_forge.comparison import Comparison, Leaderboard
from halo_forge.comparison.lost_samples import lost_clause, lost_counts
from halo_forge.errors import first_few, pluralise
from halo_forge.report.content.absent_text import model_count
from halo_forge.report.content.caveat_text import (
    SMALL_SHARE,
    CaveatLine,
    doubtful_share,
    ending_of,
    named_caveat_lines,
)
from halo_forge.report.content.cells import UNKNOWN, Cell
from halo_forge.report.content.comparison_text import OWN_SCORE, comparison_table
from halo_forge.report.content.effort_text import effort_sentences
from halo_forge.report.content.leaderboard_text import compile_cells, open_verdicts, score_tables
from halo_forge.report.content.ranking_text import (
    all_score_zero,
    group_of,
    has_stages,
    is_in_rank_order,
    leaders,
    shows_differences,
    shows_ranks,
)
from halo_forge.report.content.resource_text import amount_cell, differs_clearly, format_amount, main_trade_offs
from halo_forge.types.caveat_kinds import Severity

_MAX_NAMED = 3
HOW_TESTED = (
    "A model is behind if another one beats it in a paired test on the same problems, however lost samples and cut "
    "answers would have ended. The truly best model stays among the leaders with a probability of at least 95%. "
    "The test is sharper than the intervals, so a model can be behind although its interval overlaps a leader's."
)


@dataclass(frozen=True, slots=True)
class ScoreLine:
    """One line of the table of scores.

    Attributes:
        group: the heading above it; empty if the lines have no groups.
        before, details, costs: further cells by the title of their column. `before` precedes the score.
    """

    name: str
    score: Cell
    is_leading: bool = True
    rank: int | None = None
    group: str = ""
    before: dict[str, Cell] = field(default_factory=dict)
    details: dict[str, Cell] = field(default_factory=dict)
    costs: dict[str, Cell] = field(default_factory=dict)


def score_lines(compared: Comparison | Leaderboard) -> list[ScoreLine]:
    """A line for each model, with the main columns of the full table."""
    if isinstance(compared, Leaderboard):
        table = score_tables(compared)[0]
        titles = [title for title in table[0] if title not in (compared.measure(), "rank")]
        score_title = "mean" if len(compared.benchmarks) > 1 else titles[0]
    else:
        table, score_title = comparison_table(compared), compared.measure()
        titles = [*map(compared.measure, compared.ks), *compared.rows[0].metrics, "official rate"]
        titles += ["difference", "p (Holm)"] if len(table) > 2 else []  # for two, the headline has them

    has_groups, trade_offs = is_in_rank_order(compared), main_trade_offs(compared)
    lines = []
    for cells in table:
        name = next(iter(cells.values())).value
        place = compared.ranking.get(name)
        details = {title: cells[title] for title in titles if title in cells and title != score_title}
        details |= compile_cells(compared, name)
        if shows_ranks(compared) and not has_groups:
            details["standing"] = Cell(group_of(compared, name))
        lines.append(
            ScoreLine(
                name,
                cells.get(score_title, Cell(UNKNOWN)),
                is_leading=place is not None and place.may_be_best,
                rank=place.rank if place and has_groups else None,
                group=group_of(compared, name).capitalize() if has_groups else "",
                before={OWN_SCORE: cells[OWN_SCORE]} if OWN_SCORE in cells else {},
                details={
                    title: cell if cell.value == UNKNOWN else replace(cell, below="") for title, cell in details.items()
                },
                costs={item.resource.title: amount_cell(item, name) for item in trade_offs},
            )
        )
    return lines


def practical_lines(compared: Comparison | Leaderboard) -> list[str]:
    """What follows the headline: the tests of the agents' effort, and the `practical_choice` unless they settle it."""
    tests = list(effort_sentences(compared))
    choice = "" if tests and len(compared.models) == 2 else practical_choice(compared)
    return [*filter(None, [choice]), *tests]


def practical_choice(compared: Comparison | Leaderboard) -> str:
    """A sentence that names the cheapest and the fastest leader; empty if there is no such choice.

    The stages of one training have the same size, so their speeds differ only by chance or by their answers' lengths.
    """
    if compared.gate is not None:
        return ""
    if all_score_zero(compared):
        return _too_hard(compared)

    names = [] if has_stages(compared) else leaders(compared)
    clauses = []
    for trade_off in main_trade_offs(compared):
        resource = trade_off.resource
        points = {name: trade_off.points[name] for name in names if name in trade_off.points}
        if len(points) < 2 or not differs_clearly(replace(trade_off, points=points)):
            continue
        best = (max if resource.more_is_better else min)(points.values(), key=lambda point: point.amount)
        among = "" if len(points) == len(names) else f" of the {len(points)} measured"
        amount = format_amount(resource, best.amount) + resource.per
        clauses.append(f"the {resource.superlative}{among} is {best.name} ({amount})")
    return f"Of these {len(names)}, {', and '.join(clauses)}." if clauses else ""


def _too_hard(compared: Comparison | Leaderboard) -> str:
    """What to do if no model has solved a problem."""
    sets = [(result.run_record.problems.name or "").lower() for result in compared.named_results.values()]
    advice = "try an easier set, such as humaneval"
    if any(name.startswith("composed") for name in sets):  # the easiest set that we have
        advice = "read some answers, because even very small models solve a part of composed"
    elif any(name.startswith(("humaneval", "mbpp")) for name in sets):
        advice = "try an easier set, such as composed"
    return f"No model has solved a problem, so the scores can't rank them; {advice}."


def scope(compared: Comparison | Leaderboard) -> str:
    """What was ranked, such as ``8 models · humaneval, mbpp · 140 problems``."""
    if isinstance(compared, Leaderboard):
        sets = [name for name in compared.benchmarks if name not in compared.unranked_benchmarks]
    else:
        sets = [compared.benchmark_name or ""]
    problems = pluralise(count, "problem") if (count := _problem_count(compared)) else ""
    return " · ".join(filter(None, (pluralise(model_count(compared), "model"), ", ".join(sets), problems)))


def compared_lines(
    compared: Comparison | Leaderboard, *, has_endings: bool = False, without: Container[object] = ()
) -> list[CaveatLine]:
    """The caveat lines of compared results. With `has_endings`, omit those that the table of episode endings shows.

    `without` has caveats that are shown elsewhere.
    In a ranking, a caveat is only a note unless it could change the answer.
    """
    caveats = [(name, caveat) for name, caveat in compared.named_caveats if not (has_endings and ending_of(caveat))]
    caveats = [(name, caveat) for name, caveat in caveats if caveat not in without]
    results = compared.named_results
    if not compared.ranking or compared.gate is not None:
        return named_caveat_lines(caveats, results)

    decisive = (
        {id(result) for result in results.values()} if shows_differences(compared) else _decisive_results(compared)
    )
    serious = named_caveat_lines((item for item in caveats if id(results[item[0]]) in decisive), results)
    harmless = named_caveat_lines((item for item in caveats if id(results[item[0]]) not in decisive), results)
    notes = (line._replace(severity=Severity.NOTE) for line in harmless)
    return list(dict.fromkeys([*_open_questions(compared), *serious, *notes]))


def _decisive_results(compared: Comparison | Leaderboard) -> set[int]:
    """The identities of the results whose caveats could change the first place or a model's group."""
    from halo_forge.comparison.ranking import sensitive_models  # imports numpy, which most commands do without

    parts = compared.parts
    rows = [row for part in parts for row in part.rows]
    shares = dict.fromkeys(compared.models, 0.0)
    for row in rows:
        shares[row.result.name] += doubtful_share(row.caveats, row.result) / len(parts)

    doubts = {name: shares[name] for name in compared.ranking if shares[name] >= SMALL_SHARE}
    models = sensitive_models(parts, compared.ranking, doubts)
    return {id(row.result) for row in rows if row.result.name in models}


def _open_questions(compared: Comparison | Leaderboard) -> Iterator[CaveatLine]:
    """What keeps a ranking from having one winner, besides chance."""
    from halo_forge.comparison.selection import level  # imports numpy

    if unranked := [name for name in compared.models if name not in compared.ranking]:
        why = "a rank needs each problem's counts on every ranked benchmark"
        yield CaveatLine(Severity.WARNING, f"{first_few(unranked, _MAX_NAMED)}: not ranked, because {why}.")

    names = leaders(compared)
    if len(names) == 1 or (isinstance(compared, Comparison) and len(compared.ranking) == 2):  # a pair's headline has it
        return
    if shows_ranks(compared):
        yield from (CaveatLine(Severity.WARNING, why) for why in open_verdicts(compared).values())
    for part in compared.parts:
        results = [row.result for row in part.rows]
        if any(result.name in names and lost_counts(result) for result in results):
            yield CaveatLine(Severity.NOTE, f"the ranking allows for {lost_clause(results, names)}.")

    needed = math.ceil(-math.log2(level(len(compared.ranking))))  # each won problem halves the p-value
    if (count := _problem_count(compared)) < needed:
        too_few = f"{pluralise(count, 'problem is', 'problems are')} too few: a verdict needs at least {needed}."
        yield CaveatLine(Severity.WARNING, too_few)


def _problem_count(compared: Comparison | Leaderboard) -> int:
    return sum(max((row.total or 0 for row in part.rows if row.samples), default=0) for part in compared.parts)
