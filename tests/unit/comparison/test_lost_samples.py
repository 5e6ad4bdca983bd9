"""A winner or a decided gate holds however the samples without a verdict would have ended."""

from __future__ import annotations

import random
from pathlib import Path

import pytest

import halo_forge as hf
from halo_forge.comparison.build import paired
from halo_forge.experiments.contenders import StoredResult
from halo_forge.results.schema import Result
from support.results.comparing import RUN, changed, result
from support.results.harbor import write_job


def losing(name: str, pairs: list[tuple[int, int]], samples: int, *, names_them: bool = True) -> Result:
    """A result in which each problem has lost what it lacks of `samples`. Version 1.6 did not name them."""
    whole = result(name, [(max(1, n), c) for n, c in pairs], RUN | {"samples": samples})
    lost = {f"p{number}": samples - n for number, (n, _) in enumerate(pairs) if n < samples}
    problems = {key: count for key, count in whole.problems.items() if lost.get(key) != samples}
    return changed(whole, problems=problems, unscored=sum(lost.values()), lost=lost if names_them else None)


@pytest.mark.parametrize("names_them", [True, False])
@pytest.mark.parametrize(
    ("samples", "whole", "rest"),
    [
        (3, [(3, 2)] * 40, [(2, 2)] * 15 + [(3, 2)] * 25),
        (1, [(1, 0)] * 8 + [(1, 1)] * 32, [(1, 1)] * 32 + [(0, 0)] * 8),
    ],
)
def test_lost_samples_make_no_winner(
    samples: int, whole: list[tuple[int, int]], rest: list[tuple[int, int]], names_them: bool
) -> None:
    a, b = losing("a", whole, samples), losing("b", rest, samples, names_them=names_them)
    compared = hf.compare(a, b, require="better")
    assert (compared.pairs[0].distinguishable, compared.gate.outcome) == (False, "undecided")
    assert "the samples of b that have no verdict; to finish them" in hf.compare(a, b).headline
    assert all(place.may_be_best for place in hf.compare(a, b, losing("c", whole, samples)).ranking.values())


def test_a_few_lost_samples_do_not_block_a_clear_result() -> None:
    compared = hf.compare(losing("a", [(1, 0)] * 40, 1), losing("b", [(1, 1)] * 38 + [(0, 0)] * 2, 1), require="better")
    assert (compared.pairs[0].distinguishable, compared.gate.passed) == (True, True)


@pytest.mark.parametrize("is_servers_fault", [False, True])
def test_problems_that_no_model_can_be_judged_on_are_left_out(is_servers_fault: bool) -> None:
    a, b = (losing(name, [(1, c)] * 10 + [(0, 0)] * 30, 1, names_them=is_servers_fault) for c, name in enumerate("ab"))
    assert paired(a, b, 1).distinguishable
    assert hf.compare(a, b, require="better").gate.passed


def test_lost_later_tries_make_no_winner() -> None:
    def retried(name: str, judged: int) -> Result:
        problems = {f"p{number}": {"n": 2, "c": 0, "tries": {2: {"n": judged, "c": 1}}} for number in range(20)}
        later = {2: {"samples": 20 * judged, "passed": 20, "unscored": 20 * (2 - judged)}}
        return changed(result(name, [], RUN | {"tries": 2}), total=20, problems=problems, later_tries=later)

    (pair,) = hf.compare(retried("a", 2), retried("b", 1), tries=2).pairs
    assert (pair.difference, pair.distinguishable, pair.depends_on_lost) == (0.5, False, True)


def test_a_decision_draws_the_lost_samples_of_a_stored_result_too() -> None:
    stored = StoredResult("b", losing("b", [(1, 1)] * 60, 2), Path("b.json"), seed=0)
    part = stored.result([f"p{number}" for number in range(60)], 1)
    assert 20 < part.unscored == len(part.lost) == 60 - part.samples.total < 40


@pytest.mark.parametrize(
    ("exception", "valid", "outcome"),
    [
        ("ApiRateLimitError", None, "undecided"),
        ("ApiRateLimitError", True, "passed"),
        ("AgentTimeoutError", None, "passed"),
    ],
)
def test_an_older_jobs_trial_is_lost_if_the_service_failed(
    tmp_path: Path, exception: str, valid: bool | None, outcome: str
) -> None:
    failed = write_job(tmp_path / "a", [0] * 20, exception_info={"exception_type": exception}, reward_valid=valid)
    assert hf.compare(failed, write_job(tmp_path / "b", [1] * 20), require="better").gate.outcome == outcome


def equal_models(seed: int) -> tuple[Result, Result]:
    """The second loses up to a tenth of its samples, and only wrong ones."""
    draw = random.Random(seed)
    samples, skill = draw.choice([1, 3, 5, 20]), draw.uniform(0.3, 1.5)
    rates = [draw.betavariate(skill, 0.5) for _ in range(draw.choice([45, 164, 400]))]
    a, b = ([sum(draw.random() < rate for _ in range(samples)) for rate in rates] for _ in "ab")

    wrong = [number for number, passed in enumerate(b) for _ in range(samples - passed)]
    lost = draw.sample(wrong, min(len(wrong), int(draw.uniform(0, 0.1) * samples * len(rates))))
    rest = [(samples - lost.count(number), passed) for number, passed in enumerate(b)]
    return losing("a", [(samples, passed) for passed in a], samples), losing("b", rest, samples)


@pytest.mark.nightly
def test_equal_models_have_a_winner_in_at_most_5_percent_although_one_loses_wrong_answers() -> None:
    assert sum(bool(paired(*equal_models(seed), 1).distinguishable) for seed in range(2000)) <= 100
