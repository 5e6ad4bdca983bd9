"""The HTTP server that an agent program calls as if it were the API of OpenAI or Anthropic. Each episode has one.

It runs outside the sandbox, and trusts no request. It converts a request into our messages, and the reply into the
request's API; no path, header or setting is passed on. It uses the standard library's server, because agent programs
have to work without the optional dependencies of ``serve``.

A slow model must not make a program time out. So a response that is not ready soon starts anyway, and sends keep-alive
chunks. A program that still drops a request and repeats it gets the first reply. A `RequestError` is an HTTP error.
"""

from __future__ import annotations

import hashlib
import hmac
import json
import logging
import secrets
import select
import socket
import threading
from collections.abc import Callable
from concurrent.futures import Future, wait
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cache
from http import HTTPStatus

from halo_forge._util.http_head import LimitedHandler
from halo_forge._util.processes.threads import start_daemon
from halo_forge._util.readers.json_size import BYTES_PER_VALUE
from halo_forge.models.messages import Reply
from halo_forge.models.wire.served import APIS
from halo_forge.models.wire.served.base import MODEL, Incoming, ServedApi
from halo_forge.models.wire.served.chat import ChatApi
from halo_forge.models.wire.served.reading import RequestError
from halo_forge.solvers.program.in_flight import Claim, InFlight
from halo_forge.types import JSONObject

_log = logging.getLogger(__name__)

MAX_BODY_BYTES = 16 * 1024 * 1024
MAX_OPEN_REQUESTS = 16
MAX_CONNECTIONS = 64
CHARACTERS_PER_TOKEN = 4
"""An average for prose and JSON schemas, used for estimates where the model's tokenizer is not known."""
KEEP_ALIVE_S = 5.0
_READ_TIMEOUT_S = 60.0
_COUNT_TOKENS_ROUTE = "/messages/count_tokens"
_MODEL_LIST = {"object": "list", "data": [{"id": MODEL, "object": "model", "created": 0, "owned_by": MODEL}]}
_MAX_SIZE_LINE_BYTES = 64  # the line that states a chunk's size in chunked encoding
_PARSING_LOCK = threading.Lock()  # parse one body at a time: its memory use is only known afterwards

Response = Reply | RequestError | None
"""What a request gets. ``None`` means that the episode is over, and that the program is about to be stopped."""


@dataclass(eq=False, slots=True)
class _PendingRequest:
    """A request whose outcome has not been delivered yet. `client` is the connection that has sent it last."""

    digest: bytes
    client: socket.socket
    outcome: Future[Response] = field(default_factory=Future)


