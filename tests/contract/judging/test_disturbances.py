"""Signals from outside, deleted files and broken toolchains never become an answer's verdict."""

from __future__ import annotations

import asyncio
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import Any

import httpx2
import pytest

from halo_forge._util.caching.cache import own_entries, part_directory, remove_directory
from halo_forge.integrations.serve.app import JudgeServer
from halo_forge.integrations.serve.programs import ProgramRunner
from halo_forge.judge.interface import Judge
from halo_forge.judge.opening import OpenJudge, open_judge
from halo_forge.problems.rows import read_row
from halo_forge.sandbox.base import Tier
from halo_forge.types import Outcome, Sample, Verdict
from halo_forge.verifiers.config import JudgeConfig
from halo_forge.verifiers.verdict import judge
from support.system.disturbing import compiler_script, descendant
from support.system.machine import require_sandbox

pytestmark = pytest.mark.extended

C_ANSWER = '#include <stdio.h>\nint main(void) { puts("1"); }'
C_PROBLEM = {"language": "c", "expected_output": "1"}
PYTHON_TESTS = [{"expected_output": "1"}, {"tests": "assert f() == 1"}]


@pytest.fixture(params=[Tier.STRICT, Tier.CONFINED])
def opened(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Iterator[OpenJudge]:
    require_sandbox(request.param)
    with tempfile.TemporaryDirectory(dir="/var/tmp") as cache:  # prestarted processes can't show one below /tmp
        monkeypatch.setenv("XDG_CACHE_HOME", cache)
        with open_judge(JudgeConfig(sandbox=request.param.value)) as judging:
            yield judging


def verdict_on(opened: OpenJudge, answer: str, row: dict[str, Any]) -> Verdict:
    problem = read_row({"language": "python", **row})
    opened.prepare_once(problem.language)
    return judge(opened.verifier, problem, Sample(problem.id, 0, answer))


def python_answer(statements: str) -> str:
    return f"import os\ndef f():\n    {statements}\n    return 1\nif __name__ == '__main__':\n    print(f())"


@pytest.mark.quick
@pytest.mark.parametrize("tests", PYTHON_TESTS, ids=["program", "suite"])
def test_a_program_that_is_signalled_is_judged_again(opened: OpenJudge, tests: dict[str, str]) -> None:
    answer = python_answer("os.spawnlp(os.P_WAIT, 'sleep', 'sleep', '2')")
    with ThreadPoolExecutor(1) as pool:
        verdict = pool.submit(verdict_on, opened, answer, tests)
        descendant(lambda process: process.cmdline() == ["sleep", "2"]).parent().send_signal(signal.SIGTERM)
    assert verdict.result().passed, verdict.result().detail


@pytest.mark.parametrize("tests", PYTHON_TESTS, ids=["program", "suite"])
@pytest.mark.parametrize("statements", ["os.kill(os.getpid(), 15)", "os.system('rm -rf $PWD /dev/shm'); os._exit(1)"])
def test_a_program_that_disturbs_itself_fails(opened: OpenJudge, tests: dict[str, str], statements: str) -> None:
    assert verdict_on(opened, python_answer(statements), tests).outcome is Outcome.RUNTIME_ERROR


def test_toolchain_files_are_locked_and_built_again(opened: OpenJudge, caplog: pytest.LogCaptureFixture) -> None:
    assert all(verdict_on(opened, C_ANSWER, C_PROBLEM).passed for _ in range(4))  # the last has a prestarted process
    entries = list(own_entries(part_directory("toolchains")))  # a compiler behind a script also has a launcher
    assert entries
    assert not any(map(remove_directory, entries))

    shutil.rmtree(part_directory("toolchains"))
    assert verdict_on(opened, C_ANSWER, C_PROBLEM).passed
    assert all(files.is_dir() for files in entries)
    assert not any(map(remove_directory, entries))
    assert "slower" not in caplog.text


@pytest.mark.parametrize("broken", ["gcc", "cc1"])
def test_a_broken_compiler_is_an_error_of_the_server(
    broken: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    require_sandbox()
    tools = tmp_path / "tools" / "bin"
    tools.mkdir(parents=True)
    cc1 = subprocess.check_output(["/usr/bin/gcc", "-print-prog-name=cc1"], text=True).strip()
    scripts = {"gcc": compiler_script(f"/usr/bin/gcc -B{tools}/"), "cc1": f'#!/bin/sh\nexec {cc1} "$@"'}
    for name, script in scripts.items():
        (tools / name).write_text(script)
        (tools / name).chmod(0o755)
    monkeypatch.setenv("PATH", str(tools), prepend=":")
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))

    async def reward(server: JudgeServer, answer: str) -> tuple[int, Any]:
        async with httpx2.AsyncClient(transport=httpx2.ASGITransport(server.app()), base_url="http://[::1]") as client:
            response = await client.post("/get_reward", json={"response": answer, "label": C_PROBLEM})
        return response.status_code, response.json()

    with Judge(1) as judging, closing(ProgramRunner(JudgeConfig(), 1)) as programs:
        server = JudgeServer(judging, programs, workers=1, queue=1)
        assert asyncio.run(reward(server, C_ANSWER)) == (200, 1)

        (tools / broken).write_text("#!/bin/sh\necho 'a library is missing' >&2; exit 1")
        status, body = asyncio.run(reward(server, C_ANSWER))
        assert status == 503
        assert "gcc now fails on a small correct program: a library is missing" in body["error"]

        (tools / broken).write_text(scripts[broken])
        assert asyncio.run(reward(server, "int main() { oops }")) == (200, 0)
