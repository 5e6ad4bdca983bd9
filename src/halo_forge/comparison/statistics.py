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
from fractions import Fraction
from functools import lru_cache

from halo_forge.comparison.types import Method
from halo_forge.metrics import pass_at_k

Counts = Sequence[tuple[int, int]]

RESAMPLES = 9999
SEED = 0  # for resampling, so that the same files give the same p-value
_ALPHA = 0.05
_ROUNDING = 1e-12  # differences up to this are rounding errors
_EXACT_SAMPLES = 2_000  # above this n, binomials for k > 1 are too large to sum for every problem
_MAX_CELLS = 20_000_000  # of the exact distribution: 160 MB
_MAX_STEPS = 500_000_000  # additions, about a second; beyond that, resampling is as fast


@dataclass(frozen=True, slots=True)
class Difference:
    """Mean pass@k of a minus that of b, on the same problems.

    Attributes:
        value: in [-1, 1].
        low, high: 95% interval for new problems of the same kind; ``None`` with a single problem.
        p_value: two-sided, from the sign-flip distribution.
    """

    value: float
    low: float | None
    high: float | None
    p_value: float
    method: Method


def difference(a: Counts, b: Counts, k: int, alpha: float = _ALPHA) -> Difference:
    """The difference in mean pass@k between two results, with its confidence interval and p-value.

    Needs at least one problem, and at least k samples of each.

    The interval errs in a share `alpha` of all cases.

    Raises:
        ValueError: the numbers of problems differ or are 0, or n < k for any problem.
    """
    if len(a) != len(b) or not a:
        raise ValueError(f"need the same problems, at least one, got {len(a)} and {len(b)}")
    known = {pair: pass_at_k(*pair, k) for pair in {*a, *b}}
    values_a, values_b = ([known[pair] for pair in counts] for counts in (a, b))
    gaps = [x - y for x, y in zip(values_a, values_b, strict=True)]
    value = math.fsum(gaps) / len(gaps)
    p, method = sign_flip(a, b, k)
    low, high = interval(values_a, values_b, alpha)
    return Difference(value, low, high, p, method)


def interval(a: Sequence[float], b: Sequence[float], alpha: float = _ALPHA) -> tuple[float, float] | tuple[None, None]:
    """95% interval of the mean of ``a - b``: paired t, as in `scipy.stats.ttest_rel`. `alpha` replaces the 5%.

    If every problem differs by the same d, t would give an interval of width 0. Instead, the interval assumes that,
    with 95% confidence, at most ``1 - .05**(1/P)`` of all problems behave differently from these P, and that their
    differences lie between -1 and 1. A single problem has no interval.
    """
    if len(a) < 2:
        return None, None
    gaps = [x - y for x, y in zip(a, b, strict=True)]
    if max(gaps) - min(gaps) <= _ROUNDING:
        share = 1 - alpha ** (1 / len(gaps))
        return gaps[0] - share * (1 + gaps[0]), gaps[0] + share * (1 - gaps[0])
    from scipy.special import stdtrit  # importing scipy.stats takes a second, and most comparisons do not need it

    mean = math.fsum(gaps) / len(gaps)
    reach = float(stdtrit(len(gaps) - 1, 1 - alpha / 2)) * math.sqrt(_variance(gaps, mean) / len(gaps))
    return max(-1.0, mean - reach), min(1.0, mean + reach)


def widened(low: float, high: float, gaps: Sequence[float], alpha: float = _ALPHA) -> tuple[float, float]:
    """Widen the t interval of a difference that is not significant, so that it contains 0.

    t assumes normal differences. If few problems differ, or the exact test contradicts it, it is too narrow. The bounds
    of `halo_forge.comparison.margin` assume nothing, so the result includes them.
    """
    from halo_forge.comparison.margin import margin_interval  # imports numpy, which most commands do without

    safe_low, safe_high = margin_interval(gaps, alpha)
    return min(low, safe_low, 0.0), max(high, safe_high, 0.0)


