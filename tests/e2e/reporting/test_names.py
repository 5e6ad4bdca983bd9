"""Whatever a user calls a category or a result file, the commands show it as it is and read it again."""

from __future__ import annotations

import json

import pytest

from e2e.conftest import CommandLine
from support.results.comparing import discordant, write_result

pytestmark = [pytest.mark.extended, pytest.mark.one_process]

GOOD, BAD = discordant(30, 10, 60)


def prepare(halo: CommandLine) -> None:
    problem = {"prompt": "def f(x: List[float]) :x:", "language": "python", "expected_output": "5"}
    halo.write(
        "p.jsonl", problem | {"id": "a[b]", "category": "paths [/usr]"}, problem | {"id": "c", "category": "dp[i]"}
    )
    halo.write("s.jsonl", *({"problem_id": name, "text": "print(5)"} for name in ("a[b]", "c")))


def test_brackets_are_shown_and_results_of_any_name_are_read(halo: CommandLine) -> None:
    prepare(halo)
    names = ["out/a.jsonl", "out/b.jsonl.json", "out/qwen2.5", "out/.c.json", "out/d_results.jsonl"]
    for name in names:
        scored = halo("benchmark", "score", "s.jsonl", "--prompts", "p.jsonl", "--output", name, "--verbose")
        assert scored.status == 0, scored.err
    shown = halo("data", "show", "p.jsonl")
    compared = halo("benchmark", "compare", *names[:2])
    for answer in (scored, shown, compared):
        assert "paths [/usr]" in answer.out
        assert "dp[i]" in answer.out
    assert "List[float]) :x:" in shown.out
    assert "a[b]  python  paths [/usr]" in halo("data", "show", "p.jsonl", "a[b]").out
    for words in (["out"], [*names, "out/qwen2.5.run.json"]):
        answer = halo("benchmark", "compare", *words, "--format", "json", "--html", "page.html")
        assert sorted(model["file"] for model in json.loads(answer.out)["models"]) == sorted(names)
        assert answer.err.count("note: ") == answer.err.count("note: the baseline is ") == 1
    assert "No samples" not in (halo.directory / "page.html").read_text()


def test_one_result_is_compared_with_the_comparable_ones_below_it(halo: CommandLine) -> None:
    for name, counts in {"sft": BAD, "raft/cycle_10": GOOD, "raft/cycle_9": GOOD, "quick/x": GOOD[:5]}.items():
        write_result(halo.directory / f"results/{name}.json", counts)
    answer = halo("benchmark", "compare", "results/sft.json", "--format", "json")
    assert [model["name"] for model in json.loads(answer.out)["models"]] == ["sft", "cycle_9", "cycle_10"]
    assert "the folders below: results/raft/cycle_9.json, results/raft/cycle_10.json" in answer.err
    assert "not comparable with results/sft.json: results/quick/x.json" in answer.err


def test_other_results_are_not_mentioned_if_the_files_were_named(halo: CommandLine) -> None:
    for name in ("a", "b", *(f"full/deep/{n}" for n in range(7)), "raft/cycle_1"):
        write_result(halo.directory / f"results/{name}.json", BAD)
    answer = halo("benchmark", "compare", "results/a.json", "results/b.json")
    assert answer.status == 0
    assert "left out" not in answer.err
    assert "left out" not in halo("benchmark", "compare", "results").err
