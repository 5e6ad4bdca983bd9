"""The gate: its interval against exact values, its outcomes, its plans, and its error rate in seeded simulations."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from fractions import Fraction
from itertools import product

import numpy as np
import pytest
from scipy.stats import binomtest

from halo_forge.comparison import Candidate, GateOutcome, Requirement, Rule, compare
from halo_forge.comparison.margin import margin_interval
from halo_forge.errors import UserError
from halo_forge.report.content.gate_text import gate_lines
from support.results.comparing import RUN, changed, discordant, result

pytestmark = pytest.mark.extended

PASSED, FAILED, UNDECIDED = GateOutcome.PASSED, GateOutcome.FAILED, GateOutcome.UNDECIDED
Counts = list[tuple[int, int]]


def gated(new: Counts, base: Counts, require: str = "no-worse", margin: float | None = 3) -> Candidate:
    gate = compare([result("base", base), result("new", new)], require=require, margin=margin).gate
    assert gate is not None
    assert bool(gate) is gate.passed
    return gate.candidates[0]


@pytest.mark.parametrize(("lost", "problems"), [(0, 1), (0, 16), (0, 164), (1, 16), (5, 164), (400, 1000), (15, 16)])
def test_losses_alone_give_clopper_and_pearsons_bound(lost: int, problems: int) -> None:
    low, _ = margin_interval([-1.0] * lost + [0.0] * (problems - lost))
    assert -low == pytest.approx(binomtest(lost, problems).proportion_ci().high, rel=0.01)


@pytest.mark.parametrize("problems", [2, 16, 164])
def test_the_bounds_are_those_of_drawing_weights(problems: int) -> None:
    rng = np.random.default_rng(problems)
    gaps = rng.integers(-3, 8, problems) / 10
    weights = rng.dirichlet(np.ones(problems + 1), 40_000)
    drawn = np.quantile(weights @ np.append(gaps, -1), 0.025), np.quantile(weights @ np.append(gaps, 1), 0.975)
    assert margin_interval(list(gaps)) == pytest.approx(drawn, abs=0.02 * (drawn[1] - drawn[0]))


@pytest.mark.parametrize("incomplete", ["base", "new"])
def test_a_result_with_missing_samples_passes_no_gate(incomplete: str) -> None:
    results = {name: result(name, [(1, 1)] * 200) for name in ("base", "new")}
    results[incomplete] = changed(results[incomplete], missing=150)
    gate = compare(list(results.values()), require="no-worse", margin=3).gate
    assert gate is not None
    assert gate.outcome is UNDECIDED
    assert gate.candidates[0].why_not == f"{incomplete} lacks samples; finish its run"


@pytest.mark.parametrize(("tries", "outcome"), [(1, PASSED), (2, PASSED), (3, UNDECIDED)])
def test_only_the_compared_tries_have_to_be_complete(tries: int, outcome: GateOutcome) -> None:
    base, new = (result(name, [(1, 1)] * 200, RUN | {"tries": 3}) for name in ("base", "new"))
    new = changed(new, later_tries={2: {}, 3: {"missing": 1}})
    gate = compare([base, new], require="no-worse", margin=3, tries=tries).gate
    assert gate is not None
    assert gate.outcome is outcome


def test_equal_differences_give_no_interval_of_width_0() -> None:
    assert margin_interval([-1.0] * 16) == pytest.approx((-1, -0.588), abs=0.005)
    assert margin_interval([0.0] * 1_000_000) == pytest.approx((-3.69e-6, 3.69e-6), rel=0.01)


@pytest.mark.parametrize(
    ("counts", "no_worse", "better", "equivalent"),
    [
        ((0, 0, 164), PASSED, UNDECIDED, PASSED),
        ((0, 0, 16), UNDECIDED, UNDECIDED, UNDECIDED),
        ((0, 0, 1), UNDECIDED, UNDECIDED, UNDECIDED),
        ((30, 10, 124), PASSED, PASSED, FAILED),
        ((0, 60, 40), FAILED, FAILED, FAILED),
        ((10, 12, 142), UNDECIDED, UNDECIDED, UNDECIDED),
        ((0, 10, 990), PASSED, FAILED, PASSED),
    ],
)
def test_outcomes(counts: tuple[int, int, int], no_worse: str, better: str, equivalent: str) -> None:
    new, base = discordant(*counts)
    assert gated(new, base).outcome == no_worse
    assert gated(new, base, "better", None).outcome == better
    assert gated(new, base, "equivalent").outcome == equivalent


def test_a_margin_for_better_has_to_be_exceeded() -> None:
    new, base = discordant(50, 0, 950)
    assert [gated(new, base, "better", margin).outcome for margin in (3, 5, 8)] == [PASSED, UNDECIDED, FAILED]


def test_the_gate_agrees_with_the_paired_test_about_0() -> None:
    new, base = [(10, 6)] * 8 + [(10, 5)] * 8, [(10, 5)] * 16
    assert compare([result("base", base), result("new", new)]).pairs[0].direction == "better"
    assert gated(new, base, "better", None).outcome == gated(new, base).outcome == PASSED
    assert gated(base, new, "better", None).outcome == FAILED


def test_every_model_has_to_pass() -> None:
    worse, base = discordant(0, 60, 940)
    totals = changed(result("totals", base), problems=None)
    for others, outcome in (([], PASSED), ([totals], UNDECIDED), ([totals, result("worse", worse)], FAILED)):
        gate = compare([result("base", base), result("same", base), *others], require="no-worse", margin=3).gate
        assert gate is not None
        assert gate.outcome == outcome


@pytest.mark.parametrize(
    ("require", "margin", "says"),
    [
        (None, 3, "--margin needs --require"),
        ("worse", 3, "choose one of no-worse, better, equivalent"),
        ("no-worse", None, "needs a margin"),
        ("equivalent", 0, "needs a margin"),
        ("better", -1, "out of range"),
        ("better", Fraction(200), "--margin 200 is out of range"),
        ("better", float("nan"), "out of range"),
    ],
)
def test_mistakes(require: str | None, margin: float | None, says: str) -> None:
    with pytest.raises(UserError, match=says):
        Rule.of(require, margin)


def drawn(rng: np.random.Generator, rates: Sequence[float] | np.ndarray, samples: int) -> Counts:
    return [(samples, int(passed)) for passed in rng.binomial(samples, rates)]


def test_the_problems_that_are_asked_for_decide_four_times_in_five() -> None:
    more = gated(*discordant(10, 10, 144)).more_problems
    assert more is not None
    rng, rule = np.random.default_rng(0), Rule.of("no-worse", 3)
    assert rule is not None
    runs = rng.choice([1.0, -1.0, 0.0], (300, 164 + more), p=np.array([10, 10, 144]) / 164)
    assert 0.72 <= np.mean([rule.is_settled(*margin_interval(gaps)) for gaps in runs]) <= 0.88


def test_samples_are_asked_for_only_where_they_help() -> None:
    rng = np.random.default_rng(0)
    noisy = drawn(rng, [0.5] * 400, 2)
    assert gated(list(map(tuple, rng.permutation(noisy).tolist())), noisy).samples_needed is not None
    certain = [[(5, 5 * passed) for _, passed in counts] for counts in discordant(10, 10, 144)]
    assert gated(*certain).samples_needed is None
    assert gated(*certain, "better", None).more_problems is None


def test_with_groups_it_is_their_mean_that_lies_at_the_limit() -> None:
    base, new = result("base", [(1, 0), (1, 0), (1, 1)]), result("new", [(1, 1), (1, 1), (1, 0)])
    groups = zip((new.problems or {}).items(), "aab", strict=True)
    new = changed(new, problems={name: count.model_dump() | {"group": group} for (name, count), group in groups})
    ((_, sentence),) = gate_lines(compare([base, new], require="better"))
    assert "+33.3 pts" in sentence
    assert "The limit is at or between the difference and the mean of the groups' differences" in sentence


def at_the_margin(rng: np.random.Generator, problems: int, rate: float, kind: str) -> tuple[np.ndarray, np.ndarray]:
    """Each problem's true pass rates. The baseline's mean is `rate`, and the new model's is 3 points lower."""
    base = rng.beta(rate / 2, (1 - rate) / 2, problems)
    if kind == "a little everywhere":
        return base * (1 - 0.03 / rate), base
    if kind == "all on a few":
        return np.where(rng.random(problems) < 0.03 / rate, 0, base), base
    return rng.beta((rate - 0.03) / 2, (1.03 - rate) / 2, problems), base


