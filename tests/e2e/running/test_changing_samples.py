"""A file of samples that grows or changes while it is judged."""

from __future__ import annotations

import json
import os
import time

import pytest

from e2e.conftest import Answer, CommandLine
from e2e.scoring import SCORE, expected, outcomes, ready, sample

pytestmark = pytest.mark.nightly

__all__ = ["ready"]  # fixtures


@pytest.fixture
def many(ready: CommandLine) -> CommandLine:
    """More samples than are read at once, and one of the last takes two seconds."""
    samples = [sample(number, padding=100) for number in range(300)]
    samples[-2]["solution"] = f"import time; time.sleep(2); {samples[-2]['solution']}"
    ready.write("samples.jsonl", *samples)
    return ready


def meanwhile(many: CommandLine, change: str) -> Answer:
    """Score, and change the file of samples when there are verdicts."""
    process = many.start(*SCORE, "x.json")
    judged, path = many.directory / "x.samples.jsonl", many.directory / "samples.jsonl"
    while not (judged.exists() and judged.stat().st_size):
        assert process.poll() is None, process.communicate()
        time.sleep(0.01)
    if change == "grow":
        with path.open("a") as file:
            file.write("".join(json.dumps(sample(number)) + "\n" for number in range(50)) + '{"task')
    elif change == "shrink":
        os.truncate(path, 20_000)
    elif change == "empty":
        os.truncate(path, 0)
    elif change == "replace":
        many.write("new.jsonl", *(sample(number + 1, padding=100) for number in range(300)))
        os.replace(many.directory / "new.jsonl", path)
    elif change == "rewrite":
        with path.open("r+") as file:
            file.write(json.dumps(sample(1, padding=100)))
    elif change == "remove":
        path.unlink()
    out, err = process.communicate(timeout=120)
    return Answer(process.returncode, out, err)


def test_samples_that_grow(many: CommandLine) -> None:
    answer = meanwhile(many, "grow")
    assert answer.status == 0, answer.err
    assert "the added samples were not judged" in answer.err
    assert outcomes(many, "x.samples.jsonl") == expected(300)
    assert many.json("x.json")["samples"]["total"] == 300


@pytest.mark.parametrize(
    "change",
    [
        "shrink",
        "empty",
        "replace",
        "rewrite",
        "remove",
    ],
)
def test_samples_that_change(many: CommandLine, change: str) -> None:
    answer = meanwhile(many, change)
    assert answer.status == 2, answer.err
    assert "samples.jsonl was changed or removed" in answer.complaint
    assert not (many.directory / "x.json").exists()
    if change == "shrink":
        answer = many(*SCORE, "x.json")
        assert answer.status == 2
        assert "sha256" in answer.complaint or "not JSON" in answer.complaint


def test_samples_that_are_being_written(many: CommandLine) -> None:
    many.write("samples.jsonl", *(sample(number) for number in range(100_000)))
    with (many.directory / "samples.jsonl").open("a", buffering=1) as file:
        process = many.start(*SCORE, "x.json")
        while process.poll() is None:
            file.write(json.dumps(sample(1)) + "\n")
            time.sleep(0.0005)
    out, err = process.communicate()
    answer = Answer(process.returncode, out, err)
    assert answer.status == 2
    assert "is being written to" in answer.complaint
    assert not (many.directory / "x.samples.jsonl").exists()


def test_samples_from_a_pipe(ready: CommandLine) -> None:
    os.mkfifo(ready.directory / "pipe.jsonl")
    answer = ready("benchmark", "score", "pipe.jsonl", "--prompts", "problems.jsonl")
    assert answer.status == 2
    assert "pipe.jsonl" in answer.complaint
