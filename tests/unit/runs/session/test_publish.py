"""What is written and said when a run has its result."""

from __future__ import annotations

import threading
from dataclasses import replace
from pathlib import Path

import pytest

from halo_forge.errors import Cancelled
from halo_forge.problems import load_problems
from halo_forge.results.schema import LaterTry
from halo_forge.results.summary import summarize
from halo_forge.results.swe_bench import MODEL_KEY
from halo_forge.runs.session.publish import deliver, track, write_page
from halo_forge.store import RunFiles, RunStore, Times
from halo_forge.types import Outcome, SampleForm
from halo_forge.types.events import ignore
from support.problems.instances import Shapes, prediction
from support.runs.running import UNJUDGEABLE, WRONG, Events, problem, read_json, run, write_lines
from support.runs.storing import sample, verdict

pytestmark = pytest.mark.usefixtures("folder")


def test_the_most_common_reasons_for_missing_verdicts_are_shown() -> None:
    problems, events = load_problems("p.jsonl"), Events()
    with RunStore.open(Path("r.json"), {}) as store:
        for index, reason in enumerate("vwwxxxyyyyz"):
            failed = replace(verdict(sample(index, "a"), Outcome.JUDGE_ERROR), detail=f"{reason}\n{index}\n")
            store.add_judged(sample(index, "a"), failed, Times())
        result = summarize(problems, store.read_judged(), (1,), {"model": {}}, 11)
        later, with_tries = LaterTry(samples=0, passed=0, unscored=1, missing=0), Events()
        deliver(result.model_copy(update={"later_tries": {2: later}}), problems, store, with_tries)
        assert "not judged, 2: other reasons, which are in r.samples.jsonl or r.tries" in with_tries.notes
        delivered = deliver(result, problems, store, events, advice="try again")
    assert events.notes == [
        "not judged, 4: y",
        "not judged, 3: x",
        "not judged, 2: w",
        "not judged, 2: other reasons, which are in r.samples.jsonl",
        "11 samples could not be judged; fix the cause, or ask halo-forge doctor; try again",
    ]
    assert delivered.run == read_json("r.json")["run"]


def test_no_reason_is_shown_for_a_later_try_that_the_result_does_not_count() -> None:
    write_lines("p.jsonl", [problem("a", **UNJUDGEABLE), problem("b")])
    answers = [{"problem_id": name, "try": 1, "text": WRONG} for name in "ab"]
    write_lines("m.jsonl", [*answers, {"problem_id": "b", "try": 2, "text": "", "finish_reason": "error"}])
    for limit, unscored in ((2, 2), (1, 1)):
        result, events = run(samples=1, tries=2, limit=limit)
        reasons = [note for note in events.notes if note.startswith("not judged, 1: ")]
        assert (result.total_unscored, len(reasons)) == (unscored, unscored)


def test_a_run_on_swe_bench_also_gets_the_official_files() -> None:
    shapes = Shapes.make(Path("clones").absolute())
    write_lines("swe.jsonl", [shapes.record()])
    problems, name = load_problems("swe.jsonl"), prediction("")["instance_id"]
    with RunStore.open(Path("out/r.json"), {}) as store:
        patch = replace(sample(0, name), form=SampleForm.PATCH)
        store.add_judged(patch, verdict(patch), Times())
        for model, names, expected in [
            ({}, None, "unknown"),
            ({"name": "m"}, None, "m"),
            ({"name": "m", MODEL_KEY: "said"}, {"another instance": "said"}, "m"),
            ({"name": "m", MODEL_KEY: "said"}, {name: "own"}, "own"),
        ]:
            result = summarize(problems, store.read_judged(), (1,), {"model": model}, 1)
            deliver(result, problems, store, ignore, model_names=names)
            (predictions,) = Path("out").glob("*/pred*")
            assert read_json(str(predictions)) == {
                "instance_id": name,
                MODEL_KEY: expected,
                "model_patch": sample(0).text,
            }


def test_a_report_or_a_tracker_that_fails_is_only_a_note() -> None:
    events = Events()
    write_page(Path("r.html"), Path("p.jsonl"), events)
    for trackers in ([], ["mlflow"]):
        track(trackers, RunFiles.of(Path("p.jsonl/r.json")), lambda run_id: [], events, threading.Event())
    no_report, not_logged = events.notes
    assert no_report.startswith("no report: ")
    assert not_logged.startswith("not logged: cannot write p.jsonl/r.trackers.jsonl")


def test_the_report_goes_into_a_folder_that_only_the_run_creates() -> None:
    assert run(output="new/r.json", html="new", samples=1)[1].notes[-1] == "report   new/r.html"
    assert Path("new/r.html").is_file()


@pytest.mark.parametrize(("name", "rejudge"), [("a", True), ("b", False)])
def test_a_stopped_run_shows_its_changed_and_added_problems(
    monkeypatch: pytest.MonkeyPatch, name: str, rejudge: bool
) -> None:
    def stop(*arguments: object) -> None:
        raise Cancelled

    run(samples=1, limit=1)
    write_lines("p.jsonl", [problem(name, cases=[{"expected_output": "changed"}])])
    monkeypatch.setattr(RunStore, "write_result", stop)
    with pytest.raises(Cancelled):
        run(samples=1, rejudge=rejudge)
    assert "changed" in Path("r.problems.jsonl").read_text()
