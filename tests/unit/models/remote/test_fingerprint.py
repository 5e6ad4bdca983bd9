"""Whether a server still has the weights that a run started with."""

from __future__ import annotations

import subprocess
import sys
import threading
from contextlib import closing
from typing import Any

import pytest

from halo_forge.models.base import SamplingSettings
from halo_forge.models.messages import Message, Prompt, Request
from halo_forge.models.remote.connecting.address import parse_address
from halo_forge.models.remote.discovery.fingerprint import Match, compare_fingerprints
from halo_forge.models.remote.engine import OpenAIEngine
from support.servers.serving import Act, Body, serving

STEPS = [{"a": -0.5, "b": -1.5, "z": -9.0}, {"c": -0.1, "d": -3.0}]
BLOBS, TUNED = {"blobs": "a", "modelfile": "x"}, {"file": "a", "adapters": [1.0]}


def moved(by: float) -> dict[str, Any]:
    return {"logprobs": [{token: value - by for token, value in step.items()} for step in STEPS]}


@pytest.mark.parametrize(
    ("before", "now", "match"),
    [
        ({}, {}, Match.UNKNOWN),
        ({"size": 1}, {"size": 1}, Match.UNKNOWN),  # every checkpoint of a model has the same size
        ({"size": 1} | moved(0), {"size": 2} | moved(0), Match.OTHER),
        ({"digest": "a"}, {"digest": "a"}, Match.SAME),
        ({"file": "a"} | moved(0), {"file": "b"} | moved(0), Match.OTHER),
        ({"file": "a"} | moved(0), moved(0.001), Match.SAME),
        (moved(0), moved(0.05), Match.UNSURE),
        ({"path": "a"} | moved(0), {"path": "b"} | moved(0.05), Match.OTHER),
        ({"path": "a"} | moved(0), {"path": "b"} | moved(0), Match.SAME),  # the directory was moved
        ({"path": "a"}, {"path": "b"}, Match.OTHER),
        ({"path": "a"} | moved(0), {"path": "b"}, Match.UNSURE),  # a dry run, which generates nothing
        ({"file": "a", "path": "a"} | moved(0), {"file": "a", "path": "b"} | moved(0.05), Match.UNSURE),
        ({"adapters": []} | moved(0), {"adapters": [1.0]} | moved(0.05), Match.OTHER),
        (TUNED | {"path": "a"} | moved(0), TUNED | {"path": "b"} | moved(0.05), Match.OTHER),
        (TUNED | {"adapter_files": ["a"]}, TUNED | {"adapter_files": ["b"]}, Match.OTHER),
        ({"quantization": "Q8_0", "size": 1}, {"quantization": "Q8_0", "size": 1}, Match.UNKNOWN),
        ({"replies": list("abc")}, {"replies": list("abc")}, Match.SAME),
        ({"replies": list("abc")}, {"replies": list("abx")}, Match.UNSURE),
        ({"replies": list("abc")}, {"replies": list("xyz")}, Match.OTHER),
        (BLOBS | {"digest": "a"}, BLOBS | {"digest": "b"}, Match.SAME),  # another num_ctx
        (BLOBS | {"digest": "a"}, BLOBS | {"digest": "b", "modelfile": "y"}, Match.OTHER),
        (BLOBS | {"digest": "a"}, BLOBS | {"digest": "a", "modelfile": "y"}, Match.SAME),  # another Ollama
        ({"digest": "a"}, BLOBS | {"digest": "b"}, Match.OTHER),
        (moved(0), {"logprobs": [{"x": -0.1, "y": -5.0}]}, Match.OTHER),
        # The rest of the text follows from the first token, where two candidates were nearly tied.
        (
            {"logprobs": [{"a": -1.0, "b": -1.001}, {"c": -0.1}]},
            {"logprobs": [{"a": -1.001, "b": -1.0}, {}]},
            Match.SAME,
        ),
    ],
)
def test_only_a_clear_difference_means_other_weights(before: Body, now: Body, match: Match) -> None:
    assert compare_fingerprints(before, now).match is match


@pytest.mark.parametrize(("owner", "expected"), [("vllm", {"logprobs": STEPS}), ("a service", {})])
def test_only_a_server_of_ones_own_gets_the_test_prompt(owner: str, expected: Body) -> None:
    reply = Act({"choices": [{"text": "ac", "logprobs": {"top_logprobs": STEPS}}]})
    with (
        serving(lambda number, body: reply, owned_by=owner) as server,
        closing(OpenAIEngine(parse_address(server.url, {}), SamplingSettings())) as engine,
    ):
        assert engine.fingerprint() == expected
    assert len(server.asked) == len(expected)


def test_the_server_behind_llama_swap_is_recognised() -> None:
    pages: dict[str, Body] = {
        "/upstream/coder/v1/models": {"data": [{"id": "c.gguf", "owned_by": "llamacpp", "meta": {"n_params": 7}}]},
        "/upstream/coder/completion": {"completion_probabilities": [{"top_logprobs": [{"id": 1, "logprob": -0.5}]}]},
    }
    with (
        serving(models=("other", "coder"), owned_by="llama-swap", pages=pages) as server,
        closing(OpenAIEngine(parse_address(f"{server.url}#coder", {}), SamplingSettings())) as engine,
    ):
        assert engine.fingerprint() == {"n_params": 7, "logprobs": [{"1": -0.5}]}
        request = Request(Prompt("p", (Message("user", "?"),)))
        (reply,) = engine.reply([request], threading.Event())
    body = server.asked[-1].body
    assert (body["model"], body["top_k"], body["repeat_penalty"], reply.error) == ("coder", 0, 1.0, None)


def test_a_run_imports_the_http_client_only_for_a_server() -> None:
    code = "import sys, halo_forge.runs.execute; print('aiohttp' in sys.modules)"
    assert subprocess.check_output([sys.executable, "-c", code], text=True) == "False\n"
