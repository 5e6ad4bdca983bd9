"""Run a command with a scripted teacher for agents on `composed`: a server that knows the reference solutions.

    python -m benchmarks.raft.scripted_teacher composed:150 --port 8123 -- halo-forge benchmark full … \
        --agent-format text --teacher http://127.0.0.1:8123/v1

In each episode, the teacher writes solution.py with one command, and then says that it is done. The request's seed
decides whether the program is right. A wrong one is the reference of another problem under this problem's name, so a
sham learns the format from every episode, but a right program only from some.
"""

from __future__ import annotations

import argparse
import json
import random
import subprocess
import sys
import threading
from collections.abc import Sequence
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from halo_forge.problems import load_problems
from halo_forge.tasks.single_file import describe
from halo_forge.types import Problem

RIGHT_SHARE = 0.6
MODELS = {"data": [{"id": "scripted-teacher", "max_model_len": 32_768}]}


def reply(problems: Sequence[Problem], request: dict[str, Any]) -> str:
    """The teacher's next reply."""
    messages = request["messages"]
    problem = next((one for one in problems if describe(one) == messages[-1]["content"]), None)
    if problem is None:
        return "The function is in solution.py."
    draw = random.Random(request["seed"])
    solved = problem if draw.random() < RIGHT_SHARE else draw.choice(problems)
    program = str(solved.solution).replace(f"def {solved.entry_point}(", f"def {problem.entry_point}(")
    return f"```bash\ncat > solution.py <<'EOF'\n{program.strip()}\nEOF\n```"


def server_for(problems: Sequence[Problem], port: int) -> ThreadingHTTPServer:
    """A server with OpenAI's chat API on loopback."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self._send(MODELS if self.path == "/v1/models" else None)

        def do_POST(self) -> None:
            request = json.loads(self.rfile.read(int(self.headers["content-length"])))
            if self.path != "/v1/chat/completions":
                self._send(None)
                return
            message = {"role": "assistant", "content": reply(problems, request)}
            self._send({"choices": [{"index": 0, "finish_reason": "stop", "message": message}]})

        def _send(self, body: dict[str, Any] | None) -> None:
            content = json.dumps(body or {"error": {"message": "not found"}}).encode()
            self.send_response(404 if body is None else 200)
            self.send_header("content-type", "application/json")
            self.send_header("content-length", str(len(content)))
            self.end_headers()
            self.wfile.write(content)

        def log_message(self, *_: Any) -> None:
            pass

    return ThreadingHTTPServer(("127.0.0.1", port), Handler)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("prompts")
    parser.add_argument("--port", type=int, default=8123)
    parser.add_argument("command", nargs="+")
    given = parser.parse_args()
    # The port is fixed, because a run resumes only with the same teacher's address.
    with server_for(load_problems(given.prompts).problems, given.port) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        return subprocess.run(given.command, check=False).returncode


if __name__ == "__main__":
    sys.exit(main())
