"""A real llama-server and a real Ollama: a fine-tune under the same name is recognised, and a restart is none.

``FINE_TUNES`` may name a folder of GGUF files of one base model, which are then served in turn.
"""

from __future__ import annotations

import contextlib
import itertools
import os
import shutil
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import gguf
import pytest

from halo_forge.errors import StoreError
from support.runs.running import run, write_problems
from support.servers.real_servers import environment, free_port, started

pytestmark = [pytest.mark.nightly, pytest.mark.timeout(1800)]

type Serving = Callable[[Path, int, Path], contextlib.AbstractContextManager[str]]
"""Serves a file with the options of this number, with its own files in a folder. It gives the value of ``--model``."""

_LLAMA_OPTIONS = (
    ["--ctx-size", "1024"],
    ["--ctx-size", "2048", "--flash-attn", "off"],
    ["--ctx-size", "1024", "--cache-type-k", "q8_0"],
)


@contextlib.contextmanager
def llama_server(weights: Path, number: int, folder: Path) -> Iterator[str]:
    port, file = free_port(), shutil.copy(weights, folder / "coder.gguf")
    command = ["llama-server", "--model", str(file), "--port", str(port), "--threads", "1", "--parallel", "1"]
    with started([*command, "--no-warmup", *_LLAMA_OPTIONS[number % len(_LLAMA_OPTIONS)]], {}, port, folder) as server:
        yield f"{server.root}/v1"


@contextlib.contextmanager
def ollama(weights: Path, number: int, folder: Path) -> Iterator[str]:
    port = free_port()
    env = {"OLLAMA_HOST": f"127.0.0.1:{port}", "OLLAMA_MODELS": str(folder / "models"), "OLLAMA_NO_CLOUD": "1"}
    parameters = f"PARAMETER num_thread 1\nPARAMETER num_ctx {1024 * (1 + number % 2)}\n"
    (folder / "Modelfile").write_text(f"FROM {weights}\n{parameters}")
    with started(["ollama", "serve"], env, port, folder) as server:
        create = ["ollama", "create", "coder", "--file", str(folder / "Modelfile")]
        subprocess.run(create, env=environment(env, folder), check=True, capture_output=True)
        yield f"{server.root}/v1#coder"


def fine_tunes(base: Path, folder: Path) -> list[Path]:
    """The base, and a copy in which one attention matrix of each layer has moved by one step of its quantisation."""
    if given := os.environ.get("FINE_TUNES"):
        return sorted(Path(given).glob("*.gguf"))
    reader = gguf.GGUFReader(shutil.copy(base, folder / "tuned.gguf"), "r+")
    for tensor in reader.tensors:
        if tensor.name.endswith("attn_v.weight"):
            tensor.data[:, -1] ^= 1
    reader.data.flush()
    return [base, folder / "tuned.gguf"]


@pytest.mark.parametrize("serving", [llama_server, ollama])
def test_a_fine_tune_is_refused_and_a_restart_resumes(
    serving: Serving, model_path: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    write_problems("a")
    first, *tuned = fine_tunes(model_path, tmp_path)
    with serving(first, 0, tmp_path) as model:
        run(model=model, samples=1, max_tokens=4)

    for number, (old, new) in enumerate(itertools.pairwise([first, *tuned])):
        with serving(old, number + 1, tmp_path) as model:
            assert run(model=model, samples=2, max_tokens=4)[1].counts()[0] == (2, 1, 1)
        with serving(new, number + 1, tmp_path) as model:
            with pytest.raises(StoreError, match="other weights"):
                run(model=model, samples=2, max_tokens=4)
            run(model=model, samples=1, max_tokens=4, fresh=True)
