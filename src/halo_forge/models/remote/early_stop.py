"""Ends a server's answer by closing its stream: in a loop, or after its program (``--stop-after-code``).

A code block in the thinking must not end the answer. But if the chat template itself writes ``<think>``, the answer
looks like normal text until ``</think>`` arrives. So until we know whether the template does that, answers are read
whole and cut afterwards. The streams of a service that hides the thinking are closed only in a loop, because only
their last event counts the hidden tokens.

Limits: a server that is not told of the closed connection, such as one behind a proxy, keeps generating.
"""

from __future__ import annotations

import math
from dataclasses import replace

from halo_forge.answers.opened_thinking import is_unmarked
from halo_forge.models.base import SamplingSettings
from halo_forge.models.decoding.answer_watch import Ending, EndRule
from halo_forge.models.messages import Prompt
from halo_forge.models.prompts import prompting
from halo_forge.models.remote.apis.partial_reply import PartialAnswer
from halo_forge.models.remote.apis.reply import Choice
from halo_forge.models.remote.discovery.opened_thinking import OpenedThinking
from halo_forge.types import FinishReason, PromptStyle, thinking


class EarlyStop:
    """Decides where to cut one model's answers, and learns from complete answers whether its server hides thinking."""

    def __init__(self, opened: OpenedThinking) -> None:
        self.opened = opened
        self.hides_thinking = False
        self._tokens_per_byte = 1 / 3  # a guess, until the server has counted the tokens of a prompt

    def ends_program(self, prompt: Prompt, pieces: list[str], has_reasoning: bool) -> bool:
        """Whether the last of the streamed `pieces` has completed the program."""
        if prompt.program_end is None or not prompting.may_end_code(pieces):
            return False
        return self._cut(prompt, "".join(pieces), has_reasoning) is not None

    def truncate(self, prompt: Prompt, style: PromptStyle, choice: Choice) -> Choice:
        """An answer without the text after its program, whether its stream was closed or read whole."""
        if not choice.was_closed:
            self._learn_from_answer(prompt, choice)
        elif choice.usage.prompt is None:  # the stream was closed before the server sent its counts
            estimate = math.ceil(_prompt_bytes(prompt) * self._tokens_per_byte)
            choice = replace(choice, usage=replace(choice.usage, prompt=estimate), is_estimated=True)
        cut_text = self._cut(prompt, choice.text, bool(choice.reasoning)) if style is PromptStyle.CHAT else None
        return choice if cut_text is None else replace(choice, text=cut_text, finish=FinishReason.CODE)

    def _cut(self, prompt: Prompt, text: str, has_reasoning: bool) -> str | None:
        if prompt.program_end is None:
            return None
        may_be_inside_thinking = not has_reasoning and self.opened.may_be_open and is_unmarked(text)
        return None if may_be_inside_thinking else prompt.program_end.cut(text)

    def _learn_from_answer(self, prompt: Prompt, choice: Choice) -> None:
        has_tags = thinking.thinks(choice.text)
        if choice.usage.thinking and len(choice.reasoning or "") < choice.usage.thinking and not has_tags:
            self.hides_thinking = True  # fewer characters than thinking tokens: at most a summary is shown
        if choice.usage.prompt and prompt.written is None:
            self._tokens_per_byte = choice.usage.prompt / max(1, _prompt_bytes(prompt))


class StreamWatch:
    """Follows the stream of one answer. `settings` are those of its prompt."""

    def __init__(self, stop: EarlyStop, prompt: Prompt, style: PromptStyle, settings: SamplingSettings) -> None:
        self._stop, self._prompt = stop, prompt
        self._is_chat = style is PromptStyle.CHAT
        self._rule = EndRule(settings, style)
        self._has_reasoning = False

    def ends_here(self, answer: PartialAnswer) -> FinishReason | None:
        """Why the answer ends with its latest piece; ``None`` if it continues."""
        watch = self._rule.watch
        thought, text = answer.reasoning[-1], answer.text[-1]
        watch.add(thought + text)
        self._has_reasoning |= bool(thought)

        has_thought = self._has_reasoning or watch.thinks or watch.has_closed_thinking
        may_be_thinking = not text or (self._is_chat and not has_thought and self._stop.opened.may_be_open)
        end = self._rule.ending(lambda: self._end_of_code(answer), tokens=None, may_be_thinking=may_be_thinking)
        return None if end is None else end.reason

    def _end_of_code(self, answer: PartialAnswer) -> Ending | None:
        may_close = self._is_chat and not self._stop.hides_thinking
        if may_close and self._stop.ends_program(self._prompt, answer.text, self._has_reasoning):
            return None if answer.may_repeat_reasoning else Ending(FinishReason.CODE)
        return None


def _prompt_bytes(prompt: Prompt) -> int:
    return sum(len(message.content.encode(errors="replace")) for message in prompt.messages)
