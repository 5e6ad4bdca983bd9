"""Builds a `Comparison` from results: a row of scores for each result, and a paired test for each pair.

`entry` calls this once it has checked that the results are comparable. `ids` lists the problems that all results
have. A "gap" is one problem's pass@k in result `a` minus that in result `b`. An "observation" is the mean gap of a
group of related problems; a problem without a group is an observation of its own.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import combinations
from statistics import fmean

from halo_forge.advice import say
from halo_forge.comparison.checks import common_problems, remarks
from halo_forge.comparison.cut_answers import extremes
from halo_forge.comparison.effort import with_effort
from halo_forge.comparison.failed_by_all import failed_by_all, failed_by_all_note
from halo_forge.comparison.gate import Candidate, Gate, GateOutcome, Rule
from halo_forge.comparison.lost_samples import asked_problems, has_lost, lost_clause, lost_extremes, with_lost
from halo_forge.comparison.power import differing, fewest_differing, power
from halo_forge.comparison.statistics import by_group, difference, holm, score_gaps, widen_interval
from halo_forge.comparison.types import ALPHA, Category, Change, Comparison, Direction, Pair, Row, measure_name
from halo_forge.errors import quote_path
from halo_forge.metrics import Groups, Metric, mean_pass_at_k, mean_rate, rerun_standard_error
from halo_forge.results.caveats.finding import caveats_of
from halo_forge.results.caveats.missing_work import counted_part_caveat
from halo_forge.results.other_tools.trials import ImportedResult
from halo_forge.results.revisions import MIXED_REVISIONS, OTHER_REVISION, have_different_judges, other_revision
from halo_forge.results.schema import ProblemCount, Result
from halo_forge.results.stages import is_greedy
from halo_forge.results.summary import category_members
from halo_forge.results.tries import AfterTries, counted_tries, counts_after, first_try
from halo_forge.types import Caveat, Estimate
from halo_forge.types.caveat_kinds import invalidates_score

_MAX_RESULTS_WITH_ALL_PAIRS = 30  # the number of pairs grows with its square


def build_comparison(
    results: Sequence[Result],
    baseline: str,
    ks: Sequence[int],
    metrics: Sequence[Metric] = (),
    forced: Sequence[str] = (),
    *,
    all_pairs: bool = True,
    any_judge: bool = False,
) -> Comparison:
    """Compare one or more results with unique names, on the problems that all of them have.

    Args:
        baseline: name of one of the results.
        ks: values of k for pass@k. Tests and categories use the first.
        forced: overridden reasons against the comparison, see `halo_forge.comparison.checks.obstacles`.
        all_pairs: if false, very many results are tested only against the baseline and the best one.
        any_judge: test and rank results even if they come from different revisions of the judge.

    Raises:
        ValueError: a result that is tested has fewer samples of a problem than the first k.
    """
    ids = common_problems(results)
    tries = min(result.max_tries for result in results)
    asked = asked_problems(results)
    rows = tuple(
        _with_ranges(_row(result, ids, ks, metrics, other_revision(result, results)), asked) for result in results
    )
    if len(results) > 1 and any(result.beginning for result in results):
        rows = tuple(map(_with_compared_part, rows))
    if tries != 1:
        rows = tuple(_with_first_and_last_try(row, ids, tries) for row in rows)
    has_all_scores = not any(row.pass_at_k[ks[0]].is_only_range for row in rows)
    categories = _categories(results, ids, ks[0]) if has_all_scores else ()
    if any(result.is_partial for result in results):
        # The problems that are judged first are not a random sample, which an interval assumes.
        rows = tuple(map(_without_intervals, rows))
        categories = tuple(replace(category, pass_at_k=_values_only(category.pass_at_k)) for category in categories)
    failed = failed_by_all(results, ids)

    best, notes = None, []
    if len(results) > _MAX_RESULTS_WITH_ALL_PAIRS and not all_pairs:
        scores = {row.result.name: round(row.pass_at_k[ks[0]].value_or_lowest or 0, 12) for row in rows}
        best = max(rows, key=lambda row: (bool(row.samples), scores[row.result.name])).result.name
        notes.append("with so many results, only the pairs with the baseline or the best result are listed")

    pairs = with_effort(_tested_pairs(results, baseline, ids, ks[0], best), results, baseline, ids)
    outdated = (row.result.name for row in rows if any(caveat.kind == OTHER_REVISION for caveat in row.caveats))
    return Comparison(
        ks=tuple(ks),
        baseline=baseline,
        rows=rows,
        pairs=pairs if any_judge else _untested_across_judges(pairs, results),
        categories=categories,
        remarks=(*remarks(results), *failed_by_all_note(failed), *notes),
        failed_by_all=failed,
        forced=tuple(forced),
        tries=min(map(counted_tries, results)),
        to_judge_again=() if any_judge else tuple(outdated),
    )


def _untested_across_judges(pairs: Sequence[Pair], results: Sequence[Result]) -> tuple[Pair, ...]:
    """The pairs, without the test of any whose difference may come from the judge."""
    by_name = {result.name: result for result in results}
    why_not = say(
        "they come from different revisions of the judge; judge the samples again, or compare with [[--force]]"
    )

    def checked(pair: Pair) -> Pair:
        is_unfair = pair.why_not is None and have_different_judges([by_name[pair.a], by_name[pair.b]])
        return Pair(pair.a, pair.b, why_not=why_not) if is_unfair else pair

    return tuple(map(checked, pairs))


def with_gate(comparison: Comparison, rule: Rule, tests: int = 1) -> Comparison:
    """Apply the gate `rule` to a comparison. The 5% level is split among all models and `tests` comparisons.

    The gate has intervals of its own. The pairs' intervals are left unchanged, so they do not depend on the gate.
    """
    results = {row.result.name: row.result for row in comparison.rows}
    pairs = [pair for pair in comparison.pairs if pair.b == comparison.baseline]
    candidates = (_gate_with_lost(pair, results, comparison.k, rule, ALPHA / len(pairs) / tests) for pair in pairs)
    return replace(comparison, gate=Gate(rule, tuple(candidates)))


def _gate_with_lost(pair: Pair, results: Mapping[str, Result], k: int, rule: Rule, alpha: float) -> Candidate:
    """The `_gate_result`, which is undecided unless it holds however the lost samples would have ended."""
    candidate = _gate_result(pair, results, k, rule, alpha)
    if candidate.why_not is not None:
        return candidate

    a, b = results[pair.a], results[pair.b]
    for x, y in lost_extremes(a, b, asked_problems(list(results.values()))):
        if _gate_result(paired(x, y, k), {a.name: x, b.name: y}, k, rule, alpha).outcome is not candidate.outcome:
            lost = lost_clause(list(results.values()), (pair.a, pair.b))
            return Candidate(pair.a, GateOutcome.UNDECIDED, why_not=f"it depends on {lost}")
    return candidate


def _gate_result(pair: Pair, results: Mapping[str, Result], k: int, rule: Rule, alpha: float) -> Candidate:
    """Apply `rule` to one model at the level `alpha`. If that stays undecided, say what data would decide."""
    from halo_forge.comparison import margin  # imports numpy, which most commands do without

    a, b, ids = results[pair.a], results[pair.b], common_problems(list(results.values()))
    for result in (a, b):  # the longest answers finish last, so missing samples would bias the outcome
        first = 2 if result.ended_at_time_limit else 1  # the user has chosen that limit beforehand
        tries = (counts for number, counts in result.all_tries.items() if first <= number <= counted_tries(result))
        if any(counts.missing for counts in tries):
            return Candidate(pair.a, GateOutcome.UNDECIDED, why_not=f"{result.name} lacks samples; finish its run")
    if (overall := pair.difference) is None:
        return Candidate(pair.a, GateOutcome.UNDECIDED, why_not=pair.why_not)
    for result in (a, b):
        # Mixed revisions have left the pair untested, unless the user has accepted any judge.
        invalid = (one for one in result.caveats if invalidates_score(one.kind) and one.kind != MIXED_REVISIONS)
        if (caveat := next(invalid, None)) is not None:
            return Candidate(pair.a, GateOutcome.UNDECIDED, why_not=say(f"in {result.name}, ", caveat.what))

    gaps = list(map(fmean, _grouped_gaps(a, b, ids, k)))

    is_significant = pair.p_value is not None and pair.p_value <= alpha
    alpha *= (pair.look_alpha or ALPHA) / ALPHA  # the p-value is already corrected for the interim analyses
    low, high = bounds = margin.margin_interval(gaps, alpha)
    low, high = min(low, overall), max(high, overall)  # groups of different sizes give the observations another mean
    # The paired test decides the sign of the difference, so that the gate never contradicts that test.
    if pair.direction is Direction.NOT_DISTINGUISHABLE:
        low, high = margin.with_sign(0, low, high)
    elif is_significant:
        low, high = margin.with_sign(1 if pair.direction is Direction.BETTER else -1, low, high)
    candidate = Candidate(pair.a, rule.outcome(low, high), overall, low, high)
    if _cut_answers_decide(candidate, pair, rule, [_uncorrected_pair(*sides, ids, k) for sides in extremes(a, b)]):
        return Candidate(pair.a, GateOutcome.UNDECIDED, why_not="cut answers could reverse it", depends_on_cut=True)
    if candidate.outcome is not GateOutcome.UNDECIDED:
        return candidate

    def settles(low: float, high: float) -> bool:  # with more data too, the interval has to include the difference
        return rule.is_settled(min(low, overall), max(high, overall))

    candidate = replace(candidate, more_problems=margin.more_problems(gaps, pair, settles, alpha))
    if is_greedy(a) and is_greedy(b) and not pair.rerun_se:
        return replace(candidate, samples_may_decide=False)
    samples = min(n for n, _ in _observed_counts(a, ids) + _observed_counts(b, ids))
    # If the interval is narrow enough already, the paired test is in the way, for which there is no estimate.
    if pair.rerun_se is not None and not settles(*bounds):
        needed = margin.samples_to_settle(gaps, samples, pair.rerun_se, settles, alpha)
        candidate = replace(candidate, samples_needed=needed)
    error = 1.0 if pair.rerun_se is None else pair.rerun_se  # if it is unknown, new samples may give any difference
    may_decide = margin.samples_may_settle(gaps, samples, error, rule.is_settled, alpha)
    return replace(candidate, samples_may_decide=may_decide)


def _cut_answers_decide(candidate: Candidate, pair: Pair, rule: Rule, at_extremes: Sequence[Pair]) -> bool:
    """Whether cut answers keep a gate undecided, or could move the difference to the other side of its margin."""
    if candidate.outcome is GateOutcome.UNDECIDED:
        return pair.depends_on_cut
    return any(rule.outcome(one.difference or 0, one.difference or 0) is not candidate.outcome for one in at_extremes)


def paired(a: Result, b: Result, k: int) -> Pair:
    """The difference `a` minus `b` in pass@k with its interval and verdict, as in a comparison of just these two."""
    (pair,) = _tested_pairs([b, a], b.name, common_problems([b, a]), k)
    return pair


def _row(
    result: Result, ids: Sequence[str], ks: Sequence[int], metrics: Sequence[Metric], revision: Caveat | None
) -> Row:
    caveats = caveats_of(result) if revision is None else (revision, *caveats_of(result))
    if result.problems is None:  # the file has only totals
        unknown = Estimate(None, None, None, result.total or 0, 0)
        return Row(
            result=result,
            total=result.total,
            solved=result.solved,
            samples=None,
            pass_rate=_pass_rate(result),
            pass_at_k={k: replace(unknown, value=result.pass_at_k.get(k)) for k in ks},
            rerun_se=dict.fromkeys(ks),
            metrics={metric.name: replace(unknown, value=result.metrics.get(metric.name)) for metric in metrics},
            compile_rate=result.rates["compile_rate"],
            caveats=caveats,
        )
    counts, observed = sample_counts(result, ids), _observed_counts(result, ids)
    groups = result.groups_of(ids)
    return Row(
        result=result,
        total=len(ids),
        solved=sum(passed > 0 for _, passed in observed),
        samples=sum(judged for judged, _ in observed),
        pass_rate=_pass_rate(result) if len(ids) == result.total else Estimate(None, None, None, len(ids), 0),
        pass_at_k={k: _score(result, ids, k) for k in ks},
        rerun_se={k: rerun_standard_error(observed, k) for k in ks},
        metrics={metric.name: metric.mean(counts, groups) for metric in metrics},
        compile_rate=_compile_rate(result, _problems(result, ids), groups),
        caveats=caveats,
    )


def _with_compared_part(row: Row) -> Row:
    """A row whose caveats allow for a comparison on fewer problems than its run had answered when it ended."""
    result, reworded = row.result, {}
    if row.samples and row.total != result.total:
        counting = (caveat for caveat in row.caveats if caveat.samples or caveat.problems)
        reworded = {caveat: replace(caveat, what=say("in its whole run, ", caveat.what)) for caveat in counting}
    if result.beginning is not None:
        own, compared = (counted_part_caveat(result, result.beginning, problems) for problems in (None, row.total))
        reworded[own] = compared
    return replace(row, caveats=tuple(reworded.get(caveat, caveat) for caveat in row.caveats))


def _with_ranges(row: Row, asked: Sequence[str]) -> Row:
    """A row with the range of each pass@k, if samples are lost. Another tool's lost trials count as failures there."""
    result = row.result
    if result.problems is None or isinstance(result, ImportedResult) or not has_lost(result, asked):
        return row

    extremes = [sample_counts(with_lost(result, asked, passed=passed), asked) for passed in (False, True)]
    scores = {
        k: score.within(*(mean_pass_at_k(counts, k).value for counts in extremes)) for k, score in row.pass_at_k.items()
    }
    if not next(iter(scores.values())).is_only_range:
        return replace(row, pass_at_k=scores)
    metrics = {name: rate.without_value() for name, rate in row.metrics.items()}
    return replace(row, pass_at_k=scores, pass_rate=row.pass_rate.without_value(), metrics=metrics)


