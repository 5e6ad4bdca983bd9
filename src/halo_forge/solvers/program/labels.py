"""Infers which requests of an agent program belong to its main conversation. No API says so.

A program also sends side requests: for a title, for a summary, or for a subagent. They are recognised by which of the
model's earlier replies they contain. `transcript` stores the label as `Step.aside`. It affects how a step is shown,
whether it is trained on, the engine's cache slot and the episode's ending, but never what the model gets.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from halo_forge.models.messages import Message
from halo_forge.models.wire.served.base import Incoming
from halo_forge.types.episode import SideStepKind, Step

# A summary is recognised by one of its last lines, because programs cut and reword its start.
_SUMMARY_LINES, _MIN_DISTINCTIVE_CHARACTERS = 20, 20


class MainConversation:
    """Follows the main conversation from its `first` request. `steps` is the episode's own, growing list."""

    def __init__(self, first: Incoming, task: str, steps: Sequence[Step]) -> None:
        self.first = first
        self._task = task.strip()
        self._steps = steps
        self._expected_steps: set[int] = set()  # steps whose replies the next main request should contain

    @property
    def has_tools(self) -> bool:
        return bool(self.first.tools)

    @property
    def last_step(self) -> Step | None:
        """The latest step of the main conversation."""
        return next((step for step in reversed(self._steps) if step.aside is None), None)

    @property
    def is_running_a_call(self) -> bool:
        """Whether a call of its latest step has no result yet."""
        return (last := self.last_step) is not None and any(call.output is None for call in last.calls)

    @property
    def needs_reply(self) -> bool:
        """Whether none of its commands is running, and the model has not ended it either."""
        last = self.last_step
        if last is None or not self.has_tools:
            return True
        if last.calls:
            return not self.is_running_a_call
        return last.is_cut or last.is_dropped  # any other reply without a call has ended the conversation

    def add_reply(self, number: int) -> None:
        """Note that the step with this number belongs to the main conversation, and has tool calls."""
        self._expected_steps.add(number)

    def add_request(self, contained_steps: Sequence[int]) -> None:
        """Note a main request. `contained_steps` has the numbers of the steps whose replies the request contains."""
        self._expected_steps = {number for number in contained_steps if self._steps[number].aside is None}

    def summaries_in(self, incoming: Incoming, contained_steps: Sequence[int]) -> list[int]:
        """The numbers of the summary steps: replies that a request quotes in place of compacted earlier turns."""
        has_all_earlier_turns = self._expected_steps <= set(contained_steps)
        if has_all_earlier_turns or not self._has_all_tools(incoming):
            return []
        request_text = text_of(incoming.messages, "user", "assistant")
        later_steps = range(max(self._expected_steps) + 1, len(self._steps))
        quoted_steps = [number for number in later_steps if _is_quoted(self._steps[number], request_text)]
        if self.has_tools:
            return quoted_steps
        # Without tools, every reply is quoted, and a program may just have dropped the oldest ones.
        return [number for number in quoted_steps if self._steps[number].aside is not None]

    def is_continued_by(self, incoming: Incoming, contained_steps: Sequence[int]) -> bool:
        """Whether a request without a summary continues the main conversation. See also `add_request`."""
        if bool(incoming.tools) != self.has_tools:
            return False
        if contained_steps:  # it belongs to the same conversation as the last reply that it contains
            return self._steps[contained_steps[-1]].aside is not SideStepKind.SIDE
        if self._is_subagent_task(incoming):
            return False
        # Does it open as the first request did? Without tools, a program may send each question on its own.
        roles = ("system", "user") if self.has_tools else ("system",)
        if text_of(incoming.messages, *roles).startswith(text_of(self.first.messages, *roles)):
            return True
        return self._has_all_tools(incoming) and self._restarts_conversation(incoming)

    def _has_all_tools(self, incoming: Incoming) -> bool:
        """Whether a request offers all tools of the first one. A subagent usually has fewer."""
        return {tool.name for tool in incoming.tools} >= {tool.name for tool in self.first.tools}

    def _restarts_conversation(self, incoming: Incoming) -> bool:
        """Whether a request with a new opening follows a truncated reply, or repeats the task while no call runs."""
        if (last := self.last_step) is not None and last.is_cut and not self._expected_steps:
            return True
        has_task = bool(self._task) and self._task in text_of(incoming.messages, "system", "user")
        return self.has_tools and has_task and not self.is_running_a_call

    def _is_subagent_task(self, incoming: Incoming) -> bool:
        """Whether this looks like a subagent's task: the last message quotes an argument of a call of the model."""
        last_message = incoming.messages[-1].content
        opening = text_of(self.first.messages, "system", "user")
        return any(text in last_message and text not in opening for text in self._texts_in_calls())

    def _texts_in_calls(self) -> Iterator[str]:
        calls = (call for number in self._expected_steps for call in self._steps[number].calls if not call.is_command)
        texts = (value.strip() for call in calls for value in call.tool_arguments.values() if isinstance(value, str))
        return (text for text in texts if len(text) >= _MIN_DISTINCTIVE_CHARACTERS and " " in text)


def text_of(messages: Sequence[Message], *roles: str) -> str:
    """The texts of the messages that have one of these roles."""
    return "\n\n".join(message.content for message in messages if message.role in roles)


def _is_quoted(step: Step, text: str) -> bool:
    reply = step.text.strip()
    if step.calls or not reply:
        return False
    lines = [line for line in map(str.strip, reply.splitlines()) if len(line) >= _MIN_DISTINCTIVE_CHARACTERS]
    return any(line in text for line in (reply, *lines[-_SUMMARY_LINES:]))
