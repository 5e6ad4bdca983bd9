"""Adds the opening thinking tag, such as ``<think>``, to the completions of a batch whose prompts ended with it.

Without it, a completion that is cut off while thinking looks like an answer, and a draft in it would be rewarded.
The setting ``thinking_opened`` says whether they did, or else each prompt, or else the other completions:
those of the batch, and then all that this process has seen, because verl passes one at a time.
A message whose content only repeats its cut thinking loses that content, for the same reason.
"""

from __future__ import annotations

import logging
import re
import threading
from collections.abc import Mapping, Sequence
from functools import cache
from typing import Any

from halo_forge.answers.opened_thinking import TOO_MANY_FOR_CHANCE, Opening, OpeningEvidence, repeats_thinking
from halo_forge.rewards.episodes import Text, text_of, thinking_of
from halo_forge.types import FinishReason, thinking

_log = logging.getLogger(__name__)
_seen = OpeningEvidence()  # of all completions whose prompts did not show the opening
_seen_lock = threading.Lock()

# <|im_start|>assistant\n, <|assistant|>, Assistant: or [/INST]
_ASSISTANT_HEADER = re.compile(
    r"(?i)(?:^|[>|｜])(?:assistant|model)(?:<\|end_header_id\|>|\|>|｜>|:|\n)|\[/INST\]", re.M
)


def with_opened_thinking(
    episodes: Sequence[Text],
    prompts: Sequence[Text | None],
    is_opened: bool | None,
    token_ids: Sequence[Sequence[int]] | None = None,
) -> list[Text]:
    """The episodes of a batch, each with an opening tag if it starts inside its thinking.

    Args:
        prompts: ``None`` if the trainer does not pass them.
        is_opened: the setting ``thinking_opened``, which overrides what the batch suggests.
        token_ids: those of each episode, if the trainer passes them.
    """
    if is_opened is False:
        return list(episodes)

    stated = [is_opened or _opens_thinking(prompt) for prompt in prompts]
    finishes = [FinishReason.UNKNOWN] * len(episodes)
    if token_ids is not None and all(ids is not None for ids in token_ids):
        finishes = _finish_reasons(token_ids)
    batch, unstated = OpeningEvidence(), OpeningEvidence()
    with _seen_lock:
        for episode, finish, is_stated in zip(episodes, finishes, stated, strict=True):
            message = _last_reply(episode)
            for evidence in (batch,) if is_stated else (batch, unstated, _seen):
                evidence.add(text_of(message), finish, thought_apart=thinking_of(message) is not None)
        # A stray end mark in the first completion must not cost the next ones their rewards.
        remembered = _seen.opening if _seen.opened.total() >= TOO_MANY_FOR_CHANCE else None

    guess = unstated.opening or remembered
    if guess is not None:
        _warn_of_guess(guess.marks)

    tagged: list[Text] = []
    for episode, finish, is_stated in zip(episodes, finishes, stated, strict=True):
        opening = Opening(is_stated=True) if is_stated else guess
        if not isinstance(episode, str) and not finish.is_complete and _is_copy(_last_reply(episode)):
            tagged.append([{**message, "content": ""} if _is_copy(message) else message for message in episode])
        elif opening is None or _has_lost_empty_thinking(episode, finish, batch):
            tagged.append(episode)
        elif isinstance(episode, str):
            tagged.append(_with_opening_tag(episode, opening, finish))
        else:
            tagged.append(_with_opening_tags(episode, opening, finish))
    return tagged


@cache
def _warn_of_guess(marks: thinking.Marks) -> None:
    what = f"the completions show that the chat template writes {marks.start}, so one without {marks.end} gets 0"
    _log.warning("%s; pass thinking_opened=True for all batches, or False if that is wrong", what)


def _finish_reasons(token_ids: Sequence[Sequence[int]]) -> list[FinishReason]:
    """Only the longest completions can be at the token limit. The others show which tokens end an answer."""
    longest = max(map(len, token_ids), default=0)
    end_tokens = {int(ids[-1]) for ids in token_ids if 0 < len(ids) < longest}
    has_ended = (len(ids) > 0 and int(ids[-1]) in end_tokens for ids in token_ids)
    return [FinishReason.STOP if ended else FinishReason.LENGTH for ended in has_ended]


def _has_lost_empty_thinking(episode: Text, finish: FinishReason, batch: OpeningEvidence) -> bool:
    """Whether a message is an answer, from which the trainer's parser has removed empty thinking without a trace.

    Some of TRL's parsers also leave cut thinking in the content, so only the message's end tells the two apart.
    """
    return not isinstance(episode, str) and finish.is_complete and batch.has_parser and not batch.opened


def _is_copy(message: Mapping[str, Any]) -> bool:
    """Whether a message's content only repeats its thinking, as some servers send it after cut thinking."""
    return repeats_thinking(text_of(message), thinking_of(message))


def _last_reply(episode: Text) -> Mapping[str, Any]:
    if isinstance(episode, str):
        return {"content": episode}
    return next((message for message in reversed(episode) if _is_reply(message)), {})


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


def _is_reply(message: Mapping[str, Any]) -> bool:
    return bool(message.get("role", "assistant") == "assistant")


def _with_opening_tags(messages: Sequence[Mapping[str, Any]], opening: Opening, finish: FinishReason) -> Text:
    """The messages, with a tag in each reply whose thinking was not split off. A call that was run is no draft."""
    tagged: list[Mapping[str, Any]] = []
    for position, message in enumerate(messages, 1):
        was_run = position < len(messages) and message.get("tool_calls")
        if _is_reply(message) and thinking_of(message) is None and not was_run:
            tagged.append({**message, "content": _with_opening_tag(text_of(message), opening, finish)})
        else:
            tagged.append(message)
    return tagged


def _with_opening_tag(text: str, opening: Opening, finish: FinishReason) -> str:
    """The text with an opening tag if it needs one. A closing tag that it has decides which tag that is."""
    marks = next((marks for marks in thinking.MARKS if marks.end in text), opening.marks)
    return Opening(marks, opening.is_stated).restored(text, finish)
