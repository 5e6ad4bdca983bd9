"""The requests that wait for one of llama.cpp's slots."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from halo_forge.models.llamacpp.segments import Segments
from halo_forge.models.llamacpp.slot_file import SavedSlot
from halo_forge.models.llamacpp.stream import Stream
from halo_forge.models.messages import NOTHING_YET, Request
from halo_forge.types import JSONObject


@dataclass(eq=False, slots=True)
class Answer:
    """An answer in segments.

    Attributes:
        body: the request for its first segment.
        saved: its KV cache, while it has no slot.
    """

    body: JSONObject
    stream: Stream
    segments: Segments
    saved: SavedSlot | None = None


@dataclass(frozen=True, slots=True)
class Unfinished(Request):
    """A sample that has left its slot, and needs `context` tokens. With an `answer`, it continues from its KV cache."""

    context: int = 0
    answer: Answer | None = None


class Backlog:
    """A queue that takes requests from `source` only when they are needed."""

    def __init__(self, source: Iterable[Request]) -> None:
        self._source: Iterator[Request] = iter(source)
        self._waiting: deque[Request] = deque()

    def take(self) -> Request | None:
        return self._waiting.popleft() if self._waiting else next(self._source, None)

    def put_first(self, requests: Sequence[Request]) -> None:
        self._waiting.extendleft(reversed(requests))

    def count(self, enough: int) -> int | None:
        """How many samples wait, counted only up to `enough`; ``None`` if the source may have more later."""
        samples = sum(request.count for request in self._waiting)
        while samples < enough and (request := next(self._source, None)) is not None:
            if request is NOTHING_YET:
                return None
            self._waiting.append(request)
            samples += request.count
        return samples

    @property
    def needed_contexts(self) -> list[int]:
        """The tokens that the unfinished samples need."""
        return [request.context for request in self._waiting if isinstance(request, Unfinished)]
