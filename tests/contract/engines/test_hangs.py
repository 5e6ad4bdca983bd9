"""A child that does nothing is ended in every phase, with its last words. One that is only slow is left alone."""

from __future__ import annotations

import os
import re
import sys
import threading
import time
from contextlib import closing
from pathlib import Path

import pytest

from halo_forge._util.processes import hangs
from halo_forge.errors import ChildHung, EngineError, ModelError, TrainingError, UserError
from halo_forge.models.llamacpp import program
from halo_forge.models.llamacpp.build import ServerPlan
from halo_forge.models.vllm.process import VllmProcess
from halo_forge.training import child
from halo_forge.training.job import TrainSettings
from halo_forge.training.raft.phases import Trainer
from halo_forge.training.raft.plan import CyclePaths
from halo_forge.types import JSONObject
from support.patience import LONG_S

pytestmark = pytest.mark.extended

LIMIT_S = 2
ENDED = f"printed nothing for {LIMIT_S} s .* and was ended; its last words: waiting for the driver"
HANG = "print('waiting for the driver', file=sys.stderr, flush=True); time.sleep(600)"
NEVER = threading.Event()


@pytest.fixture(autouse=True)
def stand_ins(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Children find the programs and the modules in `tmp_path` first."""
    monkeypatch.setenv(hangs.VARIABLE, str(LIMIT_S))
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")


def write(file: Path, code: str) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(f"#!{sys.executable}\nimport os, subprocess, sys, time\n{code}\n")
    file.chmod(0o755)


def listen(folder: Path, code: str) -> int:
    write(folder / "phase.py", code)
    with (folder / "log").open("w+b") as log:
        return child.listen(["phase"], NEVER, print, log.fileno())


def test_a_child_that_polls_for_something_hangs(tmp_path: Path) -> None:
    with pytest.raises(ChildHung, match="it had printed nothing"):
        listen(tmp_path, "while True: time.sleep(0.2)")


@pytest.mark.parametrize(
    "work",
    [
        pytest.param("open('/dev/zero', 'rb', 0).read(1000)", id="a download"),
        pytest.param("print('.', end='', file=sys.stderr, flush=True)", id="a progress bar"),
        pytest.param("subprocess.run([sys.executable, '-c', 'sum(range(10**7))'])", id="a compiler"),
    ],
)
def test_slow_work_is_no_hang(work: str, tmp_path: Path) -> None:
    code = f"until = time.monotonic() + {2 * LIMIT_S}\nwhile time.monotonic() < until: {work}; time.sleep(0.4)"
    assert listen(tmp_path, code) == 0


@pytest.mark.parametrize("text", ["5 min", "-1"])
def test_a_limit_that_is_no_time_is_refused(text: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(hangs.VARIABLE, text)
    with pytest.raises(UserError, match="give a number of seconds"):
        hangs.limit_s()


@pytest.mark.parametrize("stage", ["starting the trainer", "training", "merging"])
def test_a_trainer_that_hangs(stage: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    announce = "" if stage.startswith("starting") else f"""print('{{"stage": "{stage}"}}', flush=True)"""
    write(tmp_path / "trainer", f"{announce}\n{HANG}")
    monkeypatch.setattr(child, "python_module", lambda *_: [str(tmp_path / "trainer")])
    trainer = Trainer(1, NEVER, lambda event: None)
    with pytest.raises(TrainingError, match=f"^while {stage}, the process that trains .*{ENDED}"):
        trainer.train(tmp_path, CyclePaths(tmp_path / "cycle"), TrainSettings())


# As vLLM does on a GPU, this one forks a process while it starts, and waits for it.
VLLM = """
import multiprocessing
from types import SimpleNamespace

def start(): {start}

class LLMEngine:
    model_config = SimpleNamespace(max_model_len=100)
    renderer = SimpleNamespace(render_cmpl=list)
    engine_core = SimpleNamespace(shutdown=list)
    requests = []

    @classmethod
    def from_engine_args(cls, arguments):
        time.sleep(0.2)  # until the thread that reads our messages is waiting
        fork = multiprocessing.get_context("fork").Process(target=start)
        fork.start()
        fork.join()
        return cls()

    def add_request(self, *request, **options): self.requests.append(request)
    def has_unfinished_requests(self): return bool(self.requests)
    def step(self): {step}
"""


def vllm(folder: Path, start: str = "pass") -> VllmProcess:
    write(folder / "vllm/__init__.py", "SamplingParams = dict")
    write(folder / "vllm/engine/arg_utils.py", "EngineArgs = dict")
    write(folder / "vllm/v1/engine/llm_engine.py", VLLM.format(start=start, step=HANG))
    return VllmProcess({"arguments": {}, "sampling": {}, "adapter": None}, {})


def next_message(process: VllmProcess) -> JSONObject:
    until = time.monotonic() + LONG_S
    while (message := process.receive(0.1)) is None:
        assert time.monotonic() < until
    return message


def test_vllm_that_hangs_while_it_starts(tmp_path: Path) -> None:
    process = vllm(tmp_path, start=HANG)
    try:
        assert re.search(ENDED, next_message(process)["failed"])
    finally:
        process.close(0.0)


def test_vllm_forks_and_may_be_idle_but_must_not_hang_with_a_request(tmp_path: Path) -> None:
    process = vllm(tmp_path)
    try:
        assert next_message(process) == {"ready": 100}
        assert process.receive(1.5 * LIMIT_S) is None
        process.send({"ask": 0, "prompt": [1], "sampling": {}})
        assert re.search(ENDED, next_message(process)["failed"])
    finally:
        process.close(0.0)


LLAMA_SERVER = """
from http.server import BaseHTTPRequestHandler, HTTPServer

if "--model" not in sys.argv: sys.exit()
{load}

class Handler(BaseHTTPRequestHandler):
    def log_message(self, *_): pass
    def do_POST(self): {generate}
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(sys.argv[sys.argv.index("--alias") + 1].encode())

HTTPServer(("127.0.0.1", int(sys.argv[sys.argv.index("--port") + 1])), Handler).serve_forever()
"""


def test_a_llama_server_that_hangs_while_it_loads(tmp_path: Path) -> None:
    write(tmp_path / program.NAME, LLAMA_SERVER.format(load=HANG, generate="pass"))
    with pytest.raises(ModelError, match=ENDED):
        program.build().load(ServerPlan(tmp_path / "model.gguf", 256), NEVER)


def test_a_llama_server_may_be_idle_but_must_not_hang_with_a_request(tmp_path: Path) -> None:
    write(tmp_path / program.NAME, LLAMA_SERVER.format(load="", generate=HANG))
    with closing(program.build().load(ServerPlan(tmp_path / "model.gguf", 256), NEVER)) as model:
        time.sleep(1.5 * LIMIT_S)
        with pytest.raises(EngineError, match=ENDED):  # these last words show that it was alive
            model.generate({"prompt": "?"}, lambda chunk: False)
