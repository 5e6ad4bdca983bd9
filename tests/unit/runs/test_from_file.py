"""A run that judges a file of samples."""

from __future__ import annotations

import gzip
import hashlib
import os
import threading
from datetime import date
from pathlib import Path
from typing import Any

import pyarrow
import pyarrow.parquet
import pytest

from halo_forge.errors import Cancelled, SampleFileError
from halo_forge.problems import load_problems
from halo_forge.runs.execute import execute
from halo_forge.runs.from_file.sample_file import CountedSamples, changed_sample
from halo_forge.store import RunStore
from halo_forge.training.exporting.data import export_data
from halo_forge.training.exporting.spec import ExportSpec
from halo_forge.types import JSONObject
from halo_forge.types.events import Event, Progress
from halo_forge.types.plan import EnginePlan, RunPlan
from support.episodes.agents import project
from support.runs.running import (
    RIGHT,
    UNJUDGEABLE,
    WRONG,
    Events,
    change_problems,
    other_run,
    passes,
    plan,
    problem,
    read_json,
    read_lines,
    refusal,
    run,
    spec,
    write_lines,
    write_problems,
)

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("folder")]
SAMPLES: list[JSONObject] = [
    {"task_id": "b", "solution": "", "mine": 1},
    {"task_id": "a", "solution": RIGHT},
    {"task_id": "b", "solution": RIGHT},
]
CHANGED = "s.jsonl was changed or removed while it was judged; score it again, with --fresh"


@pytest.fixture(autouse=True)
def samples_file(folder: None) -> None:
    write_lines("s.jsonl", SAMPLES)


def sha256() -> str:
    return hashlib.sha256(Path("s.jsonl").read_bytes()).hexdigest()


def test_the_samples_are_judged_and_reported_in_the_order_of_their_file() -> None:
    result, events = run(samples_file="s.jsonl", output=None, results_jsonl=True)
    assert (result.path, passes(result), result.missing) == ("results/s-p.json", {"a": (1, 1), "b": (2, 1)}, 0)
    described = {"name": "s.jsonl", "sha256": sha256(), "samples": 3}
    assert (result.run["model"], result.run["samples_file"]) == ({"name": "s.jsonl"}, described)
    identity = read_json("results/s-p.run.json")
    assert (identity["model"], identity["samples_file"]) == (
        None,
        described | {"problems": load_problems("p.jsonl").hash},
    )
    assert events.counts() == [(3, None, 0), (3, None, 3)]
    assert [(line["task_id"], line.get("mine"), line["passed"]) for line in read_lines("s_results.jsonl")] == [
        ("b", 1, False),
        ("a", None, True),
        ("b", None, True),
    ]


def test_the_earlier_result_is_exported_while_added_samples_are_judged(monkeypatch: pytest.MonkeyPatch) -> None:
    def stop(*arguments: object) -> None:
        raise Cancelled

    lines = [{"task_id": "a", "solution": text} for text in ("print(1)", "print(2)")]
    write_lines("s.jsonl", lines[:1])
    run(samples_file="s.jsonl")
    write_lines("s.jsonl", lines)
    monkeypatch.setattr(RunStore, "write_result", stop)
    with pytest.raises(Cancelled):
        run(samples_file="s.jsonl")

    export = ExportSpec(sources=["r.json"], output="x.jsonl", format="kto", prompts="p.jsonl")
    done = export_data(export, Events(), threading.Event())
    assert (len(read_lines("x.jsonl")), done.dropped) == (1, {"stored, but not counted in its result": 1})


