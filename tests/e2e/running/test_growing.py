"""Runs that go on with other settings: more samples, more problems, a longer file, other tools; and what is refused."""

from __future__ import annotations

import json
import platform
import shutil
from pathlib import Path
from typing import Any

import jsonschema
import pytest

from e2e.conftest import Answer, CommandLine
from e2e.running.test_run import TIMES, schema

pytestmark = pytest.mark.nightly

OLD = Path(__file__).parents[2] / "golden" / "runs"
RUN = ("benchmark", "run", "--model", "scripted:answers.jsonl", "--prompts", "problems.jsonl", "--k", "1")
SCORE = ("benchmark", "score", "samples.jsonl", "--prompts", "problems.jsonl", "--k", "1")
PROBLEMS = 12
ONE_OF_THREE = {"accepted": 12, "wrong_answer": 12, "no_code": 12}


@pytest.fixture
def old(halo: CommandLine) -> CommandLine:
    """Runs that were killed when a run kept one hash for all its problems, in a directory with their files."""
    shutil.copytree(OLD, halo.directory, dirs_exist_ok=True)
    for path in halo.directory.glob("*.run.json"):
        settings = json.loads(path.read_text())
        settings["tools"]["python"] = f"Python {platform.python_version()}"  # as if they were of this machine
        path.write_text(json.dumps(settings))
    return halo


def samples(halo: CommandLine, name: str) -> dict[tuple[str, int], dict[str, Any]]:
    """The lines of a run, each sample once, without what differs from run to run."""
    lines = halo.lines(f"{name}.samples.jsonl")
    found = {(line["problem_id"], line["index"]): line for line in lines}
    assert len(found) == len(lines)
    return {key: {k: v for k, v in line.items() if k not in TIMES} for key, line in found.items()}


def answers(halo: CommandLine, name: str) -> set[tuple[object, ...]]:
    """The stored answers, without their verdicts. Those that the command does not count wait for today's judge."""
    files = [file for file in (f"{name}.samples.jsonl", f"{name}.generated.jsonl") if (halo.directory / file).exists()]
    lines = (line for file in files for line in halo.lines(file))
    return {(line["problem_id"], line["index"], line["text"], line.get("seed")) for line in lines}


def result(halo: CommandLine, name: str, answer: Answer) -> Any:
    """The result of a command that has to have ended well, without times."""
    assert answer.status == 0, answer.err
    found = halo.json(f"{name}.json")
    jsonschema.validate(found, schema())
    for key in ("timing", "hardware"):
        del found[key]
    del found["tokens"]["per_second"], found["run"]["date"]
    return found


@pytest.mark.extended
@pytest.mark.parametrize(
    ("name", "options", "outcomes"),
    [
        ("run", ("--samples", "3"), ONE_OF_THREE),
        ("limited", ("--samples", "3", "--limit", "8"), {"accepted": 8, "wrong_answer": 8, "no_code": 8}),
        ("limited", ("--samples", "3"), ONE_OF_THREE),
        ("limited", ("--samples", "2", "--limit", "4"), {"accepted": 4, "wrong_answer": 4}),
    ],
)
def test_runs_of_the_first_format_go_on(
    old: CommandLine, name: str, options: tuple[str, ...], outcomes: dict[str, int]
) -> None:
    there = answers(old, name)
    assert 0 < len(samples(old, name)) < 8
    answer = old(*RUN, *options, "--output", f"{name}.json")
    assert result(old, name, answer)["outcomes"] == outcomes
    assert there <= answers(old, name)


def test_a_scored_file_of_the_first_format_goes_on(old: CommandLine) -> None:
    there = answers(old, "scored")
    assert result(old, "scored", old(*SCORE, "--output", "scored.json"))["outcomes"] == ONE_OF_THREE
    assert there <= answers(old, "scored")


def test_more_samples_and_more_problems_are_added(old: CommandLine) -> None:
    """In the end everything is as if it had been asked for at once."""
    steps = [("--samples", "2", "--limit", "6"), ("--samples", "4")]
    there: dict[tuple[str, int], Any] = {}
    for options in steps:
        answer = old(*RUN, *options, "--output", "grown.json")
        grown = result(old, "grown", answer)
        assert there.items() <= samples(old, "grown").items()
        there = samples(old, "grown")
    assert "resuming: 12 of 48 samples are there" in answer.err
    assert grown == result(old, "once", old(*RUN, *steps[-1], "--output", "once.json"))
    assert there == samples(old, "once")


