"""Builds an episode's steps from the requests of an agent program and the model's replies. Not thread-safe.

The controller calls `Transcript.read` with each request, and `Transcript.add` with its reply. A step stores the request
exactly as the model got it. Two fields are derived for human readers: `Step.aside` marks a request that is outside the
main conversation, and `Step.told` has the text that the program has added since the last request.
"""

from __future__ import annotations

import itertools
import json
import re
from collections.abc import Iterator
from dataclasses import asdict, dataclass, replace

from halo_forge._util.readers.json_size import BYTES_PER_VALUE, count_values, exceeds_depth
from halo_forge.models.messages import Message, Reply, Tool, ToolCall, encodable
from halo_forge.models.wire.served.base import Incoming
from halo_forge.solvers.episodes.call_syntax import CALL_IN_THINKING, has_call_in_thinking
from halo_forge.solvers.episodes.recording import call_error, plain_step, rejected_calls_of
from halo_forge.solvers.program.definition import ProgramSettings
from halo_forge.solvers.program.labels import MainConversation, text_of
from halo_forge.solvers.program.signed_thinking import EchoStore
from halo_forge.solvers.program.turns import TurnRules
from halo_forge.solvers.stored_requests import RequestWriter, SentRequest, new_texts
from halo_forge.types import FinishReason
from halo_forge.types.episode import AgentFormat, Call, Episode, SideStepKind, Step, StoredRequest

_MAX_CHARACTERS = 1_000_000  # limit for a text from the program that is stored for human readers
_REPEAT_PREVIEW_CHARACTERS = 200  # how much `Step.told` shows of a message that the model has seen before
_MAX_ARGUMENT_DEPTH = 32  # the program must be able to send the call back in its next request
_USABLE_ID = re.compile(r"[\w.:-]{1,64}")
_MAX_STOPS, _MAX_STOP_CHARACTERS = 4, 100
_NO_REQUEST = Incoming(messages=())  # stands for the first request until that has come
_INSERTED_REPLY_NOTE = "[the program has written this as a reply of the model]"
_CHANGED_RESULT_NOTE = "[the program has changed or added the result of a call]"


@dataclass(frozen=True, slots=True)
class ProgramTurn:
    """A request that waits for its reply.

    Attributes:
        sent, stop: the messages and tools, and the stop sequences, that the model gets.
        digest: a hash of the request, for restoring signed thinking; see `EchoStore.restored`.
        is_opening: whether it has started the main conversation.
        is_expected: whether the main conversation is due for a reply. Other requests may come from a model's command.
        earlier_steps: how many steps the episode had when the request came.
    """

    sent: SentRequest
    stop: tuple[str, ...]
    digest: bytes
    is_main: bool
    is_opening: bool
    is_expected: bool
    earlier_steps: int


