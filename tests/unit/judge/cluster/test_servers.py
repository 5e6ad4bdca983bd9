"""What a run sends to the servers that judge for it."""

from __future__ import annotations

import threading
from contextlib import closing
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from halo_forge.judge.cluster.node import Installation, NodeJob
from halo_forge.judge.cluster.servers import ServerCluster
from halo_forge.verifiers.config import JudgeConfig


@pytest.mark.parametrize(("token", "header"), [("", None), ("secret", "Bearer secret")])
def test_a_token_is_sent_unless_it_is_empty(monkeypatch: pytest.MonkeyPatch, token: str, header: str | None) -> None:
    received = []

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            received.append(self.headers["Authorization"])
            self.send_response(200)
            self.end_headers()

    monkeypatch.setenv("HALO_FORGE_TOKEN", token)
    job = NodeJob(JudgeConfig(), frozenset(), reserves_cpus=True, installation=Installation("1", {}))
    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.handle_request, daemon=True).start()
        (judge,) = ServerCluster([f"http://127.0.0.1:{server.server_port}"], job, {}).new_judges()
        with closing(judge):
            judge.is_reachable()
    assert received == [header]
