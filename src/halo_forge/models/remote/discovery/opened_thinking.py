"""Finds out whether a server's texts start inside their thinking: its template opens that, and no parser removes it.

`halo_forge.answers.opened_thinking` says why that matters. The server is asked at most one short question, and only
when the reading of a reply depends on it. A finished reply without any mark does not replace that question, because a
model may stop within its thinking. So a reply is read in the same way whichever replies came before it.

Limits: the fact is taken to hold for all prompts of a run. If the server shows no template, a reply that the model
itself has ended within its thinking is read as an answer.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import replace

from halo_forge.answers.opened_thinking import Opening, OpeningEvidence, breaks_off, is_unmarked, opened_marks
from halo_forge.errors import GenerationStopped
from halo_forge.models.messages import Message, Prompt
from halo_forge.models.remote.apis.reply import Choice
from halo_forge.models.remote.server_kinds import OLLAMA, ServedModel
from halo_forge.types import FinishReason, thinking

_QUESTION = Message("user", "Reply with OK.")
_QUESTION_TOKENS = 16_384  # some models think for pages about anything, and a cut reply shows nothing

type Ask = Callable[[Prompt, int], Awaitable[Choice | None]]  # gets a prompt, and the most tokens that are of use


class OpenedThinking:
    """What one server's template and chat replies have shown."""

    def __init__(self, model: ServedModel, ask: Ask) -> None:
        self._model, self._ask = model, ask
        self._template_marks = thinking.marks_of(model.opening_mark or "")
        self._evidence = OpeningEvidence()
        self._has_asked = False
        self._is_settled = model.opening_mark == ""
        self._settled: Opening | None = None
        self._question_lock = asyncio.Lock()

    @property
    def known(self) -> Opening | None:
        """How the texts start, by what is known so far; ``None`` unless that is inside the thinking."""
        if self._is_settled:
            return self._settled
        if self._template_marks is not None and not self._evidence.has_parser:
            return Opening(self._template_marks)
        return self._evidence.opening

    @property
    def may_be_open(self) -> bool:
        """Whether a running text without any mark may be thinking."""
        if self._is_settled:
            return self._settled is not None
        if self._template_marks is not None or self._evidence.opened:
            return True
        return not (self._evidence.plain or self._model.kind is OLLAMA)  # Ollama has a parser for most models

    def learn(self, prompt: Prompt, choice: Choice) -> None:
        if not _is_prefilled(prompt):
            self._evidence.add(choice.text, choice.finish, thought_apart=choice.has_thought_apart)

    async def restored(self, prompt: Prompt, choice: Choice) -> Choice:
        """A chat reply, with the start mark if it is thinking that would be read as an answer."""
        if _is_prefilled(prompt) or choice.has_thought_apart or not is_unmarked(choice.text):
            return choice

        has_ended = _has_ended(choice)
        if has_ended and prompt.messages[-1].role == "tool":  # some templates open no thinking after a tool's result
            return choice
        opening = await self.find(prompt, may_ask=not has_ended)
        finish = FinishReason.STOP if has_ended else choice.finish
        return choice if opening is None else replace(choice, text=opening.restored(choice.text, finish))

    async def find(self, prompt: Prompt, *, may_ask: bool = True) -> Opening | None:
        """`known`, after the question if that is needed. A template that opens the thinking always allows it."""
        if may_ask or self._template_marks is not None:
            async with self._question_lock:
                if not (self._is_settled or self._has_asked or self._is_shown_by_replies):
                    self._has_asked = True
                    with suppress(GenerationStopped):  # the reply that waits for this is paid for
                        await self._settle(_question_like(prompt))
        return self.known

    @property
    def _is_shown_by_replies(self) -> bool:
        evidence = self._evidence
        if evidence.has_parser:
            return not evidence.opened
        return bool(evidence.opened) and not evidence.plain and self._template_marks is None

    async def _settle(self, question: Prompt) -> None:
        if self._template_marks is not None:  # the first token shows whether a parser takes the thinking away
            if (first := await self._ask(question, 1)) is not None:
                opening = None if first.has_thought_apart else Opening(self._template_marks, is_stated=True)
                self._is_settled, self._settled = True, opening
            return

        reply = await self._ask(question, _QUESTION_TOKENS)
        if reply is None:
            return
        reading = thinking.read(reply.text)
        marks = None if reply.has_thought_apart else opened_marks(reading)
        self._is_settled = reply.has_thought_apart or reading.marks is not None or reply.finish.is_complete
        self._settled = None if marks is None else Opening(marks)


def _has_ended(choice: Choice) -> bool:
    """Whether the model has ended a reply itself. Counts that reach a limit have already made it `LENGTH`."""
    if choice.finish is not FinishReason.UNKNOWN:
        return choice.finish.is_complete
    return bool(choice.usage.completion or choice.tool_calls or choice.broken_call) or not breaks_off(choice.text)


def _is_prefilled(prompt: Prompt) -> bool:
    return prompt.messages[-1].role == "assistant"


def _question_like(prompt: Prompt) -> Prompt:
    """An easy question. It keeps the system prompt, which may switch the thinking off."""
    system = tuple(message for message in prompt.messages[:1] if message.role == "system")
    return Prompt(prompt.id, (*system, _QUESTION))
