"""``benchmark decide`` samples two models in stages, until it is clear how they compare."""

from __future__ import annotations

import errno
import hashlib
import itertools
import os
import re
import shutil
import threading
from collections.abc import Iterator, Sequence
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from rich.console import Console

from halo_forge._util.processes.remote import to_picklable_error
from halo_forge.comparison import margin
from halo_forge.comparison.checks import obstacles, remarks
from halo_forge.comparison.decision import Decision
from halo_forge.comparison.interim import Conclusion, Look
from halo_forge.errors import Cancelled, EngineError, HaloForgeError, Undecidable, UserError
from halo_forge.experiments.contenders import StoredResult, earlier_runs
from halo_forge.experiments.decide import _max_samples, _prepare, check_size, decide, plan_decision
from halo_forge.experiments.decide_settings import DecideSettings
from halo_forge.models.base import capabilities
from halo_forge.models.remote.connecting.http import RetryPolicy
from halo_forge.models.remote.engine import OpenAIEngine
from halo_forge.problems import load_problems
from halo_forge.report.terminal.decision import to_markdown
from halo_forge.report.terminal.result import render
from halo_forge.results.reading.find import load_results
from halo_forge.results.schema import ProblemCount, Result
from halo_forge.results.tries import AfterTries
from halo_forge.runs.estimates.precision import half_width, smallest_difference
from halo_forge.runs.session import inputs
from halo_forge.store import RunFiles
from halo_forge.store.files import store_errors
from halo_forge.store.order import position
from halo_forge.store.steps import StepLog
from halo_forge.training.raft.summary import record_groups
from halo_forge.types.episode import Step
from halo_forge.types.events import Event, Finished, Planned, Progress
from halo_forge.types.plan import DryRun
from halo_forge.version import JUDGE_REVISION
from support.results.comparing import changed, result
from support.results.rafting import asked
from support.runs.running import (
    NO_CODE,
    RIGHT,
    UNJUDGEABLE,
    Events,
    FakeEngine,
    change_problems,
    files_in,
    passes,
    problem,
    read_json,
    read_lines,
    refusal,
    run,
    spec,
    write_answers,
    write_lines,
    write_problems,
)
from support.servers.serving import Act, Body, delta, prompt_of, serving, stream
from support.servers.writer import Writer

pytestmark = pytest.mark.extended

IDS = "abcdefgh"
NOT_USED = "is of another server, has other weights or settings, or is damaged, and is not used"
BAD, GOOD, SAME = "scripted:bad.jsonl", "scripted:good.jsonl", "scripted:same.jsonl"


@pytest.fixture(autouse=True)
def scripted_models(calls: list[Any]) -> None:
    write_models(IDS)


def write_models(ids: Sequence[str]) -> None:
    write_problems(ids)
    for name, text in (("bad", NO_CODE), ("same", NO_CODE), ("good", RIGHT)):
        write_answers(f"{name}.jsonl", **dict.fromkeys(ids, (text,)))


def options(**settings: Any) -> DecideSettings:
    return DecideSettings(**{"max_samples": 2, "workers": 1, "hardware_metrics": False} | settings)


def decided(*models: Any, **settings: Any) -> tuple[Decision, Events]:
    events = Events()
    return decide(models, "p.jsonl", options(**settings), events, threading.Event()), events


def planned(*models: Any, **settings: Any) -> DryRun:
    return plan_decision(models, "p.jsonl", options(**settings), Events(), threading.Event())


def own_notes(events: Events) -> list[str]:
    """The notes without those that every run has."""
    return [note for note in events.notes if not note.startswith(("engine ", "resuming: ", "nothing is generated"))]


@pytest.mark.quick
def test_a_clear_difference_is_settled_at_the_first_look() -> None:
    """Winning all of eight problems has p = 1/128, which is below the first look's 2.5%."""
    decision, events = decided(BAD, GOOD, html="pages/", require="better")
    assert (decision.finding, decision.passed, decision.more_problems) == (Conclusion.BETTER, True, None)
    assert decision.planned == (Look(8, 1, 0.025), Look(8, 2, 0.025))
    assert [(look.look, look.difference) for look in decision.looks] == [(Look(8, 1, 0.025), 1.0)]
    assert (passes(decision.baseline), passes(decision.candidate)) == tuple(dict.fromkeys(IDS, (1, c)) for c in (0, 1))
    assert decision.comparison.ks == (1,)
    assert decision.comparison.gate is not None
    assert own_notes(events) == [
        "look 1 of 2, 8 problems, 1 sample each: bad",
        "look 1 of 2, 8 problems, 1 sample each: good",
        "report   pages/decide-bad-vs-good-p.html",
    ]
    (announced,) = events.of(Planned)
    assert [(one.title, one.samples) for one in announced.plan.runs] == [("bad", 16), ("good", 16)]
    assert [(one.benchmark, one.smallest_difference) for one in announced.plan.precision] == [
        ("p", smallest_difference(8, 2, 0.025))
    ]
    assert (announced.plan.notes, events.of(Finished), events.of(Progress)[-1].judged) == ((), [], 8)

    folder = "results/decide-bad-vs-good-p"
    assert read_json(f"{folder}/decision.json")["decision"]["finding"] == "better"
    looks = [{"problems": 8, "samples": samples, "alpha": 0.025} for samples in (1, 2)]
    for name, role in (("bad", "baseline"), ("good", "candidate")):
        record = {"role": role, "require": "better", "margin_points": 0, "planned": looks, "made": 1, "alpha": 0.025}
        assert read_json(f"{folder}/{name}.json")["run"]["looks"] == record


def test_equal_models_get_more_problems_in_the_order_of_the_seed_and_then_more_samples(calls: list[Any]) -> None:
    ids = [f"p{number}" for number in range(44)]
    write_models(ids)
    decision, events = decided(BAD, SAME, output="out", seed=3, margin=1, fresh=True)
    assert decision.planned == (Look(32, 1, 0.0125), Look(44, 1, 0.0125), Look(44, 2, 0.025))
    assert (decision.finding, len(decision.looks)) == (Conclusion.UNDECIDED, 3)
    needed = margin.problems_to_settle([0.0] * 44, decision.question.is_settled, 0.025)
    assert needed is not None
    assert decision.more_problems == needed - 44

    first, *notes = own_notes(events)
    assert first == f"note: 44 problems can settle only a large difference; two equal models need at least {needed}"
    assert notes[6:8] == [f"look 3 of 3, 44 problems, 2 samples each: {name}" for name in ("bad", "same")]
    low, high = (100 * bound for bound in (decision.looks[-1].low, decision.looks[-1].high))
    assert notes[8].replace("\N{MINUS SIGN}", "-") == f"not settled: {low:+.1f} to {high:+.1f} pts"
    _check, *runs = calls
    assert [spec.fresh for spec in runs] == [True, True, False, False, False, False]

    in_order = sorted(ids, key=lambda name: hashlib.sha256(f"3\0{name}".encode()).digest())
    assert {line["problem_id"] for line in read_lines("out/bad.samples.jsonl")[:32]} == set(in_order[:32])
    record = read_json("out/same.json")["run"]["looks"]
    assert (record["made"], record["alpha"], record["require"], record["margin_points"]) == (3, 0.025, None, 1)
    assert len(read_lines("out/bad.samples.jsonl")) == 88


