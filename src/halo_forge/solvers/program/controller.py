"""Gets the model's replies for one episode of an agent program, applies the limits, and decides how the episode ends.

Our API server (`Bridge`) calls `EpisodeController.answer` for each request. The ending is inferred from the requests,
or failing that from the exit status: some programs exit with 0 after an error, and others with 1 after their last
reply. The *main conversation* is the work on the task, as opposed to side requests such as for a title or a summary.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from http import HTTPStatus

from halo_forge._util.processes.clock import RunningClock
from halo_forge.errors import Cancelled, JudgeError
from halo_forge.models.messages import Message, Prompt, Reply, ToolCall
from halo_forge.models.wire.served.base import ContextFull, Incoming
from halo_forge.models.wire.served.reading import MAX_UNKNOWN, RequestError, Unknown
from halo_forge.solvers.episodes.recording import has_filled_context
from halo_forge.solvers.program.bridge import CHARACTERS_PER_TOKEN, Response
from halo_forge.solvers.program.definition import ProgramSettings
from halo_forge.solvers.program.transcript import ProgramTurn, Transcript
from halo_forge.solvers.program.turns import TurnRules
from halo_forge.types import Execution, FinishReason, SamplingOverrides
from halo_forge.types.episode import Ending, Step

_MAX_BROKEN_CALLS = 3  # consecutive malformed tool calls that end the episode
MAX_STORED_BYTES = 64 * 1024 * 1024  # total for an episode's requests; each distinct message counts once
_POLL_S = 0.25  # how often `is_over` is called
_SIGNAL_BASE = 128  # a shell's exit status is higher if a signal has ended its command
_HEALTH_CHECK = Prompt("", (Message("user", "Reply with OK."),), sampling=SamplingOverrides(max_tokens=16))

type AskModel = Callable[[Prompt, int, bool], Reply]
"""Gets the reply to a prompt, given the request's index, and whether it belongs to the main conversation."""


@dataclass(frozen=True, slots=True)
class EpisodeRules:
    """What all episodes of a run share.

    Attributes:
        max_requests: the most requests that an episode may send to the model.
        context: the model's context length in tokens, if it is known.
    """

    settings: ProgramSettings
    max_requests: int
    context: int | None
    turns: TurnRules = field(default_factory=TurnRules)


