"""Anthropic's Messages API, in which a message is a list of blocks: thinking, text, tool calls and their results.

The blocks of an earlier reply are sent back in their original order, because the server checks the signed thinking.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field

from halo_forge.models.messages import Message, Prompt, ToolCall, as_object, without_none
from halo_forge.types import JSONObject

BLOCKS_KEY = "content_blocks"  # the key under which `Message.echo` keeps a reply's blocks
EVENTS = ("message", "message_start", "message_delta", "content_block_start", "content_block_delta")
"""The types of the objects that `MessageReader` reads: a whole reply, and the events of a stream that have data."""
# The type of a delta -> the key of the text that it adds to its block.
_DELTA_TEXT_KEYS = {"text_delta": "text", "thinking_delta": "thinking", "signature_delta": "signature"}
_PARTIAL_JSON = "partial_json"


def request_fields(prompt: Prompt) -> JSONObject:
    turns: list[JSONObject] = []
    for message in prompt.messages:
        if message.role == "system":
            continue
        role = "assistant" if message.role == "assistant" else "user"
        if not turns or turns[-1]["role"] != role:  # the results of parallel calls have to be in one message
            turns.append({"role": role, "content": []})
        turns[-1]["content"] += _blocks(message)
    fields: JSONObject = {"messages": turns}
    if system := "\n\n".join(message.content for message in prompt.messages if message.role == "system"):
        fields["system"] = system
    if prompt.tools:
        fields["tools"] = [
            {"name": tool.name, "description": tool.description, "input_schema": dict(tool.parameters)}
            for tool in prompt.tools
        ]
    return fields


def _blocks(message: Message) -> Iterator[JSONObject]:
    if message.role == "tool":
        yield {"type": "tool_result", "tool_use_id": message.tool_call_id, "content": message.content}
        return
    calls = iter(message.tool_calls)  # use these, not the echoed calls: their ids may have been replaced
    for block in (message.echo or {}).get(BLOCKS_KEY) or [{"type": "text", "text": message.content}]:
        if block.get("type") == "tool_use":
            if (call := next(calls, None)) is not None:
                yield call_block(call)
        elif block.get("type") != "text" or str(block.get("text", "")).strip():  # the API rejects blank text
            yield block
    yield from map(call_block, calls)


def call_block(call: ToolCall) -> JSONObject:
    return {"type": "tool_use", "id": call.id, "name": call.name, "input": dict(call.arguments)}


@dataclass(slots=True)
class MessageReader:
    """Assembles one reply from its events, and converts it to the format of OpenAI's chat completions."""

    model: object = None  # the model's name in the reply
    stop_reason: str | None = None  # `None` until the reply is complete
    _blocks: dict[object, JSONObject] = field(default_factory=dict)  # by their index
    _usage: JSONObject = field(default_factory=dict)

    def add(self, event: JSONObject) -> None:
        """Read an object of one of the types in `EVENTS`."""
        kind = event["type"]
        if kind == "content_block_start":
            self._blocks[str(event.get("index"))] = dict(as_object(event.get("content_block")))
        elif kind == "content_block_delta":
            self._add_delta(self._blocks.setdefault(str(event.get("index")), {}), as_object(event.get("delta")))
        elif kind == "message_delta":
            self._add_message({**as_object(event.get("delta")), "usage": event.get("usage")})
        else:
            self._add_message(as_object(event.get("message", event)))

    def _add_message(self, message: JSONObject) -> None:
        self.model = message.get("model") or self.model
        self.stop_reason = message.get("stop_reason") or self.stop_reason
        self._usage |= without_none(**as_object(message.get("usage")))
        if isinstance(content := message.get("content"), list):
            self._blocks |= {str(index): dict(as_object(block)) for index, block in enumerate(content)}

    @staticmethod
    def _add_delta(block: JSONObject, delta: JSONObject) -> None:
        key = _DELTA_TEXT_KEYS.get(str(delta.get("type")), _PARTIAL_JSON)
        if isinstance(text := delta.get(key), str):
            block[key] = f"{block.get(key) or ''}{text}"

    def message(self) -> JSONObject:
        """The text, the thinking and the calls. Arguments are not parsed, so they may be invalid JSON."""
        blocks = self._blocks.values()
        calls = [
            {
                "index": index,
                "id": block.get("id"),
                "function": {"name": block.get("name"), "arguments": block.get(_PARTIAL_JSON) or block.get("input")},
            }
            for index, block in enumerate(blocks)
            if block.get("type") == "tool_use"
        ]
        return {
            "content": "".join(str(block.get("text") or "") for block in blocks),
            "thinking": "".join(str(block.get("thinking") or "") for block in blocks),
            "tool_calls": calls,
        }

    def echo(self) -> JSONObject:
        """The blocks to send back. A tool call is only a placeholder here, because `Message.tool_calls` has it."""
        blocks = self._blocks.values()
        return {BLOCKS_KEY: [{"type": "tool_use"} if block.get("type") == "tool_use" else block for block in blocks]}

    def usage(self) -> JSONObject:
        """The token counts. Anthropic's ``input_tokens`` exclude the tokens read from or written to its cache."""
        parts = [self._usage.get(f"{part}input_tokens") for part in ("", "cache_read_", "cache_creation_")]
        counts = [count for count in parts if type(count) is int]
        return {**self._usage, "prompt_tokens": sum(counts) if counts else None}
