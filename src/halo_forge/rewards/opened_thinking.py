"""Adds the opening thinking tag, such as ``<think>``, to a completion if that tag was at the end of the prompt.

Without it, a completion that is cut off while thinking looks like an answer, and a draft in it would be rewarded.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from halo_forge.rewards.episodes import Text, text_of
from halo_forge.types import thinking

_PARSED_THINKING = ("reasoning_content", "reasoning", "thinking")  # set if the thinking was split from the content
# <|im_start|>assistant\n, <|assistant|>, Assistant: or [/INST]
_ASSISTANT_HEADER = re.compile(
    r"(?i)(?:^|[>|｜])(?:assistant|model)(?:<\|end_header_id\|>|\|>|｜>|:|\n)|\[/INST\]", re.M
)


def add_opening_thinking_tag(episode: Text, prompt: Text | None, is_opened: bool | None) -> Text:
    """The episode with an opening thinking tag prepended, if the prompt opened the thinking.

    Args:
        prompt: ``None`` if the trainer does not pass it.
        is_opened: the setting ``thinking_opened``, which overrides what the prompt suggests.
    """
    if is_opened is None:
        is_opened = _opens_thinking(prompt)
    if not is_opened:
        return episode
    if isinstance(episode, str):
        return _with_opening_tag(episode)
    return [
        {**message, "content": _with_opening_tag(text_of(message))} if _has_unparsed_thinking(message) else message
        for message in episode
    ]


def _opens_thinking(prompt: Text | None) -> bool:
    if prompt is None or len(prompt) == 0:
        return False
    if isinstance(prompt, str):
        return bool(thinking.trailing_start_mark(prompt)) or _has_prefilled_thinking(prompt)
    last_message = prompt[-1]  # an assistant message here is a prefill, which the model continues
    if not (isinstance(last_message, Mapping) and last_message.get("role") == "assistant"):
        return False
    return _opens_thinking(text_of(last_message)) or thinking.has_unfinished_thinking(text_of(last_message))


def _has_prefilled_thinking(prompt: str) -> bool:
    """Whether the assistant's last turn in a rendered prompt starts with thinking that has not ended."""
    turns = _ASSISTANT_HEADER.split(prompt)
    return len(turns) > 1 and thinking.has_unfinished_thinking(turns[-1])


def _has_unparsed_thinking(message: Mapping[str, Any]) -> bool:
    """Whether this is an assistant's message whose thinking has not been split off from its content."""
    return message.get("role", "assistant") == "assistant" and all(message.get(key) is None for key in _PARSED_THINKING)


def _with_opening_tag(text: str) -> str:
    """The text with an opening thinking tag prepended if it needs one. Its closing tag decides which tag that is."""
    if thinking.thinks(text) or any(marks.end in text for marks in thinking.STRIPPED_MARKS):
        return text  # it has an opening tag, or was decoded without special tokens, as in "…assistantfinal"
    marks = next((marks for marks in thinking.MARKS if marks.end in text), thinking.THINK)
    return marks.start + text
