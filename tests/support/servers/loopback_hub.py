"""A hub on this machine: models and data sets, as huggingface_hub asks for them."""

from __future__ import annotations

import contextlib
import hashlib
import json
import re
import threading
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

REVISION = "0123456789abcdef0123456789abcdef01234567"
_FILE = re.compile(r"/((?:datasets/)?[^/]+/[^/]+)/resolve/([^/]+)/(.+)")
_ABOUT = re.compile(r"/api/(?:models/|(?=datasets/))((?:datasets/)?[^/]+/[^/]+)(?:/revision/([^/]+))?")
_TREE = re.compile(r"/api/models/([^/]+/[^/]+)/tree/.*")


@dataclass
class Trouble:
    """What goes wrong at a hub.

    Attributes:
        refusal: status and headers of every answer.
        cuts: how many downloads of a file are cut in the middle.
        stated_bytes: the size that is listed for each file, instead of its own.
        sent: names of the files that were downloaded, once for each request.
    """

    refusal: tuple[int, Mapping[str, str]] | None = None
    cuts: int = 0
    stated_bytes: int | None = None
    sent: list[str] = field(default_factory=list)


@contextlib.contextmanager
def hub_with(
    files: Mapping[str, bytes], cards: Mapping[str, Any] | None = None, trouble: Trouble | None = None
) -> Iterator[str]:
    """The address of a hub with `files`, whose names are ``owner/repository/file``, for data sets ``datasets/owner/…``.

    Every commit that is asked for has the same files; branches are at `REVISION`.

    Args:
        cards: what the card of a data set says, by ``datasets/owner/repository``.
    """
    trouble = Trouble() if trouble is None else trouble

    class Hub(BaseHTTPRequestHandler):
        def do_HEAD(self) -> None:
            self._answer()

        def do_GET(self) -> None:
            content = self._answer()
            if "/resolve/" in self.path and content:
                trouble.sent.append(self.path.rpartition(f"{REVISION}/")[2])
                if trouble.cuts and len(content) > 1000:
                    trouble.cuts -= 1
                    content = content[: len(content) // 2]
                    self.close_connection = True
            self.wfile.write(content)

        def _answer(self) -> bytes:
            status, headers, content = self._found() if trouble.refusal is None else (*trouble.refusal, b"")
            self.send_response(status)
            for name, value in headers.items():
                self.send_header(name, value)
            self.send_header("Content-Length", str(len(content)))
            self.end_headers()
            return content

        def _found(self) -> tuple[int, Mapping[str, str], bytes]:
            path = self.path.partition("?")[0]
            if found := _TREE.fullmatch(path):
                return 200, {"Content-Type": "application/json"}, self._tree(found[1])
            if found := _ABOUT.fullmatch(path):
                about = self._about(found[1], _commit(found[2]))
                return (404, {"X-Error-Code": "RepoNotFound"}, b"") if about is None else (200, {}, about)
            file = _FILE.fullmatch(path)
            content = None if file is None else files.get(f"{file[1]}/{file[3]}")
            if file is None or content is None:
                return 404, {"X-Error-Code": "EntryNotFound"}, b""
            headers = {"X-Repo-Commit": _commit(file[2]), "ETag": f'"{hashlib.sha256(content).hexdigest()}"'}
            start = re.fullmatch(r"bytes=(\d+)-", self.headers.get("Range", ""))
            if start is None:
                return 200, headers, content
            span = f"bytes {start[1]}-{len(content) - 1}/{len(content)}"
            return 206, headers | {"Content-Range": span}, content[int(start[1]) :]

        def _tree(self, repository: str) -> bytes:
            inside = {path.removeprefix(f"{repository}/"): content for path, content in files.items()}
            return json.dumps(
                [
                    {"type": "file", "path": path, "size": len(content), "oid": hashlib.sha1(content).hexdigest()}
                    for path, content in inside.items()
                ]
            ).encode()

        def _about(self, name: str, commit: str) -> bytes | None:
            inside = [file.removeprefix(f"{name}/") for file in files if file.startswith(f"{name}/")]
            siblings: list[dict[str, Any]] = [{"rfilename": file} for file in inside]
            if "blobs=" in self.path:
                for one in siblings:
                    one["size"] = trouble.stated_bytes or len(files[f"{name}/{one['rfilename']}"])
            card = (cards or {}).get(name)
            about = {"id": name.removeprefix("datasets/"), "sha": commit, "siblings": siblings, "cardData": card}
            return json.dumps(about).encode() if inside else None

        def log_message(self, format: str, *arguments: object) -> None:
            """Nothing."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Hub) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def _commit(revision: str | None) -> str:
    return revision if revision is not None and re.fullmatch(r"[0-9a-f]{40}", revision) else REVISION