def test_the_file_may_grow_between_sessions_but_not_change() -> None:
    run(samples_file="s.jsonl")
    write_lines("s.jsonl", [*SAMPLES, {"task_id": "a", "solution": ""}])
    planned = RunPlan(
        "s.jsonl on p", "r.json", EnginePlan("none"), 2, 4, 4, 3, 0, 0, None, None, samples_file="s.jsonl"
    )
    assert (plan(samples_file="s.jsonl").runs, plan(samples_file="s.jsonl", fresh=True).runs[0].judged) == (
        (planned,),
        0,
    )
    result, events = run(samples_file="s.jsonl")
    assert (passes(result)["a"], events.counts()) == ((2, 1), [(4, None, 3), (4, None, 4)])
    assert read_json("r.run.json")["samples_file"]["samples"] == 4
    assert run(samples_file="s.jsonl")[1].counts() == [(4, None, 4)] * 2

    write_lines("s.jsonl", [*SAMPLES[:2], {"task_id": "b", "solution": WRONG}])
    message = other_run("samples_file: sample 1 of 'b' has changed")
    assert refusal(run, samples_file="s.jsonl") == refusal(plan, samples_file="s.jsonl") == message
    assert passes(run(samples_file="s.jsonl", fresh=True)[0])["b"] == (2, 0)
    assert run(samples_file="s.jsonl", time_limit=1)[1].counts() == [(3, None, 0), (3, None, 3)]


def test_a_sample_without_a_verdict_may_be_replaced() -> None:
    write_lines("s.jsonl", [*SAMPLES[:2], {"task_id": "b", "solution": "", "finish_reason": "error"}])
    assert run(samples_file="s.jsonl")[0].unscored == 1
    write_lines("s.jsonl", SAMPLES)
    result, _ = run(samples_file="s.jsonl")
    assert (passes(result), result.unscored) == ({"a": (1, 1), "b": (2, 1)}, 0)


def test_a_problem_without_a_verdict_may_get_another_prompt() -> None:
    write_lines("p.jsonl", [problem("a", prompt="Other.", **UNJUDGEABLE), problem("b")])
    assert run(samples_file="s.jsonl")[0].unscored == 1
    write_problems("ab")
    assert passes(run(samples_file="s.jsonl")[0]) == {"a": (1, 1), "b": (2, 1)}


def test_a_deleted_sample_without_a_verdict_is_no_part_of_the_run() -> None:
    write_lines("s.jsonl", [SAMPLES[1], {"task_id": "b", "solution": "", "finish_reason": "error"}])
    assert run(samples_file="s.jsonl")[0].unscored == 1
    write_lines("s.jsonl", [SAMPLES[1]])
    result, events = run(samples_file="s.jsonl", limit=1)
    assert (events.notes, result.timing.verification_time is None) == ([], False)


def test_a_change_is_found_after_a_session_that_left_its_problem_out() -> None:
    run(samples_file="s.jsonl")
    write_lines("s.jsonl", [*SAMPLES[:2], {"task_id": "b", "solution": WRONG}])
    assert passes(run(samples_file="s.jsonl", limit=1)[0]) == {"a": (1, 1)}
    assert refusal(run, samples_file="s.jsonl") == other_run("samples_file: sample 1 of 'b' has changed")


def test_a_folder_given_with_a_dot_names_its_result_unless_its_run_is_stored_without_the_name() -> None:
    for name in "st":
        Path(name, "a").mkdir(parents=True)
        Path(name, "a/0.sh").write_text("echo ok")
    run(samples_file="s/.", output="results/p.json")
    paths = [run(samples_file=f"{name}/.", output=None)[0].path for name in "st"]
    assert paths == ["results/p.json", "results/t-p.json"]


def test_the_current_folder_is_scored_under_its_own_name(monkeypatch: pytest.MonkeyPatch) -> None:
    Path("s/a").mkdir(parents=True)
    Path("s/a/0.sh").write_text("echo ok")
    monkeypatch.chdir("s")
    assert run(samples_file=".", prompts="../p.jsonl", output="../r.json", results_jsonl=True)[0].model == "s"
    assert [line["passed"] for line in read_lines("../s_results.jsonl")] == [True]


