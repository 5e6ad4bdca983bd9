"""Statistics for results on the same problems: difference, interval and p-value.

Terms as in `halo_forge.metrics`: a problem has ``n`` judged samples, of which ``c`` passed. ``a`` and ``b`` hold one
``(n, c)`` for each problem, in the same order. A problem's difference is ``d = pass@k of a - pass@k of b``.

Sources: [Miller] E. Miller, Adding Error Bars to Evals, 2024, arXiv:2411.00640 (pairing); R. A. Fisher, The
Design of Experiments, 1935 (the sign-flip distribution); Q. McNemar, Psychometrika 12 (1947) 153-157; S. Holm, A Simple
Sequentially Rejective Multiple Test Procedure, Scand. J. Statist. 6 (1979) 65-70.
"""

from __future__ import annotations

import math
from collections.abc import Hashable, Sequence
from dataclasses import dataclass
from statistics import fmean

from halo_forge.comparison.types import ALPHA, ROUNDING, Method
from halo_forge.metrics import exact_pass_at_k, pass_at_k

Counts = Sequence[tuple[int, int]]

RESAMPLES = 9999
SEED = 0  # for resampling, so that the same files give the same p-value
_MAX_EXACT_SAMPLES = 2_000  # above this n, binomials for k > 1 are too large to sum for every problem
_MAX_CELLS = 20_000_000  # the array size for the exact distribution: 160 MB
_MAX_ADDITIONS = 500_000_000  # additions for the exact test, about a second; beyond that, resampling is as fast


@dataclass(frozen=True, slots=True)
class Difference:
    """Mean pass@k of a minus that of b, on the same problems.

    Attributes:
        value: in [-1, 1].
        low, high: 95% interval for new problems of the same kind; ``None`` with a single problem or cluster.
        p_value: two-sided, from the sign-flip distribution.
    """

    value: float
    low: float | None
    high: float | None
    p_value: float
    method: Method


def difference(
    a: Counts, b: Counts, k: int, alpha: float = ALPHA, groups: Sequence[Hashable] | None = None
) -> Difference:
    """The difference in mean pass@k between two results, with its ``1 - alpha`` confidence interval and p-value.

    Problems that share one of the `groups` count as one observation. Raises `ValueError` if the numbers of problems
    differ or are 0, or if n < k for any problem.
    """
    if len(a) != len(b) or not a:
        raise ValueError(f"need the same problems, at least one, got {len(a)} and {len(b)}")
    gaps = score_gaps(a, b, k)
    low, high = interval(gaps, alpha, groups)
    return Difference(_mean(gaps), low, high, *sign_flip(a, b, k, groups))


def score_gaps(a: Counts, b: Counts, k: int) -> list[float]:
    """Each problem's difference d."""
    score_by_counts = {pair: pass_at_k(*pair, k) for pair in {*a, *b}}
    return [score_by_counts[x] - score_by_counts[y] for x, y in zip(a, b, strict=True)]


def _mean(gaps: Sequence[float]) -> float:
    mean = fmean(gaps)
    return mean if abs(mean) > ROUNDING else 0.0  # so that rounding errors do not break a tie


