"""Builds a `Comparison` from results. It checks nothing: `halo_forge.comparison.compare` does."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import combinations
from typing import TypeVar

from halo_forge._util.text import natural_order
from halo_forge.comparison.checks import common_problems, remarks
from halo_forge.comparison.gate import Candidate, Gate, GateOutcome, Rule
from halo_forge.comparison.power import differing, fewest_differing, power
from halo_forge.comparison.statistics import (
    ClusteredMean,
    Difference,
    by_group,
    clustered_mean,
    difference,
    holm,
    widened,
)
from halo_forge.comparison.types import Category, Change, Comparison, Direction, Pair, Row, measure_name
from halo_forge.errors import quote_path
from halo_forge.metrics import Groups, Metric, mean_pass_at_k, mean_rate, pass_at_k, rerun_standard_error
from halo_forge.results.caveats import caveats_of
from halo_forge.results.revisions import other_revision
from halo_forge.results.schema import ProblemCount, Result
from halo_forge.results.tries import AfterTries, counts_after, first_try
from halo_forge.types import UNCATEGORIZED, Estimate

_Key = TypeVar("_Key")

_LEVEL = 0.05


def build_comparison(
    results: Sequence[Result],
    baseline: str,
    ks: Sequence[int],
    metrics: Sequence[Metric] = (),
    forced: Sequence[str] = (),
) -> Comparison:
    """Compare two or more results with unique names, on the problems that all of them have.

    Args:
        baseline: name of one of the results.
        ks: values of k for pass@k. Tests and categories use the first.
        forced: overridden reasons against the comparison, see `halo_forge.comparison.checks.obstacles`.

    Raises:
        ValueError: a result with counts has fewer samples of a problem than the first k.
    """
    names = common_problems(results)
    tries = min(result.most_tries for result in results)
    rows = tuple(_row(result, names, ks, metrics) for result in results)
    rows = tuple(_with_other_revision(row, results) for row in rows)
    if tries != 1:
        rows = tuple(_with_other_try(row, names, tries) for row in rows)
    categories = _categories(results, names, ks[0])
    if any(result.unfinished is not None for result in results):
        # The problems that are judged first are no random choice, which an interval assumes.
        rows = tuple(map(_without_intervals, rows))
        categories = tuple(replace(one, pass_at_k=_only_values(one.pass_at_k)) for one in categories)
    return Comparison(
        ks=tuple(ks),
        baseline=baseline,
        rows=rows,
        pairs=_pairs(results, baseline, names, ks[0]),
        categories=categories,
        remarks=tuple(remarks(results)),
        forced=tuple(forced),
        tries=tries if isinstance(results[0], AfterTries) else 1,
    )


def with_gate(comparison: Comparison, rule: Rule, tests: int = 1) -> Comparison:
    """Apply the gate `rule` to a comparison. The 5% level is split among all models and `tests` comparisons.

    The gate has intervals of its own. Those of the pairs stay, so that they are the same with and without a gate.
    """
    results = {row.result.name: row.result for row in comparison.rows}
    names = common_problems(list(results.values()))
    pairs = [pair for pair in comparison.pairs if pair.b == comparison.baseline]
    candidates = []
    for pair in pairs:
        a, b = results[pair.a].problems, results[pair.b].problems
        if a is None or b is None or pair.why_not is not None:
            candidates.append(Candidate(pair.a, GateOutcome.UNDECIDED, why_not=pair.why_not))
            continue
        gaps = _observations(results[pair.a], results[pair.b], names, comparison.k)
        samples = min(min(a[name].n, b[name].n) for name in names)
        candidates.append(_candidate(pair, gaps, samples, rule, _LEVEL / len(pairs) / tests))
    return replace(comparison, gate=Gate(rule, tuple(candidates)))


def _candidate(pair: Pair, gaps: Sequence[float], samples: int, rule: Rule, alpha: float) -> Candidate:
    from halo_forge.comparison import margin  # imports numpy, which most commands do without

    is_sign_shown = pair.p_value is not None and pair.p_value <= alpha
    if pair.look_alpha is not None:  # the p-value is already corrected for the interim analyses
        alpha *= pair.look_alpha / _LEVEL
    low, high = margin.margin_interval(gaps, alpha)
    if pair.difference is not None:  # groups of different sizes give the observations another mean
        low, high = min(low, pair.difference), max(high, pair.difference)
    # The paired test decides the sign of the difference, so that the gate never contradicts that test.
    if pair.direction is Direction.NOT_DISTINGUISHABLE:
        low, high = min(low, 0.0), max(high, 0.0)
    elif is_sign_shown:
        is_better = pair.direction is Direction.BETTER
        low, high = (max(low, margin.NEAR_0), high) if is_better else (low, min(high, -margin.NEAR_0))
    found = Candidate(pair.a, rule.outcome(low, high), pair.difference, low, high)
    if found.outcome is not GateOutcome.UNDECIDED:
        return found
    problems = margin.problems_to_settle(gaps, rule.is_settled, alpha)
    more_problems = None if problems is None else _in_problems(problems - len(gaps), pair, gaps)
    found = replace(found, more_problems=more_problems)
    if pair.rerun_se is None:
        return found
    return replace(
        found,
        samples_needed=margin.samples_to_settle(gaps, samples, pair.rerun_se, rule.is_settled, alpha),
        samples_may_decide=margin.samples_may_settle(gaps, samples, pair.rerun_se, rule.is_settled, alpha),
    )


def _in_problems(observations: int, pair: Pair, gaps: Sequence[float]) -> int:
    """The number of problems that give so many observations, if they are grouped like those of `pair`."""
    return math.ceil(observations * (pair.problems or 0) / len(gaps))


def paired(a: Result, b: Result, k: int) -> Pair:
    """The difference `a` minus `b` in pass@k with its interval and verdict, as in a comparison of just these two."""
    (pair,) = _pairs([b, a], b.name, common_problems([b, a]), k)
    return pair


def _row(result: Result, names: Sequence[str], ks: Sequence[int], metrics: Sequence[Metric]) -> Row:
    if result.problems is None:
        total = 0 if result.total is None else result.total
        unknown = Estimate(None, None, None, total, 0)
        return Row(
            result=result,
            total=result.total,
            solved=result.solved,
            samples=None,
            pass_rate=_pass_rate(result),
            pass_at_k={k: replace(unknown, value=result.pass_at_k.get(k)) for k in ks},
            rerun_se=dict.fromkeys(ks),
            metrics={metric.name: unknown for metric in metrics},
            compile_rate=result.rates["compile_rate"],
            caveats=caveats_of(result),
        )
    chosen = [result.problems[name] for name in names]
    counts = [(problem.n, problem.c) for problem in chosen]
    groups = result.groups_of(names)
    return Row(
        result=result,
        total=len(chosen),
        solved=sum(problem.c > 0 for problem in chosen),
        samples=sum(problem.n for problem in chosen),
        pass_rate=_pass_rate(result) if len(chosen) == result.total else Estimate(None, None, None, len(chosen), 0),
        pass_at_k={k: mean_pass_at_k(counts, k, groups) for k in ks},
        rerun_se={k: rerun_standard_error(counts, k) for k in ks},
        metrics={metric.name: metric.mean(counts, groups) for metric in metrics},
        compile_rate=_compile_rate(result, chosen, groups),
        caveats=caveats_of(result),
    )


def _with_other_revision(row: Row, results: Sequence[Result]) -> Row:
    caveat = other_revision(row.result, results)
    return row if caveat is None else replace(row, caveats=(caveat, *row.caveats))


def _without_intervals(row: Row) -> Row:
    return replace(
        row,
        pass_rate=_only_value(row.pass_rate),
        pass_at_k=_only_values(row.pass_at_k),
        rerun_se=dict.fromkeys(row.rerun_se),
        metrics=_only_values(row.metrics),
        compile_rate=_only_value(row.compile_rate),
    )


def _only_values(rates: Mapping[_Key, Estimate]) -> dict[_Key, Estimate]:
    return {key: _only_value(rate) for key, rate in rates.items()}


def _only_value(rate: Estimate) -> Estimate:
    return replace(rate, low=None, high=None)


def _with_other_try(row: Row, names: Sequence[str], tries: int) -> Row:
    """A copy of a table row with one more metric, so that it shows the pass rate both before and after feedback.

    The added metric is the pass rate after `tries` tries. If that is the row's main score already, it is the pass rate
    of the first try.
    """
    problems = first_try(row.result).problems or {}
    if isinstance(row.result, AfterTries):
        tries, row = 1, replace(row, samples=sum(problems[name].n for name in names))
    counts = counts_after(problems, tries)
    rate = mean_pass_at_k([counts[name] for name in names] if counts else [], 1, row.result.groups_of(names))
    return replace(row, metrics={measure_name(1, tries): rate, **row.metrics})


def _pass_rate(result: Result) -> Estimate:
    if result.total is None or result.passed is None or result.passed > result.total:
        return Estimate(None, None, None, 0, 0)
    if result.intervals.groups is not None:  # the file does not say which problems' first samples passed
        return replace(result.rates["pass_rate"], samples=result.total)
    return mean_pass_at_k([(1, 1)] * result.passed + [(1, 0)] * (result.total - result.passed), 1)


def _compile_rate(result: Result, chosen: Sequence[ProblemCount], groups: Groups | None) -> Estimate:
    counts = [(problem.n, problem.compiled) for problem in chosen if problem.compiled is not None]
    if len(counts) == len(chosen):
        return mean_rate(counts, groups)
    whole = result.problems is not None and len(chosen) == len(result.problems)
    return result.rates["compile_rate"] if whole else Estimate(None, None, None, len(chosen), 0)


def _pairs(results: Sequence[Result], baseline: str, names: Sequence[str], k: int) -> tuple[Pair, ...]:
    base = next(result for result in results if result.name == baseline)
    others = [result for result in results if result is not base]
    wanted = [(other, base) for other in others] + [(later, earlier) for earlier, later in combinations(others, 2)]
    if (early := next((result for result in results if result.unfinished is not None), None)) is not None:
        # Its judged problems are the common ones, so this concerns the pairs of finished results too.
        return tuple(Pair(a.name, b.name, why_not=f"the run of {early.name} is unfinished") for a, b in wanted)
    pairs = [_pair(a, b, names, k) for a, b in wanted]
    tested = [pair.p_value for pair in pairs if pair.p_value is not None]
    p_holms = holm(tested)
    # Holm's method stops at this level: every pair that it does not accept has a p-value above it.
    strictness = max(1, sum(p > _LEVEL for p in p_holms))
    corrected = iter(p_holms)
    return tuple(
        pair
        if pair.p_value is None
        else _with_decision(pair, _observations(a, b, names, k), next(corrected), strictness)
        for pair, (a, b) in zip(pairs, wanted, strict=True)
    )


def _gaps(a: Result, b: Result, names: Sequence[str], k: int) -> list[float]:
    """Each problem's pass@k of `a` minus that of `b`."""
    assert a.problems is not None
    assert b.problems is not None
    both = ((a.problems[name], b.problems[name]) for name in names)
    return [pass_at_k(x.n, x.c, k) - pass_at_k(y.n, y.c, k) for x, y in both]