def test_the_problems_that_are_still_needed_follow_from_the_differences() -> None:
    write_answers("good.jsonl", **{name: [RIGHT, NO_CODE] if name in "abc" else [NO_CODE] for name in IDS})
    decision, _ = decided(GOOD, BAD, require="no-worse", margin=10)
    needed = margin.problems_to_settle([-0.5] * 3 + [0.0] * 5, decision.question.is_settled, 0.025)
    assert needed is not None
    assert (decision.looks[-1].difference, decision.more_problems) == (-1.5 / 8, needed - 8)


def test_the_problems_of_a_group_count_as_one_observation(monkeypatch: pytest.MonkeyPatch) -> None:
    """The candidate wins eight problems, but they form one group, which is no evidence."""
    write_models([*IDS, *"uvwxyz"])
    write_answers("good.jsonl", **dict.fromkeys(IDS, (RIGHT,)), **dict.fromkeys("uvwxyz", (NO_CODE,)))
    change_problems(monkeypatch, **{name: {"group": "g"} for name in IDS})
    decision, _ = decided(BAD, GOOD, max_samples=1)
    assert (decision.finding, decision.looks[-1].difference) == (Conclusion.UNDECIDED, 8 / 14)
    assert not decision.comparison.pairs[0].distinguishable
    assert refusal(decided, BAD, GOOD, limit=10, kind=Undecidable).startswith(
        "no decision is possible with 3 problem groups, whatever the models answer; give at least 7 problem groups"
    )


