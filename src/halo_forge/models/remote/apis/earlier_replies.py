"""Rewrites the thinking in the model's earlier replies, for servers that reject their own format.

In a conversation, the model's thinking is sent back with its messages (`Message.echo`). One server refuses the field in
which it sent the thinking itself, and another requires that field in every message. This module only proposes
`EchoRules` for what to send: `halo_forge.models.remote.requesting` tries them until one works.
"""

from __future__ import annotations

from collections.abc import Set
from dataclasses import dataclass, replace

from halo_forge.models.messages import Message, Prompt, ToolCall
from halo_forge.models.remote.failures import RequestRejected
from halo_forge.models.wire.chat import REASONING_CONTENT


@dataclass(frozen=True, slots=True)
class EchoRules:
    """How the fields of `Message.echo` have to be sent to one server."""

    left_out: frozenset[str] = frozenset()  # the fields that the server refuses
    fills_reasoning: bool = False  # whether every assistant message needs the key ``reasoning_content``

    def applied_to(self, prompt: Prompt) -> Prompt:
        """The prompt without the fields that the server refuses."""
        if not self.left_out:
            return prompt
        messages = (
            replace(self._without(message), tool_calls=tuple(map(self._without, message.tool_calls)))
            for message in prompt.messages
        )
        return replace(prompt, messages=tuple(messages))

    def _without[MessageOrCall: (Message, ToolCall)](self, part: MessageOrCall) -> MessageOrCall:
        return replace(part, echo={key: value for key, value in (part.echo or {}).items() if key not in self.left_out})

    def after_rejection(self, rejected: RequestRejected, prompt: Prompt, accepted: Set[str]) -> EchoRules | None:
        """The rules to try after a rejection; ``None`` if there are no others.

        Args:
            accepted: the fields that the server has accepted before. They are never left out, so that one refused
                conversation does not remove the thinking from all the others.
        """
        if rejected.status not in (400, 404, 422) or rejected.is_about_context or rejected.is_about_policy:
            return None
        replies = [message for message in prompt.messages if message.role == "assistant"]
        lacks_reasoning = any(REASONING_CONTENT not in (reply.echo or {}) for reply in replies)
        may_fill = lacks_reasoning and not self.fills_reasoning and REASONING_CONTENT not in self.left_out
        if may_fill and rejected.mentions(REASONING_CONTENT):  # DeepSeek requires that key, even if it is empty
            return replace(self, fills_reasoning=True)
        # Otherwise leave out the fields that the error names, or all suspects if it names none.
        suspects = self.sent_fields(prompt) - accepted
        if not suspects:
            return None
        named_in_error = {field for field in suspects if rejected.mentions(field)}
        left_out = self.left_out | (named_in_error or suspects)
        return EchoRules(left_out, fills_reasoning=self.fills_reasoning and REASONING_CONTENT not in left_out)

    def sent_fields(self, prompt: Prompt) -> set[str]:
        """The names of the echoed fields that are sent with this prompt."""
        echoes = [message.echo for message in prompt.messages]
        echoes += [call.echo for message in prompt.messages for call in message.tool_calls]
        return {name for echo in echoes for name in echo or ()} - self.left_out