def _variance(gaps: Sequence[float], mean: float) -> float:
    """Sample variance. For a single problem it is unknown, and 0 is returned."""
    return math.fsum((gap - mean) ** 2 for gap in gaps) / (len(gaps) - 1) if len(gaps) > 1 else 0.0


def sign_flip(a: Counts, b: Counts, k: int) -> tuple[float, Method]:
    """Test whether two results have equal pass@k, and return the two-sided p-value and the method used.

    The p-value is how often random signs on the per-problem differences d give a mean at least as far from 0 as the
    observed one.

    It is exact if the d are whole multiples of one fraction with a manageable denominator (always so for k = 1 and
    equal n, up to some ten thousand problems). If all non-zero differences have the same size, this is McNemar's exact
    test on the numbers above and below 0. Otherwise `scipy.stats.permutation_test` is used with `RESAMPLES` draws and a
    fixed seed.
    """
    steps = _integer_gaps(a, b, k)
    if steps is None:
        return _resampled(a, b, k)
    moved = [step for step in steps if step]
    if not moved:
        return 1.0, Method.EXACT
    if len({abs(step) for step in moved}) == 1:
        from scipy.stats import binomtest

        return float(binomtest(sum(step > 0 for step in moved), len(moved)).pvalue), Method.MCNEMAR
    # The sum of +-|d| is at least as far from 0 as the observed one if the terms of one sign add up to at most this.
    most = (sum(map(abs, moved)) - abs(sum(moved))) // 2
    if most > _MAX_CELLS or most * len(moved) > _MAX_STEPS:
        return _resampled(a, b, k)
    return _lower_tail(sorted(map(abs, moved)), most), Method.EXACT


def _lower_tail(steps: list[int], most: int) -> float:
    """Twice the probability that a random subset of `steps` adds up to `most` or less."""
    import numpy as np

    chance = np.zeros(most + 1)
    chance[0] = 1.0
    reach = 0
    for step in steps:  # short ones first, while few sums are reachable
        reach = min(most, reach + step)
        if step <= most:
            chance[step : reach + 1] += chance[: reach + 1 - step].copy()
        chance[: reach + 1] *= 0.5
    return min(1.0, 2 * float(chance.sum()))


