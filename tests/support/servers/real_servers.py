"""A real Ollama and a real llama-server on loopback, with constructed models that think and then call a tool.

The models write as Qwen3.5 does, because Ollama has a renderer and a parser for it built in.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import secrets
import shutil
import socket
import subprocess
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path
from typing import Any

import httpx2
import pytest

from halo_forge._util.network import tls_context
from halo_forge._util.processes.child import Child
from support.models.small_gguf import talkative_gguf

THOUGHT = "Count first."
CONTEXT = 2048
KEY = f"sk-{secrets.token_hex(32)}"  # for a server that does not start without one
AUTHORIZED = {"Authorization": f"Bearer {KEY}"}
_START = "\n<function=bash>\n<parameter=command>\nseq 9\n"
MODELS = {
    "good": (THOUGHT, "\n</think>\n\n", "<tool_call>", f"{_START}</parameter>\n</function>\n", "</tool_call>"),
    "broken": (THOUGHT, "\n</think>\n\n", "<tool_call>", f"{_START}</function>\n", "</tool_call>"),
    "unanswered": (THOUGHT,),
    "drafting": ("Perhaps:\n```bash\necho ok\n```\n", "Wait.", "Yes.", "\n</think>\n\n", "```bash\necho ok\n```"),
}
"""What each model writes, token by token, after a prompt that has opened its thinking."""
SPARE_TOKENS = ("\u0120and", "def", "for", "\u0120the", "\u0120of")  # they get other texts
TEMPLATE = """\
{%- if tools %}<|im_start|>system
{% for tool in tools %}{{ tool | tojson }}{% endfor %}<|im_end|>
{% endif %}
{%- for message in messages %}
{%- if message.role == 'tool' %}<|im_start|>user
<tool_response>
{{ message.content }}
</tool_response>
{%- elif message.role == 'assistant' %}<|im_start|>assistant
<think>
{{ message.reasoning_content or '' }}
</think>

{{ message.content or '' }}
{%- for call in message.tool_calls or [] %}<tool_call>
<function={{ call.function.name }}>
{% for name, value in call.function.arguments | items %}<parameter={{ name }}>
{{ value }}
</parameter>
{% endfor %}</function>
</tool_call>
{%- endfor %}
{%- else %}<|im_start|>{{ message.role }}
{{ message.content }}
{%- endif %}<|im_end|>
{% endfor %}
{%- if add_generation_prompt %}<|im_start|>assistant
<think>
{% endif %}"""


@dataclass(frozen=True)
class RealServer:
    """A running server with all of `MODELS`. Its `log` has every prompt that it has rendered."""

    root: str
    log: Path

    def prompt_with_result(self, offset: int) -> str:
        """The first rendered prompt with a tool's result that the log has after `offset`. The log may lag behind."""
        while True:
            lines = self.log.read_bytes()[offset:].decode(errors="replace").split("\n")[:-1]
            if found := [line for line in lines if "<tool_response>\\nexit status" in line]:
                return found[0].replace("\\n", "\n")
            time.sleep(0.05)

    def converted_request(self, words: str) -> dict[str, Any]:
        """The chat completion that llama-server has made of a request with these words. The log may lag behind."""
        while not (found := re.search(rf"converted request: (.*{words}.*)\n", self.log.read_text(errors="replace"))):
            time.sleep(0.05)
        return dict(json.loads(found[1]))


def write_models(source: Path, folder: Path) -> None:
    """Write each of `MODELS` to ``NAME.gguf``."""
    for name, texts in MODELS.items():
        tokens = [text.replace(" ", "\u0120").replace("\n", "\u010a") for text in texts]
        shares = {last: {following: 1.0} for last, following in pairwise(["", *tokens, "<|im_end|>"])}
        talkative_gguf(source, folder / f"{name}.gguf", shares, dict(zip(SPARE_TOKENS, tokens, strict=False)), TEMPLATE)


@contextlib.contextmanager
def llama_server(
    models: Path, folder: Path, context: int = CONTEXT, *, is_verbose: bool = True
) -> Iterator[RealServer]:
    """llama-server as a router, which starts a process for a model when that is first asked for."""
    port = free_port()
    command = ["llama-server", "--models-dir", str(models), "--host", "127.0.0.1", "--port", str(port)]
    command += ["--ctx-size", str(context), "--parallel", "1", "--threads", "1", "--no-warmup", "--offline"]
    command += ["--verbose"] if is_verbose else []
    with started(command, {}, port, folder) as server:
        yield server


@contextlib.contextmanager
def ollama(models: Path, folder: Path) -> Iterator[RealServer]:
    """Ollama, with its home in `folder`."""
    port = free_port()
    env = {
        "OLLAMA_HOST": f"127.0.0.1:{port}",
        "OLLAMA_MODELS": str(folder / "models"),
        "OLLAMA_CONTEXT_LENGTH": str(CONTEXT),
        "OLLAMA_DEBUG": "2",
        "OLLAMA_NO_CLOUD": "1",
    }
    with started(["ollama", "serve"], env, port, folder) as server:
        for name in MODELS:
            file = folder / "Modelfile"
            file.write_text(f"FROM {models / name}.gguf\nRENDERER qwen3.5\nPARSER qwen3.5\nPARAMETER num_thread 1\n")
            create = ["ollama", "create", name, "--file", str(file)]
            subprocess.run(create, env=environment(env, folder), check=True, capture_output=True)
        yield server


@contextlib.contextmanager
def started(command: Sequence[str], env: Mapping[str, str], port: int, folder: Path) -> Iterator[RealServer]:
    if shutil.which(command[0]) is None:
        pytest.skip(f"there is no {command[0]} on the PATH (conda-forge has it)")
    server = RealServer(f"http://127.0.0.1:{port}", folder / "log")
    with (
        server.log.open("wb") as log,
        contextlib.closing(Child(list(command), stdout=log, stderr=log, env=environment(env, folder))) as child,
    ):
        while not _answers(server):
            assert child.process.poll() is None, server.log.read_text()
            time.sleep(0.05)
        yield server


def _answers(server: RealServer) -> bool:
    try:
        url = f"{server.root}/v1/models"
        reply = httpx2.get(url, headers=AUTHORIZED, verify=tls_context(), trust_env=False, timeout=60)
    except httpx2.TransportError:
        return False
    return reply.is_success


def environment(more: Mapping[str, str], folder: Path) -> dict[str, str]:
    return {"PATH": os.environ["PATH"], "HOME": str(folder), "TMPDIR": str(folder), **more}


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])
