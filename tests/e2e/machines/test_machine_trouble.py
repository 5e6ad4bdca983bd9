"""No right answer gets 0 on a machine that runs out of something, or is suspended. Each trouble is real."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import Any

import psutil
import pytest

from e2e.conftest import HALO_FORGE, CommandLine
from halo_forge.sandbox.base import Tier
from support.episodes.agents import FIX, project, scripted
from support.patience import LONG_S
from support.servers.serving import serving
from support.system.cgroups import limited_group
from support.system.machine import require_sandbox

pytestmark = [pytest.mark.nightly, pytest.mark.usefixtures("tier")]

_START = f"""
import json, os, subprocess, sys, tempfile
import halo_forge as hf

FIX, PROBLEM = {FIX!r}, {project("a")!r}

def played(episode, *commands):
    try:
        for command in commands:
            episode.run(command)
        return episode.verdict().score
    except hf.JudgeError as error:
        return str(error)

def environment():
    return hf.Environment([PROBLEM], allow_in_process=True)
"""


@pytest.fixture(params=[Tier.STRICT, Tier.CONFINED])
def tier(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    require_sandbox(request.param)
    monkeypatch.setenv("HALO_FORGE_SANDBOX", request.param.value)


@pytest.fixture
def on_small_disk() -> tuple[str, ...]:
    """The prefix of a command whose temporary directory has 64 MB and 5,000 inodes."""
    mount = 'mount -t tmpfs -o size=64m,nr_inodes=5000,mode=1777 none /var/tmp && TMPDIR=/var/tmp exec "$@"'
    prefix = ("unshare", "--mount", "sh", "-c", mount, "sh")
    if subprocess.run([*prefix, "true"], capture_output=True, check=False).returncode != 0:
        pytest.skip("needs a small file system of its own")
    return prefix


def printed(script: str, *prefix: str) -> list[Any]:
    """The lines of JSON that a script prints after `_START`."""
    command = [*prefix, sys.executable, "-c", _START + script]
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, timeout=LONG_S, check=True)
    return [json.loads(line) for line in done.stdout.splitlines()]


def in_group(group: Path) -> tuple[str, ...]:
    return "sh", "-c", 'echo 0 >"$0/cgroup.procs" && exec "$@"', str(group)


def test_an_episode_that_fills_the_disk_fails_and_the_others_do_not(on_small_disk: tuple[str, ...]) -> None:
    script = """
with environment() as own:
    for greedy in ("yes >log", "yes | split -b 1M", "seq 9999 | xargs touch"):
        with own.open("a") as hog, own.open("a") as honest:
            print(json.dumps([played(hog, greedy), played(honest, "truncate -s 40M /tmp/sparse", FIX)]))

    with own.open("a") as honest, tempfile.NamedTemporaryFile() as of_another_program:
        subprocess.run(["cat", "/dev/zero"], stdout=of_another_program, stderr=subprocess.DEVNULL)
        print(json.dumps(played(honest, FIX)))
"""
    *pairs, on_full_disk = printed(script, *on_small_disk)
    assert [(str(hog).endswith("name a larger one in TMPDIR"), honest) for hog, honest in pairs] == [(True, 1.0)] * 3
    assert on_full_disk.startswith("the disk of the temporary directory is full")


@pytest.mark.extended
@pytest.mark.nightly(after=1)
def test_a_single_answer_whose_file_does_not_fit_is_not_wrong(on_small_disk: tuple[str, ...]) -> None:
    script = """
WRITES = "def f():\\n    with open('x', 'wb') as file:\\n        return file.write(bytes(8 * 2**20))"
with hf.Judge() as judge:
    scores = [judge(WRITES, tests="assert f() == 8 * 2**20").score]
    with tempfile.NamedTemporaryFile() as of_another_program:
        os.posix_fallocate(of_another_program.fileno(), 0, 58 * 2**20)
        scores.append(judge(WRITES + " ", tests="assert f() == 8 * 2**20").score)
