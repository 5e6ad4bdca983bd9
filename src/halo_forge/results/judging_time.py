"""Adds up the time in which a run was judging at least one sample."""

from __future__ import annotations

import math
from array import array
from bisect import bisect_left, bisect_right
from collections import defaultdict

from halo_forge.store import Times


class _Periods:
    """A union of time intervals. Each takes 16 bytes. None is dropped, because a slow sample may span them all."""

    def __init__(self) -> None:
        self._starts, self._ends = array("d"), array("d")

    def add(self, start: float, end: float) -> None:
        if end <= start:
            return
        overlapping = slice(bisect_left(self._ends, start), bisect_right(self._starts, end))
        self._starts[overlapping] = array("d", [min([start, *self._starts[overlapping]])])
        self._ends[overlapping] = array("d", [max([end, *self._ends[overlapping]])])

    @property
    def seconds(self) -> float:
        return math.fsum(end - start for start, end in zip(self._starts, self._ends, strict=True))


class JudgingTime:
    """The wall time of judging. Overlapping samples count once within a session, but sessions (shards) add up."""

    def __init__(self) -> None:
        self._sessions: dict[int, _Periods] = defaultdict(_Periods)

    def add(self, times: Times) -> None:
        """Count the judging of one sample, if its times are known."""
        if times.judging_session is not None and times.judging_started_at is not None and times.judged_at is not None:
            self._sessions[times.judging_session].add(times.judging_started_at, times.judged_at)

    @property
    def seconds(self) -> float | None:
        """Wall seconds; ``None`` if no times are known."""
        return sum(periods.seconds for periods in self._sessions.values()) if self._sessions else None
