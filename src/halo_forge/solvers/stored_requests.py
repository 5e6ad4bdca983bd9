"""Stores the requests of an agent program's episode compactly, and rebuilds them exactly.

Every request repeats most of an earlier one. So it is stored as a list of `Piece`s, each either a new message or a
reference such as "messages 0 to 7 of step 3". A long new message can in turn refer to ranges of an earlier text, which
helps with programs that keep their whole history in one message.
"""

from __future__ import annotations

import hashlib
import json
from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

import msgspec

from halo_forge.errors import SampleFileError, convert_errors
from halo_forge.models.messages import Message, Tool, ToolCall, without_none
from halo_forge.types import JSONObject
from halo_forge.types.episode import Piece, Step, StoredRequest

_BLOCK_CHARACTERS = 64  # a shorter repetition within a text is not worth a reference
_MIN_TEXT_CHARACTERS = 4 * _BLOCK_CHARACTERS
_RECENT_REQUESTS = 4  # the texts of this many requests are kept, so that later ones can refer to them
_TextCopy = tuple[int, int, int, int]  # the step, the message's position, and the start and the end in its text


class SentRequest(NamedTuple):
    """The messages and the tools that the model got."""

    messages: tuple[Message, ...]
    tools: tuple[Tool, ...]


class RequestWriter:
    """Stores the requests of one episode. `add` has to be called once for each step, in their order."""

    def __init__(self) -> None:
        self._messages = _ListEncoder()
        self._tools = _ListEncoder()
        self._recent: deque[tuple[int, Sequence[Message]]] = deque(maxlen=_RECENT_REQUESTS)

    def add(self, request: SentRequest) -> StoredRequest:
        """The next step's request, as it is stored."""
        step = len(self._messages.requests)
        pieces = self._messages.add(list(map(message_fields, request.messages)))
        text_encoder = _TextEncoder(self._replaced_texts(request.messages))
        self._recent.append((step, request.messages))
        tools = self._tools.add(list(map(msgspec.to_builtins, request.tools)))
        return StoredRequest(tuple(map(text_encoder.shortened, pieces)), tuple(tools))

    def _replaced_texts(self, messages: Sequence[Message]) -> Iterator[tuple[int, int, str]]:
        """The step, the position and the text of each long message that recent requests have, and this one lacks."""
        seen = {message.content for message in messages}
        for step, earlier in reversed(self._recent):
            for position, message in enumerate(earlier):
                if len(message.content) >= _MIN_TEXT_CHARACTERS and message.content not in seen:
                    seen.add(message.content)
                    yield step, position, message.content


class _ListEncoder:
    """Encodes the messages, or the tools, of each request as pieces. It keeps only an id for each distinct entry."""

    def __init__(self) -> None:
        self._id_by_digest: dict[bytes, int] = {}
        self.requests: list[list[int]] = []  # for each step, the ids of its entries
        self._last_location: dict[int, tuple[int, int]] = {}  # id -> its latest step, and first position there

    def add(self, entries: Sequence[JSONObject]) -> list[Piece]:
        digests = (hashlib.sha256(json.dumps(entry).encode()).digest() for entry in entries)
        entry_ids = [self._id_by_digest.setdefault(digest, len(self._id_by_digest)) for digest in digests]
        pieces: list[Piece] = []
        for entry, entry_id in zip(entries, entry_ids, strict=True):
            if pieces and (extended_piece := self._extended(pieces[-1], entry_id)) is not None:
                pieces[-1] = extended_piece
            elif entry_id in self._last_location:
                step, position = self._last_location[entry_id]
                pieces.append(Piece(copy=(step, position, position + 1)))
            else:
                pieces.append(Piece(new=entry))
        for position, entry_id in reversed(list(enumerate(entry_ids))):  # backwards, so the first position wins
            self._last_location[entry_id] = (len(self.requests), position)
        self.requests.append(entry_ids)
        return pieces

    def _extended(self, piece: Piece, entry_id: int) -> Piece | None:
        """The reference `piece` extended by one entry, if the next entry of its source has the id `entry_id`."""
        if piece.copy is None:
            return None
        step, start, end = piece.copy
        return Piece(copy=(step, start, end + 1)) if self.requests[step][end : end + 1] == [entry_id] else None


