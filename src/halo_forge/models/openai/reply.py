"""Read a server's reply, streamed or whole: chat completions, completions, Responses, Messages, and Ollama's own.

A reply that does not hold the model's whole answer raises `AnswerFailed`, whatever its HTTP status. A model's reasoning
is kept apart from its answer, and counted in its tokens. If there is nothing but reasoning, the text is the reasoning
after an opening tag that is never closed, so that a draft in it is not judged as the answer.

Ollama aborts an answer that repeats one token. The text up to there is the model's whole answer.
"""

from __future__ import annotations

import re
from collections import defaultdict
from dataclasses import dataclass, field, replace
from typing import Any

from halo_forge.models.messages import ToolCall
from halo_forge.models.openai.failures import (
    AnswerFailed,
    EmptyAnswer,
    count_in,
    one_line,
    reports_loop,
    reports_server_fault,
)
from halo_forge.models.openai.tool_calls import UNPARSED_CALL, CallReader
from halo_forge.models.wire import anthropic, responses
from halo_forge.models.wire.chat import EchoReader
from halo_forge.thinking import THINK, thinks
from halo_forge.types import FinishReason, JSONObject
from halo_forge.usage import Usage

# The finish reasons which say that the model tried to call a tool.
_BROKEN_CALLS = ("malformed_function_call", "function_call_filter", "unexpected_tool_call", "schema_enforcement_failed")
_OF_CALLS = ("tool_calls", "tool_use", "function_call", *_BROKEN_CALLS)
# Servers invent their own finish reasons for failures, so any reason that is not listed here counts as a failure.
_FINISH_REASONS = {
    word: reason
    for reason, names in {
        FinishReason.STOP: "stop stop_sequence eos eos_token end end_turn end_of_turn normal complete completed",
        FinishReason.LENGTH: "length max_tokens max_output_tokens model_length model_context_window_exceeded",
        FinishReason.FILTERED: "content_filter content_filtered safety recitation refusal sensitive blocklist spii "
        "prohibited_content guardrail_intervened",
        FinishReason.UNKNOWN: " ".join((*_OF_CALLS, "repetition")),
    }.items()
    for word in names.split()
}
_END_OF_CONTEXT = ("model_length", "model_context_window_exceeded")  # Mistral, Anthropic
_NATIVE_FAILURE = re.compile("error|abort|cancel|timeout|insufficient", re.IGNORECASE)
_INTERRUPTED = re.compile("abort|cancel|timeout")  # by the server, for reasons of its own
# A server may have the same reasoning in several of these.
_REASONING_FIELDS = (
    "reasoning_content",
    "reasoning",
    "reasoning_text",
    "thinking",
    "reasoning_details",
    "thinking_blocks",
)
_THINKING_PARTS = ("thinking", "reasoning")
_LONGEST_NAME = 200
_LOOPED = "repetition"  # the finish reason of an answer that was aborted because it repeats one token
_LOOP_TOKENS = 30  # equal tokens in a row, after which older versions of Ollama end a reply without an error
_LOOP_AT_START = re.compile(rf"\s{{{_LOOP_TOKENS}}}|\s*(\S{{1,40}}?)(?:\s*\1){{{_LOOP_TOKENS - 1}}}")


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
    echo: JSONObject | None = None


@dataclass(slots=True)
class _Pieces:
    """The parts of one answer that have been received so far."""

    text: list[str] = field(default_factory=list)
    reasoning: list[str] = field(default_factory=list)
    token_ids: list[int] | None = None
    reason: str | None = None
    calls: CallReader = field(default_factory=CallReader)
    chat_echo: EchoReader = field(default_factory=EchoReader)
    other_echo: JSONObject | None = None  # of an API that has a form of its own

    def add(self, message: dict[str, Any]) -> None:
        thoughts, text = _split_content(message.get("content") or message.get("text") or message.get("refusal"))
        for name in _REASONING_FIELDS:
            if not thoughts and name in message:
                thoughts = "".join(_split_content(message[name]))
        self.calls.add(message)
        self.chat_echo.add(message)
        self.text.append(text)
        self.reasoning.append(thoughts)

    def ends_in_loop(self, *, streamed: bool) -> bool:
        """Whether the last tokens are all equal, apart from white space. A stream has one token in each event."""
        tokens = [thoughts + text for thoughts, text in zip(self.reasoning, self.text, strict=True) if thoughts or text]
        if not streamed:
            return _LOOP_AT_START.match("".join(tokens)[::-1]) is not None
        return len(tokens) >= _LOOP_TOKENS and len({token.strip() for token in tokens[-_LOOP_TOKENS:]}) == 1


