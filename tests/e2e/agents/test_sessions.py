"""``serve --prompts``: episodes through NeMo Gym's routes, with requests as its agents and verifiers send them."""

from __future__ import annotations

import json
import re
import signal
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import httpx2
import pytest
import yaml

from e2e.conftest import HALO_FORGE, CommandLine
from halo_forge.cli import STOPPED
from support.episodes.agents import FIX, project
from support.patience import LONG_S, SOON_S

pytestmark = [pytest.mark.nightly, pytest.mark.usefixtures("sandbox")]

SESSIONS, IDLE_S = 2, 3


@contextmanager
def serving_episodes(folder: Path, *options: str) -> Iterator[httpx2.Client]:
    """A client of a new server, which has the usual soft limit of open files."""
    CommandLine(folder).write("p.jsonl", project("a"), project("broken", reference={"twice.py": "raise ValueError\n"}))
    command = ["prlimit", "--nofile=1024:", str(HALO_FORGE), "serve", "--port", "0", "--token", "secret", *options]
    with subprocess.Popen([*command, "-p", "p.jsonl"], cwd=folder, stderr=subprocess.PIPE, text=True) as process:
        assert process.stderr is not None
        try:
            url = next(found[0] for line in process.stderr if (found := re.search(r"http://127\.0\.0\.1:\d+", line)))
            unlimited = httpx2.Limits(max_connections=None, max_keepalive_connections=0)
            with httpx2.Client(
                base_url=url, auth=("any", "secret"), timeout=LONG_S, limits=unlimited, trust_env=False
            ) as client:
                yield client
        finally:
            process.send_signal(signal.SIGINT)
            assert process.wait(3 * SOON_S) == STOPPED
            assert "Traceback" not in process.stderr.read()


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("sessions")


@pytest.fixture(scope="module")
def server(folder: Path) -> Iterator[httpx2.Client]:
    options = ("--sessions", str(SESSIONS), "--session-timeout", str(IDLE_S), "--nemo-gym", "gym")
    with serving_episodes(folder, *options) as client:
        yield client


class Rollout:
    """Like NeMo Gym's ``simple_agent``, it sends only the cookies of the latest response."""

    def __init__(self, server: httpx2.Client, problem_id: str = "a") -> None:
        self._server, self._cookie, self.row = server, "", {"problem_id": problem_id}
        self.seeded = self.post("seed_session", self.row)

    def post(self, route: str, body: Any, **options: Any) -> httpx2.Response:
        response = self._server.post(f"/{route}", json=body, headers={"cookie": self._cookie}, **options)
        self._cookie = response.headers.get("set-cookie", "").partition(";")[0]
        return response

    def verify(self) -> httpx2.Response:
        return self.post("verify", {**self.row, "response": {"output": []}})


@pytest.mark.extended
def test_a_session_gets_observations_and_one_reward(server: httpx2.Client) -> None:
    row = json.loads(server.get("/rows").text.splitlines()[0])
    asked = row["responses_create_params"]
    assert (row["problem_id"], asked["input"][1]["content"][:11], asked["tools"][0]["name"]) == (
        "a",
        "Fix it [a].",
        "bash",
    )
    right = Rollout(server)
    assert right.post("python", {}).text == "There is no tool 'python'."
    assert "no text as its argument" in right.post("bash", ["ls"]).text
    assert right.post("bash", {"command": f"{FIX}; echo é"}).text == "exit status 0\né\n"
    assert right.verify().json() == {**right.row, "response": {"output": []}, "reward": 1.0, "outcome": "accepted"}

    wrong = Rollout(server)
    assert wrong.verify().json()["reward"] == 0.0
    assert "was not run" in wrong.post("bash", {"command": FIX}).text
    assert wrong.verify().json()["reward"] == 0.0


def test_a_tool_with_the_name_of_a_route_shows_no_reward_and_ends_nothing(server: httpx2.Client) -> None:
    rollout = Rollout(server)
    for arguments in ({}, {"command": "ls"}, {"response": "I am done."}):
        assert rollout.post("verify", arguments).text == "There is no tool 'verify'."
    assert rollout.post("aggregate_metrics", {}).text == "There is no tool 'aggregate_metrics'."
    rollout.post("bash", {"command": FIX})
    assert rollout.verify().json()["reward"] == 1.0


def test_a_rollout_comes_back_with_its_millions_of_token_ids(server: httpx2.Client) -> None:
    rollout = Rollout(server)
    steps = [{"prompt_token_ids": [1234] * 1000 * step, "text": f"{[0] * 300}}}"} for step in range(1, 66)]
    row = {"reward": 0.5, **rollout.row, "response": {"output": steps}}
    assert rollout.post("verify", row).json() == {**row, "reward": 0.0, "outcome": "no_code"}
    assert rollout.post("verify", {**rollout.row, "response": [[]] * 2_000_000}).status_code == 413