class EpisodeController:
    """The state of one episode.

    Args:
        task: the task description that the program is given.
        on_change: is called whenever the transcript has changed, by one thread at a time.
        stop: is set when the run stops.

    Attributes:
        refusal: the server's message, if it has refused the main conversation.
        unknown: request fields that could not be passed to the model, except those in the program's `ignore` list.
        faults: why requests were refused.
    """

    def __init__(
        self,
        rules: EpisodeRules,
        ask: AskModel,
        task: str = "",
        on_change: Callable[[Transcript], None] = lambda transcript: None,
        stop: threading.Event | None = None,
    ) -> None:
        self.transcript = Transcript(rules.settings, rules.turns, task)
        self.refusal: str | None = None
        self.unknown: list[Unknown] = []
        self.faults: list[str] = []
        self._rules = rules
        self._ask = ask
        self._on_change = on_change
        self._stop = stop
        self._lock = threading.Lock()
        self._request_count = 0
        self._open_turns: list[ProgramTurn] = []
        self._clock = RunningClock(_POLL_S)
        self._silent_since: float | None = None  # a reading of `_clock`; None restarts the timer
        self._is_context_full = False
        self._outcome: Ending | BaseException | None = None

    def answer(self, incoming: Incoming) -> Response:
        """The response to a request. Never raises: `ending` re-raises any error in the episode's own thread."""
        try:
            return self._answer(incoming)
        except BaseException as error:
            self.end(error)
            return None

    def note_fault(self, fault: RequestError) -> None:
        """Remember that a request was refused. A full context is normal, and is not remembered."""
        with self._lock:
            if not isinstance(fault, ContextFull) and str(fault) not in self.faults and len(self.faults) < MAX_UNKNOWN:
                self.faults.append(str(fault))

    @property
    def warnings(self) -> tuple[str, ...]:
        """A message for each unknown field and each refused request, for `Episode.warnings`."""
        with self._lock:
            unknown = (f"the bridge does not know {part}, so the model did not get it" for part in self.unknown)
            return (*unknown, *(f"the bridge refused a request: {fault}" for fault in self.faults))

    def end(self, how: Ending | BaseException) -> None:
        """End the episode, unless it has ended already."""
        with self._lock:
            self._outcome = self._outcome or how

    def is_over(self) -> bool:
        """Whether to stop the program. Time while the model works or we are suspended does not count as silence."""
        with self._lock:
            if self._stop is not None and self._stop.is_set():
                self._outcome = self._outcome or Cancelled("stopped")
            now = self._clock.read()
            if self._silent_since is None:
                self._silent_since = now
            if not self._open_turns and now - self._silent_since > self._rules.settings.max_silence_s:
                self._outcome = self._outcome or self._inferred_ending() or Ending.HUNG
            return self._outcome is not None

    def ending(self, result: Execution) -> Ending:
        """How the episode has ended, now that its program is gone. Later replies are no longer recorded.

        Raises `JudgeError` if the episode gets no verdict, because the model's server has failed or was too slow.
        """
        with self._lock:
            self._outcome = self._outcome or self._ending_at_exit(result)
            if isinstance(self._outcome, BaseException):
                raise self._outcome
            return self._outcome

    def _answer(self, incoming: Incoming) -> Response:
        with self._lock:
            if self._outcome is not None:
                return None
            if self.transcript.stored_bytes > MAX_STORED_BYTES:
                message = f"the requests of an episode may have {MAX_STORED_BYTES // 1024**2} MB of distinct messages"
                return RequestError(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, message)
            unknown = (part for part in incoming.unknown if part.name not in self._rules.settings.ignore)
            self.unknown = list(dict.fromkeys([*self.unknown, *unknown]))[:MAX_UNKNOWN]
            turn = self.transcript.read(incoming)
            self._on_change(self.transcript)
            self._open_turns.append(turn)
        try:
            return self._reply_without_broken_call(turn, incoming)
        finally:
            with self._lock:
                self._open_turns = [other for other in self._open_turns if other is not turn]
                self._silent_since = None

    def _reply_without_broken_call(self, turn: ProgramTurn, incoming: Incoming) -> Response:
        """Ask again after a malformed tool call. No API can deliver one, and with a real server programs retry too."""
        for _ in range(_MAX_BROKEN_CALLS):
            if (number := self._admit(turn)) is None:
                return None
            started = time.monotonic()
            reply = self._reply(turn, number)
            if reply.error is not None:
                return RequestError(
                    HTTPStatus.BAD_REQUEST, "the model's server fails on this request, and answers others"
                )
            with self._lock:
                if self._outcome is not None:
                    return None
                if reply.refusal is not None or reply.finish_reason is FinishReason.CONTEXT:
                    return self._handle_rejection(turn, incoming, reply)
                step = self.transcript.add(turn, reply, time.monotonic() - started)
                self._on_change(self.transcript)
                if step.aside is None:  # only the main conversation can end the episode in these ways
                    self._is_context_full = has_filled_context(step, self._rules.context)
                    if reply.finish_reason is FinishReason.FILTERED:
                        self._outcome = Ending.FILTERED
                        return None
            if step.format_error is None:
                return _reply_for_program(step, reply, incoming)
        self.end(Ending.FORMAT_ERRORS)
        return None

    def _admit(self, turn: ProgramTurn) -> int | None:
        """Count a request to the model, and return its index; ``None`` if the episode is over or at its limit."""
        with self._lock:
            if self._request_count >= self._rules.max_requests:
                inferred = None if turn.is_main else self._inferred_ending()  # a program may ask for a title at its end
                self._outcome = self._outcome or inferred or Ending.STEP_LIMIT
            if self._outcome is not None:
                return None
            self._request_count += 1
            return self._request_count - 1

    def _reply(self, turn: ProgramTurn, number: int) -> Reply:
        """The model's reply. Raises `JudgeError` for an error, unless an unexpected request has caused it."""
        prompt = Prompt("", turn.sent.messages, tools=turn.sent.tools, chat_stop=turn.stop, in_conversation=True)
        reply = self._ask(prompt, number, turn.is_main)
        if reply.error is None:
            return reply
        # An unexpected request may come from a command of the model, which could break the server on purpose to avoid
        # a bad verdict. So such a failure counts as the server's only if a health check fails too.
        if turn.is_expected or self._ask(_HEALTH_CHECK, number, False).error is not None:
            raise JudgeError(reply.error)
        return self._ask(prompt, number, turn.is_main)

    def _handle_rejection(self, turn: ProgramTurn, incoming: Incoming, reply: Reply) -> RequestError | None:
        if reply.refusal is None:  # the prompt is too long
            self._is_context_full = True
            # The program is told both numbers. They may be estimates, but the tokens have to exceed the context.
            tokens = reply.prompt_tokens or incoming.size // CHARACTERS_PER_TOKEN
            context = self._rules.context or tokens - 1
            return ContextFull(max(tokens, context + 1), context)
        if not turn.is_main:
            # The server's own message is not passed on, because it may quote an API key.
            return RequestError(HTTPStatus.BAD_REQUEST, "the model's server refuses this request")
        self.refusal = reply.refusal
        self._outcome = Ending.REFUSED
        return None

    def _inferred_ending(self) -> Ending | None:
        """The ending that the requests so far imply, if no further one comes."""
        last = self.transcript.main.last_step
        if self._is_context_full:
            return Ending.CONTEXT_FULL
        # The last reply may or may not have submitted the work if it has a call, or if the program uses no tools.
        if last is None or last.calls or not self.transcript.main.has_tools:
            return None
        return Ending.TOKEN_LIMIT if last.is_cut else Ending.FINISHED

    def _ending_at_exit(self, result: Execution) -> Ending | JudgeError:
        if result.killed_by is not None or result.signal is not None:
            return Ending.CRASHED
        has_exited_by_itself = (result.exit_code or 0) <= _SIGNAL_BASE
        if has_exited_by_itself and any(self._was_given_up(turn, result) for turn in self._open_turns):
            return JudgeError("the agent program gave up while the model worked on a reply; raise its timeout")
        has_succeeded = result.exit_code == 0 and self._request_count > 0
        return self._inferred_ending() or (Ending.FINISHED if has_succeeded else Ending.CRASHED)

    def _was_given_up(self, turn: ProgramTurn, result: Execution) -> bool:
        """Whether the program needed the reply to a request that was open at its exit."""
        is_still_main = bool(turn.sent.tools) == self.transcript.main.has_tools  # until a request with tools takes over
        if not (turn.is_expected and is_still_main):
            return False
        # A program may ask several times at once, and need only the first replies.
        has_other_reply = any(step.aside is None for step in self.transcript.steps[turn.earlier_steps :])
        return not (result.exit_code == 0 and has_other_reply)


def _reply_for_program(step: Step, reply: Reply, incoming: Incoming) -> Reply:
    """A reply as the program gets it. Missing token counts are estimated, as programs use them to compact."""
    calls = tuple(ToolCall(call.id, call.tool_name, call.tool_arguments) for call in step.calls)
    reply_characters = len(step.text) + len(step.reasoning or "") + sum(len(call.encoded_arguments) for call in calls)
    return replace(
        reply,
        text=step.text,
        reasoning=step.reasoning,
        tool_calls=calls,
        prompt_tokens=reply.prompt_tokens or incoming.size // CHARACTERS_PER_TOKEN,
        n_tokens=reply.n_tokens or reply_characters // CHARACTERS_PER_TOKEN,
    )
