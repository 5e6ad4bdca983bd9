"""What earlier releases have stored is converted in `halo_forge.legacy`, and other code does not speak of them."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest

import halo_forge
from halo_forge._util.caching.cache import cache_path
from halo_forge.legacy.results import upgraded_result
from halo_forge.legacy.runs import upgraded_verdict
from halo_forge.legacy.trainings import FIRST_RULES_REVISION, upgraded_checkpoint
from halo_forge.tasks.function.origins import commit_origin, remember_commits
from halo_forge.training.raft.plan import RULES_REVISION, Procedure
from halo_forge.types import JSONObject, Outcome, Verdict
from halo_forge.types.verdict import ErrorCause
from halo_forge.version import JUDGE_REVISION, UNRECORDED_REVISION

SOURCE = Path(halo_forge.__file__).parent
HISTORY = re.compile(
    r"earlier (halo-forge )?(release|version)|earlier_release|(old|older|first) releases|up to version"
    r"|(version|up to|before|since)[ _]1[._]\d(?!\d)|(?<![a-z])former_(?!default\b)",  # that one is a stored value
    re.IGNORECASE,
)
MAY_KNOW_HISTORY = ("legacy/", "runs/resuming/", "training/raft/resume.py")
# The revisions of the prompts and of the judge are features, and users are told what the first ones stand for.
ABOUT_REVISIONS = re.compile(r"prompts of version 1\.0|UNRECORDED_REVISION")
# These lines are about a format's version, the drafts in an answer, and the models that have left a suite.
ABOUT_OTHERS = re.compile(r"ATIF|an earlier version stands|_former_runs")


def test_only_legacy_and_the_code_that_resumes_speak_of_earlier_releases() -> None:
    files = {file.relative_to(SOURCE).as_posix(): file for file in SOURCE.rglob("*.py")}
    mentions = [
        f"{name}: {line.strip()}"
        for name, file in files.items()
        if not name.startswith(MAY_KNOW_HISTORY)
        for line in file.read_text(encoding="utf-8").splitlines()
        if HISTORY.search(line) and not (ABOUT_REVISIONS.search(line) or ABOUT_OTHERS.search(line))
    ]
    assert mentions == []


def verdict(outcome: Outcome, detail: str) -> Verdict:
    return Verdict("a", 0, outcome, compiled=True, detail=detail)


def test_a_judge_error_gets_the_cause_that_its_detail_shows() -> None:
    stored = verdict(Outcome.JUDGE_ERROR, "the tests can't be used: they define no test")
    assert upgraded_verdict(stored, 15).cause is ErrorCause.UNUSABLE_TESTS
    assert upgraded_verdict(verdict(Outcome.JUDGE_ERROR, "the disk is full"), 15).cause is None


@pytest.mark.parametrize(
    ("detail", "revision", "stdout"),
    [
        ("expected 1 lines, got no output", UNRECORDED_REVISION, ""),
        ("expected 2 bytes, got 0", UNRECORDED_REVISION, ""),
        ("expected 2 bytes, got 3", UNRECORDED_REVISION, None),
        ("AssertionError: got no output", JUDGE_REVISION, None),
    ],
)
def test_an_output_that_was_not_stored_is_known_only_if_it_was_empty(
    detail: str, revision: int, stdout: str | None
) -> None:
    assert upgraded_verdict(verdict(Outcome.WRONG_ANSWER, detail), revision).stdout == stdout


def opened(tmp_path: Path, **keys: object) -> halo_forge.Result:
    file = tmp_path / "result.json"
    file.write_text(json.dumps({"pass_at_k": {"1": 0.0}, **keys}))
    return halo_forge.load_result(file)


def test_a_result_whose_answers_were_only_compiled_says_so_once(tmp_path: Path) -> None:
    result = opened(tmp_path, judged_by="compile", caveats=[])
    assert [caveat.kind for caveat in result.caveats] == ["only_compiled"]
    assert opened(tmp_path, **result.model_dump(mode="json")).caveats == result.caveats
    assert opened(tmp_path, judged_by="tests", caveats=[]).caveats == ()


@pytest.mark.parametrize(
    ("agent", "stored", "shown"),
    [
        ({}, "raise it", "a higher --max-steps needs a new --output"),
        (
            {"continuable": 1},
            "a higher --max-steps continues them",
            "a higher --max-steps continues them, except in a training",
        ),
        ({"continuable": 1}, "any later advice", "any later advice"),
    ],
)
def test_the_advice_on_the_step_limit_is_one_that_the_run_can_follow(
    agent: JSONObject, stored: str, shown: str
) -> None:
    result = {"agent": agent, "caveats": [{"kind": "agent_step_limit", "what": "1 of 2", "advice": stored}]}
    assert upgraded_result(result)["caveats"][0]["advice"] == shown


@pytest.mark.parametrize("caveats", [None, "none", ["none"]])
def test_invalid_caveats_are_left_for_the_schema_to_refuse(caveats: object) -> None:
    result = {"judged_by": "compile", "caveats": caveats}
    assert upgraded_result(result) == result


def test_a_training_keeps_the_procedure_of_its_revision() -> None:
    assert Procedure.of(RULES_REVISION) == Procedure()
    assert Procedure.of(FIRST_RULES_REVISION).whole_completions


def test_a_checkpoint_that_names_its_base_by_path_gets_the_hashes_of_that_path_only() -> None:
    record = {"job": {"base": "/models/a"}}
    assert upgraded_checkpoint(record, "/models/a", ["w", "c"])["job"] == {"base": ["w", "c"], "left_out": 0}
    assert upgraded_checkpoint(record, "/models/b", ["w", "c"])["job"]["base"] == "/models/a"


def test_the_one_setup_of_version_1_0_serves_the_tasks_without_one_of_their_own(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    key = "repository"
    file = cache_path("repositories", ("commits", key)).with_suffix(".json")
    file.parent.mkdir(parents=True)
    file.write_text(json.dumps({"setup": "go build", "setup_files": {"go.mod": "module a"}}))

    origin = commit_origin(key)
    assert origin is not None
    origin.setups["cargo"] = "cargo build", {}
    remember_commits(key, origin)

    reopened = commit_origin(key)
    assert reopened is not None
    assert tuple(reopened.setup_for(["go"])) == ("go build", {"go.mod": "module a"})
    assert tuple(reopened.setup_for(["cargo"])) == ("cargo build", {})
