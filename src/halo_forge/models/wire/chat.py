"""OpenAI's chat completions and Ollama's variant: builds the messages, and collects the thinking to send back."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from halo_forge.models.messages import Message, Prompt, as_objects
from halo_forge.models.wire.anthropic import BLOCKS
from halo_forge.models.wire.responses import ITEMS
from halo_forge.types import JSONObject

REASONING_CONTENT = "reasoning_content"
_TEXTS = (REASONING_CONTENT, "reasoning", "thinking")  # of DeepSeek and llama.cpp, of vLLM, and of Ollama
THINKING_BLOCK_FIELDS = ("reasoning_details", "thinking_blocks")  # of OpenRouter, and of LiteLLM
SIGNATURE = "extra_content"  # Gemini's signature of its thinking, in a message or in a call
# The types of blocks that are streamed in pieces, each with the key of its text. Encrypted blocks come whole.
_TEXT_KEYS = {"reasoning.text": "text", "reasoning.summary": "summary", "thinking": "thinking"}


def request_fields(prompt: Prompt, *, is_ollamas: bool = False, fills_reasoning: bool = False) -> JSONObject:
    """The messages and the tools of a request.

    Args:
        fills_reasoning: give every message of the model the key ``reasoning_content``, as DeepSeek demands.
    """
    messages = []
    tool_names: dict[str | None, str] = {}
    for message in prompt.messages:
        sent = _with_chat_echo(message).as_dict(encode_arguments=not is_ollamas)
        tool_names.update((call.id, call.name) for call in message.tool_calls)
        if is_ollamas and message.tool_call_id in tool_names:
            sent["tool_name"] = tool_names[message.tool_call_id]
        if fills_reasoning and message.role == "assistant":
            sent.setdefault(REASONING_CONTENT, "")
        messages.append(sent)
    return {"messages": messages, **prompt.tool_fields()}


def _with_chat_echo(message: Message) -> Message:
    """The message without the echoed fields of the other APIs."""
    echo = {name: value for name, value in (message.echo or {}).items() if name not in (ITEMS, BLOCKS)}
    for name in echo.keys() & THINKING_BLOCK_FIELDS:
        echo[name] = _joined(echo[name])
    return replace(message, echo=echo)


def thinking_in(echo: JSONObject | None) -> str:
    """The readable thinking that an echo has, whichever API it is for."""
    echo = echo or {}
    if plain := next((echo[name] for name in _TEXTS if echo.get(name)), None):
        return str(plain)
    blocks = [*echo.get(BLOCKS, ()), *(block for name in THINKING_BLOCK_FIELDS for block in echo.get(name, ()))]
    return "".join(str(block.get(_TEXT_KEYS.get(str(block.get("type")))) or "") for block in blocks)


def without_signed_thinking(echo: JSONObject) -> JSONObject:
    """An echo without Claude's thinking, whose signature covers all that came before it. Gemini's has to stay."""
    kept = {}
    for name, value in echo.items():
        if name not in (BLOCKS, *THINKING_BLOCK_FIELDS):
            kept[name] = value
        elif unsigned := [block for block in value if not _is_signed(block)]:
            kept[name] = unsigned
    return kept


def _is_signed(block: JSONObject) -> bool:
    if (form := block.get("format")) not in (None, "unknown"):  # OpenRouter names the provider
        return str(form).startswith("anthropic")
    return bool(block.get("signature")) or block.get("type") == "redacted_thinking"


def without_text(echo: JSONObject) -> JSONObject:
    """An echo without the fields that would be sent in place of its message's text."""
    return {name: value for name, value in echo.items() if name not in (BLOCKS, ITEMS, "content")}


@dataclass(slots=True)
class EchoReader:
    """Collects the `Message.echo` from a message, or from the deltas of a streamed one."""

    _fields: JSONObject = field(default_factory=dict)
    _content: list[JSONObject] = field(default_factory=list)

    def add(self, message: JSONObject) -> None:
        for name in _TEXTS:
            # DeepSeek wants its key back even if it is empty.
            if isinstance(text := message.get(name), str) and (text or name == REASONING_CONTENT):
                self._fields[name] = self._fields.get(name, "") + text
        for name in THINKING_BLOCK_FIELDS:
            if isinstance(pieces := message.get(name), list) and pieces:
                self._fields[name] = _joined([*self._fields.get(name, ()), *pieces])
        if message.get(SIGNATURE):
            self._fields[SIGNATURE] = message[SIGNATURE]
        self._content += as_objects(message.get("content"))

    def finish(self, text: str, thinking: str) -> JSONObject:
        """The fields to send back, given the message's whole text and thinking."""
        if not any(part.get("type") == "thinking" for part in self._content):
            return self._fields
        # Mistral has its thinking as a part of the content.
        thought = {"type": "thinking", "thinking": [{"type": "text", "text": thinking}]}
        return {**self._fields, "content": [thought, {"type": "text", "text": text}] if text else [thought]}


def _joined(pieces: Iterable[Any]) -> list[JSONObject]:
    """Whole blocks of thinking from their pieces. A signature comes last, and is valid only with all of its text."""
    blocks: list[JSONObject] = []
    for piece in pieces:
        if not isinstance(piece, dict):
            continue
        block = _continued_by(piece, blocks)
        if block is None:
            blocks.append(dict(piece))
            continue
        key = _TEXT_KEYS[piece["type"]]
        text = f"{block.get(key) or ''}{piece.get(key) or ''}"
        block.update({name: value for name, value in piece.items() if value not in (None, "")})
        block[key] = text
    return blocks


def _continued_by(piece: JSONObject, blocks: Sequence[JSONObject]) -> JSONObject | None:
    """The block that a piece belongs to; ``None`` if it starts a new one."""
    key = _TEXT_KEYS.get(str(piece.get("type")))
    alike = [block for block in blocks if all(block.get(name) == piece.get(name) for name in ("type", "index"))]
    if key is None or not alike:
        return None
    signature = alike[-1].get("signature")
    follows_signed_block = signature and piece.get(key) and piece.get("signature") != signature
    return None if follows_signed_block else alike[-1]
