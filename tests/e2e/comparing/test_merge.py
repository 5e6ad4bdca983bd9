"""Shards on their own, and `benchmark merge`, which makes one result of them."""

from __future__ import annotations

import shutil
from typing import Any

import pytest

from e2e.conftest import CommandLine
from halo_forge.problems import load_problems

pytestmark = [pytest.mark.nightly, pytest.mark.one_process]

HUMANEVAL = load_problems("humaneval").problems[:30]
SCORE = ("benchmark", "score", "samples.jsonl", "-p", "humaneval", "--k", "1,2", "--metrics", "pass^2", "--limit", "30")
SCORE += ("--price-in", "1", "--price-out", "2")


@pytest.fixture(scope="module")
def judged(tmp_path_factory: pytest.TempPathFactory) -> CommandLine:
    """A directory with the result of one run, whole.json, and those of its ten shards."""
    halo = CommandLine(tmp_path_factory.mktemp("shards"))
    lines = []
    for number, problem in enumerate(HUMANEVAL):
        for text in (problem.solution, "    return None\n", "    return (\n")[: 2 + number % 2]:
            lines.append({"task_id": problem.id, "completion": text, "n_tokens": 5, "prompt_tokens": 7})
    halo.write("samples.jsonl", *lines)
    assert halo(*SCORE, "-o", "whole.json").status == 0
    for number in range(1, 11):
        answer = halo(*SCORE, "--shard", f"{number}/10")
        assert answer.status == 0, answer.err
    return halo


def without_times(result: dict[str, Any]) -> dict[str, Any]:
    return {**result, "timing": None, "hardware": None, "run": result["run"] | {"date": None}}


def test_ten_shards_give_the_result_of_one_run(judged: CommandLine) -> None:
    answer = judged("benchmark", "merge", "results", "-o", "merged.json")
    assert answer.status == 0, answer.err
    merged, whole = judged.json("merged.json"), judged.json("whole.json")
    assert without_times(merged) == without_times(whole)
    assert list(merged["problems"]) == list(whole["problems"])
    assert merged["timing"]["verification_time"] > 0
    assert merged["hardware"]["seconds"] > 0
    answer = judged("benchmark", "compare", "whole.json", "merged.json")
    assert answer.status == 0, answer.err


def test_a_merged_result_is_that_of_the_whole_command(judged: CommandLine) -> None:
    assert judged("benchmark", "merge", "results", "-o", "resumed.json").status == 0
    samples = (judged.directory / "resumed.samples.jsonl").read_bytes()
    answer = judged(*SCORE, "-o", "resumed.json")
    assert answer.status == 0, answer.err
    assert (judged.directory / "resumed.samples.jsonl").read_bytes() == samples


def test_a_second_merge_takes_the_verdicts_of_now(judged: CommandLine) -> None:
    parts = [f"results/samples-humaneval-{number}-of-10.json" for number in range(2, 11)]
    assert judged(*SCORE, "--shard", "1/10", "-o", "first.json").status == 0
    assert judged("benchmark", "merge", *parts, "first.json", "-o", "twice.json").status == 0
    assert judged.json("twice.json")["outcomes"] == judged.json("whole.json")["outcomes"]
    lines = judged.lines("first.samples.jsonl")
    judged.write("first.samples.jsonl", *(line | {"outcome": "wrong_answer", "passed": False} for line in lines))
    assert judged(*SCORE, "--shard", "1/10", "-o", "first.json").status == 0  # so that its result has these verdicts
    assert judged("benchmark", "merge", *parts, "first.json", "-o", "twice.json").status == 0
    passed = sum(line["passed"] for line in lines)
    assert judged.json("twice.json")["samples"]["passed"] == judged.json("whole.json")["samples"]["passed"] - passed
    assert (judged.directory / "twice.samples.jsonl.old-1").exists()


