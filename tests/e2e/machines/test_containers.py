"""halo-forge with the rights of a default container, in each row of docs/reference/sandbox.md, and with no option."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from e2e.conftest import HALO_FORGE, CommandLine
from halo_forge.sandbox.base import Tier
from support.system.container import in_container, why_not
from support.system.machine import require_sandbox

pytestmark = pytest.mark.nightly

TESTS = Path(__file__).parents[2]
ROWS = ["root", "user", "user-abi-1", "root-without-landlock"]
THREE_ROWS = ["root", "user-abi-1", "root-without-landlock"]
PROBLEM = {"id": "add", "prompt": "p", "language": "python", "tests": "assert add(1, 2) == 3"}
RIGHT, WRONG = "def add(a, b): return a + b", "def add(a, b): return a - b"
SCORE = ("benchmark", "score", "samples.jsonl", "-p", "problems.jsonl", "--k", "1", "--no-hardware-metrics")
# The container has its own /tmp, so what a test needs is written there.
WRITE_FILES = f"""
cd /tmp
echo '{json.dumps(PROBLEM)}' >problems.jsonl
echo '{json.dumps({"task_id": "add", "solution": RIGHT})}' >samples.jsonl
echo '{json.dumps({"task_id": "add", "solution": WRONG})}' >>samples.jsonl
"""
JUDGE_AND_SERVE = f"""
import subprocess, sys, httpx2, halo_forge
with halo_forge.Judge(workers=1) as judge:
    print(*(verdict.score for verdict in judge.batch([{RIGHT!r}, {WRONG!r}], [{PROBLEM!r}] * 2)))
with subprocess.Popen([{str(HALO_FORGE)!r}, "serve", "--port", "8080"], stderr=subprocess.PIPE, text=True) as server:
    next(line for line in server.stderr if "listening" in line)
    program = {{"language": "python", "code": "print(6 * 7)"}}
    answer = httpx2.post("http://127.0.0.1:8080/run_code", json=program, timeout=300, trust_env=False)
    print(answer.json()["run_result"]["stdout"], end="")
    server.terminate()
