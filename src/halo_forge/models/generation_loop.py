"""The sampling loop of the engines ``transformers`` and ``openvino``, which batches several samples in slots.

A slot is one row of the batch with its KV cache. A free slot is refilled at once (continuous batching), and a prompt is
processed once for all of its samples. Each sample has its own random numbers and the sampling settings of its prompt.
When a sample has used up its budget for thinking, the tokens of the closing tag replace the sampled ones. When memory
runs out, the loop continues with half of the slots and restarts the unfinished samples, which gives the same texts.

The model itself is behind the protocol `Decoder`.
"""

from __future__ import annotations

import itertools
import logging
import random
import threading
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol

from halo_forge.errors import EngineError, TemplateRefused, is_out_of_memory
from halo_forge.models.base import Capabilities, ModelInfo, Placement, SamplingSettings, split_requests
from halo_forge.models.messages import Prompt, Reply, Request, ready_request
from halo_forge.models.prompt_tokenizer import PromptTokenizer
from halo_forge.models.prompting import not_finite_error, refused_by_template
from halo_forge.models.token_choice import apply_penalties, sample_tokens
from halo_forge.types import FinishReason, PromptStyle

_log = logging.getLogger(__name__)


class Slots(Protocol):
    """Storage for the keys and values of several sequences."""

    @property
    def count(self) -> int:
        """The number of slots, which is how many sequences can be generated at the same time."""

    def place(self, row: int, prompt: Any, tokens: int) -> None:
        """Copy a prompt from `Decoder.prefill` into slot `row`, and reserve room for `tokens` tokens there."""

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


class DecoderEngine:
    """An `Engine` that runs the sampling loop on a `Decoder`. It implements `base.LoadsModel`."""

    placement = Placement()

    def __init__(self, info: ModelInfo, tokenizer: PromptTokenizer, context: int, load: Callable[[], Decoder]) -> None:
        self.info = info
        self.settings = tokenizer.settings
        self.prompt_choice = tokenizer.prompt_choice
        self.context_length = context
        self.capabilities = Capabilities(lanes=8, context=context, polls=True)
        self._tokenizer = tokenizer
        self._load = load
        self._decoder: Decoder | None = None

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
        remaining = itertools.chain([first], single_requests)
        loop = _GenerationLoop(self._decoder, self._tokenizer, self.settings, self.context_length, remaining, cancel)
        yield from loop.samples()

    def close(self) -> None:
        if self._decoder is not None:
            self._decoder.close()
        self._decoder = None


@dataclass(slots=True)
class _Sequence:
    """An unfinished sample."""

    request: Request
    prompt: list[int]
    settings: SamplingSettings  # including the prompt's overrides
    stops: tuple[str, ...]
    random: random.Random
    answer: list[int] = field(default_factory=list)
    forced: deque[int] = field(default_factory=deque)  # the next tokens of the answer, which replace the sampled ones

    @property
    def position(self) -> int:
        """The position of the last token, which is the model's next input."""
        return len(self.prompt) + len(self.answer) - 1


