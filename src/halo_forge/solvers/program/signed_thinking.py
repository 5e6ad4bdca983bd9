"""Puts back into the model's earlier replies what its server wants to see again, such as signed thinking.

A program gets only the plain thinking. Claude's signatures cover the system prompt, the tools and all earlier messages.
So signed thinking goes back only while all that comes before it is as it was when the model wrote it.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Sequence
from dataclasses import dataclass, replace

from halo_forge.models.messages import Message, Tool
from halo_forge.models.wire.chat import without_signed_thinking, without_text
from halo_forge.solvers.stored_requests import message_fields
from halo_forge.types.episode import Step


@dataclass(frozen=True, slots=True)
class _Reply:
    """A step, and the digest of the request that it answers."""

    step: Step
    after: bytes


class Echoes:
    """Knows the replies of one episode."""

    def __init__(self) -> None:
        self._replies: dict[tuple[str, str], list[_Reply]] = {}

    def add(self, step: Step, after: bytes) -> None:
        """Remember the reply to the request for which `restored` has returned the digest `after`."""
        keys = [("call", call.id) for call in step.calls] or [("text", step.text.strip())]
        reply = _Reply(step, after)
        for key in keys:
            self._replies.setdefault(key, []).append(reply)

    def restored(self, messages: Sequence[Message], tools: Sequence[Tool]) -> tuple[tuple[Message, ...], bytes]:
        """The messages with their echoes, and a digest of the whole request."""
        so_far = hashlib.sha256(json.dumps([tool.as_dict() for tool in tools]).encode())
        used: set[int] = set()  # a server refuses an echo that it gets twice
        result = []
        for message in messages:
            sent = message
            if message.role == "assistant" and (reply := self._find(message, so_far.digest(), used)) is not None:
                used.add(id(reply))
                sent = _with_echo(message, reply.step, is_in_place=reply.after == so_far.digest())
            so_far.update(json.dumps(message_fields(sent)).encode())
            result.append(sent)
        return tuple(result), so_far.digest()

    def _find(self, message: Message, after: bytes, used: set[int]) -> _Reply | None:
        key = ("call", message.tool_calls[0].id) if message.tool_calls else ("text", message.content.strip())
        unused = [reply for reply in self._replies.get(key, ()) if id(reply) not in used]
        return max(unused, key=lambda reply: reply.after == after, default=None)


def _with_echo(message: Message, step: Step, *, is_in_place: bool) -> Message:
    of_calls = {call.id: call.echo for call in step.calls}
    calls = tuple(replace(call, echo=of_calls.get(call.id)) for call in message.tool_calls)
    echo = step.echo or {}
    if step.reasoning and message.echo is None and all(isinstance(value, str) for value in echo.values()):
        echo = {}  # the program has dropped the thinking, and the server does not need it
    if message.content.strip() != step.text.strip():
        echo = without_text(echo)
    return replace(message, tool_calls=calls, echo=(echo if is_in_place else without_signed_thinking(echo)) or None)
