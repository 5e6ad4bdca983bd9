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
import json
import logging
import math
import random
import time
from collections.abc import Awaitable, Callable, Mapping
from contextlib import aclosing, closing
from dataclasses import dataclass, replace
from typing import Protocol

import aiohttp

from halo_forge._util.speedups import speedups_enabled
from halo_forge._util.verbose import show
from halo_forge.errors import EngineError, GenerationStopped
from halo_forge.models.remote.apis.plain_events import PlainEvent, plain_event
from halo_forge.models.remote.connecting import connection
from halo_forge.models.remote.connecting.address import Address
from halo_forge.models.remote.connecting.credentials import Credentials
from halo_forge.models.remote.failures import (
    AnswerFailed,
    BrokenStream,
    NoAnswer,
    NotSent,
    RequestRejected,
    Response,
    TransientError,
    failure,
    non_json_error,
    reported_error,
    reports_loop,
)
from halo_forge.models.remote.services import SERVICES
from halo_forge.models.request_pool import EventLoopThread
from halo_forge.types import JSONObject
from halo_forge.types.events import NoteKind

_log = logging.getLogger(__name__)
_AS_SERVER_FAILURE = {"note_kind": NoteKind.SERVER_FAILS}

_EVENTS_BEFORE_TOKENS = 8  # a stream may start with a few events, and then be silent during hidden thinking
_BUSY_STATUSES = (429, 503, 529)
_FAILURES_BEFORE_WARNING = 3  # failures of one request before a warning is logged
_OPTIONAL_ATTEMPTS = 4  # for a route that the server may lack, and answer with HTTP 500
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
    stall_s: float = 1200.0  # how long a stream whose tokens were flowing may send nothing, not even a comment
    max_throttled_s: float = 0.0  # a rate limit is waited for this long, even beyond `max_outage_s`

    def delay_s(self, failures: int) -> float:
        """The seconds to wait before the next attempt, after the given number of failures."""
        return min(self.max_delay_s, self.first_delay_s * 2.0 ** min(failures - 1, 30)) * random.uniform(0.5, 1.0)


class Reader[T](Protocol):
    """Parses one reply of a server. Its methods raise `TransientError` if the reply is broken."""

    @property
    def is_done(self) -> bool:
        """Whether the stream can be closed before its end."""

    def feed(self, event: JSONObject) -> None:
        """Parse one JSON object from the server: the next event of a streamed reply, or a whole unstreamed reply."""

    def feed_plain(self, event: PlainEvent) -> None:
        """Like `feed`, for an event that only adds text."""

    def finish(self, *, streamed: bool) -> T:
        """The parsed result, once the whole reply has been fed."""


class ObjectReader:
    """The `Reader` for a reply that is one JSON object."""

    is_done = False

    def __init__(self) -> None:
        self._content: JSONObject = {}

    def feed(self, event: JSONObject) -> None:
        self._content = event

    def feed_plain(self, event: PlainEvent) -> None:
        """Such a reply has no use for a model's text."""

    def finish(self, *, streamed: bool) -> JSONObject:
        return self._content


@dataclass(slots=True)
class _Attempt:
    """The state of one attempt at a request."""

    active_at: float  # its start, or its last event
    heard_at: float = 0.0  # its last data, which may be a comment
    events: int = 0
    is_streaming: bool = False


