"""Cloning, against git's own HTTP server on loopback, and the user's local clones."""

from __future__ import annotations

import os
import subprocess
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from halo_forge.tasks.dependencies.store import DependencyError
from halo_forge.tasks.swe_bench import clones
from support.problems.instances import commit_files, git

NAME = "acme/shapes"


class GitServer(ThreadingHTTPServer):
    """Serves the repositories below `root`.

    Attributes:
        mishaps: what happens to the next attempts: an HTTP status, "silence", or "cut" for half a pack.
    """

    def __init__(self, root: Path) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.root = root
        self.commit = commit_files(root / NAME, {"a": "first", "noise": os.urandom(100_000)})
        self.mishaps: list[int | str] = []
        self.mishap: int | str | None = None
        self.attempts = 0
        self.closing = threading.Event()


class _Handler(BaseHTTPRequestHandler):
    server: GitServer

    def do_GET(self) -> None:
        """Each attempt starts with the only GET."""
        server = self.server
        server.attempts += 1
        server.mishap = server.mishaps.pop(0) if server.mishaps else None
        if isinstance(server.mishap, int):
            self.send_error(server.mishap)
        elif server.mishap == "silence":
            server.closing.wait()
        else:
            self.do_POST()

    def do_POST(self) -> None:
        path, _, query = self.path.partition("?")
        env = {
            "PATH": os.environ["PATH"],
            "GIT_PROJECT_ROOT": str(self.server.root),
            "GIT_HTTP_EXPORT_ALL": "1",
            "GIT_PROTOCOL": self.headers.get("Git-Protocol", ""),
            "REQUEST_METHOD": self.command,
            "PATH_INFO": path,
            "QUERY_STRING": query,
            "CONTENT_TYPE": self.headers.get("Content-Type", ""),
        }
        request = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        output = subprocess.run(
            ["git", "http-backend"], env=env, input=request, capture_output=True, check=False
        ).stdout
        head, _, body = output.partition(b"\r\n\r\n")
        headers = dict(line.split(": ", 1) for line in head.decode().splitlines())
        self.send_response(int(headers.pop("Status", "200")[:3]))
        for name, value in {**headers, "Content-Length": str(len(body))}.items():
            self.send_header(name, value)
        self.end_headers()
        is_cut = self.server.mishap == "cut" and b"PACK" in body
        self.wfile.write(body[: len(body) // 2] if is_cut else body)

    def log_message(self, *_: object) -> None:
        pass


@pytest.fixture
def server(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[GitServer]:
    with GitServer(tmp_path / "host") as served:
        threading.Thread(target=served.serve_forever, args=(0.01,), daemon=True).start()
        monkeypatch.setattr(clones, "_HOST", f"http://127.0.0.1:{served.server_port}")
        monkeypatch.setattr(clones, "_PAUSES_S", (0.0, 0.0))
        monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
        monkeypatch.setenv("no_proxy", "127.0.0.1")
        monkeypatch.delenv(clones.VARIABLE, raising=False)
        yield served
        served.closing.set()
        served.shutdown()


@pytest.mark.parametrize("mishaps", [[], [503], [429, 502], ["cut"], ["silence"]], ids=str)
def test_a_clone_outlasts_temporary_failures(
    server: GitServer, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture, mishaps: list[int | str]
) -> None:
    if "silence" in mishaps:
        monkeypatch.setattr(clones, "_STALL_S", 3)
    server.mishaps += mishaps
    assert clones.open_clone(NAME).read(server.commit, "a") == b"first"
    assert caplog.messages[0].startswith("cloning acme/shapes, once, into ")
    assert sum("trying again" in message for message in caplog.messages) == len(mishaps)


@pytest.mark.parametrize(("name", "mishaps", "attempts"), [(NAME, [503] * 3, 3), ("no/such", [], 1), (NAME, [401], 1)])
def test_a_lasting_failure_is_one_line(server: GitServer, name: str, mishaps: list[int], attempts: int) -> None:
    server.mishaps += mishaps
    with pytest.raises(DependencyError, match=rf"\A{name} can't be cloned .* set HALO_FORGE_REPOS .*\Z"):
        clones.open_clone(name)
    assert (server.attempts, clones.needs_cloning(name)) == (attempts, True)


def test_a_clone_fetches_a_newer_commit_whatever_the_users_settings(
    server: GitServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "config").write_text("[clone]\ndefaultRemoteName = upstream\n")
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", str(tmp_path / "config"))
    monkeypatch.setenv("GIT_DEFAULT_HASH", "sha256")
    clone = clones.open_clone(NAME)
    newer = commit_files(server.root / NAME, {"a": "new"})
    server.mishaps.append(503)
    clone.require(newer)
    assert clone.read(newer, "a") == b"new"
    assert {Path(name).suffix for name in clone.pack(newer, tmp_path)} >= {".pack", ".idx"}
    with pytest.raises(DependencyError, match="the commit 111111111111 of acme/shapes can't be fetched"):
        clone.require("1" * 40)


def test_a_partial_clone_of_the_users_is_only_read(
    server: GitServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    newest = commit_files(server.root / NAME, {"a": "new"})
    git(server.root / NAME, "config", "uploadpack.allowFilter", "true")
    own = tmp_path / "own" / NAME
    git(tmp_path, "clone", "--quiet", "--filter=blob:none", f"{clones._HOST}/{NAME}", str(own))
    monkeypatch.setenv(clones.VARIABLE, str(tmp_path / "own"))
    before = (server.attempts, sorted(own.rglob("*")))

    clone = clones.open_clone(NAME)
    assert clone.pack(newest, tmp_path)  # its files were checked out
    with pytest.raises(DependencyError, match="is a partial clone that lacks a needed file; clone it without --filter"):
        clone.pack(server.commit, tmp_path)
    assert (server.attempts, sorted(own.rglob("*"))) == before
