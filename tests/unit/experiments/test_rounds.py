"""The rounds of a suite share its time and its money. The models are simulated, and so is the clock."""

from __future__ import annotations

import math
from dataclasses import dataclass, field

import pytest

from halo_forge.experiments.rounds import Budget, Reached, Turn, in_rounds
from halo_forge.runs.session.time_limit import Deadline

HOUR, LOADING_S = 3600, 30


@dataclass
class Night(Deadline):
    """Each model has its seconds and its dollars for an answer. A stopped answer is continued in its next turn."""

    models: dict[str, tuple[float, float]]
    seconds: float | None = None
    dollars: float = math.inf
    problems: int = 10_000
    stored: int = 0
    now: float = 0.0
    turns: list[str] = field(default_factory=list)
    put_back: list[str] = field(default_factory=list)

    @property
    def seconds_left(self) -> float | None:
        return None if self.seconds is None else max(0.0, self.seconds - self.now)

    def answers(self) -> dict[str, int]:
        self._written = dict.fromkeys(self.models, float(self.stored))
        paid = [name for name, (_, price) in self.models.items() if price]
        budget = Budget(self, paid, lambda: self.dollars)
        in_rounds(self.models, budget, self._advance, self.stored, self.put_back.append, lambda: self.now)
        return {name: int(count) for name, count in self._written.items()}

    def _advance(self, name: str, turn: Turn) -> Reached | None:
        (pace, price), before = self.models[name], self._written[name]
        in_time = math.inf if turn.seconds is None else before + max(0, turn.seconds - LOADING_S) / pace
        in_money = int(before) + min(self.dollars, turn.dollars or math.inf) // price if price else math.inf
        after = self._written[name] = max(before, min(turn.answers, self.problems, in_time, in_money))

        self.turns.append(name)
        self.now += LOADING_S + (after - before) * pace
        self.dollars -= (int(after) - int(before)) * price
        if after == self.problems or (turn.dollars is None and after == in_money < turn.answers):
            return None
        return Reached(int(after), int(after) - int(before), (after - before) * pace, price)


@pytest.mark.parametrize("stored", [0, 300])
def test_a_slow_model_gets_more_of_the_time_and_the_same_problems(stored: int) -> None:
    night = Night({"slow": (60, 0), "fast": (3, 0), "usual": (20, 0)}, 8 * HOUR, stored=stored)
    assert min(night.answers().values()) - stored > 0.95 * 8 * HOUR / 83
    assert (night.now < 8 * HOUR + 60, len(night.turns) < 25, night.put_back) == (True, True, [])


@pytest.mark.parametrize("seconds", [None, 8 * HOUR])
def test_the_money_buys_the_most_problems_for_all(seconds: float | None) -> None:
    night = Night({"dear": (1, 8), "cheap": (1, 1), "usual": (1, 3)}, seconds, dollars=1200)
    assert (min(night.answers().values()), len(night.turns) < 25) == (100, True)


def test_a_free_model_goes_on_when_the_money_is_spent() -> None:
    night = Night({"a": (1, 1), "b": (1, 1), "free": (1, 0)}, 8 * HOUR, dollars=60, problems=164)
    assert night.answers() == {"a": 30, "b": 30, "free": 164}


@pytest.mark.parametrize("first", ["slow", "quick"])
def test_a_model_that_is_too_slow_for_a_score_leaves_the_others_their_time(first: str) -> None:
    models = {"slow": (5 * HOUR, 0.0), "quick": (20, 0.0), "fast": (10, 0.0)}
    night = Night({first: models[first], **models}, 8 * HOUR, problems=164)
    answers = night.answers()
    assert (answers["quick"], answers["fast"], night.put_back) == (164, 164, ["slow"])
    assert night.turns[-1] == "slow"  # it gets what is left


def test_a_model_that_thinks_for_an_hour_gets_its_score() -> None:
    night = Night({"thinker": (HOUR, 0), "a": (20, 0), "b": (10, 0), "c": (10, 0)}, 8 * HOUR, problems=164)
    assert min(night.answers().values()) >= 5


def test_the_slower_of_two_models_gets_most_of_the_time_for_a_score() -> None:
    assert Night({"slow": (1.3 * HOUR, 0), "quick": (20, 0)}, 8 * HOUR).answers()["slow"] >= 5
    assert Night({"stalled": (99 * HOUR, 0), "quick": (20, 0)}, 8 * HOUR, problems=164).answers()["quick"] == 164


def test_a_model_that_is_too_dear_for_a_score_leaves_the_others_their_money() -> None:
    night = Night({"dear": (1, 25), "a": (1, 1), "b": (1, 1)}, dollars=105)
    assert (night.answers(), night.put_back) == ({"dear": 1, "a": 40, "b": 40}, ["dear"])