class ServerClient:
    """An HTTP client for one server. It tracks when the server last answered any request, to detect outages."""

    def __init__(self, address: Address, credentials: Credentials, retry: RetryPolicy) -> None:
        self.base = address.base
        self.root = address.base.removesuffix("/v1")  # the base URL of a server's native API
        self.address = address
        self.retry = retry
        self.last_answer_at = self._last_event_at = time.monotonic()  # the last whole answer; the last data at all
        self.open_requests = 0
        self.open_streams = 0  # the number of answers that are being streamed
        self._failing_since = -math.inf  # the first failure after the server last sent anything
        self._credentials = credentials.also_masking(address.secrets)
        self._warned_at = -math.inf
        self.is_local = address.is_local
        self.header_names: set[str] = set()  # of all responses; they show a gateway
        self.next_to_retry = asyncio.Lock()  # see `Backoff`
        self._connections = connection.Connections(address)

    @property
    def outage_s(self) -> float | None:
        """For how long every request has failed; ``None`` while the server works. Any thread may read it."""
        return time.monotonic() - self._failing_since if self._failing_since > self._last_event_at else None

    async def request[T](
        self,
        url: str,
        body: JSONObject | None,
        about: str,
        reader: Callable[[], Reader[T]],
        *,
        as_anthropic: bool = False,
    ) -> T:
        """Send a request, with retries, and return the reply as parsed by a new `reader`.

        Args:
            body: sent by POST; ``None`` sends a GET request.
            about: describes the request in error messages.
            as_anthropic: add the headers of Anthropic's native API.

        Raises:
            RequestRejected: the server rejected the request.
            NoAnswer: this request kept failing, although the server is up.
            EngineError: the server has been unavailable for too long.
        """
        backoff = Backoff(self, about)
        while True:
            try:
                return await self.request_once(url, body, reader(), as_anthropic=as_anthropic)
            except TransientError as error:
                await backoff.wait(error)

    async def request_once[T](
        self,
        url: str,
        body: JSONObject | None,
        reader: Reader[T],
        headers: Mapping[str, str] | None = None,
        *,
        as_anthropic: bool = False,
    ) -> T:
        """Like `request`, but with one attempt. Raises `RequestRejected` or `TransientError`."""
        if body is not None:  # the key is in the headers, but a user may have put it into a field too
            show(f"request to {url}", lambda: self._credentials.masked(json.dumps(body)))
        answer = await self._send(url, body, {**(headers or {}), **self._headers(as_anthropic=as_anthropic)}, reader)
        self.last_answer_at = self._last_event_at = time.monotonic()
        return answer

    async def try_json(self, url: str, body: JSONObject | None = None) -> JSONObject:
        """Get the JSON object at a URL that the server may not have, or else ``{}``.

        Callers take that for a lasting fact about the server, so a temporary error is retried a few times.
        """
        deadline = time.monotonic() + self.retry.timeout_s
        for attempt in range(1, _OPTIONAL_ATTEMPTS + 1):
            try:
                return await self._send(url, body, self._headers(), ObjectReader())
            except RequestRejected:
                break
            except TransientError as error:
                pause_s = error.retry_after_s + self.retry.delay_s(1)
                if attempt == _OPTIONAL_ATTEMPTS or time.monotonic() + pause_s > deadline:
                    break
                await asyncio.sleep(pause_s)
        return {}

    def note_failure(self, error: TransientError) -> bool:
        """Return whether the server is up all the same: it streams other answers, or has at least started this one."""
        is_up = self.open_streams > 0 or isinstance(error, AnswerFailed)
        if not is_up and self.outage_s is None:
            self._failing_since = time.monotonic()
        return is_up

    def warn_of(self, error: TransientError) -> None:
        """Log a failure, but no further one until the server has answered again."""
        if self._warned_at <= self.last_answer_at:
            self._warned_at = time.monotonic()
            _log.warning("the server at %s fails (%s); trying again", self.base, error, extra=_AS_SERVER_FAILURE)

    async def aclose(self) -> None:
        await self._connections.aclose()

    def _headers(self, *, as_anthropic: bool = False) -> dict[str, str]:
        key = self._credentials.key
        headers = {"anthropic-version": _ANTHROPIC_VERSION, "x-api-key": key or ""} if as_anthropic else {}
        is_anthropic = as_anthropic and self.address.provider == SERVICES["anthropic"]
        if key is not None and not is_anthropic:  # others may read only this one
            headers["authorization"] = f"Bearer {key}"
        return {**headers, **self._credentials.headers}

    async def _send[T](self, url: str, body: JSONObject | None, headers: dict[str, str], reader: Reader[T]) -> T:
        text = "" if body is None else json.dumps(body, ensure_ascii=False, separators=(",", ":"))
        content = text.encode(errors="backslashreplace") or None  # a lone surrogate gets its escape of JSON
        attempt = _Attempt(time.monotonic())
        self.open_requests += 1
        try:
            async with asyncio.timeout(None) as timeout:
                watchdog = asyncio.create_task(self._time_out_when_silent(attempt, timeout))
                try:
                    async with await self._connections.send(url, content, headers) as reply:
                        self.header_names.update(map(str.lower, reply.headers))
                        response = Response(reply.status, reply.reason or "", reply.headers, text)
                        return await self._read(response, reply.content, reader, attempt)
                finally:
                    watchdog.cancel()
        except (RequestRejected, TransientError) as reported:
            if attempt.is_streaming and reported.status is not None:
                # An error that is a stream's only event has cost nothing. A busy server may open the answer first.
                reported.is_paid = attempt.events > (_EVENTS_BEFORE_TOKENS if reported.status in _BUSY_STATUSES else 1)
            raise
        except connection.ERRORS as error:
            if timeout.expired():
                silence = f"nothing arrived for {time.monotonic() - attempt.active_at:.0f} s"
                raise (AnswerFailed if attempt.is_streaming else TransientError)(
                    silence, has_broken_off=True
                ) from error
            words = self._credentials.masked(connection.words_of(error))
            kind = BrokenStream if attempt.is_streaming else TransientError
            kind = NotSent if isinstance(error, connection.CONNECT_ERRORS) else kind
            raise self._connections.explained(error) or kind(words) from None
        finally:
            self.open_requests -= 1
            self.open_streams -= attempt.is_streaming

    async def _time_out_when_silent(self, attempt: _Attempt, timeout: asyncio.Timeout) -> None:
        while True:
            # Until its answer starts, a request may be queued, so data for any other request counts as activity.
            active_at = attempt.active_at if attempt.is_streaming else max(attempt.active_at, self._last_event_at)
            deadline = active_at + self.retry.timeout_s
            if attempt.events > _EVENTS_BEFORE_TOKENS:
                deadline = min(deadline, attempt.heard_at + self.retry.stall_s)
            if (left_s := deadline - time.monotonic()) <= 0:
                timeout.reschedule(0)  # a deadline in the past, so `_send` times out now
                return
            await asyncio.sleep(min(left_s, self.retry.stall_s))

    async def _read[T](self, response: Response, body: aiohttp.StreamReader, reader: Reader[T], attempt: _Attempt) -> T:
        if response.is_success and response.headers.get("content-type", "").startswith(_STREAM_CONTENT_TYPES):
            return await self._read_stream(response, body, reader, attempt)

        raw = await body.read()
        if not response.is_success and not reports_loop(_json_object(raw)):
            response = replace(response, text=raw.decode(errors="replace"))
            raise failure(response, _json_object(raw), self._credentials.masked)
        if raw.lstrip().startswith((b"data:", b"event:")):  # a proxy has changed the content type
            return await self._read_stream(response, body, reader, attempt, raw)
        reader.feed(self._parse_event(response, raw, TransientError))
        return reader.finish(streamed=False)

    async def _read_stream[T](
        self, response: Response, body: aiohttp.StreamReader, reader: Reader[T], attempt: _Attempt, start: bytes = b""
    ) -> T:
        """Feed the events to `reader`. If it is done early, the connection is closed, which makes the server stop."""
        splitter, has_shortcut = _EventSplitter(start), speedups_enabled()
        while True:
            chunk = await body.readany()
            attempt.heard_at = now = time.monotonic()
            if events := splitter.events(chunk or b"\n"):
                self.open_streams += not attempt.is_streaming
                attempt.is_streaming = True
                attempt.events += len(events)
                attempt.active_at = self._last_event_at = now

            for raw in events:
                if has_shortcut and (plain := plain_event(raw)) is not None:
                    reader.feed_plain(plain)
                else:
                    reader.feed(self._parse_event(response, raw, AnswerFailed))
                if reader.is_done:
                    break
            if not (chunk or attempt.events):  # a gateway that has lost its server says nothing about the request
                raise BrokenStream("the stream is empty")
            if reader.is_done or not chunk:
                return reader.finish(streamed=True)

    def _parse_event(self, response: Response, raw: bytes, error_type: type[TransientError]) -> JSONObject:
        if (event := _json_object(raw)) is None:
            raise non_json_error(raw, self._credentials.masked, error_type)
        if (error := reported_error(event)) is not None and not reports_loop(event):
            raise failure(response, error, self._credentials.masked)
        return event


