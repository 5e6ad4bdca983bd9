"""The server side of Anthropic's Messages API: parses a request, and writes the reply whole or as a stream."""

from __future__ import annotations

import json
import secrets
from collections.abc import Iterator

from halo_forge.models.messages import Message, Reply, Tool, ToolCall
from halo_forge.models.wire.anthropic import call_block
from halo_forge.models.wire.served import base
from halo_forge.models.wire.served.base import MODEL, ContextFull, Format, Incoming, OutputOptions, ToolChoice
from halo_forge.models.wire.served.reading import ContentPart, RequestError, RequestObject, RequestReader, text_of
from halo_forge.types import JSONObject

_SIGNATURE = "halo-forge"  # clients drop thinking that has no signature
_NON_CONTENT_TYPES = ("thinking", "redacted_thinking", "tool_use", "tool_result")
_ERROR_TYPES = {401: "authentication_error", 404: "not_found_error", 413: "request_too_large", 429: "rate_limit_error"}


class _Block(ContentPart):
    TYPES = (*ContentPart.TYPES, *_NON_CONTENT_TYPES)

    thinking: str = ""
    data: str = ""  # redacted thinking, which only the model that wrote it can read
    id: str = ""
    name: str = ""
    input: JSONObject | None = None
    tool_use_id: str = ""
    content: str | list[ContentPart] | None = None


class _Message(RequestObject):
    role: str
    content: str | list[_Block]


class _Tool(RequestObject):
    LABEL = "tool"
    TYPES = ("custom",)

    name: str
    type: str = "custom"
    description: str = ""
    input_schema: JSONObject | None = None
    input_examples: tuple[JSONObject, ...] = ()


class _Request(RequestObject):
    messages: list[_Message]
    system: str | list[ContentPart] | None = None
    tools: tuple[_Tool, ...] = ()
    tool_choice: ToolChoice | None = None
    output_config: OutputOptions | None = None
    output_format: Format | None = None
    stop_sequences: tuple[str, ...] = ()
    stream: bool = False


class MessagesApi:
    """Implements `halo_forge.models.wire.served.base.ServedApi`."""

    def __init__(self) -> None:
        self._head = {"id": f"msg_{secrets.token_hex(12)}", "type": "message", "role": "assistant", "model": MODEL}
        self._has_started = False

    def read(self, body: bytes) -> Incoming:
        reader = RequestReader()
        request = reader.request(body, _Request)
        messages = (message for turn in request.messages for message in _convert_turn(turn, reader))
        return base.incoming(
            reader,
            [Message("system", text_of(request.system, "")), *messages],
            map(_convert_tool, request.tools),
            request.tool_choice,
            (request.output_config or OutputOptions()).format or request.output_format,
            request.stop_sequences,
            request.stream,
        )

    def whole(self, outcome: Reply | RequestError) -> JSONObject:
        if isinstance(outcome, RequestError):
            return _error_body(outcome)
        return {**self._head, "content": list(_reply_blocks(outcome)), **_stop_info(outcome), "usage": _usage(outcome)}

    def waiting(self) -> bytes:
        return base.event_stream([*self._start_event(Reply(prompt_id="", index=0, text="")), {"type": "ping"}])

    def last_events(self, outcome: Reply | RequestError) -> bytes:
        return base.event_stream([_error_body(outcome)] if isinstance(outcome, RequestError) else self._events(outcome))

    def _start_event(self, reply: Reply) -> Iterator[JSONObject]:
        if not self._has_started:
            self._has_started = True
            empty: JSONObject = {"content": [], "stop_reason": None, "stop_sequence": None}
            usage = {**_usage(reply), "output_tokens": 0}
            yield {"type": "message_start", "message": {**self._head, **empty, "usage": usage}}

    def _events(self, reply: Reply) -> Iterator[JSONObject]:
        yield from self._start_event(reply)
        for index, block in enumerate(_reply_blocks(reply)):
            empty, deltas = _block_as_deltas(block)
            yield {"type": "content_block_start", "index": index, "content_block": empty}
            yield from ({"type": "content_block_delta", "index": index, "delta": delta} for delta in deltas)
            yield {"type": "content_block_stop", "index": index}
        yield {"type": "message_delta", "delta": _stop_info(reply), "usage": _usage(reply)}
        yield {"type": "message_stop"}


def _convert_tool(tool: _Tool) -> Tool:
    examples = f"\n\nExamples of its arguments: {json.dumps(tool.input_examples)}" if tool.input_examples else ""
    return base.tool_of(tool.name, tool.description + examples, tool.input_schema)


def _convert_turn(turn: _Message, reader: RequestReader) -> Iterator[Message]:
    """Convert one of Anthropic's turns. Each tool result in it becomes a message of its own."""
    role = base.role_of(turn.role, reader)
    blocks = [_Block(text=turn.content)] if isinstance(turn.content, str) else turn.content
    parts = [block for block in blocks if block.type not in _NON_CONTENT_TYPES]
    if role == "assistant":
        tool_uses = (block for block in blocks if block.type == "tool_use")
        calls = tuple(ToolCall(block.id, block.name, block.input or {}) for block in tool_uses)
        thinking = "".join(block.thinking for block in blocks)
        yield Message(role, text_of(parts), calls, echo=base.thinking_echo(thinking))
        return
    for block in blocks:  # results come first, because other APIs demand them right after their calls
        if block.type == "tool_result":
            yield Message("tool", text_of(block.content, ""), tool_call_id=block.tool_use_id)
    if parts:
        yield Message(role, text_of(parts))


def _reply_blocks(reply: Reply) -> Iterator[JSONObject]:
    if reply.reasoning:
        yield {"type": "thinking", "thinking": reply.reasoning, "signature": _SIGNATURE}
    if reply.text or not reply.tool_calls:
        yield {"type": "text", "text": reply.text}
    yield from map(call_block, reply.tool_calls)


def _block_as_deltas(block: JSONObject) -> tuple[JSONObject, list[JSONObject]]:
    """Split a block into the empty block that starts its stream, and the deltas that fill it."""
    if block["type"] == "tool_use":
        return {**block, "input": {}}, [{"type": "input_json_delta", "partial_json": json.dumps(block["input"])}]
    keys = [key for key in block if key != "type"]  # "text", or "thinking" and "signature"
    return {**block, **dict.fromkeys(keys, "")}, [{"type": f"{key}_delta", key: block[key]} for key in keys]


def _stop_info(reply: Reply) -> JSONObject:
    reason = "tool_use" if reply.tool_calls else "end_turn"
    return {
        "stop_reason": "max_tokens" if reply.finish_reason.is_cut else reason,
        "stop_sequence": None,
    }


def _usage(reply: Reply) -> JSONObject:
    cached = reply.cached_tokens or 0
    return {
        "input_tokens": max(0, (reply.prompt_tokens or 0) - cached),
        "cache_read_input_tokens": cached,
        "cache_creation_input_tokens": 0,
        "output_tokens": reply.n_tokens or 0,
    }


def _error_body(fault: RequestError) -> JSONObject:
    message = str(fault)
    if isinstance(fault, ContextFull):
        message = f"prompt is too long: {fault.tokens} tokens > {fault.context} maximum"
    kind = _ERROR_TYPES.get(fault.status, "invalid_request_error")
    return {"type": "error", "error": {"type": kind, "message": message}}
