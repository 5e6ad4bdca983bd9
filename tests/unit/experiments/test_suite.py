"""``benchmark suite`` runs every model on every benchmark, and skips what is complete."""

from __future__ import annotations

import shutil
import threading
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from halo_forge.comparison import Comparison, Leaderboard, compare
from halo_forge.comparison.resources import TIMES
from halo_forge.errors import Cancelled, HaloForgeError, SuiteFailed
from halo_forge.experiments.check import CheckRequest, _file_states, check, check_in_child
from halo_forge.experiments.suite import SuiteResult, plan_suite, run_suite
from halo_forge.experiments.suite_file import Suite, read_suite
from halo_forge.models.prompts import fim
from halo_forge.runs import fields
from halo_forge.runs.estimates.precision import smallest_difference
from halo_forge.runs.session import publish
from halo_forge.runs.spec import RunSpec
from halo_forge.store.files import lock, unlock
from halo_forge.types.events import Finished, Planned, Progress, Waiting, ignore
from halo_forge.version import JUDGE_REVISION, PROMPT_REVISION
from support.runs.running import (
    NO_CODE,
    RIGHT,
    UNJUDGEABLE,
    Events,
    change_problems,
    files_in,
    other_run,
    passes,
    problem,
    read_json,
    refusal,
    run,
    spec,
    store_as_old_judge,
    write_answers,
    write_lines,
    write_problems,
)
from support.servers.serving import serving

pytestmark = pytest.mark.extended

M, BAD = "scripted:m.jsonl", "scripted:bad.jsonl"


@pytest.fixture(autouse=True)
def bad_model(calls: list[Any]) -> None:
    write_answers("bad.jsonl", **dict.fromkeys("abcdefgh", (NO_CODE,)))


def suite(*models: object, **settings: Any) -> Suite:
    shared = {"samples": 2, "workers": 1, "hardware_metrics": False, "output": "out", "benchmarks": ["p.jsonl"]}
    return read_suite({"models": list(models), **shared, **settings})


def measured(suite: Suite, **options: Any) -> tuple[SuiteResult, Events]:
    events = Events()
    return run_suite(replace(suite, **options), events, threading.Event()), events


def cells(events: Events) -> list[str]:
    return [note for note in events.notes if note.startswith("[")]


@pytest.mark.quick
def test_each_model_runs_on_each_benchmark_once(calls: list[Any]) -> None:
    write_problems("a", "q.jsonl")
    both = suite(M, BAD, benchmarks=["p.jsonl", "q.jsonl"], k="1,2", metrics="pass^2", html="pages/")
    found, events = measured(both)
    titles = ["m on p", "m on q", "bad on p", "bad on q"]
    assert {cell: result.pass_at_k[1] for cell, result in found.results.items()} == {
        ("m", "p"): 0.75,
        ("m", "q"): 1,
        ("bad", "p"): 0,
        ("bad", "q"): 0,
    }
    assert (found.failures, found.results["bad", "q"].path) == ({}, "out/q/bad.json")
    assert all(name in found._repr_markdown_() for name in ("pass@2", "pass^2", "bad"))
    assert cells(events) == [f"[{number}/4] {title}" for number, title in enumerate(titles, 1)]
    assert (events.of(Waiting), events.of(Finished)) == ([Waiting("checking 4 runs")], [])
    assert (events.notes[-1], events.of(Progress)[-1].judged) == ("report   pages/out.html", 2)
    (planned,) = events.of(Planned)
    assert [one.title for one in planned.plan.runs] == titles
    assert (calls[0].alpha, calls[0].dry_run) == (0.05, False)

    calls.clear()
    again, events = measured(both)
    assert cells(events) == [f"[{number}/4] {title}: complete" for number, title in enumerate(titles, 1)]
    assert (len(calls), events.of(Planned)) == (1, [])
    assert {cell: passes(one) for cell, one in again.results.items()} == {
        c: passes(r) for c, r in found.results.items()
    }


