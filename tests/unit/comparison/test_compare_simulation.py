"""Do the intervals hold what they promise, and does the verdict raise false alarms? Many runs of a known model.

A problem's pass rate is drawn from a Beta distribution; two models have it in common or, on one problem of five, draw
their own. So both are equally good on problems of this kind, and their true pass@k is known.
"""

from __future__ import annotations

import math

import numpy as np
import pytest

from halo_forge.comparison.build import build_comparison
from halo_forge.comparison.types import Pair
from halo_forge.metrics import mean_pass_at_k
from support.results.comparing import discordant, result

pytestmark = pytest.mark.nightly

ALPHA, BETA = 0.6, 0.9
RUNS = 800


def true_pass_at_k(k: int) -> float:
    """1 - E[(1-p)^k] with p from the Beta distribution."""
    return 1 - math.prod((BETA + i) / (ALPHA + BETA + i) for i in range(k))


@pytest.mark.parametrize(("problems", "samples", "k"), [(164, 1, 1), (50, 10, 1), (100, 5, 3)])
def test_coverage_and_false_alarms(problems: int, samples: int, k: int) -> None:
    rng = np.random.default_rng([problems, samples, k])
    truth = true_pass_at_k(k)
    covered = covered_gap = alarms = 0
    for _ in range(RUNS):
        shared, own = rng.beta(ALPHA, BETA, problems), rng.beta(ALPHA, BETA, problems)
        rates = [shared, np.where(rng.random(problems) < 0.2, own, shared)]
        a, b = ([(samples, int(c)) for c in rng.binomial(samples, rate)] for rate in rates)
        found = mean_pass_at_k(a, k)
        assert found.low is not None
        assert found.high is not None
        covered += found.low <= truth <= found.high
        (pair,) = build_comparison([result("a", a), result("b", b)], "a", [k]).pairs
        assert pair.low is not None
        assert pair.high is not None
        covered_gap += pair.low <= 0 <= pair.high
        alarms += bool(pair.distinguishable)
    assert 0.92 <= covered / RUNS <= 0.99
    assert 0.92 <= covered_gap / RUNS <= 0.99
    assert alarms / RUNS <= 0.06


@pytest.mark.extended
def test_a_real_difference_is_found() -> None:
    rng = np.random.default_rng(1)
    found = 0
    for _ in range(50):
        rate = rng.beta(ALPHA, BETA, 164)
        a = [(10, int(c)) for c in rng.binomial(10, rate)]
        b = [(10, int(c)) for c in rng.binomial(10, np.minimum(1, rate + 0.1))]
        found += bool(build_comparison([result("a", a), result("b", b)], "a", [1]).pairs[0].distinguishable)
    assert found >= 45


def pairs_with_gain(share: float, problems: int, samples: int, runs: int) -> list[Pair]:
    """Comparisons in which the baseline fails every problem, and the other model solves a share of them."""
    rng = np.random.default_rng(problems)
    base = result("base", [(samples, 0)] * problems)
    drawn = ([(samples, samples * int(gained)) for gained in rng.random(problems) < share] for _ in range(runs))
    return [build_comparison([base, result("new", counts)], "base", [1]).pairs[0] for counts in drawn]


def test_the_interval_covers_a_gain_on_few_problems() -> None:
    """The t interval alone covers it in 88% of these runs."""
    pairs = pairs_with_gain(0.04, 100, 1, 300)
    assert np.mean([(pair.low or 0) <= 0.04 <= (pair.high or 0) for pair in pairs]) >= 0.95


@pytest.mark.parametrize("problems", [12, 30])
def test_a_gap_that_is_called_detectable_is_detected_four_times_in_five(problems: int) -> None:
    stated = [pair.smallest_gap for pair in pairs_with_gain(6 / problems, problems, 1, 40) if pair.smallest_gap]
    found = pairs_with_gain(float(np.median(stated)), problems, 1, 150)
    assert np.mean([pair.distinguishable for pair in found]) >= 0.75


def test_the_problems_that_are_asked_for_detect_the_gap_four_times_in_five() -> None:
    new, base = discordant(3, 0, 27)
    (pair,) = build_comparison([result("base", base), result("new", new)], "base", [1]).pairs
    assert pair.problems_needed is not None
    found = pairs_with_gain(0.1, pair.problems_needed, 1, 150)
    assert 0.75 <= np.mean([one.distinguishable for one in found]) <= 0.97