def test_samples_that_an_earlier_version_read_differently_are_judged_afresh() -> None:
    run(samples_file="s.jsonl")
    write_lines("r.run.json", [read_json("r.run.json") | {"format": 2}])
    assert run(samples_file="s.jsonl")[1].counts()[0] == (3, None, 3)
    write_lines("r.samples.jsonl", [line | {"text": "misread"} for line in read_lines("r.samples.jsonl")])
    assert run(samples_file="s.jsonl")[1].counts() == [(3, None, 0), (3, None, 3)]


def test_samples_that_are_added_while_the_file_is_judged_are_left_for_later() -> None:
    events = Events()

    def append_at_the_start(event: Event) -> None:
        if isinstance(event, Progress) and not events.of(Progress):
            write_lines("s.jsonl", [*SAMPLES, *SAMPLES])
        events(event)

    assert execute(spec(samples_file="s.jsonl"), append_at_the_start, threading.Event()).samples.total == 3
    assert events.notes == ["note: s.jsonl grew meanwhile; the added samples were not judged"]


@pytest.mark.parametrize("kept", ["r.json", "r", "r.pending.jsonl", "r.run.json"])
def test_the_samples_of_a_run_keep_the_name_of_its_model(kept: str) -> None:
    model = {"model": {"name": "mine"}}
    write_lines(kept, [model if kept == "r.run.json" else {"run": model}])
    write_lines("r.samples.jsonl", SAMPLES[:1])
    assert run(samples_file="r.samples.jsonl", output="again.json")[0].model == "mine"


def test_a_link_a_backup_and_a_compressed_copy_of_samples_keep_the_name_of_their_model() -> None:
    for backup, name in (("", "new"), (".old-1", "old")):
        write_lines(f"r.json{backup}", [{"run": {"model": {"name": name}}}])
        write_lines(f"r.samples.jsonl{backup}", SAMPLES[:1])
    Path("latest.jsonl").symlink_to("r.samples.jsonl")
    Path("r.samples.jsonl.gz").write_bytes(gzip.compress(Path("r.samples.jsonl").read_bytes()))
    files = ("latest.jsonl", "r.samples.jsonl.gz", "r.samples.jsonl.old-1")
    assert [run(samples_file=file, output="again.json")[0].model for file in files] == ["new", "new", "old"]


def test_a_file_of_samples_may_have_nothing_before_its_extension() -> None:
    write_lines(".samples.jsonl", SAMPLES[:1])
    assert run(samples_file=".samples.jsonl")[0].model == ".samples.jsonl"


def test_predictions_for_projects_keep_the_name_of_their_model() -> None:
    write_lines("p.jsonl", [project("a"), project("b")])
    write_lines("s.jsonl", [{"instance_id": "a", "model_patch": "", "model_name_or_path": "agent"}])
    result, _ = run(samples_file="s.jsonl")
    assert result.run["model"] == {"name": "s.jsonl", "model_name_or_path": "agent"}
    assert plan(samples_file="s.jsonl").runs[0].problems == 1


def test_the_plan_warns_of_problems_that_cannot_be_judged(monkeypatch: pytest.MonkeyPatch) -> None:
    change_problems(monkeypatch, b={"fault": "broken"})
    planned = plan(samples_file="s.jsonl")
    assert (planned.runs[0].problems, planned.precision) == (1, ())
    assert planned.runs[0].warnings == ("problems that cannot be judged, and are left out: 1 of 2 ('b': broken)",)

    run(samples_file="s.jsonl")
    (finished,) = plan(samples_file="s.jsonl").runs
    assert (finished.samples, finished.generated, finished.judged) == (1, 1, 1)


def test_a_count_tells_a_grown_file_from_a_changed_one() -> None:
    problems = load_problems("p.jsonl")
    counted = CountedSamples.count("s.jsonl", problems)
    assert (counted.total, counted.sha256) == (3, sha256())
    assert CountedSamples.counted_before("s.jsonl", sha256(), 3) == counted
    assert CountedSamples.counted_before("s.jsonl", "other", 3) is None
    assert CountedSamples.counted_before(".", sha256(), 3) is None
    assert not counted.has_grown()
    os.utime("s.jsonl", (1, 1))
    assert not counted.has_grown()
    write_lines("s.jsonl", SAMPLES * 2)
    assert counted.has_grown()
    write_lines("s.jsonl", SAMPLES[::-1])
    assert refusal(counted.has_grown, kind=SampleFileError) == CHANGED
    Path("s.jsonl").unlink()
    assert refusal(counted.has_grown, kind=SampleFileError) == CHANGED