def test_more_problems_are_not_advised_if_a_large_group_keeps_the_question_open(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The groups' mean is -8 points, inside the margin, but the interval always includes the problems' -40."""
    others = [f"p{number}" for number in range(12)]
    write_models([*IDS, *others])
    write_answers("good.jsonl", **dict.fromkeys(IDS, (RIGHT,)), **dict.fromkeys(others, (NO_CODE,)))
    change_problems(monkeypatch, **{name: {"group": "g"} for name in IDS})
    decision, _ = decided(GOOD, BAD, max_samples=1, require="no-worse", margin=20)
    assert (decision.finding, decision.more_problems) == (Conclusion.UNDECIDED, None)


def test_rejudging_also_covers_the_problems_of_later_looks() -> None:
    ids = [f"p{number}" for number in range(44)]
    write_models(ids)
    decided(BAD, SAME, max_samples=1)
    write_problems(ids, cases=[{"expected_output": "other"}])
    decision, _ = decided(BAD, SAME, max_samples=1, rejudge=True)
    assert [look.look.problems for look in decision.looks] == [32, 44]


def test_the_report_of_a_decision_in_the_current_folder_is_not_hidden() -> None:
    decided(BAD, GOOD, output=".", html="pages/")
    assert files_in("pages") == ["report.html"]


def test_the_later_tries_of_an_earlier_run_are_reused() -> None:
    run(model=BAD, samples=1, tries=2, output=None)
    run(model=SAME, samples=1, tries=2, output=None, seed=9)
    decided(BAD, SAME, tries=2, max_samples=1, output="out")
    tries = "tries/errors-2.samples.jsonl"
    assert read_lines(f"out/bad.{tries}") == read_lines(f"results/bad-p.{tries}")
    assert not list(Path("out").glob("*.old-*"))  # the copy of the run with another seed is gone


def test_a_stored_baseline_may_have_a_name_that_starts_like_a_url() -> None:
    run(model=BAD, samples=1, output="httpx.json")
    assert [one.title for one in planned("httpx.json", SAME).runs] == ["same"]


def test_a_stored_baseline_with_missing_samples_prevents_a_decision() -> None:
    write_answers("bad.jsonl", **dict.fromkeys(IDS[:-1], (NO_CODE,)))
    run(model=BAD, samples=1)
    assert refusal(decided, "r.json", GOOD, require="better", kind=EngineError) == (
        "no decision: r.json lacks samples; finish its run, or give its model"
    )


def test_a_stored_baseline_with_many_unjudged_samples_prevents_a_decision() -> None:
    write_lines("p.jsonl", [problem(name, **UNJUDGEABLE if name in "ab" else {}) for name in IDS])
    write_answers("bad.jsonl", **{name: [NO_CODE, RIGHT if name in "ab" else NO_CODE] for name in IDS})
    run(model=BAD, samples=2)
    assert refusal(planned, "r.json", SAME, kind=EngineError) == (
        "no decision: 2 of 16 samples of r.json have no verdict; fix the cause, and resume its run"
    )
    Path("ids.txt").write_text("\n".join(IDS[1:]))
    assert planned("r.json", SAME, only="ids.txt").runs[0].problems == 7  # 1 of 14 is few enough


@pytest.mark.skipif(shutil.which("x86_64-w64-mingw32-g++") is None, reason="not installed: x86_64-w64-mingw32-g++")
def test_a_stored_baseline_may_only_have_been_compiled() -> None:
    write_problems(IDS, language="cpp")
    run(model=BAD, samples=1, verifier="mingw")
    assert planned("r.json", SAME, verifier="mingw").runs[0].problems == 8


def test_with_tries_the_rate_after_all_tries_decides() -> None:
    lines = [{"problem_id": name, "try": n, "text": text} for name in IDS for n, text in ((1, NO_CODE), (2, RIGHT))]
    write_lines("good.jsonl", lines)
    decision, _ = decided(BAD, GOOD, tries=2, max_samples=1)
    assert (decision.finding, decision.comparison.tries) == (Conclusion.BETTER, 2)
    for returned in (decision.baseline, decision.candidate):
        assert returned.model_dump(mode="json") == read_json(returned.path)


def test_a_stored_baseline_limits_the_problems_the_samples_and_the_prompts() -> None:
    run(model=BAD, samples=1, limit=7, output="bad.json", prompt_revision=1)
    before = Path("bad.json").read_bytes()
    decision, events = decided("bad.json", GOOD, output="out")
    assert own_notes(events)[:3] == [
        "note: the prompts are of revision 1, like those of the stored samples",
        "note: 1 problem left out, which cannot be judged or which the result lacks",
        "note: bad has 1 sample a problem, so the other gets no more",
    ]
    assert (decision.planned, decision.finding) == ((Look(7, 1, 0.05),), Conclusion.BETTER)
    assert decision.candidate.setting("sampling", "prompt_revision") == 1
    assert (read_json("out/bad.json")["run"]["part_of"], Path("bad.json").read_bytes()) == ("bad.json", before)
    assert "compiled" not in read_json("out/bad.json")["samples"]
    console = Console(record=True)
    console.print(render(load_results(["out/bad.json"]).results[0]))
    assert "outcome" not in console.export_text()

    difference = "time limit (CPU seconds): 5 in bad.json, 1 in this command"
    for command in (planned, decided):
        message = refusal(command, "bad.json", SAME, time_limit=1, output="other")
        assert message == f"not comparable: {difference}; give the options of the result that exists"
    assert not Path("other").exists()
    for settings, message in [
        ({"output": "."}, "--output would replace bad.json, which is an input; choose another --output"),
        ({"tries": 2}, "--tries needs two models, and bad.json is a result; give its model, or use benchmark compare"),
        ({"max_steps": 3}, "bad.json was measured with single answers; give --no-agent and no agent option"),
        ({"max_tokens": 9}, "bad.json was measured with another token limit; leave --max-tokens out"),
    ]:
        assert refusal(planned, "bad.json", GOOD, **settings) == message

    (stored,) = load_results(["bad.json"]).results
    assert refusal(planned, changed(stored, judge_revisions=[1]), GOOD, kind=Undecidable) == (
        "no decision: the verdicts of bad.json come from revision 1 of the judge, so a difference may come from the "
        "judge; to judge it again, run `halo-forge benchmark update bad.json`"
    )

    invalid = changed(stored, caveats=[{"kind": "other_model", "what": "another model answered"}])
    assert refusal(planned, invalid, GOOD, kind=Undecidable) == "no decision: in bad.json, another model answered."

    events = Events()
    plan = plan_decision([stored, str], "p.jsonl", options(prompt_revision=2), events, threading.Event())
    assert re.fullmatch(r"str-[0-9a-f]{6}", plan.runs[0].title)
    assert not any("revision 1, like" in note for note in events.notes)


@pytest.mark.parametrize(
    ("recorded", "difference"),
    [
        ({"sandbox": {"tier": "none"}}, "sandbox: none in r.json, "),
        ({"packages": {"numpy": "2.0"}}, "packages that differ: numpy in r.json, none in this command"),
        ({"verifier": "gcc", "tools": {"g++": "13"}}, "verifier: gcc in r.json, auto in this command"),
    ],
)
def test_a_baseline_of_another_judge_is_refused_before_sampling(recorded: dict[str, Any], difference: str) -> None:
    run(model=BAD, samples=1)
    stored_result = read_json("r.json")
    write_lines("r.json", [stored_result | {"run": stored_result["run"] | recorded}])
    for command in (planned, decided):
        assert refusal(command, "r.json", SAME).startswith(f"not comparable: {difference}")
    assert not Path("results").exists()


def test_a_stored_baseline_has_only_the_caveats_of_its_first_tries() -> None:
    lines = [{"problem_id": name, "text": "<think>Hm", "finish_reason": "length"} for name in IDS]
    write_lines("bad.jsonl", lines)
    whole, _ = run(model=BAD, samples=1, tries=2, feedback="full")
    assert {"full_feedback", "only_reasoning_later"} < {caveat.kind for caveat in whole.caveats}
    part = StoredResult("bad", whole, Path("part.json"), seed=0).result(IDS, 1)
    first_tries, _ = run(model=BAD, samples=1)
    assert (part.caveats, part.warnings) == (first_tries.caveats, first_tries.warnings) != ((), ())


def test_the_caveats_of_a_part_say_that_they_count_the_whole_result() -> None:
    write_lines("bad.jsonl", [{"problem_id": name, "text": "<think>Hm", "finish_reason": "length"} for name in IDS])
    run(model=BAD, samples=3)
    for source, output in (("r.json", "out"), ("out/bad.json", "again")):
        decision, _ = decided(source, GOOD, output=output, limit=8 if output == "out" else 7, max_samples=1)
        (caveat,) = decision.baseline.caveats
        assert caveat.what.startswith("in the whole of r.json, thinking cut: 24 samples")
        assert (caveat.problems, caveat.samples, decision.baseline.setting("part_of")) == (None, None, "r.json")


def test_the_records_of_a_stored_baseline_are_those_of_its_own_file() -> None:
    run(model=BAD, samples=1)
    decision, _ = decided("r.json", GOOD, output="out")
    assert refusal(decision.baseline.records) == "out/bad.json has only counts; ask for the records of r.json"


def test_a_started_decision_keeps_its_prompts_unless_it_is_fresh() -> None:
    decided(BAD, SAME, max_samples=1, prompt_revision=1)
    for fresh in (False, True):
        events = Events()
        plan_decision([BAD, SAME], "p.jsonl", options(fresh=fresh), events, threading.Event())
        assert ("note: the prompts are of revision 1, like those of the stored samples" in events.notes) is not fresh


def test_a_fresh_decision_that_stops_at_its_baseline_resumes_without_the_old_samples() -> None:
    def answer(messages: object) -> str:
        return texts[0]

    def stop(messages: object) -> str:
        raise UserError("stopped")

    settings = {"model_name": ["f", "g"], "output": "out", "max_samples": 1}
    texts = [NO_CODE]
    decided(answer, answer, **settings)
    assert refusal(decided, stop, answer, fresh=True, **settings) == "stopped"
    assert not Path("out/decision.json").exists()

    texts = [RIGHT]
    decision, _ = decided(answer, answer, **settings)
    assert (decision.baseline.solved, decision.candidate.solved) == (8, 8)
    assert read_json("out/decision.json.old-1")["decision"]["finding"] == "undecided"
    assert (len(read_lines("out/g.samples.jsonl.old-1")), list(Path("out").glob("*.old-2"))) == (8, [])


def test_the_samples_of_earlier_runs_are_reused_if_their_settings_fit() -> None:
    run(model=BAD, samples=1, output=None, time_limit=1)  # its texts have to be judged again
    run(model=SAME, samples=1, output=None, seed=9)
    _, events = decided(BAD, SAME, max_samples=1)
    assert own_notes(events)[:5] == [
        "look 1 of 1, 8 problems, 1 sample each: bad",
        "note: all answers are judged again, because the judge has changed (limits.cpu_s: 1.0 there, 5.0 now); no "
        "answer is lost",
        "note: the samples of results/bad-p.json are used",
        "look 1 of 1, 8 problems, 1 sample each: same",
        f"note: results/same-p.json {NOT_USED}",
    ]
    assert read_json("results/bad-p.run.json")["limits"]["cpu_s"] == 1

    run(model=SAME, samples=1, limit=1, output=None, fresh=True)  # smaller than the run of the first decision
    earlier = "results/decide-bad-vs-same-p/same.samples.jsonl"
    write_lines(earlier, [line | {"judge_revision": 1} for line in read_lines(earlier)])
    decision, events = decided(SAME, BAD, max_samples=1, output="out")
    assert "note: the samples of results/decide-bad-vs-same-p/same.json are used" in events.notes
    assert decision.baseline.judge_revisions == (JUDGE_REVISION,)
    assert not any("--rejudge" in note for note in events.notes)


def test_a_damaged_earlier_run_is_not_said_to_have_other_settings() -> None:
    run(model=BAD, samples=1, output=None)
    Path("results/bad-p.json").write_text('{"tot')
    _, events = decided(BAD, SAME, max_samples=1)
    assert f"note: results/bad-p.json {NOT_USED}" in events.notes


def test_a_reused_run_keeps_the_steps_of_its_unfinished_episodes() -> None:
    run(model=BAD, samples=1, output=None)
    unfinished = load_problems("p.jsonl").problems[0]
    with closing(StepLog(Path("results/bad-p.steps.jsonl"), is_finished=lambda key: False)) as log:
        log.add(unfinished, 1, 0, Step("paid for"))
    decided(BAD, SAME, max_samples=1, output="out")
    with closing(StepLog(Path("out/bad.steps.jsonl"), is_finished=lambda key: False)) as log:
        assert log.earlier(unfinished, 1) == (Step("paid for"),)


def test_reused_samples_keep_their_hardware_figures() -> None:
    run(model=BAD, samples=1, output=None, hardware_metrics=True)
    decided(BAD, SAME, max_samples=1, output="out")
    assert read_json("out/bad.json")["hardware"] == read_json("results/bad-p.json")["hardware"] is not None


def test_the_dry_run_plans_the_last_look_and_writes_nothing(calls: list[Any], monkeypatch: pytest.MonkeyPatch) -> None:
    before = files_in()
    change_problems(monkeypatch, a={"fault": "broken"})
    plan = planned(BAD, GOOD, max_samples=None, model_name=["old one", "new"])
    assert [(one.title, one.problems, one.samples, one.output) for one in plan.runs] == [
        (name, 7, 7 * 20, f"results/decide-old-one-vs-new-p/{name}.json") for name in ("old-one", "new")
    ]
    assert plan.notes == ("this is the last of 5 looks; it may stop after the first, at 7 problems with 1 sample each",)
    assert (calls[0].alpha, calls[0].dry_run, calls[0].specs["new"].model_name) == (0.025, True, "new")
    greedy = planned(BAD, BAD, temperature=0)
    assert ([(one.title, one.samples) for one in greedy.runs], greedy.notes) == ([("bad-a", 7), ("bad-b", 7)], ())
    assert [one.title for one in planned(BAD, GOOD, model_name=["x", "decision"]).runs] == ["x-a", "decision-b"]
    assert files_in() == before


def test_a_models_result_is_not_named_like_a_runs_record() -> None:
    decided(BAD, GOOD, model_name=["first.run", "x"], output="out")
    assert read_json("out/first.run-a.json")["total"] == read_json("out/x-b.json")["total"]


def test_the_models_own_sampling_replaces_the_greedy_one_of_a_protocol() -> None:
    choices: list[dict[str, Any]] = [{}, {"sampling": "model"}, {"sampling": "model", "greedy": True}]
    problems, settings = asked("q"), (options(protocol="evalplus", **choice) for choice in choices)
    assert [_max_samples(problems, [], one, Events()) for one in settings] == [1, 2, 1]


@pytest.mark.parametrize(("own", "option", "samples"), [(0.8, 0, 2), (0, 0.7, 1)])
def test_the_problems_own_temperature_decides_whether_samples_differ(own: float, option: float, samples: int) -> None:
    write_problems(IDS, temperature=own)
    design = _prepare([BAD, GOOD], "p.jsonl", options(temperature=option), Events(), threading.Event(), dry_run=True)
    assert design.looks[-1].samples == samples


@pytest.mark.parametrize(("settings", "samples"), [({}, 1), ({"temperature": 0.5}, 2), ({"sampling": "model"}, 2)])
def test_an_agent_configuration_at_temperature_0_gets_one_sample(settings: dict[str, Any], samples: int) -> None:
    agent = {"system_template": "Work.", "instance_template": "{{task}} COMPLETE_TASK_AND_SUBMIT_FINAL_OUTPUT"}
    write_lines("c.yaml", [{"agent": agent, "model": {"model_kwargs": {"temperature": 0}}}])
    given = options(agent_config="c.yaml", max_steps=3, **settings)
    design = _prepare([BAD, GOOD], "p.jsonl", given, Events(), threading.Event(), dry_run=True)
    assert design.looks[-1].samples == samples


def test_the_same_model_on_two_servers_is_named_by_their_addresses() -> None:
    with serving() as first, serving() as second:
        plan = planned(f"{first.url}#tiny", f"{second.url}#tiny")
        addresses = [server.url.split("/")[2].replace(":", "-") for server in (first, second)]
    assert [one.title for one in plan.runs] == [f"tiny-{address}" for address in addresses]


def test_a_bare_url_reuses_only_the_run_of_that_server() -> None:
    with serving() as first, serving() as second:
        run(model=first.url, samples=1, output=None)
        run(model=second.url, samples=1, limit=1, output=None, model_name="tuned")  # may have had other weights
        _, events = decided(first.url.removesuffix("/v1"), second.url, max_samples=1)
    assert [note for note in events.notes if "results/" in note] == [
        "note: the samples of results/tiny-p.json are used"
    ]


def test_rejudging_does_not_reuse_the_samples_of_other_weights(monkeypatch: pytest.MonkeyPatch) -> None:
    with serving() as server:
        monkeypatch.setattr(OpenAIEngine, "fingerprint", lambda _: {"digest": "old"})
        run(model=server.url, samples=1, output=None)
        monkeypatch.setattr(OpenAIEngine, "fingerprint", lambda _: {"digest": "new"})
        _, events = decided(f"{server.url}#tiny", SAME, max_samples=1, rejudge=True)
    assert f"note: results/tiny-p.json {NOT_USED}" in events.notes


def test_the_earlier_run_of_a_model_with_an_unusual_name_is_found() -> None:
    shutil.copy("bad.jsonl", "bad (1).jsonl")
    run(model="scripted:bad (1).jsonl", samples=1, output=None)
    (found,) = earlier_runs("bad--1", spec(), load_problems("p.jsonl"))
    assert found.result == Path("results/bad--1--p.json")


def test_a_model_named_run_is_not_taken_for_every_other() -> None:
    run(model=BAD, samples=1, limit=1, output=None)
    assert earlier_runs("run", spec(), load_problems("p.jsonl")) == []


@pytest.mark.parametrize("is_finished", [True, False])
def test_a_run_of_the_first_format_is_not_reused_for_other_prompts(is_finished: bool) -> None:
    finished, _ = run(model=BAD, samples=1, output=None)
    identity = read_json("results/bad-p.run.json") | {"problems": finished.run["problems"]}  # one hash for all
    del identity["format"]
    write_lines("results/bad-p.run.json", [identity])
    write_problems(IDS, prompt="Say something else.")
    os.utime("p.jsonl" if is_finished else "results/bad-p.run.json", (1, 1))
    if not is_finished:
        Path("results/bad-p.json").unlink()
    _, events = decided(BAD, SAME, max_samples=1)
    assert f"note: results/bad-p.json {NOT_USED}" in events.notes


def test_a_run_of_an_earlier_format_is_reused_only_if_no_prompt_has_changed() -> None:
    run(model=BAD, samples=1, output=None)
    stored = read_json("results/bad-p.run.json")
    del stored["problems"]["asked"]
    write_lines("results/bad-p.run.json", [stored | {"format": 5}])
    assert len(earlier_runs("bad", spec(), load_problems("p.jsonl"))) == 1
    write_lines("p.jsonl", [*map(problem, IDS[:-1]), problem(IDS[-1], prompt="Say something else.")])
    assert earlier_runs("bad", spec(), load_problems("p.jsonl")) == []


def test_the_default_folder_may_be_named_like_a_result() -> None:
    shutil.copy("p.jsonl", "q.json.jsonl")
    plan = plan_decision([BAD, GOOD], "q.json.jsonl", options(), Events(), threading.Event())
    assert plan.runs[0].output == "results/decide-bad-vs-good-q.json/bad.json"
    assert planned(BAD, GOOD, output="q.json/").runs[0].output == "q.json/bad.json"


def test_a_folder_that_is_named_like_a_result_does_not_stand_for_its_first() -> None:
    for name, model in (("bad", BAD), ("same", SAME)):
        run(model=model, samples=1, output=f"q.json/{name}.json")
    assert refusal(planned, "q.json", GOOD).startswith("--model q.json is not the result of a run")


def test_problems_that_do_not_fit_the_context_do_not_count_as_judged(monkeypatch: pytest.MonkeyPatch) -> None:
    too_long = [f"p{number}" for number in range(10)]
    change_problems(monkeypatch, **{name: {"prompt_tokens": 9000} for name in too_long})
    write_lines("p.jsonl", [*map(problem, [*too_long, "a"]), problem("b", **UNJUDGEABLE)])
    monkeypatch.setattr(inputs, "capabilities", lambda model: replace(capabilities(model), context=4096))
    write_answers("good.jsonl", a=[RIGHT], b=[RIGHT])
    assert refusal(decided, GOOD, BAD, kind=EngineError).startswith("no decision: 1 of 2 samples of good have")


@pytest.mark.parametrize(
    ("problems", "candidate", "words"), [(10, SAME, "after 16 of 16 samples"), (50, GOOD, "after 30 of at most 96")]
)
def test_problems_that_do_not_fit_the_context_do_not_count_as_sampled(
    monkeypatch: pytest.MonkeyPatch, problems: int, candidate: str, words: str
) -> None:
    write_models([f"p{number}" for number in range(problems)])
    too_long = _prepare([BAD, candidate], "p.jsonl", options(), Events(), threading.Event(), dry_run=True).ids[:2]
    change_problems(monkeypatch, **{name: {"prompt_tokens": 9000} for name in too_long})
    monkeypatch.setattr(inputs, "capabilities", lambda model: replace(capabilities(model), context=4096))
    assert words in to_markdown(decided(BAD, candidate)[0])


def test_missing_or_unjudged_samples_prevent_a_decision() -> None:
    resume = "have no verdict; run the same command, without --fresh, to resume"
    write_answers("bad.jsonl", **dict.fromkeys(sorted(IDS, key=position)[:-1], (NO_CODE,)))
    assert refusal(decided, BAD, SAME, kind=EngineError) == f"no decision: 1 of 8 samples of bad {resume}"

    ids = [f"p{number}" for number in range(10)]
    write_models(ids)
    write_lines("p.jsonl", [problem(name, **UNJUDGEABLE if name == "p0" else {}) for name in ids])
    write_answers("bad.jsonl", **{name: [RIGHT if name == "p0" else NO_CODE] for name in ids})
    decision, _ = decided(BAD, SAME, max_samples=1, output="enough")  # 10% are unjudged
    assert decision.finding is Conclusion.UNDECIDED
    assert "pass@1 on 9 problems: " in decision._repr_markdown_()
    assert refusal(decided, BAD, SAME, limit=8, output="few", kind=EngineError) == (
        f"no decision: 1 of 8 samples of bad {resume}"
    )


@pytest.mark.parametrize(
    ("models", "settings", "message"),
    [
        ([BAD], {}, "a decision is between two models, not 1; give --model twice, the baseline first"),
        ([result("x", [(1, 1)])] * 2, {}, "both models are results, so nothing is left to sample; compare them with"),
        *(
            (
                [BAD, GOOD],
                {"output": output},
                f"--output {output}: a decision leaves two results; name a folder for them",
            )
            for output in ("-", "x.json", "p.jsonl")
        ),
        ([BAD, GOOD], {"output": ""}, "--output '': a decision leaves two results"),
        ([BAD, GOOD], {"output": "x", "html": "x/decision.json"}, "--html and --output would both write"),
        ([BAD, GOOD], {"samples": 3}, "--samples is for a single run; give --max-samples"),
        ([BAD, GOOD], {"k": 1}, "--k is for a single run; leave it out"),
        ([BAD, GOOD], {"model_name": "x"}, "--model-name is for both models; give two names, the baseline's first"),
        ([BAD, GOOD], {"engine": "nothing"}, "unknown engine 'nothing'"),
        ([BAD, "scripted:no.jsonl"], {}, "no: there is no file no.jsonl"),
    ],
)
def test_a_mistake_is_refused_before_anything_is_sampled(
    models: list[Any], settings: dict[str, Any], message: str
) -> None:
    assert refusal(decided, *models, **settings).startswith(message)
    assert not Path("results").exists()


def test_too_few_problems_are_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    """The last look has 2.5%, and winning all of seven problems is the least that gets below it."""
    assert refusal(decided, BAD, GOOD, limit=6, kind=Undecidable) == (
        "no decision is possible with 6 problems, whatever the models answer; give at least 7 problems, "
        "better a hundred"
    )
    change_problems(monkeypatch, a={"fault": "broken"})
    assert refusal(decided, BAD, GOOD, limit=1) == "no problem of p can be judged; see why with halo-forge data check"


def stored(whole: Result, seed: int = 0) -> StoredResult:
    return StoredResult("name", whole, Path("out/name.json"), seed)


def test_a_stored_result_gives_a_random_subset_of_its_samples() -> None:
    whole = changed(result("x", [(4, 4), (4, 0), (40, 20), (3, 1)]), judged_by="tests", judge_revisions=[1])
    assert whole.problems is not None
    whole.problems["p0"] = ProblemCount(n=4, c=4, hash="0" * 16, category="math", group="g")
    assert [stored(whole).samples_each(ids) for ids in (whole.problems, ["p3"])] == [4, 3]
    part = stored(whole).result(["p0", "p1", "p3"], 3)
    assert part.problems == {
        "p0": ProblemCount(n=3, c=3, hash="0" * 16, category="math", group="g"),
        "p1": ProblemCount(n=3, c=0, hash=f"{1:016x}"),
        "p3": ProblemCount(n=3, c=1, hash=f"{3:016x}"),
    }
    assert (part.total, part.solved, part.samples.total, part.samples.passed) == (3, 2, 9, 4)
    assert part.pass_at_k == {1: pytest.approx(4 / 9)}
    assert (part.name, part.path, part.judged_by, part.judge_revisions) == ("name", "out/name.json", "tests", (1,))
    assert part.run == whole.run | {"samples": 3, "part_of": "x.json"}

    def draws(seed: int) -> list[int]:
        return [passes(stored(whole, seed).result(["p2"], samples))["p2"][1] for samples in range(1, 41)]

    assert draws(0) == draws(0) == sorted(draws(0))  # more samples keep the earlier draws
    assert draws(0) != draws(1)


def test_the_part_of_a_stored_result_has_an_interval() -> None:
    part = stored(result("x", [(1, 1)] * 2 + [(1, 0)] * 6)).result([f"p{i}" for i in range(8)], 1)
    rate = part.rates["pass@1"]
    assert (rate.low, rate.value, rate.high) == pytest.approx((0.057, 0.25, 0.649), abs=0.001)


def test_a_stored_result_has_to_be_of_these_problems() -> None:
    a, b = load_problems("p.jsonl").problems[:2]

    def shared(counts: object) -> object:
        return stored(changed(result("x", [(1, 1)]), problems=counts)).shared_problems([a, b])

    assert shared({"a": {"n": 1, "c": 1, "hash": a.hash}}) == shared({"a": {"n": 1, "c": 1}}) == [a]
    advice = "give the --prompts that it was measured on"
    assert refusal(shared, None).startswith("x.json holds totals only")
    assert refusal(shared, {"z": {"n": 1, "c": 1}}) == f"x.json has none of these problems; {advice}"
    assert refusal(shared, {"a": {"n": 1, "c": 1, "hash": b.hash}}) == (
        "x.json has another problem under the id 'a'; give the --prompts and the --verifier that it was measured with, "
        "or its model"
    )


def test_a_json_file_that_is_no_result_is_refused() -> None:
    write_lines("c.json", [{"kind": "halo-forge comparison"}])
    assert refusal(decided, "c.json", GOOD) == "--model c.json is not the result of a run; give a result, or a model"


def test_all_looks_have_the_token_limit_of_the_whole_set(monkeypatch: pytest.MonkeyPatch) -> None:
    last = max(IDS, key=lambda name: hashlib.sha256(f"0\0{name}".encode()).digest())
    solutions = dict.fromkeys(IDS, "ok") | {last: "ok\ntrue"}
    write_lines("p.jsonl", (problem(name, prompt="echo ", suffix="\n", solution=solutions[name]) for name in IDS))
    looks = (Look(7, 1, 0.001), Look(8, 1, 0.04))
    monkeypatch.setattr("halo_forge.experiments.decide.plan_looks", lambda *_: looks)
    decided(BAD, SAME, fim_template="qwen", output="d")
    assert read_json("d/bad.json")["total"] == 8
    assert read_json("d/bad.json")["run"]["sampling"]["max_tokens"] == 512


def test_a_part_of_a_stored_result_keeps_its_groups_for_the_intervals() -> None:
    problems = {f"p{number}": {"n": 1, "c": 1, "group": "ab"[number % 2]} for number in range(4)}
    whole = changed(result("x", []), problems=problems, intervals={"groups": 2})
    ids = ["p0", "p1", "p2"]
    assert stored(whole).result(ids, 1).groups_of(ids) == ["a", "b", "a"]


def test_a_part_of_an_agents_result_is_not_taken_for_single_answers() -> None:
    whole = changed(result("x", [(1, 1)], {"sampling": {"agent": {"max_steps": 5}}}), agent={"episodes": 1})
    assert list(remarks([stored(whole).result(["p0"], 1), whole])) == []


def test_a_larger_run_with_other_settings_does_not_hide_one_that_fits() -> None:
    run(model=BAD, samples=1, output=None)
    run(model=BAD, samples=2, output="results/decide-bad-vs-good-p/bad.json", seed=9)
    _, events = decided(BAD, SAME, max_samples=1)
    assert "note: the samples of results/bad-p.json are used" in events.notes


def test_the_samples_of_another_server_are_not_taken_for_a_model_of_the_same_name() -> None:
    with serving(Writer(said="No."), models=("a",)) as bad, serving(Writer(), models=("a", "b")) as good:
        run(model=f"{bad.url}#a", samples=1, output=None)
        assert decided(f"{good.url}#a", f"{good.url}#b", max_samples=1)[0].baseline.solved == len(IDS)


def test_top_k_1_is_greedy_and_needs_one_sample() -> None:
    assert {run.samples for run in planned(BAD, GOOD, top_k=1).runs} == {len(IDS)}


def test_a_copy_that_was_never_checked_is_not_left_behind(monkeypatch: pytest.MonkeyPatch) -> None:
    def stop(*_: object) -> None:
        raise KeyboardInterrupt

    run(model=BAD, samples=1, output=None, seed=9)
    with monkeypatch.context() as patch:
        patch.setattr("halo_forge.runs.execute.open_model", stop)
        with pytest.raises(KeyboardInterrupt):
            decided(BAD, SAME, max_samples=1)
    assert decided(BAD, SAME, max_samples=1)[0].baseline.total == 8


def test_half_a_copy_is_not_left_behind(monkeypatch: pytest.MonkeyPatch) -> None:
    def fill_the_disk(source: Path, target: Path) -> None:
        target.write_bytes(source.read_bytes()[:-9])
        raise OSError(errno.ENOSPC, "No space left on device")

    run(model=BAD, samples=1, output=None)
    with monkeypatch.context() as patch:
        patch.setattr(shutil, "copyfile", fill_the_disk)
        assert "No space left on device" in refusal(decided, BAD, SAME, max_samples=1)
    assert "note: the samples of results/bad-p.json are used" in decided(BAD, SAME, max_samples=1)[1].notes


def test_a_full_disk_in_the_child_is_not_blamed_on_the_earlier_run(monkeypatch: pytest.MonkeyPatch) -> None:
    def fill_the_disk(*arguments: object) -> None:
        try:
            with store_errors(Path("bad.pending.jsonl")):
                raise OSError(errno.ENOSPC, "No space left on device")
        except HaloForgeError as error:
            raise to_picklable_error(error) from None  # as it arrives from the child

    run(model=BAD, samples=1, limit=1, output=None)
    monkeypatch.setattr("halo_forge.runs.execute.mark_unfinished", fill_the_disk)
    events = Events()
    assert "No space left" in refusal(decide, [BAD, SAME], "p.jsonl", options(), events, threading.Event())
    assert not any("is not used" in note for note in events.notes)


def test_new_samples_in_a_copy_are_kept_after_a_mistake(monkeypatch: pytest.MonkeyPatch) -> None:
    engine = FakeEngine().install(monkeypatch)
    run(model=BAD, samples=1, limit=1, output=None)
    reply = engine.reply

    def twice(requests: Any, cancel: threading.Event) -> Iterator[Any]:
        yield from itertools.islice(reply(requests, cancel), 2)
        raise UserError("out of answers")

    monkeypatch.setattr(engine, "reply", twice)
    monkeypatch.setattr(
        "halo_forge.experiments.decide.earlier_runs", lambda *_: [RunFiles.of(Path("results/fake-p.json"))]
    )
    assert refusal(decided, BAD, SAME, output="out") == "out of answers"
    kept = [*read_lines("out/bad.samples.jsonl"), *read_lines("out/bad.generated.jsonl")]
    assert len({line["problem_id"] for line in kept}) == 3


@pytest.mark.parametrize("change", [{"prompt": "Say ok."}, {"cases": [{"expected_output": "other"}]}])
def test_a_problem_of_a_later_look_may_have_changed_since_an_earlier_run(
    change: dict[str, Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    last = max(IDS, key=lambda name: hashlib.sha256(f"0\0{name}".encode()).digest())
    run(model=BAD, samples=1, output=None)
    write_lines("p.jsonl", (problem(name, **change if name == last else {}) for name in IDS))
    looks = (Look(7, 1, 0.001), Look(8, 1, 0.04))
    monkeypatch.setattr("halo_forge.experiments.decide.plan_looks", lambda *_: looks)
    decision, events = decided(BAD, SAME)
    assert decision.baseline.total == 8
    assert "note: the samples of results/bad-p.json are used" in events.notes
    assert sum(f"has changed ('{last}')" in note or f"have changed ('{last}')" in note for note in events.notes) == 1


def test_a_stored_baseline_gets_its_given_name_and_only_its_first_tries_count() -> None:
    run(model=BAD, samples=1, tries=2, output="bad.json")
    decision, _ = decided("bad.json", SAME, model_name=["old one", "C++"])
    assert (decision.baseline.name, decision.candidate.name) == ("old one", "C++")
    assert (decision.baseline.max_tries, decision.comparison.remarks) == (1, ())


def test_a_part_of_an_agents_result_needs_an_agent_as_its_candidate() -> None:
    part = result("x", [(1, 1)], {"sampling": {"agent": {"max_steps": 5}}})  # it has no counts of episodes
    assert refusal(planned, part, GOOD) == "x.json was measured with an agent; give --agent"


def test_the_groups_of_a_stored_baseline_count_as_one_observation() -> None:
    """The test of a training records groups that its problem file does not have."""
    write_models([*IDS, *"uvwxyz"])
    write_answers("good.jsonl", **dict.fromkeys(IDS, (RIGHT,)), **dict.fromkeys("uvwxyz", (NO_CODE,)))
    run(model=BAD, samples=1, output="bad.json")
    record_groups(Path("bad.json"), dict.fromkeys(IDS, "g") | {name: name for name in "uvwxyz"})
    assert planned("bad.json", GOOD).precision[0].half_width == half_width(7)
    decision, _ = decided("bad.json", GOOD)
    assert (decision.finding, decision.comparison.pairs[0].distinguishable) == (Conclusion.UNDECIDED, False)


def test_too_few_groups_are_judged_at_the_level_of_the_last_look(monkeypatch: pytest.MonkeyPatch) -> None:
    ids = [f"p{number}" for number in range(48)]  # enough for two looks, so the last has 2.5%
    write_models(ids)
    change_problems(monkeypatch, **{name: {"group": f"g{number % 6}"} for number, name in enumerate(ids)})
    assert "give at least 7 problem groups" in refusal(planned, BAD, GOOD, max_samples=1, kind=Undecidable)


def test_the_earlier_run_of_an_agent_program_is_found_under_its_default_name() -> None:
    run(model=BAD, samples=1, output=None, model_name="bad in opencode")  # the name that such a run gets
    stored = read_json("results/bad-in-opencode-p.run.json")
    del stored["problems"]["asked"]  # it shows that this was no agent
    write_lines("results/bad-in-opencode-p.run.json", [stored])
    (found,) = earlier_runs("bad", spec(agent_program="opencode"), load_problems("p.jsonl"))
    assert found.result == Path("results/bad-in-opencode-p.json")
    assert earlier_runs("bad", spec(agent_program="opencode", model_name="bad"), load_problems("p.jsonl")) == []


def test_a_decision_that_gets_more_problems_keeps_its_token_limit() -> None:
    solutions = dict.fromkeys(IDS, "ok") | {IDS[-1]: "ok\ntrue"}
    write_lines("p.jsonl", (problem(name, prompt="echo ", suffix="\n", solution=solutions[name]) for name in IDS))
    decided(BAD, SAME, fim_template="qwen", max_samples=1, limit=7)
    decision, _ = decided(BAD, SAME, fim_template="qwen", max_samples=1)
    assert (decision.candidate.total, decision.candidate.setting("sampling", "max_tokens")) == (8, 64)


def test_the_early_check_of_the_size_counts_only_problems_that_can_be_judged() -> None:
    whole = load_problems("p.jsonl")
    check_size(whole, options())
    broken = (replace(one, fault="broken") for one in whole.problems[3:])
    with pytest.raises(Undecidable, match="with 3 problems"):
        check_size(replace(whole, problems=(*whole.problems[:3], *broken)), options())


def test_problems_from_a_pipe_are_refused_because_each_look_reads_them_again() -> None:
    reader, writer = os.pipe()
    with open(reader, "rb"):
        with open(writer, "wb") as pipe:
            pipe.write(Path("p.jsonl").read_bytes())
        with pytest.raises(UserError, match="give a regular file"):
            plan_decision([BAD, GOOD], f"/dev/fd/{reader}", options(), Events(), threading.Event())


def test_a_stored_baseline_is_not_blamed_if_no_problem_can_be_judged(monkeypatch: pytest.MonkeyPatch) -> None:
    run(model=BAD, samples=1)
    change_problems(monkeypatch, **{name: {"fault": "broken"} for name in IDS})
    assert refusal(planned, "r.json", GOOD).startswith("no problem of p can be judged")


def test_the_caveats_of_a_part_do_not_show_the_home_directory(monkeypatch: pytest.MonkeyPatch) -> None:
    run(model=BAD)
    monkeypatch.setenv("HOME", os.getcwd())
    part = StoredResult("bad", load_results([os.path.abspath("r.json")]).results[0], Path("x.json"), 0).result(IDS, 1)
    assert part.caveats[0].what.startswith("in the whole of ~/r.json, ")
    assert os.getcwd() not in part.model_dump_json()


def test_a_stored_baseline_needs_no_extension() -> None:
    run(model=BAD, samples=1, output="qwen2.5")
    assert decided("qwen2.5", GOOD)[0].finding is Conclusion.BETTER


def test_a_baseline_from_a_comparison_of_later_tries_counts_with_its_first_try() -> None:
    lines = [{"problem_id": name, "try": n, "text": text} for name in IDS for n, text in ((1, NO_CODE), (2, RIGHT))]
    write_lines("bad.jsonl", lines)
    baseline = AfterTries.of(run(model=BAD, samples=1, tries=2)[0], 2)
    assert decided(baseline, GOOD)[0].baseline.pass_at_k == {1: 0}


def test_a_copy_that_is_stopped_has_its_problems_but_not_the_trackers_of_the_original() -> None:
    def stop_at_the_start(event: Event) -> None:
        if isinstance(event, Progress):
            cancel.set()

    run(model=BAD, samples=1, limit=2, output=None)
    write_lines("results/bad-p.trackers.jsonl", [{"run": "id", "tracker": "mlflow", "record": "hash"}])
    cancel = threading.Event()
    with pytest.raises(Cancelled):
        decide([BAD, GOOD], "p.jsonl", options(output="out"), stop_at_the_start, cancel)
    stored = read_lines("out/bad.problems.jsonl")
    assert (stored[:2], len(stored)) == (read_lines("results/bad-p.problems.jsonl"), len(IDS))
    assert not Path("out/bad.trackers.jsonl").exists()


def test_a_decision_on_a_set_with_a_longer_name_is_not_reused() -> None:
    write_problems("uvwxyz", "other-p.jsonl")
    write_answers("bad.jsonl", **dict.fromkeys([*IDS, *"uvwxyz"], (NO_CODE,)))
    run(model=BAD, prompts="other-p.jsonl", output="results/decide-bad-vs-good-other-p/bad.json")
    run(model=BAD, samples=1, output=None)
    (found,) = earlier_runs("bad", spec(), load_problems("p.jsonl"))
    assert found.result == Path("results/bad-p.json")


def test_a_fresh_decision_that_is_refused_sets_nothing_aside() -> None:
    decided(BAD, GOOD)
    before = files_in()
    assert "verifier 'gcc' cannot judge bash" in refusal(decided, BAD, GOOD, fresh=True, verifier="gcc")
    assert files_in() == before


def test_the_precision_counts_only_the_groups_that_fit_the_context(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(inputs, "capabilities", lambda model: replace(capabilities(model), context=1100))
    (precision,) = plan_decision([BAD, GOOD], "long-context", options(), Events(), threading.Event()).precision
    assert (precision.problems, precision.half_width) == (64, half_width(16))


def test_the_baseline_is_not_sampled_if_the_server_of_the_candidate_is_down() -> None:
    with serving() as server:
        address = server.url
    refusal(decided, BAD, address, kind=HaloForgeError)
    assert not Path("results").exists()


def test_a_decision_can_be_repeated_if_it_copied_verdicts_of_changed_tests_that_no_look_reached(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    last = max(IDS, key=lambda name: hashlib.sha256(f"0\0{name}".encode()).digest())
    run(model=BAD, samples=1, output=None)
    change = {"cases": [{"expected_output": "other"}]}
    write_lines("p.jsonl", (problem(name, **change if name == last else {}) for name in IDS))
    looks = (Look(7, 1, 0.025), Look(8, 1, 0.025))
    monkeypatch.setattr("halo_forge.experiments.decide.plan_looks", lambda *_: looks)
    first, events = decided(BAD, GOOD)
    assert "note: the samples of results/bad-p.json are used" in events.notes
    assert first.baseline.total == decided(BAD, GOOD)[0].baseline.total == 7


def test_the_copy_of_a_write_protected_run_can_get_more_tries() -> None:
    run(model=BAD, samples=1, tries=2, output=None)
    Path("results/bad-p.tries").chmod(0o555)
    decided(BAD, SAME, tries=2, output="out")
    assert Path("out/bad.tries").stat().st_mode == Path("out/same.tries").stat().st_mode


@pytest.mark.parametrize("now", [{"tests": "assert plus(1) == 1"}, {"cases": [{"expected_output": "1"}]}])
def test_an_earlier_run_is_not_reused_if_the_tests_may_have_asked_for_another_name(now: dict[str, Any]) -> None:
    python = {"language": "python", "cases": None}
    write_problems("a", tests="assert add(1) == 1", **python)
    run(model=BAD, samples=1, output=None)
    assert len(earlier_runs("bad", spec(), load_problems("p.jsonl"))) == 1
    write_problems("a", **python | now)
    assert earlier_runs("bad", spec(), load_problems("p.jsonl")) == []


def test_copied_verdicts_of_an_old_judge_are_replaced_before_a_look_needs_them(monkeypatch: pytest.MonkeyPatch) -> None:
    Path("ids.txt").write_text(max(IDS, key=lambda name: hashlib.sha256(f"0\0{name}".encode()).digest()))
    run(model=BAD, samples=1, output=None, only="ids.txt")
    earlier = "results/bad-p.samples.jsonl"
    write_lines(earlier, [line | {"judge_revision": 1} for line in read_lines(earlier)])
    monkeypatch.setattr("halo_forge.experiments.decide.plan_looks", lambda *_: (Look(7, 1, 0.05),))
    decided(BAD, SAME, output="out")
    assert {line["judge_revision"] for line in read_lines("out/bad.samples.jsonl")} == {JUDGE_REVISION}


def test_a_fresh_decision_that_stops_at_its_baseline_copies_no_earlier_run() -> None:
    def stop(messages: object) -> str:
        raise UserError("stopped")

    run(model=SAME, samples=1, output=None)
    settings = {"model_name": ["f", "same"], "max_samples": 1}
    assert refusal(decided, stop, SAME, fresh=True, **settings) == "stopped"
    _, events = decided(lambda messages: NO_CODE, SAME, **settings)
    assert not any("results/" in note for note in events.notes)


@pytest.mark.parametrize("length", [150, 238, 300])
def test_long_names_are_shortened_for_files(length: int) -> None:
    Path("results/decide-a-vs-b-p").mkdir(parents=True)
    plan = planned(BAD, SAME, model_name=["x" * length + "1", "x" * length + "2"])
    assert len({one.output for one in plan.runs}) == 2
    assert all(len(f"{one.title}-a.generated.jsonl.old-1") <= 255 for one in plan.runs)


def test_no_model_is_downloaded_for_too_few_problems(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(inputs, "_hub_file", lambda *_: pytest.fail("downloaded"))
    refusal(decided, "owner/name:Q8_0", "owner/name:Q4_K_M", limit=3, kind=Undecidable)


def test_a_part_without_pytest_has_the_judge_of_the_whole_set() -> None:
    whole = result("a", [(1, 1)])
    whole = changed(whole, run=whole.run | {"verifier": "python", "tools": {"python": "3", "pytest": "8"}})
    part = changed(whole, path="b.json", run=whole.run | {"verifier": "auto", "tools": {"python": "3"}})
    assert obstacles([whole, part]) == []


def test_a_copy_that_is_stopped_does_not_keep_the_verdicts_of_an_old_judge() -> None:
    def stop_at_the_start(event: Event) -> None:
        if isinstance(event, Progress):
            cancel.set()

    run(model=BAD, samples=1, limit=2, output=None)
    earlier, cancel = "results/bad-p.samples.jsonl", threading.Event()
    write_lines(earlier, [line | {"judge_revision": 1} for line in read_lines(earlier)])
    with pytest.raises(Cancelled):
        decide([BAD, SAME], "p.jsonl", options(max_samples=1), stop_at_the_start, cancel)
    assert decided(BAD, SAME, max_samples=1)[0].baseline.judge_revisions == (JUDGE_REVISION,)


def test_the_stopped_run_of_a_bare_url_is_found() -> None:
    run(model=BAD, samples=1, limit=1, output=None)
    Path("results/bad-p.json").unlink()
    write_lines("results/bad-p.pending.jsonl", [{"run": {"model": {"source": "http://host/v1#bad"}}}])
    assert len(earlier_runs("http---host-v1", spec(), load_problems("p.jsonl"))) == 1


def test_a_difference_that_lost_samples_could_undo_is_not_settled(monkeypatch: pytest.MonkeyPatch) -> None:
    def gateway(number: int, body: Body) -> Act:
        return stream(delta(content="so")) if "Say ok, a." in prompt_of(body) else Writer()(number, body)

    monkeypatch.setattr(RetryPolicy, "delay_s", lambda *_: 0)
    write_problems("abcdefghijkl")
    write_answers("half.jsonl", **{name: [RIGHT if name < "g" else NO_CODE] for name in "abcdefghijkl"})
    settings = DecideSettings(max_samples=1, hardware_metrics=False)
    with serving(gateway) as server:
        decision = decide(
            ["scripted:half.jsonl", f"{server.url}#tiny"], "p.jsonl", settings, Events(), threading.Event()
        )
    assert decision.finding is Conclusion.UNDECIDED
    assert "depends on the samples of tiny that have no verdict" in to_markdown(decision)
