"""OpenAI's chat completions and Ollama's variant: builds messages, and collects the echo (thinking to send back)."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace

from halo_forge.models.messages import Message, Prompt, as_objects
from halo_forge.models.wire.anthropic import BLOCKS_KEY
from halo_forge.models.wire.responses import ITEMS_KEY
from halo_forge.types import JSONObject

REASONING_CONTENT = "reasoning_content"
_THINKING_TEXT_FIELDS = (REASONING_CONTENT, "reasoning", "thinking")  # DeepSeek/llama.cpp, vLLM, Ollama
THINKING_BLOCK_FIELDS = ("reasoning_details", "thinking_blocks")  # used by OpenRouter and LiteLLM respectively
SIGNATURE = "extra_content"  # Gemini's signature of its thinking, in a message or in a call
# The types of blocks that are streamed in pieces, each with the key of its text. Encrypted blocks come whole.
_TEXT_KEYS = {"reasoning.text": "text", "reasoning.summary": "summary", "thinking": "thinking"}


def request_fields(prompt: Prompt, *, is_ollama_native: bool = False, fills_reasoning: bool = False) -> JSONObject:
    """The messages and tools. `fills_reasoning` adds ``reasoning_content`` to all assistant messages (DeepSeek)."""
    messages = []
    tool_names: dict[str | None, str] = {}
    for message in prompt.messages:
        entry = _with_chat_echo(message).as_dict(encode_arguments=not is_ollama_native)
        tool_names.update((call.id, call.name) for call in message.tool_calls)
        if is_ollama_native and message.tool_call_id in tool_names:
            entry["tool_name"] = tool_names[message.tool_call_id]
        if fills_reasoning and message.role == "assistant":
            entry.setdefault(REASONING_CONTENT, "")
        messages.append(entry)
    return {"messages": messages, **prompt.tool_fields()}


def _with_chat_echo(message: Message) -> Message:
    echo = {name: value for name, value in (message.echo or {}).items() if name not in (ITEMS_KEY, BLOCKS_KEY)}
    for name in echo.keys() & THINKING_BLOCK_FIELDS:
        echo[name] = _join_blocks(echo[name])
    return replace(message, echo=echo)


def thinking_in_echo(echo: JSONObject | None) -> str:
    """The readable thinking in a `Message.echo` of any API."""
    echo = echo or {}
    if plain_text := next((echo[name] for name in _THINKING_TEXT_FIELDS if echo.get(name)), None):
        return str(plain_text)
    blocks = [*echo.get(BLOCKS_KEY, ()), *(block for name in THINKING_BLOCK_FIELDS for block in echo.get(name, ()))]
    texts = (block.get(_TEXT_KEYS.get(str(block.get("type")))) for block in blocks)  # `None` for an encrypted block
    return "".join(str(text) for text in texts if text)


def without_signed_thinking(echo: JSONObject) -> JSONObject:
    """Remove Claude's thinking, whose signature is invalid once earlier messages change. Gemini's has to stay."""
    filtered = {}
    for name, value in echo.items():
        if name not in (BLOCKS_KEY, *THINKING_BLOCK_FIELDS):
            filtered[name] = value
        elif unsigned_blocks := [block for block in value if not _is_signed(block)]:
            filtered[name] = unsigned_blocks
    return filtered


def _is_signed(block: JSONObject) -> bool:
    if (form := block.get("format")) not in (None, "unknown"):  # OpenRouter names the provider
        return str(form).startswith("anthropic")
    return bool(block.get("signature")) or block.get("type") == "redacted_thinking"


def echo_without_text(echo: JSONObject) -> JSONObject:
    """An echo without the fields that would be sent in place of its message's text."""
    return {name: value for name, value in echo.items() if name not in (BLOCKS_KEY, ITEMS_KEY, "content")}


@dataclass(slots=True)
class EchoReader:
    """Collects the `Message.echo` from a message, or from the deltas of a streamed one."""

    _fields: JSONObject = field(default_factory=dict)
    _content: list[JSONObject] = field(default_factory=list)
    _texts: dict[str, list[str]] = field(default_factory=dict)  # joined at the end, since thinking may be long
    _blocks: dict[str, list[object]] = field(default_factory=dict)

    def add(self, message: JSONObject) -> None:
        for name in _THINKING_TEXT_FIELDS:
            # DeepSeek wants its key back even if it is empty.
            if isinstance(text := message.get(name), str) and (text or name == REASONING_CONTENT):
                self._texts.setdefault(name, []).append(text)
        for name in THINKING_BLOCK_FIELDS:
            if isinstance(pieces := message.get(name), list) and pieces:
                self._blocks.setdefault(name, []).extend(pieces)
        if message.get(SIGNATURE):
            self._fields[SIGNATURE] = message[SIGNATURE]
        self._content += as_objects(message.get("content"))

    def finish(self, text: str, thinking: str) -> JSONObject:
        """The fields to send back, given the message's whole text and thinking."""
        self._fields |= {name: "".join(pieces) for name, pieces in self._texts.items()}
        self._fields |= {name: _join_blocks(pieces) for name, pieces in self._blocks.items()}
        if not any(part.get("type") == "thinking" for part in self._content):
            return self._fields
        # Mistral has its thinking as a part of the content.
        thought = {"type": "thinking", "thinking": [{"type": "text", "text": thinking}]}
        return {**self._fields, "content": [thought, {"type": "text", "text": text}] if text else [thought]}


def _join_blocks(pieces: list[object]) -> list[JSONObject]:
    """Whole blocks of thinking from their pieces. A signature comes last, and is valid only with all of its text."""
    blocks: list[JSONObject] = []
    for piece in as_objects(pieces):
        block = _block_continued_by(piece, blocks)
        if block is None:
            blocks.append(dict(piece))
            continue
        key = _TEXT_KEYS[piece["type"]]
        text = f"{block.get(key) or ''}{piece.get(key) or ''}"
        block.update({name: value for name, value in piece.items() if value not in (None, "")})
        block[key] = text
    return blocks


def _block_continued_by(piece: JSONObject, blocks: Sequence[JSONObject]) -> JSONObject | None:
    """The block that a piece belongs to; ``None`` if it starts a new one."""
    key = _TEXT_KEYS.get(str(piece.get("type")))
    candidates = [block for block in blocks if all(block.get(name) == piece.get(name) for name in ("type", "index"))]
    if key is None or not candidates:
        return None
    signature = candidates[-1].get("signature")
    follows_signed_block = signature and piece.get(key) and piece.get("signature") != signature
    return None if follows_signed_block else candidates[-1]
