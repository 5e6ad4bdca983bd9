"""What version 1.8.0 has stored opens and resumes: each kind of work, stopped by Ctrl-C and finished."""

from __future__ import annotations

import json
import platform
import shutil
from pathlib import Path

import pytest

from e2e.conftest import CommandLine
from halo_forge.version import JUDGE_REVISION
from support.episodes.agents import is_probe, scripted, step_number
from support.problems.histories import counting_history
from support.servers.serving import serving
from support.servers.writer import Writer, prose

pytestmark = [pytest.mark.extended, pytest.mark.one_process]

RELEASE = "cef7a0be9"
HALF_DONE, FINISHED = f"{RELEASE}/half-done", f"{RELEASE}/finished"
MODELS = ("--model", f"scripted:{RELEASE}/weak.jsonl", "--model", f"scripted:{RELEASE}/strong.jsonl")
PROBLEMS = ("--prompts", f"{RELEASE}/eight.jsonl")


@pytest.fixture
def stored(halo: CommandLine) -> CommandLine:
    shutil.copytree(Path(__file__).parents[2] / "golden" / "earlier", halo.directory, dirs_exist_ok=True)
    for path in (halo.directory / RELEASE).rglob("*.run.json"):
        settings = json.loads(path.read_text())
        settings["tools"]["python"] = f"Python {platform.python_version()}"  # as if they were of this machine
        path.write_text(json.dumps(settings))
    return halo


def texts(halo: CommandLine, file: str) -> list[tuple[str, str, int]]:
    return sorted((line["problem_id"], line["text"], line["seed"]) for line in halo.lines(file))


@pytest.mark.parametrize(
    ("name", "shown"),
    [
        ("running.json", "100.0%"),
        ("agent.json", "50.0%"),
        ("suite", "strong"),
        ("decision", "strong"),
        ("training", "cycle"),
    ],
)
def test_finished_work_is_reported(stored: CommandLine, name: str, shown: str) -> None:
    answer = stored("benchmark", "report", f"{FINISHED}/{name}")
    assert answer.status == 0, answer.err
    assert shown in answer.out


def test_a_running_answer_is_continued(stored: CommandLine) -> None:
    """It was stopped after 600 of the 700 tokens of its thinking."""
    writer = Writer(prose(700), "```python\nprint(input())\n```")
    with serving(writer) as server:
        run = ("benchmark", "run", "-m", server.url, "-p", "stdin.jsonl", "--limit", "1", "-n", "1")
        answer = stored(*run, "-o", f"{HALF_DONE}/running.json")
    assert answer.status == 0, answer.err

    (line,) = stored.lines(f"{HALF_DONE}/running.samples.jsonl")
    assert (line["outcome"], line["reasoning"], line["anomalies"]) == ("accepted", writer.thought, ["continued"])
    assert writer.tokens < 300


def test_an_episode_resumes_after_its_first_step(stored: CommandLine) -> None:
    with serving(scripted({"[b]": ["", "cat /tmp/mark"]}), context=40_000) as server:
        run = ("benchmark", "run", "--agent", "-m", server.url, "-p", "projects.jsonl", "--limit", "2")
        answer = stored(*run, "-o", f"{HALF_DONE}/agent.json")
    assert answer.status == 0, answer.err

    assert [step_number(one.body) for one in server.asked if not is_probe(one.body)] == [1, 2]
    lines = {line["problem_id"]: line for line in stored.lines(f"{HALF_DONE}/agent.samples.jsonl")}
    assert lines["a"]["outcome"] == "accepted"
    assert stored.json(f"{HALF_DONE}/agent.json")["judge_revisions"] == [JUDGE_REVISION]
    assert lines["b"]["episode"]["steps"][1]["calls"][0]["output"] == "exit status 0\nonce\n"


def test_a_set_of_tasks_from_commits_grows(stored: CommandLine) -> None:
    counting_history(stored.directory / "count")
    folder, whole = f"{HALF_DONE}/counting", stored.lines(f"{FINISHED}/counting/problems.jsonl")

    answer = stored("data", "from-repo", "count", "--test", whole[0]["repo_commit"]["test"], "-o", folder)
    assert answer.status == 0, answer.err
    assert stored.lines(f"{folder}/problems.jsonl") == whole


@pytest.mark.parametrize("state", [HALF_DONE, FINISHED], ids=["half-done", "finished"])
def test_a_suite_keeps_its_samples(stored: CommandLine, state: str) -> None:
    before = texts(stored, f"{state}/suite/eight/weak.samples.jsonl")
    answer = stored("benchmark", "suite", *MODELS, *PROBLEMS, "-n", "1", "-o", f"{state}/suite")
    assert answer.status == 0, answer.err

    assert texts(stored, f"{state}/suite/eight/weak.samples.jsonl") == before
    assert [stored.json(f"{state}/suite/eight/{name}.json")["passed"] for name in ("weak", "strong")] == [0, 8]
    assert stored.json(f"{state}/suite/eight/weak.json")["judge_revisions"] == [JUDGE_REVISION]


@pytest.mark.parametrize("state", [HALF_DONE, FINISHED], ids=["half-done", "finished"])
def test_a_decision_keeps_its_samples(stored: CommandLine, state: str) -> None:
    before = texts(stored, f"{state}/decision/weak.samples.jsonl")
    answer = stored("benchmark", "decide", *MODELS, *PROBLEMS, "--max-samples", "1", "--output", f"{state}/decision")
    assert answer.status == 0, answer.err

    assert "strong is better than weak" in answer.out
    assert texts(stored, f"{state}/decision/weak.samples.jsonl") == before
    assert stored.json(f"{state}/decision/weak.json")["judge_revisions"] == [JUDGE_REVISION]


@pytest.mark.engines("trl")
def test_a_training_resumes_with_its_samples(stored: CommandLine) -> None:
    """It was stopped when its only cycle started to train."""
    kept = (f"{HALF_DONE}/training/baseline.samples.jsonl", f"{HALF_DONE}/training/cycle_1/samples.samples.jsonl")
    before = [texts(stored, name) for name in kept]
    options = (
        "--model d936599d/model --prompts d936599d/numbers.jsonl --cycles 1 --samples 2 --train-samples 4 "
        "--per-problem 1 --max-tokens 8 --dev-share 0 --epochs 2 --batch-size 1 --rank 2 --engine transformers "
        "--no-greedy-test"
    )
    answer = stored("benchmark", "full", *options.split(), "--output", f"{HALF_DONE}/training", timeout=800)
    assert answer.status == 0, answer.err

    assert [texts(stored, name) for name in kept] == before
    assert (
        stored.json(f"{HALF_DONE}/training/final.json")["total"]
        == stored.json(f"{FINISHED}/training/final.json")["total"]
    )
