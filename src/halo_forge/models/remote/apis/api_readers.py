"""Parses a server's replies, with one reader for each API: OpenAI's completions and Responses, Anthropic's, Ollama's.

An event's API is recognised by its keys, because a gateway does not always reply in the API of the request. The readers
only collect pieces; `halo_forge.models.remote.apis.reply` turns them into answers.
"""

from __future__ import annotations

import re
from collections import defaultdict
from dataclasses import dataclass, field
from typing import Any

from halo_forge.models.messages import as_object
from halo_forge.models.remote.apis.token_counts import read_seconds, read_usage
from halo_forge.models.remote.apis.tool_calls import CallReader
from halo_forge.models.remote.failures import BrokenStream, count_in, reports_loop
from halo_forge.models.remote.services import TIER_FIELD
from halo_forge.models.wire import anthropic, responses
from halo_forge.models.wire.chat import THINKING_BLOCK_FIELDS, EchoReader
from halo_forge.types import JSONObject

# The finish reasons which say that the model tried to call a tool.
BROKEN_CALLS = ("malformed_function_call", "function_call_filter", "unexpected_tool_call", "schema_enforcement_failed")
_NATIVE_FAILURE = re.compile("error|abort|cancel|timeout|insufficient", re.IGNORECASE)  # in `native_finish_reason`
# The message fields that hold reasoning. A server may repeat it in several, so only the first is read.
_REASONING_FIELDS = ("reasoning_content", "reasoning", "reasoning_text", "thinking", *THINKING_BLOCK_FIELDS)
_THINKING_PARTS = ("thinking", "reasoning")
REPETITION = "repetition"  # the finish reason of an answer that was aborted because it repeats one token
_LOOP_TOKENS = 30  # equal tokens in a row, after which older versions of Ollama end a reply without an error
# Matches `_LOOP_TOKENS` spaces or equal tokens, as in "ab ab ab …". Applied to reversed text, it finds a final loop.
_LOOP_AT_START = re.compile(rf"\s{{{_LOOP_TOKENS}}}|\s*(\S{{1,40}}?)(?:\s*\1){{{_LOOP_TOKENS - 1}}}")

_ITEM_EVENT = "response.output_item.done"
_LAST_RESPONSE_EVENTS = ("response.completed", "response.incomplete", "response.failed")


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


def read_event(reply: PartialReply, event: JSONObject, max_tokens: int) -> None:
    """Add an event of any API to `reply`. A whole reply that was not streamed is one event."""
    kind = event.get("type")
    if kind in anthropic.EVENTS and "choices" not in event:
        reply.message = reply.message or anthropic.MessageReader()
        reply.message.add(event)
        return

    # The other APIs have these fields at the top level. A stream may end with an event that has only the counts.
    body = as_object(event.get("response")) if kind in _LAST_RESPONSE_EVENTS else event
    reply.model = body.get("model") or reply.model
    reply.tier = body.get(TIER_FIELD) or reply.tier
    reply.provider = body.get("provider") or reply.provider
    reply.usage = as_object(body.get("usage")) or reply.usage
    if "timings" in body:
        reply.seconds = read_seconds(body["timings"])

    if reports_loop(body):  # Ollama has aborted an answer that repeats one token, in any of its APIs
        reply.answers[0].reason = REPETITION
    elif isinstance(event.get("choices"), list):
        _read_completions(reply, event["choices"])
    elif kind == _ITEM_EVENT:
        reply.streamed_items.append(as_object(event.get("item")))
    elif "output" in body:
        _read_response(reply, body, max_tokens)
    elif "done" in event:
        _read_ollama(reply, event)


def finish_message(reply: PartialReply, message: anthropic.MessageReader) -> None:
    """Anthropic's Messages API, which is read after its last event. Raises `AnswerFailed` if that is missing."""
    answer = reply.answers[0]
    answer.reason = answer.reason or message.stop_reason
    if answer.reason is None:
        raise BrokenStream("the stream ended before the answer did")
    answer.add(message.message())
    answer.other_echo = message.echo()
    reply.model = message.model
    reply.usage = message.usage()