def _score(result: Result, ids: Sequence[str], k: int) -> Estimate:
    """Mean pass@k on the problems `ids`, with the number of samples that were really judged."""
    score = mean_pass_at_k(sample_counts(result, ids), k, result.groups_of(ids))
    return replace(score, samples=sum(judged for judged, _ in _observed_counts(result, ids)))


def _without_intervals(row: Row) -> Row:
    return replace(
        row,
        pass_rate=_value_only(row.pass_rate),
        pass_at_k=_values_only(row.pass_at_k),
        rerun_se=dict.fromkeys(row.rerun_se),
        metrics=_values_only(row.metrics),
        compile_rate=_value_only(row.compile_rate),
    )


def _values_only[Key](rates: Mapping[Key, Estimate]) -> dict[Key, Estimate]:
    return {key: _value_only(rate) for key, rate in rates.items()}


def _value_only(rate: Estimate) -> Estimate:
    return replace(rate, low=None, high=None)


def _with_first_and_last_try(row: Row, ids: Sequence[str], tries: int) -> Row:
    """A copy of a table row with one more metric, so that it shows the pass rate both before and after feedback.

    The added metric is the pass rate after `tries` tries. If that is the row's main score already, it is the pass rate
    of the first try.
    """
    tries = 1 if isinstance(row.result, AfterTries) else tries
    counts = counts_after(first_try(row.result).problems or {}, tries)
    rate = mean_pass_at_k([counts[name] for name in ids] if counts else [], 1, row.result.groups_of(ids))
    if row.result.problems is None:  # the file has only totals
        rate = replace(rate, value=row.result.pass_after_tries.get(tries))
    if any(score.is_only_range for score in row.pass_at_k.values()):
        rate = rate.without_value()
    return replace(row, metrics={measure_name(1, tries): replace(rate, samples=row.samples or 0), **row.metrics})


