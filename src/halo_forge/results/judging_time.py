"""Adds up the time in which a run was judging at least one sample."""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right
from collections import defaultdict
from dataclasses import dataclass, field

from halo_forge.store import Times

_MAX_PERIODS = 4096  # older periods are only kept as a sum, so that memory does not grow with the samples


@dataclass(slots=True)
class _Periods:
    """A union of time intervals. Samples arrive in the order in which they finish, so old intervals rarely change."""

    starts: list[float] = field(default_factory=list)
    ends: list[float] = field(default_factory=list)
    settled_s: float = 0.0  # total length of the old periods that were dropped from the lists
    settled_until: float = -math.inf  # end of the last dropped period

    def add(self, start: float, end: float) -> None:
        start = max(start, self.settled_until)
        if end <= start:
            return
        first, last = bisect_left(self.ends, start), bisect_right(self.starts, end)  # periods that overlap the new one
        self.starts[first:last] = [min([start, *self.starts[first:last]])]
        self.ends[first:last] = [max([end, *self.ends[first:last]])]
        if len(self.starts) > _MAX_PERIODS:
            self.settled_until = self.ends.pop(0)
            self.settled_s += self.settled_until - self.starts.pop(0)

    @property
    def seconds(self) -> float:
        return self.settled_s + math.fsum(end - start for start, end in zip(self.starts, self.ends, strict=True))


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