class ReplyReader:
    """Parses the reply to a request for `count` answers of up to `max_tokens` tokens.

    It implements `halo_forge.models.openai.http.Reader`.
    """

    def __init__(
        self, count: int, max_tokens: int, *, is_chat: bool, is_ollama: bool = False, has_tools: bool = False
    ) -> None:
        self._has_tools = has_tools
        self._count = count
        self._max_tokens = max_tokens
        self._is_chat = is_chat
        self._is_ollama = is_ollama
        self._choices: dict[int, _Pieces] = defaultdict(_Pieces)
        self._usage: dict[str, Any] = {}
        self._model: object = None
        self._provider: object = None
        self._message: anthropic.MessageReader | None = None
        self._items: list[JSONObject] = []  # of the Responses API, as they were streamed

    def feed(self, event: JSONObject) -> None:
        """Parse one JSON object from the server: the next event of a streamed reply, or a whole unstreamed reply."""
        if event.get("type") in anthropic.EVENTS and "choices" not in event:
            self._message = self._message or anthropic.MessageReader()
            self._message.add(event)
            return
        if event.get("type") == "response.output_item.done":
            self._items.append(_object(event.get("item")))
        if event.get("type") in ("response.completed", "response.incomplete", "response.failed"):
            event = _object(event.get("response"))  # it repeats all that came before
        self._model = event.get("model") or self._model
        self._provider = event.get("provider") or self._provider
        self._usage = _object(event.get("usage")) or self._usage
        if reports_loop(event):
            self._choices[0].reason = _LOOPED
        elif isinstance(choices := event.get("choices"), list):
            for position, choice in enumerate(choices):
                if isinstance(choice, dict):
                    self._add_choice(position, choice)
        elif "output" in event:
            self._add_response(event)
        elif "done" in event:
            self._add_ollama(event)

    def finish(self, *, streamed: bool) -> list[Choice]:
        """The answers in the order of their index, once the whole reply has been fed."""
        if self._message is not None:
            self._add_message(self._message)
        choices = [pieces for _, pieces in sorted(self._choices.items())]
        if not choices and _tokens(self._usage)[1]:
            choices = [_Pieces() for _ in range(self._count)]  # Gemini, if the model only thought
        if len(choices) < self._count:
            why = f"the reply has {len(choices)} of {self._count} answers" if choices else "the reply has no answer"
            raise AnswerFailed(why, may_be_refusal=not choices)
        if self._is_ollama and choices[0].reason is None and choices[0].ends_in_loop(streamed=streamed):
            choices[0].reason = _LOOPED
        if streamed and not self._usage and any(pieces.reason is None for pieces in choices):
            raise AnswerFailed("the stream ended before the answer did")
        return [self._choice(pieces) for pieces in choices[: self._count]]

    def _add_choice(self, position: int, choice: dict[str, Any]) -> None:
        index = count_in(choice, "index")
        pieces = self._choices[position if index is None else index]
        pieces.add(_object(choice.get("delta") or choice.get("message") or choice))
        if isinstance(ids := choice.get("token_ids"), list) and all(type(one) is int for one in ids):
            pieces.token_ids = [] if pieces.token_ids is None else pieces.token_ids
            pieces.token_ids += ids
        if reason := choice.get("finish_reason"):
            pieces.reason = str(reason)
            native = str(choice.get("native_finish_reason"))  # OpenRouter maps some of a provider's failures to "stop"
            if _NATIVE_FAILURE.search(native) or native.lower() in _BROKEN_CALLS:
                pieces.reason = native

    def _add_response(self, response: JSONObject) -> None:
        pieces = self._choices[0]
        listed = response["output"] if isinstance(response["output"], list) else ()
        items = [_object(item) for item in listed] or self._items  # some gateways do not repeat them at the end
        pieces.other_echo = responses.echo_of(items)
        for item in items:
            if item.get("type") == "reasoning":
                pieces.add({"reasoning": item.get("content") or item.get("summary")})
            else:
                pieces.add(item)
        pieces.reason = _object(response.get("incomplete_details")).get("reason") or response.get("status")
        if pieces.reason == "completed" and (_tokens(self._usage)[1] or 0) >= self._max_tokens:
            pieces.reason = "max_output_tokens"  # llama-server and Ollama call every response complete

    def _add_message(self, message: anthropic.MessageReader) -> None:
        pieces = self._choices[0]
        pieces.reason = pieces.reason or message.stop_reason
        if pieces.reason is None:
            raise AnswerFailed("the stream ended before the answer did")
        pieces.add(message.message())
        pieces.other_echo = message.echo()
        self._model = message.model
        self._usage = message.usage()

    def _add_ollama(self, event: JSONObject) -> None:
        pieces = self._choices[0]
        pieces.add(_object(event.get("message")) or {"text": event.get("response"), "thinking": event.get("thinking")})
        pieces.reason = event.get("done_reason") or ("stop" if event["done"] else None)
        if event["done"]:
            counts = {"prompt_tokens": event.get("prompt_eval_count"), "completion_tokens": event.get("eval_count")}
            self._usage = counts

    def _choice(self, pieces: _Pieces) -> Choice:
        finish = FinishReason.UNKNOWN
        word = str(pieces.reason).lower().partition(":")[0]  # Gemini has "content_filter: RECITATION"
        if pieces.reason is not None:
            if word not in _FINISH_REASONS:
                why = f"the server aborted the reply (finish reason {_name(str(pieces.reason))})"
                raise AnswerFailed(why, may_be_refusal=not (reports_server_fault(word) or _INTERRUPTED.search(word)))
            finish = _FINISH_REASONS[word]
        prompt_tokens, n_tokens, think_tokens = _tokens(self._usage)
        ids = None if pieces.token_ids is None else tuple(pieces.token_ids)
        if self._count > 1:  # the usage is that of all choices together
            n_tokens = None if ids is None else len(ids)
            think_tokens = None
        text, reasoning = "".join(pieces.text), "".join(pieces.reasoning)
        reasoning = reasoning if reasoning.strip() else ""  # templates write empty thinking if it is switched off
        calls, broken_call = pieces.calls.finish()
        if not pieces.calls and word in _OF_CALLS:
            broken_call = UNPARSED_CALL
        echo = pieces.other_echo or pieces.chat_echo.finish(text, reasoning)
        has_call = bool(calls or broken_call)
        if pieces.reason is None and self._is_chat and not calls:
            finish = self._unstated_finish(text, n_tokens, has_thought=bool(reasoning or think_tokens))
        if not text.strip() and finish is not FinishReason.FILTERED and not (has_call and self._has_tools):
            # A completion may end at once, or after a line break. A chat model always writes something.
            is_lost = self._is_chat and finish is not FinishReason.LENGTH
            is_lost = is_lost or (not text and (n_tokens == 0 or finish is FinishReason.UNKNOWN))
            if is_lost and not (reasoning or n_tokens or pieces.reason == _LOOPED):
                raise EmptyAnswer("the answer is empty, and no token was generated", may_be_refusal=True)
            if reasoning or think_tokens or (finish is FinishReason.LENGTH and self._is_chat and not text):
                text = f"{THINK.start}\n{reasoning}"  # the model only thought, and the server may hide the thinking
                reasoning, think_tokens = "", n_tokens
        kept = reasoning if reasoning and not thinks(text) else None
        model, provider = _name(self._model), _name(self._provider)
        is_full = pieces.reason in _END_OF_CONTEXT
        usage = Usage(prompt_tokens, n_tokens, think_tokens, _cached_tokens(self._usage), _written_tokens(self._usage))
        choice = Choice(text, finish, usage, ids, kept, model, provider, is_full)
        if not self._has_tools:
            return choice
        return replace(choice, tool_calls=calls, broken_call=broken_call, echo=echo or None)

    def _unstated_finish(self, text: str, n_tokens: int | None, *, has_thought: bool) -> FinishReason:
        """Infer the finish reason of a chat answer for which the server gave none.

        A token count does not prove that the answer is complete: gateways also count the tokens of an interrupted one.
        """
        if n_tokens is None:
            return FinishReason.UNKNOWN
        if n_tokens >= self._max_tokens:
            return FinishReason.LENGTH
        _, fence, rest = text.rpartition("```")
        if (fence and rest[:1].isalpha()) or not (text.strip() or has_thought):
            raise AnswerFailed("the answer breaks off, and has no finish reason")
        return FinishReason.UNKNOWN


