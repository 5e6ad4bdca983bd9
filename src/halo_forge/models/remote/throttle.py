"""Sends fewer requests at once to a server whose parallel requests overflow the context that they share."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

_log = logging.getLogger(__name__)

_ANSWERS_TO_WIDEN = 50  # answers in a row after which one more concurrent request is allowed


class Throttle:
    """Limits the number of concurrent requests, and lowers it when they overflow the server's shared context."""

    def __init__(self, most: int) -> None:
        self._most = self._width = most
        self._running = self._answers = 0
        self._freed = asyncio.Event()
        self._has_warned = False

    @asynccontextmanager
    async def slot(self) -> AsyncIterator[int]:
        """Wait until another request may run. Yields the current limit on concurrent requests."""
        while self._running >= self._width:
            self._freed.clear()
            await self._freed.wait()
        self._running += 1
        try:
            yield self._width
        finally:
            self._running -= 1
            self._freed.set()

    def narrow(self, width: int) -> bool:
        """Limit concurrent requests to half of `width`, the limit at which one failed. False if `width` was 1."""
        if width > 1 and not self._has_warned:
            self._has_warned = True
            _log.warning("parallel requests overflow the context that they share at the server; sending fewer at once")
        self._width, self._answers = min(self._width, max(1, width // 2)), 0
        return width > 1

    def note_answer(self) -> None:
        """Count an answer. After many answers in a row, the limit on concurrent requests rises by one."""
        self._answers += 1
        if self._answers >= _ANSWERS_TO_WIDEN:
            self._width, self._answers = min(self._most, self._width + 1), 0
