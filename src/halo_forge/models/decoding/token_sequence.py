"""One unfinished sample of an engine that works with token ids: its tokens so far, and the rules that end it."""

from __future__ import annotations

import random
from collections import deque
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from halo_forge.models.decoding.answer_watch import Ending, EndRule
from halo_forge.models.decoding.token_choice import apply_penalties, sample_tokens
from halo_forge.models.messages import Reply, Request
from halo_forge.models.prompts.prompt_tokenizer import PromptTokenizer
from halo_forge.models.prompts.prompting import not_finite_error, with_full_context
from halo_forge.types import FinishReason, PromptStyle
from halo_forge.types.running import RunningAnswer


class TokenSequence:
    """The prompt and the answer of a `request` for one sample. An answer that was cut starts with its stored tokens."""

    def __init__(self, request: Request, prompt: list[int], tokenizer: PromptTokenizer, context: int) -> None:
        self.request, self.prompt = request, prompt
        self.settings = tokenizer.settings.of(request.prompt)
        self.answer: list[int] = []
        self.seen: set[int] = set()  # the tokens of the answer, for the penalties
        self._rule = EndRule(self.settings, tokenizer.style, tokenizer.think_prefix(prompt))
        self.watch = self._rule.watch
        self._tokenizer, self._context = tokenizer, context
        self._stops = tokenizer.stops(request.prompt)
        self._forced: deque[int] = deque()  # the next tokens of the answer, which replace the sampled ones
        self._random = random.Random(request.prompt.seed_of(request.first_index))
        # Each token has its own random number, so a continued answer is the one that would have come without the cut.
        self.uniform = self._random.random()
        if (written := request.prompt.written) is not None:
            for token in written.token_ids or ():
                self.append(token)
        start = request.prompt.answer_so_far(request.first_index, tokenizer.think_prefix(prompt))
        self._running = RunningAnswer(request.prompt.running, replace(start, token_ids=tuple(self.answer)))

    def __len__(self) -> int:
        return len(self.prompt) + len(self.answer)

    @property
    def last_token(self) -> int:
        return (self.answer or self.prompt)[-1]

    def append(self, token: int) -> None:
        self.answer.append(token)
        self.seen.add(token)
        self.watch.add(self._tokenizer.piece(token))
        self.uniform = self._random.random()

    def append_within_budget(self, token: int) -> None:
        """Append a sampled token, or a token of the closing tag if the thinking has used up its budget."""
        if (budget := self.settings.think_budget) is not None and not self._forced:
            self._forced.extend(self._tokenizer.closing_tokens(self.prompt, self.answer, budget))
        self.append(self._forced.popleft() if self._forced else token)

    def without_room(self) -> Reply | None:
        """The reply if the context has no room for another token; else ``None``."""
        if len(self) < self._context:
            return None
        return self.reply(FinishReason.LENGTH) if self.answer else self.reply(FinishReason.CONTEXT, "")

    def finished(self) -> Reply | None:
        """The reply if the last token has ended the answer; else ``None``."""
        tokenizer, prompt, answer = self._tokenizer, self.prompt, self.answer
        if answer[-1] in tokenizer.eos_token_ids:
            return self.reply(FinishReason.STOP, tokenizer.whole_text(prompt, answer[:-1]))
        end = self._rule.ending(self._end_of_code, tokens=len(answer))
        reply = self.without_room() if end is None else self.reply(*end)
        if reply is None:  # a token that ends the answer is not reported, because nothing may continue after it
            self._running.token_ids.append(answer[-1])
            self._running.counted_tokens = len(self._running.token_ids)
            self._running.add(tokenizer.piece(answer[-1]))
        return reply

    def _end_of_code(self) -> Ending | None:
        tokenizer, prompt, answer = self._tokenizer, self.prompt, self.answer
        if self._stops and (text := tokenizer.cut_at_stop(prompt, answer, self._stops)) is not None:
            return Ending(FinishReason.STOP, text)
        if (text := tokenizer.cut_after_code(self.request.prompt, prompt, answer)) is not None:
            return Ending(FinishReason.CODE if tokenizer.style is PromptStyle.CHAT else FinishReason.STOP, text)
        return None

    def reply(self, reason: FinishReason, text: str | None = None) -> Reply:
        """The reply with the tokens so far. `text` replaces their text."""
        text = self._tokenizer.whole_text(self.prompt, self.answer) if text is None else text
        reply = self._tokenizer.to_reply(self.request, self.prompt, self.answer, text, reason)
        return with_full_context(reply, self._rule.limit)


def extend(sequences: Sequence[TokenSequence], logits: Any, tokenizer: PromptTokenizer) -> None:
    """Append the next token to each sequence, given a row of `logits` for each."""
    if not logits.amax(-1).isfinite().all():  # a model may rule out single tokens with minus infinity
        raise not_finite_error(tokenizer.model_name)
    prompts, answers = [one.prompt for one in sequences], [one.seen for one in sequences]
    logits = apply_penalties(logits, tokenizer.settings, prompts, answers)

    groups: dict[tuple[float, float], list[int]] = {}  # a prompt may have its own temperature and top-p
    for row, sequence in enumerate(sequences):
        groups.setdefault((sequence.settings.temperature, sequence.settings.top_p), []).append(row)
    for rows in groups.values():
        settings, uniforms = sequences[rows[0]].settings, [sequences[row].uniform for row in rows]
        tokens = sample_tokens(logits if len(groups) == 1 else logits[rows], settings, uniforms)
        for row, token in zip(rows, tokens, strict=True):
            sequences[row].append_within_budget(token)
