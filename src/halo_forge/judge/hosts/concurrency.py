"""Limits how many episodes work at once, because each needs memory and a CPU. One that only waits is not counted."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from halo_forge.errors import Cancelled

_POLL_S = 0.1
_MIN_TURN_S = 0.25  # most commands have ended by then, so their hosts are never asked


@dataclass(eq=False, slots=True)
class _Turn:
    is_waiting: Callable[[], bool] | None
    started: float = field(default_factory=time.monotonic)


class Turns:
    """Like a semaphore, but a holder that only waits loses its turn to the next one. Safe to use from several threads.

    Such a command, for example ``vi`` or a server in the foreground, keeps running, and needs no new turn.
    """

    def __init__(self, count: int, *, max_waiting: int | None = None) -> None:
        """`count` holders have a turn at once. At most `max_waiting` others continue without one."""
        self._free = threading.Semaphore(count)
        self._max_waiting = max_waiting
        self._lock = threading.Lock()
        self._asking = threading.Lock()
        self._asked_at = 0.0
        self._holders: set[_Turn] = set()
        self._waiting: set[_Turn] = set()

    @contextmanager
    def take(self, cancel: threading.Event, is_waiting: Callable[[], bool] | None = None) -> Iterator[None]:
        """Wait for a turn, and keep it until the context ends or `is_waiting` says so.

        Raises:
            Cancelled: `cancel` was set before there was a turn.
        """
        while not self._free.acquire(timeout=_POLL_S):
            if cancel.is_set():
                raise Cancelled("stopped")
            self._take_from_waiting()
        turn = _Turn(is_waiting)
        with self._lock:
            self._holders.add(turn)
        try:
            yield
        finally:
            with self._lock:
                self._waiting.discard(turn)
                if turn in self._holders:
                    self._holders.remove(turn)
                    self._free.release()

    def _take_from_waiting(self) -> None:
        # Hundreds of threads may want a turn, and each question is a call to another process or machine.
        if time.monotonic() - self._asked_at < _POLL_S or not self._asking.acquire(blocking=False):
            return
        try:
            with self._lock:
                holders = [turn for turn in self._holders if time.monotonic() - turn.started > _MIN_TURN_S]
            for turn in holders:
                has_room = self._max_waiting is None or len(self._waiting) < self._max_waiting
                if has_room and turn.is_waiting is not None and turn.is_waiting():
                    self._let_wait(turn)
        finally:
            self._asked_at = time.monotonic()
            self._asking.release()

    def _let_wait(self, turn: _Turn) -> None:
        with self._lock:
            if turn in self._holders:  # otherwise it has just ended
                self._holders.remove(turn)
                self._waiting.add(turn)
                self._free.release()
