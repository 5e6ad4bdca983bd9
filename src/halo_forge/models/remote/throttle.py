"""Sends fewer requests at once to a server whose parallel requests overflow the context that they share."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

_log = logging.getLogger(__name__)

_ANSWERS_TO_RAISE = 50  # answers in a row after which one more concurrent request is allowed


class Throttle:
    """Limits the number of concurrent requests, and lowers it when they overflow the server's shared context."""

    def __init__(self, max_concurrent: int) -> None:
        self._max_limit = self._limit = max_concurrent
        self._running = self._answers = 0
        self._freed = asyncio.Event()
        self._has_warned = False

    @asynccontextmanager
    async def slot(self) -> AsyncIterator[int]:
        """Wait until another request may run. Yields the current limit on concurrent requests."""
        while self._running >= self._limit:
            self._freed.clear()
            await self._freed.wait()
        self._running += 1
        try:
            yield self._limit
        finally:
            self._running -= 1
            self._freed.set()

    def halve(self, failed_at: int) -> bool:
        """Lower the limit to half of `failed_at`, the limit under which a request failed. False if that was 1."""
        if failed_at > 1 and not self._has_warned:
            self._has_warned = True
            _log.warning("parallel requests overflow the context that they share at the server; sending fewer at once")
        self._limit, self._answers = min(self._limit, max(1, failed_at // 2)), 0
        return failed_at > 1

    def note_answer(self) -> None:
        """Count an answer. After many answers in a row, the limit on concurrent requests rises by one."""
        self._answers += 1
        if self._answers >= _ANSWERS_TO_RAISE:
            self._limit, self._answers = min(self._max_limit, self._limit + 1), 0
