"""Assembles the tool calls of one answer from a server's events. The server has parsed the model's own syntax."""

from __future__ import annotations

import json
from dataclasses import dataclass, field
from typing import Any

from halo_forge.models.messages import ToolCall
from halo_forge.models.openai.failures import count_in
from halo_forge.types import JSONObject

# The fields of a message that servers want back with its calls: DeepSeek's and vLLM's thinking, OpenRouter's blocks.
_ECHOED = ("reasoning_content", "reasoning", "reasoning_details")
_ECHOED_OF_CALL = "extra_content"  # Gemini's signature of its thinking
UNPARSED_CALL = "The tool call could not be parsed."
_BAD_JSON = "The arguments of the tool call are not a valid JSON object."


@dataclass(slots=True)
class _Parts:
    id: str = ""
    name: str = ""
    arguments: str = ""
    echo: JSONObject | None = None


@dataclass(slots=True)
class CallReader:
    """Collects the calls in a message, or in the deltas of a streamed one.

    Attributes:
        echo: see `halo_forge.models.messages.Message.echo`.
    """

    echo: JSONObject = field(default_factory=dict)
    _calls: list[_Parts] = field(default_factory=list)
    _by_index: dict[int, _Parts] = field(default_factory=dict)

    def __bool__(self) -> bool:
        return bool(self._calls)

    def add(self, message: dict[str, Any]) -> None:
        """Read a message, a delta, or an item of the Responses API."""
        if message.get("type") == "function_call":
            self._add_call({"id": message.get("call_id"), "function": message})
        calls = message.get("tool_calls")
        for call in calls if isinstance(calls, list) else ():
            if isinstance(call, dict):
                self._add_call(call)
        for name in _ECHOED:
            if isinstance(more := message.get(name), str | list) and more:
                known = self.echo.get(name)
                self.echo[name] = known + more if type(known) is type(more) else more  # type: ignore[operator]

    def _add_call(self, call: dict[str, Any]) -> None:
        index, call_id = count_in(call, "index"), str(call.get("id") or "")
        function = call["function"] if isinstance(call.get("function"), dict) else {}
        parts = None if index is None else self._by_index.get(index)
        if index is None and self._calls and not function.get("name"):
            parts = self._calls[-1]
        if parts is None or (call_id and parts.id and call_id != parts.id):  # Gemini gives every call the index 0
            self._calls.append(parts := _Parts())
        if index is not None:
            self._by_index[index] = parts
        parts.id = call_id or parts.id
        parts.name = str(function.get("name") or parts.name)
        if (arguments := function.get("arguments")) is not None:  # Ollama sends an object
            parts.arguments += arguments if isinstance(arguments, str) else json.dumps(arguments)
        if _ECHOED_OF_CALL in call:
            parts.echo = {_ECHOED_OF_CALL: call[_ECHOED_OF_CALL]}

    def finish(self) -> tuple[tuple[ToolCall, ...], str | None]:
        """The calls and ``None``. If one of them is broken: no calls, and what is wrong."""
        calls = []
        for parts in self._calls:
            try:
                arguments = json.loads(parts.arguments or "{}")
            except (ValueError, RecursionError):
                return (), _BAD_JSON
            if not isinstance(arguments, dict):
                return (), _BAD_JSON
            calls.append(ToolCall(parts.id, parts.name, arguments, parts.echo))
        return tuple(calls), None
