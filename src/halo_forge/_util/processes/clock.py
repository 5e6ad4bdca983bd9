"""A clock that stands still while this process is suspended, as by Slurm, a cgroup's freezer or Ctrl-Z.

The kernel does not tell a process that it was stopped, so we infer it from a long gap between two regular readings.
"""

from __future__ import annotations

import time

_MIN_GAP_S = 0.25  # a shorter delay is usual on a busy machine


class RunningClock:
    """Measures elapsed time for a single thread that calls `read` at least every `interval_s` seconds.

    Attributes:
        suspended_s: the total time for which the process was suspended.
    """

    def __init__(self, interval_s: float) -> None:
        self.suspended_s = 0.0
        self._interval_s = interval_s
        self._started = self._read_at = time.monotonic()
        self._cpu_s = time.thread_time()

    def read(self) -> float:
        """The seconds since the clock was made, without those in which the process was suspended."""
        now, cpu_s = time.monotonic(), time.thread_time()
        # Subtract this thread's own CPU time. Otherwise a program could gain time by being expensive to monitor.
        gap_s = now - self._read_at - self._interval_s - max(0.0, cpu_s - self._cpu_s)
        if gap_s > _MIN_GAP_S:
            self.suspended_s += gap_s
        self._read_at, self._cpu_s = now, cpu_s
        return now - self._started - self.suspended_s