@pytest.mark.extended
def test_fewer_are_counted_and_nothing_is_lost(old: CommandLine) -> None:
    whole = result(old, "x", old(*RUN, "--samples", "6", "--output", "x.json"))
    kept = (old.directory / "x.samples.jsonl").read_bytes()
    answer = old(*RUN, "--samples", "3", "--limit", "2", "--output", "x.json", "--html", "x.html")
    assert result(old, "x", answer) == result(
        old, "few", old(*RUN, "--samples", "3", "--limit", "2", "--output", "few.json")
    )
    assert "66 more of this run are kept" in answer.err
    assert (old.directory / "x.samples.jsonl").read_bytes() == kept
    assert "The samples do not belong" not in (old.directory / "x.html").read_text()
    timing = old.json("x.json")["timing"]
    assert timing == {"generation_time": None, "verification_time": None}, "those of a part are not known"
    assert result(old, "x", old(*RUN, "--samples", "6", "--output", "x.json")) == whole
    assert (old.directory / "x.samples.jsonl").read_bytes() == kept


def test_a_file_of_samples_may_grow_and_not_change(old: CommandLine) -> None:
    first = result(old, "x", old(*SCORE, "--output", "x.json"))
    there = (old.directory / "x.samples.jsonl").read_bytes()
    more = [{"task_id": f"add-{n}", "solution": f"def add(a, b):\n    return b + a  # {n}"} for n in range(PROBLEMS)]
    with (old.directory / "samples.jsonl").open("a") as file:
        file.writelines(json.dumps(line) + "\n" for line in more)
    grown = result(old, "x", old(*SCORE, "--output", "x.json"))
    assert grown["outcomes"] == {**ONE_OF_THREE, "accepted": 24}
    assert grown["samples"]["total"] == first["samples"]["total"] + PROBLEMS
    assert (old.directory / "x.samples.jsonl").read_bytes().startswith(there)
    old.write("samples.jsonl", *reversed(old.lines("samples.jsonl")))
    refused = old(*SCORE, "--output", "x.json")
    assert refused.status == 2
    assert "samples_file: sample 0 of 'add-11' has changed" in refused.complaint


def test_what_decides_no_verdict_may_change(old: CommandLine) -> None:
    """pytest was another, and halo-forge, which is the version of the engine here, was older."""
    path = old.directory / "run.run.json"
    settings = json.loads(path.read_text())
    settings["tools"]["pytest"] = "pytest 1.0"
    settings["model"] |= {"engine_version": "0.0.1", "name": "renamed"}
    path.write_text(json.dumps(settings))
    found = result(old, "run", old(*RUN, "--samples", "4", "--output", "run.json"))
    assert found["run"]["model"]["engine_version"].startswith("0.0.1, then ")


def test_another_compiler_judges_the_stored_texts_again(old: CommandLine) -> None:
    path = old.directory / "run.run.json"
    settings = json.loads(path.read_text())
    settings["tools"]["python"] = "Python 3.1"
    path.write_text(json.dumps(settings))
    before = samples(old, "run")
    command = (*RUN, "--samples", "3", "--output", "run.json")
    answer = old(*command)
    assert "because the judge has changed (tools.python" in " ".join(answer.err.split())
    assert result(old, "run", answer)["outcomes"] == ONE_OF_THREE
    assert {key: line["text"] for key, line in before.items()}.items() <= {
        key: line["text"] for key, line in samples(old, "run").items()
    }.items()
    assert old.lines("run.samples.jsonl.old-1")
    assert old(*command).status == 0


def test_corrected_tests_judge_the_stored_texts_again(old: CommandLine) -> None:
    command = (*RUN, "--samples", "3", "--output", "x.json")
    assert old(*command).status == 0
    problems = old.lines("problems.jsonl")
    old.write("problems.jsonl", *({**one, "tests": "assert add(1, 2) == -1"} for one in problems))
    found = result(old, "x", old(*command))
    assert found["outcomes"] == ONE_OF_THREE
    assert samples(old, "x")["add-0", 0]["outcome"] == "wrong_answer"
    old.write("problems.jsonl", *({**one, "prompt": "Write it."} for one in problems))
    refused = old(*command, "--rejudge")
    assert refused.status == 2
    assert "prompt or sampling of 12 problems" in refused.complaint


def test_nothing_is_generated_for_a_problem_until_it_can_be_judged(old: CommandLine) -> None:
    problems = old.lines("problems.jsonl")[:3]
    old.write("problems.jsonl", *problems[:2], {**problems[2], "tests": "\0"})
    command = (*RUN, "--samples", "3")
    answer = old(*command, "--output", "x.json")
    assert answer.status == 3
    assert "NUL character" in answer.out
    assert {name for name, _ in samples(old, "x")} == {"add-0", "add-1"}
    for shard in ("1/2", "2/2"):
        old(*command, "--shard", shard, "--output", "parts/")
    assert old("benchmark", "merge", "parts", "--output", "merged.json").status == 3
    for found in (old.json("x.json"), old.json("merged.json")):
        assert (found["total"], found["unscored"], found["missing"]) == (2, 3, 0)
    old.write("problems.jsonl", *problems)
    assert result(old, "x", old(*command, "--output", "x.json"))["samples"]["total"] == 9
