"""Adapts what goes back of the model's earlier replies to a server that does not take it as it sent it.

One server refuses the field in which it sent the thinking, and another wants that field in every message. Nothing is
sent here: `halo_forge.models.remote.requesting` keeps new rules only if the server answers with them.
"""

from __future__ import annotations

from collections.abc import Set
from dataclasses import dataclass, replace
from typing import TypeVar

from halo_forge.models.messages import Message, Prompt, ToolCall
from halo_forge.models.remote.failures import RequestRejected
from halo_forge.models.wire.chat import REASONING_CONTENT

_Part = TypeVar("_Part", Message, ToolCall)


@dataclass(frozen=True, slots=True)
class EchoRules:
    """How a server takes `Message.echo`.

    Attributes:
        left_out: the fields that it refuses.
        fills_reasoning: whether every message of the model needs the key ``reasoning_content``.
    """

    left_out: frozenset[str] = frozenset()
    fills_reasoning: bool = False

    def applied_to(self, prompt: Prompt) -> Prompt:
        """The prompt without the fields that the server refuses."""
        if not self.left_out:
            return prompt
        messages = (
            replace(self._without(message), tool_calls=tuple(map(self._without, message.tool_calls)))
            for message in prompt.messages
        )
        return replace(prompt, messages=tuple(messages))

    def _without(self, part: _Part) -> _Part:
        return replace(part, echo={key: value for key, value in (part.echo or {}).items() if key not in self.left_out})

    def after(self, rejected: RequestRejected, prompt: Prompt, accepted: Set[str]) -> EchoRules | None:
        """The rules to try after a rejection; ``None`` if there are no others.

        Args:
            accepted: the fields that the server has taken before. They are never left out, so that one refused
                conversation does not cost all the others their thinking.
        """
        if rejected.status not in (400, 404, 422) or rejected.is_about_context or rejected.is_about_policy:
            return None
        replies = [message for message in prompt.messages if message.role == "assistant"]
        lacks_reasoning = any(REASONING_CONTENT not in (reply.echo or {}) for reply in replies)
        may_fill = lacks_reasoning and not self.fills_reasoning and REASONING_CONTENT not in self.left_out
        if may_fill and rejected.names(REASONING_CONTENT):
            return replace(self, fills_reasoning=True)
        suspects = self.sent_fields(prompt) - accepted
        left_out = self.left_out | (set(filter(rejected.names, suspects)) or suspects)
        return EchoRules(left_out, self.fills_reasoning and REASONING_CONTENT not in left_out) if suspects else None

    def sent_fields(self, prompt: Prompt) -> set[str]:
        """The names of the fields that go back with this prompt."""
        echoes = [message.echo for message in prompt.messages]
        echoes += [call.echo for message in prompt.messages for call in message.tool_calls]
        return {name for echo in echoes for name in echo or ()} - self.left_out
