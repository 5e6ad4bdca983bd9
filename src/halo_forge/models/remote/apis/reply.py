"""Turns a server's reply, streamed or whole, into its answers.

An event's API is recognised by its keys, because a gateway does not always reply in the API of the request.

A reply that does not hold the model's whole answer raises `AnswerFailed`, whatever its HTTP status. A model's reasoning
is kept apart from its answer, and counted in its tokens. If there is only reasoning, it becomes the text, after a
``<think>`` that is never closed, so that draft code in it is not judged as the answer. Content that only repeats cut
reasoning counts as none. An answer whose tokens reach the limit or the context is cut, whatever its finish reason.

Ollama aborts an answer that repeats one token. The text up to there is the model's whole answer.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import KW_ONLY, dataclass, field, replace

import msgspec

from halo_forge.answers.opened_thinking import repeats_thinking
from halo_forge.models.messages import ToolCall
from halo_forge.models.remote.apis.anthropic import MESSAGES, finish_message
from halo_forge.models.remote.apis.base import Api
from halo_forge.models.remote.apis.chat import CHAT
from halo_forge.models.remote.apis.completions import choice_index
from halo_forge.models.remote.apis.ollama import OLLAMA_CHAT
from halo_forge.models.remote.apis.partial_reply import REPETITION, PartialAnswer, PartialReply, thought_and_text
from halo_forge.models.remote.apis.plain_events import PlainEvent
from halo_forge.models.remote.apis.responses import RESPONSES
from halo_forge.models.remote.apis.token_counts import read_seconds, read_timings, read_usage
from halo_forge.models.remote.apis.tool_calls import BROKEN_CALLS, UNPARSED_CALL
from halo_forge.models.remote.failures import (
    AnswerFailed,
    BrokenStream,
    EmptyAnswer,
    one_line,
    reports_loop,
    reports_server_fault,
)
from halo_forge.models.remote.running import StreamReport
from halo_forge.models.remote.server_limits import SLACK_TOKENS
from halo_forge.models.remote.services import TIER_FIELD
from halo_forge.models.remote.tiers import Tier
from halo_forge.types import FinishReason, JSONObject
from halo_forge.types.thinking import THINK, has_unfinished_thinking, thinks
from halo_forge.types.usage import Usage

_READERS = (MESSAGES, CHAT, RESPONSES, OLLAMA_CHAT)  # each of the other APIs has the events of one of these
_TOOL_CALL_REASONS = ("tool_calls", "tool_use", "function_call", *BROKEN_CALLS)
# Servers invent their own finish reasons for failures, so any reason that is not listed here counts as a failure.
_FINISH_REASONS = {
    name: reason
    for reason, names in {
        FinishReason.STOP: "stop stop_sequence eos eos_token end end_turn end_of_turn normal complete completed",
        FinishReason.LENGTH: "length max_tokens max_output_tokens model_length model_context_window_exceeded",
        FinishReason.FILTERED: "content_filter content_filtered safety recitation refusal sensitive blocklist spii "
        "prohibited_content guardrail_intervened",
        FinishReason.UNKNOWN: " ".join((*_TOOL_CALL_REASONS, REPETITION)),
    }.items()
    for name in names.split()
}
_END_OF_CONTEXT = ("model_length", "model_context_window_exceeded")  # Mistral, Anthropic
_INTERRUPTED = re.compile("abort|cancel|timeout")  # finish reasons for which the request is not at fault
_MAX_NAME_CHARS = 200
_CONTEXT_SLACK_TOKENS = 1  # a server may keep the last place of its context free
_BYTES_PER_PAID_TOKEN = 3
_MAX_BYTES_PER_TOKEN = 4  # on average, in an answer with code


@dataclass(frozen=True, slots=True)
class Choice:
    """One of the answers in a server's reply. Unknown values are ``None``."""

    text: str
    finish: FinishReason
    usage: Usage = field(default_factory=Usage)
    token_ids: tuple[int, ...] | None = None
    reasoning: str | None = None
    model: str | None = None
    provider: str | None = None
    at_end_of_context: bool = False  # the server says that its context ended the answer
    tool_calls: tuple[ToolCall, ...] = ()
    broken_call: str | None = None
    broken_call_text: str | None = None
    echo: JSONObject | None = None
    is_estimated: bool = False  # whether `usage` is our estimate, because the server sent no counts
    was_closed: bool = False  # whether we ended the answer, by closing its stream
    is_capped: bool = False  # whether it was cut at a lower limit than the run's
    may_be_longer: bool = False  # whether our own choice of request caused that, and another one would get more
    may_continue: bool = False  # whether a quota caused that, which bounds one request and not the whole answer
    had_no_limit: bool = False  # whether the server's default may have caused that, as the request stated no limit
    error_if_cut: str | None = None  # if our guess of a quota caused that, the error for an answer that stays cut
    seconds: float | None = None  # by the server's own timing, or else from sending the request to the reply's end
    concurrency: int = 1  # how many requests were allowed to run

    @property
    def has_thought_apart(self) -> bool:
        """Whether the server has separated thinking from the text, or hidden it."""
        return bool(self.reasoning or self.usage.thinking)