def _groups(a: Result, b: Result, names: Sequence[str]) -> list[tuple[str, ...]]:
    """Each problem's group, if either result names one. Any other problem is a group of its own."""
    assert a.problems is not None
    assert b.problems is not None
    named = (a.problems[name].group or b.problems[name].group for name in names)
    return [("problem", name) if group is None else (group,) for name, group in zip(names, named, strict=True)]


def _observations(a: Result, b: Result, names: Sequence[str], k: int) -> list[float]:
    """The independent differences: the mean gap of each group of problems."""
    return [math.fsum(gaps) / len(gaps) for gaps in by_group(_gaps(a, b, names, k), _groups(a, b, names))]


def _with_decision(pair: Pair, gaps: Sequence[float], p_holm: float, strictness: int) -> Pair:
    """A copy of `pair` with its verdict, and with an interval and a detectable gap that agree with that verdict.

    Two results are distinguishable only if the t interval excludes 0 and the corrected p-value is at most 5%. If the
    p-value is larger, the pair has failed a test at a level that is `strictness` times smaller.
    """
    low, high = pair.low, pair.high
    alpha = pair.look_alpha or _LEVEL
    is_sparse = 0 < differing(gaps) < fewest_differing(_LEVEL)
    apart = low is not None and high is not None and (low > 0 or high < 0)
    distinguishable = apart and p_holm <= _LEVEL
    level = alpha if p_holm <= _LEVEL else alpha / strictness
    if low is not None and high is not None and not distinguishable and (apart or is_sparse):
        low, high = widened(low, high, gaps, level if apart else alpha)
    can_detect = power(gaps, level, is_detected=distinguishable)
    needed = can_detect.problems_needed
    return replace(
        pair,
        low=low,
        high=high,
        p_holm=p_holm,
        distinguishable=distinguishable,
        differing=differing(gaps),
        fewest_differing=fewest_differing(level),
        smallest_gap=can_detect.smallest_gap,
        problems_needed=None if needed is None else _in_problems(needed, pair, gaps),
    )