class Transcript:
    """The steps of one episode, in the order of the replies."""

    def __init__(self, settings: ProgramSettings, rules: TurnRules, task: str) -> None:
        self.steps: list[Step] = []
        self.stored_bytes = 0  # about how much memory the stored requests take
        self.main = MainConversation(_NO_REQUEST, task, self.steps)
        self._settings = settings
        self._rules = rules
        self._task = task
        self._writer = RequestWriter()
        self._echoes = EchoStore(self.steps)
        self._call_steps: dict[str, int] = {}  # the number of a step, by the id of each of its calls
        self._first_changed = 0  # the lowest step number changed since `take_changes`

    def episode(self) -> Episode:
        tools = [tool.as_dict() for tool in self.main.first.tools]
        return Episode(AgentFormat.TOOLS, self._system, self._task, tuple(self.steps), tools=tools)

    def take_changes(self) -> range:
        """The numbers of the steps from the first one that has changed since the last call."""
        changed = range(self._first_changed, len(self.steps))
        self._first_changed = len(self.steps)
        return changed

    def read(self, incoming: Incoming) -> ProgramTurn:
        """Record the tool results in a request, find its conversation, and prepare it for the model."""
        for message in incoming.messages:
            if message.tool_call_id in self._call_steps:
                self._add_result(self._call_steps[message.tool_call_id], message)
        is_first_with_tools = bool(incoming.tools) and not self.main.has_tools  # it restarts the main conversation
        is_opening = self.main.first is _NO_REQUEST or is_first_with_tools
        if is_opening:
            self._start(incoming)
        is_main = is_opening or self._continues_main(incoming)
        is_expected = is_main and self.main.needs_reply
        messages, digest = self._echoes.restored(self._rules.applied_to(incoming.messages), incoming.tools)
        # Stop sequences belong to a program's format, and could cut a tool call.
        stops = () if incoming.tools else incoming.stop[:_MAX_STOPS]
        stop = tuple(text for text in stops if 0 < len(text) <= _MAX_STOP_CHARACTERS)
        sent = SentRequest(messages, incoming.tools)
        return ProgramTurn(sent, stop, digest, is_main, is_opening, is_expected, len(self.steps))

    def add(self, turn: ProgramTurn, reply: Reply, seconds: float) -> Step:
        """Record the reply to a request. Returns its step, whose calls have ids that are unique in the episode."""
        number = len(self.steps)
        is_main = turn.is_main and bool(turn.sent.tools) == self.main.has_tools  # the main one may have restarted since
        request = self._store_request(turn, reply.seed)
        is_first_main_step = is_main and turn.is_opening and self.main.last_step is None
        told = self._added_text(turn.sent, request, is_opening=is_first_main_step)
        aside = None if is_main else SideStepKind.SIDE
        step = replace(plain_step(reply), duration_s=round(seconds, 3), aside=aside, told=told, request=request)
        if reply.finish_reason in (FinishReason.LENGTH, FinishReason.LOOP, FinishReason.FILTERED):
            step = replace(step, echo=None)  # pass on no calls: a parser may have completed a truncated one
        elif (error := _tool_call_error(reply, step, turn.sent.tools)) is not None:
            step = replace(
                step, format_error=error, rejected_calls=rejected_calls_of(reply), is_dropped=True, echo=None
            )
        else:
            step = replace(step, calls=tuple(self._register_call(call, number) for call in reply.tool_calls))
        if step.calls and is_main:
            self.main.add_reply(number)
        self.steps.append(step)
        self._echoes.add(number, turn.digest)
        return step

    @property
    def _system(self) -> str:
        return text_of(self.main.first.messages, "system")[:_MAX_CHARACTERS]

    def _start(self, incoming: Incoming) -> None:
        """Start the main conversation. Earlier requests had no tools, such as one that asks for a title."""
        for number, step in enumerate(self.steps):
            told = step.told
            if number == 0:  # add what `_added_text` has left out, since `Episode` will have the new opening instead
                told = "\n\n".join(filter(None, (self._system, step.told or self._task)))
            self._replace_step(number, replace(step, aside=SideStepKind.SIDE, told=told))
        self.main = MainConversation(incoming, self._task, self.steps)

    def _continues_main(self, incoming: Incoming) -> bool:
        """Whether a request continues the main conversation. Steps that it quotes as summaries are marked as such."""
        contained_steps = [numbers[-1] for numbers in map(self._echoes.steps_repeated_by, incoming.messages) if numbers]
        summaries = self.main.summaries_in(incoming, contained_steps)
        for number in summaries:
            self._replace_step(number, replace(self.steps[number], aside=SideStepKind.SUMMARY))
        is_main = bool(summaries) or self.main.is_continued_by(incoming, contained_steps)
        if is_main:
            self.main.add_request(contained_steps)
        return is_main

    def _store_request(self, turn: ProgramTurn, seed: int | None) -> StoredRequest:
        request = replace(self._writer.add(turn.sent), stop=turn.stop, seed=seed)
        text = json.dumps(asdict(request)).encode()
        self.stored_bytes += len(text) + BYTES_PER_VALUE * count_values(text, len(text))
        return request

    def _added_text(self, sent: SentRequest, request: StoredRequest, *, is_opening: bool) -> str | None:
        """The text that the program has added, without the first system message and the task, which `Episode` has."""
        if is_opening:
            new = {at: message.content for at, message in enumerate(sent.messages) if message.role != "system"}
        else:
            new = new_texts(request)
        added_text = "\n\n".join(filter(None, self._texts_from_program(sent.messages, new)))
        if is_opening and added_text.strip() == self._task.strip():
            return None
        return added_text[:_MAX_CHARACTERS] or None

    def _texts_from_program(self, messages: tuple[Message, ...], new_by_position: dict[int, str]) -> Iterator[str]:
        """What is new in the messages, and what is repeated after the model's last reply."""
        replies = {position for position, message in enumerate(messages) if self._is_own_reply(message)}
        last_reply = max(replies, default=len(messages))
        for position, message in enumerate(messages):
            if position in replies:
                continue
            if position not in new_by_position:  # an earlier request had this message too
                if position > last_reply and message.role == "user":
                    is_long = len(message.content) > _REPEAT_PREVIEW_CHARACTERS
                    yield message.content[:_REPEAT_PREVIEW_CHARACTERS] + ("[…]" if is_long else "")
            elif message.role == "assistant":
                calls = (f"{call.name} {call.encoded_arguments}" for call in message.tool_calls)
                yield "\n".join(filter(None, (_INSERTED_REPLY_NOTE, new_by_position[position], *calls, "[end of it]")))
            elif message.role != "tool":  # a new user or system message
                yield new_by_position[position]
            elif (output := self._output_of(message)) is not None and message.content.startswith(output):
                yield message.content.removeprefix(output).strip()  # a user message that `TurnRules` merged into it
            else:
                yield f"{_CHANGED_RESULT_NOTE}\n{new_by_position[position]}"

    def _is_own_reply(self, message: Message) -> bool:
        numbers = self._echoes.steps_repeated_by(message)
        return bool(numbers) and message.content.strip() == self.steps[numbers[-1]].text.strip()

    def _output_of(self, result: Message) -> str | None:
        number = self._call_steps.get(result.tool_call_id or "")
        calls = () if number is None else self.steps[number].calls
        return next((call.output for call in calls if call.id == result.tool_call_id), None)

    def _register_call(self, call: ToolCall, number: int) -> Call:
        is_usable = _USABLE_ID.fullmatch(call.id) and call.id not in self._call_steps
        own_ids = map("h{:08}".format, itertools.count(len(self._call_steps)))  # Mistral wants nine letters or digits
        call_id = call.id if is_usable else next(own_id for own_id in own_ids if own_id not in self._call_steps)
        self._call_steps[call_id] = number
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
            self._replace_step(number, replace(step, calls=calls))

    def _replace_step(self, number: int, step: Step) -> None:
        self.steps[number] = step
        self._first_changed = min(self._first_changed, number)


def _tool_call_error(reply: Reply, step: Step, tools: tuple[Tool, ...]) -> str | None:
    if any(exceeds_depth(dict(call.arguments), _MAX_ARGUMENT_DEPTH) for call in reply.tool_calls):
        return f"The arguments of a tool call are nested more than {_MAX_ARGUMENT_DEPTH} levels deep."
    if not reply.tool_calls and has_call_in_thinking(step.reasoning, tools):
        return CALL_IN_THINKING
    return call_error(reply)