class StartReader:
    """Reads a control request's reply only until the model starts to write."""

    is_done = False
    has_counts = False
    tier = Tier()
    _has_event = False

    @property
    def usage(self) -> Usage | None:
        return Usage(completion=1) if self.is_done or self._has_event else None

    def feed(self, event: JSONObject) -> None:
        self._has_event = True
        self.is_done = any(value for name, value in _api_of(event).delta_of(event).items() if name != "role")

    def feed_plain(self, event: PlainEvent) -> None:
        self.is_done = True

    def finish(self, *, streamed: bool) -> None:
        """Any event has shown that the server takes the request."""


@dataclass(slots=True)
class ReplyReader:
    """Parses the reply to a request for `count` answers of up to `max_tokens` tokens.

    It implements `halo_forge.models.remote.connecting.http.Reader`.
    """

    count: int
    max_tokens: int
    _: KW_ONLY
    is_chat: bool
    is_ollama: bool = False
    has_tools: bool = False
    context: int | None = None
    ends_here: Callable[[PartialAnswer], FinishReason | None] | None = None  # a reason closes the stream
    report: StreamReport | None = None
    check_model: Callable[[str], None] | None = None  # gets the reply's name of the model, before any of its text
    _checked_model: object = None
    _early_end: FinishReason | None = None
    _received: PartialReply = field(default_factory=PartialReply)
    _deltas: PartialAnswer = field(default_factory=PartialAnswer)  # the deltas so far, for `ends_here`
    _timings: object = None  # llama-server's counts so far

    @property
    def is_done(self) -> bool:
        return self._early_end is not None

    @property
    def tier(self) -> Tier:
        """The tier in which the service says that it has served the request."""
        return Tier.of({TIER_FIELD: self._received.tier}).or_else(Tier.of(self._received.usage))

    @property
    def has_counts(self) -> bool:
        """Whether `usage` is the server's own."""
        return read_usage(self._received.usage).completion is not None

    @property
    def usage(self) -> Usage | None:
        """The server's counts, or else an estimate of the text so far; ``None`` if it has not started."""
        usage, answers = read_usage(self._received.usage), self._received.answers.values()
        if usage.completion is not None:
            return usage
        if not answers and self._received.message is None:
            return None
        parts = [part for answer in answers or [self._deltas] for part in (*answer.reasoning, *answer.text) if part]
        return replace(usage, completion=max(len(parts), sum(map(len, parts)) // _BYTES_PER_PAID_TOKEN))

    def feed(self, event: JSONObject) -> None:
        api = _api_of(event)
        delta = api.delta_of(event)
        if delta and self.ends_here is not None:
            self._deltas.add(delta)
            self._timings = event.get("timings")
            self._early_end = self.ends_here(self._deltas)

        self._received.add_facts(api.facts_of(event))
        if reports_loop(event):  # Ollama has aborted an answer that repeats one token, in any of its APIs
            self._received.answers[0].reason = REPETITION
        else:
            api.read(self._received, event, self.max_tokens)
        self._check_model()

        if delta and self.report is not None:
            offset = choice_index(event) if self.count > 1 else 0
            if (answer := self._received.answers.get(offset)) and answer.text:
                self.report.add(offset, answer.reasoning[-1], answer.text[-1], answer.token_ids)
            else:  # an API whose events are read at the end
                self.report.add(offset, *thought_and_text(delta), None)

    def feed_plain(self, event: PlainEvent) -> None:
        if self.has_tools:  # the thinking goes back in the fields in which it came
            self.feed(msgspec.to_builtins(event) | {"choices": [msgspec.to_builtins(event.choices[0])]})
            return

        (choice,), received = event.choices, self._received
        delta, answer = choice.delta, received.answers[0]
        thought, text = delta.reasoning_content or delta.reasoning or "", delta.content or ""
        received.model, received.provider = event.model or received.model, event.provider or received.provider
        received.tier = event.service_tier or received.tier
        self._check_model()
        answer.add_text(thought, text)
        if choice.token_ids is not None:
            answer.add_token_ids(choice.token_ids)
        if self.report is not None:
            self.report.add(0, thought, text, answer.token_ids)
        if self.ends_here is not None:
            self._deltas.add_text(thought, text)
            self._timings = event.timings
            self._early_end = self.ends_here(self._deltas)

    def _check_model(self) -> None:
        model = (self._received.message or self._received).model
        if model != self._checked_model and self.check_model is not None:
            self._checked_model = model
            if name := _clean_name(model):
                self.check_model(name)

    def finish(self, *, streamed: bool) -> list[Choice]:
        """The answers in the order of their index, once the whole reply has been fed."""
        if self._early_end is not None:
            return [self._early_stop_choice(self._early_end)]
        if self._received.message is not None:
            finish_message(self._received, self._received.message)
        usage = read_usage(self._received.usage)
        answers = [answer for _, answer in sorted(self._received.answers.items())]
        if not answers and usage.completion:
            answers = [PartialAnswer() for _ in range(self.count)]  # Gemini sends no choices after only thinking
        if len(answers) < self.count:
            message = f"the reply has {len(answers)} of {self.count} answers" if answers else "the reply has no answer"
            raise AnswerFailed(message, may_be_refusal=not answers)
        if self.is_ollama and answers[0].reason is None and answers[0].ends_in_loop(streamed=streamed):
            answers[0].reason = REPETITION
        if streamed and not self._received.usage and any(answer.reason is None for answer in answers):
            raise BrokenStream("the stream ended before the answer did")
        return [self._build_choice(answer, usage) for answer in answers[: self.count]]

    def _early_stop_choice(self, reason: FinishReason) -> Choice:
        """The answer of a stream that was closed. Its tokens are estimated unless the server has counted them."""
        ids = self._received.answers[0].token_ids
        answer = replace(self._deltas, token_ids=ids, reason="stop")
        usage = read_usage(self._received.usage) if self._received.usage else read_timings(self._timings)
        is_estimated = usage.completion is None and ids is None
        if usage.completion is None:
            # Most servers send an event for each token, but hosted services put several tokens in one event.
            min_tokens = len("".join(answer.reasoning + answer.text).encode(errors="replace")) // _MAX_BYTES_PER_TOKEN
            event_count = len(answer.text)
            usage = replace(usage, completion=max(event_count, min_tokens) if ids is None else len(ids))
        return replace(self._build_choice(answer, usage), finish=reason, is_estimated=is_estimated, was_closed=True)

    def _build_choice(self, answer: PartialAnswer, usage: Usage) -> Choice:
        finish = _parse_finish_reason(answer.reason)
        token_ids = None if answer.token_ids is None else tuple(answer.token_ids)
        if self.count > 1:  # the usage is that of all answers together
            usage = replace(
                usage, completion=None if token_ids is None else len(token_ids), thinking=None, dollars=None
            )
        text, reasoning = "".join(answer.text), "".join(answer.reasoning)
        reasoning = reasoning if reasoning.strip() else ""  # templates write empty thinking if it is switched off
        if self._is_copy_of_cut_thinking(answer, finish, usage):
            text = ""

        calls, broken_call = answer.calls.finish()
        if not calls and not broken_call and _normalized_reason(answer.reason) in _TOOL_CALL_REASONS:
            broken_call = UNPARSED_CALL  # the finish reason announces a call, but none arrived
        if answer.reason is None and self.is_chat and not calls:
            finish = self._inferred_finish(text, usage.completion, has_thought=bool(reasoning or usage.thinking))
        if finish is not FinishReason.FILTERED and self._has_reached_limit(usage, text, has_calls=bool(calls)):
            finish = FinishReason.LENGTH  # gateways say "stop" for every answer, and vLLM "tool_calls" for half a call

        choice = Choice(
            text,
            finish,
            usage,
            token_ids,
            reasoning=reasoning if reasoning and not thinks(text) else None,
            model=_clean_name(self._received.model),
            provider=_clean_name(self._received.provider),
            at_end_of_context=answer.reason in _END_OF_CONTEXT,
            seconds=read_seconds(self._timings) if self.is_done else self._received.seconds,
        )
        if self.has_tools:
            echo = answer.other_echo or answer.chat_echo.finish(text, reasoning)
            call_text = broken_call and answer.calls.as_text()
            choice = replace(
                choice, tool_calls=calls, broken_call=broken_call, broken_call_text=call_text, echo=echo or None
            )
        if text.strip() or choice.tool_calls or choice.broken_call or finish is FinishReason.FILTERED:
            return choice
        return self._handle_empty_answer(choice, has_looped=answer.reason == REPETITION)

    def _is_copy_of_cut_thinking(self, answer: PartialAnswer, finish: FinishReason, usage: Usage) -> bool:
        """Whether the text only repeats thinking that has not ended. A gateway may send a whole answer twice too."""
        text = "".join(answer.text)
        if thinks(text):
            return False
        if self.is_done:  # we have closed the stream, possibly in the middle of the copy
            return answer.may_repeat_reasoning
        has_ended = finish.is_complete and not self._has_reached_limit(usage, "", has_calls=False)
        return not has_ended and repeats_thinking(text, "".join(answer.reasoning))

    def _has_reached_limit(self, usage: Usage, text: str, *, has_calls: bool) -> bool:
        """Whether the counts show that the token limit or the context has ended an answer."""
        tokens = usage.completion or 0
        if tokens > self.max_tokens + SLACK_TOKENS:  # the server got no limit, or does not apply it to the thinking
            return not has_calls and (text.count("```") % 2 == 1 or not text.strip() or has_unfinished_thinking(text))
        if tokens >= self.max_tokens:
            return True
        if not (tokens and usage.prompt and self.context):
            return False
        return abs(self.context - usage.prompt - tokens) <= _CONTEXT_SLACK_TOKENS

    def _handle_empty_answer(self, choice: Choice, *, has_looped: bool) -> Choice:
        """Complete a choice without text or tool call. Raises `EmptyAnswer` if the server seems to have lost them."""
        text, usage = choice.text, choice.usage
        hit_limit = choice.finish is FinishReason.LENGTH
        # A completion may end at once, or after a line break. A chat model always writes something.
        should_have_text = self.is_chat and not hit_limit
        has_no_normal_end = not text and (usage.completion == 0 or choice.finish is FinishReason.UNKNOWN)
        has_generated = choice.reasoning or usage.completion or has_looped
        if (should_have_text or has_no_normal_end) and not has_generated:
            raise EmptyAnswer("the answer is empty, and no token was generated", may_be_refusal=True)
        has_only_thought = choice.reasoning or usage.thinking or (hit_limit and self.is_chat and not text)
        if not has_only_thought:
            return choice
        thinking = THINK.opening + (choice.reasoning or "")  # the server may hide the reasoning
        return replace(choice, text=thinking, reasoning=None, usage=replace(usage, thinking=usage.completion))

    def _inferred_finish(self, text: str, n_tokens: int | None, *, has_thought: bool) -> FinishReason:
        """Infer the finish reason of a chat answer for which the server gave none.

        A token count does not prove that the answer is complete: gateways also count the tokens of an interrupted one.
        """
        if n_tokens is None:
            return FinishReason.UNKNOWN
        if n_tokens >= self.max_tokens:
            return FinishReason.LENGTH
        _, fence, rest = text.rpartition("```")
        has_open_code_block = fence and rest[:1].isalpha()  # the last fence is an opening one, such as ```python
        if has_open_code_block or not (text.strip() or has_thought):
            raise AnswerFailed("the answer breaks off, and has no finish reason")
        return FinishReason.UNKNOWN


def _api_of(event: JSONObject) -> Api:
    """An event without the keys of any API may still have OpenAI's counts."""
    return next((api for api in _READERS if api.has_sent(event)), CHAT)


def _parse_finish_reason(reason: str | None) -> FinishReason:
    """What a server's finish reason means. Raises `AnswerFailed` if the server has aborted the answer."""
    if reason is None:
        return FinishReason.UNKNOWN
    name = _normalized_reason(reason)
    if name not in _FINISH_REASONS:
        message = f"the server aborted the reply (finish reason {_clean_name(str(reason))})"
        raise AnswerFailed(message, may_be_refusal=not (reports_server_fault(name) or _INTERRUPTED.search(name)))
    return _FINISH_REASONS[name]


def _normalized_reason(reason: str | None) -> str:
    return str(reason).lower().partition(":")[0]  # Gemini has "content_filter: RECITATION"


def _clean_name(value: object) -> str | None:
    return (one_line(value[:_MAX_NAME_CHARS]) or None) if isinstance(value, str) else None
