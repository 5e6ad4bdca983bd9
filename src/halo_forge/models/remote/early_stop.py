"""Ends a server's answer after its program, by closing the stream (``--stop-after-code``).

Two things have to be known first, so the first answers of a run may be read whole and cut afterwards. A chat template
may open the thinking, which the text then shows only at its end. And a service may hide the thinking, whose tokens only
the end of a stream reports; its streams are never closed.

Limits: a server that is not told of the closed connection, such as one behind a proxy, goes on generating.
"""

from __future__ import annotations

import math
from dataclasses import replace

from halo_forge.models import prompting
from halo_forge.models.messages import Prompt
from halo_forge.models.remote.reply import Choice
from halo_forge.models.remote.server_kinds import OLLAMA, ServedModel
from halo_forge.types import FinishReason, JSONObject, PromptStyle, thinking


class EarlyStop:
    """Knows where the answers of one served model can be cut."""

    def __init__(self, model: ServedModel, template_variables: JSONObject) -> None:
        self._opens_thinking: bool | None = None  # whether a text starts inside the thinking; `None` if not known yet
        self._hides_thinking = False
        if model.kind is OLLAMA:  # it sends the thinking in a field of its own
            self._opens_thinking = False
        elif model.template is not None and (question := model.template.question(template_variables)) is not None:
            self._opens_thinking = bool(thinking.opened_by(question))
        self._tokens_per_byte = 1 / 3  # of a prompt, until the server has counted one

    def ends_here(self, prompt: Prompt, pieces: list[str], has_reasoning: bool) -> bool:
        """Whether the last of the streamed `pieces` has completed the program."""
        if self._hides_thinking or not prompting.may_end_code(pieces):
            return False
        return self._cut(prompt, "".join(pieces), has_reasoning) is not None

    def applied(self, prompt: Prompt, choice: Choice) -> Choice:
        """An answer without the text after its program, whether its stream was closed or read whole."""
        if choice.finish is not FinishReason.CODE:
            self._learn(prompt, choice)
        elif choice.usage.prompt is None:
            estimate = math.ceil(_prompt_bytes(prompt) * self._tokens_per_byte)
            choice = replace(choice, usage=replace(choice.usage, prompt=estimate), is_estimated=True)
        cut = self._cut(prompt, choice.text, bool(choice.reasoning))
        return choice if cut is None else replace(choice, text=cut, finish=FinishReason.CODE)

    def _cut(self, prompt: Prompt, text: str, has_reasoning: bool) -> str | None:
        ending = prompt.ending(PromptStyle.CHAT)
        shows_thinking = has_reasoning or thinking.thinks(text) or thinking.THINK.end in text
        if ending is None or not (shows_thinking or self._opens_thinking is False):
            return None
        return ending.cut(text)

    def _learn(self, prompt: Prompt, choice: Choice) -> None:
        """Note what a whole answer shows of the server."""
        has_tags = thinking.thinks(choice.text)
        if not has_tags and thinking.THINK.end in choice.text:
            self._opens_thinking = True
        elif self._opens_thinking is None and choice.finish is FinishReason.STOP:
            self._opens_thinking = False
        if choice.usage.thinking and len(choice.reasoning or "") < choice.usage.thinking and not has_tags:
            self._hides_thinking = True  # also if only a summary is shown
        if choice.usage.prompt:
            self._tokens_per_byte = choice.usage.prompt / max(1, _prompt_bytes(prompt))


def _prompt_bytes(prompt: Prompt) -> int:
    return sum(len(message.content.encode(errors="replace")) for message in prompt.messages)