def interval(
    gaps: Sequence[float], alpha: float = ALPHA, groups: Sequence[Hashable] | None = None
) -> tuple[float, float] | tuple[None, None]:
    """95% interval of the mean of `gaps`: paired t, as in `scipy.stats.ttest_rel`. `alpha` replaces the 5%.

    If every problem differs by the same d, t would give an interval of width 0. Instead, the interval assumes that,
    with 95% confidence, at most ``1 - .05**(1/P)`` of all problems behave differently from these P, and that their
    differences lie between -1 and 1. A single problem has no interval.

    Problems of one of the `groups` often pass or fail together, so they count as one observation. The mean over P
    problems in G clusters has the variance ``G / (G - 1) * sum(u_g ** 2) / P ** 2``, where ``u_g`` is the sum of a
    cluster's deviations (Cameron and Miller 2015, A Practitioner's Guide to Cluster-Robust Inference), and t has G - 1
    degrees of freedom. With few clusters (below about 20) the interval is still somewhat too narrow.
    """
    clusters = by_group(gaps, groups)
    if (count := len(clusters)) < 2:
        return None, None
    mean, means = _mean(gaps), [fmean(cluster) for cluster in clusters]
    if max(means) - min(means) <= ROUNDING:
        share = 1 - alpha ** (1 / count)
        return mean - share * (1 + mean), mean + share * (1 - mean)

    from scipy.special import stdtrit  # importing scipy.stats takes a second, and most comparisons do not need it

    deviations = (math.fsum(gap - mean for gap in cluster) for cluster in clusters)
    standard_error = math.sqrt(count / (count - 1) * math.fsum(u * u for u in deviations)) / len(gaps)
    half_width = float(stdtrit(count - 1, 1 - alpha / 2)) * standard_error
    return max(-1.0, mean - half_width), min(1.0, mean + half_width)


def widen_interval(low: float, high: float, gaps: Sequence[float], alpha: float = ALPHA) -> tuple[float, float]:
    """Widen the t interval of a difference that is not significant, so that it contains 0.

    The t interval assumes normally distributed differences. It is too narrow if few problems differ, or if the exact
    test contradicts it. So it is extended to the distribution-free bounds of `halo_forge.comparison.margin`.
    """
    from halo_forge.comparison.margin import margin_interval  # imports numpy, which most commands do without

    safe_low, safe_high = margin_interval(gaps, alpha)
    return min(low, safe_low, 0.0), max(high, safe_high, 0.0)


def sign_flip(a: Counts, b: Counts, k: int, groups: Sequence[Hashable] | None = None) -> tuple[float, Method]:
    """Test whether two results have equal pass@k, and return the two-sided p-value and the method used.

    The p-value is how often random signs on the per-problem differences d give a mean at least as far from 0 as the
    observed one. The problems of one of the `groups` share their sign, so d is then the sum of their differences.

    It is exact if the d are whole multiples of one fraction with a manageable denominator (always so for k = 1 and
    equal n, up to some ten thousand problems). If all non-zero differences have the same size, this is McNemar's exact
    test on the numbers above and below 0. Otherwise `scipy.stats.permutation_test` is used with `RESAMPLES` draws and a
    fixed seed.
    """
    gaps = _integer_gaps(a, b, k)
    if gaps is None:
        return _permutation_test(score_gaps(a, b, k), groups)
    nonzero = [gap for gap in map(sum, by_group(gaps, groups)) if gap]
    if len({abs(gap) for gap in nonzero}) == 1:  # all have the same size, so only their signs count
        return _sign_test(sum(gap > 0 for gap in nonzero), sum(gap < 0 for gap in nonzero)), Method.MCNEMAR
    # The sum of +-|d| is at least as far from 0 as the observed one if the terms of one sign add up to at most this.
    limit = (sum(map(abs, nonzero)) - abs(sum(nonzero))) // 2
    if limit > _MAX_CELLS or limit * len(nonzero) > _MAX_ADDITIONS:
        return _permutation_test(score_gaps(a, b, k), groups)
    return lower_tail(sorted(map(abs, nonzero)), limit), Method.EXACT


def _sign_test(above: int, below: int) -> float:
    """The p-value of `scipy.stats.binomtest`, which takes a second to import and a millisecond for each call."""
    fewer, more = sorted((above, below))
    if more - fewer <= 1:  # no split is more even
        return 1.0
    from scipy.special import betainc

    return 2 * float(betainc(more, fewer + 1, 0.5))


def lower_tail(sizes: list[int], limit: int) -> float:
    """Twice the probability that a random subset of `sizes` adds up to `limit` or less."""
    import numpy as np

    chance = np.zeros(limit + 1)  # the probability of each sum
    chance[0] = 1.0
    largest_sum = 0
    for size in sizes:  # in ascending order, so that few sums are reachable at first
        largest_sum = min(limit, largest_sum + size)
        if size <= limit:
            chance[size : largest_sum + 1] += chance[: largest_sum + 1 - size].copy()
        chance[: largest_sum + 1] *= 0.5
    return min(1.0, 2 * float(chance.sum()))


