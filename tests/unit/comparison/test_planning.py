"""What a comparison can detect, how much more data would settle it, and its interim analyses, against formulas."""

from __future__ import annotations

import math
from statistics import fmean, pstdev, stdev

import pytest
from scipy import stats

from halo_forge.comparison import Requirement, Rule, interim, margin
from halo_forge.comparison.build import paired
from halo_forge.comparison.interim import Conclusion, Evidence, Look, Question, examine, plan_looks
from halo_forge.comparison.margin import margin_interval
from halo_forge.comparison.power import differing, power
from halo_forge.comparison.statistics import difference, widen_interval
from halo_forge.comparison.types import Method
from support.results.comparing import differing_by, grouped_in_twos

GAPS = [0.5, 0.25, 0.0, -0.25] * 10


def detectable(gaps: list[float], problems: int, alpha: float) -> float:
    """The quantiles of t for the level and for 80% power, and a continuity correction of one typical gap."""
    quantiles = stats.t.ppf(1 - alpha / 2, problems - 1) + stats.t.ppf(0.8, problems - 1)
    typical = sum(gap**2 for gap in gaps) / sum(map(abs, gaps))
    return float(quantiles * stdev(gaps) / math.sqrt(problems) + typical / problems)


@pytest.mark.parametrize(("alpha", "is_detected"), [(0.05, True), (0.001, False)])
def test_the_problems_needed_are_the_fewest_that_detect_the_observed_gap(alpha: float, is_detected: bool) -> None:
    planned = power(GAPS, alpha, is_detected=is_detected)
    assert planned.smallest_gap == pytest.approx(detectable(GAPS, 40, alpha))
    assert planned.problems_needed == next(n for n in range(2, 500) if detectable(GAPS, n, alpha) <= fmean(GAPS))


def test_a_gap_that_the_test_has_missed_is_not_called_detectable() -> None:
    gaps = [0.5, 0.25] * 10
    missed = power(gaps, 0.05, is_detected=False)
    assert missed.smallest_gap == pytest.approx(0.375 + stats.t.ppf(0.8, 19) * stdev(gaps) / math.sqrt(20))
    assert missed.problems_needed == 21


def test_a_detectable_gap_makes_at_least_six_problems_differ_in_four_runs_of_five() -> None:
    gaps = [1.0] * 11 + [0.5]
    smallest = power(gaps, 0.05, is_detected=True).smallest_gap
    assert smallest is not None
    typical = 11.25 / 11.5
    assert stats.binom.sf(5, 12, smallest / typical) == pytest.approx(0.8)


def test_no_gap_is_detectable_with_too_few_differing_problems_or_too_much_spread() -> None:
    assert power([1.0] * 5 + [0.0] * 35, 0.05, is_detected=False).smallest_gap is None
    assert power([1.0] * 6 + [0.0] * 34, 0.05, is_detected=True).smallest_gap is not None
    assert power([1.0, -1.0] * 3, 0.05, is_detected=False).smallest_gap is None
    assert differing([0.1 + 0.2 - 0.3, -0.5, 0.0]) == 1


def probable_interval(gaps: list[float], alpha: float) -> tuple[float, float]:
    """The interval, widened by as much as chance moves the mean in 80% of cases."""
    low, high = margin_interval(gaps, alpha)
    allowance = 0.84 * pstdev(gaps) / math.sqrt(len(gaps))
    return low - allowance, high + allowance


def shrunk(gaps: list[float], share_of_variance: float) -> list[float]:
    return [fmean(gaps) + (gap - fmean(gaps)) * math.sqrt(share_of_variance) for gap in gaps]


def within(interval: tuple[float, float]) -> margin.Settles:
    return lambda low, high: interval[0] - 1e-7 < low and high < interval[1] + 1e-7


def test_the_problems_to_settle_are_the_fewest_whose_probable_interval_is_narrow_enough() -> None:
    assert margin.problems_to_settle(GAPS, within(probable_interval(GAPS * 3, 0.01)), 0.01) == 120
    assert margin.problems_to_settle(GAPS, lambda *_: True) == 41
    assert margin.problems_to_settle(GAPS, lambda *_: False) is None


