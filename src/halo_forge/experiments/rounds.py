"""Shares ``--max-time`` among the runs of a suite, so that all get the same problems and a slow one gets more time.

In each round, every run is to reach the same number of answers of its order. A round is sized by the runs' paces to
take a part of the remaining time, because each one loads every model again. The slowest run comes last: if the time
ends there, all its answers are of use, since the others already have those problems.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Hashable, Iterable
from dataclasses import dataclass

from halo_forge.runs.session.time_limit import Deadline

_FIRST_STEP = 6  # answers, which give a score and allow a verdict
_SHARE_OF_REST = 0.6  # of the remaining time, for one round
_LAST_ROUND_SHARE = 0.15  # of the whole time. Less than that is not divided further
_MAX_GROWTH = 8  # a pace that rests on few answers is uncertain
_SHORTEST_TURN_S = 1.0


@dataclass(slots=True)
class _Runner[Key: Hashable]:
    key: Key
    answers: int | None = None  # that count; unknown before its first turn
    gained: int = 0
    seconds: float = 0.0

    @property
    def pace(self) -> float:
        """Seconds for an answer, with loading."""
        return self.seconds / max(1, self.gained)


def in_rounds[Key: Hashable](
    keys: Iterable[Key],
    deadline: Deadline,
    advance: Callable[[Key, int, float], tuple[int, int] | None],
    stored: int = 0,
    clock: Callable[[], float] = time.time,
) -> None:
    """Advance the runs until the `deadline`, or until all have ended.

    `advance` gets a run, the number of answers to reach, and the seconds that it may take. It returns how many of the
    run's answers count and how many of them are new, or ``None`` if the run is complete or has failed. Every run has
    `stored` answers to start with.
    """
    runners, whole_s, target = [_Runner(key) for key in keys], deadline.seconds_left or 0.0, stored + _FIRST_STEP
    while runners:
        behind = sorted((one for one in runners if (one.answers or 0) < target), key=lambda one: one.pace)
        for waiting, runner in zip(range(len(behind), 0, -1), behind, strict=True):
            left_s = deadline.seconds_left or 0.0
            if left_s < _SHORTEST_TURN_S and runner.answers is not None:
                return

            started = clock()
            reached = advance(runner.key, target, left_s if runner.gained else left_s / waiting)
            if reached is None:
                runners.remove(runner)
            else:
                runner.answers, runner.gained = reached[0], runner.gained + reached[1]
                runner.seconds += clock() - started
        if runners and (fewest := min(runner.answers or 0 for runner in runners)) >= target:
            target = fewest + _next_step(runners, fewest, deadline.seconds_left or 0.0, whole_s)


def _next_step[Key: Hashable](runners: list[_Runner[Key]], fewest: int, left_s: float, whole_s: float) -> int:
    if not all(runner.gained for runner in runners if runner.answers == fewest):  # no pace is known yet
        return _FIRST_STEP
    seconds = left_s if left_s < _LAST_ROUND_SHARE * whole_s else _SHARE_OF_REST * left_s
    paced = [runner for runner in runners if runner.gained]
    fitting = seconds / max(1e-3, sum(runner.pace for runner in paced))
    return max(1, math.ceil(min(fitting, _MAX_GROWTH * min(runner.gained for runner in paced))))
