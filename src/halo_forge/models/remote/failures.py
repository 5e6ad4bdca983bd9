"""Classify a server's errors as rejections, temporary errors or failures of the model. Nothing is retried here.

Limits: there is no common form for errors, so most kinds are told apart by the words in the server's message. An
unknown message is left to `halo_forge.models.remote.refusals`, which tests the server instead.
"""

from __future__ import annotations

import email.utils
import re
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import KW_ONLY, dataclass, field
from http import HTTPStatus
from typing import Any

from halo_forge.errors import EngineError, GenerationStopped, ModelError
from halo_forge.models.messages import as_object, as_objects
from halo_forge.types import JSONObject
from halo_forge.types.running import AnswerSoFar

_MAX_MESSAGE_CHARS = 300  # a server's message is truncated to this length
_MAX_PAGE_BYTES = 10_000  # how much of a non-JSON reply, such as an HTML error page, is read
_HTML_TAGS = re.compile(r"<(style|script)\b.*?</\1>|<[^>]*>", re.DOTALL | re.IGNORECASE)
_RETRIED_STATUSES = frozenset({408, 409, 425, 429})  # HTTP statuses that are retried, besides 5xx
_TIER_IS_FULL = 498  # at Groq
_TIMEOUT_STATUSES = (408, 504, 524)
_NO_QUOTA_CODE = "insufficient_quota"
_NO_CREDIT = re.compile(  # often an HTTP 429, but waiting does not resolve it
    r"insufficient_quota|billing_hard_limit|credit balance is too low|insufficient (balance|credits)"
    r"|budget.(has been )?exceeded|exceeded.?budget"  # LiteLLM
)
_ABOVE_RATE_LIMIT = "Request too large for"  # another one: OpenAI counts the token limit against the tokens per minute
_RATE_LIMIT_CODES = ("rate_limit_exceeded", "rate_limit_error", "too_many_requests")  # in a reply with HTTP status 200
_REPETITION_ERROR = "token repeat limit reached"  # Ollama
_CONTEXT_ERROR = re.compile(
    r"context_length_exceeded|exceed_context_size|context (length|size|window)|prompt is too long|reduce the length"
    r"|max_model_len|maximum model length|kv cache is full|space in the kv cache"
    r"|input token count .{0,20}exceeds|`inputs` must have less than|input is too long|range of input length"
    r"|prompt too long|prompt exceeds max|exceeded model token limit|exceeds? context limit|request_too_large"
    r"|maximum (allowed )?(input|prompt) (length|tokens)|exceeds the maximum allowed length"
    r"|prompt token count .{0,20}exceeds|input tokens exceed"
)
# Signs that a context error is about this request's own length: it mentions the prompt, or a number of tokens.
_MENTIONS_LENGTH = re.compile(r"prompt|input|messages|context_length_exceeded|request_too_large|\d\d")
_CONTEXT_LENGTH = re.compile(r"(?:max_model_len=(?:max_total_tokens=)?|maximum context length is )(\d+)")
_MODERATION_ERROR = re.compile(
    r"invalid_prompt|flagged|moderation|content.policy|usage polic|data_?inspection|content exists risk"
)
# A model's tool call that the server could not parse.
_BROKEN_CALL = re.compile(
    r"failed to parse (tool call|input at pos)|does not match the expected \S+ format|error parsing tool call"
    r"|invalid diff: now finding less tool calls|tool_use_failed|failed to call a function"
    r"|tool call validation failed|output_parse_failed"  # Groq
    r"|xml syntax error|expected element type|failed to parse (xml|json|arguments|function call):"  # Ollama
    r"|(invalid|incomplete \w+) tool call:|mismatched arg_key|tool '[^']*' not found|empty function name"
    r"|harmonyerror|tokens remaining in message header|while expecting start token"  # gpt-oss in vLLM and SGLang
)
_SERVER_FAULT = re.compile(
    r"while running the model|unexpectedly stopped|has terminated|crashed|segmentation fault|out.?of.?memory"  # a crash
    r"|cuda error|engine.?(dead|core)|compute error"
    r"|unavailable|bad gateway|gateway time|timed out|no healthy upstream"  # down
    r"|connection (refused|reset|closed|error)|network.error|shutting down|loading model"
    r"|overloaded|\bbusy\b|at capacity|over capacity|rate.?limit|too many requests|throttl"  # overloaded
    r"|resource.?exhausted|insufficient.system"
    r"|\bcredits?\b|quota|\bbalance\b|billing"  # out of credit
)
_QUOTED_INPUT = re.compile(r"""input_value=|["']input["']:|\braw=""")  # starts a copy of the request in an error
_STARTS_QUOTATION = re.compile(r"""(?=: | ['"`])""")  # the position before a colon or an opening quotation mark
_ESCAPED_SPACE = re.compile(r"\\++[nrt]")  # \n in JSON, or \\n in the arguments of a tool call, which are encoded twice
# HTTP statuses that say by themselves that the request is not at fault: the key, the account, time, or load.
_SERVER_FAULT_STATUSES = frozenset({401, 402, 408, 429, 504, 524, 529})
_ONLY_RESPONSES = re.compile(r"v1/responses|responses api|not a chat model|operation (does not work|is unsupported)")