def test_only_the_samples_of_the_results_are_merged(halo: CommandLine) -> None:
    """Both shards have more samples, from an earlier and longer run."""
    halo.write("problems.jsonl", *({"id": str(n), "prompt": "-", "tests": "assert f() == 1", "language": "python"}
                                   for n in range(4)))  # fmt: skip
    answers = ["def f(): return 1", "def f(): return 2", "def f(): return 1 + 0", "def f(): return 3"]
    halo.write("answers.jsonl", *({"problem_id": str(n), "text": text} for n in range(4) for text in answers))
    run = ("benchmark", "run", "-m", "scripted:answers.jsonl", "-p", "problems.jsonl", "--samples")
    for samples in ("4", "2"):
        assert halo(*run, samples, "-o", "whole.json").status == 0
        for number in ("1", "2"):
            answer = halo(*run, samples, "--shard", f"{number}/2", "-o", f"part{number}.json")
            assert answer.status == 0, answer.err
    answer = halo("benchmark", "merge", "part1.json", "part2.json", "-o", "merged.json")
    assert answer.status == 0, answer.err
    assert "benchmark merge" not in answer.out  # it has no --samples, so no next step may repeat it
    assert without_times(halo.json("merged.json")) == without_times(halo.json("whole.json"))
    assert halo(*run, "4", "-o", "merged.json").status == 0  # it can be extended
    assert halo.json("merged.json")["samples"]["total"] == 16


def test_parts_of_different_choices_are_refused(judged: CommandLine) -> None:
    score = [word if word != "30" else "20" for word in SCORE]
    assert judged(*score, "--shard", "10/10", "-o", "fewer.json").status == 0
    parts = [f"results/samples-humaneval-{number}-of-10.json" for number in range(1, 10)]
    answer = judged("benchmark", "merge", *parts, "fewer.json", "-o", "refused.json")
    assert answer.status == 2
    assert "parts of different problems, or of different choices of them" in answer.complaint


@pytest.mark.parametrize(
    ("words", "says"),
    [
        (["results", "-p", "composed"], "name the set that was judged with --prompts"),
        (["nothing"], "nothing"),
        (["results", "-p", "demo", "-o", "demo.json"], "cannot be read"),
    ],
)
def test_what_does_not_belong_together_is_refused(judged: CommandLine, words: list[str], says: str) -> None:
    answer = judged("benchmark", "merge", *words)
    assert answer.status == 2
    assert says in answer.complaint


@pytest.mark.parametrize("ending", [".run.json", ".samples.jsonl", ".problems.jsonl"])
def test_a_file_that_was_not_copied_is_named(judged: CommandLine, ending: str) -> None:
    for file in (judged.directory / "results").glob("samples-humaneval-3-of-10.*"):
        shutil.copy(file, judged.directory / file.name.replace("samples-humaneval-3-of-10", "partly"))
    (judged.directory / f"partly{ending}").unlink()
    answer = judged("benchmark", "merge", "partly.json")
    assert answer.status == 2
    assert f"partly.json lacks partly{ending}; copy all files of the run" in answer.complaint


def test_a_shard_with_other_settings_is_refused(judged: CommandLine) -> None:
    parts = [f"results/samples-humaneval-{number}-of-10.json" for number in range(1, 10)]
    answer = judged(*SCORE, "--shard", "10/10", "--time-limit", "7", "-o", "other.json")
    assert answer.status == 0, answer.err
    answer = judged("benchmark", "merge", *parts, "other.json", "-o", "refused.json")
    assert answer.status == 2
    assert "limits.cpu_s: 5.0 there, 7.0 now" in answer.complaint
    assert not (judged.directory / "refused.json").exists()


@pytest.mark.parametrize("shard", ["0/3", "4/3", "3", "a/b", "1/0", "1/31"])
def test_a_wrong_shard_is_one_line(judged: CommandLine, shard: str) -> None:
    answer = judged(*SCORE, "--shard", shard, "-o", "wrong.json")
    assert answer.status == 2
    assert shard in answer.complaint or "too few for 31 parts" in answer.complaint


def test_shards_of_a_random_sample_are_merged_in_its_order(halo: CommandLine) -> None:
    halo.write("all.jsonl", *({"task_id": f"HumanEval/{number}", "solution": ""} for number in range(164)))
    score = ("benchmark", "score", "all.jsonl", "-p", "humaneval", "--limit", "4", "--shuffle", "7")
    for number in (1, 2):
        assert halo(*score, "--shard", f"{number}/2", "-o", f"shuffled/{number}.json").status == 0
    answer = halo("benchmark", "merge", "shuffled", "-o", "sample.json")
    assert answer.status == 0, answer.err
    expected = [problem.id for problem in load_problems("humaneval", 4, shuffle=7).problems]
    assert list(halo.json("sample.json")["problems"]) == expected