class _TextEncoder:
    """Finds the parts of a text that occur in earlier messages, by matching blocks as rsync does."""

    def __init__(self, texts: Iterable[tuple[int, int, str]]) -> None:
        self._blocks: dict[str, tuple[int, int, str, int]] = {}  # block -> step, message position, text, offset in it
        for step, position, text in texts:
            for start in range(0, len(text) - _BLOCK_CHARACTERS + 1, _BLOCK_CHARACTERS):
                self._blocks.setdefault(text[start : start + _BLOCK_CHARACTERS], (step, position, text, start))

    def shortened(self, piece: Piece) -> Piece:
        """Replace a new message's content with references to earlier texts, if they cover at least half of it."""
        if piece.new is None or len(content := piece.new["content"]) < _MIN_TEXT_CHARACTERS or not self._blocks:
            return piece
        parts = tuple(part for part in self._parts(content) if part)
        if 2 * sum(len(part) for part in parts if isinstance(part, str)) > len(content):
            return piece
        return Piece(new={name: value for name, value in piece.new.items() if name != "content"}, text=parts)

    def _parts(self, text: str) -> Iterator[str | _TextCopy]:
        emitted_until = pos = 0
        while pos + _BLOCK_CHARACTERS <= len(text):
            if (block_source := self._blocks.get(text[pos : pos + _BLOCK_CHARACTERS])) is None:
                pos += 1
                continue
            step, position, source, start = block_source
            length = _BLOCK_CHARACTERS
            for stride in (_BLOCK_CHARACTERS, 1):  # extend the match by whole blocks, then by characters
                while (more := text[pos + length : pos + length + stride]) and source.startswith(more, start + length):
                    length += len(more)
            yield text[emitted_until:pos]
            yield step, position, start, start + length
            emitted_until = pos = pos + length
        yield text[emitted_until:]


def message_fields(message: Message) -> JSONObject:
    """A message as it is stored."""
    calls = [
        without_none(id=call.id, name=call.name, arguments=call.arguments, echo=call.echo)
        for call in message.tool_calls
    ]
    text = {"role": message.role, "content": message.content}
    return text | without_none(tool_calls=calls or None, tool_call_id=message.tool_call_id, echo=message.echo)


def new_texts(stored: StoredRequest) -> dict[int, str]:
    """Position -> text of each message that no earlier request has. ``[…]`` stands for a copied part."""
    texts, position = {}, 0
    for piece in stored.messages:
        if piece.new is not None:
            parts = (part if isinstance(part, str) else "[…]" for part in piece.text)
            texts[position] = piece.new.get("content", "".join(parts))
        position += 1 if piece.copy is None else piece.copy[2] - piece.copy[1]  # a copy is (step, start, end)
    return texts


def rebuilt_requests(steps: Sequence[Step]) -> list[SentRequest]:
    """What the model was sent in each step of an episode that `has_requests`. Raises `SampleFileError` if damaged."""
    messages: list[tuple[Message, ...]] = []
    tools: list[tuple[Tool, ...]] = []
    for number, step in enumerate(steps, 1):
        what = f"the stored request of an episode's step {number} is damaged"
        with convert_errors(LookupError, ValueError, to=SampleFileError, prefix=what):
            if step.request is None:
                raise ValueError("it is missing")
            pieces = [_with_content(piece, messages) for piece in step.request.messages]
            messages.append(tuple(_entries(pieces, messages, Message)))
            tools.append(tuple(_entries(step.request.tools, tools, Tool)))
    return list(map(SentRequest, messages, tools))


def _with_content(piece: Piece, earlier: Sequence[Sequence[Message]]) -> Piece:
    if piece.new is None or not piece.text:
        return piece
    parts = []
    for part in piece.text:
        if isinstance(part, str):
            parts.append(part)
        else:
            step, position, start, end = part
            parts.append(earlier[step][position].content[start:end])
    return replace(piece, new={**piece.new, "content": "".join(parts)})


def _entries[Entry: (Message, Tool)](
    pieces: Iterable[Piece], earlier: Sequence[Sequence[Entry]], kind: type[Entry]
) -> Iterator[Entry]:
    for piece in pieces:
        if piece.copy is None:
            yield msgspec.convert(piece.new, kind)
        else:
            step, start, end = piece.copy
            yield from (earlier[step][position] for position in range(start, end))


def reply_of(step: Step) -> Message:
    """A step's reply as a message, without its thinking."""
    calls = tuple(ToolCall(call.id, call.tool_name, call.tool_arguments) for call in step.calls)
    return Message("assistant", step.text, calls)


def is_reply_of(step: Step, message: Message) -> bool:
    """Whether a message has the text and the calls of a step's reply."""
    calls = tuple(replace(call, echo=None) for call in message.tool_calls)
    return (message.content.strip(), calls) == (step.text.strip(), reply_of(step).tool_calls)
