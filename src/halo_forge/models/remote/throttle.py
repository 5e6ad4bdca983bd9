"""Sends fewer requests at once to a server whose parallel requests make each other fail."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

_log = logging.getLogger(__name__)

_ANSWERS_PER_INCREASE = 50  # answers in a row after which one more concurrent request is allowed


class Throttle:
    """Limits the number of concurrent requests, and lowers it when they get in each other's way."""

    def __init__(self, max_concurrent: int) -> None:
        self._max_limit = self._limit = max_concurrent
        self.running = self._consecutive_answers = 0
        self._slot_freed = asyncio.Event()
        self._has_warned = False

    @asynccontextmanager
    async def slot(self) -> AsyncIterator[int]:
        """Wait until another request may run. Yields the current limit on concurrent requests."""
        while self.running >= self._limit:
            self._slot_freed.clear()
            await self._slot_freed.wait()
        self.running += 1
        try:
            yield self._limit
        finally:
            self.running -= 1
            self._slot_freed.set()

    def halve(self, failed_at: int, effect: str) -> bool:
        """Set the limit to half of `failed_at`, the limit when a request failed. Returns False if it was already 1."""
        if failed_at > 1 and not self._has_warned:
            self._has_warned = True
            _log.warning("parallel requests %s at the server; sending fewer at once", effect)
        self._limit, self._consecutive_answers = min(self._limit, max(1, failed_at // 2)), 0
        return failed_at > 1

    def reset(self) -> None:
        self._limit = self._max_limit

    def note_answer(self) -> None:
        """Count an answer. After many answers in a row, the limit on concurrent requests rises by one."""
        self._consecutive_answers += 1
        if self._consecutive_answers >= _ANSWERS_PER_INCREASE:
            self._limit, self._consecutive_answers = min(self._max_limit, self._limit + 1), 0
