"""Reports the progress of work that turns out to be slow, in code that has no listener. Quick work says nothing."""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Iterable, Iterator, Sized
from contextlib import contextmanager

_log = logging.getLogger(__name__)

_FIRST_PAUSE_S = 3.0
_FIRST_ANNOUNCEMENT_S = 5.0
_MAX_PAUSE_S = 30.0


def counted[T](items: Iterable[T], activity: str) -> Iterator[T]:
    """Yield `items`, and log lines such as ``reading rows: 1,200 of 5,000`` at growing intervals."""
    total = f"of {len(items):,}" if isinstance(items, Sized) else "so far"
    pause_s = _FIRST_PAUSE_S
    due = time.monotonic() + pause_s
    for number, item in enumerate(items):
        if time.monotonic() > due:
            _log.warning("%s: %s %s", activity, f"{number:,}", total)
            pause_s = min(_MAX_PAUSE_S, 1.5 * pause_s)
            due = time.monotonic() + pause_s
        yield item


@contextmanager
def announced(activity: str) -> Iterator[None]:
    """For work that has no count, log lines such as ``building the library (20 s so far)`` at growing intervals."""
    started, done = time.monotonic(), threading.Event()

    def report() -> None:
        pause_s = _FIRST_ANNOUNCEMENT_S
        while not done.wait(pause_s):
            _log.warning("%s (%.0f s so far)", activity, time.monotonic() - started)
            pause_s = min(_MAX_PAUSE_S, 3 * pause_s)

    threading.Thread(target=report, daemon=True).start()
    try:
        yield
    finally:
        done.set()
