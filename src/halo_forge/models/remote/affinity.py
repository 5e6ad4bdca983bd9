"""Orders the samples for a llama-server, so that it computes each prompt once.

llama-server gives a request the idle slot that has cached the longest prefix of its prompt, but no slot can use the
cache of a busy one. So the samples of a prompt are sent one after another, and as many prompts run side by side as the
server has slots. Prompts that share a long prefix follow each other in the same way.

A prompt gets a second slot only where waiting would cost much more than computing the prompt again.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace

from halo_forge.models.messages import NOTHING_YET, Reply, Request
from halo_forge.types import SampleKey

_SAMPLES_FOR_EXTRA_SLOT = 32  # a prompt gets another slot if this many of its samples are waiting
_PROMPTS_FOR_EXTRA_SLOT = 6  # a prefix gets another slot if this many prompts with it are waiting


@dataclass(eq=False, slots=True)
class _SlotQueue:
    """The samples of one prompt that are sent one after another, so that they use the same slot."""

    prefix: str  # the start of the prompt that other prompts share
    waiting: Request  # for the samples that have not been sent yet
    running: SampleKey | None = None  # the sample that the server is generating


class SlotAffinity(Iterator[Request]):
    """An iterator of requests for single samples. It yields `NOTHING_YET` while every sample waits for its slot.

    The caller has to pass each reply to `finished`.
    """

    def __init__(self, requests: Iterable[Request], slots: int) -> None:
        self._requests = iter(requests)
        self._slots = slots
        self._queues: list[_SlotQueue] = []
        self._postponed: dict[str, list[Request]] = {}  # prefix -> the requests that wait for a slot with it
        self._prompt_count = 0  # prompts taken from `requests` so far
        self._no_more_requests = False

    def __next__(self) -> Request:
        queue = self._idle_queue() or self._new_queue()
        if queue is None:
            return NOTHING_YET
        request = replace(queue.waiting, count=1)
        queue.waiting = replace(request, first_index=request.first_index + 1, count=queue.waiting.count - 1)
        queue.running = (request.prompt.id, request.first_index)
        return request

    def finished(self, reply: Reply) -> None:
        """Mark the slot that generated `reply` as free."""
        for queue in self._queues:
            if queue.running == reply.key:
                queue.running = None

    def _idle_queue(self) -> _SlotQueue | None:
        """A queue whose slot is free, and has cached the next sample's prompt or prefix. Empty queues are removed."""
        for queue in [queue for queue in self._queues if queue.running is None]:
            same_prefix = self._postponed.get(queue.prefix)
            if not queue.waiting.count and same_prefix:  # its prompt is done, and its slot still has the prefix
                queue.waiting = same_prefix.pop(0)
            if queue.waiting.count:
                return queue
            self._queues.remove(queue)
        return None

    def _new_queue(self) -> _SlotQueue | None:
        queue = self._queue_for_next_prompt() or self._split_longest_queue()
        if queue is not None:
            self._queues.append(queue)
        return queue

    def _queue_for_next_prompt(self) -> _SlotQueue | None:
        while (request := next(self._requests, None)) is not None and request is not NOTHING_YET:
            self._prompt_count += 1
            prefix = request.prompt.shared_start()
            is_in_use = bool(prefix) and any(queue.prefix == prefix for queue in self._queues)
            if not is_in_use or len(self._postponed.get(prefix, ())) >= _PROMPTS_FOR_EXTRA_SLOT:
                return _SlotQueue(prefix, request)
            self._postponed.setdefault(prefix, []).append(request)
        self._no_more_requests = request is None
        return None

    def _split_longest_queue(self) -> _SlotQueue | None:
        """A queue that takes over half of the waiting samples of another one, once no new prompt is left."""
        if not self._no_more_requests or not self._queues:
            return None
        longest = max(self._queues, key=lambda queue: queue.waiting.count)
        waiting = longest.waiting
        has_few_prompts = self._prompt_count <= self._slots // 2  # most slots would stay idle for the whole run
        if waiting.count < (1 if has_few_prompts else _SAMPLES_FOR_EXTRA_SLOT):
            return None
        moved = math.ceil(waiting.count / 2)
        longest.waiting = replace(waiting, count=waiting.count - moved)
        return _SlotQueue(longest.prefix, replace(waiting, first_index=waiting.indices.stop - moved, count=moved))
