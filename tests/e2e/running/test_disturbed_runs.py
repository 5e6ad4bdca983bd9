"""A run that is stopped as schedulers do it, or that loses its caches and temporary files, keeps its verdicts.

``FIRST_SEED=N pytest -m '' tests/e2e/running/test_disturbed_runs.py`` draws 200 other histories.
"""

from __future__ import annotations

import os
import random
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

import psutil
import pytest

from e2e.conftest import HALO_FORGE, HANG_S, CommandLine
from e2e.warm import warm
from halo_forge.cli import STOPPED
from halo_forge.sandbox.base import Tier
from halo_forge.types import Language
from support.episodes.agents import scripted
from support.judge.judging import missing_tools
from support.servers.serving import serving
from support.system.disturbing import descendant, family, signal_each
from support.system.machine import require_sandbox

pytestmark = pytest.mark.nightly

FIRST_SEED = int(os.environ.get("FIRST_SEED", "0"))
PRINTS = {"expected_output": "1"}
PROJECT = {
    "files": {"one.sh": "", "check.sh": 'echo 1..1; [ "$(sh one.sh)" = 1 ] && echo ok 1 - one || echo not ok 1 - one'},
    "editable": ["one.sh"],
    "test": 'sh check.sh >"$REPORT"',
    "expected_tests": ["one"],
}
# Each kind has its chance to be in a run, its language, its tests, and an answer that waits before it gives VALUE.
KINDS = {
    "program": (0.5, "python", {"cases": [PRINTS] * 5}, "import time\ntime.sleep(0.04)\nprint(VALUE)"),
    "suite": (
        0.5,
        "python",
        {"tests": "assert f() == 1"},
        "import time\ndef f():\n    return time.sleep(0.2) or VALUE",
    ),
    "bash": (0.5, "bash", PRINTS, 'echo "$(echo VALUE >file; sleep 0.2 && cat file)"'),  # it hides a signal to sleep
    "project": (0.4, "bash", {"project": PROJECT}, "sleep 0.2 && echo VALUE"),
    "c": (0.5, "c", PRINTS, '#include <stdio.h>\n#include <unistd.h>\nint main() { usleep(200000); puts("VALUE"); }'),
    "javascript": (0.2, "javascript", PRINTS, "setTimeout(() => console.log(VALUE), 200);"),
    "java": (
        0.08,
        "java",
        PRINTS,
        "class A { public static void main(String[] a) throws Exception {"
        " Thread.sleep(200); System.out.print(VALUE); }}",
    ),
    "go": (
        0.03,
        "go",
        PRINTS,
        'package main\nimport ("fmt"; "time")\nfunc main() { time.Sleep(2e8); fmt.Print(VALUE) }',
    ),
}
OUTCOMES = {"1": "accepted", "2": "wrong_answer"}


@pytest.fixture
def scratch() -> Iterator[Path]:
    """A directory outside /tmp, as a user's cache is. Prestarted processes can't show one below /tmp."""
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:
        os.chmod(directory, 0o755)
        yield Path(directory)


def write_set(halo: CommandLine, draw: random.Random) -> dict[str, str]:
    """Write problems and answers, and return the outcome of each."""
    kinds = [kind for kind, (chance, *_) in KINDS.items() if draw.random() < chance] or ["c"]
    problems, answers, outcomes = [], [], {}
    for number in range(12):
        kind, value = kinds[number % len(kinds)], draw.choice("1112")
        _, language, tests, source = KINDS[kind]
        if missing := missing_tools(Language(language)):
            pytest.skip(f"not installed: {', '.join(missing)}")
        name = f"{kind}-{number}"
        problems.append({"id": name, "prompt": f"Give 1 ({number}).", "language": language, **tests})
        answers.append({"problem_id": name, "text": f"```{language}\n{source.replace('VALUE', value)}\n```"})
        outcomes[name] = OUTCOMES[value]
    halo.write("p.jsonl", *problems)
    halo.write("a.jsonl", *answers)
    return outcomes


def disturb(job: psutil.Process, scratch: Path, draw: random.Random) -> None:
    for what in draw.sample(["cache", "tmp", "cached file"], draw.randint(0, 2)):
        if what != "cached file":
            subprocess.run(["rm", "-rf", scratch / what], capture_output=True, check=False)
        elif files := sorted(Path(folder, name) for folder, _, names in os.walk(scratch / "cache") for name in names):
            files[int(draw.random() * len(files))].unlink(missing_ok=True)
        time.sleep(draw.uniform(0, 0.3))
    if draw.random() < 0.75:
        signal_each(family(job)[:: draw.choice([1, -1])], signal.SIGTERM, pause_s=draw.choice([0, 0.001, 0.01]))


@pytest.mark.parametrize("seed", range(FIRST_SEED, FIRST_SEED + 200))
def test_a_disturbed_run_ends_with_the_undisturbed_verdicts(seed: int, halo: CommandLine, scratch: Path) -> None:
    draw, tier = random.Random(seed), (Tier.STRICT, Tier.CONFINED)[seed % 2]
    require_sandbox(tier)
    expected = write_set(halo, draw)
    options = f"-m scripted:a.jsonl -p p.jsonl -n 1 -o r.json --workers 3 --no-hardware-metrics --sandbox {tier}"
    env = halo.environment({"XDG_CACHE_HOME": str(scratch / "cache"), "TMPDIR": str(scratch / "tmp")})

    def run() -> tuple[int, str, str]:
        (scratch / "tmp").mkdir(exist_ok=True)
        return warm().run([str(HALO_FORGE), "benchmark", "run", *options.split()], halo.directory, env, HANG_S)

    with ThreadPoolExecutor(1) as pool:
        first = pool.submit(run)
        job = descendant(lambda process: process.cwd() == str(halo.directory))
        hits_the_set_up = draw.random() < 0.15
        while not (hits_the_set_up or (halo.directory / "r.generated.jsonl").exists() or first.done()):
            wait([first], 0.02)
        time.sleep(draw.uniform(0.05, 0.7))
        disturb(job, scratch, draw)

    status, _, errors = first.result()
    assert "Traceback" not in errors
    if status != 0:
        status, _, errors = run()
    lines = halo.lines("r.samples.jsonl")
    assert status == 0, errors
    assert {line["problem_id"]: line["outcome"] for line in lines} == expected, [line["detail"] for line in lines]


@pytest.mark.parametrize("event", ["stop", "clean-up"])
def test_an_agent_is_not_shown_a_disturbed_command(event: str, halo: CommandLine, scratch: Path) -> None:
    require_sandbox()
    halo.write("p.jsonl", {"id": "p", "prompt": "Print one.", "language": "bash", "project": PROJECT})
    with serving(scripted({"Print one.": ["sleep 3 && echo 'echo 1' >one.sh"]}), context=40_000) as server:
        run = ("benchmark", "run", "--agent", "-m", server.url, "-p", "p.jsonl", "-o", "r.json")
        with halo.start(*run, env={"TMPDIR": str(scratch)}) as job:
            command = descendant(lambda process: process.cmdline() == ["sleep", "3"])
            if event == "stop":
                signal_each([command, psutil.Process(job.pid)], signal.SIGTERM, pause_s=0.05)
            else:
                shutil.rmtree(scratch)
            job.communicate(timeout=HANG_S)
        assert (job.returncode == STOPPED) == (event == "stop")
        assert halo(*run).status == 0
    assert [line["outcome"] for line in halo.lines("r.samples.jsonl")] == ["accepted"]
