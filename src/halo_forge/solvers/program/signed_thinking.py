"""Restores the server's own fields (`Message.echo`), such as signed thinking, in the history that a program sends.

An agent program gets only the plain thinking, but the model's server wants its signed form back. Claude's signatures
cover the system prompt, the tools and all earlier messages. So signed thinking is restored only if everything before it
is unchanged, which a running SHA-256 of the request shows.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Sequence
from dataclasses import dataclass, replace

from halo_forge.models.messages import Message, Tool
from halo_forge.models.wire.chat import echo_without_text, without_signed_thinking
from halo_forge.solvers.stored_requests import message_fields
from halo_forge.types.episode import Step


@dataclass(frozen=True, slots=True)
class _StoredReply:
    """A step, and the digest of the request that it answers."""

    step: Step
    request_digest: bytes


class EchoStore:
    """Keeps the replies of one episode, keyed by their call ids, or by their text if they have no calls."""

    def __init__(self) -> None:
        self._replies: dict[tuple[str, str], list[_StoredReply]] = {}

    def add(self, step: Step, request_digest: bytes) -> None:
        """Remember a reply. `request_digest` is what `restored` has returned for its request."""
        keys = [("call", call.id) for call in step.calls] or [("text", step.text.strip())]
        reply = _StoredReply(step, request_digest)
        for key in keys:
            self._replies.setdefault(key, []).append(reply)

    def restored(self, messages: Sequence[Message], tools: Sequence[Tool]) -> tuple[tuple[Message, ...], bytes]:
        """The messages with `Message.echo` restored, and a digest of the whole request."""
        prefix_hash = hashlib.sha256(json.dumps([tool.as_dict() for tool in tools]).encode())
        used: set[int] = set()  # a server refuses an echo that it gets twice
        result = []
        for message in messages:
            sent = message
            if message.role == "assistant" and (reply := self._find(message, prefix_hash.digest(), used)) is not None:
                used.add(id(reply))
                sent = _with_echo(message, reply.step, has_same_prefix=reply.request_digest == prefix_hash.digest())
            prefix_hash.update(json.dumps(message_fields(sent)).encode())
            result.append(sent)
        return tuple(result), prefix_hash.digest()

    def _find(self, message: Message, request_digest: bytes, used: set[int]) -> _StoredReply | None:
        """The stored reply that an assistant message repeats. One that had the same messages before it is preferred."""
        key = ("call", message.tool_calls[0].id) if message.tool_calls else ("text", message.content.strip())
        unused_replies = [reply for reply in self._replies.get(key, ()) if id(reply) not in used]
        return max(unused_replies, key=lambda reply: reply.request_digest == request_digest, default=None)


def _with_echo(message: Message, step: Step, *, has_same_prefix: bool) -> Message:
    call_echoes = {call.id: call.echo for call in step.calls}
    calls = tuple(replace(call, echo=call_echoes.get(call.id)) for call in message.tool_calls)
    echo = step.echo or {}
    if step.reasoning and message.echo is None and all(isinstance(value, str) for value in echo.values()):
        echo = {}  # the program has dropped the thinking, and the server does not need it
    if message.content.strip() != step.text.strip():
        echo = echo_without_text(echo)
    if not has_same_prefix:
        echo = without_signed_thinking(echo)
    return replace(message, tool_calls=calls, echo=echo or None)
