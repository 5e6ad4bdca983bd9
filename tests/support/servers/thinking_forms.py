"""A server that sends the same thinking, answers and calls in each of the forms that real servers have.

Each character is a token, and so is the end of the thinking. A reply can therefore be cut at any point.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum

from support.servers.serving import Act, Body, delta, stream

QUESTION = "Reply with OK."
PROMPT_TOKENS = 20


class Form(Enum):
    PARSED = "in a field of its own"
    REPEATED = "the same, and once more as the content if it is cut"
    TAGGED = "between tags in the content"
    OPENED = "in the content, after a tag that the template wrote"
    OPENED_INLINE = "the same, with the end tag within a line"


@dataclass(frozen=True)
class Turn:
    """What the model writes. `command` becomes a tool call after the `answer`."""

    thought: str
    answer: str = ""
    command: str | None = None

    @property
    def arguments(self) -> str:
        return "" if self.command is None else json.dumps({"command": self.command})

    @property
    def tokens(self) -> int:
        """With the end of the thinking, and the end of the turn."""
        return len(self.thought + self.answer + self.arguments) + 2

    def message(self, form: Form, limit: int) -> Body:
        """The first `limit` tokens, as a server sends them."""
        thought, left = self.thought[:limit], max(0, limit - len(self.thought) - 1)
        answer, arguments = self.answer[:left], self.arguments[: max(0, left - len(self.answer))]
        is_closed = limit > len(self.thought)

        if form in (Form.PARSED, Form.REPEATED):
            is_repeated = form is Form.REPEATED and not is_closed
            message: Body = {"reasoning_content": thought, "content": thought if is_repeated else answer}
        else:
            start = "<think>\n" if form is Form.TAGGED else ""
            end = "</think>" if form is Form.OPENED_INLINE else "\n</think>\n\n"
            message = {"content": start + thought + (end + answer if is_closed else "")}
        if arguments:
            message["tool_calls"] = [{"index": 0, "id": "c", "function": {"name": "bash", "arguments": arguments}}]
        return message


@dataclass(frozen=True)
class Thinker:
    """The rule of a `support.servers.serving.Server`.

    Attributes:
        turn_for: what the model writes for a request. It thinks briefly about `QUESTION`.
        hides_cut: whether a cut reply has the finish reason of a whole one.
    """

    turn_for: Callable[[Body], Turn]
    form: Form = Form.OPENED
    streams: bool = False
    hides_cut: bool = False

    def __call__(self, number: int, body: Body) -> Act:
        turn = Turn("That is easy.", "OK") if is_question(body) else self.turn_for(body)
        tokens = min(turn.tokens, body.get("max_tokens", turn.tokens))
        message = turn.message(self.form, tokens)
        whole_reason = "tool_calls" if "tool_calls" in message else "stop"
        finish = "length" if tokens == body.get("max_tokens") and not self.hides_cut else whole_reason
        usage = {"prompt_tokens": PROMPT_TOKENS, "completion_tokens": tokens}
        if not self.streams:
            return Act({"choices": [{"index": 0, "message": message, "finish_reason": finish}], "usage": usage})

        pieces = (
            delta(**{key: piece})
            for key, value in message.items()
            for piece in (value.splitlines(keepends=True) if isinstance(value, str) else [value])
        )
        return stream(*pieces, delta(finish), {"choices": [], "usage": usage})


def is_question(body: Body) -> bool:
    return bool(body["messages"][-1]["content"] == QUESTION)
