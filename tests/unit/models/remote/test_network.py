"""Headers, private certificates and proxies."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from halo_forge._util.network import proxy_for
from halo_forge.errors import UserError
from halo_forge.models.base import SamplingSettings
from halo_forge.models.remote.connecting.address import Address
from halo_forge.models.remote.connecting.credentials import Credentials, parse_headers
from halo_forge.models.remote.engine import OpenAIEngine
from support.servers.https import serving_files
from support.servers.proxies import proxying
from support.servers.real_servers import free_port


@pytest.fixture(autouse=True)
def plain_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in list(os.environ):
        if name.upper().endswith(("_PROXY", "_CA_BUNDLE")) or name.startswith("SSL_CERT"):
            monkeypatch.delenv(name)


@pytest.fixture
def private(tmp_path: Path) -> Iterator[str]:
    """An HTTPS server whose certificate is ``server.pem``."""
    with serving_files(tmp_path) as server:
        server.files["/v1/models"] = b'{"data": [{"id": "coder"}]}'
        yield f"https://{server.host}/v1"


def model_at(url: str, *, is_local: bool = False) -> str:
    with closing(OpenAIEngine(Address(url, None, is_local), SamplingSettings())) as engine:
        return engine.info.name


@pytest.mark.parametrize("variable", ["SSL_CERT_FILE", "REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE"])
def test_a_private_authority_is_trusted_once_a_variable_names_it(
    variable: str, private: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with pytest.raises(UserError, match=r"is not trusted .* set SSL_CERT_FILE"):
        model_at(private)
    monkeypatch.setenv(variable, "missing.pem")
    with pytest.raises(UserError, match=f"{variable} is missing.pem: No such file"):
        model_at(private)
    monkeypatch.setenv(variable, str(tmp_path / "server.pem"))
    assert model_at(private, is_local=True) == "coder"


@pytest.mark.parametrize("scheme", ["http", "socks5", "socks5h"])
def test_a_proxy_carries_the_requests(
    scheme: str, private: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "server.pem"))
    monkeypatch.setenv("NO_PROXY", "::1/128,.example.org")
    with proxying() as proxy:
        monkeypatch.setenv("HTTPS_PROXY", f"{scheme}://me:right@{proxy.host}")
        assert model_at(private) == "coder"
    assert proxy.tunnels == 1


@pytest.mark.parametrize("login", ["me:hunter2", "CORP\\me:hunter2", "me@corp:hunter2#/[?", "me:hunter2%40 ü"])
def test_a_proxys_refusal_names_the_proxy_and_not_its_password(
    login: str, private: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    with proxying() as proxy:
        monkeypatch.setenv("ALL_PROXY", f"http://{login}@{proxy.host}")
        for url in (private, private.replace("https", "http")):
            with pytest.raises(UserError, match="the proxy in ALL_PROXY answers with HTTP 407") as raised:
                model_at(url)
            assert "hunter2" not in str(raised.value)


@pytest.mark.extended
def test_a_proxy_that_is_down_is_not_taken_for_the_server(private: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("https_proxy", f"127.0.0.1:{free_port()}")
    with pytest.raises(UserError, match=r"the proxy in https_proxy fails .* correct that variable"):
        model_at(private)


@pytest.mark.parametrize(
    ("entry", "host", "is_exempt"),
    [
        ("*", "a.example", True),
        (".corp.example", "llm.corp.example", True),
        ("corp.example", "othercorp.example", False),
        ("a.example:8000", "a.example:8000", True),
        ("http://a.example:8000/v1", "a.example:8000", True),
        ("a.example:8000", "a.example:9000", False),
        ("::1/128, 127.0.0.0/8", "127.0.0.2", True),
    ],
)
def test_no_proxy_takes_domains_and_networks(
    entry: str, host: str, is_exempt: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HTTP_PROXY", "127.0.0.1:3128")
    monkeypatch.setenv("NO_PROXY", entry)
    assert (proxy_for(f"http://{host}/v1") is None) is is_exempt


@pytest.mark.parametrize(
    "header", ["X-Team: hunter2", "Cookie: a=hunter2", "X=hunter2\nY: 1", "X=$UNSET", "1:X=hunter2"]
)
def test_a_wrong_header_is_refused_without_its_value(header: str) -> None:
    with pytest.raises(UserError, match="--header") as raised:
        Credentials.of(None, parse_headers([header]), {})
    assert "hunter2" not in str(raised.value)
