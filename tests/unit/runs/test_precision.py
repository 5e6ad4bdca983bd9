"""What a plan promises, against simulated runs that go through the real interval and the real test."""

from __future__ import annotations

import numpy as np
import pytest
from scipy.optimize import brentq
from scipy.special import expit

from halo_forge.comparison.statistics import difference
from halo_forge.metrics import mean_pass_at_k
from halo_forge.runs.estimates.precision import half_width, smallest_difference

POPULATION = 50_000


def two_models(gap: float, random: np.random.Generator) -> np.ndarray:
    """Each model's chance on many problems: a shared difficulty, and its own strengths. Their means differ by `gap`."""
    logits = random.normal(0, 3.4, POPULATION) + random.normal(0, 1.3, (2, POPULATION))

    def chances(shift: float) -> np.ndarray:
        found: np.ndarray = expit(logits + np.array([[shift], [-shift]]))
        return found

    return chances(brentq(lambda shift: np.subtract(*chances(shift).mean(1)) - gap, -20, 20))


def simulated(problems: int, samples: int, alpha: float, runs: int) -> tuple[float, float]:
    """How often the planned difference is found, and the widest interval as a share of the planned one."""
    random, gap, bound = np.random.default_rng(0), smallest_difference(problems, samples, alpha), half_width(problems)
    assert gap is not None
    assert bound is not None
    chances, found, widest = two_models(gap, random), 0, 0.0
    for _ in range(runs):
        passed = random.binomial(samples, chances[:, random.integers(POPULATION, size=problems)]).tolist()
        a, b = ([(samples, count) for count in counts] for counts in passed)
        tested, rate = difference(a, b, 1, alpha), mean_pass_at_k(a, 1)
        assert tested.low is not None
        assert rate.low is not None
        assert rate.high is not None
        found += tested.p_value <= alpha and tested.low > 0
        widest = max(widest, (rate.high - rate.low) / 2)
    return found / runs, widest / bound


@pytest.mark.nightly
@pytest.mark.parametrize(("problems", "samples", "alpha"), [(30, 8, 0.05), (164, 1, 0.05), (164, 20, 0.025)])
def test_the_planned_difference_is_found_in_four_of_five_runs(problems: int, samples: int, alpha: float) -> None:
    power, width = simulated(problems, samples, alpha, runs=300)
    assert 0.72 < power < 0.9
    assert 0.75 < width <= 1 + 1e-12


def test_five_problems_settle_nothing() -> None:
    assert difference([(9, 9)] * 5, [(9, 0)] * 5, 1).p_value > 0.05
    assert smallest_difference(5, 9) is None
    assert smallest_difference(6, 9) is not None
