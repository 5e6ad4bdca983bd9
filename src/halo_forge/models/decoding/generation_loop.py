"""The sampling loop of the engines ``transformers`` and ``openvino``, which batches several samples in slots.

A slot is one row of the batch with its KV cache. A free slot is refilled at once (continuous batching), and a prompt is
processed once for all of its samples. Each sample has its own random numbers and the sampling settings of its prompt.

The cache grows with the tokens that are generated. If the samples outgrow its memory, the shortest ones wait for the
others. If memory runs out nevertheless, the loop continues with half of the slots.

The model itself is behind the protocol `Decoder`.
"""

from __future__ import annotations

import itertools
import logging
import threading
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol, runtime_checkable

from halo_forge.errors import EngineError, TemplateRefused, is_out_of_memory
from halo_forge.models.base import Capabilities, ModelInfo, Placement, split_requests
from halo_forge.models.decoding.token_sequence import TokenSequence, extend
from halo_forge.models.messages import Prompt, Reply, Request, ready_request
from halo_forge.models.prompts.prompt_tokenizer import PromptTokenizer
from halo_forge.models.prompts.prompting import refused_by_template

_log = logging.getLogger(__name__)

_HEADROOM = 1.25  # a sample starts only if all can grow by this factor, so that it need not wait again at once


class Slots(Protocol):
    """Storage for the keys and values of several sequences."""

    @property
    def count(self) -> int:
        """The number of slots, which is how many sequences can be generated at the same time."""

    def can_hold(self, lengths: Sequence[int]) -> bool:
        """Whether sequences of these lengths fit into the memory that the cache may take."""

    def place(self, row: int, prompt: Any, tokens: int) -> None:
        """Copy the `tokens` tokens from `Decoder.prefill` into `row`, which is the first free slot."""

    def move(self, source: int, target: int) -> None:
        """Move the sequence in slot `source` to slot `target`, which frees `source`."""

    def step(self, tokens: list[int], positions: list[int]) -> Any:
        """Put ``tokens[i]`` at ``positions[i]`` of slot ``i``; returns the next logits, (len(tokens), vocabulary)."""


class Decoder(Protocol):
    """A model that extends sequences by one token at a time."""

    def prefill(self, tokens: list[int]) -> Any:
        """Process a single prompt. A long prefix that it shares with the previous prompt is not computed again.

        The result can be placed in slots until the next call.
        """

    def slots(self, prompt: Any) -> Slots:
        """Allocate KV cache slots for as many sequences as run fast and fit into memory, for prompts like this one."""

    def fewer_slots(self, count: int) -> Slots:
        """Replace the existing slots by `count` new ones. The memory of the old slots is freed first."""

    def close(self) -> None:
        """Free the memory."""


@runtime_checkable
class OwnLoop(Protocol):
    """A model that cannot run in slots, and has its own loop."""

    def samples(self, queue: SequenceQueue, cancel: threading.Event) -> Iterator[Reply]:
        """Generate all samples of `queue`."""

    def close(self) -> None:
        """Free the memory."""


class DecoderEngine:
    """An `Engine` that runs the sampling loop on a `Decoder`. It implements `base.LoadsModel`."""

    placement = Placement()

    def __init__(
        self, info: ModelInfo, tokenizer: PromptTokenizer, context: int, load: Callable[[], Decoder | OwnLoop]
    ) -> None:
        self.info = info
        self.settings = tokenizer.settings
        self.prompt_choice = tokenizer.prompt_choice
        self.context_length = context
        self.capabilities = Capabilities(lanes=8, context=context, polls=True, closes_thinking=True)
        self._tokenizer = tokenizer
        self._load = load
        self._decoder: Decoder | OwnLoop | None = None

    def can_continue(self, prompt: Prompt) -> bool:
        return True

    def known_tokens(self, texts: Sequence[str]) -> list[str]:
        return self._tokenizer.known_tokens(texts)

    def load_model(self, cancel: threading.Event) -> Placement:
        if self._decoder is None:
            self._decoder = self._load()
        return self.placement

    def reply(self, requests: Iterable[Request], cancel: threading.Event) -> Iterator[Reply]:
        single_requests = split_requests(requests, lambda: 1)
        first = next(single_requests, None)
        if first is None or cancel.is_set():
            return
        self.load_model(cancel)
        assert self._decoder is not None
        queue = SequenceQueue(itertools.chain([first], single_requests), self._tokenizer, self.context_length)
        if isinstance(self._decoder, OwnLoop):
            yield from self._decoder.samples(queue, cancel)
        else:
            yield from _GenerationLoop(self._decoder, queue, cancel, self.info.deterministic).samples()

    def close(self) -> None:
        if self._decoder is not None:
            self._decoder.close()
        self._decoder = None