class Bridge:
    """Serves the connections of a listening socket until it is closed. `answer` is called from several threads.

    Attributes:
        token: the API key that every request must carry.
        in_flight: limits the memory of open requests. All bridges of a run share it.
        on_fault: is called with the error whenever a model request is refused.
    """

    def __init__(
        self,
        listener: socket.socket,
        answer: Callable[[Incoming], Response],
        in_flight: InFlight,
        on_fault: Callable[[RequestError], None],
    ) -> None:
        self.in_flight = in_flight
        self.on_fault = on_fault
        self.token = secrets.token_hex(24)
        self.closed = threading.Event()
        self._listener = listener
        self._answer = answer
        self._lock = threading.Lock()
        self._connections: set[socket.socket] = set()
        self._requests: list[_PendingRequest] = []
        self._warn_once = cache(_log.warning)
        self._acceptor = start_daemon("bridge", self._accept)

    def close(self) -> None:
        """Close all connections. Replies that the model still works on are dropped."""
        self.closed.set()
        self._listener.shutdown(socket.SHUT_RDWR)
        self._acceptor.join()
        self._listener.close()
        with self._lock:
            for connection in self._connections:
                with suppress(OSError):
                    connection.shutdown(socket.SHUT_RDWR)

    def _accept(self) -> None:
        while not self.closed.is_set():
            try:
                connection, _ = self._listener.accept()
            except OSError:
                self.closed.wait(0.1)  # if the process is out of descriptors, for example
                continue
            with self._lock:
                if len(self._connections) >= MAX_CONNECTIONS:
                    connection.close()
                    continue
                self._connections.add(connection)
            start_daemon("bridge", self._serve, connection)

    def _serve(self, connection: socket.socket) -> None:
        try:
            with suppress(OSError):  # the client has disconnected
                _Handler(connection, self)
        finally:
            with self._lock:
                self._connections.remove(connection)
                connection.close()

    def submit(self, body: bytes, incoming: Incoming, client: socket.socket, claim: Claim) -> _PendingRequest:
        """Ask the model, unless this repeats a request that its client has dropped.

        `claim`, the request's reserved memory, is released when the model has answered, even if the client has left.
        """
        digest = hashlib.sha256(body).digest()
        with self._lock:
            for request in self._requests:
                if request.digest == digest and self._has_left(request.client):
                    self._warn_once("the agent program has repeated a request that it had given up; raise its timeout")
                    request.client = client
                    claim.release()
                    return request
            if len(self._requests) >= MAX_OPEN_REQUESTS:  # make room: forget the finished ones that nobody waits for
                self._requests = [
                    other for other in self._requests if other.client in self._connections or not other.outcome.done()
                ]
            if len(self._requests) >= MAX_OPEN_REQUESTS:
                raise RequestError(HTTPStatus.TOO_MANY_REQUESTS, f"{MAX_OPEN_REQUESTS} requests are open already")
            self._requests.append(request := _PendingRequest(digest, client))
        start_daemon("bridge", self._ask_model, request, incoming, claim)
        return request

    def _ask_model(self, request: _PendingRequest, incoming: Incoming, claim: Claim) -> None:
        outcome = self._answer(incoming)
        claim.release()
        if isinstance(outcome, RequestError):
            self.on_fault(outcome)
        request.outcome.set_result(outcome)

    def delivered(self, request: _PendingRequest, client: socket.socket) -> None:
        """Forget a request, unless its client has left and may repeat it."""
        with self._lock:
            if request.client is client and not self._has_left(client):
                self._requests.remove(request)

    def _has_left(self, client: socket.socket) -> bool:
        """Whether either side has closed the connection. The caller holds the lock."""
        if client not in self._connections:
            return True
        poller = select.poll()
        poller.register(client, select.POLLRDHUP)
        return bool(poller.poll(0))


