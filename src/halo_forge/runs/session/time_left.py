"""Estimates how many tokens a session has left to generate, from its finished and its running answers.

Short answers finish first, so their mean alone is too low. A running answer is expected to end like the finished ones
that were longer than it is now. One that has outlasted them all is expected to be half done.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Sequence
from itertools import accumulate

_MIN_FINISHED = 3


def can_estimate(finished: int, running: int) -> bool:
    """Whether enough answers have ended. Until half of them have, the others may take any time."""
    return finished >= max(_MIN_FINISHED if running else 1, running)


def tokens_left(finished: Iterable[int], running: Sequence[int], not_started: int) -> float:
    """The tokens to come, given the lengths of the `finished` answers and those of the `running` ones so far."""
    lengths = sorted(finished)
    sums = [0, *accumulate(lengths)]

    def rest(written: int) -> float:
        shorter = bisect_right(lengths, written)
        longer = len(lengths) - shorter
        return (sums[-1] - sums[shorter]) / longer - written if longer else written

    of_running = sum(map(rest, running))
    mean = (sums[-1] + sum(running) + of_running) / (len(lengths) + len(running))
    return of_running + not_started * mean
