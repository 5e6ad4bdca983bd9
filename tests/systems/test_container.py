"""``--container`` with a real Docker or podman: ``make test-container``. The first test builds the image."""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import httpx2
import pytest

from e2e.conftest import CommandLine
from halo_forge.cli.container import ENGINES
from support.models.fixtures_models import LLAMA_KEY
from support.patience import LONG_S
from support.runs.running import problem
from support.servers.limited import Limited
from support.servers.serving import serving

ENGINE = os.environ.get("CONTAINER_ENGINE", "")
RUN = ("benchmark", "run", "--container", "--prompts", "p.jsonl", "--output", "r.json")

pytestmark = [
    pytest.mark.nightly,
    pytest.mark.timeout(3600),
    pytest.mark.skipif(ENGINE not in ENGINES, reason="run by make test-container"),
]


@pytest.fixture
def halo(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[CommandLine]:
    monkeypatch.setenv("HALO_FORGE_CONTAINER", ENGINE)
    monkeypatch.setenv("LLAMA_KEY", LLAMA_KEY)
    (tmp_path / "my work").mkdir()
    before = containers()
    yield CommandLine(tmp_path / "my work")
    wait_until(lambda: containers() <= before)


def containers() -> set[str]:
    listing = [ENGINE, "ps", "--all", "--quiet", "--filter", "name=halo-forge-"]
    return set(subprocess.check_output(listing, text=True).split())


def wait_until(is_done: Callable[[], object]) -> None:
    deadline = time.monotonic() + LONG_S
    while not is_done():
        assert time.monotonic() < deadline
        time.sleep(0.1)


def test_every_verifier_works(halo: CommandLine) -> None:
    done = halo("verifiers", "list", timeout=3000)
    assert done.status == 0, done.err
    assert (done.out.count(" yes "), done.out.count(" no ")) == (16, 0), done.out


@pytest.mark.parametrize("stop", [signal.SIGINT, signal.SIGKILL])
def test_a_run_on_a_local_server_resumes(halo: CommandLine, llama_server: str, stop: signal.Signals) -> None:
    halo.write("p.jsonl", {"prompt": "Write a C++ program that prints 1."})
    command = (*RUN, "--model", llama_server, "--verifier", "gcc", "--samples", "20", "--max-tokens", "48")
    command += ("--header", "Authorization=Bearer $LLAMA_KEY")
    samples, before = halo.directory / "r.samples.jsonl", containers()
    with halo.start(*command, "--concurrency", "1") as process:
        wait_until(lambda: process.poll() is not None or (samples.exists() and samples.stat().st_size))
        os.killpg(process.pid, stop)
        _, err = process.communicate()
    assert process.returncode == (130 if stop == signal.SIGINT else -stop), err
    wait_until(lambda: containers() <= before)

    assert len(halo.lines(samples.name)) < 20
    resumed = halo(*command)
    assert (resumed.status, "resuming: " in resumed.err) == (0, True), resumed.err
    assert len(halo.lines(samples.name)) == 20
    assert halo.json("r.json")["run"]["model"]["source"].startswith(llama_server)
    assert samples.stat().st_uid == os.getuid()


def test_a_key_arrives_and_paths_are_shown_as_typed(halo: CommandLine) -> None:
    problems = halo.write("../a, b/p.jsonl", problem("a")).resolve()
    output = halo.directory.parent / "new" / "r.json"
    with serving(Limited(), key="k3y") as server:
        options = ("--model", server.url, "--prompts", str(problems), "--output", str(output), "--samples", "1")
        done = halo(
            "benchmark", "run", *options, "--json", env={"OPENAI_API_KEY": "k3y", "OPENAI_BASE_URL": server.url}
        )
    assert done.status == 0, done.err
    assert json.loads(done.out)["passed"] == 1
    assert str(output) in done.err
    assert "/host/" not in done.out + done.err + output.read_text()


def test_without_landlock_a_program_cannot_touch_files_that_are_open_to_all(halo: CommandLine) -> None:
    (halo.directory / "secret").write_text("secret")
    shutil.copy("/bin/true", halo.directory)
    for path in (halo.directory, *halo.directory.iterdir()):
        path.chmod(0o777)
    places = [f"'{halo.directory}'", f"'/host{halo.directory}'", "/proc/1/cwd"]
    uses = ("cat {}/secret", "echo >{}/secret", "touch {}/new", "rm {}/secret", "ls {}/", "cd {}", "{}/true")
    programs = [f"```bash\nif ! ({use.format(place)}); then echo ok; fi\n```" for place in places for use in uses]
    halo.write("p.jsonl", problem("a"))
    halo.write("s.jsonl", *({"task_id": "a", "solution": program} for program in programs))

    done = halo("benchmark", "score", "s.jsonl", *RUN[2:], env={"HALO_FORGE_LANDLOCK_ABI": "0"})
    if done.status:  # the command has the user's id, so that it can't give the programs another
        assert os.getuid()
        assert "no sandbox works" in done.complaint
    else:
        assert [line["outcome"] for line in halo.lines("r.samples.jsonl")] == ["accepted"] * len(programs)
    assert (halo.directory / "secret").read_text() == "secret"


def test_the_judge_is_served_on_this_machine(halo: CommandLine) -> None:
    with halo.start("serve", "--port", "0") as process:
        try:
            url = next(line for line in process.stderr if "listening on" in line).split()[2].rstrip(";")
            request = {"code": "print(6 * 7)", "language": "python"}
            reply = httpx2.post(f"{url}/run_code", json=request, timeout=LONG_S, trust_env=False).json()
        finally:
            process.terminate()
    assert (reply["run_result"]["stdout"], process.returncode) == ("42\n", 130)
