"""Orders the samples for a llama-server, so that it computes each prompt once.

llama-server gives a request the idle slot whose cache has the most of its prompt, but no slot can use the cache of a
busy one. So the samples of a prompt are sent one after another, and as many prompts run side by side as the server has
slots. Prompts that share a long start follow each other in the same way.

A second slot joins a prompt only where waiting would cost much more than computing the prompt again.
"""

from __future__ import annotations

import math
from collections.abc import Iterable
from dataclasses import dataclass, replace

from halo_forge.models.messages import NOTHING_YET, Reply, Request
from halo_forge.types import SampleKey

_MANY_SAMPLES = 32  # of one prompt that are still waiting
_MANY_PROMPTS = 6  # with one start that are waiting


@dataclass(eq=False, slots=True)
class _Lane:
    """Samples that follow each other in one slot.

    Attributes:
        start: the start that its prompt shares with others.
        waiting: the samples of its prompt that are not sent yet.
        running: the sample that the server has.
    """

    start: str
    waiting: Request
    running: SampleKey | None = None


class SlotAffinity:
    """An iterator of requests for single samples, which gives `NOTHING_YET` while all have to wait.

    It has to be told of each reply.
    """

    def __init__(self, requests: Iterable[Request], slots: int) -> None:
        self._requests = iter(requests)
        self._slots = slots
        self._lanes: list[_Lane] = []
        self._postponed: list[tuple[str, Request]] = []  # each with its start, which a lane is working on
        self._prompts = 0
        self._is_drained = False

    def __iter__(self) -> SlotAffinity:
        return self

    def __next__(self) -> Request:
        lane = self._idle_lane() or self._new_lane()
        if lane is None:
            return NOTHING_YET
        request = replace(lane.waiting, count=1)
        lane.waiting = replace(request, first_index=request.first_index + 1, count=lane.waiting.count - 1)
        lane.running = (request.prompt.id, request.first_index)
        return request

    def finished(self, reply: Reply) -> None:
        """Note that the slot of a sample is free."""
        for lane in self._lanes:
            if lane.running == reply.key:
                lane.running = None

    def _idle_lane(self) -> _Lane | None:
        """A lane whose slot is free and has the next sample's prompt or start. Lanes without work are removed."""
        for lane in [lane for lane in self._lanes if lane.running is None]:
            same_start = [waiting for waiting in self._postponed if waiting[0] == lane.start]
            if not lane.waiting.count and same_start:
                self._postponed.remove(same_start[0])
                lane.waiting = same_start[0][1]
            if lane.waiting.count:
                return lane
            self._lanes.remove(lane)
        return None

    def _new_lane(self) -> _Lane | None:
        lane = self._with_next_prompt() or self._with_part_of_a_prompt()
        if lane is not None:
            self._lanes.append(lane)
        return lane

    def _with_next_prompt(self) -> _Lane | None:
        while (request := next(self._requests, None)) is not None and request is not NOTHING_YET:
            self._prompts += 1
            start = request.prompt.shared_start()
            is_in_use = bool(start) and any(lane.start == start for lane in self._lanes)
            if not is_in_use or sum(start == other for other, _ in self._postponed) >= _MANY_PROMPTS:
                return _Lane(start, request)
            self._postponed.append((start, request))
        self._is_drained = request is None
        return None

    def _with_part_of_a_prompt(self) -> _Lane | None:
        """A lane that takes over half of the waiting samples of another one, once no new prompt is left."""
        if not self._is_drained or not self._lanes:
            return None
        longest = max(self._lanes, key=lambda lane: lane.waiting.count)
        waiting = longest.waiting
        has_few_prompts = self._prompts <= self._slots // 2  # most slots would stay idle for the whole run
        if waiting.count < (1 if has_few_prompts else _MANY_SAMPLES):
            return None
        taken = math.ceil(waiting.count / 2)
        longest.waiting = replace(waiting, count=waiting.count - taken)
        return _Lane(longest.start, replace(waiting, first_index=waiting.indices.stop - taken, count=taken))
