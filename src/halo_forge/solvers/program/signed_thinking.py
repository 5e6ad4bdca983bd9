"""Restores the server's own fields (`Message.echo`), such as signed thinking, in the history that a program sends.

An agent program gets only the plain thinking, but the model's server wants its signed form back. Claude's signatures
cover the system prompt, the tools and all earlier messages. So signed thinking is restored only if everything before it
is unchanged, which a running SHA-256 of the request shows.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Sequence
from dataclasses import replace

from halo_forge.models.messages import Message, Tool
from halo_forge.models.wire.chat import echo_without_text, without_signed_thinking
from halo_forge.solvers.stored_requests import message_fields
from halo_forge.types.episode import Step


class EchoStore:
    """Finds the replies that messages repeat, and restores their echoes. `steps` is the episode's own, growing list."""

    def __init__(self, steps: Sequence[Step]) -> None:
        self._steps = steps
        self._request_digests: dict[int, bytes] = {}  # by step number
        self._step_numbers: dict[tuple[str, str], list[int]] = {}  # by call id, or by text for a reply without calls

    def add(self, number: int, request_digest: bytes) -> None:
        """Remember a step's reply. `request_digest` is what `restored` has returned for its request."""
        step = self._steps[number]
        self._request_digests[number] = request_digest
        keys = [("call", call.id) for call in step.calls] or [("text", step.text.strip())]
        for key in keys:
            self._step_numbers.setdefault(key, []).append(number)

    def steps_repeated_by(self, message: Message) -> Sequence[int]:
        """The numbers of the steps whose reply this message repeats. Several replies may have the same text."""
        key = ("call", message.tool_calls[0].id) if message.tool_calls else ("text", message.content.strip())
        return self._step_numbers.get(key, ()) if message.role == "assistant" else ()

    def restored(self, messages: Sequence[Message], tools: Sequence[Tool]) -> tuple[tuple[Message, ...], bytes]:
        """The messages with `Message.echo` restored, and a digest of the whole request."""
        prefix_hash = hashlib.sha256(json.dumps([tool.as_dict() for tool in tools]).encode())
        used: set[int] = set()  # a server refuses an echo that it gets twice
        result = []
        for message in messages:
            sent = message
            if (number := self._find(message, prefix_hash.digest(), used)) is not None:
                used.add(number)
                has_same_prefix = self._request_digests[number] == prefix_hash.digest()
                sent = _with_echo(message, self._steps[number], has_same_prefix=has_same_prefix)
            prefix_hash.update(json.dumps(message_fields(sent)).encode())
            result.append(sent)
        return tuple(result), prefix_hash.digest()

    def _find(self, message: Message, request_digest: bytes, used: set[int]) -> int | None:
        """The step whose echo a message gets. One that had the same messages before it is preferred."""
        unused_steps = [number for number in self.steps_repeated_by(message) if number not in used]
        return max(unused_steps, key=lambda number: self._request_digests[number] == request_digest, default=None)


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
