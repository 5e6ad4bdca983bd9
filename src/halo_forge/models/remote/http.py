"""HTTP requests to a server, with retries. A reply may be one JSON object or a stream of them.

Errors that may be temporary are retried: no connection, a reset, a timeout, HTTP 429 and 5xx, and a broken answer. The
pauses between attempts grow and are randomised, so that a server that comes back is not flooded. The client gives up on
the server when it has answered no request for a long time. It gives up on a single request that keeps failing although
the server is up. Errors that the user has to fix are never retried.

A request only times out if no data arrives. A request whose answer has not started may be in the server's queue, so it
keeps waiting while any other request receives tokens.
"""

from __future__ import annotations

import asyncio
import functools
import json
import logging
import math
import random
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import dataclass
from typing import Protocol, TypeVar
from urllib.parse import urlsplit

import httpx

from halo_forge._util.verbose import show
from halo_forge.errors import EngineError
from halo_forge.models.remote.address import Address
from halo_forge.models.remote.failures import (
    AnswerFailed,
    NoAnswer,
    RequestRejected,
    TransientError,
    failure,
    non_json_error,
    reported_error,
    reports_loop,
    without_key,
)
from halo_forge.types import JSONObject

T = TypeVar("T")
T_co = TypeVar("T_co", covariant=True)

_log = logging.getLogger(__name__)
_tls_context = functools.cache(httpx.create_ssl_context)  # a context is slow to create

_CONNECT_TIMEOUT_S = 10.0
_FAILURES_BEFORE_WARNING = 3  # failures of one request before a warning is logged
ANTHROPIC_HOST = "api.anthropic.com"
_ANTHROPIC_VERSION = "2023-06-01"
_STREAM_CONTENT_TYPES = ("text/event-stream", "application/x-ndjson")  # OpenAI's and Ollama's


@dataclass(frozen=True, slots=True)
class RetryPolicy:
    """When to retry and when to give up."""

    timeout_s: float  # how long one attempt may go without receiving data
    max_outage_s: float = 300.0  # give up on the server when it has answered no request for this long
    # give up on a request after this many failures while others were answered. HTTP 429 does not count
    max_attempts: int = 10
    first_delay_s: float = 0.5  # pause after the first failure; doubled with each failure, up to `max_delay_s`
    max_delay_s: float = 10.0
    max_failed_answers: int = 5  # give up on a request after this many answers that broke off or were refused

    def delay_s(self, failures: int) -> float:
        """The seconds to wait before the next attempt, after the given number of failures."""
        return min(self.max_delay_s, self.first_delay_s * 2.0 ** min(failures - 1, 30)) * random.uniform(0.5, 1.0)


class Reader(Protocol[T_co]):
    """Parses one reply of a server. Both methods raise `TransientError` if the reply is broken."""

    @property
    def is_done(self) -> bool:
        """Whether the stream can be closed before its end."""

    def feed(self, event: JSONObject) -> None:
        """Parse one JSON object from the server: the next event of a streamed reply, or a whole unstreamed reply."""

    def finish(self, *, streamed: bool) -> T_co:
        """The parsed result, once the whole reply has been fed."""


class ObjectReader:
    """The `Reader` for a reply that is one JSON object."""

    is_done = False

    def __init__(self) -> None:
        self._content: JSONObject = {}

    def feed(self, event: JSONObject) -> None:
        self._content = event

    def finish(self, *, streamed: bool) -> JSONObject:
        return self._content


@dataclass(slots=True)
class _Attempt:
    """The state of one attempt at a request: the time of its last activity, and whether its stream has started."""

    active_at: float
    is_streaming: bool = False


