"""Tests whether one agent needs more tokens, steps or money than another, problem by problem.

The estimate is the ratio of the two means, which is what a bill shows. Costs have a long tail, so the test assumes no
distribution: it is the sign-flip test of the score. Flipping the signs of a subset of the problems makes the sum
smaller exactly if that subset's own ratio is above 1. So the ratios of random subsets give both the p-value and the
interval (J. A. Hartigan, Using Subsample Values as Typical Values, JASA 64 (1969) 1303-1317).
"""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right
from collections.abc import Hashable, Sequence
from dataclasses import dataclass, replace

from halo_forge.comparison.statistics import RESAMPLES, SEED, by_group, holm
from halo_forge.comparison.types import ALPHA, EffortChange, Pair
from halo_forge.results.schema import Effort, ProblemCount, Result

_BATCH = 1000  # subsets in memory at once
_ALPHA_SHARE = 0.5  # the score is tested too, and a reader takes either verdict for a difference


@dataclass(frozen=True, slots=True)
class _Ratio:
    """A ratio of sums, and those of random subsets in ascending order. A subset with 0/0 counts for both sides."""

    value: float
    subsets: Sequence[float]

    @property
    def p_value(self) -> float:
        above, below = len(self.subsets) - bisect_right(self.subsets, 1), bisect_left(self.subsets, 1)
        return min(1.0, 2 * (1 + RESAMPLES - max(above, below)) / (RESAMPLES + 1))

    def bounds(self, alpha: float) -> tuple[float, float]:
        """The ratios that the test does not reject at the level `alpha`."""
        rank = math.floor(alpha / 2 * (RESAMPLES + 1)) - (RESAMPLES - len(self.subsets))
        return (self.subsets[rank - 1], self.subsets[-rank]) if rank > 0 else (0.0, math.inf)


def with_effort(
    pairs: Sequence[Pair], results: Sequence[Result], baseline: str, ids: Sequence[str]
) -> tuple[Pair, ...]:
    """Add `Pair.effort` to the tested pairs with the baseline. Holm's correction covers all their measures."""
    problems = {result.name: result.problems or {} for result in results}
    ratios: dict[tuple[str, str], _Ratio] = {}  # by the result's name and the measure
    for pair in pairs:
        # `benchmark decide` stops by the score, which goes together with the effort.
        if pair.b == baseline and pair.p_value is not None and pair.look_alpha is None:
            a, b = ([problems[name][problem] for problem in ids] for name in (pair.a, pair.b))
            groups = [x.group or y.group or (problem,) for problem, x, y in zip(ids, a, b, strict=True)]
            for measure in Effort.model_fields:
                amounts_a, amounts_b = _amounts(a, measure, groups), _amounts(b, measure, groups)
                if any(amounts_a) and any(amounts_b):  # it is known, and not free
                    ratios[pair.a, measure] = _ratio(amounts_a, amounts_b)

    corrected = holm([ratio.p_value / _ALPHA_SHARE for ratio in ratios.values()])
    not_significant = sum(p_holm > ALPHA for p_holm in corrected)
    changes: dict[str, tuple[EffortChange, ...]] = {}
    for ((name, measure), ratio), p_holm in zip(ratios.items(), corrected, strict=True):
        # At the level where Holm's method has stopped, the interval agrees with the verdict.
        low, high = ratio.bounds(ALPHA if p_holm <= ALPHA else ALPHA * _ALPHA_SHARE / not_significant)
        change = EffortChange(measure, ratio.value - 1, low - 1, high - 1, p_holm)
        if math.isinf(high):
            change = replace(change, low=None, high=None)
        changes[name] = (*changes.get(name, ()), change)
    return tuple(replace(pair, effort=changes.get(pair.a, ())) if pair.b == baseline else pair for pair in pairs)


def _amounts(counts: Sequence[ProblemCount], measure: str, groups: Sequence[Hashable]) -> list[float]:
    """For each group, the sum of its problems' means per episode; empty if one of them is not known."""
    means = []
    for count in counts:
        if (amount := getattr(count.effort, measure, None)) is None:
            return []
        means.append(amount / count.n)
    return list(map(math.fsum, by_group(means, groups)))


def _ratio(a: Sequence[float], b: Sequence[float]) -> _Ratio:
    import numpy as np  # most commands do without it

    generator, amounts = np.random.default_rng(SEED), np.array([a, b]).T
    sizes = (min(_BATCH, RESAMPLES - start) for start in range(0, RESAMPLES, _BATCH))
    sums = np.concatenate([generator.integers(2, size=(size, len(a)), dtype=bool) @ amounts for size in sizes])
    with np.errstate(divide="ignore", invalid="ignore"):
        subsets = (sums[:, 0] / sums[:, 1]).round(12)  # so that rounding errors do not break a tie
    return _Ratio(round(math.fsum(a) / math.fsum(b), 12), np.sort(subsets[~np.isnan(subsets)]).tolist())