def _tokens(usage: dict[str, Any]) -> tuple[int | None, int | None, int | None]:
    """The token counts in a reply's ``usage``: (prompt, generated including reasoning, reasoning alone)."""
    prompt = count_in(usage, "prompt_tokens", "input_tokens")
    generated = count_in(usage, "completion_tokens", "output_tokens")
    total = count_in(usage, "total_tokens")
    reasoning = count_in(
        usage.get("completion_tokens_details") or usage.get("output_tokens_details"), "reasoning_tokens"
    )
    reasoning = count_in(usage, "reasoning_tokens") if reasoning is None else reasoning
    if total is not None and prompt is not None:
        uncounted = total - prompt - (generated or 0)
        cached = sum(count_in(usage, f"cache_{use}_input_tokens") or 0 for use in ("read", "creation"))
        if uncounted > 0 and uncounted == cached:
            return prompt + uncounted, generated, reasoning  # Anthropic's way to count a cached prompt
        if uncounted > 0:  # Gemini and xAI count reasoning only in the total
            return prompt, total - prompt, reasoning if reasoning or generated is None else uncounted
    if generated is not None and reasoning is not None and reasoning > generated:
        generated += reasoning
    return prompt, generated, reasoning


def _cached_tokens(usage: dict[str, Any]) -> int | None:
    """The prompt tokens that came from a cache, as OpenAI, DeepSeek or Anthropic report them."""
    cached = count_in(usage.get("prompt_tokens_details") or usage.get("input_tokens_details"), "cached_tokens")
    return count_in(usage, "prompt_cache_hit_tokens", "cache_read_input_tokens") if cached is None else cached


def _written_tokens(usage: dict[str, Any]) -> int | None:
    """The prompt tokens that were written to a cache, as OpenRouter or Anthropic report them; ``None`` for none."""
    details = usage.get("prompt_tokens_details") or usage.get("input_tokens_details")
    return count_in(details, "cache_write_tokens") or count_in(usage, "cache_creation_input_tokens") or None


def _split_content(content: object) -> tuple[str, str]:
    """Split a message's content into (thinking, answer). Mistral and multimodal servers send a list of parts."""
    if isinstance(content, str):
        return "", content
    thoughts, text = "", ""
    for part in content if isinstance(content, list) else ():
        fields = part if isinstance(part, dict) else {"text": part}
        inner = next((fields[key] for key in ("text", "thinking", "summary", "refusal") if key in fields), None)
        part_text = "".join(_split_content(inner))
        if fields.get("type") in _THINKING_PARTS:
            thoughts += part_text
        else:
            text += part_text
    return thoughts, text


def _object(value: object) -> dict[str, Any]:
    return value if isinstance(value, dict) else {}


def _name(value: object) -> str | None:
    return (one_line(value[:_LONGEST_NAME]) or None) if isinstance(value, str) else None