@dataclass(slots=True)
class SequenceQueue:
    """The samples that wait to be generated, and the replies that wait to be delivered. A request is for one sample."""

    _requests: Iterator[Request]
    tokenizer: PromptTokenizer
    context: int  # limit on the tokens of prompt and answer together
    waiting: deque[TokenSequence] = field(default_factory=deque)
    finished: deque[Reply] = field(default_factory=deque)
    _latest_prompt: tuple[Prompt, list[int]] | None = None

    def peek(self) -> TokenSequence | None:
        """The first waiting sample, if necessary from the next request; ``None`` if there is none, or none yet."""
        while not self.waiting and (request := ready_request(self._requests)) is not None:
            self.add(request)
        return self.waiting[0] if self.waiting else None

    def add(self, request: Request) -> None:
        """Queue a sample, or finish it if its prompt is refused or leaves no room for an answer."""
        if self._latest_prompt is None or self._latest_prompt[0] is not request.prompt:
            try:
                self._latest_prompt = request.prompt, self.tokenizer.encode(request.prompt)
            except TemplateRefused as error:
                self.finished += refused_by_template(request, error)
                return
        sequence = TokenSequence(request, self._latest_prompt[1], self.tokenizer, self.context)
        if (reply := sequence.without_room()) is None:
            self.waiting.append(sequence)
        else:
            self.finished.append(reply)

    def take_finished(self) -> Iterator[Reply]:
        while self.finished:
            yield self.finished.popleft()


@dataclass(slots=True)
class _GenerationLoop:
    """Generates the samples of a queue in the slots of a decoder."""

    _decoder: Decoder
    _queue: SequenceQueue
    _cancel: threading.Event
    _is_deterministic: bool
    _prefilled: tuple[list[int], Any] | None = None  # the latest argument of `Decoder.prefill`, and its result
    _slots: Slots | None = None
    _running: list[TokenSequence] = field(default_factory=list)  # sequence i is in slot i

    def samples(self) -> Iterator[Reply]:
        while not self._cancel.is_set():
            try:
                self._fill_slots()
                if self._running:
                    self._step()
            except (RuntimeError, MemoryError) as error:
                if not is_out_of_memory(error):
                    raise
                self._halve_slots(error)
            if not (self._running or self._queue.finished or self._queue.waiting):
                return
            yield from self._queue.take_finished()

    def _fill_slots(self) -> None:
        while not self._cancel.is_set() and (self._slots is None or len(self._running) < self._slots.count):
            sequence = self._queue.peek()
            if sequence is None or not self._fit([*self._running, sequence], _HEADROOM):
                return
            self._start(sequence)
            self._queue.waiting.popleft()  # after `_start`, so that the sample is not lost if memory runs out

    def _fit(self, sequences: list[TokenSequence], growth: float = 1.0) -> bool:
        """Whether the cache has room for `sequences`. A single one is always tried."""
        lengths = [int(growth * len(sequence)) for sequence in sequences]
        return self._slots is None or len(lengths) == 1 or self._slots.can_hold(lengths)

    def _start(self, sequence: TokenSequence) -> None:
        tokens = sequence.prompt + sequence.answer
        if self._prefilled is None or self._prefilled[0] != tokens:
            self._prefilled = None  # frees its memory for the next prompt
            self._prefilled = tokens, self._decoder.prefill(tokens)
        if self._slots is None:
            self._slots = self._decoder.slots(self._prefilled[1])
        self._slots.place(len(self._running), self._prefilled[1], len(tokens))
        self._running.append(sequence)

    def _step(self) -> None:
        assert self._slots is not None
        running = self._running
        while not self._fit(running):
            shortest = min(range(len(running)), key=lambda slot: len(running[slot]))
            self._postpone(self._free_slot(shortest))

        logits = self._slots.step([one.last_token for one in running], [len(one) - 1 for one in running])
        extend(running, logits, self._queue.tokenizer)
        for slot in reversed(range(len(running))):
            if (reply := running[slot].finished()) is not None:
                self._queue.finished.append(reply)
                self._free_slot(slot)

    def _free_slot(self, slot: int) -> TokenSequence:
        assert self._slots is not None
        sequence, last = self._running[slot], self._running.pop()
        if sequence is not last:  # the last sequence moves there, so that the slots in use stay contiguous
            self._running[slot] = last
            self._slots.move(len(self._running), slot)
        return sequence

    def _postpone(self, sequence: TokenSequence) -> None:
        if self._is_deterministic:  # it starts again, because its tokens would be rounded differently as a prompt
            self._queue.add(sequence.request)
        else:
            self._queue.waiting.append(sequence)

    def _halve_slots(self, error: BaseException) -> None:
        count = half_of(1 if self._slots is None else self._slots.count, error)
        for sequence in self._running:
            self._postpone(sequence)
        self._running = []
        self._prefilled = self._slots = None  # frees the memory for the new slots
        self._slots = self._decoder.fewer_slots(count)


def half_of(count: int, error: BaseException) -> int:
    """How many samples to generate at once after memory has run out with `count`. Raises `EngineError` for one."""
    if count == 1:
        raise EngineError(
            "there is not enough memory for a single sample; give a smaller [[--max-tokens]] or a smaller model"
        ) from error
    _log.warning("memory ran out with %d samples at once; continuing with %d", count, count // 2)
    return count // 2