class _Handler(LimitedHandler):
    """Answers one request, and closes its connection."""

    protocol_version = "HTTP/1.1"
    timeout = _READ_TIMEOUT_S

    def __init__(self, connection: socket.socket, bridge: Bridge) -> None:
        self._bridge = bridge
        super().__init__(connection, "", bridge)  # type: ignore[arg-type]  # the base class only stores its server

    @property
    def _route(self) -> str:
        return self.path.partition("?")[0].removeprefix("/v1")

    def do_GET(self) -> None:
        try:
            self._check_token()
            if self._route != "/models":
                raise RequestError(HTTPStatus.NOT_FOUND, "there is no such path")
            self._send_json(HTTPStatus.OK, _MODEL_LIST)
        except RequestError as fault:
            self._send_json(fault.status, ChatApi().whole(fault))

    def do_POST(self) -> None:
        route = "/messages" if self._route == _COUNT_TOKENS_ROUTE else self._route
        api = APIS.get(route, ChatApi)()
        try:
            self._check_token()
            if route not in APIS:
                raise RequestError(
                    HTTPStatus.NOT_FOUND, f"there is no such path; use {', '.join(f'/v1{path}' for path in APIS)}"
                )
            if (submitted := self._take_request(api)) is not None:
                self._respond(api, *submitted)
        except RequestError as fault:
            self._send_json(fault.status, api.whole(fault))

    def _take_request(self, api: ServedApi) -> tuple[_PendingRequest, bool] | None:
        """Read and submit a request. Returns it and whether it is streamed; ``None`` for a token count, sent here."""
        claim = Claim(self._bridge.in_flight, episode=self._bridge)  # each episode has its own bridge
        try:
            body = self._read_body(claim)
            with _PARSING_LOCK:
                incoming = api.read(body)
            claim.grow_to(BYTES_PER_VALUE * incoming.values)
            if self._route != _COUNT_TOKENS_ROUTE:
                return self._bridge.submit(body, incoming, self.connection, claim), incoming.is_streamed
        except BaseException as error:
            claim.release()
            if isinstance(error, RequestError):
                self._bridge.on_fault(error)
            raise
        claim.release()
        self._send_json(HTTPStatus.OK, {"input_tokens": incoming.size // CHARACTERS_PER_TOKEN})
        return None

    def _check_token(self) -> None:
        offered_keys = (self.headers.get("Authorization", "").rpartition(" ")[2], self.headers.get("x-api-key", ""))
        if not any(hmac.compare_digest(key.encode(), self._bridge.token.encode()) for key in offered_keys):
            raise RequestError(HTTPStatus.UNAUTHORIZED, "the API key is wrong; use the one in $OPENAI_API_KEY")

    def _read_body(self, claim: Claim) -> bytes:
        if self.headers.get("Content-Encoding", "identity") != "identity":
            raise RequestError(HTTPStatus.UNSUPPORTED_MEDIA_TYPE, "a request must not be compressed")
        if self.headers.get("Transfer-Encoding", "").lower() != "chunked":
            size = _stated_size(self.headers.get("Content-Length", ""), base=10, max_size=MAX_BODY_BYTES)
            claim.grow_to(size)
            return self.rfile.read(size)
        body = bytearray()
        while size := _stated_size(self._read_line().partition(";")[0], base=16, max_size=MAX_BODY_BYTES - len(body)):
            claim.grow_to(len(body) + size)
            body += self.rfile.read(size)
            self._read_line()  # the line break after the chunk
        self._read_line()  # the empty line after the last chunk, whose size is 0
        return bytes(body)

    def _read_line(self) -> str:
        return self.rfile.readline(_MAX_SIZE_LINE_BYTES).decode("latin-1")

    def _respond(self, api: ServedApi, request: _PendingRequest, is_streamed: bool) -> None:
        has_started = False
        while not wait([request.outcome], KEEP_ALIVE_S).done:
            if not has_started:
                self._start_chunks(is_streamed)
                has_started = True
            self._send_chunk(api.waiting() if is_streamed else b" ")  # JSON may start with white space
        outcome = request.outcome.result()
        if outcome is None:
            self._bridge.closed.wait()  # don't answer: on an error, the program might undo its work
            return
        if has_started and isinstance(outcome, RequestError):
            # Status 200 was sent already. The request stays open, so that a retry gets the error's real status.
            if is_streamed:
                self._send_chunk(api.last_events(outcome), is_last=True)
            return
        self._bridge.delivered(request, self.connection)
        if isinstance(outcome, RequestError):
            raise outcome
        if not has_started and not is_streamed:
            self._send_json(HTTPStatus.OK, api.whole(outcome))
            return
        if not has_started:
            self._start_chunks(is_streamed)
        rest = api.last_events(outcome) if is_streamed else json.dumps(api.whole(outcome)).encode()
        self._send_chunk(rest, is_last=True)

    def _send_json(self, status: int, value: JSONObject) -> None:
        body = json.dumps(value).encode()
        self._send_head(status, "application/json", "Content-Length", str(len(body)))
        self.wfile.write(body)

    def _start_chunks(self, is_streamed: bool) -> None:
        content_type = "text/event-stream" if is_streamed else "application/json"
        self._send_head(HTTPStatus.OK, content_type, "Transfer-Encoding", "chunked")

    def _send_head(self, status: int, content_type: str, framing_header: str, value: str) -> None:
        self.send_response_only(status)
        self.send_header("Content-Type", content_type)
        self.send_header(framing_header, value)
        self.send_header("Connection", "close")
        self.end_headers()

    def _send_chunk(self, content: bytes, *, is_last: bool = False) -> None:
        self.wfile.write(b"%x\r\n%s\r\n%s" % (len(content), content, b"0\r\n\r\n" if is_last else b""))


def _stated_size(text: str, base: int, max_size: int) -> int:
    try:
        size = int(text, base)
    except ValueError:
        size = -1
    if size < 0:
        raise RequestError(HTTPStatus.LENGTH_REQUIRED, "the request does not state its length")
    if size > max_size:
        raise RequestError(
            HTTPStatus.REQUEST_ENTITY_TOO_LARGE, f"a request may have {MAX_BODY_BYTES // 1024**2} MB at most"
        )
    return size
