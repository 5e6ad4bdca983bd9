"""What an undecided gate says about more samples holds when they are drawn."""

from __future__ import annotations

import random

import pytest

from halo_forge.comparison import side_by_side
from halo_forge.comparison.gate import Candidate, GateOutcome, Rule
from support.results.comparing import result

FEW_TEST_PROBLEMS, MANY = 4, 128  # samples of each problem


def gate(rates: list[tuple[float, float]], samples: int, rule: Rule | None, draw: random.Random) -> Candidate:
    results = [
        result(name, [(samples, sum(draw.random() < pair[side] for _ in range(samples))) for pair in rates])
        for side, name in enumerate(("base", "tuned"))
    ]
    (candidate,) = side_by_side(results, ks=[1], rule=rule).gate.candidates
    return candidate


@pytest.mark.nightly
def test_more_samples_are_called_unlikely_to_decide_only_if_they_hardly_ever_do() -> None:
    draw = random.Random(0)
    unlikely, possible = [], []
    for _ in range(120):
        gain, problems = draw.uniform(-0.1, 0.2), draw.choice([4, 8, 16, 32])
        rates = [(rate, rate + gain) for rate in (draw.betavariate(0.6, 0.9) for _ in range(problems))]
        rule = Rule.of("no-worse", draw.choice([3, 10, 20]))
        first = gate(rates, FEW_TEST_PROBLEMS, rule, draw)
        if first.outcome is GateOutcome.UNDECIDED and first.samples_needed is None:
            is_decided = gate(rates, MANY, rule, draw).outcome is not GateOutcome.UNDECIDED
            (possible if first.samples_may_decide else unlikely).append(is_decided)
    assert len(unlikely) >= 20
    assert sum(unlikely) <= 0.05 * len(unlikely)
    assert any(possible), "no case shows why the other wording is needed"
