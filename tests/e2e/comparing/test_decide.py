"""`benchmark decide` from the command line to its files, with scripted models."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest

import halo_forge as hf
from e2e.conftest import Answer, CommandLine

pytestmark = pytest.mark.nightly

PROBLEMS = 48
RIGHT, WRONG = "```python\nx = 1\n```", "```python\nx = (\n```"


@pytest.fixture
def ready(halo: CommandLine) -> CommandLine:
    """Problems without tests, and models that solve all of them, a third, and a half."""
    halo.write("set.jsonl", *({"id": f"p{i}", "prompt": f"Write {i}.", "language": "python"} for i in range(PROBLEMS)))
    solves: dict[str, Callable[[int], bool]] = {
        "good": lambda i: True,
        "poor": lambda i: i % 3 == 0,
        "even": lambda i: i % 2 == 0,
        "odd": lambda i: i % 2 == 1,
    }
    for name, is_solved in solves.items():
        answers = ({"problem_id": f"p{i}", "text": RIGHT if is_solved(i) else WRONG} for i in range(PROBLEMS))
        halo.write(f"{name}.jsonl", *answers)
    return halo


def decide(halo: CommandLine, first: str, second: str, *options: str) -> Answer:
    models = (name if name.endswith(".json") else f"scripted:{name}.jsonl" for name in (first, second))
    words = (word for model in models for word in ("--model", model))
    return halo("benchmark", "decide", *words, "--prompts", "set.jsonl", "--no-hardware-metrics", *options)


@pytest.mark.extended
def test_a_clear_loss_ends_at_the_first_look_and_compare_allows_for_that(ready: CommandLine) -> None:
    answer = decide(ready, "good", "poor", "--output", "out", "--html", "report.html")
    assert answer.status == 0, answer.err
    assert "poor is worse than good" in answer.out
    assert "after 32 of 960 samples" in answer.out
    sampled = {line["problem_id"] for line in ready.lines("out/poor.samples.jsonl")}
    assert len(sampled) == 32
    assert sampled != {f"p{i}" for i in range(32)}

    assert "report   report.html" in answer.err
    page = (ready.directory / "report.html").read_text()
    assert "good" in page
    assert "poor" in page

    look = ready.json("out/decision.json")["decision"]["looks"][0]
    assert ready("benchmark", "compare", "out", "--output", "later.json").status == 0
    (pair,) = ready.json("later.json")["pairs"]
    assert pair["p_value"] == pytest.approx(2 * 0.5 ** pair["worse"] * 0.05 / look["alpha"])
    assert pair["interval"] == look["interval"]
    assert "allowing for the interim analyses" in pair["sentence"]

    before = (ready.directory / "out/poor.samples.jsonl").read_bytes()
    gated = decide(ready, "good", "poor", "--output", "out", "--require", "no-worse", "--margin", "3")
    assert gated.status == 1
    assert "poor is worse than good by more than 3 pts" in gated.out
    assert (ready.directory / "out/poor.samples.jsonl").read_bytes() == before


def test_the_folder_keeps_its_baseline_whatever_the_names_are(ready: CommandLine) -> None:
    gate = ("--require", "no-worse", "--margin", "3")
    assert decide(ready, "good", "even", "--output", "out", "--greedy", *gate).status == 1
    assert ready("benchmark", "compare", "out", *gate).status == 1


def test_it_gives_up_when_more_samples_cannot_help(ready: CommandLine) -> None:
    answer = decide(ready, "even", "odd", "--limit", "10")
    assert answer.status == 4, answer.err
    assert "after 20 of 200 samples" in answer.out
    assert "needs more problems" in answer.out


def test_a_baseline_that_exists_is_used_and_left_as_it_is(ready: CommandLine) -> None:
    run = ("benchmark", "run", "--model", "scripted:poor.jsonl", "--prompts", "set.jsonl", "--samples", "2")
    assert ready(*run).status == 0
    files = sorted((ready.directory / "results").iterdir())
    before = [file.read_bytes() for file in files]

    assert decide(ready, "poor", "good", "--output", "by-model").status == 0
    assert ready.lines("by-model/poor.samples.jsonl") == ready.lines("results/poor-set.samples.jsonl")

    other = decide(ready, "poor", "good", "--output", "other", "--temperature", "1")
    assert (other.status, len(ready.lines("other/poor.samples.jsonl"))) == (0, 32)
    assert "has other weights or settings" in other.err

    (ready.directory / "poor.jsonl").unlink()
    answer = decide(ready, "results/poor-set.json", "good", "--output", "by-file", "--require", "better")
    assert answer.status == 0, answer.err
    assert ready.json("by-file/poor.json")["problems"].keys() == ready.json("by-file/good.json")["problems"].keys()
    assert ready("benchmark", "compare", "by-file/poor.json", "by-file/good.json", "--require", "better").status == 0
    assert "leave --max-tokens out" in decide(ready, "results/poor-set.json", "good", "--max-tokens", "9").complaint
    assert [file.read_bytes() for file in files] == before


def test_from_python_with_functions_and_resumed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    asked: list[str] = []

    def new(messages: list[dict[str, str]]) -> str:
        asked.append(messages[-1]["content"])
        if len(asked) == 15:
            raise OSError("the lid was closed")
        return RIGHT

    def decided() -> hf.Decision:
        problems = ({"prompt": f"Write {i}.", "language": "python"} for i in range(20))
        return hf.decide(lambda _: RIGHT, new, problems, require="no-worse", margin=30, model_name=["old", "new"])

    with pytest.raises(OSError, match="lid"):
        decided()
    decision = decided()
    assert decision.passed
    assert decision.headline.startswith("new is no worse than old (margin 30 pts): +0.0 pts")
    assert len(asked) == 21
    assert "| 1 | 20 | 1 |" in decision._repr_markdown_()
    later = hf.compare(decision.baseline.path, decision.candidate.path, require="no-worse", margin=30)
    assert later.gate.candidates[0].low == decision.looks[-1].low


def test_nothing_is_decided_if_a_model_fails_on_the_way(ready: CommandLine) -> None:
    ready.write("broken.jsonl", {"problem_id": "p0", "text": RIGHT})
    answer = decide(ready, "good", "broken", "--limit", "8")
    assert answer.status == 3
    assert "no decision" in answer.complaint


@pytest.mark.parametrize(
    ("options", "says"),
    [
        (("--model", "scripted:odd.jsonl"), "two models, not 3"),
        (("--require", "no-worse"), "needs a margin"),
        (("--require", "best"), "--require 'best'"),
        (("--margin", "-1"), "--margin -1 is out of range"),
        (("--max-samples", "0"), "--max-samples 0 is out of range"),
        (("--output", "x.json"), "name a folder"),
        (("--model-name", "one"), "give two names"),
        (("--html", "set.jsonl"), "which is an input"),
    ],
)
def test_a_mistake_is_one_line_before_any_sample(ready: CommandLine, options: tuple[str, ...], says: str) -> None:
    answer = decide(ready, "good", "poor", *options)
    assert answer.status == 2
    assert says in answer.complaint
    assert not (ready.directory / "results").exists()


def test_too_few_problems_are_named_before_the_first_sample(ready: CommandLine) -> None:
    answer = decide(ready, "good", "poor", "--limit", "6", "--output", "out")
    assert answer.status == 4
    assert "give at least 7 problems" in answer.err
    assert not list(ready.directory.glob("out/*.samples.jsonl"))
    answer = decide(ready, "good", "poor", "--margin", "3", "--max-samples", "1")
    assert answer.err.index("two equal models need at least 145") < answer.err.index("look 1")
