"""Limits the memory that the open requests of agent programs take in halo-forge's own process, outside the sandbox.

Each episode has `OWN_BYTES` reserved, so that no other episode can block its ordinary requests. What it needs beyond
that, up to `EPISODE_BYTES`, comes out of `SHARED_BYTES`. A request that does not fit gets HTTP 429 (a `RequestError`).
"""

from __future__ import annotations

import threading
from collections import Counter
from http import HTTPStatus

from halo_forge.models.wire.served.reading import RequestError

_MB = 1024 * 1024
OWN_BYTES, EPISODE_BYTES, SHARED_BYTES = 4 * _MB, 24 * _MB, 32 * _MB


class InFlight:
    """The bytes of the open requests of one run. Safe to use from several threads at once."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._by_episode = Counter[object]()

    def change(self, episode: object, amount: int) -> None:
        """Reserve `amount` bytes for an episode, or free them if negative. Raises `RequestError` at the limit."""
        with self._lock:
            by_episode = self._by_episode + Counter({episode: amount})  # the sum omits episodes that are at 0
            if by_episode[episode] > EPISODE_BYTES:
                raise _limit_error("an episode", EPISODE_BYTES)
            if sum(max(0, used - OWN_BYTES) for used in by_episode.values()) > SHARED_BYTES:
                raise _limit_error("all episodes", SHARED_BYTES)
            self._by_episode = by_episode


class Claim:
    """The bytes that one request has reserved."""

    def __init__(self, in_flight: InFlight, episode: object) -> None:
        self._in_flight = in_flight
        self._episode = episode
        self._size = 0

    def grow_to(self, size: int) -> None:
        """Reserve `size` bytes in all. Raises `RequestError` if they don't fit."""
        if size > self._size:
            self._in_flight.change(self._episode, size - self._size)
            self._size = size

    def release(self) -> None:
        self._in_flight.change(self._episode, -self._size)
        self._size = 0


def _limit_error(whose: str, limit: int) -> RequestError:
    message = f"the open requests of {whose} may have {limit // _MB} MB together; try again"
    return RequestError(HTTPStatus.TOO_MANY_REQUESTS, message)
