"""``--max-time``: ends a run's generating at its limit, and its other work soon after.

The limit is in wall-clock time, so a night ends in the morning even if the machine has slept.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from halo_forge._util.processes.closing import Closeable
from halo_forge._util.processes.threads import periodically
from halo_forge.errors import Cancelled, EngineError

_JUDGING_GRACE_S = 30.0  # for the answers that have ended by the limit
_POLL_S = 0.1


class Deadline:
    """The time that a command has left."""

    def __init__(self, max_time: float | None) -> None:
        self._at = None if max_time is None else time.time() + max_time

    @property
    def seconds_left(self) -> float | None:
        """``None`` without a limit."""
        return None if self._at is None else max(0.0, self._at - time.time())

    def has_passed(self, by_s: float = 0.0) -> bool:
        return self._at is not None and time.time() >= self._at + by_s


class TimeLimit(Closeable):
    """The events that stop one run. The user's `cancel` sets both, and without a limit they are that event.

    Attributes:
        stop_generating: is set at the limit.
        stop_working: is set a little later, unless the run has `finished_work` by then.
    """

    def __init__(self, max_time: float | None, cancel: threading.Event) -> None:
        self.deadline, self.cancel = Deadline(max_time), cancel
        self.stop_generating = self.stop_working = cancel
        self._watching, self._is_working = ExitStack(), True
        if max_time is not None:
            self.stop_generating, self.stop_working = threading.Event(), threading.Event()
            self._check()
            self._watching.enter_context(periodically(_POLL_S, self._check))

    def _check(self) -> None:
        if self.cancel.is_set() or (self._is_working and self.deadline.has_passed(_JUDGING_GRACE_S)):
            self.stop_working.set()  # first, so that the user's stop is never taken for the limit
        if self.stop_working.is_set() or self.deadline.has_passed():
            self.stop_generating.set()

    def finished_work(self) -> None:
        """Say that only the result is left to write, which the limit does not interrupt."""
        self._is_working = False

    @property
    def is_reached(self) -> bool:
        return self.stop_generating.is_set() and not self.cancel.is_set()

    @contextmanager
    def ending_quietly(self) -> Iterator[None]:
        """Leave this context without an error if the limit interrupts it."""
        try:
            yield
        except (Cancelled, EngineError):  # an engine may fail because it is stopped
            if not self.is_reached:
                raise

    def close(self) -> None:
        self._watching.close()
