"""A suite names the error of a server that fails until the time is over. Its runs are in real child processes."""

from __future__ import annotations

import pytest

import halo_forge as hf
from support.runs.running import RIGHT
from support.servers.serving import Act, Body, answer, error, prompt_of, serving

pytestmark = [pytest.mark.nightly, pytest.mark.usefixtures("folder")]


def test_the_time_limit_is_not_blamed_for_a_server_that_keeps_failing() -> None:
    def act(number: int, body: Body) -> Act:
        if body["model"] == "bad" and "Say ok" in prompt_of(body):
            return error(500, "CUDA out of memory")
        return Act(answer(body, message={"content": RIGHT}))

    with serving(act, models=("good", "bad")) as server:
        models = {name: f"{server.url}#{name}" for name in ("good", "bad")}
        table = hf.suite({"models": models, "benchmarks": ["p.jsonl"], "samples": 1}, max_time=40).table

    (absent,) = table.absent
    assert absent.reason == f"the server at {server.url} fails (HTTP 500: CUDA out of memory)"
