"""Limits how many shell commands of episodes work at once, because each needs memory and a CPU."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from halo_forge.errors import Cancelled

_POLL_S = 0.1
_MIN_HOLD_S = 0.25  # most commands have ended by then, so their hosts are never asked


@dataclass(eq=False, slots=True)
class _Holder:
    is_waiting: Callable[[], bool] | None
    started: float = field(default_factory=time.monotonic)


class CommandSlots:
    """Like a semaphore, but a holder that only waits loses its slot to the next one. Safe to use from several threads.

    Such a command, for example ``vi`` or a server in the foreground, keeps running, and needs no new slot.
    """

    def __init__(self, count: int, *, max_waiting: int | None = None) -> None:
        """`count` holders have a slot at once. At most `max_waiting` others continue without one."""
        self._free = threading.Semaphore(count)
        self._max_waiting = max_waiting
        self._lock = threading.Lock()
        self._polling = threading.Lock()
        self._polled_at = 0.0
        self._holders: set[_Holder] = set()
        self._waiting: set[_Holder] = set()

    @contextmanager
    def take(self, cancel: threading.Event, is_waiting: Callable[[], bool] | None = None) -> Iterator[None]:
        """Wait for a slot, and keep it until the context ends or `is_waiting` returns true.

        Raises:
            Cancelled: `cancel` was set before a slot was free.
        """
        while not self._free.acquire(timeout=_POLL_S):
            if cancel.is_set():
                raise Cancelled("stopped")
            self._reclaim_idle_slots()
        holder = _Holder(is_waiting)
        with self._lock:
            self._holders.add(holder)
        try:
            yield
        finally:
            with self._lock:
                self._waiting.discard(holder)
                if holder in self._holders:
                    self._holders.remove(holder)
                    self._free.release()

    def _reclaim_idle_slots(self) -> None:
        # Hundreds of threads may want a slot, and each `is_waiting` is a call to another process or machine.
        if time.monotonic() - self._polled_at < _POLL_S or not self._polling.acquire(blocking=False):
            return
        try:
            with self._lock:
                holders = [holder for holder in self._holders if time.monotonic() - holder.started > _MIN_HOLD_S]
            for holder in holders:
                may_reclaim = self._max_waiting is None or len(self._waiting) < self._max_waiting
                if may_reclaim and holder.is_waiting is not None and holder.is_waiting():
                    self._reclaim(holder)
        finally:
            self._polled_at = time.monotonic()
            self._polling.release()

    def _reclaim(self, holder: _Holder) -> None:
        with self._lock:
            if holder in self._holders:  # otherwise it has just ended
                self._holders.remove(holder)
                self._waiting.add(holder)
                self._free.release()