def _pass_rate(result: Result) -> Estimate:
    if result.total is None or result.passed is None or result.passed > result.total:
        return Estimate(result.pass_rate if result.problems is None else None, None, None, 0, 0)
    first_samples = [(1, 1)] * result.passed + [(1, 0)] * (result.total - result.passed)  # as (judged, passed)
    rate = mean_pass_at_k(first_samples, k=1)
    # The interval of groups can't be calculated: the file does not say which problems' first samples passed.
    return rate if result.intervals.groups is None else replace(result.rates["pass_rate"], value=rate.value)


def _compile_rate(result: Result, problems: Sequence[ProblemCount], groups: Groups | None) -> Estimate:
    counts = [(problem.n, problem.compiled) for problem in problems if problem.compiled is not None]
    if len(counts) == len(problems):
        return mean_rate(counts, groups)
    covers_all_problems = len(problems) == len(result.problems or ())
    return result.rates["compile_rate"] if covers_all_problems else Estimate(None, None, None, len(problems), 0)


def _tested_pairs(
    results: Sequence[Result], baseline: str, ids: Sequence[str], k: int, best: str | None = None
) -> tuple[Pair, ...]:
    """Test each result against the baseline and then the others against each other, with Holm's correction.

    With `best`, the others are tested only against that result. The data chose it, so the correction is for all pairs.
    """
    base = next(result for result in results if result.name == baseline)
    others = [result for result in results if result is not base]
    matchups = [(other, base) for other in others] + [
        (a, b) for b, a in combinations(others, 2) if best in (None, a.name, b.name)
    ]
    unfinished = [result.name for result in results if result.is_partial]
    if unfinished:  # an unfinished run limits the common problems, so even two finished results are not tested
        return tuple(Pair(a.name, b.name, why_not=f"the run of {unfinished[0]} is unfinished") for a, b in matchups)

    pairs = [_uncorrected_pair(a, b, ids, k) for a, b in matchups]
    p_values = {index: pair.p_value for index, pair in enumerate(pairs) if pair.p_value is not None}
    untested = math.comb(sum(result.problems is not None for result in results), 2) - len(p_values)
    corrected = holm(list(p_values.values()), untested)
    not_significant = sum(p_holm > ALPHA for p_holm in corrected) + untested
    asked = asked_problems(results)
    for index, p_holm in zip(p_values, corrected, strict=True):
        grouped_gaps = _grouped_gaps(*matchups[index], ids, k)
        tested = _with_significance(pairs[index], grouped_gaps, p_holm, not_significant)
        if_uncut = [_uncorrected_pair(*sides, ids, k) for sides in extremes(*matchups[index])]
        if any(_sign(extreme) != _sign(pairs[index]) for extreme in if_uncut):
            tested = replace(_without_verdict(tested, if_uncut), depends_on_cut=True)
        if_judged = [_uncorrected_pair(*sides, asked, k) for sides in lost_extremes(*matchups[index], asked)]
        # A win has to survive the strictest level of the correction.
        alpha = ALPHA / (len(p_values) + untested)
        if any(_sign(extreme, alpha) != _sign(tested) for extreme in if_judged):
            tested = replace(_without_verdict(tested, if_judged), depends_on_lost=True)
        pairs[index] = tested
    return tuple(pairs)