@dataclass(frozen=True, slots=True)
class Response:
    """An HTTP response, with the text of its `request`. That of a stream has no `text`."""

    status: int
    reason: str
    headers: Mapping[str, str]
    request: str
    text: str = ""

    @property
    def is_success(self) -> bool:
        return 200 <= self.status < 300


class RequestRejected(Exception):
    """The server rejected the request, so sending it again unchanged usually does not help.

    Attributes:
        status: the HTTP status.
        code: the server's error code, or its error type; may be empty.
        param: the field of the request that is at fault, if the server names it.
        prompt_tokens: length of a prompt that is too long, if the server reports it.
        context: length of the model's context, if the server reports it.
        is_paid: whether the model may have written tokens before it.
        has_broken_off: whether `may_be_billed` holds, which only the sender can tell.
        unfinished: the answers that the stream had started, which the sender adds too.
    """

    def __init__(self, status: int, message: str, details: JSONObject, request: str) -> None:
        """`request` is the text that was sent. Quotes from it are ignored when the error is classified."""
        super().__init__(message)
        self.status = status
        self.message = message
        # llama.cpp repeats the HTTP status in "code", and names the error in "type"
        self.code: str = next((details[key] for key in ("code", "type") if isinstance(details.get(key), str)), "")
        self.has_no_quota = _NO_QUOTA_CODE in (details.get("code"), details.get("type"))
        self.is_paid = self.has_broken_off = False
        self.unfinished: Sequence[AnswerSoFar] = ()
        self.param = details.get("param")
        self.prompt_tokens = count_in(details, "n_prompt_tokens")
        self._unquoted_message = _without_quotations(message, request)
        length_match = _CONTEXT_LENGTH.search(self._unquoted_message)
        self.context = int(length_match[1]) if length_match else count_in(details, "n_ctx")
        # The code and the server's own words, without the "HTTP 400: " with which `failure` starts the message.
        self._searched_text = f"{self.code} {self._unquoted_message.partition(': ')[2]}".lower()

    def mentions(self, field: str) -> bool:
        """Whether the server's error mentions this field of the request."""
        return self.param == field or re.search(rf"\b{re.escape(field)}\b", self._unquoted_message) is not None

    @property
    def lacks_chat_template(self) -> bool:
        """Whether the server refuses a chat because its model is a base model."""
        return self.status in (400, 422) and "chat template" in self.message.lower()

    @property
    def is_about_context(self) -> bool:
        """Whether the server's context was too small, either for this request or for all concurrent ones together."""
        return self.status in (400, 413, 422, 500, 502) and _CONTEXT_ERROR.search(self._searched_text) is not None

    @property
    def is_shared_context_full(self) -> bool:
        """Whether the context is full and nothing says that this request is too long for it.

        Where parallel requests share one context, the server then aborts all of them.
        """
        if not self.is_about_context:
            return False
        if self.prompt_tokens is not None:
            return self.context is not None and self.prompt_tokens < self.context
        # llama.cpp's message, which LM Studio or a gateway may quote
        if "context size has been exceeded" in self._searched_text:
            return True
        return _MENTIONS_LENGTH.search(self._searched_text) is None

    @property
    def is_too_long(self) -> bool:
        """Whether this request's own prompt and token limit exceed the context."""
        return self.is_about_context and not self.is_shared_context_full

    @property
    def hit_limit_in_thinking(self) -> bool:
        """Whether the model used up its tokens while thinking, which OpenAI may report as a refusal."""
        return self.status == 400 and "output limit was reached" in self._searched_text

    @property
    def is_out_of_credit(self) -> bool:
        """Whether the account's money or budget is used up."""
        is_said = self.status in (400, 401, 403, 429) and _NO_CREDIT.search(self._searched_text) is not None
        return is_said or self.status == HTTPStatus.PAYMENT_REQUIRED or self.has_no_quota

    @property
    def is_about_policy(self) -> bool:
        """Whether a service's moderation refused the prompt. Harmless prompts are sometimes refused too."""
        return self.status in (400, 403, 422, 451) and _MODERATION_ERROR.search(self._searched_text) is not None

    @property
    def is_about_tool_call(self) -> bool:
        """Whether the server could not parse the tool call that the model wrote. That counts against the model."""
        return self.status in (400, 500, 502) and reports_broken_call(self._searched_text)

    @property
    def is_about_text(self) -> bool:
        """Whether the server objects to the words of the prompt or of the answer, and not to a field of the request."""
        is_filtered = self.code == "content_filter" or self.is_about_policy
        return is_filtered or self.is_about_tool_call or self.hit_limit_in_thinking

    @property
    def may_be_refusal(self) -> bool:
        """Whether this request may have caused the error. False if the server is down, busy or out of credit."""
        return self.status not in _SERVER_FAULT_STATUSES and not reports_server_fault(self._searched_text)

    @property
    def asks_for_responses_api(self) -> bool:
        """Whether the error suggests that the model is only available through the Responses API (``/responses``)."""
        return self.status in (400, 404) and _ONLY_RESPONSES.search(self._searched_text) is not None


