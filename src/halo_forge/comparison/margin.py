"""The confidence interval that ``--require`` compares with ``--margin``, and the sample size that would narrow it.

The paired t interval reflects only the observed per-problem score differences (`gaps`). If a model fails completely on
3% of all problems, a sample of 50 often has none of them, and t wrongly puts it within 3 points. So our lower bound is
a quantile of the Bayesian bootstrap of the differences plus an extra one of -1, and the upper bound likewise with +1
(Gaffke's bound). For differences of 0 and 1 the upper bound is the Clopper-Pearson bound. With one sample per problem
the interval excludes 0 when McNemar's exact test does. Its width is never 0.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from statistics import NormalDist, fmean

import numpy as np
from numpy.typing import NDArray

from halo_forge.comparison.power import fewest_differing, power, smallest_sufficient
from halo_forge.comparison.types import ALPHA, Pair

_NEAR_0 = 1e-9  # a bound that only just excludes 0
_Z_FOR_POWER = 0.84  # standard errors, for a decision in 80% of cases
_MAX_SHIFT = 2.5  # standard errors by which new samples may move a difference
_MAX_PROBLEMS = 10_000_000
_MAX_SAMPLES = 1_000  # per problem

type Settles = Callable[[float, float], bool]
"""Whether an interval, as its lower and its upper bound, answers the question."""
_Array = NDArray[np.float64]


def margin_interval(gaps: Sequence[float], alpha: float = ALPHA) -> tuple[float, float]:
    """The interval of the mean of `gaps`, which lie in [-1, 1]. Each bound errs in at most ``alpha / 2`` of cases."""
    return _interval(*_histogram(gaps), alpha)


def with_sign(sign: float, low: float, high: float) -> tuple[float, float]:
    """The interval, made to agree with a test that found the difference above 0, below 0, or (`sign` 0) neither."""
    if sign == 0:
        return min(low, 0.0), max(high, 0.0)
    return (max(low, _NEAR_0), high) if sign > 0 else (low, min(high, -_NEAR_0))


def problems_to_settle(gaps: Sequence[float], settles: Settles, alpha: float = ALPHA) -> int | None:
    """The total number of problems with which a comparison of two models would be conclusive in 80% of cases.

    That holds for each bound, so it is as low as 60% if both are near their limits. It assumes that the true difference
    is the mean of `gaps`. ``None`` if no realistic number would do, because that difference lies right at the margin.
    """
    values, counts = _histogram(gaps)

    def is_enough(total: int) -> bool:
        return _probably_settles(values, counts * total / len(gaps), settles, alpha)

    return smallest_sufficient(len(gaps) + 1, _MAX_PROBLEMS, is_enough)


def more_problems(gaps: Sequence[float], pair: Pair, settles: Settles, alpha: float) -> int | None:
    """`problems_to_settle` beyond the present problems of `pair`, whose groups have the mean differences `gaps`."""
    if (groups := problems_to_settle(gaps, settles, alpha)) is None:
        return None
    if settles(*with_sign(fmean(gaps), -1, 1)):  # the paired test alone would do, and may need far fewer
        groups = min(groups, power(gaps, alpha, is_detected=False).problems_needed or groups)
    problems = pair.problems or 0
    needed = math.ceil(groups * problems / len(gaps))
    if not pair.distinguishable and not settles(0, 0):  # the interval excludes 0 only if the paired test does
        needed = max(needed, pair.problems_needed or pair.fewest_differing or 0)
    return needed - problems


def samples_to_settle(
    gaps: Sequence[float], samples: int, rerun_se: float, settles: Settles, alpha: float = ALPHA
) -> int | None:
    """The samples per problem that would probably make a comparison conclusive; ``None`` if no number probably would.

    Args:
        samples: the current number of samples per problem.
        rerun_se: the standard error of the mean gap for new samples. Only this part of the spread shrinks.
    """
    noise = min(rerun_se**2 * len(gaps), float(np.var(gaps)))

    def is_enough(total_samples: int) -> bool:
        return _probably_settles(*_histogram(shrink(gaps, noise * (1 - samples / total_samples))), settles, alpha)

    return smallest_sufficient(samples + 1, _MAX_SAMPLES, is_enough) if noise else None


def samples_may_settle(
    gaps: Sequence[float], samples: int, rerun_se: float, settles: Settles, alpha: float = ALPHA
) -> bool:
    """Whether any number of samples could make a comparison conclusive, allowing for noise in the observed mean gap.

    This imagines endless samples, so that the gaps lose their noise and keep only the spread between problems. Their
    true mean is unknown, so it tries the lowest and the highest likely one, and the one nearest to 0, which is best for
    showing equivalence. The arguments are those of `samples_to_settle`.
    """
    # A few samples that all pass or all fail show no noise. Laplace's rule says how often the next one differs.
    flip_chance = 1 / (samples + 2)
    error = max(rerun_se, math.sqrt(2 * flip_chance * (1 - flip_chance) / samples / len(gaps)))
    mean, without_noise = fmean(gaps), shrink(gaps, error**2 * len(gaps))
    half_width = normal_half_width(without_noise, alpha)

    def is_settled(shift: float) -> bool:
        low, high = margin_interval(np.clip(np.add(without_noise, shift), -1, 1).tolist(), alpha)
        # A gate takes the sign of the difference from the paired test, which needs fewer problems than these bounds.
        if len(gaps) >= fewest_differing(alpha) and abs(mean + shift) > half_width:
            low, high = with_sign(mean + shift, low, high)
        return settles(low, high)

    reach = _MAX_SHIFT * error
    return any(map(is_settled, (-reach, float(np.clip(-mean, -reach, reach)), reach)))


def shrink(gaps: Sequence[float], removed_variance: float) -> list[float]:
    """The gaps, moved towards their mean so that they lose this much variance, as they do with more samples."""
    mean, variance = fmean(gaps), float(np.var(gaps))
    scale = math.sqrt(max(0.0, 1 - removed_variance / variance)) if variance else 0.0
    return [mean + (gap - mean) * scale for gap in gaps]


def normal_half_width(gaps: Sequence[float], alpha: float) -> float:
    """How far from 0 the mean of `gaps` has to be for a significant paired test, by the normal approximation."""
    return NormalDist().inv_cdf(1 - alpha / 2) * float(np.std(gaps)) / math.sqrt(len(gaps))


def _histogram(gaps: Sequence[float]) -> tuple[_Array, _Array]:
    """The distinct gaps, and how often each occurs."""
    values, counts = np.unique(np.asarray(gaps, dtype=np.float64), return_counts=True)
    return values, counts.astype(np.float64)


def _interval(values: _Array, counts: _Array, alpha: float) -> tuple[float, float]:
    z = NormalDist().inv_cdf(1 - alpha / 2)
    return _lower_bound(values, counts, z), -_lower_bound(-values, counts, z)


def _lower_bound(values: _Array, counts: _Array, z: float) -> float:
    """The quantile of the Dirichlet-weighted mean, by the saddlepoint approximation instead of random draws.

    Weights proportional to ``count / (height + offset)`` solve the saddlepoint equation for the mean that they give. So
    one search, for the offset, finds the mean at which Barndorff-Nielsen's r* equals `z`.
    """
    from scipy.optimize import brentq

    heights, counts = np.append(values + 1, 0.0), np.append(counts, 1.0)  # distances from -1, plus one extra gap of -1
    spread = math.sqrt(counts @ (heights - np.average(heights, weights=counts)) ** 2)
    if spread < 1e-9:  # every gap is -1
        return -1.0

    def mean_at(offset: float) -> float:
        return float(np.average(heights, weights=counts / (heights + offset)))

    def r_star_minus_z(log_offset: float) -> float:
        offset = math.exp(log_offset)
        mean = mean_at(offset)
        # r is the root of the likelihood ratio statistic for this mean, and u is the standardised saddlepoint.
        r = math.sqrt(2 * counts @ np.log((heights + offset) / (mean + offset)))
        u = math.sqrt(counts @ ((heights - mean) / (heights + offset)) ** 2)
        return r + math.log(u / r) / r - z

    log_offset = brentq(r_star_minus_z, -100, math.log(3 * spread), xtol=1e-9)  # the root between these two bounds
    return mean_at(math.exp(log_offset)) - 1


def _probably_settles(values: _Array, counts: _Array, settles: Settles, alpha: float) -> bool:
    """Whether the interval for this `_histogram` of gaps still satisfies `settles` when it is widened for chance."""
    low, high = _interval(values, counts, alpha)
    deviations = values - np.average(values, weights=counts)
    allowance = _Z_FOR_POWER * math.sqrt(counts @ deviations**2) / counts.sum()
    return settles(low - allowance, high + allowance)