def _sign(pair: Pair, alpha: float = ALPHA) -> int:
    """1 if a is better by an uncorrected test, -1 if it is worse, and else 0."""
    return 0 if (pair.p_value or 0) > alpha else ((pair.low or 0) > 0) - ((pair.high or 0) < 0)


def _without_verdict(pair: Pair, at_extremes: Sequence[Pair]) -> Pair:
    """A pair whose verdict depends on cut answers or lost samples, with an interval that covers their extremes."""
    bounds = [0.0, *(bound or 0.0 for one in (pair, *at_extremes) for bound in (one.low, one.high))]
    return replace(pair, distinguishable=False, low=min(bounds), high=max(bounds))


def _problems(result: Result, ids: Sequence[str]) -> list[ProblemCount]:
    assert result.problems is not None
    return [result.problems[name] for name in ids]


def sample_counts(result: Result, ids: Sequence[str]) -> list[tuple[int, int]]:
    """Each problem's ``(judged, passed)`` sample counts."""
    return [(problem.n, problem.c) for problem in _problems(result, ids)]


def _observed_counts(result: Result, ids: Sequence[str]) -> list[tuple[int, int]]:
    """`sample_counts` as judged: not scaled up, and without the estimated passes of tries that have no verdict."""
    tries = counted_tries(result)
    return [(count.n, min(count.n, count.passed_within(tries))) for count in _problems(first_try(result), ids)]


