"""SWE-bench's official rate and files, and published reports as results."""

from __future__ import annotations

import json
from contextlib import nullcontext
from pathlib import Path

import pytest

from halo_forge.errors import ResultFileError
from halo_forge.problems.base import ProblemSet
from halo_forge.results.reading.find import load_results
from halo_forge.results.schema import Result
from halo_forge.results.summary import summarize
from halo_forge.results.swe_bench import PREDICTIONS, REPORT, official_files
from halo_forge.store import JudgedSample, Times
from halo_forge.types import Language, Outcome, Problem
from halo_forge.types.project import Instance
from support.results.comparing import write_result
from support.runs.storing import sample, verdict


@pytest.mark.parametrize(("not_judged", "resolved"), [(0, 0), (1, 1)])
def test_the_official_rate_and_the_report_count_the_same_sample(not_judged: int, resolved: int) -> None:
    problem = Problem("p", "Fix it.", Language.PYTHON, instance=Instance("p", "a/b", "abcdef0", "", "", ("t",), (), ""))
    outcomes = {1 - not_judged: Outcome.ACCEPTED, not_judged: Outcome.JUDGE_ERROR}
    judged = [JudgedSample(sample(i), verdict(sample(i), outcome), Times()) for i, outcome in outcomes.items()]
    official = summarize(ProblemSet("set", "here", (problem,)), judged, (1,), {"model": {}}, 2).swe_bench
    report = json.loads(official_files(["p"], judged, "m")[REPORT])
    assert official is not None
    assert official.resolved == report["resolved_instances"] == resolved


def test_the_prediction_of_a_chat_answer_is_the_patch_that_was_judged() -> None:
    diff = "--- a/x.py\n+++ b/x.py\n@@ -1 +1 @@\n-1\n+2\n"
    answers = [sample(0, "p", f"Here:\n```diff\n{diff}```\nThat is all."), sample(0, "q", "I do not know.")]
    judged = [JudgedSample(answer, verdict(answer), Times()) for answer in answers]
    lines = official_files(["p", "q"], judged, "m")[PREDICTIONS].splitlines()
    assert [json.loads(line)["model_patch"] for line in lines] == [diff, ""]


def test_a_leaderboard_entry_on_its_own_has_a_note_on_its_rate(tmp_path: Path) -> None:
    entry, graded = tmp_path / "results.json", tmp_path / "run.json"
    entry.write_text(json.dumps({"resolved": ["a__b-1"]}))
    graded.write_text(json.dumps({"resolved_ids": ["a__b-1"], "unresolved_ids": ["a__b-2"]}))
    assert "may be too high" in "".join(load_results([entry]).notes)
    assert "may be too high" not in "".join(load_results([entry, graded]).notes)
    without_verdicts = Result(pass_at_k={}, problems={})
    assert "a run of your own that has verdicts" in "".join(load_results([entry, without_verdicts]).notes)


@pytest.mark.parametrize(("lists", "total"), [({"completed_ids": ["a__b-1"], "empty_patch_ids": []}, 1), ({}, 2)])
def test_a_prediction_that_the_grader_did_not_run_has_not_failed(
    tmp_path: Path, lists: dict[str, list[str]], total: int
) -> None:
    report = {"submitted_ids": ["a__b-1", "a__b-2"], "resolved_ids": ["a__b-1"], **lists}  # as with --instance_ids
    for name in ("run.json", "model.run.json"):  # the second has the run id "run"
        (tmp_path / name).write_text(json.dumps(report))
        assert load_results([tmp_path / name]).results[0].total == total


def test_a_leaderboard_entry_is_narrowed_to_a_report_of_the_grader(tmp_path: Path) -> None:
    entry, graded, totals = tmp_path / "results.json", tmp_path / "run.json", tmp_path / "totals.json"
    entry.write_text(json.dumps({"resolved": ["a__b-1", "a__b-8", "a__b-9"]}))
    graded.write_text(json.dumps({"resolved_ids": ["a__b-1"], "unresolved_ids": ["a__b-2"]}))
    totals.write_text(json.dumps({"pass_at_k": {"1": 0.5}}))
    assert [(result.solved, result.total) for result in load_results([entry, graded]).results] == [(1, 2), (1, 2)]
    assert "may be too high" in "".join(load_results([entry, totals]).notes)
    assert load_results([totals]).notes == []


