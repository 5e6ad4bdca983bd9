"""Lets many threads share one engine: each thread submits a request, and blocks until its reply is there.

`Engine.reply` takes an iterable of requests, and yields the replies in any order. One thread feeds it from a queue, and
hands each reply to the thread that waits for it. `halo_forge.solvers.episodes.parallel` starts these threads.
"""

from __future__ import annotations

import queue
import threading
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace

from halo_forge.errors import Cancelled, EngineError, GenerationStopped
from halo_forge.models.base import Engine, capabilities
from halo_forge.models.messages import NOTHING_YET, Reply, Request
from halo_forge.models.request_pool import POLL_S
from halo_forge.types import SampleKey
from halo_forge.types.running import RunningAnswers


class RequestQueue:
    """One thread runs `serve`, and any others call `ask`. The serving thread calls `on_reply` with every reply."""

    def __init__(
        self,
        engine: Engine,
        stop: threading.Event,
        on_reply: Callable[[Reply], None],
        running: RunningAnswers | None = None,
    ) -> None:
        self._engine = engine
        self._stop = stop
        self._on_reply = on_reply
        self._running = running
        self._requests: queue.SimpleQueue[Request] = queue.SimpleQueue()
        self._reply_queues: dict[SampleKey, queue.SimpleQueue[Reply]] = {}  # one for each open request
        self._lock = threading.Lock()
        self._submitted_count = 0  # requests that the current call of `Engine.reply` has taken
        self._ended_by: GenerationStopped | None = None

    def ask(self, request: Request) -> Reply:
        """Wait for the reply to a request for one sample. Raises `Cancelled` if the run stops first."""
        reply_queue: queue.SimpleQueue[Reply] = queue.SimpleQueue()
        prompt = request.prompt
        with self._lock:
            unique_id = self._unused_id(prompt.id, request.first_index)
            self._reply_queues[unique_id, request.first_index] = reply_queue
        self._requests.put(replace(request, prompt=replace(prompt, id=unique_id, running=self._running)))
        while not self._stop.is_set():
            if self._ended_by is not None and reply_queue.empty():
                raise self._ended_by
            with suppress(queue.Empty):
                return replace(reply_queue.get(timeout=POLL_S), prompt_id=prompt.id)
        raise Cancelled("stopped")

    def serve(self) -> None:
        """Answer requests until the run stops."""
        try:
            self._answer_all()
        except GenerationStopped as stopped:  # each episode stores its last reply, and ends at its next request
            self._ended_by = stopped
            self._stop.wait()

    def _answer_all(self) -> None:
        """`Engine.reply` returns when it is idle, so it is called in a loop."""
        while not self._stop.is_set():
            try:
                first = self._requests.get(timeout=POLL_S)
            except queue.Empty:
                continue
            self._submitted_count = 0
            answered_count = 0
            for reply in self._engine.reply(self._queued_requests(first), self._stop):
                answered_count += 1
                if self._running is not None:
                    self._running.end(reply.key)
                self._on_reply(reply)
                with self._lock:
                    self._reply_queues.pop(reply.key).put(reply)
            if answered_count < self._submitted_count and not self._stop.is_set():
                raise EngineError(f"engine {self._engine.info.engine} left a request without a reply")

    def _unused_id(self, prompt_id: str, index: int) -> str:
        """A prompt id that no open request has with this sample index.

        Replies are matched to requests by id and index. An agent program may have several requests of one sample open,
        and the index can't change because it decides the seed.
        """
        candidate, number = prompt_id, 1
        while (candidate, index) in self._reply_queues:
            number += 1
            candidate = f"{prompt_id} (request {number})"
        return candidate

    def _queued_requests(self, first: Request) -> Iterator[Request]:
        """Yield requests until the queue is empty. An engine that polls then gets `NOTHING_YET`, and asks again."""
        polls = capabilities(self._engine).polls
        request = first
        while polls or request is not NOTHING_YET:
            self._submitted_count += request.count
            yield request
            try:
                request = self._requests.get_nowait()
            except queue.Empty:
                request = NOTHING_YET
