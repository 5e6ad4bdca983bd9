"""Assembles the tool calls of one answer from a server's events. The server has parsed the model's own syntax.

By OpenAI's rules, a call's first chunk has its index, id and name, and later ones have that index and more of the
arguments. Other servers leave the index out or count it wrongly, change the id, repeat the name, or send the arguments
again. All of that is read as the same calls, so that it does not count as the model's mistake.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import groupby, pairwise

from halo_forge.models.messages import ToolCall, as_object, as_objects
from halo_forge.models.remote.failures import count_in
from halo_forge.models.wire.chat import SIGNATURE
from halo_forge.types import JSONObject

UNPARSED_CALL = "The tool call could not be parsed."
# The finish reasons which say that the model tried to call a tool.
BROKEN_CALLS = ("malformed_function_call", "function_call_filter", "unexpected_tool_call", "schema_enforcement_failed")
_BAD_JSON = "The arguments of the tool call are not a valid JSON object."


@dataclass(slots=True)
class _PartialCall:
    index: int | None
    id: str = ""
    names: list[str] = field(default_factory=list)
    arguments: list[str] = field(default_factory=list)
    echo: JSONObject | None = None

    @property
    def name(self) -> str:
        """The tool's name, which a server may repeat or send in pieces."""
        return "".join(name for name, _ in groupby(self.names))

    def argument_objects(self) -> list[JSONObject] | None:
        """The arguments of the call; ``None`` if they are broken.

        The list has several objects if the server gave several calls one index and no ids.
        """
        pieces = self.arguments
        parsed = _parse_objects("".join(pieces))
        if parsed is None and all(later.startswith(earlier) for earlier, later in pairwise(pieces)):
            parsed = _parse_objects(pieces[-1])  # each chunk has all the arguments so far
        if parsed is None:
            return None
        objects = [value for value, _ in groupby(filter(None, parsed))]  # without repeats, or `{}` as a placeholder
        if len(objects) > max(1, len(self.names)):  # each of several calls would have come with the tool's name
            return None
        return objects or [{}]


@dataclass(slots=True)
class CallReader:
    """Collects the calls in a message, or in the deltas of a streamed one."""

    _calls: list[_PartialCall] = field(default_factory=list)

    def add(self, message: JSONObject) -> None:
        """Read a message, a delta, or an item of the Responses API."""
        if message.get("type") == "function_call":
            self._add_chunk({"index": len(self._calls), "id": message.get("call_id"), "function": message})
        if isinstance(message.get("function_call"), dict):  # OpenAI's legacy field, replaced by ``tool_calls``
            self._add_chunk({"index": 0, "function": message["function_call"]})
        for call in as_objects(message.get("tool_calls")):
            self._add_chunk(call)

    def _add_chunk(self, chunk: JSONObject) -> None:
        function = as_object(chunk.get("function"))
        index = count_in(chunk, "index")
        call_id = str(chunk.get("id") or "")
        name = str(function.get("name") or "")
        call = self._continued_call(index, call_id, name)
        if call is None:
            self._calls.append(call := _PartialCall(index))
        call.id = call.id or call_id
        if name:
            call.names.append(name)
        if (arguments := function.get("arguments")) not in (None, ""):  # Ollama sends an object
            call.arguments.append(arguments if isinstance(arguments, str) else json.dumps(arguments))
        if SIGNATURE in chunk:
            call.echo = {SIGNATURE: chunk[SIGNATURE]}

    def _continued_call(self, index: int | None, call_id: str, name: str) -> _PartialCall | None:
        """The call that a chunk belongs to; ``None`` if it starts a new one."""
        same_index = [call for call in self._calls if index is None or call.index == index]
        if same_id := [call for call in same_index if call_id and call.id == call_id]:
            return same_id[-1]
        if not same_index:  # a new index starts a new call, unless the server miscounts in the middle of one
            is_only_arguments = self._calls and not (name or call_id)
            return self._calls[-1] if is_only_arguments else None
        call = same_index[-1]
        if not name:
            return call
        if index is None:  # without indices, each name starts a new call
            return None
        # Gemini gives every call the index 0. But a new id in the middle of a call does not start another one.
        is_other_call = (call_id and call.id) or (call.names and name != call.name)
        return None if is_other_call and _parse_objects("".join(call.arguments)) else call

    def finish(self) -> tuple[tuple[ToolCall, ...], str | None]:
        """Returns ``(calls, None)``, or ``((), what is wrong)`` if one of the calls is broken."""
        calls = []
        for call in self._without_repeats():
            if (argument_objects := call.argument_objects()) is None:
                return (), _BAD_JSON
            first, *others = argument_objects
            calls.append(ToolCall(call.id, call.name, first, call.echo))
            calls += [ToolCall("", call.name, arguments) for arguments in others]
        return tuple(calls), None

    def as_text(self) -> str | None:
        """The name and the unparsed arguments of each call, to show a broken one; ``None`` without calls."""
        return "\n".join(f"{call.name} {''.join(call.arguments)}" for call in self._calls) or None

    def _without_repeats(self) -> Iterator[_PartialCall]:
        """The calls, without the closing chunks that repeat a streamed call under a new id."""
        yield from self._calls[:1]
        for earlier, call in pairwise(self._calls):
            came_in_pieces = (earlier.index, earlier.name) == (call.index, call.name) and len(earlier.arguments) > 1
            is_repeat = came_in_pieces and call.argument_objects() in (earlier.argument_objects(), [{}])
            if not is_repeat:
                yield call


def _parse_objects(text: str) -> list[JSONObject] | None:
    """The JSON objects that follow each other in a text; ``None`` if it has anything else."""
    argument_objects = []
    while text := text.lstrip():
        try:
            value, end = json.JSONDecoder().raw_decode(text)
        except (ValueError, RecursionError):
            return None
        if not isinstance(value, dict):
            return None
        argument_objects.append(value)
        text = text[end:]
    return argument_objects
