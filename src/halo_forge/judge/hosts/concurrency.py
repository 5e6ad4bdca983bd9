"""Limits how many shell commands of episodes work at once, because each needs memory and a CPU."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from halo_forge.errors import stop_if_cancelled

_POLL_S = 0.1
_MIN_HOLD_S = 0.25  # younger commands are not polled for idleness; most have finished by then


@dataclass(eq=False, slots=True)
class _SlotHolder:
    is_idle: Callable[[], bool] | None
    started: float = field(default_factory=time.monotonic)


class CommandSlots:
    """A thread-safe semaphore for commands, which takes the slot back from a command that is idle.

    An idle command, such as ``vi`` or a server in the foreground, keeps running without a slot.
    """

    def __init__(self, count: int, *, max_idle: int | None = None) -> None:
        """Create `count` slots. At most `max_idle` idle commands may keep running without a slot."""
        self._free_slots = threading.Semaphore(count)
        self._max_idle = max_idle
        self._lock = threading.Lock()
        self._poll_lock = threading.Lock()
        self._polled_at = 0.0
        self._holders: set[_SlotHolder] = set()
        self._idle_holders: set[_SlotHolder] = set()

    @contextmanager
    def take(self, cancel: threading.Event, is_idle: Callable[[], bool] | None = None) -> Iterator[None]:
        """Hold a slot until the context ends or `is_idle()` is true. `cancel` ends the wait with `Cancelled`."""
        while not self._free_slots.acquire(timeout=_POLL_S):
            stop_if_cancelled(cancel)
            self._reclaim_idle_slots()
        holder = _SlotHolder(is_idle)
        with self._lock:
            self._holders.add(holder)
        try:
            yield
        finally:
            with self._lock:
                self._idle_holders.discard(holder)
                if holder in self._holders:  # otherwise its slot was taken back already
                    self._holders.remove(holder)
                    self._free_slots.release()

    def _reclaim_idle_slots(self) -> None:
        # Hundreds of threads may want a slot, and `is_idle` may be a remote call. So only one polls in `_POLL_S`.
        if time.monotonic() - self._polled_at < _POLL_S or not self._poll_lock.acquire(blocking=False):
            return
        try:
            with self._lock:
                holders = [holder for holder in self._holders if time.monotonic() - holder.started > _MIN_HOLD_S]
            for holder in holders:
                may_reclaim = self._max_idle is None or len(self._idle_holders) < self._max_idle
                if may_reclaim and holder.is_idle is not None and holder.is_idle():
                    self._reclaim(holder)
        finally:
            self._polled_at = time.monotonic()
            self._poll_lock.release()

    def _reclaim(self, holder: _SlotHolder) -> None:
        with self._lock:
            if holder in self._holders:  # otherwise it has just ended
                self._holders.remove(holder)
                self._idle_holders.add(holder)
                self._free_slots.release()