@pytest.mark.parametrize("instance", ["a__b-1", "shop-1"])
def test_a_folder_of_logs_that_is_named_twice_is_read_once(tmp_path: Path, instance: str) -> None:
    (tmp_path / instance).mkdir()
    (tmp_path / instance / REPORT).write_text(json.dumps({instance: {"resolved": True}}))
    assert len(load_results([tmp_path, f"{tmp_path}/"]).results) == 1


def test_an_empty_instance_id_is_refused(tmp_path: Path) -> None:
    (tmp_path / "run.json").write_text(json.dumps({"resolved_ids": [""]}))
    with pytest.raises(ResultFileError, match="must be a list of instance ids"):
        load_results([tmp_path / "run.json"])


def test_a_result_that_is_named_like_a_log_of_the_grader_is_read_as_a_result(tmp_path: Path) -> None:
    (tmp_path / "org__model").mkdir()
    write_result(tmp_path / "org__model" / REPORT, [(2, 1)])
    assert [result.total for result in load_results([tmp_path]).results] == [1]


@pytest.mark.parametrize("content", [{"kind": "halo-forge comparison"}, {"resolved": ["a__b-1"]}, {"tests": 3}, []])
def test_another_report_in_the_folder_of_a_model_is_no_log(tmp_path: Path, content: object) -> None:
    write_result(tmp_path / "openai__gpt-4" / "x.json", [(2, 1)])
    (tmp_path / "openai__gpt-4" / REPORT).write_text(json.dumps(content))
    assert [result.total for result in load_results([tmp_path]).results] == [1]


@pytest.mark.parametrize("instance", ["a__b-2", "a__b-77c0"])
def test_a_damaged_log_is_refused_and_does_not_count_as_a_failure(tmp_path: Path, instance: str) -> None:
    for name, resolved in (("a__b-1", True), (instance, "yes")):
        (tmp_path / name).mkdir()
        (tmp_path / name / REPORT).write_text(json.dumps({name: {"resolved": resolved}}))
    with pytest.raises(ResultFileError, match="'resolved' must be true or false"):
        load_results([tmp_path])


def test_a_leaderboard_entry_does_not_fail_the_problems_of_another_benchmark(tmp_path: Path) -> None:
    (tmp_path / "entry.json").write_text(json.dumps({"resolved": ["a__b-1"]}))
    other = write_result(tmp_path / "other.json", [(1, 1)] * 3)
    counts = {name: {"n": 1, "c": 1} for name in ("a__b-1", "a__b-2")}
    own = write_result(tmp_path / "own.json", [(1, 1)] * 2, problems=counts)
    entry = load_results([other, own, tmp_path / "entry.json"]).results[-1]
    assert (entry.solved, entry.total) == (1, 2)
    with pytest.raises(ResultFileError, match="a report of SWE-bench that has none of the repositories"):
        load_results([other, tmp_path / "entry.json"])


@pytest.mark.parametrize(
    ("ours", "theirs", "is_related"),
    [
        ("HumanEval/0", "a__b.1fd5.rename", False),
        ("a__b-1fd5-v2", "a__b-77c0-v2", True),
        ("shop-1", "shop-2", True),
        ("Azure__azure-cli-1", "Azure__azure-sdk-for-python-1", False),
    ],
)
def test_the_repository_is_found_in_ids_of_other_forms(
    tmp_path: Path, ours: str, theirs: str, is_related: bool
) -> None:
    (tmp_path / "entry.json").write_text(json.dumps({"resolved": [theirs]}))
    own = write_result(tmp_path / "own.json", [(1, 1)], problems={ours: {"n": 1, "c": 1}})
    with nullcontext() if is_related else pytest.raises(ResultFileError, match="none of the repositories"):
        load_results([own, tmp_path / "entry.json"])