def _pair(a: Result, b: Result, names: Sequence[str], k: int) -> Pair:
    if a.problems is None or b.problems is None:
        which = a if a.problems is None else b
        why_not = f"{quote_path(which.path)} holds totals only, and a paired test needs every problem's counts"
        return Pair(a.name, b.name, why_not=why_not)
    if not names:
        return Pair(a.name, b.name, why_not="they have no problem in common")
    ours, theirs = [a.problems[name] for name in names], [b.problems[name] for name in names]
    counts_a, counts_b = [(x.n, x.c) for x in ours], [(x.n, x.c) for x in theirs]
    share = _share_of_level(a, b)
    groups = _groups(a, b, names)
    found: Difference | ClusteredMean
    if len(set(groups)) < len(names):
        found = clustered_mean(_gaps(a, b, names, k), groups, _LEVEL * share)
    else:
        found = difference(counts_a, counts_b, k, _LEVEL * share)
    reruns = [rerun_standard_error(counts, k) for counts in (counts_a, counts_b)]
    rates = [(x.c * y.n, y.c * x.n) for x, y in zip(ours, theirs, strict=True)]
    return Pair(
        a=a.name,
        b=b.name,
        problems=len(names),
        groups=len(set(groups)),
        difference=found.value,
        low=found.low,
        high=found.high,
        rerun_se=None if None in reruns else math.hypot(*(se for se in reruns if se is not None)),
        p_value=min(1.0, found.p_value / share),
        look_alpha=None if share == 1 else _LEVEL * share,
        method=found.method,
        better=sum(x > y for x, y in rates),
        worse=sum(x < y for x, y in rates),
        equal=sum(x == y for x, y in rates),
        gained=_changes(names, ours, theirs, gained=True),
        lost=_changes(names, ours, theirs, gained=False),
    )


