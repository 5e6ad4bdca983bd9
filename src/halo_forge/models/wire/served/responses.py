"""The server side of OpenAI's Responses API, without stored responses.

Models can only call plain functions. So a tool in a namespace becomes a function named ``namespace__tool``, and a
custom tool, which takes free text, becomes a function with one argument. Calls are translated back.
"""

from __future__ import annotations

import itertools
import secrets
import time
from collections.abc import Iterable, Iterator

from halo_forge.models.messages import Message, Reply, Tool, ToolCall
from halo_forge.models.wire.responses import call_item
from halo_forge.models.wire.served import base
from halo_forge.models.wire.served.base import MODEL, Incoming, OutputOptions, ToolChoice, full_name
from halo_forge.models.wire.served.chat import error_fields
from halo_forge.models.wire.served.reading import ContentPart, RequestError, RequestObject, RequestReader, text_of
from halo_forge.types import JSONObject

_INPUT = "input"
_TEXT_INPUT_SCHEMA = {"type": "object", "properties": {_INPUT: {"type": "string"}}, "required": [_INPUT]}
_CALL_TYPES = ("function_call", "custom_tool_call")
_RESULT_TYPES = ("function_call_output", "custom_tool_call_output")


class _Grammar(RequestObject):
    type: str = ""
    syntax: str = ""
    definition: str = ""


class _Tool(RequestObject):
    """A tool, or a namespace of tools."""

    LABEL = "tool"
    TYPES = ("function", "custom", "namespace")

    type: str
    name: str = ""
    description: str | None = None
    parameters: JSONObject | None = None
    format: _Grammar | None = None
    tools: tuple[_Tool, ...] = ()


class _Item(RequestObject):
    LABEL = "item"
    TYPES = ("message", "agent_message", "additional_tools", "reasoning", *_CALL_TYPES, *_RESULT_TYPES)

    type: str = "message"
    role: str = ""
    content: str | list[ContentPart] | None = None
    summary: list[ContentPart] | None = None
    call_id: str = ""
    namespace: str | None = None
    name: str = ""
    arguments: str | JSONObject | None = None
    input: str = ""
    output: str | list[ContentPart] | None = None
    tools: tuple[_Tool, ...] = ()


class _Request(RequestObject):
    input: str | list[_Item]
    instructions: str = ""
    tools: tuple[_Tool, ...] = ()
    tool_choice: str | ToolChoice | None = None
    text: OutputOptions | None = None
    previous_response_id: str | None = None
    stream: bool = False


class ResponsesApi:
    """Implements `halo_forge.models.wire.served.base.ServedApi`."""

    def __init__(self) -> None:
        self._id = secrets.token_hex(12)
        self._created_at = int(time.time())
        self._tools: dict[str, tuple[str | None, _Tool]] = {}  # name that the model sees -> (namespace, tool)
        self._sequence_numbers = itertools.count()
        self._has_started = False

    def read(self, body: bytes) -> Incoming:
        reader = RequestReader()
        request = reader.request(body, _Request)
        if request.previous_response_id:
            raise RequestError(
                400, "no response is stored; send the whole conversation instead of previous_response_id"
            )
        items = [_Item(role="user", content=request.input)] if isinstance(request.input, str) else request.input
        self._add_tools([*request.tools, *(tool for item in items for tool in item.tools)], None)
        turns = (item for item in items if item.type != "additional_tools")
        return base.incoming(
            reader,
            [Message("system", request.instructions), *_convert_items(turns, reader)],
            (_convert_tool(name, tool) for name, (_, tool) in self._tools.items()),
            request.tool_choice,
            (request.text or OutputOptions()).format,
            stop=(),
            is_streamed=request.stream,
        )

    def _add_tools(self, tools: Iterable[_Tool], namespace: str | None) -> None:
        for tool in tools:
            if tool.type == "namespace":
                self._add_tools(tool.tools, full_name(namespace, tool.name))
            else:
                self._tools[full_name(namespace, tool.name)] = (namespace, tool)

    def whole(self, outcome: Reply | RequestError) -> JSONObject:
        if isinstance(outcome, RequestError):
            return {"error": error_fields(outcome)}
        response = {**self._response("completed"), "output": list(self._items(outcome)), "usage": _usage(outcome)}
        if outcome.finish_reason.is_cut:
            response |= {"status": "incomplete", "incomplete_details": {"reason": "max_output_tokens"}}
        return response

    def waiting(self) -> bytes:
        return self._stream([{"type": "response.in_progress", "response": self._response("in_progress")}])

    def last_events(self, outcome: Reply | RequestError) -> bytes:
        if isinstance(outcome, RequestError):
            # The event "error" may have any code, but the official client knows only a few for a failed response.
            error = error_fields(outcome)
            failed = {**self._response("failed"), "error": {**error, "code": "invalid_prompt"}}
            return self._stream([{**error, "type": "error"}, {"type": "response.failed", "response": failed}])
        response = self.whole(outcome)
        events = [event for index, item in enumerate(response["output"]) for event in _item_events(index, item)]
        return self._stream([*events, {"type": f"response.{response['status']}", "response": response}])

    def _stream(self, events: list[JSONObject]) -> bytes:
        if not self._has_started:
            self._has_started = True
            events.insert(0, {"type": "response.created", "response": self._response("in_progress")})
        return base.event_stream([{**event, "sequence_number": next(self._sequence_numbers)} for event in events])

    def _response(self, status: str) -> JSONObject:
        common_fields = {"id": f"resp_{self._id}", "object": "response", "created_at": self._created_at, "model": MODEL}
        settings = {"parallel_tool_calls": True, "tool_choice": "auto", "tools": []}
        return {**common_fields, **settings, "status": status, "output": []}

    def _items(self, reply: Reply) -> Iterator[JSONObject]:
        if reply.reasoning:
            thought = {"type": "reasoning_text", "text": reply.reasoning}
            yield {"type": "reasoning", "id": f"rs_{self._id}", "summary": [], "content": [thought]}
        if reply.text or not reply.tool_calls:
            text = {"type": "output_text", "text": reply.text, "annotations": []}
            common_fields = {"type": "message", "id": f"msg_{self._id}", "role": "assistant"}
            yield {**common_fields, "status": "completed", "content": [text]}
        for number, call in enumerate(reply.tool_calls):
            yield {**self._call_item(call), "id": f"fc_{self._id}{number}", "status": "completed"}

    def _call_item(self, call: ToolCall) -> JSONObject:
        item = call_item(call)
        if call.name not in self._tools:  # the client will tell the model that there is no such tool
            return item
        namespace, tool = self._tools[call.name]
        if tool.type == "custom":
            item = {"type": "custom_tool_call", "call_id": call.id, "input": str(call.arguments.get(_INPUT, ""))}
        return {**item, "name": tool.name, **({} if namespace is None else {"namespace": namespace})}


