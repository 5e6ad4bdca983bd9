"""`benchmark suite`, `halo_forge.suite` and `benchmark run --config`."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

import halo_forge as hf
from e2e.conftest import CommandLine

pytestmark = pytest.mark.nightly

RIGHT, WRONG = "def add(a, b):\n    return a + b", "def add(a, b):\n    return a - b"
PROBLEMS = [
    {"id": f"p{n}", "prompt": f"Write add, version {n}.", "language": "python", "tests": "assert add(1, 2) == 3"}
    for n in range(3)
]
SUITE = """
samples = 1
hardware-metrics = false
benchmarks = [{prompts = "problems.jsonl", name = "adding"}]

[[models]]
model = "scripted:weak.jsonl"

[[models]]
model = "scripted:strong.jsonl"
max-tokens = 900
"""


def script(halo: CommandLine, name: str, *texts: str) -> None:
    halo.write(name, *({"problem_id": one["id"], "text": text} for one, text in zip(PROBLEMS, texts, strict=False)))


@pytest.fixture
def ready(halo: CommandLine) -> CommandLine:
    halo.write("problems.jsonl", *PROBLEMS)
    script(halo, "weak.jsonl", RIGHT, WRONG, WRONG)
    script(halo, "strong.jsonl", RIGHT, RIGHT, RIGHT)
    (halo.directory / "s.toml").write_text(SUITE)
    return halo


def test_a_cell_that_fails_stops_no_other_and_only_what_is_missing_runs_later(ready: CommandLine) -> None:
    (ready.directory / "weak.jsonl").write_text("broken")
    answer = ready("benchmark", "suite", "s.toml")
    assert answer.status == 3, answer.err
    assert "weak on adding failed: weak.jsonl:1" in answer.out
    strong = ready.directory / "results/s/adding/strong.json"
    written_at = strong.stat().st_mtime_ns
    script(ready, "weak.jsonl", RIGHT, WRONG, WRONG)
    answer = ready("benchmark", "suite", "s.toml", "--html", "s.html")
    assert answer.status == 0, answer.err
    assert "[2/2] strong on adding: complete" in answer.err
    assert strong.stat().st_mtime_ns == written_at
    for part in ("33.3%", "100.0%", "token limits differ"):
        assert part in answer.out
    assert "strong" in (ready.directory / "s.html").read_text()
    cell = ready("benchmark", "run", "--config", "s.toml", "--model", "strong", "--samples", "2")
    assert "resuming: 3 of 6 samples are there" in cell.err


@pytest.mark.parametrize(
    ("old", "new", "complaint"),
    [
        ("scripted:strong.jsonl", "missing.gguf", "s.toml: missing on adding: there is no file 'missing.gguf'"),
        ("max-tokens = 900", "concurrency = 4", "strong on adding: --concurrency is for servers"),
        ('name = "adding"}', 'name = "adding"}, {prompts = "demo", verifier = "python"}', "weak on demo: verifier"),
    ],
)
def test_the_last_cell_is_checked_before_the_first_runs(ready: CommandLine, old: str, new: str, complaint: str) -> None:
    (ready.directory / "s.toml").write_text(SUITE.replace(old, new))
    answer = ready("benchmark", "suite", "s.toml")
    assert answer.status == 2
    assert complaint in answer.complaint
    assert not (ready.directory / "results").exists()


def test_from_python_a_function_answers_every_problem_again(tmp_path: Path) -> None:
    asked: list[object] = []
    suite: dict[str, Any] = {
        "samples": 1,
        "models": {"mine": lambda messages: asked.append(messages) or RIGHT},
        "benchmarks": {"adding": PROBLEMS[:2]},
    }
    assert hf.suite(suite, output=tmp_path).results["mine", "adding"].total == 2
    measured = hf.suite(suite | {"benchmarks": {"adding": PROBLEMS}}, output=tmp_path)
    assert (len(asked), measured.results["mine", "adding"].total, measured.failures) == (2 + 3, 3, {})
    assert "| mine " in measured._repr_markdown_()


def test_what_is_typed_comes_before_the_file_even_if_it_is_the_default(ready: CommandLine) -> None:
    (ready.directory / "run.toml").write_text(
        'model = "scripted:weak.jsonl"\nprompts = "problems.jsonl"\noutput = "x"\n'
        'samples = 3\nseed = 7\nverifier = "gcc"'
    )
    answer = ready("benchmark", "run", "--config", "run.toml", "--greedy", "--verifier", "auto")
    assert answer.status == 0, answer.err
    run = ready.json("x.json")["run"]
    assert (run["samples"], run["sampling"]["seed"], run["verifier"]) == (1, 7, "auto")
    assert "--prompts is missing" in ready("benchmark", "run", "--model", "m").complaint


def test_a_function_that_raises_does_not_stop_the_other_models(tmp_path: Path) -> None:
    models = {"broken": lambda messages: messages[0]["choices"], "mine": lambda messages: RIGHT}
    measured = hf.suite({"samples": 1, "models": models, "benchmarks": {"adding": PROBLEMS[:1]}}, output=tmp_path)
    assert measured.failures == {("broken", "adding"): "the model's function raised KeyError('choices')"}
    assert list(measured.results) == [("mine", "adding")]


def test_json_is_all_that_is_on_standard_output(ready: CommandLine) -> None:
    answer = ready("benchmark", "suite", "s.toml", "--json")
    assert answer.status == 0, answer.err
    assert "strong" in str(json.loads(answer.out))
    assert "results  results/s" in answer.err