def test_a_complete_cell_runs_again_if_the_user_asks_or_its_result_has_changed(calls: list[Any]) -> None:
    measured(suite(BAD))
    for option in ("fresh", "rejudge"):
        assert cells(measured(suite(BAD), **{option: True})[1]) == ["[1/1] bad on p"]
        assert calls[-1].rejudge == (option == "rejudge")
    assert Path("out/p/bad.json.old-1").exists()
    assert cells(measured(suite(BAD, retry_refused=True))[1]) == ["[1/1] bad on p"]
    with Path("out/p/bad.json").open("a") as file:
        file.write("\n")
    assert cells(measured(suite(BAD))[1]) == ["[1/1] bad on p"]


def test_a_complete_cell_runs_again_if_its_later_tries_were_deleted() -> None:
    measured(suite(BAD, tries=2))
    assert cells(measured(suite(BAD, tries=2))[1]) == ["[1/1] bad on p: complete"]
    shutil.rmtree("out/p/bad.tries")
    assert cells(measured(suite(BAD, tries=2))[1]) == ["[1/1] bad on p"]
    assert Path("out/p/bad.tries").exists()


def test_a_fresh_suite_that_stops_in_its_first_cell_resumes_without_the_old_results() -> None:
    def answer(messages: object) -> str:
        return texts[0]

    def stop_in_first_cell(event: object) -> None:
        if isinstance(event, Progress):
            cancel.set()

    both = suite(BAD, {"name": "f", "model": answer}, samples=1)
    texts, cancel = [NO_CODE], threading.Event()
    measured(both)
    with pytest.raises(Cancelled):
        run_suite(replace(both, fresh=True), stop_in_first_cell, cancel)

    texts = [RIGHT]
    assert measured(both)[0].results["f", "p"].solved == 2
    assert (Path("out/p/f.samples.jsonl.old-1").exists(), list(Path("out/p").glob("*.old-2"))) == (True, [])


def test_a_fresh_suite_that_stops_sets_aside_a_result_without_its_other_files() -> None:
    def stop_in_first_cell(event: object) -> None:
        if isinstance(event, Progress):
            cancel.set()

    both, cancel = suite(BAD, M, samples=1), threading.Event()
    measured(both)
    for file in list(Path("out/p").glob("m.*.json*")):
        file.unlink()
    with pytest.raises(Cancelled):
        run_suite(replace(both, fresh=True), stop_in_first_cell, cancel)

    assert Path("out/p/m.json.old-1").exists()
    assert cells(measured(both)[1])[-1] == "[2/2] m on p"


def test_fresh_sets_nothing_aside_while_another_process_writes_a_cell() -> None:
    both = suite(BAD, M, samples=1)
    measured(suite(BAD, samples=1))
    descriptor = lock(Path("out/p/m.run.json"))
    try:
        assert "another process is writing" in refusal(measured, replace(both, fresh=True))
    finally:
        unlock(descriptor)
    assert not list(Path("out/p").glob("*.old-1"))


def test_a_cell_that_was_stopped_while_it_was_judged_again_is_resumed() -> None:
    def stop_in_first_cell(event: object) -> None:
        if isinstance(event, Progress):
            cancel.set()

    cancel = threading.Event()
    measured(suite(M))
    with pytest.raises(Cancelled):
        run_suite(replace(suite(M), rejudge=True), stop_in_first_cell, cancel)

    found, events = measured(suite(M))
    assert cells(events) == ["[1/1] m on p"]
    assert len(found.results["m", "p"].records()) == 4
    assert cells(measured(suite(M))[1]) == ["[1/1] m on p: complete"]


def test_a_complete_cell_writes_its_deleted_results_jsonl_again() -> None:
    with_file, file = suite(BAD, results_jsonl=True), Path("out/p/bad_results.jsonl")
    measured(with_file)
    assert cells(measured(with_file)[1]) == ["[1/1] bad on p: complete"]

    written = file.read_bytes()
    file.unlink()
    measured(with_file)
    assert file.read_bytes() == written


def test_the_ranking_does_not_depend_on_the_order_of_the_benchmarks() -> None:
    write_problems("a", "q.jsonl")
    benchmarks = ["p.jsonl", {"prompts": "q.jsonl", "k": 5}]
    for order in (benchmarks, benchmarks[::-1]):
        assert measured(suite(BAD, samples=5, benchmarks=order))[0].table.ks == (5,)


