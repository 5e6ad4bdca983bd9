"""Builds an episode's steps from the requests of a program and the model's replies. It is for one thread at a time.

No API says which conversation a request belongs to. It is inferred from the model's earlier replies in the request, and
it affects only how steps are marked, the cache slot and the ending. The model always gets what the program has sent.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace

from halo_forge.episode import AgentFormat, Call, Episode, SideStepKind, Step
from halo_forge.models.messages import Message, Reply, Tool, ToolCall, encodable
from halo_forge.models.wire.served.base import Incoming
from halo_forge.solvers.episodes.recording import plain_step
from halo_forge.solvers.program.definition import ProgramSettings
from halo_forge.types import FinishReason

_MAX_CHARACTERS = 1_000_000  # of a stored text that comes from the program
_USABLE_ID = re.compile(r"[\w.:-]{1,64}")
# A summary is recognised by one of its last lines, because programs cut and reword its start.
_SUMMARY_LINES, _TELLING_CHARACTERS = 20, 20


@dataclass(frozen=True, slots=True)
class Turn:
    """A request that waits for its reply.

    Attributes:
        messages: what the model gets.
        told: see `Step.told`.
        earlier_steps: how many steps the episode had when the request came.
    """

    messages: tuple[Message, ...]
    tools: tuple[Tool, ...]
    is_main: bool
    told: str | None
    earlier_steps: int


class Transcript:
    """The steps of one episode, in the order of the replies."""

    def __init__(self, settings: ProgramSettings) -> None:
        self.steps: list[Step] = []
        self._settings = settings
        self._first: Incoming | None = None  # the main conversation's first request
        self._history: set[int] = set()  # the replies that its next request should have
        self._seen: set[str] = set()  # the texts that the model has been told in it
        self._by_call: dict[str, int] = {}
        self._by_text: dict[str, int] = {}
        self._first_changed = 0

    @property
    def last_main_step(self) -> Step | None:
        """The latest step of the main conversation."""
        return next((step for step in reversed(self.steps) if step.aside is None), None)

    @property
    def has_tools(self) -> bool:
        """Whether the main conversation offers tools."""
        return self._first is not None and bool(self._first.tools)

    def episode(self) -> Episode:
        """The episode so far."""
        first = self._first or Incoming(())
        return Episode(
            AgentFormat.TOOLS,
            _text_of(first.messages, "system"),
            _text_of(first.messages, "user"),
            tuple(self.steps),
            tools=[tool.as_dict() for tool in first.tools],
        )

    def take_changes(self) -> range:
        """The numbers of the steps from the first one that has changed since the last call."""
        changed = range(self._first_changed, len(self.steps))
        self._first_changed = len(self.steps)
        return changed

    def read(self, incoming: Incoming) -> Turn:
        """Record the results of calls that a request has, and find its conversation."""
        for message in incoming.messages:
            if message.tool_call_id in self._by_call:
                self._add_result(self._by_call[message.tool_call_id], message)
        numbers = [self._number_of(message) for message in incoming.messages]
        known = [number for number in numbers if number is not None]
        messages = tuple(map(self._with_echo, incoming.messages, numbers))

        if self._first is None or (incoming.tools and not self._first.tools):
            self._start(incoming)
            return Turn(messages, incoming.tools, True, None, len(self.steps))
        was_cut = not self._history <= set(known)
        is_main = (was_cut and self._mark_summaries(incoming)) or self._continues(incoming, known)
        told = _latest(incoming.messages) if known and not (is_main and was_cut) else incoming.messages
        if is_main:
            self._history = {number for number in known if self.steps[number].aside is None}
            if not known or was_cut:
                told = [message for message in told if message.content not in self._seen]
            self._seen.update(message.content for message in told)
        return Turn(messages, incoming.tools, is_main, _text_of(told, "system", "user") or None, len(self.steps))

    def add(self, turn: Turn, reply: Reply, seconds: float) -> Step:
        """Record the reply to a request. Returns its step, whose calls have ids that are unique in the episode."""
        number = len(self.steps)
        is_main = turn.is_main and bool(turn.tools) == self.has_tools  # the main conversation may have started since
        step = replace(plain_step(reply), duration_s=round(seconds, 3), told=turn.told)
        if not is_main:
            told = _text_of(turn.messages, "system", "user") if turn.is_main else turn.told
            step = replace(step, aside=SideStepKind.SIDE, told=told)
        if reply.finish_reason in (FinishReason.LENGTH, FinishReason.FILTERED):
            step = replace(step, echo=None)  # a parser may have completed a call that was cut, so none is passed on
        elif reply.broken_call is not None:
            step = replace(step, format_error=reply.broken_call, is_dropped=True, echo=None)
        else:
            step = replace(step, calls=tuple(self._call(call, number) for call in reply.tool_calls))
        if not step.calls:
            self._by_text[step.text.strip()] = number
        elif is_main:
            self._history.add(number)
        self.steps.append(step)
        return step

    def _start(self, incoming: Incoming) -> None:
        """Start the main conversation. Earlier requests had no tools, such as one that asks for a title."""
        for number, step in enumerate(self.steps):
            opening = None if self._first is None or number else _text_of(self._first.messages, "system", "user")
            self._change(number, replace(step, aside=SideStepKind.SIDE, told=step.told or opening))
        self._first = incoming
        self._history = set()
        self._seen = {message.content for message in incoming.messages}

    def _continues(self, incoming: Incoming, known: Sequence[int]) -> bool:
        """Whether a request that has the replies with the numbers `known` belongs to the main conversation."""
        assert self._first is not None
        if bool(incoming.tools) != self.has_tools:
            return False
        if known:
            return self.steps[known[-1]].aside is not SideStepKind.SIDE
        # Without tools, a program may send each question on its own.
        roles = ("system", "user") if self.has_tools else ("system",)
        return _text_of(incoming.messages, *roles).startswith(_text_of(self._first.messages, *roles))

    def _mark_summaries(self, incoming: Incoming) -> bool:
        """Mark the latest replies that a request has in place of the earlier turns. True if there are any."""
        assert self._first is not None
        if not {tool.name for tool in incoming.tools} >= {tool.name for tool in self._first.tools}:
            return False  # a subagent has fewer tools
        told = _text_of(incoming.messages, "user", "assistant")
        later = range(max(self._history) + 1, len(self.steps))
        summaries = [number for number in later if _is_quoted(self.steps[number], told)]
        if not self.has_tools:  # every reply is quoted, and a program may just have dropped the oldest ones
            summaries = [number for number in summaries if self.steps[number].aside is not None]
        for number in summaries:
            self._change(number, replace(self.steps[number], aside=SideStepKind.SUMMARY))
        return bool(summaries)

    def _number_of(self, message: Message) -> int | None:
        """The step whose reply a message is."""
        if message.role != "assistant":
            return None
        if message.tool_calls:
            return self._by_call.get(message.tool_calls[0].id)
        return self._by_text.get(message.content.strip())

    def _with_echo(self, message: Message, number: int | None) -> Message:
        """A reply with what the model's server wants back, of which the program has seen only the plain thinking."""
        if number is None:
            return message
        step = self.steps[number]
        echoes = {call.id: call.echo for call in step.calls}
        calls = tuple(replace(call, echo=echoes.get(call.id)) for call in message.tool_calls)
        is_plain = all(isinstance(value, str) for value in (step.echo or {}).values())
        has_dropped_thinking = bool(step.reasoning) and message.echo is None
        return replace(message, tool_calls=calls, echo=None if is_plain and has_dropped_thinking else step.echo)

    def _call(self, call: ToolCall, number: int) -> Call:
        is_usable = _USABLE_ID.fullmatch(call.id) and call.id not in self._by_call
        call_id = call.id if is_usable else f"h{len(self._by_call):08}"  # Mistral insists on nine letters or digits
        self._by_call[call_id] = number
        name, arguments = encodable([call.name, dict(call.arguments)])
        command = arguments.get(self._settings.shell_argument) if name == self._settings.shell_tool else None
        command = command if isinstance(command, str) else ""
        return Call(call_id, command, echo=encodable(call.echo), tool=name, arguments=arguments)

    def _add_result(self, number: int, result: Message) -> None:
        """Keep the first result of a call. Programs may shorten it in later requests."""
        step = self.steps[number]
        calls = tuple(
            replace(call, output=result.content[:_MAX_CHARACTERS])
            if call.id == result.tool_call_id and call.output is None
            else call
            for call in step.calls
        )
        if calls != step.calls:
            self._change(number, replace(step, calls=calls))

    def _change(self, number: int, step: Step) -> None:
        self.steps[number] = step
        self._first_changed = min(self._first_changed, number)


def _text_of(messages: Sequence[Message], *roles: str) -> str:
    return "\n\n".join(message.content for message in messages if message.role in roles)[:_MAX_CHARACTERS]


def _latest(messages: Sequence[Message]) -> Sequence[Message]:
    """The messages after the model's last one."""
    last = max(at for at, message in enumerate(messages) if message.role == "assistant")
    return messages[last + 1 :]


def _is_quoted(step: Step, text: str) -> bool:
    said = step.text.strip()
    if step.calls or not said:
        return False
    lines = [line for line in map(str.strip, said.splitlines()) if len(line) >= _TELLING_CHARACTERS]
    return any(line in text for line in (said, *lines[-_SUMMARY_LINES:]))
