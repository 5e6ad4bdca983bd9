"""Opens the connections to a model's server, through a proxy if there is one, and says why that has failed.

It uses aiohttp, whose parser is written in C. Long thinking makes streamed tokens a run's main cost on this machine.

Limits: a reply with both ``Content-Length`` and ``Transfer-Encoding`` is invalid HTTP, and counts as a failure.
"""

from __future__ import annotations

import os
from http import HTTPStatus
from typing import Any

import aiohttp
import aiohttp_socks

from halo_forge._util.network import CERTIFICATE_ADVICE, proxy_for, tls_context
from halo_forge.errors import ModelError
from halo_forge.models.remote.connecting.address import Address
from halo_forge.models.remote.failures import ProxyFailed, TransientError, one_line
from halo_forge.version import __version__

LIBRARY = f"aiohttp {aiohttp.__version__}"
_SOCKS_ERRORS = (aiohttp_socks.ProxyError, aiohttp_socks.ProxyConnectionError, aiohttp_socks.ProxyTimeoutError)
ERRORS = (aiohttp.ClientError, aiohttp.http.HttpProcessingError, OSError, EOFError, *_SOCKS_ERRORS)
CONNECT_ERRORS = (aiohttp.ClientConnectorError, aiohttp.ConnectionTimeoutError)

_CONNECT_TIMEOUT_S = 10.0
_KEEP_ALIVE_S = 4.0  # uvicorn closes an idle connection after five seconds
_MAX_HEADER_BYTES = 2**16


class Connections:
    """A pool of connections to one server. Raises `UserError` for a mistake in a variable of the environment."""

    def __init__(self, address: Address) -> None:
        self._base, self._revealed = address.base, address.revealed
        self.proxy = None if address.is_local else proxy_for(address.base)
        urls = (address.base, "" if self.proxy is None else self.proxy.url)
        self._tls = tls_context() if any(url.lower().startswith("https") for url in urls) else True
        self._session: aiohttp.ClientSession | None = None  # it belongs to the event loop that first uses it

    async def send(self, url: str, body: bytes | None, headers: dict[str, str]) -> aiohttp.ClientResponse:
        """Start a request. Redirects are not followed, because they could take the key to another server."""
        self._session = self._session or self._new_session()
        method, kind = ("GET", {}) if body is None else ("POST", {"content-type": "application/json"})
        proxy = None if self.proxy is None or self.proxy.is_socks else self.proxy.url
        response = await self._session.request(
            method, self._revealed(url), data=body, headers=headers | kind, proxy=proxy, allow_redirects=False
        )
        if proxy is not None and response.status == HTTPStatus.PROXY_AUTHENTICATION_REQUIRED:
            response.close()
            raise self._proxy_refusal(response.status)
        return response

    async def aclose(self) -> None:
        if self._session is not None:
            await self._session.close()

    def explained(self, error: Exception) -> Exception | None:
        """The exception for one of `ERRORS` that concerns a certificate or the proxy; otherwise ``None``."""
        if isinstance(error, aiohttp.ClientConnectorCertificateError):
            error = error.certificate_error
        if (why := getattr(error, "verify_message", None)) is not None:
            return ModelError(f"the certificate of {self._base} is not trusted ({why}); {CERTIFICATE_ADVICE}")
        if self.proxy is None:
            return None
        # The texts of the next two have the proxy's URL, with its password.
        if isinstance(error, aiohttp.InvalidURL):
            return ModelError(f"{self.proxy.variable} or {self._base} is not a valid URL; correct it")
        if isinstance(error, aiohttp.ClientHttpProxyError):
            return self._proxy_refusal(error.status)
        if isinstance(error, (aiohttp.ClientProxyConnectionError, aiohttp.ClientConnectorDNSError, *_SOCKS_ERRORS)):
            return ProxyFailed(f"the proxy in {self.proxy.variable} fails ({words_of(error)})")
        return None

    def _proxy_refusal(self, status: int) -> ModelError | TransientError:
        assert self.proxy is not None
        what = f"the proxy in {self.proxy.variable} answers with HTTP {status}"
        if status == HTTPStatus.PROXY_AUTHENTICATION_REQUIRED:
            return ModelError(f"{what}; give it a valid login, as in http://USER:PASSWORD@HOST:PORT")
        return ProxyFailed(what)

    def _new_session(self) -> aiohttp.ClientSession:
        pool: dict[str, Any] = {"limit": 0, "ssl": self._tls, "keepalive_timeout": _KEEP_ALIVE_S}
        connector: aiohttp.TCPConnector
        if self.proxy is not None and self.proxy.is_socks:
            connector = aiohttp_socks.ProxyConnector.from_url(self.proxy.url.replace("5h:", "5:", 1), rdns=True, **pool)
        else:
            connector = aiohttp.TCPConnector(**pool)
        return aiohttp.ClientSession(
            connector=connector,
            headers={"user-agent": f"halo-forge/{__version__}"},
            timeout=aiohttp.ClientTimeout(total=None, sock_connect=_CONNECT_TIMEOUT_S),
            cookie_jar=aiohttp.DummyCookieJar(),  # a load balancer's cookie would send all requests to one replica
            max_field_size=_MAX_HEADER_BYTES,
        )


def words_of(error: Exception) -> str:
    """What one of `ERRORS` says, on one line."""
    if isinstance(error, aiohttp.ClientPayloadError):
        return "the connection was closed in the middle of the reply"
    if isinstance(error, aiohttp.ClientConnectorError):
        cause = error.os_error
        why = os.strerror(cause.errno) if isinstance(cause, ConnectionError) and cause.errno else cause.strerror
        return f"no connection: {one_line(why or str(cause))}"
    return one_line(str(getattr(error, "message", error))) or type(error).__name__
