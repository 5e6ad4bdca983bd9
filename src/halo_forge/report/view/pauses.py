"""How long an open page waits between two requests, so that watching a run hardly slows it down."""

from __future__ import annotations

INTERVAL_S = 2.0  # the shortest pause
PAUSE_FACTOR = 100  # a page waits this many times as long as its request took


class Pauses:
    """The pauses after one kind of request."""

    def __init__(self, longest_s: float) -> None:
        self._longest_s = longest_s
        self._previous_cpu_s = 0.0

    def after(self, cpu_s: float) -> float:
        """The faster of the last two requests counts, because one alone may have imported scipy or read a new run."""
        usual_s, self._previous_cpu_s = min(self._previous_cpu_s, cpu_s), cpu_s
        return min(self._longest_s, max(INTERVAL_S, PAUSE_FACTOR * usual_s))
