"""Collects the pieces of a reply, which the APIs add. `reply` turns them into answers."""

from __future__ import annotations

import re
from collections import defaultdict
from dataclasses import dataclass, field
from typing import Any

from halo_forge.models.messages import as_object
from halo_forge.models.remote.apis.token_counts import read_seconds
from halo_forge.models.remote.apis.tool_calls import CallReader
from halo_forge.models.remote.services import TIER_FIELD
from halo_forge.models.wire import anthropic
from halo_forge.models.wire.chat import THINKING_BLOCK_FIELDS, EchoReader
from halo_forge.types import JSONObject

# The message fields that hold reasoning. A server may repeat it in several, so only the first is read.
_REASONING_FIELDS = ("reasoning_content", "reasoning", "reasoning_text", "thinking", *THINKING_BLOCK_FIELDS)
_THINKING_PARTS = ("thinking", "reasoning")
REPETITION = "repetition"  # the finish reason of an answer that was aborted because it repeats one token
_LOOP_TOKENS = 30  # equal tokens in a row, after which older versions of Ollama end a reply without an error
# Matches `_LOOP_TOKENS` spaces or equal tokens, as in "ab ab ab …". Applied to reversed text, it finds a final loop.
_LOOP_AT_START = re.compile(rf"\s{{{_LOOP_TOKENS}}}|\s*(\S{{1,40}}?)(?:\s*\1){{{_LOOP_TOKENS - 1}}}")


@dataclass(slots=True)
class PartialAnswer:
    """The parts of one answer that have been received so far."""

    text: list[str] = field(default_factory=list)
    reasoning: list[str] = field(default_factory=list)
    token_ids: list[int] | None = None
    reason: str | None = None  # the server's finish reason
    calls: CallReader = field(default_factory=CallReader)
    chat_echo: EchoReader = field(default_factory=EchoReader)
    other_echo: JSONObject | None = None  # the `Message.echo` of the Responses or the Messages API

    def add(self, message: dict[str, Any]) -> None:
        """Add a message or a delta in the format of OpenAI's chat completions."""
        self.calls.add(message)
        self.chat_echo.add(message)
        self.add_text(*thought_and_text(message))

    def add_text(self, thoughts: str, text: str) -> None:
        self.text.append(text)
        self.reasoning.append(thoughts)

    def add_token_ids(self, ids: list[int]) -> None:
        self.token_ids = [] if self.token_ids is None else self.token_ids
        self.token_ids += ids

    @property
    def may_repeat_reasoning(self) -> bool:
        """Whether the text so far is the start of the reasoning. Some servers send cut thinking again as the text."""
        text = "".join(self.text).strip()
        return bool(text) and "".join(self.reasoning).lstrip().startswith(text)

    def ends_in_loop(self, *, streamed: bool) -> bool:
        """Whether the last tokens are all equal, apart from white space. A stream has one token in each event."""
        tokens = [thoughts + text for thoughts, text in zip(self.reasoning, self.text, strict=True) if thoughts or text]
        if not streamed:
            return _LOOP_AT_START.match("".join(tokens)[::-1]) is not None
        return len(tokens) >= _LOOP_TOKENS and len({token.strip() for token in tokens[-_LOOP_TOKENS:]}) == 1


@dataclass(slots=True)
class PartialReply:
    """What has arrived of a reply so far. `usage`, `model` and `provider` are the server's values, not validated."""

    # by their index; only the completion APIs have more than one
    answers: dict[int, PartialAnswer] = field(default_factory=lambda: defaultdict(PartialAnswer))
    usage: JSONObject = field(default_factory=dict)
    model: object = None
    provider: object = None
    tier: object = None
    seconds: float | None = None  # for which the server says that it has worked on the request
    message: anthropic.MessageReader | None = None  # the events of the Messages API, for `finish_message`
    streamed_items: list[JSONObject] = field(default_factory=list)  # the finished items of the Responses API

    def add_facts(self, facts: JSONObject) -> None:
        """Add what an event says of the whole reply. A stream may end with an event that has only the counts."""
        self.model = facts.get("model") or self.model
        self.tier = facts.get(TIER_FIELD) or self.tier
        self.provider = facts.get("provider") or self.provider
        self.usage = as_object(facts.get("usage")) or self.usage
        if "timings" in facts:
            self.seconds = read_seconds(facts["timings"])


def thought_and_text(message: JSONObject) -> tuple[str, str]:
    """Those of a message or a delta in the format of OpenAI's chat completions."""
    thoughts, text = _split_content(message.get("content") or message.get("text") or message.get("refusal"))
    for name in _REASONING_FIELDS:
        if not thoughts and name in message:
            thoughts = "".join(_split_content(message[name]))
    return thoughts, text


def _split_content(content: object) -> tuple[str, str]:
    """Split a message's content into (thinking, answer). Mistral and multimodal servers send a list of parts."""
    if isinstance(content, str):
        return "", content
    thoughts, text = "", ""
    for part in content if isinstance(content, list) else ():
        fields = part if isinstance(part, dict) else {"text": part}
        inner = next((fields[key] for key in ("text", "thinking", "summary", "refusal") if key in fields), None)
        part_text = "".join(_split_content(inner))
        if fields.get("type") in _THINKING_PARTS:
            thoughts += part_text
        else:
            text += part_text
    return thoughts, text
