"""Reads the usual variables for private certificates and proxies. It opens no connection.

A mistake in one raises `UserError`, which names the variable. A proxy's URL is never shown: it may hold a password.
"""

from __future__ import annotations

import contextlib
import functools
import ipaddress
import os
import ssl
import urllib.request
from dataclasses import dataclass, field
from ipaddress import ip_address
from urllib.parse import quote, urlsplit

import certifi

from halo_forge.errors import UserError, quote_path

CERTIFICATE_ADVICE = "if its authority is a private one, set SSL_CERT_FILE to that authority's certificate"
_OPENSSL_VARIABLES = ("SSL_CERT_FILE", "SSL_CERT_DIR")  # these replace the public authorities
_OTHER_VARIABLES = ("REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE")  # these add to them
_PROXY_SCHEMES = ("http", "https", "socks5", "socks5h")


@dataclass(frozen=True, slots=True)
class Proxy:
    """A proxy, and the variable that names it."""

    variable: str
    url: str = field(repr=False)

    @property
    def is_socks(self) -> bool:
        return self.url.startswith("socks")


def tls_context(pip_cert: str | None = None) -> ssl.SSLContext:
    """A context that trusts the authorities which pip or the environment names, else the system's and public ones."""
    if pip_cert:
        return _context_with("PIP_CERT", os.path.expanduser(pip_cert))
    named = tuple((name, path) for name in (*_OPENSSL_VARIABLES, *_OTHER_VARIABLES) if (path := os.environ.get(name)))
    return _context_with(*named[0]) if named else _context_with("certifi", certifi.where())


@functools.cache  # a context is slow to create
def _context_with(variable: str, path: str) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    if variable not in _OPENSSL_VARIABLES:
        context.load_default_certs()
    if variable in _OTHER_VARIABLES:
        context.load_verify_locations(certifi.where())
    try:
        is_folder = any(map(os.path.isdir, path.split(os.pathsep)))
        context.load_verify_locations(**{"capath" if is_folder else "cafile": path})
    except OSError as error:
        why = "it has no certificate in the PEM format" if isinstance(error, ssl.SSLError) else error.strerror
        raise UserError(f"{variable} is {quote_path(path)}: {why}; correct or unset the variable") from None
    return context


def proxy_for(url: str) -> Proxy | None:
    """The proxy for a URL, from ``HTTPS_PROXY``, ``HTTP_PROXY`` or ``ALL_PROXY``, unless ``NO_PROXY`` has its host."""
    target, proxies = urlsplit(url), urllib.request.getproxies_environment()
    kind = next((kind for kind in (target.scheme, "all") if kind in proxies), None)
    exempt = proxies.get("no", "").lower().replace(",", " ").split()
    if kind is None or any(_covers(entry, target.hostname or "", target.port) for entry in exempt):
        return None

    variable = f"{kind}_proxy" if os.environ.get(f"{kind}_proxy") else f"{kind.upper()}_PROXY"
    proxy = _with_escaped_login(proxies[kind] if "://" in proxies[kind] else f"http://{proxies[kind]}")
    with contextlib.suppress(ValueError):
        parts = urlsplit(proxy)
        if parts.scheme in _PROXY_SCHEMES and parts.hostname and parts.port != 0:
            lacks_port = parts.port is None and parts.scheme.startswith("socks")
            return Proxy(variable, f"{proxy.rstrip('/')}:1080" if lacks_port else proxy)
    raise UserError(f"{variable} is not the URL of a proxy; write for example http://HOST:3128 or socks5://HOST:1080")


def _with_escaped_login(url: str) -> str:
    """People type a login as it is, such as ``CORP\\ann``. The HTTP libraries would refuse it, and quote the URL."""
    scheme, _, rest = url.partition("://")
    login, at, host = rest.rpartition("@")
    return f"{scheme}://{quote(login, safe=':%', errors='surrogateescape')}{at}{host}"


def _covers(entry: str, host: str, port: int | None) -> bool:
    """Whether an entry of ``NO_PROXY`` (a domain, a URL, an address or a network) includes a host."""
    with contextlib.suppress(ValueError):
        return ipaddress.ip_address(host) in ipaddress.ip_network(entry.strip("[]"), strict=False)
    domain = entry.rpartition("://")[2].partition("/")[0].lstrip("*.").removesuffix(f":{port}")
    return entry == "*" or f".{host}".endswith(f".{domain}")


def is_loopback(host: str) -> bool:
    try:
        return host == "localhost" or ip_address(host).is_loopback
    except ValueError:
        return False
