"""The planned looks of `benchmark decide`: how often the rule errs on known models, and when it stops."""

from __future__ import annotations

import math
from typing import Any

import numpy as np
import pytest
from scipy.stats import binom

from halo_forge.comparison.interim import Conclusion, Look, Question, examine, fewest_problems, plan_looks
from support.results.deciding import drawn, last_look

MARGIN = 0.03


def models(problems: int, rate: float, loss: float, runs: int, rng: np.random.Generator) -> tuple[Any, Any]:
    """Chances of two models on new problems in each run. The second is `loss` below the first on all such problems.

    Both have their own chance on a fifth of the problems. The loss is of the kind that is hardest to see: the second
    model fails completely on a few problems.
    """
    shared, own = rng.beta(1.5 * rate, 1.5 * (1 - rate), (2, runs, problems))
    second = np.where(rng.random(shared.shape) < 0.2, own, shared)
    return shared, np.where(rng.random(shared.shape) < loss / rate, 0.0, second)


def wrongly_decided(problems: int, rate: float, loss: float, runs: int) -> int:
    """Equal models must not be told apart, and one exactly at the margin must neither pass nor fail the gate."""
    rng = np.random.default_rng([problems, round(100 * rate), round(100 * loss)])
    question = Question.of("no-worse", 100 * loss) if loss else Question()
    both = (drawn(chances, 20, rng) for chances in models(problems, rate, loss, runs, rng))
    ends = (last_look(a, b, question) for a, b in zip(*both, strict=True))
    return sum(question.is_settled(end.low, end.high) for end in ends)


def at_most_5_percent(runs: int) -> float:
    return 0.05 * runs + 2 * math.sqrt(0.05 * 0.95 * runs)


@pytest.mark.nightly
@pytest.mark.parametrize("loss", [0.0, MARGIN], ids=["equal", "at the margin"])
@pytest.mark.parametrize(("problems", "runs"), [(16, 100), (164, 50), (1000, 15)])
def test_few_runs_are_wrongly_decided(problems: int, runs: int, loss: float) -> None:
    wrong = [wrongly_decided(problems, rate, loss, runs) for rate in (0.04, 0.5, 0.97)]
    assert sum(wrong) <= at_most_5_percent(3 * runs)


@pytest.mark.nightly
@pytest.mark.timeout(1200)
@pytest.mark.parametrize("loss", [0.0, MARGIN], ids=["equal", "at the margin"])
@pytest.mark.parametrize("rate", [0.04, 0.5, 0.97])
@pytest.mark.parametrize("problems", [16, 164, 1000])
def test_at_most_5_percent_are_wrongly_decided(problems: int, rate: float, loss: float) -> None:
    assert wrongly_decided(problems, rate, loss, 500) <= at_most_5_percent(500)


def test_a_clear_loss_is_found_with_a_small_part_of_the_samples() -> None:
    rng = np.random.default_rng(0)
    both = (drawn(chances, 20, rng) for chances in models(400, 0.5, 0.2, 20, rng))
    ends = [last_look(a, b, Question()) for a, b in zip(*both, strict=True)]
    assert {Question().finding(end.low, end.high) for end in ends} == {Conclusion.WORSE}
    assert sum(end.look.problems * end.look.samples for end in ends) < 20 * 400 * 20 / 30


@pytest.mark.parametrize(("problems", "samples"), [(1, 1), (16, 20), (33, 3), (164, 1), (400, 20), (10**6, 10**4)])
def test_the_looks_grow_to_the_whole_run_and_share_the_5_percent(problems: int, samples: int) -> None:
    looks = plan_looks(problems, samples)
    sizes = [look.problems * look.samples for look in looks]
    assert sizes == sorted(set(sizes))
    assert (looks[-1].problems, looks[-1].samples) == (problems, samples)
    assert sum(look.alpha for look in looks) == pytest.approx(0.05)


@pytest.mark.parametrize("passed", [0, 2])
@pytest.mark.parametrize("margin", [None, 3])
def test_verdicts_that_are_all_alike_leave_doubt_and_end_the_sampling(passed: int, margin: float | None) -> None:
    counts, question = [(2, passed)] * 40, Question.of(None, margin)
    found = examine(counts, counts, Look(40, 2, 0.005), Look(40, 20, 0.025), question)
    assert found.low < -0.1 < 0.1 < found.high
    assert question.finding(found.low, found.high) is Conclusion.UNDECIDED

    many = [(16, 8 * passed)] * 40
    assert examine(many, many, Look(40, 16, 0.005), Look(40, 20, 0.025), question).is_hopeless


def test_two_failures_a_problem_do_not_rule_out_rare_passes() -> None:
    counts = [(2, 0)] * 30
    assert not examine(counts, counts, Look(30, 2, 0.005), Look(30, 20, 0.025), Question()).is_hopeless


@pytest.mark.parametrize(("problems", "true_difference"), [(32, 0.11), (50, 0.07), (164, 0.021)])
def test_the_interval_holds_if_few_problems_differ(problems: int, true_difference: float) -> None:
    look, error_rate = Look(problems, 1, 0.025), 0.0
    for wins in range(20):
        candidate = [(1, 1)] * wins + [(1, 0)] * (problems - wins)
        found = examine([(1, 0)] * problems, candidate, look, look, Question())
        if not found.low <= true_difference <= found.high:
            error_rate += binom.pmf(wins, problems, true_difference)
    assert error_rate <= look.alpha


def test_sampling_goes_on_while_it_may_still_settle_the_question() -> None:
    rng = np.random.default_rng(1)
    a, b = ([(2, int(c)) for c in rng.binomial(2, rate, 100)] for rate in (0.5, 0.55))
    found = examine(a, b, Look(100, 2, 0.005), Look(100, 20, 0.025), Question())
    assert not Question().is_over(found)


@pytest.mark.parametrize(
    ("require", "margin", "samples", "fewest"), [(None, None, 1, 6), (None, None, 20, 7), ("no-worse", 3, 20, 7)]
)
def test_the_fewest_problems_that_can_settle_anything(
    require: str | None, margin: float | None, samples: int, fewest: int
) -> None:
    assert fewest_problems(Question.of(require, margin), samples) == fewest  # 2 ** (1 - n) is within the last level


@pytest.mark.parametrize("margin_points", [0.0, 5.0])
def test_a_win_in_one_group_of_four_decides_nothing(margin_points: float) -> None:
    baseline, candidate = [(1, 0)] * 32, [(1, 1)] * 8 + [(1, 0)] * 24
    look, question = Look(32, 1, 0.05), Question(margin_points=margin_points)
    assert examine(baseline, candidate, look, look, question).low > 0
    assert examine(baseline, candidate, look, look, question, [str(n // 8) for n in range(32)]).low <= 0


def test_more_samples_are_hopeless_if_the_groups_are_too_few_for_the_margin() -> None:
    baseline, candidate = [(2, 1), (2, 2), (2, 1), (2, 0)] * 50, [(2, 2), (2, 1), (2, 0), (2, 1)] * 50
    looks, question = (Look(200, 2, 0.005), Look(200, 20, 0.025)), Question.of("equivalent", 8)
    assert not question.is_over(examine(baseline, candidate, *looks, question))
    assert examine(baseline, candidate, *looks, question, [str(n // 10) for n in range(200)]).is_hopeless