def ask_server[T](
    address: Address, credentials: Credentials, retry: RetryPolicy, ask: Callable[[ServerClient], Awaitable[T]]
) -> T:
    """Call `ask` with a client of its own, and wait for the result."""

    async def ask_and_close() -> T:
        async with aclosing(ServerClient(address, credentials, retry)) as client:
            return await ask(client)

    with closing(EventLoopThread()) as loop:
        return loop.start(ask_and_close()).result()


class Backoff:
    """The pauses between the attempts of one request, which `about` describes, and when to give it up."""

    def __init__(self, client: ServerClient, about: str) -> None:
        self._client = client
        self._about = about
        self._last_attempt_at = time.monotonic()
        self._first_failure_at = math.inf
        self._failures = 0
        self._failed_answers = 0
        self._failures_while_up = 0  # while other requests were answered

    async def wait(self, error: TransientError) -> None:
        """Pause after a failure. Raises `NoAnswer` to give up on the request, and `EngineError` on the server."""
        retry = self._client.retry
        self._failures += 1
        self._failed_answers += isinstance(error, AnswerFailed)
        self._failures_while_up += self._client.last_answer_at > self._last_attempt_at and not error.busy
        self._last_attempt_at = time.monotonic()
        if self._failures_while_up >= retry.max_attempts or self._failed_answers >= retry.max_failed_answers:
            raise NoAnswer(f"the server failed each time it was asked: {error}") from error
        self._check_outage(error)

        if self._failures == _FAILURES_BEFORE_WARNING:
            self._client.warn_of(error)
        rest_s = error.at + error.retry_after_s - time.monotonic()  # control requests may have taken that long
        pause_s = max(0.0, rest_s) + retry.delay_s(self._failures)
        if not self._may_be_capped(error):
            await asyncio.sleep(pause_s)
            return

        async with self._client.next_to_retry:  # one request at a time shows just as well when that ends
            if self._may_be_capped(error):
                self._check_outage(error)
                await asyncio.sleep(pause_s)

    def _may_be_capped(self, error: TransientError) -> bool:
        """Whether all requests have long been throttled, with no end stated. A monthly cap can look like a rate limit.

        Under a real rate limit, answers keep coming. Requests that then took turns would leave most of it unused.
        """
        is_long = (self._client.outage_s or 0.0) > self._client.retry.max_delay_s
        return error.busy and not error.retry_after_s and is_long

    def _check_outage(self, error: TransientError) -> None:
        client = self._client
        now = time.monotonic()
        self._first_failure_at = min(self._first_failure_at, now)
        outage_s = 0.0 if client.note_failure(error) else now - max(self._first_failure_at, client.last_answer_at)
        max_s = max(client.retry.max_outage_s, client.retry.max_throttled_s if error.busy else 0.0)
        if outage_s >= max_s:
            detail = f"for {outage_s:.0f} s"
        elif error.retry_after_s > max_s:
            detail = f"and asks for a pause of {error.retry_after_s:.0f} s"
        else:
            return
        kind = GenerationStopped if error.busy else EngineError  # a server that only refuses finishes what is running
        raise kind(f"the server at {client.base} failed {detail} on {self._about}: {error}") from error


@dataclass(slots=True)
class _EventSplitter:
    """Finds the JSON texts of a stream, one on each line. Keep-alive comments are skipped."""

    _rest: bytes = b""
    _is_error: bool = False  # whether the server has announced the next data as an error

    def events(self, chunk: bytes) -> list[bytes]:
        """The events that `chunk` completes."""
        *lines, self._rest = (self._rest + chunk).split(b"\n")
        events = []
        for line in filter(None, lines):
            if (event := _event_data(line)) is not None:
                events.append(event)
            elif self._is_error and line.startswith(b"data:"):
                message = line.removeprefix(b"data:").decode(errors="replace").strip()
                events.append(json.dumps({"error": message}).encode())
            self._is_error = event is None and line.split() == [b"event:", b"error"]
        return events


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
