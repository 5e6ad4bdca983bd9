"""Serves a `Site` over HTTP on the loopback interface. Every request needs the random token from the printed URL.

It uses the standard library's server, because `view` has one user and has to work without the extra ``serve``.

The token is the first segment of every path, because a cookie would also be sent to other servers on localhost. The
``Host`` header must name loopback, which defeats DNS rebinding. Any port is allowed, as an SSH tunnel may change it.
"""

from __future__ import annotations

import hmac
import json
import re
import secrets
import socketserver
import sys
import threading
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from http import HTTPStatus
from urllib.parse import parse_qs

from halo_forge._util.http_head import LimitedHandler
from halo_forge.errors import HaloForgeError
from halo_forge.report.html.runs import page_address
from halo_forge.report.view.selection import Selection
from halo_forge.report.view.site import Site, UnknownRun

HOST = "127.0.0.1"

_LOOPBACK_NAME = re.compile(r"(?:localhost|127\.0\.0\.1|\[::1\])(?::\d{1,5})?", re.IGNORECASE)
_HEADERS = {
    "Cache-Control": "no-store",
    # Each page has its own, stricter policy in a <meta> tag, where frame-ancestors has no effect.
    "Content-Security-Policy": "frame-ancestors 'none'",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
}


@dataclass(frozen=True, slots=True)
class _Response:
    status: HTTPStatus
    body: bytes = b""
    content_type: str = "text/plain"
    location: str | None = None


def _text(status: HTTPStatus, text: str) -> _Response:
    return _Response(status, text.encode(errors="replace"))


def _html(page: bytes) -> _Response:
    return _Response(HTTPStatus.OK, page, "text/html")


def _json(value: object) -> _Response:
    return _Response(HTTPStatus.OK, json.dumps(value, separators=(",", ":")).encode(), "application/json")


def _redirect(location: str) -> _Response:
    return _Response(HTTPStatus.SEE_OTHER, location=location)


class ViewServer(socketserver.ThreadingTCPServer):
    """Listens as soon as it is created, and answers during `serve_forever`. Port 0 picks a free port."""

    daemon_threads = True
    allow_reuse_address = sys.platform != "win32"  # on Windows, it would let two servers share a port

    def __init__(self, site: Site, port: int) -> None:
        self._site = site
        self._lock = threading.Lock()
        self._token = secrets.token_urlsafe(16)
        super().__init__((HOST, port), _Handler)

    @property
    def port(self) -> int:
        """The port on which it listens."""
        return self.server_address[1]

    @property
    def url(self) -> str:
        """The address to open, which includes the token."""
        return f"http://{HOST}:{self.port}/{self._token}/"

    def read_ahead(self) -> None:
        """If there is only one run, load its samples while the user is still opening the URL."""
        with self._lock:
            names = self._site.catalogue.names()
        if len(names) == 1:
            self._answer("page", {"run": names})

    def respond(self, hosts: Sequence[str], target: str) -> _Response:
        """The response to a GET request for `target` with these ``Host`` headers."""
        if len(hosts) != 1 or not _LOOPBACK_NAME.fullmatch(hosts[0]):
            return _text(HTTPStatus.FORBIDDEN, "halo-forge view answers only as localhost; use an SSH tunnel")
        path, _, query = target.partition("?")
        token, slash, route = path.removeprefix("/").partition("/")
        if not hmac.compare_digest(token.encode(), self._token.encode()):
            return _text(
                HTTPStatus.FORBIDDEN,
                "the token is wrong, and each start has a new one; open the address that halo-forge view has printed",
            )
        if not slash:
            return _redirect(f"/{token}/")
        return self._answer(route, parse_qs(query, keep_blank_values=True, errors="surrogateescape"))

    def _answer(self, route: str, query: Mapping[str, Sequence[str]]) -> _Response:
        try:
            with self._lock:
                return self._route(route, query)
        except UnknownRun as error:
            return _text(HTTPStatus.NOT_FOUND, str(error))
        except (HaloForgeError, OSError) as error:
            return _text(HTTPStatus.CONFLICT, str(error))

    def _route(self, route: str, query: Mapping[str, Sequence[str]]) -> _Response:
        site, runs = self._site, query.get("run", ())
        params = {name: values[0] for name, values in query.items()}

        def selection() -> Selection:
            return site.selection(runs) if runs else site.folder(params.get("folder", ""))

        match route:
            case "":
                address = site.opening_address()
                return _html(site.folder().page()) if address is None else _redirect(address)
            case "runs":
                return _html(site.list_of_runs())
            case "page" if "folder" in params:
                return _html(selection().page())
            case "page":
                return _html(site.page(runs)) if runs else _redirect("runs")
            case "compare":  # fix the order in the URL, so that it stays the same while the runs change
                return _redirect(page_address(*site.oldest_first(runs)) if runs else "runs")
            case "changes":
                return _json(selection().changes(params.get("seen"), query.get("open", ())))
            case "problem":
                return _json(selection().problem(params.get("id", "")))
            case "search":
                return _json(selection().search(params.get("text", "")))
        return _text(HTTPStatus.NOT_FOUND, "there is no such page")


class _Handler(LimitedHandler):
    """Answers GET. The base class refuses every other method."""

    server: ViewServer
    timeout = 60  # seconds before an idle connection is closed
    disable_nagle_algorithm = True

    def do_GET(self) -> None:
        response = self.server.respond(self.headers.get_all("Host", []), self.path)
        self.send_response(response.status)
        for name, value in _HEADERS.items():
            self.send_header(name, value)
        self.send_header("Content-Type", f"{response.content_type}; charset=utf-8")
        self.send_header("Content-Length", str(len(response.body)))
        if response.location is not None:
            self.send_header("Location", response.location)
        self.end_headers()
        self.wfile.write(response.body)

    def handle(self) -> None:
        with suppress(ConnectionError):  # the browser has left the page
            super().handle()
