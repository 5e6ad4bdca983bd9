"""Which causes of failures a comparison names as changed."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Sequence

import pytest
from scipy.stats import binomtest, fisher_exact

from halo_forge.comparison.causes import compared_causes
from halo_forge.results.schema import CauseChange, ProblemCount, Result

PLANTED = "'int32' was not declared"
CAUSES = ["wrong value", *(f"error {letter}" for letter in "abcdefghijklmnopqrst")]
WEIGHTS = [4, *(1 / rank for rank in range(1, len(CAUSES)))]
SIZES = [(164, 1), (164, 5), (30, 5)]  # problems, and samples of each
DRAWS = 100

type Samples = Sequence[Sequence[str | None]]  # the causes of each problem's samples


def changes(before: Samples, *after: Samples) -> Sequence[CauseChange]:
    """Those of the first result after the baseline."""
    results = {}
    for name, run in enumerate((before, *after)):
        problems = {
            f"p{i}": ProblemCount(n=len(own), c=own.count(None), causes=Counter(filter(None, own)))
            for i, own in enumerate(run)
        }
        results[str(name)] = Result(pass_at_k={}, problems=problems)
    return compared_causes(results, "0", list(results)[1:]).changes["1"]


def two_draws(rng: random.Random, problems: int, samples: int) -> list[list[list[str | None]]]:
    """Two runs of one model, which has its own chance to pass each problem, and three ways to fail it."""
    habits = [(rng.betavariate(0.5, 0.5), rng.choices(CAUSES, WEIGHTS, k=3)) for _ in range(problems)]
    return [
        [[None if rng.random() < chance else rng.choice(ways) for _ in range(samples)] for chance, ways in habits]
        for _ in range(2)
    ]


@pytest.mark.extended
@pytest.mark.parametrize(("problems", "samples"), SIZES)
def test_a_fault_in_a_tenth_of_the_problems_is_named_first(problems: int, samples: int) -> None:
    rng, named_first = random.Random(1), 0
    for _ in range(DRAWS):
        before, after = two_draws(rng, problems, samples)
        for problem in rng.sample(range(problems), problems // 10):
            after[problem] = [PLANTED] * samples
        named_first += [change.cause for change in changes(before, after)[:1]] == [PLANTED]
    assert named_first >= DRAWS * 19 / 20


@pytest.mark.extended
@pytest.mark.parametrize(("problems", "samples"), SIZES)
def test_two_draws_of_one_model_seldom_differ(problems: int, samples: int) -> None:
    rng = random.Random(2)
    alarms = sum(bool(changes(*two_draws(rng, problems, samples))) for _ in range(DRAWS))
    assert alarms <= DRAWS / 20


@pytest.mark.parametrize(("grown", "shrunk", "tolerance"), [(12, 2, 1e-9), (60, 35, 0.05)])
def test_with_one_sample_the_test_is_mcnemars(grown: int, shrunk: int, tolerance: float) -> None:
    (change,) = changes([[None]] * grown + [["x"]] * shrunk, [["x"]] * grown + [[None]] * shrunk)
    assert change.p_holm == pytest.approx(binomtest(grown, grown + shrunk).pvalue, rel=tolerance)
    assert (change.problems, change.before) == (grown, shrunk / (grown + shrunk))


def test_unequal_numbers_of_samples_are_tested_exactly_and_corrected_for_all_results() -> None:
    before, after = [["x"] * 3] * 2, [[None] * 7] * 2
    p_value = 2 * fisher_exact([[3, 0], [0, 7]], alternative="greater").pvalue ** 2
    assert changes(before, after)[0].p_holm == pytest.approx(p_value)
    assert changes(before, after, before)[0].p_holm == pytest.approx(2 * p_value)


def test_a_change_in_one_problem_is_not_named() -> None:
    assert not changes([[None] * 50, ["x"] * 50], [["x"] * 50, ["x"] * 50])
