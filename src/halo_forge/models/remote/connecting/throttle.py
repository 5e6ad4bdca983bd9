"""Sends fewer requests at once to a server whose parallel requests make each other fail, and then more again."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

_log = logging.getLogger(__name__)

_SLOWEST_RECOVERY = 50  # answers after which one more concurrent request is allowed
_MAX_FUTILE_TESTS = 2  # a request that runs alone stalls the run, and a gateway's timeout ends it all the same


class Throttle:
    """Limits the number of concurrent requests, and lowers it when they get in each other's way."""

    def __init__(self, max_concurrent: int) -> None:
        self._max_limit = self.limit = max_concurrent
        self._running = 0
        self._answers = 0  # since the limit last changed
        self._answers_per_increase = 1
        self._futile_tests = 0  # requests that broke off alone too, less those that it helped
        self._is_reserved = False  # for a request that runs alone
        self._queue = asyncio.Lock()  # in order, so that a request that has to run alone gets its turn
        self._slot_freed = asyncio.Event()
        self._has_warned = False

    @asynccontextmanager
    async def slot(self, *, alone: bool = False) -> AsyncIterator[bool]:
        """Wait until another request may run. Yields whether the others are held back for it."""
        async with self._queue:
            while self._is_reserved or self._running >= (1 if alone and self._may_help() else self.limit):
                self._slot_freed.clear()
                await self._slot_freed.wait()
            self._is_reserved = alone and self._may_help()
            self._running += 1
        try:
            yield self._is_reserved
        finally:
            self._is_reserved = False
            self._running -= 1
            self._slot_freed.set()

    def note_overflow(self, failed_at: int) -> None:
        """The server has said that its shared context was full, while the limit was `failed_at`."""
        self._answers_per_increase = _SLOWEST_RECOVERY
        self._halve(failed_at, "overflow their shared context")

    def note_break_alone(self) -> None:
        self._futile_tests += 1

    def note_answer_alone(self) -> None:
        """A request has failed only beside others. That may be chance, so at first the limit soon rises again."""
        self._futile_tests -= 1
        self._answers_per_increase = min(_SLOWEST_RECOVERY, 2 * self._answers_per_increase)
        self._halve(self.limit, "keep breaking off")

    def note_answer(self) -> None:
        self._answers += 1
        if self._answers < self._answers_per_increase:
            return
        self._answers = 0
        if self.limit < self._max_limit:
            self.limit += 1
        else:
            self._answers_per_increase = 1

    def _may_help(self) -> bool:
        return self._futile_tests < _MAX_FUTILE_TESTS

    def _halve(self, failed_at: int, effect: str) -> None:
        if failed_at > 1 and not self._has_warned:
            self._has_warned = True
            _log.warning("parallel requests %s at the server; sending fewer at once for a while", effect)
        self.limit = min(self.limit, max(1, failed_at // 2))
        self._answers = 0
