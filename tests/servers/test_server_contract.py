"""One contract for seven real model servers. ``make test-servers`` installs them, and sets the two variables below."""

from __future__ import annotations

import os
import threading
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import httpx2
import pytest

from halo_forge.errors import ModelError
from halo_forge.models.base import SamplingSettings
from halo_forge.models.remote.connecting.address import parse_address
from halo_forge.models.remote.engine import OpenAIEngine
from halo_forge.problems import load_problems
from halo_forge.results.caveats.limit_advice import can_finish
from halo_forge.results.schema import Result
from halo_forge.solvers.prompts import chat_messages
from support.patience import LONG_S
from support.runs.running import read_lines, run, write_lines
from support.servers.installed_servers import SERVERS, Installed
from support.servers.real_servers import AUTHORIZED, KEY
from support.servers.served_models import Weights, write_models

INSTALLATIONS = os.environ.get("SERVERS_DIRECTORY")
CHOSEN = (os.environ.get("SERVERS", "").split() or list(SERVERS)) if INSTALLATIONS else []
QUESTION = {"id": "add", "prompt": "Write a Python function add(a, b).", "tests": "assert add(1, 2) == 3"}
CODE = QUESTION | {"prompt": 'def add(a, b):\n    """Return the sum of a and b."""\n', "prompt_is_code": True}
SHOW_BASE_MODELS = ("llama-server", "ollama", "vllm")  # the others need --prompt-style
Serve = Callable[[str], Installed]

pytestmark = [pytest.mark.nightly, pytest.mark.usefixtures("sandbox")]


@pytest.fixture(scope="session")
def models(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Weights]:
    return write_models(tmp_path_factory.mktemp("models"))


@pytest.fixture(scope="module", params=CHOSEN)
def serve(
    request: pytest.FixtureRequest, models: dict[str, Weights], tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Serve]:
    """Gives the server with one of the `models`. Tests share it, because a start may take minutes."""
    running: dict[str, Installed] = {}

    def with_model(name: str) -> Installed:
        if name not in running:
            folder = tmp_path_factory.mktemp(f"{request.param}-{name}")
            running[name] = Installed(request.param, Path(str(INSTALLATIONS)), models[name], folder)
            running[name].start()
        return running[name]

    yield with_model
    for server in running.values():
        server.close()


@pytest.fixture(autouse=True)
def question(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    write_lines("p.jsonl", [QUESTION])


def measure(server: Installed, **settings: Any) -> Result:
    result, _ = run(**{"model": server.url + server.fragment, "samples": 1, "header": AUTHORIZED} | settings)
    assert (result.unscored, result.missing) == (0, 0)
    return result


def texts() -> list[str]:
    return [line["text"] for line in read_lines("r.samples.jsonl")]


def greedy_text(server: Installed, tokens: int) -> str:
    """The answer to a request that halo-forge has no part in."""
    messages = chat_messages(load_problems("p.jsonl").problems[0], SamplingSettings())
    body = {"model": server.asked_as, "messages": messages, "temperature": 0, "max_tokens": tokens}
    reply = httpx2.post(
        f"{server.url}/chat/completions", json=body, headers=AUTHORIZED, timeout=LONG_S, trust_env=False
    )
    return str(reply.raise_for_status().json()["choices"][0]["message"]["content"])


def test_a_run_without_a_limit_gives_a_direct_requests_greedy_text(serve: Serve) -> None:
    greedy_text(serve("chat"), 1)  # a prompt that is in the server's cache is computed in another order
    assert measure(serve("chat"), greedy=True).passed == 1
    assert texts() == [greedy_text(serve("chat"), 400)]


def test_samples_differ(serve: Serve) -> None:
    measure(serve("chat"), samples=6, temperature=1.5, max_tokens=12)
    assert len(set(texts())) >= 4


def test_a_cut_answer_is_reported_and_the_advice_for_it_works(serve: Serve) -> None:
    cut = measure(serve("chat"), max_tokens=5)
    assert cut.samples.cut == 1
    (start,) = texts()
    measure(serve("chat"), max_tokens=12, fresh=not can_finish(cut))
    assert len(texts()[0]) > len(start)
    assert texts()[0].startswith(start.rstrip()) or not can_finish(cut)


def test_a_restart_loses_nothing(serve: Serve) -> None:
    server, stored, is_over = serve("chat"), Path("r.generated.jsonl"), threading.Event()
    before: list[str] = []

    def restart_after_first_answer() -> None:
        while not is_over.wait(0.01):
            if stored.exists() and stored.read_text().endswith("\n"):
                server.close()
                before.extend(line["text"] for line in read_lines(str(stored)))
                server.start()
                return

    restart = threading.Thread(target=restart_after_first_answer)
    restart.start()
    try:
        result = measure(server, samples=4, max_tokens=16, concurrency=1)
    finally:
        is_over.set()
        restart.join()
    assert 0 < len(before) < result.samples.total == 4
    assert set(before) <= set(texts())
    assert result.tokens.truncated == 4  # no broken stream was taken for a whole answer


def test_an_effort_that_the_template_lacks_is_noticed_where_the_server_shows_its_template(serve: Serve) -> None:
    server = serve("chat")
    address, settings = parse_address(server.url + server.fragment, {}), SamplingSettings(reasoning_effort="low")
    if server.name == "llama-server":
        with pytest.raises(ModelError, match="has no reasoning effort"):
            OpenAIEngine(address, settings)
        return
    with closing(OpenAIEngine(address, settings, key=KEY)) as engine:
        assert ("reasoning_effort" in engine.omitted_settings) == (server.name in SHOW_BASE_MODELS)


def test_a_served_adapter_is_the_one_that_answers(serve: Serve) -> None:
    if serve("chat").name == "transformers":
        pytest.skip("transformers serve cannot load an adapter")
    with closing(serve("tuned")) as server:
        greedy_text(server, 1)
        measure(server, greedy=True, max_tokens=8)
        assert texts() == [greedy_text(server, 8)] != [greedy_text(serve("chat"), 8)]


def test_a_base_model_completes(serve: Serve) -> None:
    write_lines("p.jsonl", [CODE])
    with closing(serve("base")) as server:
        style = None if server.name in SHOW_BASE_MODELS else "completion"
        assert measure(server, greedy=True, prompt_style=style).passed == 1
    assert read_lines("r.samples.jsonl")[0]["form"] == "completion"
