"""What the served APIs share: the request in our terms, the faults, and careful reading of JSON."""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Any, Protocol, TypeVar

import msgspec

from halo_forge.models.messages import Message, Reply, Role, Tool, encodable
from halo_forge.models.wire.chat import REASONING_CONTENT
from halo_forge.types import JSONObject

_Shape = TypeVar("_Shape")

MODEL = "halo-forge"
"""The name of the model in every reply."""
ROLES: dict[str, Role] = {"system": "system", "developer": "system", "user": "user", "assistant": "assistant"}
_MAX_DEPTH = 64  # of a schema or of arguments; far deeper ones would overflow the stack of whatever encodes them
_LEFT_OUT = "[A part that is not text was left out.]"


class Fault(Exception):
    """A request gets an error with this HTTP status instead of a reply."""

    def __init__(self, status: int, message: str) -> None:
        super().__init__(message)
        self.status = status


class ContextFull(Fault):
    """The conversation is too long. Clients recognise that by each API's own words, and may summarise it."""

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

    @property
    def size(self) -> int:
        """The characters of the messages and the tools."""
        calls = (call for message in self.messages for call in message.tool_calls)
        texts = [message.content for message in self.messages] + [call.encoded_arguments for call in calls]
        return sum(map(len, texts)) + sum(len(json.dumps(tool.as_dict())) for tool in self.tools)


class ServedApi(Protocol):
    """One request in one API. Events are the bytes of a stream of server-sent events."""

    def read(self, body: bytes) -> Incoming:
        """The request in our terms. Raises `Fault` if it is not valid."""

    def whole(self, outcome: Reply | Fault) -> JSONObject:
        """The body of a response that is not streamed."""

    def waiting(self) -> bytes:
        """Events that add nothing to the reply. Some clients do not count a stream's comments as a sign of life."""

    def last_events(self, outcome: Reply | Fault) -> bytes:
        """The rest of the stream."""


class Part(msgspec.Struct):
    """A part of a message's content. A search for tools has parts with a `tool_name` as its result."""

    type: str = "text"
    text: str | None = None
    tool_name: str | None = None

    @property
    def shown(self) -> str:
        if self.text is not None:
            return self.text
        return _LEFT_OUT if self.tool_name is None else f"The tool {self.tool_name} is now available.\n"


def decoded(body: bytes, shape: type[_Shape]) -> _Shape:
    """A request's JSON as `shape`."""
    try:
        return msgspec.convert(_json(body), shape)
    except (ValueError, RecursionError) as error:
        raise Fault(400, f"the request is not valid: {error}") from None


def _json(text: bytes) -> Any:
    try:
        return msgspec.json.decode(text)
    except msgspec.DecodeError:  # JavaScript writes a lone surrogate if it cuts a text within an emoji
        return encodable(json.loads(text, parse_constant=str))


def text_of(content: str | Sequence[Part] | None, separator: str = "\n") -> str:
    """The text of a message's content."""
    if content is None or isinstance(content, str):
        return content or ""
    return separator.join(part.shown for part in content)


def thinking_echo(text: str | None) -> JSONObject | None:
    """A client's copy of the model's thinking, as a `Message.echo`."""
    return {REASONING_CONTENT: text} if text else None


def arguments_of(given: str | JSONObject | None) -> JSONObject:
    """The arguments of an earlier call, which may be JSON text."""
    if isinstance(given, str):
        return shallow(decoded(given.encode() or b"{}", JSONObject))
    return shallow(given or {})


def tool_of(name: str, description: str | None, schema: JSONObject | None) -> Tool:
    """A function tool."""
    return Tool(name, description or "", shallow(schema or {"type": "object", "properties": {}}))


def shallow(value: JSONObject) -> JSONObject:
    """`value`, unless it is nested too deeply."""
    level: list[Any] = [value]
    for _ in range(_MAX_DEPTH):
        children = (one.values() if isinstance(one, dict) else one for one in level)
        level = [child for several in children for child in several if isinstance(child, dict | list)]
        if not level:
            return value
    raise Fault(400, f"the request is nested more than {_MAX_DEPTH} levels deep")


def with_one_system_message(messages: Iterable[Message]) -> tuple[Message, ...]:
    """A conversation as most chat templates demand it: later system messages become the user's."""
    result: list[Message] = []
    for message in messages:
        if message.role != "system":
            result.append(message)
        elif not message.content:
            continue
        elif result and result[-1].role in ("system", "user"):
            result[-1] = joined(result[-1], message)
        else:
            result.append(replace(message, role="user") if result else message)
    if all(message.role == "system" for message in result):
        raise Fault(400, "the request has no message of the user")
    return tuple(result)


def joined(first: Message, second: Message) -> Message:
    """The first message, with the text of both."""
    return replace(first, content=f"{first.content}\n\n{second.content}")


def event_stream(events: Iterable[JSONObject]) -> bytes:
    """Server-sent events. An object that has a type gives its name to the event."""
    names_and_data = ((f"event: {event['type']}\n" if "type" in event else "", json.dumps(event)) for event in events)
    return "".join(f"{name}data: {data}\n\n" for name, data in names_and_data).encode()