@pytest.mark.parametrize(("ks", "shown"), [(("1,3", 3), (1, 3)), ((2, None), (2,)), ((2, 3), (2, 3))])
def test_the_table_has_each_k_of_the_file_that_the_samples_allow(ks: tuple[Any, ...], shown: tuple[int, ...]) -> None:
    benchmarks = [{"name": name, "prompts": "p.jsonl", "k": k} for name, k in zip("xy", ks, strict=True)]
    table = measured(suite(BAD, samples=3, benchmarks=benchmarks))[0].table
    assert (table.ks, table.mean("bad")) == (shown, 0)

    benchmarks.append({"name": "z", "prompts": "p.jsonl", "samples": 1})
    assert measured(suite(BAD, samples=3, benchmarks=benchmarks))[0].table.ks == (1,)


def test_a_failing_cell_stops_no_other() -> None:
    def broken(messages: list[dict[str, str]]) -> str:
        raise KeyError(len(messages))

    write_answers("half.jsonl", b=[NO_CODE])  # the order of samples has b first
    Path("empty.jsonl").touch()
    models = ({"name": "f", "model": broken}, "scripted:half.jsonl", "scripted:empty.jsonl", BAD)
    found, events = measured(suite(*models))
    assert list(found.results) == [("bad", "p")]
    reasons = {"f": "4 samples are missing", "half": "3 samples are missing"}
    reasons["empty"] = "empty.jsonl: there is no answer in it; write one JSON object a line: 'problem_id' and 'text'"
    assert found.failures == {(name, "p"): reason for name, reason in reasons.items()}
    assert (
        events.alarms
        == list(found.table.remarks[:3])
        == [f"{name} on p failed: {why}" for name, why in reasons.items()]
    )
    assert any("the model's function raised KeyError(1)" in note for note in events.notes)
    assert refusal(measured, suite(models[2]), kind=SuiteFailed) == (
        "no run of the suite has a result; fix the causes above, and run the same command again"
    )


def test_a_cell_with_unjudged_samples_has_a_result_and_a_failure() -> None:
    write_lines("p.jsonl", [problem("a", **UNJUDGEABLE), problem("b")])
    write_answers(a=[RIGHT], b=[NO_CODE])
    found, _ = measured(suite(M, BAD, samples=1))
    assert (list(found.results), found.failures) == (
        [("m", "p"), ("bad", "p")],
        {("m", "p"): "1 sample could not be judged"},
    )


def test_new_cells_get_the_prompts_of_the_started_ones() -> None:
    measured(suite(BAD, samples=1, prompt_revision=1))
    plan_suite(suite(BAD, M, samples=1), dry_events := Events(), threading.Event())
    found, events = measured(suite(BAD, M, samples=1))
    assert dry_events.notes[:1] == events.notes[:1]
    assert events.notes[0] == f"note: the stored run keeps revision 1 of the prompts; --fresh gives {PROMPT_REVISION}"
    assert found.results["m", "p"].setting("sampling", "prompt_revision") == 1
    assert cells(measured(suite(BAD, M, samples=1))[1])[1] == "[2/2] m on p: complete"