"""


def run(row: str, *command: str | Path, timeout: float = 600) -> subprocess.CompletedProcess[str]:
    if (reason := why_not()) is not None:
        pytest.skip(reason)
    if subprocess.run(in_container(row, sys.executable, "-S", "-c", f"open({__file__!r})"), check=False).returncode:
        pytest.skip("this row's user can't use this Python or this clone")
    env = {**os.environ, "COLUMNS": "200", "NO_COLOR": "1"}
    words = in_container(row, *command)
    return subprocess.run(words, env=env, capture_output=True, text=True, timeout=timeout, check=False)


def score(row: str, *options: str, before: str = "") -> subprocess.CompletedProcess[str]:
    words = " ".join((str(HALO_FORGE), *SCORE, *options))
    return run(row, "sh", "-ec", f"{WRITE_FILES}\n{before}\n{words} -o r.json >&2\ncat r.json")


def passes(row: str, *arguments: str | Path) -> None:
    """Run tests of other files in a container. They open the sandbox as a run does."""
    done = run(row, sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", *arguments, timeout=7200)
    assert done.returncode == 0, done.stdout[-8000:]
    assert " passed" in done.stdout


@pytest.mark.parametrize("row", THREE_ROWS)
def test_some_goldens_and_hostile_programs(row: str) -> None:
    files = ("golden/test_verdicts.py", "hostile/test_hostile.py", "contract/sandboxes/test_sandbox_confined.py")
    some = "python-processes or c-accepted or kill_everything or python-look_for or out_of_reach or of_the_user"
    passes(row, *(TESTS / name for name in files), "-k", some)


@pytest.mark.parametrize("row", THREE_ROWS)
def test_a_workspace(row: str) -> None:
    passes(
        row, TESTS / "contract/sandboxes/test_workspace.py", "-k", "confined and (absolute or permissions or outlive)"
    )


@pytest.mark.parametrize("row", ROWS)
def test_everything_about_workspaces(row: str) -> None:
    passes(row, TESTS / "contract/sandboxes/test_workspace.py")


@pytest.mark.timeout(7200)
@pytest.mark.parametrize("row", ROWS)
@pytest.mark.parametrize(
    "pattern",
    [
        "golden/test_*verdicts.py",
        "hostile/test_hostile.py",
        "contract/sandboxes/test_sandbox_confined.py",
        "contract/*/*_batches.py",
    ],
)
def test_all_goldens_and_hostile_programs(row: str, pattern: str) -> None:
    passes(row, *sorted(TESTS.glob(pattern)))


@pytest.mark.parametrize("row", ROWS)
def test_a_run_says_and_records_which_sandbox_it_took(row: str) -> None:
    done = score(row)
    assert "programs run in the confined sandbox" in done.stderr
    result = json.loads(done.stdout)
    assert (result["run"]["sandbox"]["tier"], result["pass_at_k"]["1"]) == ("confined", 0.5)
    description = result["run"]["sandbox"]["description"]
    assert ("no Landlock" in description, "user id for each job" in description) == ("without" in row, "root" in row)


@pytest.mark.parametrize(
    ("row", "options", "why"),
    [("user-without-landlock", (), "no Landlock"), ("root", ("--sandbox", "strict"), "only the strict one")],
)
def test_refusals(row: str, options: tuple[str, ...], why: str) -> None:
    done = score(row, *options)
    assert done.returncode == 2
    assert "no sandbox works" in done.stderr
    assert why in done.stderr


@pytest.mark.parametrize("row", THREE_ROWS)
def test_judge_and_serve(row: str) -> None:
    done = run(row, sys.executable, "-c", JUDGE_AND_SERVE)
    assert done.stdout == "1.0 0.0\n42\n", done.stderr


@pytest.mark.parametrize("row", THREE_ROWS)
@pytest.mark.engines("ray")
def test_a_ray_node(row: str) -> None:
    # By default Ray looks for a route to the internet, and asks cloud providers' metadata services where it runs.
    start = (
        f"export PATH={Path(sys.executable).parent}:$PATH RAY_AUTH_TOKEN=test RAY_worker_niceness=0\n"
        "export RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER=0\n"
        "echo 'max_workers: 0' >/tmp/ray_bootstrap_config.yaml\n"
        "HOME=/tmp ray start --head --port=6399 --node-ip-address=127.0.0.1 --num-cpus=1 --include-dashboard=false "
        "--object-store-memory=100000000 --disable-usage-stats >&2"
    )
    done = score(row, "--cluster", "127.0.0.1:6399", before=start)
    assert done.returncode == 0, done.stderr
    result = json.loads(done.stdout)
    assert (sum(result["run"]["cluster"]["machines"].values()), result["pass_at_k"]["1"]) == (2, 0.5)


def test_doctor_says_what_differs() -> None:
    done = run("root-without-landlock", HALO_FORGE, "doctor")
    assert done.returncode == 0
    for words in ("confined", "no Landlock", "a /tmp of its own", "starts nothing of yours"):
        assert words in done.stdout


@pytest.mark.extended
def test_a_run_moves_between_the_sandboxes_and_results_are_compared(halo: CommandLine) -> None:
    halo.write("problems.jsonl", PROBLEM)
    halo.write("samples.jsonl", {"task_id": "add", "solution": RIGHT})
    require_sandbox(Tier.STRICT)
    for name in ("a.json", "b.json"):
        assert halo(*SCORE, "-o", name, "--sandbox", "strict").status == 0
    halo.write("samples.jsonl", {"task_id": "add", "solution": RIGHT}, {"task_id": "add", "solution": WRONG})
    moved = halo(*SCORE, "-o", "b.json", "--sandbox", "confined")
    assert (moved.status, "resumes in the confined one" in moved.err) == (0, True), moved.err
    sandbox = json.loads((halo.directory / "b.json").read_text())["run"]["sandbox"]
    assert (sandbox["tier"], sandbox["also"]) == ("confined", ["strict"])
    compared = halo("benchmark", "compare", "a.json", "b.json")
    assert compared.status == 0, compared.err
    assert "strict in a.json, strict and confined in b.json" in " ".join((compared.out + compared.err).split())


@pytest.mark.parametrize("options", [("--sandbox", "docker"), ("--sandbox", "strict", "--unsafe")])
def test_a_sandbox_that_makes_no_sense(halo: CommandLine, options: tuple[str, ...]) -> None:
    answer = halo(*SCORE, *options)
    assert (answer.status, "--sandbox" in answer.complaint) == (2, True)
