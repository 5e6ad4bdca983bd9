"""Runs samples on one loaded server, until none is left or its cache needs another size.

An answer in `segments` then leaves at the end of its segment, and takes its KV cache along. Any other answer runs until
it is finished or its slot is full. It later continues from its text, or starts again if the model is deterministic.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

from halo_forge.errors import EngineError, convert_errors
from halo_forge.models.llamacpp import library
from halo_forge.models.llamacpp.backlog import Answer, Backlog, Unfinished
from halo_forge.models.llamacpp.build import RunningModel, ServerPlan
from halo_forge.models.llamacpp.prompt_cache import PromptCache, Seat
from halo_forge.models.llamacpp.segments import Segments
from halo_forge.models.llamacpp.sizing import CacheSizer
from halo_forge.models.llamacpp.stream import Stream
from halo_forge.models.messages import Prompt, Reply, Request
from halo_forge.models.request_pool import ThreadRequestPool
from halo_forge.types import Anomaly, FinishReason, JSONObject

_Key = tuple[str, int]


@dataclass(eq=False)
class Batch:
    """The samples on the server `model`, which was loaded with `plan`.

    Attributes:
        cache: ``None`` for conversations, because each keeps its own slot.
        split: splits a request into those that llama.cpp gets.
        start: generates a request's samples in their own thread, with `generate` or `write`.
        resizes: whether the cache needs another size, so that no sample may start.
    """

    model: RunningModel
    cache: PromptCache | None
    plan: ServerPlan
    sizer: CacheSizer
    backlog: Backlog
    split: Callable[[Request], Iterable[Request]]
    start: Callable[[Batch, Request], None]
    is_deterministic: bool
    resizes: bool = field(default=False, init=False)
    pool: ThreadRequestPool = field(init=False)
    _prompts: dict[_Key, Prompt] = field(default_factory=dict, init=False)  # of the running samples
    _answers: dict[_Key, Answer] = field(default_factory=dict, init=False)  # those of them that are in segments
    _left: dict[_Key, Unfinished] = field(default_factory=dict, init=False)

    @property
    def may_grow(self) -> bool:
        return self.plan.context < self.sizer.max_context

    def replies(self, cancel: threading.Event) -> Iterator[Reply]:
        """Yield the finished samples. The unfinished ones return to the front of the backlog."""
        self.pool = ThreadRequestPool(self._requests(), self.plan.slots, cancel, lambda request, _: self._run(request))
        for reply in self.pool.samples():
            prompt = self._prompts.pop(reply.key, None)
            self._answers.pop(reply.key, None)
            if reply.key in self._left:
                continue
            if prompt is not None and self.may_grow and _lacks_room(reply):
                self._left[reply.key], self.resizes = self._outgrown(prompt, reply), True
                continue

            yield reply
            self.sizer.note_finished(_length(reply))
            self.resizes = self.resizes or self._gains_by_shrinking()
        self.backlog.put_first(list(self._left.values()))

    def generate(
        self, body: JSONObject, stream: Stream, on_chunk: Callable[[], None], segments: Segments | None = None
    ) -> bool:
        """Send one request, and return whether it was a segment after which the answer continues."""
        errors: list[Exception] = []
        problem_id, continues = stream.request.prompt.id, False

        def receive(chunk: dict[str, Any]) -> bool:  # True ends the call; exceptions cannot pass through C++
            nonlocal continues
            on_chunk()
            try:
                translated = chunk if segments is None else segments.translated(chunk)
                continues = translated is None
                if translated is not None:
                    stream.receive(translated)
            except Exception as error:
                errors.append(error)
            return bool(errors) or self.pool.stopped() or (stream.ends_early and not stream.missing)

        if self.pool.stopped():
            return False
        with convert_errors(Exception, to=EngineError, prefix=f"llama.cpp failed on problem '{problem_id}'"):
            self.model.generate(body, receive)
        if errors:
            raise errors[0]
        if stream.missing and not (continues or self.pool.stopped()):
            raise EngineError(f"llama.cpp left {stream.missing} samples of problem '{problem_id}' unfinished")
        return continues and bool(stream.missing)

    def write(self, answer: Answer, seat: Seat, on_chunk: Callable[[], None]) -> None:
        """Generate an answer segment by segment, until it is finished or has left for another cache."""
        assert self.cache is not None
        request, segments = answer.stream.request, answer.segments
        self._answers[request.prompt.id, request.first_index] = answer
        while True:
            with ExitStack() as starting:
                if segments.generated:
                    starting.enter_context(self.cache.continuing(seat))
                    on_chunk = starting.close
                if not self.generate(_segment_body(answer, seat), answer.stream, on_chunk, segments):
                    return

            with convert_errors(ValueError, to=EngineError, prefix=f"llama.cpp can't continue '{request.prompt.id}'"):
                segments.end_segment(partial(self.cache.tokens_in, seat), self._tokenize)
            if self.resizes or not self.has_room(segments):
                self.resizes = True
                answer.saved = self.cache.suspend(seat)
                self.leave(request, segments, None if self.is_deterministic and answer.saved is None else answer)
                return
            self.cache.close_gap(seat)

    def has_room(self, segments: Segments) -> bool:
        """Whether a slot holds the next segment, or at least can't be made larger."""
        return segments.needed_context <= self.plan.context or not self.may_grow

    def leave(self, request: Request, segments: Segments, answer: Answer | None = None) -> None:
        """Put a sample aside for a cache of another size. Without its `answer`, it starts again."""
        prompt, index = request.prompt, request.first_index
        self._left[prompt.id, index] = Unfinished(prompt, index, 1, segments.needed_context, answer)
        self.resizes = True
        self.pool.deliver(Reply(prompt.id, index, ""))  # frees its place in the pool

    def _requests(self) -> Iterator[Request]:
        while not self.resizes and (request := self.backlog.take()) is not None:
            parts = [request] if isinstance(request, Unfinished) and request.answer else list(self.split(request))
            self.backlog.put_first(parts[1:])
            for part in parts[:1]:
                self._prompts.update({(part.prompt.id, index): part.prompt for index in part.indices})
                yield part

    def _run(self, request: Request) -> None:
        if not (isinstance(request, Unfinished) and request.answer):
            self.start(self, request)
        elif not self._resume(request.answer):
            (anew,) = self.split(Request(request.prompt, request.first_index))
            self.start(self, anew)

    def _resume(self, answer: Answer) -> bool:
        """Continue an answer, unless its KV cache is lost, and computing that again might change a fixed text."""
        assert self.cache is not None
        with self.cache.slot_with(()) as seat:
            is_restored = answer.saved is not None and self.cache.resume(seat, answer.saved)
            if self.is_deterministic and not is_restored:
                return False
            answer.saved, answer.stream.deliver = None, self.pool.deliver
            self.pool.prefill_done()
            self.write(answer, seat, lambda: None)
        return True

    def _outgrown(self, prompt: Prompt, reply: Reply) -> Unfinished:
        starts_again = self.is_deterministic or not reply.text  # its text must not depend on when the cache grew
        needed = max(self.plan.context, _length(reply)) + 1
        return Unfinished(prompt if starts_again else replace(prompt, written=reply), reply.index, 1, needed)

    def _gains_by_shrinking(self) -> bool:
        """Whether shorter slots would hold the running answers, and let more of the waiting ones run."""
        if self.plan.context == self.sizer.first.context:
            return False
        waiting = self.backlog.count(self.sizer.first.slots)
        running = [answer.segments.needed_context for answer in list(self._answers.values())]
        samples = None if waiting is None else waiting + len(self._prompts)
        return self.sizer.plan(samples, [*running, *self.backlog.needed_contexts]).slots > self.plan.slots

    def _tokenize(self, text: str) -> list[int]:
        return [token for token, _ in self.model.tokenize(text)]


def _segment_body(answer: Answer, seat: Seat) -> JSONObject:
    """The request for an answer's next segment."""
    request, segments = answer.stream.request, answer.segments
    body = answer.body | {"max_tokens": segments.length, "id_slot": seat.slot, "verbose": True}  # for the token ids
    if not segments.generated:
        return body

    seed = request.prompt.sent_seed(request.first_index, segments.generated)
    body |= {"prompt": segments.tokens, "seed": seed, "cache_prompt": True}
    if (budget := body.get("reasoning_budget_tokens")) is not None and answer.stream.is_thinking:
        left = max(0, budget - segments.generated)
        return body | {"reasoning_budget_tokens": left, "reasoning_budget_start_tag": library.DUMMY_OPENING_TAG}
    return {name: value for name, value in body.items() if not name.startswith("reasoning_budget")}


def _lacks_room(reply: Reply) -> bool:
    return reply.finish_reason is FinishReason.CONTEXT or Anomaly.CONTEXT_FULL in (reply.anomalies or ())


def _length(reply: Reply) -> int:
    return (reply.prompt_tokens or 0) + (reply.n_tokens or 0)
