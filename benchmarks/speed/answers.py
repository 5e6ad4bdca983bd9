"""Python problems with answers as long as those of a thinking model, and a server that gives such answers at once."""

from __future__ import annotations

import json
import random
import re
import threading
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

_THOUGHTS = (
    "The list may be empty, so the result has to start at the offset.",
    "Wait, let me check the example again: `[1, 2]` has two items.",
    "A loop takes O(n), and nothing is quicker.",
    "Negative values need no special case.",
)


def write_lines(file: Path, rows: Iterable[object]) -> None:
    file.write_text("".join(json.dumps(row) + "\n" for row in rows))


def _function(number: int, offset: int) -> str:
    return f"def total_{number}(values):\n    return sum(values) + {offset}\n"


def problem(number: int) -> dict[str, str]:
    tests = (f"assert total_{number}({list(range(size))}) == {sum(range(size)) + number}" for size in range(7))
    return {
        "id": f"total-{number}",
        "language": "python",
        "prompt": f"Write a Python function total_{number}(values) that returns their sum plus {number}.",
        "tests": "\n".join(tests),
        "solution": _function(number, number),
    }


def answer(number: int, seed: int) -> str:
    """An answer of 2 to 20 kB, with a wrong draft in its thinking. Six in ten are right."""
    draw = random.Random(f"{number} {seed}")
    before, after = ("\n".join(draw.choices(_THOUGHTS, k=draw.randint(20, 190))) for _ in range(2))
    thinking = f"{before}\n\n```python\n{_function(number, -1)}```\n\n{after}"
    code = _function(number, number if draw.random() < 0.6 else number + 1)
    return f"<think>\n{thinking}\n</think>\n\nThis adds them:\n\n```python\n{code}# {seed}\n```\n"


class _Model(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if self.path.endswith("/models"):
            self._send("application/json", json.dumps({"data": [{"id": "quick"}]}))
        else:
            self.send_error(404)

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        asked = re.search(r"total_(\d+)", body)
        message = {"content": answer(int(asked[1]), 0) if asked else "OK"}
        choice = {"index": 0, "finish_reason": "stop"}
        usage = {"prompt_tokens": 30, "completion_tokens": len(message["content"]) // 4}
        if json.loads(body).get("stream"):
            event = json.dumps({"choices": [choice | {"delta": message}], "usage": usage})
            self._send("text/event-stream", f"data: {event}\n\ndata: [DONE]\n\n")
        else:
            self._send("application/json", json.dumps({"choices": [choice | {"message": message}], "usage": usage}))

    def _send(self, content_type: str, text: str) -> None:
        self.send_response(200)
        self.send_header("Content-Type", content_type)
        self.end_headers()
        self.wfile.write(text.encode())

    def log_message(self, format: str, *args: Any) -> None:
        """The table is the only output."""


@contextmanager
def quick_model() -> Iterator[str]:
    """The URL of a server with OpenAI's API."""
    with ThreadingHTTPServer(("127.0.0.1", 0), _Model) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}/v1"
        server.shutdown()