def by_the_interval(new: np.ndarray, base: np.ndarray, samples: int, rule: Rule) -> GateOutcome:
    return rule.outcome(*margin_interval(((new - base) / samples).tolist()))


def by_the_whole_comparison(new: np.ndarray, base: np.ndarray, samples: int, rule: Rule) -> GateOutcome:
    ours, theirs = ([(samples, int(c)) for c in passed] for passed in (new, base))
    return gated(ours, theirs, rule.require, rule.margin_points).outcome


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("gate", "runs"), [(by_the_interval, 60), pytest.param(by_the_whole_comparison, 100, marks=pytest.mark.nightly)]
)
@pytest.mark.parametrize("rate", [0.04, 0.5, 0.99])
@pytest.mark.parametrize("problems", [16, 164, 1000])
def test_at_most_5_percent_are_decided_wrongly(
    problems: int, rate: float, gate: Callable[..., GateOutcome], runs: int
) -> None:
    """At the margin every decision counts as wrong, and between equal models every decision about `better`."""
    rng = np.random.default_rng([problems, int(100 * rate)])
    wrong: Counter[tuple[str, int]] = Counter()
    for samples, kind, _ in product(
        (1, 10), ("a little everywhere", "all on a few", "unrelated", "equal"), range(runs)
    ):
        new, base = at_the_margin(rng, problems, rate, kind)
        new, rule = (base, Rule(Requirement.BETTER)) if kind == "equal" else (new, Rule(Requirement.NO_WORSE, 3))
        wrong[kind, samples] += gate(*rng.binomial(samples, [new, base]), samples, rule) != UNDECIDED

    def allowed(count: int) -> float:
        return float(0.05 * count + 3 * np.sqrt(0.05 * 0.95 * count))

    assert wrong.total() <= allowed(runs * len(wrong))
    assert max(wrong.values()) <= allowed(runs), wrong


def test_more_samples_may_show_equivalence_by_moving_the_difference_to_0() -> None:
    found = gated([(4, 3)] * 29 + [(4, 1)] * 21, [(4, 2)] * 50, "equivalent", 10)
    assert (found.outcome, found.samples_needed, found.samples_may_decide) == (UNDECIDED, None, True)


@pytest.mark.parametrize(("problems", "may_decide"), [(5, False), (6, True)])
def test_more_samples_cannot_make_up_for_too_few_problems(problems: int, may_decide: bool) -> None:
    assert gated(*discordant(3, 0, problems - 3), "better", None).samples_may_decide is may_decide