def test_a_folder_of_samples_must_not_change() -> None:
    Path("s/a").mkdir(parents=True)
    Path("s/a/0.sh").write_text("echo ok")
    counted = CountedSamples.count("s", load_problems("p.jsonl"))
    assert counted == CountedSamples("s", 1, counted.sha256, counted.sha256)
    assert (len(counted.sha256), counted.has_grown()) == (64, False)
    Path("s/a/1.sh").write_text("echo no")
    assert refusal(counted.has_grown, kind=SampleFileError) == CHANGED.replace("s.jsonl", "s")


def test_a_pipe_cannot_be_read_twice() -> None:
    os.mkfifo("pipe")
    message = "pipe is not a regular file, and it has to be read twice; copy it to one"
    assert refusal(CountedSamples.count, "pipe", load_problems("p.jsonl"), kind=SampleFileError) == message


def test_a_judged_sample_that_the_file_has_lost_counts_as_changed() -> None:
    problems = load_problems("p.jsonl")
    assert changed_sample("s.jsonl", problems, Path("r.samples.jsonl")) is None
    run(samples_file="s.jsonl")
    write_lines("s.jsonl", SAMPLES[:2])
    assert changed_sample("s.jsonl", problems, Path("r.samples.jsonl")) == ("b", 1)
    assert changed_sample("s.jsonl", problems.limited(1), Path("r.samples.jsonl")) is None
    assert (
        refusal(run, samples_file="r.samples.jsonl")
        == "--output would replace r.samples.jsonl, which is an input; choose another --output"
    )


def test_a_damaged_verdict_is_replaced_also_if_the_file_has_grown() -> None:
    run(samples_file="s.jsonl")
    Path("r.samples.jsonl").write_bytes(b"\0" + Path("r.samples.jsonl").read_bytes())
    write_lines("s.jsonl", SAMPLES * 2)
    assert passes(run(samples_file="s.jsonl")[0]) == {"a": (2, 2), "b": (4, 2)}


def test_other_token_counts_or_another_finish_reason_are_a_change() -> None:
    run(samples_file="s.jsonl")
    for keys in ({"n_tokens": 5}, {"prompt_tokens": 5}, {"think_tokens": 5}, {"finish_reason": "error"}):
        write_lines("s.jsonl", [sample | keys for sample in SAMPLES])
        assert changed_sample("s.jsonl", load_problems("p.jsonl"), Path("r.samples.jsonl")) == ("b", 0)


def test_a_date_in_a_table_of_samples_becomes_text_in_their_results() -> None:
    pyarrow.parquet.write_table(pyarrow.Table.from_pylist([SAMPLES[1] | {"day": date(2025, 1, 31)}]), "s.parquet")
    run(samples_file="s.parquet", results_jsonl=True)
    assert [(line["day"], line["passed"]) for line in read_lines("s_results.jsonl")] == [("2025-01-31", True)]


def test_a_nan_in_a_table_of_samples_becomes_null_in_their_results() -> None:
    pyarrow.parquet.write_table(pyarrow.Table.from_pylist([SAMPLES[1] | {"logprobs": [float("nan")]}]), "s.parquet")
    run(samples_file="s.parquet", results_jsonl=True)
    assert read_lines("s_results.jsonl")[0]["logprobs"] == [None]


def test_a_shard_that_has_lost_all_its_samples_has_changed() -> None:
    run(samples_file="s.jsonl", shard="1/2")
    write_lines("s.jsonl", SAMPLES[:1])
    assert refusal(run, samples_file="s.jsonl", shard="1/2") == other_run("samples_file: sample 0 of 'a' has changed")


