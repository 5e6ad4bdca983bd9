"""Which compared results have to be judged again, and the command for it."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from halo_forge.comparison import leaderboard
from halo_forge.comparison.checks import setting_differences
from halo_forge.results.caveats.finding import caveats_of
from halo_forge.results.revisions import how_to_judge_again, other_revision
from halo_forge.results.schema import ProblemCount, Result, SampleCount
from halo_forge.version import JUDGE_REVISION

NOW, LATER = JUDGE_REVISION, JUDGE_REVISION + 1


def result(*revisions: int, path: Path | str = "x.json", **run: Any) -> Result:
    problems = {"p": ProblemCount(n=1, c=1)}
    return Result(total=1, pass_at_k={1: 1.0}, problems=problems, judge_revisions=revisions, run=run, path=str(path))


@pytest.mark.parametrize(
    ("first", "second", "warned"),
    [
        (result(NOW), result(NOW), [False, False]),
        (result(LATER), result(LATER), [False, False]),
        (result(NOW), result(LATER), [False, True]),
        (result(NOW, LATER), result(NOW, LATER), [True, True]),
        (result(halo_forge="0.1.0"), result(NOW), [True, False]),
        (result(), result(NOW), [False, False]),  # of another tool
    ],
)
def test_only_results_that_this_judge_would_bring_in_line_get_the_caveat(
    first: Result, second: Result, warned: list[bool]
) -> None:
    assert [other_revision(one, [first, second]) is not None for one in (first, second)] == warned


def test_a_result_on_its_own_gets_no_caveat() -> None:
    assert other_revision(result(0), [result(0)]) is None


@pytest.fixture
def stored(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> str:
    monkeypatch.chdir(tmp_path)
    for name in ("my run.samples.jsonl", "own.jsonl", "other.jsonl", "a.jsonl"):
        (tmp_path / name).touch()
    return "my run.json"


def test_the_command_has_the_settings_that_decide_verdicts(stored: str) -> None:
    limits = {"cpu_s": 2.0, "memory_mb": 512}
    old = result(0, path=stored, verifier="gcc", limits=limits, compile_flags=["-O2", "-w"], packages={"numpy": "2"})
    assert how_to_judge_again(old, [old]) == (
        "to judge it again, run `halo-forge benchmark score 'my run.samples.jsonl' --prompts SET --verifier gcc "
        "'--compile-flags=-O2 -w' --time-limit 2.0 --memory-limit 512 --python ENV --output 'my run-rejudged.json'`"
    )


def test_the_command_has_the_usual_limits_if_a_protocol_would_replace_them(stored: str) -> None:
    old = result(0, path=stored, protocol={"name": "evalplus"}, limits={"cpu_s": 5.0, "memory_mb": 512})
    assert "--protocol evalplus --time-limit 5.0 --memory-limit 512 " in how_to_judge_again(old, [old])


def test_the_command_has_the_usual_limits_since_a_set_may_have_others(stored: str) -> None:
    old = result(0, path=stored, prompts="mbpp+", limits={"cpu_s": 5.0, "memory_mb": 512})
    assert "--prompts mbpp+ --time-limit 5.0 --memory-limit 512 " in how_to_judge_again(old, [old])


@pytest.mark.parametrize("name", ["x.samples.jsonl", "x.samples.jsonl.gz", "x.samples.jsonl.old-1"])
def test_a_file_of_samples_is_judged_again_itself(stored: str, name: str) -> None:
    Path(name).touch()
    assert f"score {name} --prompts SET --output x-rejudged.json`" in how_to_judge_again(result(0, path=name), [])


def test_the_samples_of_a_linked_result_are_found_beside_its_target(stored: str) -> None:
    Path("latest.json").symlink_to(stored)
    assert "my run.samples.jsonl' --prompts SET" in how_to_judge_again(result(0, path="latest.json"), [])


def test_the_samples_of_a_gzipped_result_are_found_beside_it(stored: str) -> None:
    assert "my run.samples.jsonl' --prompts SET" in how_to_judge_again(result(0, path=f"{stored}.gz"), [])


def test_the_command_does_not_resume_an_earlier_rejudging(stored: str) -> None:
    Path("my run-rejudged.json").touch()
    assert "--output 'my run-rejudged.json' --fresh`" in how_to_judge_again(result(0, path=stored), [])


def test_the_command_names_the_results_own_problems(stored: str) -> None:
    old, other = result(0, path=stored, prompts="own.jsonl"), result(NOW, prompts="other.jsonl")
    assert "--prompts own.jsonl " in how_to_judge_again(old, [other, old])


def test_there_is_no_command_that_would_lose_the_tries_or_find_no_samples(stored: str) -> None:
    with_tries = result(0, path=stored, tries=2, sampling={})
    assert how_to_judge_again(with_tries, []) == ("to judge it again, repeat its command, unless that was a training")
    assert "measure it again" in how_to_judge_again(result(0, path="alone.json"), [])


@pytest.mark.parametrize("unscored", [0, 2])  # as of a problem that cannot be judged
@pytest.mark.parametrize(("lines", "has_command"), [(1, True), (2, False)])
def test_there_is_no_command_that_would_judge_other_samples_too(
    stored: str, lines: int, unscored: int, has_command: bool
) -> None:
    Path("my run.samples.jsonl").write_text("{}\n" * lines)
    counts = {"outcomes": {"accepted": 1}, "samples": SampleCount(total=1), "unscored": unscored}
    old = result(0, path=stored, sampling={}).model_copy(update=counts)
    assert ("benchmark score" in how_to_judge_again(old, [])) == has_command


def test_a_table_of_benchmarks_names_the_cell_and_its_file(stored: str) -> None:
    cells = {
        ("old", "a"): result(0, path=stored),
        ("new", "a"): result(NOW, prompts="a.jsonl"),
        ("new", "b"): result(NOW),
    }
    ((cell, caveat),) = leaderboard(cells).named_caveats
    assert cell == "old on a"
    assert "score 'my run.samples.jsonl' --prompts a.jsonl " in caveat.advice


def test_the_tests_before_and_after_a_training_are_unlike_if_their_judges_differ() -> None:
    before, after = result(0, path="baseline.json"), result(NOW, path="final.json")
    assert setting_differences([after, after]) == []
    (difference,) = setting_differences([before, after])
    assert "an earlier release's judge in baseline.json" in difference


def test_the_command_has_the_home_directory_in_flags(stored: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", "/home/ada")
    old = result(0, path=stored, compile_flags=["-I/home/ada/include", "-DALL=~0"])
    assert old.setting("compile_flags") == ["-I~/include", "-DALL=~0"]
    assert "-I/home/ada/include " in how_to_judge_again(old, [])
    assert "-DALL=~0" in how_to_judge_again(old, [])


def test_a_shard_gets_no_command_whose_result_could_not_be_merged(stored: str) -> None:
    shard = result(0, path=stored, shard={"number": 1, "count": 2})
    assert how_to_judge_again(shard, []) == "to judge it again, repeat its command"


@pytest.mark.parametrize("prompts", ["elsewhere.jsonl", "tasks", "sets/mine"])
def test_the_command_names_no_file_of_problems_that_is_not_here(stored: str, prompts: str) -> None:
    assert "--prompts SET " in how_to_judge_again(result(0, path=stored, prompts=prompts), [])


@pytest.mark.parametrize(("prompts", "problems"), [("composed:50", {}), ("owner/set", {"revision": "abc"})])
def test_the_command_names_a_set_that_is_no_file(stored: str, prompts: str, problems: dict[str, str]) -> None:
    old = result(0, path=stored, prompts=prompts, problems=problems)
    assert f"--prompts {prompts} " in how_to_judge_again(old, [])


@pytest.mark.parametrize(("digest", "prompts"), [("1", "other.jsonl"), ("2", "SET")])
def test_the_command_takes_another_results_set_only_if_it_has_the_same_problems(
    stored: str, digest: str, prompts: str
) -> None:
    old = result(0, path=stored).model_copy(update={"problems": {"p": ProblemCount(n=1, c=1, hash="1")}})
    other = old.model_copy(
        update={"problems": {"p": ProblemCount(n=1, c=1, hash=digest)}, "run": {"prompts": "other.jsonl"}}
    )
    assert f"--prompts {prompts} " in how_to_judge_again(old, [old, other])


def test_only_a_run_of_benchmark_score_is_told_to_repeat_its_command() -> None:
    (scored,), (lines,) = caveats_of(result(0, NOW, samples_file={})), caveats_of(result(0, NOW))
    assert scored.advice == "repeat the command that judged them"
    assert lines.advice == "give the samples to benchmark score"