print(json.dumps(scores))
"""
    writes_to_disk = os.environ["HALO_FORGE_SANDBOX"] == Tier.CONFINED
    assert printed(script, *on_small_disk) == [[1.0, None if writes_to_disk else 1.0]]


def test_a_run_names_the_disk_and_plays_the_episode_again_on_a_larger_one(
    halo: CommandLine, on_small_disk: tuple[str, ...]
) -> None:
    halo.write("p.jsonl", project("a"))
    with serving(scripted({"[a]": [f"head -c 100M /dev/zero >/tmp/data && {FIX}"]})) as server:
        run = ("benchmark", "run", "-m", server.url, "-p", "p.jsonl", "--agent", "-o", "r.json")
        first = subprocess.run(
            [*on_small_disk, HALO_FORGE, *run], cwd=halo.directory, capture_output=True, text=True, check=False
        )
        assert (first.returncode, "TMPDIR" in first.stdout + first.stderr) == (3, True)
        assert halo(*run, env={"HALO_FORGE_SANDBOX": os.environ["HALO_FORGE_SANDBOX"]}).status == 0
    assert halo.json("r.json")["passed"] == 1


def test_an_episode_whose_command_is_killed_for_the_machines_memory_gets_no_verdict() -> None:
    script = """
with environment() as own, own.open("a") as large, own.open("a") as small:
    needs_much = "python3 -c 'bytearray(b\\"x\\") * 2**30'"  # far below its own limit
    print(json.dumps([played(large, f"{needs_much} && {FIX}; true"), played(small, FIX)]))
"""
    with limited_group("memory", 800 * 2**20) as group:
        ((large, small),) = printed(script, *in_group(group))
    assert (large[:29], small) == ("the machine ran out of memory", 1.0)


def test_an_episode_that_gets_no_more_processes_gets_no_verdict() -> None:
    script = """
with environment() as own, own.open("a") as many, own.open("a") as few:
    needs_many = "python3 -c 'import subprocess; [subprocess.Popen([\\"sleep\\", \\"9\\"]) for _ in range(200)]'"
    print(json.dumps([played(many, f"{needs_many} && {FIX}; true"), played(few, FIX)]))
"""
    with limited_group("pids", 100) as group:
        ((many, few),) = printed(script, *in_group(group))
    assert (many[:32], few) == ("the machine ran out of processes", 1.0)


def test_time_in_which_everything_is_suspended_does_not_count() -> None:
    script = """
from concurrent.futures import ThreadPoolExecutor

# It waits in steps, because a single long sleep would be over after the suspension.
WAITS = "for n in 1 2 3 4 5 6 7 8; do sleep 0.2501; done"
ANSWER = f"import os\\ndef f():\\n    return os.system({WAITS.replace('2501', '2502')!r})"
with hf.Judge() as judge, hf.Workspace() as workspace, ThreadPoolExecutor() as threads:
    judge("x = 1", tests="assert x")
    command = threads.submit(workspace.run, WAITS, timeout_s=6)
    verdict = judge(ANSWER, tests="assert f() == 0", time_limit=1)  # which allows 6 s of elapsed time
    print(json.dumps([verdict.score, command.result().exit_code]))
"""
    with psutil.Popen([sys.executable, "-c", _START + script], stdout=subprocess.PIPE) as caller:
        while not {"0.2501", "0.2502"} <= _arguments_below(caller):
            assert caller.poll() is None
            time.sleep(0.01)
        everything = [caller, *caller.children(recursive=True)]
        for process in everything:
            with suppress(psutil.NoSuchProcess):
                process.suspend()
        time.sleep(7)
        for process in reversed(everything):
            with suppress(psutil.NoSuchProcess):
                process.resume()
        assert json.loads(caller.communicate()[0]) == [1.0, 0]


def _arguments_below(top: psutil.Process) -> set[str]:
    found: set[str] = set()
    for process in top.children(recursive=True):
        with suppress(psutil.Error):
            found.update(process.cmdline())
    return found