def _integer_gaps(a: Counts, b: Counts, k: int) -> list[int] | None:
    """The per-problem differences in pass@k, scaled to the smallest integers; ``None`` if that would take too long."""
    if k > 1 and max(n for n, _ in (*a, *b)) > _EXACT_SAMPLES:
        return None
    fractions = [_fraction(*x, k) - _fraction(*y, k) for x, y in zip(a, b, strict=True)]
    unit = math.lcm(*{fraction.denominator for fraction in fractions})
    steps = [fraction.numerator * (unit // fraction.denominator) for fraction in fractions]
    common = math.gcd(*steps)
    return [step // common for step in steps] if common else steps


@lru_cache(maxsize=65536)
def _fraction(n: int, c: int, k: int) -> Fraction:
    """pass@k as an exact fraction: ``1 - C(n-c, k) / C(n, k)``."""
    every = math.comb(n, k)
    return Fraction(every - math.comb(n - c, k), every)


def _resampled(a: Counts, b: Counts, k: int) -> tuple[float, Method]:
    gaps = [pass_at_k(*x, k) - pass_at_k(*y, k) for x, y in zip(a, b, strict=True)]
    moved = [gap for gap in gaps if gap]  # the sign of 0 does not matter
    every = 2 ** len(moved) <= RESAMPLES  # scipy then uses every permutation once
    return _permuted(moved), Method.EXACT if every else Method.RESAMPLED


def _permuted(gaps: Sequence[float]) -> float:
    """The permutation p-value of the differences `gaps`: how often random signs give a mean at least as far from 0."""
    if len(gaps) < 2:  # both signs are equally far from 0
        return 1.0
    import numpy as np
    from scipy.stats import permutation_test

    found = permutation_test(
        (np.array(gaps),),
        lambda x, axis: x.mean(axis=axis),
        permutation_type="samples",
        vectorized=True,
        n_resamples=RESAMPLES,
        batch=1000,  # batches that fit the CPU cache are several times as fast
        rng=SEED,
    )
    return float(found.pvalue)


@dataclass(frozen=True, slots=True)
class ClusteredMean:
    """A mean difference over P problems in G clusters.

    Attributes:
        low, high: 95% interval; ``None`` with a single cluster. It contains 0 if `p_value` is above 5%.
        p_value: two-sided.
    """

    value: float
    low: float | None
    high: float | None
    p_value: float
    clusters: int
    method: Method


def clustered_mean(gaps: Sequence[float], groups: Sequence[Hashable], alpha: float = _ALPHA) -> ClusteredMean:
    """The mean of `gaps`, one for each problem, where the problems of one group count as one observation.

    Two problems of one concept pass or fail together more often than two problems of different concepts, so an interval
    that treats all problems as independent is too narrow. Here the mean over P problems has a standard error over G
    clusters, ``G / (G - 1) * sum(u_g ** 2) / P ** 2`` (squared), where ``u_g`` is the sum of a cluster's deviations.
    This is the cluster-robust variance of Cameron and Miller 2015, A Practitioner's Guide to Cluster-Robust Inference,
    for a mean. The t distribution has G - 1 degrees of freedom, and signs are flipped by cluster. If each cluster has
    one problem, the result is that of `difference`.

    Limits: with few clusters (below about 20) the interval is still somewhat too narrow.

    Raises:
        ValueError: there are no gaps, or their number differs from that of the groups.
    """
    if not gaps or len(gaps) != len(groups):
        raise ValueError(f"need a group for each gap, at least one, got {len(gaps)} and {len(groups)}")
    mean = math.fsum(gaps) / len(gaps)
    members = by_group(gaps, groups)
    count = len(members)
    low, high = None, None
    if count > 1 and max(gaps) - min(gaps) <= _ROUNDING:
        low, high = interval([mean] * count, [0.0] * count, alpha)
    elif count > 1:
        from scipy.special import stdtrit

        deviations = (math.fsum(gap - mean for gap in cluster) for cluster in members)
        error = math.sqrt(count / (count - 1) * math.fsum(u * u for u in deviations)) / len(gaps)
        reach = float(stdtrit(count - 1, 1 - alpha / 2)) * error
        low, high = max(-1.0, mean - reach), min(1.0, mean + reach)
    moved = [total for cluster in members if abs(total := math.fsum(cluster)) > _ROUNDING]
    p_value = _permuted(moved)
    if low is not None and high is not None and (low > 0 or high < 0) and p_value > alpha:
        low, high = widened(low, high, [math.fsum(cluster) / len(cluster) for cluster in members], alpha)
    method = Method.EXACT if 2 ** len(moved) <= RESAMPLES else Method.RESAMPLED
    return ClusteredMean(mean, low, high, p_value, count, method)


def by_group(gaps: Sequence[float], groups: Sequence[Hashable]) -> list[list[float]]:
    """The gaps of each group."""
    members: dict[Hashable, list[float]] = {}
    for gap, group in zip(gaps, groups, strict=True):
        members.setdefault(group, []).append(gap)
    return list(members.values())


def holm(p_values: Sequence[float]) -> list[float]:
    """Apply Holm's correction for multiple tests to the p-values, keeping their order. A single one is unchanged.

    The i-th smallest of m (from 0) becomes ``p * (m - i)``, at most 1, and no smaller than those before it. If values
    up to 5% count as significant, the chance of any false alarm among all tests is then at most 5%.
    """
    corrected = [0.0] * len(p_values)
    so_far = 0.0
    for rank, which in enumerate(sorted(range(len(p_values)), key=lambda i: p_values[i])):
        so_far = max(so_far, min(1.0, p_values[which] * (len(p_values) - rank)))
        corrected[which] = so_far
    return corrected