@pytest.mark.parametrize(("noise_share", "variance_left"), [(0.6, 0.4 + 0.6 * 4 / 12), (3.0, 4 / 12)])
def test_more_samples_shrink_only_the_variance_that_comes_from_sampling(
    noise_share: float, variance_left: float
) -> None:
    rerun_se = pstdev(GAPS) * math.sqrt(noise_share / 40)
    settles = within(probable_interval(shrunk(GAPS, variance_left), 0.01))
    assert margin.samples_to_settle(GAPS, 4, rerun_se, settles, 0.01) == 12
    assert margin.samples_to_settle(GAPS, 4, rerun_se, lambda *_: True) == 5


def test_no_number_of_samples_is_planned_without_noise_or_spread() -> None:
    assert margin.samples_to_settle(GAPS, 4, 0.0, lambda *_: True) is None
    assert margin.samples_to_settle([0.25] * 40, 4, 0.1, lambda *_: True) is None


@pytest.mark.parametrize(("rerun_se", "error"), [(0.04, 0.04), (0.0, math.sqrt(2 * 0.1 * 0.9 / 8 / 40))])
def test_more_samples_may_remove_the_noise_and_move_the_mean_by_2_5_errors(rerun_se: float, error: float) -> None:
    intervals = []

    def record(low: float, high: float) -> bool:
        intervals.append((low, high))
        return False

    assert not margin.samples_may_settle(GAPS, 8, rerun_se, record, 0.01)
    true_gaps = shrunk(GAPS, 1 - error**2 * 40 / pstdev(GAPS) ** 2)
    for interval, errors in zip(intervals, (-2.5, max(-2.5, -fmean(GAPS) / error), 2.5), strict=True):
        moved = [gap + errors * error for gap in true_gaps]
        low, high = margin_interval(moved, 0.01)
        is_significant = fmean(moved) > stats.norm.ppf(0.995) * pstdev(moved) / math.sqrt(40)
        assert interval == pytest.approx((max(low, 1e-9) if is_significant else low, high))


@pytest.mark.parametrize(
    ("sign", "interval", "agreeing"),
    [
        (1, (-0.1, 0.3), (1e-9, 0.3)),
        (1, (0.1, 0.3), (0.1, 0.3)),
        (-1, (-0.3, 0.1), (-0.3, -1e-9)),
        (0, (0.1, 0.3), (0.0, 0.3)),
        (0, (-0.3, -0.1), (-0.3, 0.0)),
    ],
)
def test_an_interval_agrees_with_a_sign(
    sign: int, interval: tuple[float, float], agreeing: tuple[float, float]
) -> None:
    assert margin.with_sign(sign, *interval) == agreeing


def test_a_widened_interval_includes_the_old_one_the_safe_one_and_0() -> None:
    assert widen_interval(-0.9, 0.9, GAPS) == (-0.9, 0.9)
    assert widen_interval(0.4, 0.6, [0.5] * 40, 0.01) == (0.0, max(0.6, margin_interval([0.5] * 40, 0.01)[1]))
    assert widen_interval(-0.5, -0.5, [-0.5] * 40, 0.01) == (margin_interval([-0.5] * 40, 0.01)[0], 0.0)


def test_clusters_of_unequal_size_get_the_cluster_robust_interval() -> None:
    test = difference(*differing_by([0.3, 0.1, 0.2, -0.1, 0.0]), 1, 0.2, "aaabc")
    # The mean is 0.1, and the clusters deviate from it by 0.3, -0.2 and -0.1 in total.
    half_width = stats.t.ppf(0.9, 2) * math.sqrt(3 / 2 * 0.14) / 5
    assert (test.value, test.low, test.high) == pytest.approx((0.1, 0.1 - half_width, 0.1 + half_width))
    assert (test.p_value, test.method) == (1.0, Method.EXACT)


@pytest.mark.parametrize("sign", [1, -1])
def test_a_clustered_interval_is_widened_unless_the_sign_flip_test_agrees(sign: int) -> None:
    def interval_of(means: list[float]) -> tuple[float | None, float | None]:
        a, b = differing_by([mean + offset for mean in means for offset in (-0.125, 0.125)])
        pair = paired(grouped_in_twos("a", a), grouped_in_twos("b", b), 1)
        assert pair.p_value == 2 / 2 ** len(means)
        return pair.low, pair.high

    means = [sign * mean for mean in (0.5, 0.625, 0.5, 0.375, 0.5, 0.5)]
    assert interval_of(means[:4]) == pytest.approx(margin_interval(means[:4]))
    assert interval_of(means) == pytest.approx(tuple(stats.ttest_1samp(means, 0).confidence_interval()))


