"""Lowers the default token limit for a server that refuses it, as most hosted services do above their cap on output.

The error only suggests a lower limit. That limit is kept once the server has answered with it, so an error that has
another cause changes nothing.
"""

from __future__ import annotations

import logging
import re
from collections.abc import Awaitable, Callable, Iterator
from typing import TypeVar

from halo_forge.models.base import SHORT_LIMIT
from halo_forge.models.remote.failures import RequestRejected

_log = logging.getLogger(__name__)

T = TypeVar("T")

_STATUSES = (400, 402, 413, 422, 429)  # credit and tokens per minute are also checked against the limit
_NUMBER = re.compile(r"(?<![\w.-])\d{3,9}(?![\w-])")  # not a part of a name or a date
_THOUSANDS_SEPARATOR = re.compile(r"(?<=\d),(?=\d{3}\b)")


class OutputCap:
    """The highest token limit that the server at `base` takes; `tokens` is ``None`` until it has refused one."""

    def __init__(self, base: str) -> None:
        self.tokens: int | None = None
        self._base = base

    async def within(self, limit: int, send: Callable[[int], Awaitable[T]]) -> T:
        """Call `send` with `limit`, or with the first lower one that the server accepts."""
        limit = min(limit, self.tokens or limit)
        try:
            return await send(limit)
        except RequestRejected as rejected:
            if not _may_refuse_limit(rejected):
                raise
            refusal = rejected

        for lower in _lower_limits(limit, refusal):
            try:
                answer = await send(lower)
            except RequestRejected as rejected:
                if not _may_refuse_limit(rejected):
                    raise
                continue
            if not refusal.is_about_context:  # then a shorter prompt leaves more room
                self._remember(lower, refusal)
            return answer
        raise refusal

    def _remember(self, limit: int, refusal: RequestRejected) -> None:
        if self.tokens is None:
            _log.warning("answers get at most %d tokens, since %s refuses more (%s)", limit, self._base, refusal)
        self.tokens = max(limit, self.tokens or 0)


def _may_refuse_limit(rejected: RequestRejected) -> bool:
    if rejected.is_about_context:  # with a known context, the caller computes the exact room
        return rejected.context is None and not rejected.is_shared_context_full
    is_about_tokens = "token" in _words(rejected).lower() and not rejected.is_about_tool_call
    return rejected.status in _STATUSES and is_about_tokens and bool(_numbers(rejected))


def _lower_limits(refused: int, rejected: RequestRejected) -> Iterator[int]:
    """The error's highest number below `refused`, which is usually the cap, and then the powers of two below it."""
    limit = max((number for number in _numbers(rejected) if number < refused), default=refused)
    if limit < refused:
        yield limit
    while (limit := 1 << (limit - 1).bit_length() >> 1) >= SHORT_LIMIT:
        yield limit


def _numbers(rejected: RequestRejected) -> list[int]:
    numbers = map(int, _NUMBER.findall(_THOUSANDS_SEPARATOR.sub("", _words(rejected))))
    return [number for number in numbers if number >= SHORT_LIMIT]


def _words(rejected: RequestRejected) -> str:
    return f"{rejected.message} {rejected.param or ''}"  # some gateways put the whole message into `param`
