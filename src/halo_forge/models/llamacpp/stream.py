"""Assemble the samples of one request from the chunks that llama.cpp streams."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Any

from halo_forge.errors import EngineError
from halo_forge.models.base import SamplingSettings
from halo_forge.models.decoding.answer_watch import Ending, EndRule
from halo_forge.models.messages import Prompt, Reply, Request
from halo_forge.models.prompts import prompting, token_healing
from halo_forge.models.remote.apis.token_counts import read_timings
from halo_forge.models.remote.apis.tool_calls import UNPARSED_CALL, CallReader
from halo_forge.models.remote.failures import reports_broken_call, reports_server_fault
from halo_forge.models.wire.chat import REASONING_CONTENT, EchoReader
from halo_forge.types import FinishReason, PromptStyle, thinking
from halo_forge.types.running import RunningAnswer
from halo_forge.types.usage import Usage

_CONTEXT_OVERFLOW_ERROR = "exceed_context_size_error"
_SHARED_CACHE_FULL = "context size has been exceeded"  # llama.cpp then aborts all requests


@dataclass(slots=True)
class Stream:
    """Collects the streamed chunks of one request, and delivers each sample when it is finished.

    Attributes:
        opening_tag: the thinking tag with which the chat template ended the prompt, if any. Each text starts with it.
        stops: stop sequences that llama.cpp was not given.
        settings: those of the prompt.
        may_grow: whether the engine can enlarge its cache. If a shared one is full, the answer is delivered as cut.
        unhealed: the prompt before `token_healing`, whose held-back end is taken off the answers.
        missing: number of samples that are not delivered yet.
    """

    request: Request
    style: PromptStyle
    deliver: Callable[[Reply], None]
    opening_tag: str = ""
    stops: tuple[str, ...] = ()
    settings: SamplingSettings = field(default_factory=SamplingSettings)
    may_grow: bool = False
    unhealed: Prompt | None = None
    missing: int = field(init=False)
    _rule: EndRule = field(init=False)
    _pieces: list[list[str]] = field(init=False)
    _running: list[RunningAnswer] = field(init=False)
    _last_end: tuple[int, FinishReason] = (0, FinishReason.UNKNOWN)  # (index, reason); its usage comes next
    _calls: CallReader = field(default_factory=CallReader)  # a request with tools is for one sample
    _echo: EchoReader = field(default_factory=EchoReader)
    _timings: dict[str, Any] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.missing = self.request.count
        self._rule = EndRule(self.settings, self.style)
        self._pieces = [[] for _ in range(self.request.count)]
        if (written := self.request.prompt.written) is not None:
            self._pieces[0].append(written.text)
            self._rule.watch.add(written.text)

        prompt = self.request.prompt
        held_back = token_healing.removed_whitespace(self.unhealed or prompt, prompt)
        self._running = [
            RunningAnswer(prompt.running, prompt.answer_so_far(at), held_back) for at in self.request.indices
        ]

    def receive(self, chunk: dict[str, Any]) -> None:
        if not self.missing:
            return
        if "error" in chunk:
            self._finish_failed(chunk["error"])
            return
        self._timings = chunk.get("timings") or self._timings
        for choice in chunk.get("choices", ()):
            self._calls.add(choice.get("delta") or {})
            self._echo.add(choice.get("delta") or {})
            offset = choice["index"]
            pieces = self._pieces[offset]
            text = choice["delta"].get("content") if "delta" in choice else choice.get("text")
            if text:
                has_opening = pieces or ("delta" in choice and thinking.thinks(text))  # some chat parsers add the tag
                pieces.append(text if has_opening else self.opening_tag + text)
            thought = (choice.get("delta") or {}).get(REASONING_CONTENT)
            if self.ends_early and (text or thought) and (end := self._early_end(thought)) is not None:
                counts = read_timings(self._timings)
                self._finish(offset, end.reason, Usage(counts.prompt, counts.completion), end.text)
                return
            if text or thought:
                running = self._running[offset]
                running.counted_tokens = self._timings.get("predicted_n") if self.request.count == 1 else None
                running.add(pieces[-1] if text else "", thought or "")
            if reason := choice.get("finish_reason"):
                self._last_end = offset, FinishReason.LENGTH if reason == "length" else FinishReason.STOP
        if usage := chunk.get("usage"):
            offset, finish = self._last_end
            cached = None if self.request.prompt.lane is None else self._timings.get("cache_n")
            self._finish(offset, finish, Usage(usage["prompt_tokens"], usage["completion_tokens"], cached=cached))

    def _finish_failed(self, error: dict[str, Any]) -> None:
        """Turn an error that the model or the prompt caused into replies. Raises `EngineError` for any other error."""
        prompt, message = self.request.prompt, str(error.get("message", error))
        if error.get("type") == _CONTEXT_OVERFLOW_ERROR:
            for offset in range(self.request.count):
                self._finish(offset, FinishReason.CONTEXT, Usage(error.get("n_prompt_tokens"), completion=0))
        elif self.may_grow and _SHARED_CACHE_FULL in message.lower():
            counts = read_timings(self._timings)
            self._finish(0, FinishReason.LENGTH, Usage(counts.prompt, counts.completion or 0))
        elif prompt.tools and reports_broken_call(message):
            self._finish_unparsed()
        elif self.request.count == 1 and _is_caused_by_model_text(message, prompt):
            self.missing = 0
            self.deliver(self.request.refused(message)[0])
        else:
            raise EngineError(f"llama.cpp refused problem '{prompt.id}': {message}")

    @property
    def is_thinking(self) -> bool:
        """Whether the answer has not finished its thinking. It is only known if the stream `ends_early`."""
        return self._rule.watch.is_thinking

    @property
    def ends_early(self) -> bool:
        """Whether the answer may end before llama.cpp ends it, so that the request has to be aborted.

        Such a request must be for one sample, and must set ``timings_per_token``.
        """
        has_own_end = self.request.prompt.early_end(self.style) is not None
        return bool(self.stops) or has_own_end or self.settings.ends_loops or self.may_grow

    def _early_end(self, thought: str | None) -> Ending | None:
        """How the answer ends with its latest piece, or with the piece `thought`; ``None`` if it continues."""
        self._rule.watch.add(thought or self._pieces[0][-1])
        tokens = self.request.prompt.written_tokens + self._timings.get("predicted_n", 0)
        ends_anyway = tokens >= self.settings.max_total_tokens  # llama.cpp then sends the text that it has held back
        return self._rule.ending(
            self._end_of_code, tokens=None if ends_anyway else tokens, may_be_thinking=bool(thought)
        )

    def _end_of_code(self) -> Ending | None:
        """The answer's end, if its last piece completed a stop sequence or its program."""
        (pieces,) = self._pieces
        if self.stops and (cut := self._text_before_stop(pieces)) is not None:
            return Ending(FinishReason.STOP, cut)
        end = self.request.prompt.early_end(self.style)
        if end is not None and prompting.may_end_code(pieces) and (cut := end.cut("".join(pieces))) is not None:
            return Ending(end.finish_reason, cut)
        return None

    def _text_before_stop(self, pieces: list[str]) -> str | None:
        """The text before a stop sequence, if the last piece completed one."""
        tail = "".join(pieces[-max(map(len, self.stops)) :])  # joining everything each time would get slower and slower
        if not any(stop in tail for stop in self.stops):
            return None
        return prompting.truncate_at_stop("".join(pieces), self.stops)

    def _finish_unparsed(self) -> None:
        """Deliver a reply whose tool call llama.cpp could not parse. Only the latest timings have its token counts."""
        request, counts = self.request, read_timings(self._timings)
        reply = Reply(request.prompt.id, request.first_index, "".join(self._pieces[0]), **counts.fields())
        self.missing = 0
        self.deliver(replace(reply, broken_call=UNPARSED_CALL, broken_call_text=self._calls.as_text()))

    def _finish(self, offset: int, reason: FinishReason, usage: Usage, cut: str | None = None) -> None:
        prompt, index = self.request.prompt, self.request.first_index + offset
        pieces = self._pieces[offset]
        calls, broken_call = self._calls.finish()
        echo = self._echo.finish(text="", thinking="")
        reasoning = echo.get(REASONING_CONTENT) or None  # with tools, llama.cpp takes it out of the text
        if prompt.written is not None:
            usage = _whole_usage(prompt.written, pieces, usage)
            reason = FinishReason.LENGTH if reason is FinishReason.CONTEXT else reason
        elif reasoning is None:
            usage = replace(usage, thinking=prompting.think_tokens(pieces, usage.completion or 0))
        self.missing -= 1
        reply = Reply(
            prompt.id,
            index,
            "".join(pieces) if cut is None else cut,
            self.style,
            reason,
            seed=prompt.seed_of(index),
            reasoning=reasoning,
            tool_calls=calls,
            broken_call=broken_call,
            broken_call_text=broken_call and self._calls.as_text(),
            echo=echo or None,
            **usage.fields(),
        )

        reply = prompting.with_full_context(reply, min(self._rule.limit, self.settings.max_total_tokens))
        self.deliver(token_healing.restore_reply(reply, self.unhealed or prompt, prompt))


def _whole_usage(written: Reply, pieces: list[str], rest: Usage) -> Usage:
    """The counts of a continued answer, whose first piece is the text of `written`."""
    earlier_tokens, thought, new_tokens = written.n_tokens or 0, written.think_tokens, rest.completion or 0
    if thinking.has_unfinished_thinking(written.text):
        thinking_pieces = prompting.think_tokens(pieces, new_tokens + 1)
        thought = None if thinking_pieces is None else earlier_tokens + thinking_pieces - 1
    return Usage(prompting.tokens_before(written, rest.prompt), earlier_tokens + new_tokens, thought)


def _is_caused_by_model_text(message: str, prompt: Prompt) -> bool:
    """Whether the model's own output caused an error: either this reply, or an earlier one in the conversation."""
    return reports_broken_call(message) or (prompt.has_replies and not reports_server_fault(message))