@dataclass(eq=False)
class TransientError(Exception):
    """An error that may be temporary."""

    message: str  # pass it by position, so that `str` returns it
    _: KW_ONLY
    status: int | None = None  # the HTTP status, if the server has reported an error
    busy: bool = False  # whether the server is working but overloaded
    retry_after_s: float = 0.0  # how long the server asks to wait before the next attempt
    may_be_refusal: bool = False  # whether the server stated the error itself, and this request may be its cause
    is_paid: bool = False  # whether the model may have written tokens before it
    has_broken_off: bool = False  # true for a time-out; the sender sets it if `may_be_billed` holds
    unfinished: Sequence[AnswerSoFar] = ()  # the answers that the stream had started; the sender sets them
    at: float = field(default_factory=time.monotonic)


Failure = RequestRejected | TransientError


@dataclass(eq=False, kw_only=True)
class AnswerFailed(TransientError):
    """The server accepted the request, but did not return a complete answer. Each retry may cost tokens."""

    is_paid: bool = True


class BrokenStream(AnswerFailed):
    """A stream ended before its answer did, and the server gave no reason."""


class NotSent(TransientError):
    """No connection could be made."""


class ProxyFailed(NotSent):
    """The proxy could not be reached, or did not connect to the server."""


class EmptyAnswer(AnswerFailed):
    """The server ended the answer in the usual way, but generated no text and no tokens."""


class NoAnswer(EngineError):
    """One request keeps failing, although the server is up."""


class FatalRefusal(GenerationStopped):
    """The server takes no more requests. If it has answered none either, that is the user's `mistake`."""

    def __init__(self, message: str, mistake: ModelError | None = None) -> None:
        super().__init__(message)
        self.mistake = mistake


def may_be_billed(failure: Failure, *, at_once: bool) -> bool:
    """Whether the model may have worked on a request that has failed, `at_once` or after a while."""
    if failure.is_paid or failure.has_broken_off or failure.status in _TIMEOUT_STATUSES:
        return True
    if isinstance(failure, RequestRejected):
        return failure.is_about_tool_call or failure.hit_limit_in_thinking
    return not (at_once or failure.busy or isinstance(failure, NotSent))


def is_server_error(failure: Failure) -> bool:
    """Whether the server reports that it has failed. After a time-out, in contrast, the model may still be writing."""
    return (failure.status or 0) >= 500 and failure.status not in _TIMEOUT_STATUSES


def is_throttling(failure: Failure) -> bool:
    """nginx throttles with HTTP 503, unless it is configured otherwise."""
    return failure.status in (429, 503) or (isinstance(failure, TransientError) and failure.busy)


def reported_error(event: JSONObject) -> JSONObject | None:
    """The part of a reply with HTTP status 200, or of one event of a stream, that reports an error under ``error``."""
    if event.get("type") == "error" and "error" not in event:  # the Responses API
        return {"error": event}
    parts = (event, as_object(event.get("response")), *as_objects(event.get("choices")))
    return next((part for part in parts if part.get("error")), None)


def reports_loop(event: JSONObject | None) -> bool:
    """Whether the server reports that it aborted an answer for repeating one token. That counts against the model."""
    error = None if event is None else reported_error(event)
    return error is not None and _REPETITION_ERROR in str(error["error"])


def reports_broken_call(message: str) -> bool:
    """Whether a server's error message says that it could not parse the model's tool call."""
    return _BROKEN_CALL.search(message.lower()) is not None


def reports_server_fault(message: str) -> bool:
    """Whether a server's error message says that it has crashed, or is down, overloaded or out of credit."""
    unquoted = _QUOTED_INPUT.split(message.lower())[0]
    return _SERVER_FAULT.search(unquoted) is not None