def _groups(a: Result, b: Result, ids: Sequence[str]) -> list[tuple[str, ...]]:
    """Each problem's group, if either result names one. Any other problem is a group of its own."""
    group_names = (in_a.group or in_b.group for in_a, in_b in zip(_problems(a, ids), _problems(b, ids), strict=True))
    return [("problem", name) if group is None else (group,) for name, group in zip(ids, group_names, strict=True)]


def _grouped_gaps(a: Result, b: Result, ids: Sequence[str], k: int) -> list[list[float]]:
    gaps = score_gaps(sample_counts(a, ids), sample_counts(b, ids), k)
    return by_group(gaps, _groups(a, b, ids))


def _with_significance(pair: Pair, grouped_gaps: Sequence[list[float]], p_holm: float, not_significant: int) -> Pair:
    """A copy of `pair` with its verdict, and with an interval and a detectable gap that agree with that verdict.

    Two results are distinguishable only if the t interval excludes 0 and the corrected p-value is at most 5%.

    `not_significant` is the number of pairs whose corrected p-value is above 5%. Holm's method stops at 5% divided by
    this number, so all of these pairs count as tested at that level.
    """
    low, high = pair.low, pair.high
    gaps = list(map(fmean, grouped_gaps))
    alpha = pair.look_alpha or ALPHA
    too_few_differ = 0 < differing(gaps) < fewest_differing(ALPHA)  # then the t interval is too narrow
    excludes_0 = low is not None and high is not None and (low > 0 or high < 0)
    distinguishable = excludes_0 and p_holm <= ALPHA
    holm_alpha = alpha if p_holm <= ALPHA else alpha / not_significant
    if low is not None and high is not None and not distinguishable and (excludes_0 or too_few_differ):
        low, high = widen_interval(low, high, gaps, holm_alpha if excludes_0 else alpha)
    # The test adds up each group's gaps, so a large group weighs more. These values have the difference as their mean.
    group_size = fmean(map(len, grouped_gaps))
    weighted_gaps = [math.fsum(group) / group_size for group in grouped_gaps]
    detectable = power(weighted_gaps, holm_alpha, is_detected=distinguishable)
    needed = detectable.problems_needed  # observations, each of which has several problems if they form groups
    return replace(
        pair,
        low=low,
        high=high,
        p_holm=p_holm,
        distinguishable=distinguishable,
        differing=differing(gaps),
        fewest_differing=fewest_differing(holm_alpha),
        smallest_gap=detectable.smallest_gap,
        problems_needed=None if needed is None else math.ceil(needed * (pair.problems or 0) / len(gaps)),
    )


