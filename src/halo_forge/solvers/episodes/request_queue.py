"""Connects threads that each wait for one reply with an engine, which takes an iterable of requests.

Any number of requests may be open at once, also for the same sample. What they ask is not looked at here.
"""

from __future__ import annotations

import itertools
import queue
import threading
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace

from halo_forge.errors import Cancelled, EngineError
from halo_forge.models.base import Engine, capabilities
from halo_forge.models.messages import NOTHING_YET, Reply, Request
from halo_forge.types import SampleKey

POLL_S = 0.1  # how soon a thread notices that the run has stopped


class Exchange:
    """One thread runs `drive`, and any others call `ask`. `on_reply` is told of every reply, in the first thread."""

    def __init__(self, engine: Engine, stop: threading.Event, on_reply: Callable[[Reply], None]) -> None:
        self._engine = engine
        self._stop = stop
        self._on_reply = on_reply
        self._requests: queue.SimpleQueue[Request] = queue.SimpleQueue()
        self._mailboxes: dict[SampleKey, queue.SimpleQueue[Reply]] = {}
        self._lock = threading.Lock()
        self._taken = 0  # requests that the engine has taken in this pass

    def ask(self, request: Request) -> Reply:
        """Wait for the reply to a request for one sample. Raises `Cancelled` if the run stops first."""
        mailbox: queue.SimpleQueue[Reply] = queue.SimpleQueue()
        prompt = request.prompt
        with self._lock:
            name = self._unused_id(prompt.id, request.first_index)
            self._mailboxes[name, request.first_index] = mailbox
        self._requests.put(replace(request, prompt=replace(prompt, id=name)))
        while not self._stop.is_set():
            with suppress(queue.Empty):
                return replace(mailbox.get(timeout=POLL_S), prompt_id=prompt.id)
        raise Cancelled("stopped")

    def drive(self) -> None:
        """Answer requests until the run stops. An engine ends a pass when it is idle, and then gets a new one."""
        while not self._stop.is_set():
            try:
                first = self._requests.get(timeout=POLL_S)
            except queue.Empty:
                continue
            self._taken = 0
            answered = 0
            for reply in self._engine.reply(self._ready_requests(first), self._stop):
                answered += 1
                self._on_reply(reply)
                with self._lock:
                    self._mailboxes.pop(reply.key).put(reply)
            if answered < self._taken and not self._stop.is_set():
                raise EngineError(f"engine {self._engine.info.engine} left a request without a reply")

    def _unused_id(self, prompt_id: str, index: int) -> str:
        """Replies are told apart by the prompt's id and the index. The index decides the seed, so the id changes."""
        further = (f"{prompt_id} (request {number})" for number in itertools.count(2))
        return next(name for name in itertools.chain([prompt_id], further) if (name, index) not in self._mailboxes)

    def _ready_requests(self, first: Request) -> Iterator[Request]:
        polls = capabilities(self._engine).polls
        request = first
        while polls or request is not NOTHING_YET:
            self._taken += request.count
            yield request
            try:
                request = self._requests.get_nowait()
            except queue.Empty:
                request = NOTHING_YET