def _share_of_level(*results: Result) -> float:
    """The factor by which to tighten the 5% significance level for results of ``benchmark decide``; 1 for others.

    Such a result records the stricter level of the interim analysis at which it stopped. The strictest one applies.
    """
    levels = (result.setting("looks", "alpha") for result in results)
    return min((level / _LEVEL for level in levels if isinstance(level, float) and 1e-9 < level < _LEVEL), default=1.0)


def _changes(
    names: Sequence[str], ours: Sequence[ProblemCount], theirs: Sequence[ProblemCount], *, gained: bool
) -> tuple[Change, ...]:
    changes = [
        Change(name, x.c, x.n, y.c, y.n)
        for name, x, y in zip(names, ours, theirs, strict=True)
        if (x.c > 0, y.c > 0) == (gained, not gained)
    ]
    return tuple(sorted(changes, key=lambda c: -abs(c.a_passed / c.a_samples - c.b_passed / c.b_samples)))


def _categories(results: Sequence[Result], names: Sequence[str], k: int) -> tuple[Category, ...]:
    """pass@k by category. The first result that states a problem's category decides."""
    known = {result.name: result.problems for result in results if result.problems is not None}
    groups: dict[str, list[str]] = {}
    for name in names:
        found = next((c for problems in known.values() if (c := problems[name].category) is not None), UNCATEGORIZED)
        groups.setdefault(found, []).append(name)
    if len(groups) < 2:
        return ()
    return tuple(
        Category(
            category,
            len(members),
            {
                result.name: mean_pass_at_k(
                    [(result.problems[name].n, result.problems[name].c) for name in members],
                    k,
                    result.groups_of(members),
                )
                for result in results
                if result.problems is not None
            },
        )
        for category, members in sorted(groups.items(), key=lambda group: natural_order(group[0]))
    )