def _uncorrected_pair(a: Result, b: Result, ids: Sequence[str], k: int) -> Pair:
    if a.problems is None or b.problems is None:
        totals_only = a if a.problems is None else b
        why_not = f"{quote_path(totals_only.path)} holds totals only, and a paired test needs every problem's counts"
        return Pair(a.name, b.name, why_not=why_not)
    if not ids:
        return Pair(a.name, b.name, why_not="they have no problem in common")
    counts_a, counts_b = sample_counts(a, ids), sample_counts(b, ids)
    alpha_share = interim_alpha_share(a, b)
    groups = _groups(a, b, ids)
    test = difference(counts_a, counts_b, k, ALPHA * alpha_share, groups)
    observed_a, observed_b = _observed_counts(a, ids), _observed_counts(b, ids)
    rerun_a, rerun_b = rerun_standard_error(observed_a, k), rerun_standard_error(observed_b, k)
    changes = [
        Change(name, a_passed, a_samples, b_passed, b_samples)
        for name, (a_samples, a_passed), (b_samples, b_passed) in zip(ids, observed_a, observed_b, strict=True)
    ]
    changes.sort(key=lambda change: -abs(change.a_passed / change.a_samples - change.b_passed / change.b_samples))
    # These have the sign of a's pass rate minus b's, without rounding errors.
    leads = [a_c * b_n - b_c * a_n for (a_n, a_c), (b_n, b_c) in zip(counts_a, counts_b, strict=True)]
    return Pair(
        a=a.name,
        b=b.name,
        problems=len(ids),
        groups=len(set(groups)),
        difference=test.value,
        low=test.low,
        high=test.high,
        rerun_se=None if rerun_a is None or rerun_b is None else math.hypot(rerun_a, rerun_b),
        p_value=min(1.0, test.p_value / alpha_share),
        look_alpha=None if alpha_share == 1 else ALPHA * alpha_share,
        method=test.method,
        better=sum(lead > 0 for lead in leads),
        worse=sum(lead < 0 for lead in leads),
        equal=leads.count(0),
        gained=tuple(change for change in changes if change.a_passed and not change.b_passed),
        lost=tuple(change for change in changes if change.b_passed and not change.a_passed),
    )


def interim_alpha_share(*results: Result) -> float:
    """The factor by which to tighten the 5% significance level for results of ``benchmark decide``; 1 for others.

    Such a result records the stricter level of the interim analysis at which it stopped. The strictest one applies.
    """
    levels = (result.run_record.looks.alpha for result in results)
    return min((level / ALPHA for level in levels if level is not None and 1e-9 < level < ALPHA), default=1.0)


def _categories(results: Sequence[Result], ids: Sequence[str], k: int) -> tuple[Category, ...]:
    """pass@k by category, if there are several."""
    members = category_members(results, ids)
    if len(members) < 2:
        return ()
    with_counts = [result for result in results if result.problems is not None]
    return tuple(
        Category(category, len(names), {result.name: _score(result, names, k) for result in with_counts})
        for category, names in members.items()
    )
