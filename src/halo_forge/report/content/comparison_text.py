"""Describes a `Comparison` in sentences, and as columns of text for the terminal, Markdown and LaTeX.

The sentences say which result is better, by how much, and whether the difference is real. If that is uncertain, they
say how many problems would be needed to find out.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from halo_forge.comparison.lost_samples import lost_clause
from halo_forge.comparison.types import ALPHA, Comparison, Pair, Place, Row
from halo_forge.errors import pluralise
from halo_forge.report.content.absent_text import whole_headline
from halo_forge.report.content.agent_text import is_agent
from halo_forge.report.content.cells import UNKNOWN, Cell, Table, rate_cell, without_empty_columns
from halo_forge.report.content.cut_text import cut_clause, how_to_finish, measure_within_limit
from halo_forge.report.content.numbers import (
    format_bound,
    format_bounds,
    format_count,
    format_p,
    format_percent,
    format_points,
    format_seconds,
    format_significant,
    rounded_up,
)
from halo_forge.report.content.ranking_text import (
    LEADING,
    ranking_headline,
    shows_differences,
    shows_ranks,
    table_order,
)
from halo_forge.results.other_tools.trials import own_score
from halo_forge.results.schema import EndingCount
from halo_forge.results.tries import first_try
from halo_forge.types.episode import Ending

DISTINGUISHABLE, NOT_DISTINGUISHABLE = "Distinguishable.", "Not distinguishable."
OWN_SCORE = "Inspect's score"
_MAX_LISTED_PROBLEMS = 6
_Z_95 = 1.96  # half of a 95% interval, in standard errors


def verdict(pair: Pair) -> str | None:
    """A label that says whether two results differ significantly; ``None`` if the difference could not be tested."""
    if pair.distinguishable is None:
        return None
    return DISTINGUISHABLE if pair.distinguishable else NOT_DISTINGUISHABLE


def best_first(comparison: Comparison) -> list[Row]:
    """The results that could be tested, by descending pass@k. Equal ones keep their order."""
    tested = [row for row in comparison.rows if row.samples]
    return sorted(tested, key=lambda row: -_score(row, comparison.k))


def headline(comparison: Comparison) -> str:
    """The answer to "which one is best?", for readers who read nothing else."""
    return whole_headline(comparison, _verdict_headline(comparison))


def _verdict_headline(comparison: Comparison) -> str:
    if len(comparison.rows) == 1:
        return _single_headline(comparison, comparison.rows[0])
    if comparison.unfinished:
        return f"No verdict while a run is unfinished: {', '.join(comparison.unfinished)}."
    if comparison.to_judge_again:
        return other_judges_headline(comparison.to_judge_again)
    ranked = best_first(comparison)
    if len(ranked) < 2:
        return "No verdict: fewer than two of these results have counts for problems that they share."
    if len(ranked) > 2:
        return ranking_headline(comparison)
    if why_open := open_verdict(comparison):
        return f"No verdict: {why_open}"
    return _pair_headline(comparison, *ranked)


def other_judges_headline(names: Sequence[str]) -> str:
    return f"No verdict while results come from another revision of the judge: {', '.join(names)}."


def sentence(pair: Pair, pair_count: int) -> str:
    """The result of one pair as a line of text. The p-values are corrected for `pair_count` pairs."""
    start = f"{pair.a} - {pair.b}: "
    if pair.why_not is not None or pair.difference is None or pair.p_holm is None:
        return f"{start}no verdict: {pair.why_not}."
    interval = f"no interval (a single {_observation(pair)})"
    if pair.low is not None and pair.high is not None:
        interval = f"95% CI [{format_bound(pair.low)}, {format_bound(pair.high)}]"
    corrected = f" (Holm, {pair_count} pairs)" if pair_count > 1 else ""
    if pair.look_alpha is not None:
        corrected += ", both allowing for the interim analyses of benchmark decide"
    p = format_p(pair.p_holm)
    p_text = f"paired p {p}" if p.startswith("<") else f"paired p = {p}"
    numbers = f"{format_points(pair.difference)} pts, {interval}, {p_text}{corrected}"
    return f"{start}{numbers}. {verdict(pair)} {_consequence(pair, pair.difference)}"


def against_baseline(comparison: Comparison) -> list[tuple[Pair, str]]:
    """Each pair of a result and the baseline, with a sentence that describes their difference; none in a ranking."""
    if not shows_differences(comparison):
        return []
    tested_pairs = comparison.testable_pairs
    pairs = () if comparison.unfinished else comparison.pairs  # the headline says why there is nothing to describe
    return [(pair, sentence(pair, tested_pairs)) for pair in pairs if pair.b == comparison.baseline]


def conclusions(comparison: Comparison) -> Iterator[str]:
    """What follows from the table's differences, without their numbers. Results with the same conclusion share a line.

    The headline has said already if the problems are too few.
    """
    names_by_conclusion: dict[str, list[str]] = {}
    for pair, _ in against_baseline(comparison):
        if pair.why_not is not None or pair.difference is None:
            conclusion = f"no verdict: {pair.why_not}."
        elif pair.distinguishable:
            conclusion = f"{pair.direction}."
        elif pair.depends_on_cut:
            conclusion = "it depends on the answers that were cut."
        elif pair.depends_on_lost:
            conclusion = f"it depends on {_lost_in(comparison, pair)}."
        elif not _too_few_problems(pair):
            conclusion = "not distinguishable."
        else:
            continue
        names_by_conclusion.setdefault(conclusion, []).append(pair.a)

    for conclusion, names in names_by_conclusion.items():
        yield f"{', '.join(names)} against {comparison.baseline}: {conclusion}"


def rerun_sentence(pair: Pair) -> str:
    """Text that says how far the difference between two results would move with new samples of the same problems."""
    text = "The interval is for new problems of this kind."
    if pair.rerun_se is None:
        return text
    points = 100 * _Z_95 * pair.rerun_se
    return f"{text} With the same problems and new samples, the difference would move by ±{points:.1f} pts (95%)."


def per_problem_lines(pair: Pair, *, is_brief: bool = False) -> Iterator[str]:
    """Lines that say on how many problems each of two results does better, and which only one of them solved."""
    if pair.problems is None:
        return
    are_all_listed = (pair.better, pair.worse) == (len(pair.gained), len(pair.lost))  # as with one sample each
    if not (is_brief and are_all_listed):
        yield (
            f"{pluralise(pair.problems, 'problem')}: {pair.a} passes more often on {pair.better}, "
            f"less often on {pair.worse}, equally often on {pair.equal}"
        )
    for who, other, changes in ((pair.a, pair.b, pair.gained), (pair.b, pair.a, pair.lost)):
        if changes:
            listed = []
            for change in changes[:_MAX_LISTED_PROBLEMS]:
                counts = (change.a_passed, change.a_samples), (change.b_passed, change.b_samples)
                passed, samples = max(counts)  # those of the result that solved it
                listed.append(f"{change.problem} {passed}/{samples}")
            if len(changes) > _MAX_LISTED_PROBLEMS:
                listed.append(f"and {len(changes) - _MAX_LISTED_PROBLEMS} more")
            yield f"solved by {who}, never by {other}: {len(changes)} ({', '.join(listed)})"


def open_verdict(comparison: Comparison) -> str | None:
    """Why there is no best result and what to do, if that depends on cut answers."""
    best, *others = best_first(comparison) or comparison.rows
    open_pairs = {frozenset((pair.a, pair.b)) for pair in comparison.pairs if pair.depends_on_cut}
    rivals = [row.result for row in others if frozenset((best.result.name, row.result.name)) in open_pairs]
    results = [best.result, *rivals]
    return f"{cut_clause(results)}, which could reverse the comparison. {how_to_finish(results)}" if rivals else None


def _single_headline(comparison: Comparison, row: Row) -> str:
    own = "" if (value := own_score(row.result)) is None else f"{value:.1%} in Inspect, with partial credit, and "
    score = f"{row.result.name}: {own}{format_percent(row.pass_at_k[comparison.k])} at {comparison.measure()}"
    problems = "" if row.total is None else f" on {pluralise(row.total, 'problem')}"
    return f"{score}{problems}{' so far; the run is unfinished' if comparison.unfinished else ''}."


def _pair_headline(comparison: Comparison, best: Row, other: Row) -> str:
    pair = _pair_of(comparison, best, other)
    gap = abs(0.0 if pair.difference is None else pair.difference)
    if pair.distinguishable:
        by = f"{format_points(gap)} pts at {measure_within_limit(comparison)}"
        return f"{best.result.name} is better than {other.result.name}: {by}."
    if gap == 0 and pair.depends_on_lost:
        return f"The data cannot tell which is better, {_why_undecided(comparison, pair)}."
    if gap == 0:
        return f"The data cannot tell which is better: they scored the same at {measure_within_limit(comparison)}."
    return (
        f"The data cannot tell which is better: {best.result.name} came out {format_points(gap)} pts above "
        f"{other.result.name} at {measure_within_limit(comparison)}, {_why_undecided(comparison, pair, 'but')}."
    )


def _lost_in(comparison: Comparison, pair: Pair) -> str:
    return lost_clause([row.result for row in comparison.rows], (pair.a, pair.b))


def _why_undecided(comparison: Comparison, pair: Pair, conjunction: str = "because") -> str:
    """The end of a headline: why a gap is not shown to be real."""
    if pair.depends_on_lost:
        return f"{conjunction} the verdict depends on {_lost_in(comparison, pair)}"
    if too_few := _too_few_problems(pair):
        return f"{conjunction} {too_few}"
    return f"{conjunction} on {pluralise(pair.problems or 0, 'problem')} chance alone can cause that"


def _too_few_problems(pair: Pair) -> str | None:
    """A clause that says so, if a pair has too few problems for a verdict even if all of them differed."""
    count, unit = pair.groups or pair.problems or 0, _observation(pair)
    if count >= (pair.fewest_differing or 0):
        return None
    return f"{pluralise(count, f'{unit} is', f'{unit}s are')} too few: a verdict needs at least {pair.fewest_differing}"


def _score(row: Row, k: int) -> float:
    value = row.pass_at_k[k].value_or_lowest
    return -1.0 if value is None else round(value, 12)  # an unknown score ranks last


def _pair_of(comparison: Comparison, one: Row, other: Row) -> Pair:
    names = {one.result.name, other.result.name}
    return next(pair for pair in comparison.pairs if {pair.a, pair.b} == names)


def _consequence(pair: Pair, difference: float) -> str:
    """What follows from a pair's test: which result is better, or why that can't be said."""
    if pair.distinguishable:
        return f"{pair.a if difference > 0 else pair.b} is better."
    if pair.depends_on_cut:
        return "The interval allows for the answers that were cut, and the p-value does not."
    if pair.depends_on_lost:
        return "The interval allows for what was lost, and the p-value does not."
    if pair.look_alpha is not None:  # `benchmark decide` stopped one of the runs
        return "Sampling was stopped by a rule, so this says little about a whole run."
    if pair.problems == 1:
        return "One problem says nothing about others."
    if too_few := _too_few_problems(pair):
        return f"{too_few}."
    if pair.differing == 0:
        return f"Every {_observation(pair)} scores the same with both."
    if pair.p_holm is not None and pair.p_holm <= ALPHA:
        return "The p-value is small, but a verdict also needs an interval that excludes 0."
    if pair.problems_needed is None or abs(difference) < 5e-4:  # it is shown as 0.0 pts
        return f"{_detectable_gaps(pair)}."
    needed = rounded_up(pair.problems_needed)
    return f"{_detectable_gaps(pair)}; a true gap of {100 * abs(difference):.1f} would need about {needed} problems."


def what_is_missing(pair: Pair) -> str | None:
    """Why a pair has no verdict, or what one would need; ``None`` if the headline says all."""
    if pair.why_not is not None or pair.difference is None:
        return sentence(pair, 1)
    is_in_headline = pair.distinguishable or pair.differing == 0 or _too_few_problems(pair)
    return None if is_in_headline else _consequence(pair, pair.difference)


def _observation(pair: Pair) -> str:
    return "group" if pair.groups is not None and pair.groups != pair.problems else "problem"


def _detectable_gaps(pair: Pair) -> str:
    if pair.smallest_gap is not None:
        return f"This run reliably detects gaps of {100 * pair.smallest_gap:.1f} pts or more"
    problems, differing, fewest = pair.problems or 0, pair.differing or 0, pair.fewest_differing or 0
    if differing < fewest:
        unit = _observation(pair)
        return f"Only {pluralise(differing, f'{unit} differs', f'{unit}s differ')}, and a verdict needs {fewest}"
    return f"{problems} problems are too few to detect any gap reliably"


def comparison_table(comparison: Comparison) -> Table:
    """A row for each result, without empty columns. A gate or a ranking has no columns of differences."""
    has_totals_only = any(row.samples is None for row in comparison.rows)
    p_title = "p (Holm)" if len(comparison.pairs) > 1 else "p"
    has_agent = any(is_agent(row.result) for row in comparison.rows)
    is_ranking = shows_ranks(comparison)
    has_differences = comparison.gate is None and shows_differences(comparison)
    rows = {row.result.name: row for row in comparison.rows}
    table = []
    for row in map(rows.__getitem__, table_order(comparison)):
        cells = {"model": Cell(row.result.name), OWN_SCORE: own_score_cell(row)}
        cells[comparison.measure()] = pass_at_k_cell(row, comparison.k)
        if is_ranking:
            cells["rank"] = rank_cell(comparison.ranking.get(row.result.name))
        if has_totals_only:
            cells["first sample passes"] = rate_cell(row.pass_rate)
        if has_differences and any(pair.p_holm is not None for pair in comparison.pairs):
            cells["difference"], cells[p_title] = _difference_and_p(comparison, row.result.name)
        cells |= {comparison.measure(k): pass_at_k_cell(row, k) for k in comparison.ks[1:]}
        cells |= {name: rate_cell(estimate) for name, estimate in row.metrics.items()}
        cells["official rate"] = _official_rate_cell(row)
        # An agent's compile rate mostly counts empty patches.
        cells["compile rate"] = Cell(UNKNOWN) if is_agent(row.result) else rate_cell(row.compile_rate)
        tokens = row.result.tokens
        if has_agent:  # an agent reads far more than it writes
            cells |= {"tokens in": _tokens_cell(row, tokens.prompt), "tokens out": _tokens_cell(row, tokens.completion)}
        else:
            cells["tokens"] = _tokens_cell(row, tokens.completion)
        cells["time"] = _time_cell(row)
        cells["energy"] = energy_cell(row.result.energy_wh)
        table.append(cells)
    # Keep columns whose cells explain why the value is unknown, such as too few samples for a requested k.
    explained = {title for cells in table for title, cell in cells.items() if cell.below}
    return without_empty_columns(table, keep={comparison.measure(), *explained})


def _difference_and_p(comparison: Comparison, name: str) -> tuple[Cell, Cell]:
    """The cells that compare a result with the baseline. Only a significant difference is coloured."""
    pair = comparison.against_baseline(name)
    if pair is None:
        return Cell("baseline", number=0), Cell("")
    if pair.difference is None or pair.p_holm is None:
        return Cell(UNKNOWN), Cell(UNKNOWN)
    bounds = "" if pair.low is None or pair.high is None else format_bounds(pair.low, pair.high)
    tone = str(pair.direction) if pair.distinguishable else ""
    difference = Cell(f"{format_points(pair.difference)} pts", bounds, tone, pair.difference)
    return difference, Cell(format_p(pair.p_holm), number=pair.p_holm)


def endings_table(comparison: Comparison) -> Table:
    """A row for each agent, with a column for each way in which episodes ended; empty without agents."""
    agents = {row.result.name: row.result.agent for row in comparison.rows if row.result.agent is not None}
    endings = [ending.value for ending in Ending if any(ending in agent.endings for agent in agents.values())]
    table = []
    for name, agent in agents.items():
        counts = {ending: agent.endings.get(ending, EndingCount()) for ending in endings}
        cells = {
            ending: Cell(str(count.episodes), f"{count.passed} passed" if count.episodes else "")
            for ending, count in counts.items()
        }
        table.append({"endings": Cell(name), **cells})
    return table


def own_score_cell(row: Row) -> Cell:
    """The score with partial credit that Inspect has reported."""
    value = own_score(row.result)
    return Cell(UNKNOWN if value is None else f"{value:.1%}", number=value)


def _official_rate_cell(row: Row) -> Cell:
    official = row.result.swe_bench
    if official is None or official.official_rate is None:
        return Cell(UNKNOWN)
    return Cell(f"{official.official_rate:.1%}", f"{official.resolved} of {official.asked}")


def pass_at_k_cell(row: Row, k: int) -> Cell:
    """pass@k with its interval, or why it is unknown."""
    if row.result.is_partial:
        return Cell(format_percent(row.pass_at_k[k]), "unfinished", rate=row.pass_at_k[k])
    if row.pass_at_k[k].value_or_lowest is None and row.samples:
        return Cell(UNKNOWN, f"needs {pluralise(k, 'sample')} a problem")
    return rate_cell(row.pass_at_k[k])


def rank_cell(place: Place | None) -> Cell:
    if place is None:
        return Cell(UNKNOWN)
    if place.may_be_best:
        return Cell(str(place.rank), LEADING, "leading", place.rank)
    return Cell(str(place.rank), number=place.rank)


def energy_cell(energy_wh: float | None) -> Cell:
    """A table cell for an amount of energy: ``1.23 Wh``, or ``n/a``."""
    return Cell(UNKNOWN if energy_wh is None else f"{format_significant(energy_wh)} Wh", number=energy_wh)


def _tokens_cell(row: Row, tokens: int | None) -> Cell:
    if tokens is None:
        return Cell(UNKNOWN)
    samples = first_try(row.result).generated_samples
    unit = "an episode" if is_agent(row.result) else "a sample"
    return Cell(format_count(tokens), f"{tokens / samples:,.0f} {unit}" if samples else "", number=tokens)


def _time_cell(row: Row) -> Cell:
    """Generation time, or judging time if the samples were not generated by the run."""
    generation, verification = row.result.timing.generation_time, row.result.timing.verification_time
    if generation is not None:
        return Cell(format_seconds(generation), "generating", number=generation)
    return Cell(UNKNOWN) if verification is None else Cell(format_seconds(verification), "judging", number=verification)