# Interim analyses


def test_early_analyses_share_half_of_the_level_and_skip_sizes_near_the_last() -> None:
    early = [Look(*size, 0.025 / 5) for size in [(32, 1), (64, 1), (164, 1), (164, 2), (164, 4)]]
    assert plan_looks(164, 10) == (*early, Look(164, 10, 0.025))
    assert plan_looks(40, 1) == (Look(40, 1, 0.05),)


@pytest.mark.parametrize(
    ("low", "high", "conclusion"),
    [
        (0.01, 0.0499, Conclusion.WITHIN_MARGIN),
        (0.01, 0.05, Conclusion.BETTER),
        (-0.05, -0.01, Conclusion.WORSE),
        (0.0, 0.06, Conclusion.UNDECIDED),
        (-0.06, 0.0, Conclusion.UNDECIDED),
    ],
)
def test_an_interval_has_to_lie_strictly_inside_the_margin_or_on_one_side(
    low: float, high: float, conclusion: Conclusion
) -> None:
    assert Question.of(None, 5).finding(low, high) is conclusion


def test_an_analysis_has_the_t_interval_only_for_a_significant_difference_without_a_margin() -> None:
    baseline, candidate, look = [(4, 1)] * 40, [(4, 3), (4, 2), (4, 1), (4, 0)] * 10, Look(40, 4, 0.02)
    plain = examine(baseline, candidate, look, look, Question())
    assert (plain.look, plain.difference, plain.is_hopeless) == (look, 0.125, False)
    assert (plain.low, plain.high) == pytest.approx(tuple(stats.ttest_1samp(GAPS, 0).confidence_interval(0.98)))
    question = Question.of("no-worse", 3)
    assert question == Question(Rule(Requirement.NO_WORSE, 3.0), 3.0)
    low, high = margin_interval(GAPS, 0.02)
    assert examine(baseline, candidate, look, look, question) == Evidence(look, 0.125, max(low, 1e-9), high, False)
    low, high = margin_interval([0.5], 0.02)
    assert examine(baseline[:1], candidate[:1], look, look, Question()) == Evidence(look, 0.5, low, high, False)


def test_further_samples_remove_their_share_of_the_sampling_variance(monkeypatch: pytest.MonkeyPatch) -> None:
    calls = []

    def chance(*arguments: object) -> float:
        calls.append(arguments)
        return 0.09

    monkeypatch.setattr(interim, "_final_settle_chance", chance)
    baseline, candidate, last = [(4, 1), (4, 2)] * 5, [(4, 2), (4, 1)] * 5, Look(10, 16, 0.025)
    assert examine(baseline, candidate, Look(10, 4, 0.01), last, Question()).is_hopeless
    noise = (1 / 4 * 3 / 4 + 1 / 2 * 1 / 2) / 3
    assert calls == [([0.25, -0.25] * 5, pytest.approx(noise * 3 / 4), last, Question())]
    for look in (Look(10, 1, 0.01), Look(5, 4, 0.01), last):
        assert not examine(baseline, candidate, look, last, Question()).is_hopeless


@pytest.mark.parametrize("shift", [0.0, -0.04, -0.125, -0.2])
@pytest.mark.parametrize("removed_share", [0.3, 0.8])
def test_the_chance_of_a_later_decision_is_that_of_a_normal_mean(shift: float, removed_share: float) -> None:
    gaps = [gap + shift for gap in GAPS]
    variance = pstdev(gaps) ** 2
    needed = stats.norm.ppf(0.99) * math.sqrt((1 - removed_share) * variance / 40)
    final_mean = stats.norm(fmean(gaps), math.sqrt(removed_share * variance / 40))
    chance = interim._final_settle_chance(gaps, removed_share * variance, Look(40, 16, 0.02), Question())
    assert chance == pytest.approx(final_mean.sf(needed) + final_mean.cdf(-needed), abs=1 / 40)
