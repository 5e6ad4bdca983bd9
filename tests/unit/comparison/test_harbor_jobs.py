"""Harbor's jobs as results: their scores, their lost trials, and what is never read."""

from __future__ import annotations

import json
import sys
from pathlib import Path
from typing import Any

import pytest

import halo_forge as hf
from halo_forge.problems import load_problems
from halo_forge.report.files.comparison_formats import to_json
from halo_forge.report.html import evidences_of, to_html
from halo_forge.report.view.catalogue import Catalogue
from halo_forge.report.view.site import Site
from support.results.harbor import SECRET, write_job


def test_the_score_is_shown_with_and_without_lost_trials(tmp_path: Path) -> None:
    write_job(tmp_path, [1, 0.5, None, -1])
    result = hf.load_result(write_job(tmp_path, [1], first=4, reward_valid=False))
    assert result.pass_at_k == {1: 0.2}
    assert "1 RuntimeError): pass@1 is 20.0% with these lost trials as failures, and 50.0% without them" in str(result)
    assert "the mean reward is 0.300" in str(result)


@pytest.mark.parametrize(
    ("rest", "outcome"), [([0] * 15, "passed"), ([None] + [0] * 14, "passed"), ([None] * 15, "undecided")]
)
def test_lost_trials_never_make_a_winner(tmp_path: Path, rest: list[float | None], outcome: str) -> None:
    jobs = [write_job(tmp_path / "a", [1] * 5 + rest), write_job(tmp_path / "b", [1] * 20)]
    compared = to_json(hf.compare(jobs, require="better"))
    assert (compared["gate"]["outcome"], compared["pairs"][0]["distinguishable"]) == (outcome, outcome == "passed")
    assert to_json(hf.compare(jobs, require="no-worse", margin=3))["gate"]["outcome"] == outcome

    write_job(tmp_path / "c", [0] * 20)
    assert hf.compare(tmp_path).ranking["a in shell"].may_be_best == (outcome != "passed")


def test_jobs_are_joined_unless_they_repeat_a_task(tmp_path: Path) -> None:
    write_job(tmp_path / "1", [1, 0], model="m")
    write_job(tmp_path / "2", [1, 1], model="m", first=2)
    assert hf.load_result(tmp_path).pass_at_k == {1: 0.75}
    write_job(tmp_path / "retry", [1], model="m", first=1)
    with pytest.raises(hf.UserError, match="has 3 results"):
        hf.load_result(tmp_path)


@pytest.mark.parametrize(
    ("keys", "message"),
    [
        ({"task_checksum": "other"}, "different problems under the same ids"),
        ({"config": {"timeout_multiplier": 2}}, "timeout_multiplier"),
        (
            {"verifier_result": {"rewards": {"reward": SECRET}}},
            "'verifier_result.rewards.reward' is missing or invalid",
        ),
    ],
)
def test_other_tasks_other_limits_and_damage_are_refused(tmp_path: Path, keys: dict[str, Any], message: str) -> None:
    with pytest.raises(hf.UserError, match=message):
        hf.compare(write_job(tmp_path / "a", [1]), write_job(tmp_path / "b", [1], **keys))


def test_a_stopped_job_passes_no_gate(tmp_path: Path) -> None:
    jobs = [write_job(tmp_path / "a", [0] * 9), write_job(tmp_path / "b", [1] * 9)]
    (jobs[1] / "result.json").write_text('{"n_total_trials": 18}')
    assert to_json(hf.compare(jobs, require="better"))["gate"]["outcome"] == "undecided"


def test_a_job_with_two_models_is_shown_without_its_credentials(tmp_path: Path) -> None:
    write_job(tmp_path, [1, None], model="<u>a")
    compared = hf.compare(write_job(tmp_path, [1, 1], model="b\x1b[2J"))
    assert sorted(record["cost_per_solved"] for record in compared.records()) == [0.5, 1]
    assert SECRET not in json.dumps(to_json(compared))

    site = Site(Catalogue(str(tmp_path)))
    for page in (to_html(compared, evidences_of(compared)), site.page(site.catalogue.names()), site.list_of_runs()):
        assert b"&lt;u&gt;a in shell" in page
        assert not any(text in page.decode() for text in (SECRET, "<u>", "\x1b"))


def test_the_viewer_joins_jobs_and_follows_no_link_out_of_its_folder(tmp_path: Path) -> None:
    for number in range(3):
        write_job(tmp_path / "jobs" / str(number), [1], model="m", first=number)
    (tmp_path / "jobs/2/link").symlink_to(write_job(tmp_path / "outside", [1]) / "task-0__0")
    site = Site(Catalogue(str(tmp_path / "jobs")))
    assert site.catalogue.names() == ["0/result.json", "1/result.json"]
    assert b"count as one run" in site.page(site.catalogue.names())


def test_a_log_without_inspect_is_named_and_stops_a_gate(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "inspect_ai.log", None)
    for name in "ab":
        write_job(tmp_path / name, [1])
    (tmp_path / "c.eval").touch()
    assert "needs Inspect" in hf.compare(tmp_path).remarks[0]
    with pytest.raises(hf.UserError, match="needs Inspect"):
        hf.compare(tmp_path, require="better")


def test_a_folder_of_tasks_points_to_the_guide(tmp_path: Path) -> None:
    for name in ("task.toml", "instruction.md"):
        (tmp_path / name).touch()
    with pytest.raises(hf.UserError, match="compare-harbor-jobs"):
        load_problems(str(tmp_path))


def test_a_trial_that_is_lost_before_its_agent_has_a_version_stays_in_its_run(tmp_path: Path) -> None:
    write_job(tmp_path, [1], model="m")
    write_job(tmp_path, [None], agent_info={"name": "shell", "version": "unknown", "model_info": {"name": "m"}})
    assert hf.load_result(tmp_path).pass_at_k == {1: 0.5}


def test_other_arguments_of_the_agent_make_another_run(tmp_path: Path) -> None:
    for reward, effort in enumerate(("low", "high")):
        write_job(tmp_path, [reward], config={"agent": {"kwargs": {"effort": effort}}})
    assert len(hf.compare(tmp_path).rows) == 2


def test_a_job_without_its_own_file_is_named_and_stops_a_gate(tmp_path: Path) -> None:
    for name in "abc":
        write_job(tmp_path / name, [1])
    (tmp_path / "c/result.json").unlink()
    assert "c/result.json" in hf.compare(tmp_path).remarks[0]
    with pytest.raises(hf.UserError, match="c/result"):
        hf.compare(tmp_path, require="better")