class ServerClient:
    """An HTTP client for one server. It tracks when the server last answered any request, to detect outages."""

    def __init__(self, address: Address, key: str | None, retry: RetryPolicy) -> None:
        self.base = address.base
        self.root = address.base.removesuffix("/v1")  # the base URL of a server's native API
        self.host = urlsplit(address.base).hostname
        self.retry = retry
        self._last_answer_at = self._last_event_at = time.monotonic()  # the last whole answer; the last data at all
        self.open_requests = 0
        self._open_streams = 0  # the number of answers that are being streamed
        self._failing_since = -math.inf  # the first failure after the server last sent anything
        self._key = key
        self._warned_at = -math.inf
        self.is_local = address.is_local
        # One client for each concurrent request: a shared connection pool checks every connection on each request.
        # With 128 open connections that took 7 ms of CPU time per request, against 1.5 ms this way.
        self._idle_clients: list[httpx.AsyncClient] = []

    @property
    def outage_s(self) -> float | None:
        """For how long every request has failed; ``None`` while the server works. Any thread may read it."""
        return time.monotonic() - self._failing_since if self._failing_since > self._last_event_at else None

    async def request(
        self,
        url: str,
        body: JSONObject | None,
        about: str,
        reader: Callable[[], Reader[T]],
        *,
        as_anthropic: bool = False,
        on_failure: Callable[[TransientError], Awaitable[None]] | None = None,
    ) -> T:
        """Send a request, with retries, and return the reply as parsed by a new `reader`.

        Args:
            body: sent by POST; ``None`` sends a GET request.
            about: describes the request in error messages.
            as_anthropic: add the headers of Anthropic's native API.
            on_failure: is called after each temporary failure. It may raise an exception to end the retries.

        Raises:
            RequestRejected: the server rejected the request.
            NoAnswer: this request kept failing, although the server is up.
            EngineError: the server has been unavailable for too long.
        """
        if body is not None:  # the key is in the headers, but a user may have put it into a field too
            show(f"request to {url}", lambda: without_key(json.dumps(body), self._key))

        retry = self.retry
        last_attempt = time.monotonic()
        first_failure: float | None = None
        failures = failed_answers = 0
        failures_while_up = 0  # failures of this request while others were answered
        while True:
            try:
                return await self.request_once(url, body, reader(), as_anthropic=as_anthropic)
            except TransientError as error:
                if on_failure is not None:
                    await on_failure(error)
                now = time.monotonic()
                first_failure = now if first_failure is None else first_failure
                failures += 1
                failed_answers += isinstance(error, AnswerFailed)
                others_were_answered = self._last_answer_at > last_attempt
                failures_while_up += others_were_answered and not error.busy
                last_attempt = now
                if failures_while_up >= retry.max_attempts or failed_answers >= retry.max_failed_answers:
                    raise NoAnswer(f"the server failed each time it was asked: {error}") from error
                # The server counts as up while it streams other answers, or if it at least started this one.
                is_up = self._open_streams > 0 or isinstance(error, AnswerFailed)
                if not is_up and self.outage_s is None:
                    self._failing_since = now
                outage_s = 0.0 if is_up else now - max(first_failure, self._last_answer_at)
                detail = None
                if outage_s >= retry.max_outage_s:
                    detail = f"for {outage_s:.0f} s"
                elif error.retry_after_s > retry.max_outage_s:
                    detail = f"and asks for a pause of {error.retry_after_s:.0f} s"
                if detail is not None:
                    raise EngineError(f"the server at {self.base} failed {detail} on {about}: {error}") from error
                if failures == _FAILURES_BEFORE_WARNING and self._warned_at <= self._last_answer_at:
                    self._warned_at = time.monotonic()  # no further warning until the server answers again
                    _log.warning("the server at %s fails (%s); trying again", self.base, error)
                await asyncio.sleep(error.retry_after_s + retry.delay_s(failures))

    async def request_once(
        self, url: str, body: JSONObject | None, reader: Reader[T], *, as_anthropic: bool = False
    ) -> T:
        """Like `request`, but with one attempt. Raises `RequestRejected` or `TransientError`."""
        answer = await self._send(url, body, self._headers(as_anthropic=as_anthropic), reader)
        self._last_answer_at = self._last_event_at = time.monotonic()
        return answer

    async def try_json(self, url: str, body: JSONObject | None = None) -> JSONObject:
        """Get the JSON object at a URL that the server may not have. Tries once, and returns ``{}`` on failure."""
        try:
            return await self._send(url, body, self._headers(), ObjectReader())
        except (RequestRejected, TransientError):
            return {}

    async def aclose(self) -> None:
        while self._idle_clients:
            await self._idle_clients.pop().aclose()

    def _headers(self, *, as_anthropic: bool = False) -> dict[str, str]:
        bearer = {} if self._key is None else {"Authorization": f"Bearer {self._key}"}
        if not as_anthropic:
            return bearer
        headers = {"anthropic-version": _ANTHROPIC_VERSION, "x-api-key": self._key or ""}
        # other servers may read only `Authorization`
        return headers if self.host == ANTHROPIC_HOST else bearer | headers

    async def _send(self, url: str, body: JSONObject | None, headers: dict[str, str], reader: Reader[T]) -> T:
        client = self._idle_clients.pop() if self._idle_clients else self._new_client()
        attempt = _Attempt(time.monotonic())
        self.open_requests += 1
        try:
            async with asyncio.timeout(None) as timeout:
                watchdog = asyncio.create_task(self._time_out_when_silent(attempt, timeout))
                try:
                    method = "GET" if body is None else "POST"
                    async with client.stream(method, url, json=body, headers=headers) as response:
                        return await self._read(response, reader, attempt)
                finally:
                    watchdog.cancel()
        except (TimeoutError, httpx.RequestError) as error:
            text = without_key(str(error) or type(error).__name__, self._key)  # some errors of httpx have no text
            if isinstance(error, TimeoutError):
                text = f"nothing arrived for {self.retry.timeout_s:.0f} s"
            raise (AnswerFailed if attempt.is_streaming else TransientError)(text) from error
        finally:
            self.open_requests -= 1
            self._open_streams -= attempt.is_streaming
            self._idle_clients.append(client)

    async def _time_out_when_silent(self, attempt: _Attempt, timeout: asyncio.Timeout) -> None:
        while True:
            # Until its answer starts, a request may be queued, so data for any other request counts as activity.
            active_at = attempt.active_at if attempt.is_streaming else max(attempt.active_at, self._last_event_at)
            left_s = active_at + self.retry.timeout_s - time.monotonic()
            if left_s <= 0:
                timeout.reschedule(0)  # a deadline in the past, so `_send` times out now
                return
            await asyncio.sleep(left_s)

    async def _read(self, response: httpx.Response, reader: Reader[T], attempt: _Attempt) -> T:
        streamed = response.is_success and response.headers.get("content-type", "").startswith(_STREAM_CONTENT_TYPES)
        if not streamed:
            raw = await response.aread()
            if not response.is_success and not reports_loop(_json_object(raw)):
                raise failure(response, _json_object(raw), self._key)
            streamed = raw.lstrip().startswith((b"data:", b"event:"))  # a proxy has changed the content type
            if not streamed:
                reader.feed(self._parse_event(response, raw, TransientError))
                return reader.finish(streamed=False)
        async for raw in _events(response):
            if not attempt.is_streaming:
                self._open_streams += 1
                attempt.is_streaming = True
            attempt.active_at = self._last_event_at = time.monotonic()
            reader.feed(self._parse_event(response, raw, AnswerFailed))
            if reader.is_done:  # the connection is closed with the response, which makes the server stop
                break
        return reader.finish(streamed=True)

    def _parse_event(self, response: httpx.Response, raw: bytes, error_type: type[TransientError]) -> JSONObject:
        if (event := _json_object(raw)) is None:
            raise non_json_error(raw, self._key, error_type)
        if (error := reported_error(event)) is not None and not reports_loop(event):
            raise failure(response, error, self._key)
        return event

    def _new_client(self) -> httpx.AsyncClient:
        return httpx.AsyncClient(
            timeout=httpx.Timeout(None, connect=_CONNECT_TIMEOUT_S),
            verify=_tls_context(trust_env=not self.is_local),
            trust_env=not self.is_local,  # proxies are not meant for servers on this machine
        )