def failure(response: Response, content: JSONObject | None, masked: Callable[[str], str]) -> Failure:
    """Build the exception for an error response, with a one-line message in which secrets are masked.

    `content` is the parsed body, or its `reported_error` if the HTTP status is 200.
    """
    details = as_object(as_object(content).get("error"))
    status = response.status
    if response.is_success:  # gateways and streams report an error this way, with the HTTP status as its code
        code = details.get("code")
        status = code if type(code) is int and 400 <= code < 600 else HTTPStatus.BAD_GATEWAY
        if (details.get("code") or details.get("type")) in _RATE_LIMIT_CODES:
            status = HTTPStatus.TOO_MANY_REQUESTS
    message = masked(f"HTTP {response.status}: {_error_message(response, content)}")[:_MAX_MESSAGE_CHARS]
    rejected = RequestRejected(status, message, details, response.request)
    pause_s = _retry_after(response.headers.get("retry-after", ""))
    # A service that holds credit for the running requests, or has a budget for each minute, says when to come back.
    holds_credit = status in (HTTPStatus.PAYMENT_REQUIRED, HTTPStatus.TOO_MANY_REQUESTS) and pause_s > 0
    busy = status in (HTTPStatus.TOO_MANY_REQUESTS, _TIER_IS_FULL) or holds_credit
    may_be_temporary = (busy or status in _RETRIED_STATUSES or status >= 500) and status != HTTPStatus.NOT_IMPLEMENTED
    is_used_up = rejected.has_no_quota or (rejected.is_out_of_credit and not holds_credit)
    waiting_is_useless = is_used_up or rejected.is_about_context or rejected.is_about_tool_call
    if not may_be_temporary or waiting_is_useless or _ABOVE_RATE_LIMIT in message:
        return rejected
    error_type = AnswerFailed if response.is_success and not busy else TransientError
    may_be_refusal = rejected.may_be_refusal and not pause_s
    return error_type(message, status=status, busy=busy, retry_after_s=pause_s, may_be_refusal=may_be_refusal)


def non_json_error(body: bytes, masked: Callable[[str], str], error_type: type[TransientError]) -> TransientError:
    """The exception for a reply that has a status of success, but is not JSON, such as the page of a firewall."""
    text = masked(one_line(_HTML_TAGS.sub(" ", body[:_MAX_PAGE_BYTES].decode(errors="replace"))))
    message = f"the reply is not JSON: {text or 'it is empty'}"[:_MAX_MESSAGE_CHARS]
    return error_type(message, may_be_refusal=not reports_server_fault(text))


def _without_quotations(message: str, request: str) -> str:
    """An error's message without the parts that repeat the request. Such a part follows a colon or a quotation mark."""
    status, separator, text = message.partition(": ")
    first, *quoted_parts = _STARTS_QUOTATION.split(text)
    if not quoted_parts:
        return message
    request_words = _words_only(_ESCAPED_SPACE.sub(" ", request))

    def repeats_request(part: str) -> bool:
        words = _words_only(part)
        return " " in words and words in request_words  # a single word, such as the name of a field, is kept

    return status + separator + first + "".join(part for part in quoted_parts if not repeats_request(part))


def _words_only(text: str) -> str:
    return " ".join(re.findall(r"\w+", text.lower()))


def one_line(text: str) -> str:
    """A server's text without line ends and control characters."""
    return " ".join("".join(c if c.isprintable() else " " for c in text).split())


def count_in(counts: object, *keys: str) -> int | None:
    """The first non-negative integer that a JSON object has under one of `keys`; ``None`` if there is none."""
    values = (counts.get(key) for key in keys) if isinstance(counts, dict) else ()
    return next((value for value in values if type(value) is int and value >= 0), None)


def _error_message(response: Response, content: JSONObject | None) -> str:
    if 300 <= response.status < 400:
        location = response.headers.get("location")
        return "a redirect without a location" if location is None else one_line(f"it has moved to {location}")
    error: Any = content
    provider_messages = []
    while isinstance(error, dict):  # the message may be nested several objects deep
        if "raw" in as_object(error.get("metadata")):  # OpenRouter passes on its provider's message
            provider_messages.append(error["metadata"]["raw"])
        error = next((error[key] for key in ("error", "message", "detail") if error.get(key)), None)
    if error is not None:
        return one_line(" ".join(map(str, [error, *provider_messages])))
    text = str((content or {}).get("error")) if response.is_success else _HTML_TAGS.sub(" ", response.text)
    return one_line(text) or response.reason


def _retry_after(header: str) -> float:
    """Seconds to wait, from a number or a date (RFC 9110, 10.2.3); 0 if the header is neither."""
    with suppress(ValueError):
        return max(0.0, float(header))
    with suppress(ValueError, OverflowError):
        return max(0.0, email.utils.parsedate_to_datetime(header).timestamp() - time.time())
    return 0.0
