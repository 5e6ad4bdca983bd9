"""Detects a tool call in a text, where no parser has taken it out. Nothing here parses or runs such a call."""

from __future__ import annotations

import re
from collections.abc import Iterable

from halo_forge.models.messages import Tool, as_object
from halo_forge.types.episode import TOOL_ARGUMENT, TOOL_NAME

CALL_IN_THINKING = "The reply has a call only in its thinking, where it does not count."
_CALL = re.compile(
    r"<[^<>\s]{0,20}(?:tool|function)[_\u2581]?(?:call|use)[^<>]{0,40}>"  # Qwen, DeepSeek, Kimi, MiniMax, Gemma
    r"|<[^<>\s]{0,20}(?:function|invoke)(?:=|\s+name=)|<arg_key>"  # Qwen3-Coder, Claude's style, GLM
    r"|\[TOOL_CALLS\]|\bto=functions\.|\bfunctions\.\w+:\d"  # Mistral, gpt-oss, Kimi
    r"|<\|(?:python_tag|python_start|start_action|action_start)\|>|```tool_(?:code|call)"  # Llama, Command, Gemini
    rf"|(?m:^Action: *{TOOL_NAME}\s+Action Input:)"  # ReAct
    # What is left if the server has dropped the model's special tokens:
    rf"""|["'](?:tool_)?name["']:\s*["']{TOOL_NAME}["']|<{TOOL_NAME}>"""
    rf"""|\b{TOOL_NAME}(?:\[ARGS\])?[({{]["']?{TOOL_ARGUMENT}\b|\A\s*(?:```json\s*)?{{\s*"{TOOL_ARGUMENT}":""",
    re.IGNORECASE,
)
_INLINE_CODE = re.compile(r"(?<!`)`[^`\n]+`(?!`)")
_HEAD_OF_CALL_CHARS = 200  # the tool and its first argument are named within these


def has_unparsed_call(answer: str) -> bool:
    """Whether an answer has the syntax of a call. It may quote that."""
    return _CALL.search(_INLINE_CODE.sub("", answer)) is not None


def has_call_in_thinking(thought: str | None, tools: Iterable[Tool]) -> bool:
    """Whether thinking has a call that names one of `tools` and an argument. Thinking may also discuss the syntax."""
    text = _INLINE_CODE.sub("", thought or "")
    starts = (call.start() for call in _CALL.finditer(text))
    heads = [set(re.findall(r"[\w-]+", text[start : start + _HEAD_OF_CALL_CHARS])) for start in starts]
    return any(
        tool.name in words and not words.isdisjoint(as_object(tool.parameters.get("properties")))
        for tool in tools
        for words in heads
    )