def _convert_tool(name: str, tool: _Tool) -> Tool:
    if tool.type == "function":
        return base.tool_of(name, tool.description, tool.parameters)
    description = tool.description or ""
    if tool.format is not None and tool.format.definition:
        description += f"\n\nThe argument `{_INPUT}` has to follow this grammar:\n{tool.format.definition}"
    return Tool(name, description, _TEXT_INPUT_SCHEMA)


def _convert_items(items: Iterable[_Item], reader: RequestReader) -> Iterator[Message]:
    """Convert items to messages. Consecutive items from the model (thinking, text, calls) become one message."""
    for is_reply, group in itertools.groupby(items, _is_from_model):
        if is_reply:
            yield _reply_message(list(group), reader)
            continue
        for item in group:
            if item.type in _RESULT_TYPES:
                yield Message("tool", text_of(item.output), tool_call_id=item.call_id)
            elif item.type == "agent_message":
                yield Message("user", text_of(item.content))
            else:
                yield Message(base.role_of(item.role, reader), text_of(item.content))


def _is_from_model(item: _Item) -> bool:
    return item.type in ("reasoning", *_CALL_TYPES) or (item.type, item.role) == ("message", "assistant")


def _reply_message(items: list[_Item], reader: RequestReader) -> Message:
    texts = (text_of(item.content) for item in items if item.type == "message")
    thoughts = (text_of(item.content or item.summary) for item in items if item.type == "reasoning")
    calls = tuple(_convert_call(item, reader) for item in items if item.type in _CALL_TYPES)
    return Message("assistant", "\n".join(texts), calls, echo=base.thinking_echo("\n".join(thoughts)))


def _convert_call(item: _Item, reader: RequestReader) -> ToolCall:
    arguments = {_INPUT: item.input} if item.type == "custom_tool_call" else reader.arguments(item.arguments)
    return ToolCall(item.call_id, full_name(item.namespace, item.name), arguments)


def _item_events(index: int, item: JSONObject) -> Iterator[JSONObject]:
    """The events that announce an item, fill it, and repeat it whole."""
    key = next(key for key in ("content", "arguments", "input") if key in item)
    location = {"output_index": index, "item_id": item["id"]}
    empty = {**item, key: [] if key == "content" else "", "status": "in_progress"}
    yield {"type": "response.output_item.added", "output_index": index, "item": empty}
    if key == "content":
        yield from _part_events({**location, "content_index": 0}, item[key][0])
    else:  # a call, with events such as response.function_call_arguments.delta
        yield {"type": f"response.{item['type']}_{key}.delta", **location, "delta": item[key]}
        yield {"type": f"response.{item['type']}_{key}.done", **location, "name": item["name"], key: item[key]}
    yield {"type": "response.output_item.done", "output_index": index, "item": item}


def _part_events(location: JSONObject, part: JSONObject) -> Iterator[JSONObject]:
    yield {"type": "response.content_part.added", **location, "part": {**part, "text": ""}}
    yield {"type": f"response.{part['type']}.delta", **location, "delta": part["text"], "logprobs": []}
    yield {"type": f"response.{part['type']}.done", **location, "text": part["text"], "logprobs": []}
    yield {"type": "response.content_part.done", **location, "part": part}


def _usage(reply: Reply) -> JSONObject:
    prompt, completion = reply.prompt_tokens or 0, reply.n_tokens or 0
    return {
        "input_tokens": prompt,
        "input_tokens_details": {
            "cached_tokens": reply.cached_tokens or 0,
            "cache_write_tokens": reply.cache_write_tokens or 0,
        },
        "output_tokens": completion,
        "output_tokens_details": {"reasoning_tokens": reply.think_tokens or 0},
        "total_tokens": prompt + completion,
    }
