"""What the served APIs share: the parsed request (`Incoming`), their interface (`ServedApi`), and helpers for both."""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from typing import Protocol

from halo_forge.models.messages import Message, Reply, Role, Tool
from halo_forge.models.wire.chat import REASONING_CONTENT
from halo_forge.models.wire.served.reading import RequestError, RequestObject, RequestReader, Unknown
from halo_forge.types import JSONObject

MODEL = "halo-forge"
"""The name of the model in every reply."""
_ROLES: dict[str, Role] = {"system": "system", "developer": "system", "user": "user", "assistant": "assistant"}


class ContextFull(RequestError):
    """The conversation is too long. Clients recognise that by each API's own error text, and may summarise it."""

    def __init__(self, tokens: int, context: int) -> None:
        super().__init__(400, "the context is full")
        self.tokens = tokens
        self.context = context


@dataclass(frozen=True, slots=True)
class Incoming:
    """A client's request. Only its first message can be a system message, and thinking is in each `Message.echo`."""

    messages: tuple[Message, ...]
    tools: tuple[Tool, ...] = ()
    stop: tuple[str, ...] = ()
    is_streamed: bool = False
    unknown: tuple[Unknown, ...] = ()  # the fields and types that were not understood, and that the model does not get
    values: int = field(default=0, compare=False)  # the number of JSON values in the request, as a measure of its size

    @property
    def size(self) -> int:
        """The total number of characters in the messages and the tools."""
        calls = (call for message in self.messages for call in message.tool_calls)
        texts = [message.content for message in self.messages] + [call.encoded_arguments for call in calls]
        return sum(map(len, texts)) + sum(len(json.dumps(tool.as_dict())) for tool in self.tools)


class ServedApi(Protocol):
    """Handles one request in one API. The methods for streams return the bytes of server-sent events."""

    def read(self, body: bytes) -> Incoming:
        """Parse the request. Raises `RequestError`, an HTTP error for the client, if it is not valid."""

    def whole(self, outcome: Reply | RequestError) -> JSONObject:
        """The body of a response that is not streamed."""

    def waiting(self) -> bytes:
        """Keep-alive events, while the model is still working. Some clients time out if they only get SSE comments."""

    def last_events(self, outcome: Reply | RequestError) -> bytes:
        """The events that deliver the reply or the error, and end the stream."""


class Format(RequestObject):
    """The required format of a reply. Chat completions nest the schema inside `json_schema`."""

    LABEL = "format"
    TYPES = ("text", "json_object", "json_schema")

    type: str = "text"
    description: str | None = None
    schema: JSONObject | None = None
    json_schema: Format | None = None


class OutputOptions(RequestObject):
    """The object around the format: Anthropic's ``output_config``, and ``text`` in the Responses API."""

    format: Format | None = None


class ToolChoice(RequestObject):
    """Which tool a reply has to call. Chat completions nest its name inside `function`."""

    LABEL = "tool choice"
    TYPES = ("auto", "none", "required", "any", "tool", "function", "custom")

    type: str = "auto"
    namespace: str | None = None
    name: str | None = None
    function: ToolChoice | None = None


def incoming(
    reader: RequestReader,
    messages: Iterable[Message],
    tools: Iterable[Tool],
    choice: str | ToolChoice | None,
    form: Format | None,
    stop: Iterable[str],
    is_streamed: bool,
) -> Incoming:
    """Build an `Incoming`. Not every engine can enforce a tool choice or a format, so they become instructions."""
    if not isinstance(choice, ToolChoice):
        choice = ToolChoice() if choice is None else ToolChoice(type=choice)
    if choice.type not in ToolChoice.TYPES:
        reader.report(ToolChoice.LABEL, choice.type)
    offered = () if choice.type == "none" else tuple(tools)
    instructions = [_tool_choice_instruction(choice) if offered else "", _format_instruction(form or Format())]
    conversation = with_one_system_message([*messages, *(Message("system", text) for text in instructions)])
    return Incoming(conversation, offered, tuple(stop), is_streamed, tuple(reader.unknown), reader.value_count)


def _tool_choice_instruction(choice: ToolChoice) -> str:
    if (name := (choice.function or choice).name) is not None:
        return f"Reply with a call of the tool {full_name(choice.namespace, name)}."
    return "Reply with a call of a tool." if choice.type in ("required", "any") else ""


def _format_instruction(form: Format) -> str:
    if form.type == "text":
        return ""
    details = form.json_schema or form
    schema = "" if details.schema is None else f" It has to follow this schema: {json.dumps(details.schema)}"
    return f"Reply with a JSON object only.{schema} {details.description or ''}".rstrip()


def full_name(namespace: str | None, name: str) -> str:
    """The name by which the model knows a tool of a namespace."""
    return f"{namespace}__{name}" if namespace else name


def role_of(role: str, reader: RequestReader) -> Role:
    """The role of a message that is not a tool's result. An unknown role is reported, and becomes ``user``."""
    if role not in _ROLES:
        reader.report("role", role)
    return _ROLES.get(role, "user")


def thinking_echo(text: str | None) -> JSONObject | None:
    """A client's copy of the model's thinking, as a `Message.echo`."""
    return {REASONING_CONTENT: text} if text else None


def tool_of(name: str, description: str | None, schema: JSONObject | None) -> Tool:
    return Tool(name, description or "", schema or {"type": "object", "properties": {}})


def with_one_system_message(messages: Iterable[Message]) -> tuple[Message, ...]:
    """Merge leading system messages into one, and turn later ones into user text, as most chat templates require."""
    groups: list[list[Message]] = []  # each becomes one message, with the role of its first
    for message in messages:
        if message.role == "system" and not message.content:
            continue
        if message.role != "system" or not groups:
            groups.append([message])
        elif groups[-1][0].role in ("system", "user"):
            groups[-1].append(message)
        else:  # it follows an answer or a tool's result
            groups.append([replace(message, role="user")])
    if all(group[0].role == "system" for group in groups):
        raise RequestError(400, "the request has no message of the user")
    return tuple(map(join_messages, groups))


def join_messages(messages: Sequence[Message]) -> Message:
    """A copy of the first message, with the joined content of all messages."""
    return replace(messages[0], content="\n\n".join(message.content for message in messages if message.content))


def event_stream(events: Iterable[JSONObject]) -> bytes:
    """Server-sent events. An object's ``type``, if it has one, becomes the event's name."""
    names_and_data = ((f"event: {event['type']}\n" if "type" in event else "", json.dumps(event)) for event in events)
    return "".join(f"{name}data: {data}\n\n" for name, data in names_and_data).encode()
