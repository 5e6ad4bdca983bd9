"""Without Linux, results can be compared and reported, and everything else says in one line how to go on."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from e2e.conftest import CommandLine

pytestmark = pytest.mark.extended

PROGRAM = Path(__file__).parents[2] / "support/system/without_linux.py"


def elsewhere(directory: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-P", str(PROGRAM), *arguments]
    return subprocess.run(
        command, cwd=directory, env=os.environ | {"PATH": ""}, capture_output=True, text=True, check=False
    )


@pytest.mark.nightly
def test_results_are_compared_and_reported(halo: CommandLine) -> None:
    halo.write("set.jsonl", *({"id": name, "prompt": "1", "language": "python", "tests": "assert x"} for name in "ab"))
    for name, value in (("old", 0), ("new", 1)):
        halo.write(f"{name}-answers.jsonl", *({"task_id": one, "solution": f"x = {value}"} for one in "ab"))
        options = ("--prompts", "set.jsonl", "--no-hardware-metrics", "--output", f"{name}.json")
        assert halo("benchmark", "score", f"{name}-answers.jsonl", *options).status == 0

    done = elsewhere(halo.directory, "benchmark", "compare", "old.json", "new.json", "--output", "both.json")
    assert done.returncode == 0, done.stderr
    assert json.loads((halo.directory / "both.json").read_text())["pairs"][0]["difference"] == 1
    done = elsewhere(halo.directory, "benchmark", "report", "old.json", "new.json", "--html", "page.html")
    assert done.returncode == 0, done.stderr
    assert "+100.0" in (halo.directory / "page.html").read_text()
    done = elsewhere(
        halo.directory, "-c", "import halo_forge as hf; print(hf.compare('old.json', 'new.json').headline)"
    )
    assert "+100.0" in done.stdout, done.stderr


@pytest.mark.parametrize("command", ["benchmark run --model m --prompts demo", "serve", "data check demo"])
def test_a_command_that_runs_programs_says_where_to_go(tmp_path: Path, command: str) -> None:
    done = elsewhere(tmp_path, *command.split())
    assert (done.returncode, done.stderr.count("\n")) == (2, 1)
    assert "install and start Docker or podman" in done.stderr


def test_doctor_names_the_missing_engine(tmp_path: Path) -> None:
    done = elsewhere(tmp_path, "doctor")
    assert (done.returncode, done.stderr) == (1, "")
    assert "install and start Docker or podman" in done.stdout


@pytest.mark.parametrize(
    "call",
    [
        "hf.run('m', 'demo')",
        "hf.Workspace()",
        "hf.Judge().batch(['x = 1'], [{'language': 'python', 'tests': 'assert x'}])",
    ],
)
def test_a_function_that_runs_programs_says_where_to_go(tmp_path: Path, call: str) -> None:
    done = elsewhere(tmp_path, "-c", f"import halo_forge as hf; {call}")
    assert "SandboxError: running programs needs Linux" in done.stderr.splitlines()[-1]


def test_names_are_checked_before_the_image_is_built(tmp_path: Path) -> None:
    code = """
from halo_forge.cli.commands.benchmark import RunOptions
from halo_forge.cli.container import checks, sharing
from halo_forge.settings.roles import roles_of

shared = sharing.shared_by({"prompts": "humaneval", "model": "smollm2-135m", "verifier": "gccc"}, roles_of(RunOptions))
checks.check_names(shared, engine=None, has_plugins=False)
"""
    assert "did you mean 'gcc'" in elsewhere(tmp_path, "-c", code).stderr.splitlines()[-1]


def test_a_wrong_option_gets_one_line(tmp_path: Path) -> None:
    done = elsewhere(tmp_path, "benchmark", "compare", "--nonsense")
    assert (done.returncode, done.stderr.count("\n")) == (2, 1)
