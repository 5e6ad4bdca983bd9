"""Keeps web pages from a server that has no token.

Such a server listens on loopback, which the user's browser reaches too. A page can post to it, with its ``Origin``.
It can also read the answers, if the page's own name resolves to loopback; that name is then the request's ``Host``.
"""

from __future__ import annotations

from dataclasses import dataclass
from http import HTTPStatus
from urllib.parse import urlsplit

from starlette.datastructures import Headers
from starlette.responses import JSONResponse
from starlette.types import ASGIApp, Receive, Scope, Send

from halo_forge._util.network import is_loopback

_REFUSAL = "without a token, this server takes no request from a web page or for another host; set HALO_FORGE_TOKEN"


@dataclass(frozen=True, slots=True)
class LocalOnly:
    """ASGI middleware for every route."""

    app: ASGIApp

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        is_refused = scope["type"] == "http" and not _is_local(Headers(scope=scope))
        app = JSONResponse({"error": _REFUSAL}, HTTPStatus.FORBIDDEN) if is_refused else self.app
        await app(scope, receive, send)


def _is_local(headers: Headers) -> bool:
    """A tunnel may change the port. The server has no pages, so no origin is its own."""
    try:
        hosts = [urlsplit(f"//{host}").hostname or "" for host in headers.getlist("host")]
    except ValueError:
        return False
    # Linux connects a client of 0.0.0.0 to loopback. Unlike a name, that address cannot belong to a web page.
    return "origin" not in headers and all(is_loopback(host) or host == "0.0.0.0" for host in hosts)