def _integer_gaps(a: Counts, b: Counts, k: int) -> list[int] | None:
    """The per-problem differences in pass@k, scaled to the smallest integers; ``None`` if that would take too long."""
    if k > 1 and max(n for n, _ in (*a, *b)) > _MAX_EXACT_SAMPLES:
        return None
    fractions = [exact_pass_at_k(*x, k) - exact_pass_at_k(*y, k) for x, y in zip(a, b, strict=True)]
    common_denominator = math.lcm(*{fraction.denominator for fraction in fractions})
    gaps = [fraction.numerator * (common_denominator // fraction.denominator) for fraction in fractions]
    divisor = math.gcd(*gaps)
    return [gap // divisor for gap in gaps] if divisor else gaps


def _permutation_test(gaps: Sequence[float], groups: Sequence[Hashable] | None) -> tuple[float, Method]:
    """The permutation p-value of the differences `gaps`: how often random signs give a mean at least as far from 0."""
    gaps = [gap for gap in map(sum, by_group(gaps, groups)) if abs(gap) > ROUNDING]  # the sign of 0 does not matter
    if len(gaps) < 2 or _mean(gaps) == 0:  # no choice of signs gives a mean that is nearer to 0
        return 1.0, Method.EXACT
    import numpy as np
    from scipy.stats import permutation_test

    test = permutation_test(
        (np.array(gaps),),
        lambda x, axis: x.mean(axis=axis).round(12),  # so that rounding errors do not break a tie
        permutation_type="samples",
        vectorized=True,
        n_resamples=RESAMPLES,
        batch=1000,  # batches that fit the CPU cache are several times as fast
        rng=SEED,
    )
    is_exact = 2 ** len(gaps) <= RESAMPLES  # scipy then uses every permutation once
    return float(test.pvalue), Method.EXACT if is_exact else Method.RESAMPLED


def by_group[Number: (int, float)](gaps: Sequence[Number], groups: Sequence[Hashable] | None) -> list[list[Number]]:
    """The gaps of each group. Without `groups`, each gap is a group of its own."""
    members: dict[Hashable, list[Number]] = {}
    for gap, group in zip(gaps, groups or range(len(gaps)), strict=True):
        members.setdefault(group, []).append(gap)
    return list(members.values())


def group_means(gaps: Sequence[float], groups: Sequence[Hashable] | None) -> list[float]:
    """One observation for each group: its mean gap."""
    return [fmean(members) for members in by_group(gaps, groups)]


def grouped_interval(gaps: Sequence[float], groups: Sequence[str] | None, alpha: float = ALPHA) -> tuple[float, float]:
    """`margin_interval` where the problems of one group are one observation."""
    from halo_forge.comparison.margin import margin_interval  # imports numpy

    low, high = margin_interval(group_means(gaps, groups), alpha)
    return min(low, fmean(gaps)), max(high, fmean(gaps))  # groups of different sizes have another mean


def holm(p_values: Sequence[float], untested: int = 0) -> list[float]:
    """Apply Holm's correction for multiple tests to the p-values, keeping their order. A single one is unchanged.

    The i-th smallest of m (from 0) becomes ``p * (m - i)``, at most 1, and no smaller than those before it. If values
    up to 5% count as significant, the chance of any false alarm among all tests is then at most 5%.
    `untested` further tests count as if their p-values were 1.
    """
    corrected = [0.0] * len(p_values)
    largest = 0.0
    for rank, index in enumerate(sorted(range(len(p_values)), key=lambda i: p_values[i])):
        largest = max(largest, min(1.0, p_values[index] * (len(p_values) + untested - rank)))
        corrected[index] = largest
    return corrected