def test_metrics_are_aggregated_without_masked_rollouts(server: httpx2.Client) -> None:
    rollouts = [{"reward": 1.0}, {"reward": 0}, {"reward": 0.0, "mask_sample": True}, {}]
    metrics = server.post("/aggregate_metrics", json={"verify_responses": rollouts}).json()
    assert metrics["key_metrics"] == {"mean/reward": 0.5}


def test_the_folder_for_nemo_gym_has_the_servers_address_and_rows_but_not_its_token(
    server: httpx2.Client, folder: Path
) -> None:
    texts = {path.name: path.read_text() for path in (folder / "gym").rglob("*") if path.is_file()}
    config = yaml.safe_load(texts["halo_forge.yaml"])
    resources = config["halo_forge"]["resources_servers"]["halo_forge"]
    assert server.base_url == resources["halo_forge_url"]
    assert (folder / "gym/resources_servers/halo_forge" / resources["entrypoint"]).is_file()
    assert texts["halo_forge.jsonl"] == server.get("/rows").text
    assert not any("secret" in text for text in texts.values())


@pytest.mark.extended
def test_a_failure_is_an_http_error_and_never_a_reward(server: httpx2.Client) -> None:
    broken = Rollout(server, "broken")
    assert broken.post("bash", {"command": FIX}).status_code == 503
    assert (broken.verify().status_code, "reference fails here" in broken.verify().text) == (503, True)

    impatient = Rollout(server)
    with pytest.raises(httpx2.ReadTimeout):
        impatient.post("bash", {"command": "sleep 1"}, timeout=0.2)
    impatient.post("bash", {"command": FIX})
    assert "the client did not wait" in impatient.verify().json()["error"]


def test_sessions_that_do_not_fit_wait_outside_the_queue_up_to_a_limit(tmp_path: Path) -> None:
    options = ("--sessions", "1", "--session-wait", "4", "--workers", "1", "--queue", "1")
    with serving_episodes(tmp_path, *options) as server, ThreadPoolExecutor(3) as threads:
        first = Rollout(server)
        first.post("bash", {"command": FIX})
        waiting = []
        for _ in range(3):
            waiting.append(threads.submit(Rollout, server))
            time.sleep(0.1)  # while its row is read, each does have a place in the queue
        assert not any(rollout.done() for rollout in waiting)
        assert first.verify().json()["reward"] == 1.0
        seeded = [rollout.result().seeded for rollout in waiting]
    refusals = [response.text for response in seeded if response.status_code != 200]
    assert len(refusals) >= 2
    assert all("got no turn within 4 s" in refusal for refusal in refusals)


def test_idle_sessions_expire_and_make_room(server: httpx2.Client) -> None:
    idle = [Rollout(server) for _ in range(SESSIONS)]
    assert Rollout(server).seeded.status_code == 200
    end = time.monotonic() + IDLE_S + SOON_S
    while "halo_forge_open_sessions 0.0" not in server.get("/metrics").text:
        assert time.monotonic() < end
        time.sleep(0.1)
    assert idle[0].verify().status_code == 410


def test_wrong_requests_are_refused(server: httpx2.Client) -> None:
    assert server.get("/rows", auth=("any", "wrong")).status_code == 401
    for route in ("/seed_session", "/bash", "/verify"):
        assert server.post(route, json={"problem_id": "a"}, auth=("any", "wrong")).status_code == 401
        assert server.post(route, json={}, headers={"cookie": ""}).status_code == 422
    assert "has no problem 'b'" in Rollout(server, "b").seeded.text


def test_an_option_for_sessions_needs_problems(halo: CommandLine) -> None:
    assert "add --prompts" in halo("serve", "--port", "0", "--sessions", "5").complaint


@pytest.mark.parametrize("sandbox_name", ["strict", "confined"])
def test_256_sessions_at_once_get_their_rewards(tmp_path: Path, sandbox_name: str) -> None:
    with serving_episodes(tmp_path, "--sandbox", sandbox_name) as server, ThreadPoolExecutor(256) as threads:
        rollouts = list(threads.map(lambda _: Rollout(server), range(256)))
        commands = [{"command": FIX if number % 2 else "echo >>twice.py"} for number in range(256)]
        told = threads.map(lambda rollout, command: rollout.post("bash", command).text, rollouts, commands)
        assert set(told) == {"exit status 0\n"}
        assert "halo_forge_open_sessions 256.0" in server.get("/metrics").text
        assert [response.json()["reward"] for response in threads.map(Rollout.verify, rollouts)] == [0.0, 1.0] * 128