def test_a_cell_with_a_detected_template_is_complete_after_its_first_run(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(fim, "known_tokens", lambda engine, texts: fim.tokens_of("glm"))
    write_lines("p.jsonl", [problem("a", suffix="\n")])
    with serving() as server:
        gaps = suite(server.url, samples=1)
        measured(gaps)
    assert ": complete" in cells(measured(gaps)[1])[0]


def test_a_finished_suite_of_an_earlier_release_needs_no_server() -> None:
    with serving() as server:
        model = {"name": "m", "model": server.url}
        measured(suite(model, samples=1))
    stored = read_json("out/p/m.json")
    write_lines("out/p/m.json", [stored | {"run": stored["run"] | {"halo_forge": "1.1.0"}}])
    assert ": complete" in cells(measured(suite(model, samples=1))[1])[0]
    assert "no run of the suite has a result" in refusal(measured, suite(model, samples=2), kind=HaloForgeError)


def test_a_complete_cell_gets_the_verdicts_of_a_new_judge_without_its_server() -> None:
    with serving() as server:
        stored = suite({"name": "m", "model": server.url}, samples=1)
        measured(stored)
    store_as_old_judge("out/p/m")

    found, _ = measured(stored)
    assert (found.results["m", "p"].judge_revisions, found.failures) == ((JUDGE_REVISION,), {})
    assert ": complete" in cells(measured(stored)[1])[0]


def test_a_cell_that_cannot_get_the_judge_of_the_others_fails() -> None:
    with serving() as server:
        both = suite({"name": "old", "model": server.url}, BAD, samples=1)
        measured(both)
    store_as_old_judge("out/p/old")
    Path("out/p/old.samples.jsonl").unlink()

    found, _ = measured(both)
    assert list(found.failures) == [("old", "p")]
    assert found.failures["old", "p"].startswith("its verdicts come from revision 1 of the judge")
    assert not found.table.ranking


def test_a_model_that_is_listed_without_its_path_is_not_measured_again() -> None:
    with serving(models=("models/coder.gguf",)) as server:
        measured(suite(server.url, samples=1))
        server._models["data"][0]["id"], asked = "coder", len(server.asked)
        assert not measured(suite(server.url, samples=1))[0].failures
    assert len(server.asked) == asked


def test_a_folder_has_the_names_of_its_suites_table() -> None:
    write_problems("a", "q.jsonl")
    benchmarks = [{"name": "easy set", "prompts": "p.jsonl"}, "q.jsonl"]
    table = measured(suite(M, benchmarks=benchmarks, temperature=[0.2, 0.8], samples=1))[0].table
    board, column = compare(["out"]), compare(sorted(map(str, Path("out").glob("easy*/*[28].json"))))
    assert isinstance(board, Leaderboard)
    assert isinstance(column, Comparison)
    assert list(board.benchmarks) == ["easy set", "q"]
    assert list(board.models) == list(column.models) == list(table.models) == ["m temperature=0.2", "m temperature=0.8"]
    assert column.benchmark_name == "easy set"


def test_the_speed_of_borrowed_samples_is_not_ranked() -> None:
    run(output="results/m-p.json", samples=1)
    for samples in (1, 2):  # the mark outlasts the command that has copied the run
        results = measured(suite(M, BAD, samples=samples))[0].results
        assert [result.run_record.has_borrowed_samples for result in results.values()] == [True, False]
    assert results["m", "p"].tokens.per_second is not None
    assert [resource.of([results["m", "p"]]) for resource in TIMES] == [None, None]


def test_a_cell_with_answers_of_another_model_fails_each_time() -> None:
    with serving() as server:
        stored = suite({"name": "m", "model": server.url}, samples=1)
        measured(stored)
    store_as_old_judge("out/p/m", model="llama", anomalies=["other_model"])

    for _ in range(2):
        assert measured(stored)[0].failures["m", "p"].startswith("ANOTHER MODEL answered")


def test_a_complete_cell_with_tries_gets_the_verdicts_of_a_new_judge() -> None:
    with serving() as server:
        stored = suite({"name": "m", "model": server.url}, samples=1, tries=2)
        measured(stored)
        store_as_old_judge("out/p/m")
        asked = len(server.asked)
        assert measured(stored)[0].results["m", "p"].judge_revisions == (JUDGE_REVISION,)
        assert len(server.asked) == asked


def test_a_complete_cell_gets_the_new_categories_of_its_problems() -> None:
    measured(suite(BAD, samples=1))
    write_problems("ab", category="new")
    assert list(measured(suite(BAD, samples=1))[0].results["bad", "p"].by_category) == ["new"]


def test_servers_name_their_rows_and_are_not_asked_about_complete_cells() -> None:
    with serving() as first, serving() as second, serving(models=("other",)) as third:
        servers = suite(first.url, second.url, third.url, samples=1, limit=1)
        found, _ = measured(servers)
        hosts = [server.url.split("/")[2] for server in (first, second, third)]
    assert sorted(found.table.models) == sorted(["other", *(f"tiny ({host})" for host in hosts[:2])])
    assert cells(measured(servers)[1])[0] == (
        f"[1/3] {hosts[0]} on p: complete; if its server has other weights now, add --fresh"
    )
    assert plan_suite(servers, ignore, threading.Event()).completion_tokens == 0


def test_the_dry_run_finds_that_a_complete_cell_had_another_model_under_its_name() -> None:
    with serving(models=("tiny", "other")) as server:
        measured(suite({"name": "m", "model": f"{server.url}#tiny"}, samples=1))
        swapped = suite({"name": "m", "model": f"{server.url}#other"}, samples=1)
        assert "other settings (model." in refusal(plan_suite, swapped, ignore, threading.Event())


def test_a_skipped_cell_has_no_work_for_the_problems_that_did_not_fit(monkeypatch: pytest.MonkeyPatch) -> None:
    change_problems(monkeypatch, a={"prompt_tokens": 500}, b={"prompt_tokens": 64_000})
    with serving(pages={"/v1/models": {"data": [{"id": "tiny", "max_model_len": 6000}]}}) as server:
        long = suite(server.url, samples=1)
        measured(long)
    plan = plan_suite(long, ignore, threading.Event())
    assert (plan.completion_tokens, plan.runs[0].judged, plan.precision[0].problems) == (0, 1, 1)
    assert measured(long)[1].of(Planned) == []


def test_a_skipped_cell_has_no_work_after_its_samples_were_deleted() -> None:
    measured(suite(BAD))
    Path("out/p/bad.samples.jsonl").unlink()
    (planned,) = plan_suite(suite(BAD), ignore, threading.Event()).runs
    assert (planned.problems, planned.samples, planned.judged, planned.completion_tokens) == (2, 4, 4, 0)
    assert cells(measured(suite(BAD))[1]) == ["[1/1] bad on p: complete"]


def test_a_complete_cell_is_logged_to_a_tracker_without_its_server(monkeypatch: pytest.MonkeyPatch) -> None:
    reasons = [None, "no route", None]  # why each record is not logged
    monkeypatch.setattr(fields, "find_spec", lambda name: SimpleNamespace(origin=name))
    monkeypatch.setattr(publish, "post", lambda tracker, record, cancel: reasons.pop(0))
    with serving() as first, serving(models=("other",)) as second:
        tracked = suite(first.url, second.url, samples=1, limit=1, track="mlflow")
        measured(tracked)
    found, events = measured(tracked)
    known, retried = (note for note in events.notes if note.startswith("mlflow: "))
    assert (found.failures, reasons) == ({}, [])
    assert known.startswith("mlflow: has this result already")
    assert retried.startswith("mlflow: logged as run")


def test_a_server_that_has_changed_its_model_is_measured_again() -> None:
    write_problems("a", "q.jsonl")
    listing = {"data": [{"id": "tiny"}]}
    with serving(models=("tiny", "other"), pages={"/v1/models": listing}) as server:
        measured(suite(server.url, samples=1))
        listing["data"] = [{"id": "other"}]
        found, _ = measured(suite(server.url, samples=1, benchmarks=["p.jsonl", "q.jsonl"]))
    assert [column.baseline for column in found.table.benchmarks.values()] == ["other", "other"]
    assert [read_json(str(file))["model"]["name"] for file in Path("out/p.old-1").glob("*.run.json")] == ["tiny"]


def test_the_dry_run_has_the_precision_of_the_least_precise_model(calls: list[Any]) -> None:
    write_problems("abcdefgh")
    before = files_in()
    three = suite(M, BAD, {"name": "more", "model": M, "samples": 4, "workers": 2})
    plan = plan_suite(replace(three, fresh=True, rejudge=True), ignore, threading.Event())
    assert [(one.title, one.samples) for one in plan.runs] == [("m on p", 16), ("bad on p", 16), ("more on p", 32)]
    assert [(one.benchmark, one.smallest_difference) for one in plan.precision] == [
        ("p", smallest_difference(8, 2, 0.05 / 3))  # three models make three pairs
    ]
    checked = calls[0].specs["m on p"]
    assert (calls[0].dry_run, checked.fresh, checked.rejudge, files_in()) == (True, True, True, before)


def test_the_report_goes_into_a_folder_that_only_the_suite_creates() -> None:
    assert measured(suite(M, html="out", samples=1))[1].notes[-1] == "report   out/out.html"


def test_a_mistake_in_any_cell_is_found_before_the_first_runs() -> None:
    assert refusal(measured, suite(M, "scripted:no.jsonl")) == "suite: no on p: there is no file no.jsonl"
    assert refusal(measured, suite(M, benchmarks=["no.jsonl"])).startswith("suite: m on no: ")
    assert refusal(measured, suite(M, output="p.jsonl", prompt_revision=1)).endswith(
        "is a file, not a folder; choose another place"
    )
    for call in (run_suite, plan_suite):
        assert refusal(call, suite(M, html="m.jsonl"), ignore, threading.Event()).startswith("--html would")
    assert not Path("out").exists()

    run(model=BAD, output="out/p/bad.json")
    assert (
        refusal(measured, suite(BAD, seed=1))
        == f"suite: bad on p: {other_run('sampling.seed: 0 there, 1 now', 'out/p/bad')}"
    )
    Path("m.jsonl").write_text("")
    assert refusal(plan_suite, suite(M), ignore, threading.Event()).startswith(
        "suite: m on p: m.jsonl: there is no answer"
    )


def test_other_limits_give_a_complete_cell_new_verdicts() -> None:
    measured(suite(BAD, samples=1))
    slower = suite(BAD, samples=1, time_limit=3)
    assert [(one.generated, one.judged) for one in plan_suite(slower, ignore, threading.Event()).runs] == [(2, 0)]
    assert measured(slower)[0].results["bad", "p"].run_record.limits.cpu_s == 3


def test_other_prompts_of_a_complete_cell_are_found_before_the_first_runs() -> None:
    measured(suite(BAD, samples=1))
    polite = suite(M, BAD, samples=1, system_prompt="Be polite.")
    for call in (run_suite, plan_suite):
        assert '(sampling.system_prompt: null there, "Be polite." now)' in refusal(
            call, polite, ignore, threading.Event()
        )
    assert not Path("out/p/m.json").exists()


def test_the_dry_run_finds_that_a_complete_cell_had_other_weights() -> None:
    measured(suite(BAD, samples=1))
    assert plan_suite(suite(BAD, samples=1), ignore, threading.Event()).completion_tokens == 0
    write_answers("bad.jsonl", **dict.fromkeys("abcdefgh", (RIGHT,)))
    assert plan_suite(suite(BAD, samples=1), ignore, threading.Event()).runs[0].generated == 0


def test_a_digest_changes_with_whatever_may_change_the_result(calls: list[Any]) -> None:
    def digests(**specs: RunSpec) -> dict[str, str]:
        return check_in_child(CheckRequest(specs, 0.05, dry_run=False), ignore, threading.Event()).digests

    variants = {"seed": spec(seed=1), "limit": spec(limit=1), "k": spec(k=1), "function": spec(model=lambda chat: "")}
    same = spec(fresh=True, output="x.json", prompts="./p.jsonl", model=f"scripted:{Path.cwd()}/m.jsonl")
    found = digests(plain=spec(), same=same, **variants)
    assert (found["plain"] == found["same"], len(set(found.values()))) == (True, 5)
    assert calls[0].specs["function"].model is str  # a lambda cannot be pickled
    write_answers(a=[RIGHT], b=[RIGHT])
    other_model = digests(plain=spec())["plain"]
    write_problems("abc")
    assert len({found["plain"], other_model, digests(plain=spec())["plain"]}) == 3

    cancelled = threading.Event()
    cancelled.set()
    assert (
        refusal(check, CheckRequest({"x": spec()}, 0.05, dry_run=False), ignore, cancelled, kind=Cancelled) == "stopped"
    )
    assert refusal(digests, x=spec(prompts="p.jsonl", only="r.json")).startswith("x: ")


def test_a_complete_cell_gets_the_new_groups_of_its_problems(monkeypatch: pytest.MonkeyPatch) -> None:
    measured(suite(BAD, samples=1))
    change_problems(monkeypatch, a={"group": "g"}, b={"group": "g"})
    assert measured(suite(BAD, samples=1))[0].results["bad", "p"].groups_of("ab") == ["g", "g"]


def test_a_complete_cell_gets_the_new_difficulties_of_its_problems(monkeypatch: pytest.MonkeyPatch) -> None:
    measured(suite(BAD, samples=1))
    change_problems(monkeypatch, a={"difficulty": "hard"})
    assert measured(suite(BAD, samples=1))[0].results["bad", "p"].records()[0]["difficulty"] == "hard"


def test_the_files_of_a_cycle_are_watched_under_its_alias() -> None:
    write_lines("raft/cycle_1/final_model/config.json", [{}])
    ((path, *_),) = _file_states(spec(model="raft/cycle_1_final"))
    assert path == "raft/cycle_1/final_model/config.json"


@pytest.mark.parametrize(
    ("model", "weights"), [("adapter", "base/model.safetensors"), ("m-00001-of-00002.gguf", "m-00002-of-00002.gguf")]
)
def test_weights_outside_of_the_named_path_are_watched(model: str, weights: str) -> None:
    write_lines("adapter/adapter_config.json", [{"base_model_name_or_path": "base"}])
    for file in ("base/config.json", "m-00001-of-00002.gguf", weights):
        write_lines(file, [{}])
    before = _file_states(spec(model=model))
    write_lines(weights, [{"other": "weights"}])
    assert _file_states(spec(model=model)) != before


def test_a_chat_template_in_an_engine_option_is_watched() -> None:
    with_template = spec(model="owner/model:Q4_K_M", engine_option={"chat_template": "t.jinja", "other": "x" * 999})
    write_lines("t.jinja", [{}])
    before = _file_states(with_template)
    write_lines("t.jinja", [{"another": "template"}])
    assert _file_states(with_template) != before


def test_a_borrowed_tokenizer_is_watched_but_not_the_logs_beside_it() -> None:
    for file in ("run/checkpoint-5/config.json", "run/tokenizer_config.json"):
        write_lines(file, [{}])
    before = _file_states(spec(model="run/checkpoint-5"))
    write_lines("run/trainer_log.jsonl", [{}])
    assert _file_states(spec(model="run/checkpoint-5")) == before
    write_lines("run/tokenizer_config.json", [{"chat_template": "another"}])
    assert _file_states(spec(model="run/checkpoint-5")) != before


def test_cells_whose_names_join_to_one_title_are_all_checked() -> None:
    models = [{"name": name, "model": M} for name in ("a", "a on b")]
    benchmarks = [{"name": name, "prompts": "p.jsonl"} for name in ("c", "b on c")]
    assert len(plan_suite(suite(*models, benchmarks=benchmarks), ignore, threading.Event()).runs) == 4


def test_one_run_and_one_sample_are_singular() -> None:
    write_answers("bad.jsonl", b=[NO_CODE])  # the order of samples has b first
    message = refusal(run_suite, suite(BAD, samples=1), events := Events(), threading.Event(), kind=HaloForgeError)
    assert message.startswith("no run of the suite has a result")
    assert events.of(Waiting)[0] == Waiting("checking 1 run")
    assert events.alarms[-1] == "bad on p failed: 1 sample is missing"


def test_new_cells_get_the_prompts_of_models_that_have_left_the_suite() -> None:
    measured(suite(BAD, samples=1, prompt_revision=1))
    found = run_suite(suite(M, samples=1), ignore, threading.Event(), [Path("out/p/bad.json")])
    assert found.results["m", "p"].setting("sampling", "prompt_revision") == 1


def test_benchmarks_with_the_same_problems_each_have_a_precision() -> None:
    write_problems("abcdefgh")
    both = suite(BAD, benchmarks={"few": "p.jsonl", "many": {"prompts": "p.jsonl", "samples": 9}})
    plan = plan_suite(both, ignore, threading.Event())
    assert [one.smallest_difference for one in plan.precision] == [smallest_difference(8, 2), smallest_difference(8, 9)]


def test_a_shard_in_which_no_problem_fits_is_not_complete(monkeypatch: pytest.MonkeyPatch) -> None:
    change_problems(monkeypatch, a={"prompt_tokens": 500}, b={"prompt_tokens": 64_000})
    with serving(context=6000) as server:
        for _ in range(2):
            message = refusal(measured, suite(server.url, shard="2/2"), kind=HaloForgeError)
            assert message == "no run of the suite has a result; its shard has no problem left"
        found = run_suite(suite(M, server.url, shard="2/2"), ignore, threading.Event())
    assert (found.failures, found.table.remarks[0].endswith("its shard has no problem left")) == ({}, True)