def _read_completions(reply: PartialReply, choices: list[object]) -> None:
    """OpenAI's chat completions and text completions."""
    for position, choice in enumerate(choices):
        if isinstance(choice, dict):
            index = count_in(choice, "index")
            _read_choice(choice, reply.answers[position if index is None else index])


def _read_choice(choice: JSONObject, answer: PartialAnswer) -> None:
    answer.add(as_object(choice.get("delta") or choice.get("message") or choice))
    if isinstance(ids := choice.get("token_ids"), list) and all(type(token) is int for token in ids):
        answer.add_token_ids(ids)
    if reason := choice.get("finish_reason"):
        answer.reason = str(reason)
        # OpenRouter maps some of a provider's failures to "stop"
        raw_reason = str(choice.get("native_finish_reason"))
        if _NATIVE_FAILURE.search(raw_reason) or raw_reason.lower() in BROKEN_CALLS:
            answer.reason = raw_reason


def _read_response(reply: PartialReply, response: JSONObject, max_tokens: int) -> None:
    """OpenAI's Responses API. The last event of a stream repeats the whole response, so the deltas are ignored."""
    answer = reply.answers[0]
    output = response["output"] if isinstance(response["output"], list) else ()
    items = list(map(as_object, output)) or reply.streamed_items  # some gateways do not repeat them at the end
    answer.other_echo = responses.echo_of(items)
    for item in items:
        if item.get("type") == "reasoning":
            answer.add({"reasoning": item.get("content") or item.get("summary")})
        else:
            answer.add(item)
    answer.reason = as_object(response.get("incomplete_details")).get("reason") or response.get("status")
    if answer.reason == "completed" and (read_usage(reply.usage).completion or 0) >= max_tokens:
        answer.reason = "max_output_tokens"  # llama-server and Ollama report "completed" even at the limit


def _read_ollama(reply: PartialReply, event: JSONObject) -> None:
    """Ollama's own ``/api/chat`` and ``/api/generate``."""
    answer = reply.answers[0]
    answer.add(as_object(event.get("message")) or {"text": event.get("response"), "thinking": event.get("thinking")})
    answer.reason = event.get("done_reason") or ("stop" if event["done"] else None)
    if event["done"]:
        reply.usage = {"prompt_tokens": event.get("prompt_eval_count"), "completion_tokens": event.get("eval_count")}
        if (nanoseconds := count_in(event, "eval_duration")) is not None:  # "total_duration" includes the queue
            reply.seconds = (nanoseconds + (count_in(event, "prompt_eval_duration") or 0)) / 1e9


def delta_of(event: JSONObject) -> JSONObject:
    """The text and the reasoning that a streamed event of any API adds, as a delta of chat completions."""
    kind, delta = event.get("type"), event.get("delta")
    if kind == "response.output_text.delta":
        return {"content": delta}
    if kind == "response.reasoning_text.delta":
        return {"reasoning": delta}
    if kind == "content_block_delta":  # Anthropic's Messages API; the delta has the field ``text`` or ``thinking``
        return as_object(delta)
    if event.get("done") is False:  # Ollama's native API
        return as_object(event.get("message")) or {"text": event.get("response")}
    choices = event.get("choices")
    choice = as_object(choices[0]) if isinstance(choices, list) and choices else {}
    if choice.get("finish_reason"):  # a finished stream is read to its end
        return {}
    return {"text": choice["text"]} if choice.get("text") else as_object(choice.get("delta"))


def thought_and_text(message: JSONObject) -> tuple[str, str]:
    """Those of a message or a delta in the format of OpenAI's chat completions."""
    thoughts, text = _split_content(message.get("content") or message.get("text") or message.get("refusal"))
    for name in _REASONING_FIELDS:
        if not thoughts and name in message:
            thoughts = "".join(_split_content(message[name]))
    return thoughts, text


def choice_index(event: JSONObject) -> int:
    """Which of a request's answers the `delta_of` an event belongs to."""
    choices = event.get("choices")
    return (count_in(as_object(choices[0]), "index") or 0) if isinstance(choices, list) and choices else 0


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