async def _events(response: httpx.Response) -> AsyncIterator[bytes]:
    """Yield the JSON texts of a streamed response, one for each line. Keep-alive comments are skipped."""
    is_error = False  # whether the server has announced the next data as an error
    async for line in _lines(response):
        if (event := _event_data(line)) is not None:
            yield event
        elif is_error and line.startswith(b"data:"):
            yield json.dumps({"error": line.removeprefix(b"data:").decode(errors="replace").strip()}).encode()
        is_error = line.split() == [b"event:", b"error"]


async def _lines(response: httpx.Response) -> AsyncIterator[bytes]:
    rest = b""
    async for chunk in response.aiter_bytes():  # `aiter_lines` also splits at U+2028, which answers may contain
        *lines, rest = (rest + chunk).split(b"\n")
        for line in lines:
            yield line
    yield rest


def _event_data(line: bytes) -> bytes | None:
    if line.startswith(b"error:"):  # older llama-server
        return b'{"error":%s}' % line.removeprefix(b"error:")
    data = line.removeprefix(b"data:").lstrip()
    return data if data.startswith((b"{", b"[{")) else None


def _json_object(raw: bytes) -> JSONObject | None:
    try:
        content = json.loads(raw)
    except (ValueError, RecursionError):
        return None
    if isinstance(content, list):  # Together's list of models and Gemini's errors have no object around them
        first = content[0] if content else None
        content = first if isinstance(first, dict) and "error" in first else {"data": content}
    return content if isinstance(content, dict) else None
