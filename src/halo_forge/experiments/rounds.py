"""Shares ``--max-time`` and ``--max-cost`` among the runs of a suite, so that all get the same problems.

In each round, every run is to reach the same number of answers of its order, so a slow or dear one gets more of the
time or money. A round is sized to take a part of what is left, because each one loads every model again. The slowest
run comes last: if the time ends there, all its answers are of use, since the others already have those problems.

A run's first turn is limited to an equal share. If it then has no score, and would need more than half of the remaining
time for one, or more than the remaining money, it waits until the others have ended. Of only two runs, it may take all
but the last round, because there is no ranking without it.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Collection, Hashable, Iterable
from dataclasses import dataclass

from halo_forge.runs.session.time_limit import Deadline
from halo_forge.store.order import MIN_PROBLEMS

_FIRST_STEP = 6  # answers, which give a score and allow a verdict
_SHARE_OF_REST = 0.6  # of the remaining time or money, for one round
_SHARE_FOR_A_SCORE = 0.5  # of the remaining time, for a run whose first turn has given no score
_LAST_ROUND_SHARE = 0.15  # of the whole time or money. Less than that is not divided further
_MAX_GROWTH = 8  # a pace or a price that rests on few answers is uncertain
_SHORTEST_TURN_S = 1.0


@dataclass(frozen=True, slots=True)
class Turn:
    """A run is to reach so many `answers`, within the `seconds` and `dollars` that are given."""

    answers: int
    seconds: float | None
    dollars: float | None = None


@dataclass(frozen=True, slots=True)
class Reached:
    """Where a run stands after a turn.

    Attributes:
        answers: those that count.
        new: those that it has generated in this turn.
        working_s: the part of the turn in which it has generated; ``None`` for all of it.
        price: US dollars for one of its answers.
    """

    answers: int
    new: int
    working_s: float | None = None
    price: float = 0.0


@dataclass(frozen=True, slots=True)
class Budget:
    """What the runs share. `paid` has the keys of those that spend the money."""

    deadline: Deadline
    paid: Collection[Hashable] = ()
    dollars_left: Callable[[], float] = lambda: math.inf

    @property
    def seconds_left(self) -> float:
        left = self.deadline.seconds_left
        return math.inf if left is None else left


@dataclass(frozen=True, slots=True)
class _Whole:
    """The runs, the time and the money at the start. What has no limit is infinite."""

    runs: int
    seconds: float
    dollars: float


@dataclass(slots=True)
class _Runner[Key: Hashable]:
    key: Key
    answers: int = 0  # that count
    turns: int = 0
    gained: int = 0
    seconds: float = 0.0
    working_s: float = 0.0
    price: float = 0.0
    is_put_back: bool = False

    @property
    def pace(self) -> float:
        """Seconds for an answer, without loading."""
        return self.working_s / max(1, self.gained)

    @property
    def set_up_s(self) -> float:
        """What a turn takes besides its answers."""
        return (self.seconds - self.working_s) / max(1, self.turns)

    @property
    def lacks_score(self) -> bool:
        return self.turns > 0 and self.answers < MIN_PROBLEMS

    @property
    def seconds_to_score(self) -> float:
        """At most the time so far, because answers that are written at once end together."""
        return self.seconds * min(1, max(1, MIN_PROBLEMS - self.gained) / max(1, self.gained))

    @property
    def dollars_to_score(self) -> float:
        return self.price * (MIN_PROBLEMS - self.answers)

    def add(self, reached: Reached, seconds: float) -> None:
        self.answers, self.price = reached.answers, reached.price
        self.turns += 1
        self.gained += reached.new
        self.seconds += seconds
        self.working_s += seconds if reached.working_s is None else min(seconds, reached.working_s)


def in_rounds[Key: Hashable](
    keys: Iterable[Key],
    budget: Budget,
    advance: Callable[[Key, Turn], Reached | None],
    stored: int = 0,
    put_back: Callable[[Key], None] = lambda key: None,
    clock: Callable[[], float] = time.time,
) -> None:
    """Advance the runs until the time is over, or until all have ended.

    Args:
        advance: gives a run a turn. It returns ``None`` if the run is complete, has failed or has no money left.
        stored: the answers that every run has to start with.
        put_back: is told of each run that has to wait for the others.
    """
    runners, target = [_Runner(key) for key in keys], stored + _FIRST_STEP
    whole = _Whole(len(runners), budget.seconds_left, budget.dollars_left())

    while runners:
        active = _active(runners, budget, whole, put_back)
        if (fewest := min(runner.answers for runner in active)) >= target:
            step = min(_step_in_time(active, budget, whole.seconds), _step_in_money(active, budget, whole.dollars))
            target = fewest + max(1, int(min(step, _MAX_GROWTH * max(_FIRST_STEP, fewest))))

        behind = (runner for runner in active if runner.answers < target)
        for runner in sorted(behind, key=lambda one: one.price if whole.seconds == math.inf else one.pace):
            if budget.seconds_left < _SHORTEST_TURN_S and runner.turns:
                return
            started = clock()
            if (reached := advance(runner.key, _turn(runner, runners, budget, whole, target))) is None:
                runners.remove(runner)
            else:
                runner.add(reached, clock() - started)


def _seconds_for_a_score(budget: Budget, whole: _Whole) -> float:
    """The time that a run without a score may take while others could use it."""
    if whole.runs == 2 and whole.seconds != math.inf:
        return budget.seconds_left - _LAST_ROUND_SHARE * whole.seconds
    return _SHARE_FOR_A_SCORE * budget.seconds_left


def _active[Key: Hashable](
    runners: list[_Runner[Key]], budget: Budget, whole: _Whole, put_back: Callable[[Key], None]
) -> list[_Runner[Key]]:
    """The runs of the next round. If a score is out of reach for all, the one that is nearest to it goes first."""
    seconds, dollars = _seconds_for_a_score(budget, whole), budget.dollars_left()

    def is_out_of_reach(runner: _Runner[Key]) -> bool:
        needed_s = runner.set_up_s + _SHORTEST_TURN_S if whole.runs == 2 else runner.seconds_to_score
        return runner.lacks_score and (needed_s > seconds or runner.dollars_to_score > dollars)

    far = list(filter(is_out_of_reach, runners))
    if len(far) == len(runners):
        far.remove(min(far, key=lambda one: (one.dollars_to_score, one.seconds_to_score)))

    for runner in runners:
        if runner in far and not runner.is_put_back and budget.seconds_left >= _SHORTEST_TURN_S:
            put_back(runner.key)
        runner.is_put_back = runner in far
    return [runner for runner in runners if not runner.is_put_back]


def _turn[Key: Hashable](
    runner: _Runner[Key], runners: list[_Runner[Key]], budget: Budget, whole: _Whole, target: int
) -> Turn:
    others = [one for one in runners if one is not runner and not one.is_put_back]
    seconds, dollars = budget.seconds_left, None
    if others and runner.lacks_score:
        seconds = max(0.0, _seconds_for_a_score(budget, whole))
    elif others and not runner.gained:
        seconds = min(whole.seconds / whole.runs, seconds / (1 + sum(not one.turns for one in others)))

    paid_rivals = [one for one in others if one.key in budget.paid]
    if runner.key in budget.paid and paid_rivals and not runner.turns:
        dollars = budget.dollars_left() / (1 + max(1, sum(not one.turns for one in paid_rivals)))

    answers = min(target, _FIRST_STEP) if runner.lacks_score else target
    return Turn(answers, None if seconds == math.inf else seconds, dollars)


def _step_in_time[Key: Hashable](runners: list[_Runner[Key]], budget: Budget, whole_s: float) -> float:
    """The further answers of each run for which the next round has time."""
    if whole_s == math.inf:
        return math.inf
    fewest = min(runner.answers for runner in runners)
    if not all(runner.gained for runner in runners if runner.answers == fewest):  # no pace is known yet
        return _FIRST_STEP

    paced = [runner for runner in runners if runner.gained]
    set_up_s = sum(runner.set_up_s for runner in paced)
    left_s = budget.seconds_left - set_up_s
    seconds = left_s if left_s < max(_LAST_ROUND_SHARE * whole_s, 2 * set_up_s) else _SHARE_OF_REST * left_s
    fitting = seconds / max(1e-3, sum(runner.pace for runner in paced))
    return math.ceil(min(fitting, _MAX_GROWTH * min(runner.gained for runner in paced)))


def _step_in_money[Key: Hashable](runners: list[_Runner[Key]], budget: Budget, whole_dollars: float) -> float:
    """The further answers of each run for which the next round has money. A single paid run may spend it all."""
    prices = [runner.price for runner in runners if runner.key in budget.paid]
    if len(prices) < 2 or not sum(prices):
        return math.inf
    left = budget.dollars_left()
    return (left if left < _LAST_ROUND_SHARE * whole_dollars else _SHARE_OF_REST * left) / sum(prices)
