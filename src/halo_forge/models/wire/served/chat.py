"""The server side of OpenAI's chat completions: parses a request, and writes the reply whole or as a stream."""

from __future__ import annotations

import secrets
import time
from collections.abc import Iterator

from halo_forge.models.messages import Message, Reply, ToolCall
from halo_forge.models.wire.served import base
from halo_forge.models.wire.served.base import MODEL, ContextFull, Format, Incoming, ToolChoice
from halo_forge.models.wire.served.reading import ContentPart, RequestError, RequestObject, RequestReader, text_of
from halo_forge.types import JSONObject


class _Function(RequestObject):
    """The field ``function`` of a tool's definition or of a tool call."""

    name: str
    description: str | None = None
    parameters: JSONObject | None = None
    arguments: str | JSONObject | None = None


class _ToolOrCall(RequestObject):
    LABEL = "tool"
    TYPES = ("function",)

    function: _Function
    type: str = "function"
    id: str = ""


class _Message(RequestObject):
    role: str
    content: str | list[ContentPart] | None = None
    refusal: str | None = None
    tool_calls: tuple[_ToolOrCall, ...] = ()
    tool_call_id: str = ""
    reasoning_content: str | None = None
    reasoning: str | None = None


class _Request(RequestObject):
    messages: list[_Message]
    tools: tuple[_ToolOrCall, ...] = ()
    tool_choice: str | ToolChoice | None = None
    response_format: Format | None = None
    stop: str | tuple[str, ...] = ()
    stream: bool = False
    n: int = 1


class ChatApi:
    """Implements `halo_forge.models.wire.served.base.ServedApi`."""

    def __init__(self) -> None:
        self._head = {"id": f"chatcmpl-{secrets.token_hex(12)}", "created": int(time.time()), "model": MODEL}

    def read(self, body: bytes) -> Incoming:
        reader = RequestReader()
        request = reader.request(body, _Request)
        if request.n != 1:
            reader.report("field", "n")
        functions = (entry.function for entry in request.tools)
        return base.incoming(
            reader,
            (_convert_message(message, reader) for message in request.messages),
            (base.tool_of(function.name, function.description, function.parameters) for function in functions),
            request.tool_choice,
            request.response_format,
            [request.stop] if isinstance(request.stop, str) else request.stop,
            request.stream,
        )

    def whole(self, outcome: Reply | RequestError) -> JSONObject:
        if isinstance(outcome, RequestError):
            return {"error": error_fields(outcome)}
        choice = {"index": 0, "message": _reply_message(outcome), "finish_reason": _finish_reason(outcome)}
        return {**self._head, "object": "chat.completion", "choices": [choice], "usage": _usage(outcome)}

    def waiting(self) -> bytes:
        return base.event_stream([self._chunk({})])

    def last_events(self, outcome: Reply | RequestError) -> bytes:
        if isinstance(outcome, RequestError):
            return base.event_stream([self.whole(outcome)])
        return base.event_stream(self._chunks(outcome)) + b"data: [DONE]\n\n"

    def _chunks(self, reply: Reply) -> Iterator[JSONObject]:
        message = _reply_message(reply)
        yield self._chunk({"role": "assistant", **(base.thinking_echo(reply.reasoning) or {})})
        if reply.text:
            yield self._chunk({"content": reply.text})
        for index, call in enumerate(message.get("tool_calls", ())):
            yield self._chunk({"tool_calls": [{"index": index, **call}]})
        # Usage in a chunk without choices would break the clients that have not asked for it.
        yield {**self._chunk({}, _finish_reason(reply)), "usage": _usage(reply)}

    def _chunk(self, delta: JSONObject, finish_reason: str | None = None) -> JSONObject:
        choice = {"index": 0, "delta": delta, "finish_reason": finish_reason}
        return {**self._head, "object": "chat.completion.chunk", "choices": [choice]}


def _convert_message(message: _Message, reader: RequestReader) -> Message:
    text = text_of(message.content or message.refusal)
    if message.role == "tool":
        return Message("tool", text, tool_call_id=message.tool_call_id)
    if message.role != "assistant":
        return Message(base.role_of(message.role, reader), text)
    calls = tuple(
        ToolCall(entry.id, entry.function.name, reader.arguments(entry.function.arguments))
        for entry in message.tool_calls
    )
    return Message("assistant", text, calls, echo=base.thinking_echo(message.reasoning_content or message.reasoning))


def _reply_message(reply: Reply) -> JSONObject:
    return Message("assistant", reply.text, reply.tool_calls, echo=base.thinking_echo(reply.reasoning)).as_dict()


def _finish_reason(reply: Reply) -> str:
    if reply.finish_reason.is_cut:
        return "length"
    return "tool_calls" if reply.tool_calls else "stop"


def _usage(reply: Reply) -> JSONObject:
    prompt, completion = reply.prompt_tokens or 0, reply.n_tokens or 0
    return {
        "prompt_tokens": prompt,
        "completion_tokens": completion,
        "total_tokens": prompt + completion,
        "prompt_tokens_details": {"cached_tokens": reply.cached_tokens or 0},
    }


def error_fields(fault: RequestError) -> JSONObject:
    """The error object of OpenAI's APIs."""
    if not isinstance(fault, ContextFull):
        return {"message": str(fault), "type": "invalid_request_error", "param": None, "code": "invalid_request"}
    message = (
        f"This model's maximum context length is {fault.context} tokens. However, your messages resulted in "
        f"{fault.tokens} tokens. Please reduce the length of the messages."
    )
    return {"message": message, "type": "invalid_request_error", "param": None, "code": "context_length_exceeded"}
