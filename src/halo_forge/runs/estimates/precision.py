"""Predicts for a run's plan how wide the interval of pass@1 will be, and the smallest detectable difference.

The width is an upper bound. The difference is an estimate, because it depends on how much two models disagree.
"""

from __future__ import annotations

import math
from collections.abc import Iterable

from halo_forge.metrics import wilson_interval
from halo_forge.types.plan import Precision

ALPHA = 0.05
_POWER = 0.8
# Assumed variance of the per-problem difference between two typical models: a constant part, and a sampling part that
# is divided by the number of samples. With one sample each, such models disagree on a quarter of the problems.
_MODEL_VARIANCE, _SAMPLING_VARIANCE = 0.05, 0.20


def least_precise(precisions: Iterable[Precision]) -> Precision:
    """The one that limits a comparison of several models on a benchmark."""
    return max(precisions, key=lambda one: (one.smallest_difference or math.inf, one.half_width or math.inf))


def half_width(problems: int) -> float | None:
    """Half the width of the widest interval of `mean_pass_at_k`: at 50%, if each problem always or never passes."""
    if problems < 2:
        return None
    from scipy.special import stdtrit

    low, high = wilson_interval(0.5, problems, float(stdtrit(problems - 1, 1 - ALPHA / 2)))
    return (high - low) / 2


def smallest_difference(problems: int, samples: int, alpha: float = ALPHA) -> float | None:
    """The smallest difference that the paired test detects with 80% power; ``None`` if it can detect none.

    This is `halo_forge.comparison.power.Power.smallest_gap` with an assumed variance. Quantiles of t and a
    continuity correction of one sample keep it right for few problems, where the exact test is coarse.
    """
    if 2 * 0.5**problems > alpha:  # the p-value if one model wins every problem
        return None
    from scipy.special import stdtrit

    quantiles = float(stdtrit(problems - 1, 1 - alpha / 2) + stdtrit(problems - 1, _POWER))
    variance = _MODEL_VARIANCE + _SAMPLING_VARIANCE / samples
    difference = quantiles * math.sqrt(variance / problems) + 1 / (problems * samples)
    return difference if difference < 1 else None
