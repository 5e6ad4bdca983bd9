"""Brings a program's conversation into a form that the model's server accepts. No text is dropped.

Most servers refuse empty messages and tool calls without a result, so those are always repaired. The repairs of
`TurnRules` are made only for a server that needed them in a test before the run.
"""

from __future__ import annotations

import itertools
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from halo_forge.models.messages import Message
from halo_forge.models.wire.served.base import join_messages
from halo_forge.solvers.conversation import NO_ANSWER

_NO_TEXT, _NO_RESULT = "(no text)", "(no result)"


@dataclass(frozen=True, slots=True)
class TurnRules:
    """What a server or its chat template demands.

    Attributes:
        alternates: the user starts, and no two messages of the user, or of the model, follow each other.
        no_user_after_result: only the model's reply, or another result, follows the result of a call.
    """

    alternates: bool = False
    no_user_after_result: bool = False

    def applied_to(self, messages: Sequence[Message]) -> tuple[Message, ...]:
        """The conversation as the model gets it."""
        turns: Iterable[Message] = _with_results_after_calls(_without_empty_turns(messages))
        if self.no_user_after_result:
            turns = _merge_user_messages_into_results(turns)
        return tuple(_alternating(turns) if self.alternates else turns)


def _without_empty_turns(messages: Sequence[Message]) -> Iterator[Message]:
    """Fill empty messages with a placeholder. An empty last assistant message only asks for a reply, so drop it."""
    for position, message in enumerate(messages, start=1):
        if message.content.strip() or message.tool_calls or message.role in ("tool", "system"):
            yield message
        elif message.role == "user":
            yield Message("user", _NO_TEXT)
        elif position < len(messages) or len(messages) == 1:
            yield Message("assistant", NO_ANSWER)


def _with_results_after_calls(messages: Iterable[Message]) -> Iterator[Message]:
    """Put one result right after each call. Other messages (notes) follow, including results that have no call."""
    unanswered_calls = Counter[str | None]()
    notes: list[Message] = []
    for message in itertools.chain(messages, [None]):  # None flushes the last turn
        if message is None or message.role == "assistant":
            yield from (Message("tool", _NO_RESULT, tool_call_id=call_id) for call_id in unanswered_calls.elements())
            yield from notes
            if message is not None:
                yield message
                unanswered_calls, notes = Counter(call.id for call in message.tool_calls), []
        elif message.role != "tool":
            notes.append(message)
        elif unanswered_calls[message.tool_call_id]:
            unanswered_calls[message.tool_call_id] -= 1
            yield message
        else:
            notes.append(Message("user", f"The result of an earlier call:\n{message.content}"))


def _merge_user_messages_into_results(messages: Iterable[Message]) -> Iterator[Message]:
    groups: list[list[Message]] = []
    for message in messages:
        if message.role == "user" and groups and groups[-1][0].role == "tool":
            groups[-1].append(message)
        else:
            groups.append([message])
    return map(join_messages, groups)


def _alternating(messages: Iterable[Message]) -> Iterator[Message]:
    has_question = False
    for role, same_role_messages in itertools.groupby(messages, lambda message: message.role):
        group = list(same_role_messages)
        if role == "assistant" and not has_question:
            yield Message("user", _NO_TEXT)
        has_question = role != "system"
        if role == "tool":
            yield from group
        else:  # only the last of several replies can have calls, because results follow them
            yield replace(group[-1], content=join_messages(group).content)