@dataclass(slots=True)
class _GenerationLoop:
    """Generates the samples of one iterable of requests. Each request is for a single sample."""

    _decoder: Decoder
    _tokenizer: PromptTokenizer
    _settings: SamplingSettings
    _context: int  # limit on the tokens of prompt and answer together
    _requests: Iterator[Request]
    _cancel: threading.Event
    _waiting: deque[Request] = field(default_factory=deque)  # taken from the requests, but not in a slot
    # the latest prompt, its tokens, and the result of `prefill` (`None` if the prompt does not fit the context)
    _latest_prompt: tuple[Prompt, list[int], Any] | None = None
    _slots: Slots | None = None
    _running: list[_Sequence] = field(default_factory=list)  # sequence i is in slot i
    _finished: deque[Reply] = field(default_factory=deque)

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
            if not (self._running or self._finished or self._waiting):
                return
            while self._finished:
                yield self._finished.popleft()

    def _fill_slots(self) -> None:
        while not self._cancel.is_set() and (self._slots is None or len(self._running) < self._slots.count):
            if not self._waiting:
                request = ready_request(self._requests)
                if request is None:
                    return
                self._waiting.append(request)
            self._start(self._waiting[0])
            self._waiting.popleft()  # after `_start`, so that the request is not lost if memory runs out

    def _start(self, request: Request) -> None:
        """Put one sample into a free slot, or finish it if its prompt leaves no room for an answer."""
        prompt, context = request.prompt, self._context
        if self._latest_prompt is None or self._latest_prompt[0] is not prompt:
            self._latest_prompt = None  # frees its memory for the next prompt
            try:
                tokens = self._tokenizer.encode(prompt)
            except TemplateRefused as error:
                self._finished += refused_by_template(request, error)
                return
            prefilled = self._decoder.prefill(tokens) if len(tokens) < context else None
            self._latest_prompt = prompt, tokens, prefilled
        _, tokens, prefilled = self._latest_prompt
        if prefilled is None:
            self._finished.append(self._tokenizer.to_reply(request, tokens, (), "", FinishReason.CONTEXT))
            return
        if self._slots is None:
            self._slots = self._decoder.slots(prefilled)
        settings = self._settings.of(prompt)
        self._slots.place(len(self._running), prefilled, min(context, len(tokens) + settings.max_total_tokens))
        stops = self._tokenizer.stops(prompt)
        seed = prompt.seed_of(request.first_index)
        self._running.append(_Sequence(request, tokens, settings, stops, random.Random(seed)))

    def _step(self) -> None:
        assert self._slots is not None
        running, tokenizer = self._running, self._tokenizer
        inputs = [sequence.answer[-1] if sequence.answer else sequence.prompt[-1] for sequence in running]
        logits = self._slots.step(inputs, [sequence.position for sequence in running])
        if not logits.amax(-1).isfinite().all():  # a model may rule out single tokens with minus infinity
            raise not_finite_error(tokenizer.model_name)
        logits = apply_penalties(logits, self._settings, [s.prompt for s in running], [s.answer for s in running])
        for sequence, token in zip(running, _next_tokens(logits, running), strict=True):
            answer, budget = sequence.answer, sequence.settings.think_budget
            if budget is not None and not sequence.forced:
                sequence.forced.extend(tokenizer.closing_tokens(sequence.prompt, answer, budget))
            answer.append(sequence.forced.popleft() if sequence.forced else token)
        for slot in reversed(range(len(running))):
            if (sample := self._finished_sample(running[slot])) is None:
                continue
            self._finished.append(sample)
            last = running.pop()
            if slot < len(running):  # the last sequence moves there, so that the slots in use stay contiguous
                self._slots.move(len(running), slot)
                running[slot] = last

    def _finished_sample(self, sequence: _Sequence) -> Reply | None:
        """The `Reply` for `sequence` if it has reached its end, a stop or a token limit; else ``None``."""
        tokenizer, prompt, answer = self._tokenizer, sequence.prompt, sequence.answer
        reason = FinishReason.STOP
        if answer[-1] in tokenizer.eos_token_ids:
            text = tokenizer.whole_text(prompt, answer[:-1])
        elif sequence.stops and (cut_text := tokenizer.cut_at_stop(prompt, answer, sequence.stops)) is not None:
            text = cut_text
        elif (cut_text := tokenizer.cut_after_code(sequence.request.prompt, prompt, answer)) is not None:
            text = cut_text
            reason = FinishReason.CODE if tokenizer.style is PromptStyle.CHAT else FinishReason.STOP
        elif len(answer) >= sequence.settings.max_total_tokens or sequence.position + 1 >= self._context:
            text, reason = tokenizer.whole_text(prompt, answer), FinishReason.LENGTH
        else:
            return None
        return tokenizer.to_reply(sequence.request, prompt, answer, text, reason)

    def _halve_slots(self, error: BaseException) -> None:
        """After memory has run out, restart the unfinished samples with half as many slots."""
        count = 1 if self._slots is None else self._slots.count
        if count == 1:
            raise EngineError(
                "there is not enough memory for a single sample; give a smaller --max-tokens or a smaller model"
            ) from error
        _log.warning("memory ran out with %d samples at once; continuing with %d", count, count // 2)
        self._waiting.extend(sequence.request for sequence in self._running)
        self._running = []
        self._latest_prompt = None
        self._slots = None  # frees the memory for the new slots
        self._slots = self._decoder.fewer_slots(count // 2)


def _next_tokens(logits: Any, running: list[_Sequence]) -> list[int]:
    """The next token of each row. Rows are grouped by temperature and top-p, which a prompt may set itself."""
    uniforms = [sequence.random.random() for sequence in running]
    groups: dict[tuple[float, float], list[int]] = {}
    for row, sequence in enumerate(running):
        groups.setdefault((sequence.settings.temperature, sequence.settings.top_p), []).append(row)
    next_tokens = [0] * len(running)
    for rows in groups.values():
        settings = running[rows[0]].settings
        tokens = sample_tokens(logits if len(groups) == 1 else logits[rows], settings, [uniforms[row] for row in rows])
        for row, token in zip(rows, tokens, strict=True):
            next_tokens[row] = token
    return next_tokens