def test_a_scored_file_and_a_model_refuse_each_others_output_with_the_cause() -> None:
    name = run()[0].run_record.model.name
    assert refusal(run, samples_file="s.jsonl") == other_run(f"it has the answers of the model {name}")

    run(samples_file="s.jsonl", fresh=True)
    assert refusal(run) == other_run("it has scored a file of samples")


def test_a_result_in_place_of_samples_is_sent_to_update() -> None:
    run()
    message = refusal(run, samples_file="r.json", output="other.json")
    assert message.startswith("r.json is a result; to judge its samples again, run ")
    assert message.endswith(" benchmark update r.json")


def test_corrected_problems_set_an_earlier_scored_run_aside_but_not_that_of_a_model() -> None:
    def store_with_misread_tests(**settings: Any) -> None:
        run(fresh=True, **settings)
        stored = read_json("r.run.json") | {"format": 5}
        stored["problems"]["hashes"]["a"] = "misread"
        write_lines("r.run.json", [stored])

    store_with_misread_tests()
    assert "belongs to a run with other settings" in refusal(run, samples_file="s.jsonl")

    store_with_misread_tests(samples_file="s.jsonl")
    assert plan(samples_file="s.jsonl").runs[0].judged == 0
    write_lines("s.jsonl", SAMPLES[1:])
    assert plan(samples_file="s.jsonl").runs[0].samples == run(samples_file="s.jsonl")[0].samples.total == 2


def test_a_problem_that_the_set_has_lost_is_no_change_of_the_samples() -> None:
    write_lines("s.jsonl", [SAMPLES[0], {"task_id": "a", "solution": "", "finish_reason": "error"}])
    run(samples_file="s.jsonl", limit=1)
    write_problems("a")
    assert refusal(run, samples_file="s.jsonl").startswith("s.jsonl:1: p has no problem 'b'")


def test_a_shard_reads_a_list_of_generations_that_covers_the_selection() -> None:
    write_problems("abc")
    Path("g.json").write_text('[["echo no"], ["echo ok"]]')
    assert passes(run(samples_file="g.json", limit=2, shard="2/2", results_jsonl=True)[0]) == {"b": (1, 1)}
    assert [line["task_id"] for line in read_lines("g-2-of-2_results.jsonl")] == ["b"]


@pytest.mark.parametrize("name", ["g.json", "G.JSON"])
def test_a_list_of_generations_has_changed_if_the_set_has_another_order(name: str) -> None:
    Path(name).write_text('[["echo no"], ["echo ok"]]')
    Path("ids").write_text("a")
    run(samples_file=name, only="ids")
    write_problems("ba")
    assert refusal(run, samples_file=name, only="ids") == other_run("samples_file: sample 0 of 'a' has changed")


def test_verdicts_of_a_changed_file_do_not_count_when_it_is_restored(monkeypatch: pytest.MonkeyPatch) -> None:
    changed = [sample | {"solution": WRONG} for sample in SAMPLES]
    with monkeypatch.context() as patch:
        patch.setattr(RunStore, "ensure_writable", lambda store: write_lines("s.jsonl", changed))
        assert refusal(run, samples_file="s.jsonl") == CHANGED
    write_lines("s.jsonl", SAMPLES)
    assert refusal(run, samples_file="s.jsonl") == other_run("samples_file: sample 0 of 'b' has changed")


def test_a_dry_run_reads_the_same_path_as_the_run() -> None:
    assert plan(samples_file="s.jsonl/").runs[0].samples == 3


def test_a_note_says_that_a_runs_samples_answer_another_prompt() -> None:
    run()
    write_lines("p.jsonl", [problem("a", cases=[{"expected_output": "no"}]), problem("b", prompt="Say no.")])
    _, events = run(samples_file="r.samples.jsonl", output="again.json")
    assert "note: the run that wrote r.samples.jsonl had another prompt for 1 problem, such as 'b'" in events.notes
