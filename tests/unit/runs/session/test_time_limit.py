"""A run that ends early counts the finished beginning of its order, and a suite shares its time."""

from __future__ import annotations

import re
import threading
from collections.abc import Callable, Collection
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

import halo_forge as hf
from halo_forge.comparison import side_by_side
from halo_forge.comparison.gate import GateOutcome, Rule
from halo_forge.errors import Cancelled, HaloForgeError, TimeIsUp
from halo_forge.experiments import rounds
from halo_forge.experiments.decide import decide
from halo_forge.experiments.decide_settings import DecideSettings
from halo_forge.experiments.suite import run_suite
from halo_forge.experiments.suite_file import read_suite, suite_of
from halo_forge.report.content.plan_text import full_text
from halo_forge.report.html import evidences_of, to_html
from halo_forge.results.reading.companion_files import has_its_verdicts
from halo_forge.results.reading.find import load_results
from halo_forge.results.reading.inspecting import overview_of
from halo_forge.results.schema import Result
from halo_forge.runs.execute import execute
from halo_forge.runs.session.time_limit import Deadline
from halo_forge.runs.updating import update_spec
from halo_forge.store.order import SampleOrder
from halo_forge.types.events import Event, Progress, ignore
from support.runs.running import RIGHT, WRONG, Events, FakeEngine, plan, read_lines, refusal, run, spec, write_problems
from support.servers.serving import Act, Body, End, Server, answer, error, prompt_of, serving

pytestmark = pytest.mark.usefixtures("folder")

ORDER = SampleOrder.of(map(str, range(20)), 1, shares_prompts=False).problems


@pytest.fixture(autouse=True)
def _problems(folder: None) -> None:
    write_problems(sorted(ORDER, key=int))


def name_in(body: Body) -> str:
    return "".join(re.findall(r"Say ok, (\d+)", prompt_of(body)))


def model(stalls: Collection[str] = (), fails: Collection[str] = ()) -> Callable[[int, Body], Act]:
    def act(number: int, body: Body) -> Act:
        reply = answer(body, message={"content": WRONG if name_in(body) in fails else RIGHT})
        return Act(reply, end=End.STALL if name_in(body) in stalls else End.WELL)

    return act


def until_judged(
    server: Server, judged: int, monkeypatch: pytest.MonkeyPatch, try_number: int = 1, **settings: Any
) -> Result:
    """A run whose time ends when it has so many verdicts."""
    is_over = threading.Event()

    def listener(event: Event) -> None:
        if isinstance(event, Progress) and event.judged >= judged and event.try_number == try_number:
            is_over.set()

    with monkeypatch.context() as patch:
        patch.setattr(Deadline, "has_passed", lambda self, by_s=0: is_over.is_set() and not by_s)
        usual = {"model": server.url, "samples": 1, "concurrency": 4, "max_time": "1h"}
        return execute(spec(**usual | settings), listener, threading.Event())


def kinds(result: Result) -> list[str]:
    return [caveat.kind for caveat in result.caveats]


@pytest.mark.parametrize(("max_time", "counts"), [(None, [1, 3]), ("1h", [1, 1, 1, 1])])
def test_every_problem_gets_a_sample_before_any_gets_a_second(
    max_time: str | None, counts: list[int], monkeypatch: pytest.MonkeyPatch
) -> None:
    engine = FakeEngine().install(monkeypatch)
    result, _ = run(samples=4, max_time=max_time)
    assert [(one.prompt.id, one.count) for one in engine.requests] == [(name, n) for n in counts for name in ORDER]
    assert (result.beginning, result.ended_at_time_limit) == (None, None)


def test_answers_after_a_slow_one_are_kept_for_later(monkeypatch: pytest.MonkeyPatch) -> None:
    with serving(model(stalls=[ORDER[8]], fails=ORDER[:2])) as server:
        result = until_judged(server, 19, monkeypatch, html="r.html")
    assert (set(result.problems or ()), result.pass_at_k) == (set(ORDER[:8]), {1: 6 / 8, 5: None, 10: None})
    assert result.rates["pass@1"].low is not None
    assert (result.is_done, kinds(result), len(result.records())) == (True, ["time_limit"], 8)
    assert "8 of 20 problems" in result.warnings[0]
    assert "11 later answers" in Path("r.html").read_text()
    assert has_its_verdicts(result)

    with update_spec(result, {"rejudge": True, "workers": 1}) as update:
        assert execute(update, ignore, threading.Event()).caveats == result.caveats

    with serving(model()) as server:
        whole, _ = run(model=server.url, samples=1, max_time="1h")
    assert (whole.total, kinds(whole), [name_in(one.body) for one in server.asked]) == (20, [], [ORDER[8]])


def test_too_few_answers_give_no_score(monkeypatch: pytest.MonkeyPatch) -> None:
    with serving(model(stalls=[ORDER[4]])) as server:
        result = until_judged(server, 19, monkeypatch, html="r.html")
    assert (result.pass_at_k[1], result.is_done, kinds(result)) == (None, False, ["too_few_answers"])
    assert "NO SCORE" in str(hf.load_result("r.json"))
    assert "NO SCORE" in Path("r.html").read_text()

    with serving(model()) as server:
        run(model=server.url, samples=1, output="whole.json")
    assert [one.total for one in load_results(["r.json", "whole.json"]).results] == [20]


def test_a_try_that_the_limit_interrupts_is_left_out(monkeypatch: pytest.MonkeyPatch) -> None:
    def slow_when_wrong(number: int, body: Body) -> Act:
        is_first = len(body["messages"]) == 1
        return model(stalls=() if is_first else ORDER[:10], fails=ORDER if is_first else ())(
            number, body | {"messages": body["messages"][:1]}
        )

    with serving(slow_when_wrong) as server:
        result = until_judged(server, 10, monkeypatch, try_number=2, tries=2, concurrency=20)
    assert (result.pass_at_k[1], result.pass_after_tries, result.is_done) == (0, {}, True)
    assert ("time_limit" in kinds(result), has_its_verdicts(result)) == (True, True)

    with update_spec(result, {"rejudge": True, "workers": 1}) as update:
        updated = execute(update, ignore, threading.Event())
    assert (updated.ended_at_time_limit, kinds(updated)) == (True, kinds(result))


def test_a_comparison_uses_the_problems_that_all_have(monkeypatch: pytest.MonkeyPatch) -> None:
    with serving(model(fails=ORDER)) as server:
        bad, _ = run(model=server.url, samples=1, output="bad.json")
    with serving(model(stalls=[ORDER[12]])) as server:
        timed = until_judged(server, 19, monkeypatch)
    comparison = side_by_side([bad, timed], rule=Rule.of("better", None))
    assert ([row.total for row in comparison.rows], comparison.pairs[0].distinguishable) == ([12, 12], True)
    assert comparison.gate


def test_all_numbers_of_a_page_rest_on_the_common_problems(monkeypatch: pytest.MonkeyPatch) -> None:
    with serving(model(stalls=[ORDER[11]], fails=ORDER[6:])) as server:
        ahead = until_judged(server, 19, monkeypatch, output="ahead.json")
    with serving(model(stalls=[ORDER[10]])) as server:
        behind = until_judged(server, 19, monkeypatch)

    comparison = side_by_side([ahead, behind])
    page = to_html(comparison, evidences_of(comparison)).decode()
    assert (ahead.total, re.findall(r"rests on (\d+) of 20", page)) == (11, ["10"])
    assert ("60.0%" in page, "54.5%" in page) == (True, False)


def test_a_stopped_run_is_shown_by_the_same_rule_and_passes_no_gate(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("halo_forge.runs.session.pipeline._BEFORE_STOP_S", 0)  # or the stop would withdraw the failures
    cancel = threading.Event()

    def listener(event: Event) -> None:
        if isinstance(event, Progress) and event.judged == 19:
            cancel.set()

    with serving(model(fails=ORDER)) as server:
        run(model=server.url, samples=1, output="bad.json")
    with serving(model([ORDER[12]], fails=[ORDER[0], ORDER[15]])) as server, pytest.raises(Cancelled):
        execute(spec(model=server.url, samples=1, concurrency=4), listener, cancel)

    results = load_results(["bad.json", "r.json"], unfinished=True).results
    comparison = side_by_side(results, rule=Rule.of("better", None))
    assert [(row.total, row.pass_at_k[1].low is not None) for row in comparison.rows] == [(12, True), (12, True)]
    assert comparison.gate is not None
    assert comparison.gate.outcome is GateOutcome.UNDECIDED
    assert "tokens, costs and times are those of each whole result" in comparison.remarks

    listed = [name for names in overview_of(results[1]).failed.values() for name in names]
    assert listed == [ORDER[0]]  # the other failure comes after the slow answer


def test_answers_after_a_slow_one_are_exported(monkeypatch: pytest.MonkeyPatch) -> None:
    with serving(model(stalls=[ORDER[12]])) as server:
        assert until_judged(server, 19, monkeypatch).total == 12
    hf.export("r.json", output="sft.jsonl")
    assert len(read_lines("sft.jsonl")) == 19


@pytest.mark.nightly
def test_a_model_that_fails_does_not_narrow_the_ranking_of_the_others() -> None:
    def act(number: int, body: Body) -> Act:
        has_no_credit = body["model"] == "c" and name_in(body) not in ORDER[:6]
        return error(402, "Insufficient credits") if has_no_credit else model()(number, body)

    with serving(act, models=("a", "b", "c")) as server:
        suite = suite_of([f"{server.url}#{name}" for name in "abc"], ["p.jsonl"], {"samples": 1, "concurrency": 1})
        measured = run_suite(suite, ignore, threading.Event())
    assert ([result.total for result in measured.results.values()], len(measured.failures)) == ([20, 20], 1)
    assert sorted(hf.compare(suite.folder).models) == ["a", "b"]


def test_a_run_that_its_service_ends_is_not_done() -> None:
    def paid(number: int, body: Body) -> Act:
        return model()(number, body) if number < 27 else error(402, "Insufficient credits")

    with serving(paid) as server:
        result, _ = run(model=server.url, samples=3, concurrency=1)
    assert (result.total, result.samples.total, result.is_done, kinds(result)[0]) == (20, 27, False, "incomplete")
    assert result.rates["pass@1"].low is not None
    assert has_its_verdicts(result)


@pytest.mark.parametrize(("given", "seconds"), [("90s", 90), ("1.5H", 5400), ("1h 30m", 5400), (timedelta(1), 86400)])
def test_a_time_has_a_unit(given: object, seconds: float) -> None:
    assert spec(max_time=given).max_seconds == seconds


@pytest.mark.parametrize("given", ["8", "-1h", "0s", "soon", "1e9h", True, float("nan"), [1]])
def test_other_times_are_refused(given: object) -> None:
    assert refusal(spec, max_time=given).startswith("--max-time")


def test_only_the_suite_has_a_time() -> None:
    suite = {"models": [{"model": "a.gguf", "max_time": "1h"}], "benchmarks": ["demo"]}
    assert "max_time is a setting of the suite" in refusal(read_suite, suite)


@pytest.mark.nightly
def test_a_suite_ranks_at_its_limit_and_the_next_command_repeats_no_answer() -> None:
    stalls = [ORDER[7]]
    with serving(model(fails=ORDER)) as bad, serving(model(stalls)) as good:
        models = {"bad": bad.url, "good": good.url}
        suite = {"models": models, "benchmarks": ["p.jsonl"], "samples": 1, "concurrency": 1, "html": "best.html"}

        class AtStall(Deadline):
            @property
            def seconds_left(self) -> float:
                asked = [name_in(one.body) for one in good.asked]
                return 0 if ORDER[7] in asked else 8 if ORDER[5] in asked and len(bad.asked) > 6 else 1000

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr("halo_forge.experiments.suite.Deadline", AtStall)
            patch.setattr(rounds._Runner, "pace", property(lambda runner: len(runner.key[0])))  # "good" comes last
            first = run_suite(read_suite(suite | {"max_time": "1h"}), ignore, threading.Event())
        assert not first.failures
        assert {row.total for row in first.table.benchmarks["p"].rows} <= {6, 7}

        stalls.clear()
        second = run_suite(read_suite(suite | {"max_time": "1h"}), ignore, threading.Event())
    assert [row.total for row in second.table.benchmarks["p"].rows] == [20, 20]
    assert (len(bad.asked), len(good.asked)) in ((20, 20), (20, 21))


@pytest.mark.nightly
def test_a_suite_without_time_for_a_score_advises_more_time() -> None:
    with serving(model(stalls=ORDER)) as server:
        suite = suite_of([server.url], ["p.jsonl"], {"samples": 1, "max_time": "1s"})
        message = refusal(run_suite, suite, ignore, threading.Event(), kind=HaloForgeError)
    assert "the same command adds as much time again" in message


@pytest.mark.nightly
def test_a_decision_without_time_for_a_look_says_so() -> None:
    with serving(model(stalls=ORDER)) as one, serving(model()) as other, pytest.raises(TimeIsUp):
        decide([one.url, other.url], "p.jsonl", DecideSettings(max_time="1s"), ignore, threading.Event())


@pytest.mark.nightly
def test_a_suite_reuses_a_run_and_its_folder_is_ranked_without_the_original() -> None:
    with serving(model(), models=("a", "b")) as server:
        hf.run(f"{server.url}#a", "p.jsonl", samples=1)
        suite = suite_of([f"{server.url}#a", f"{server.url}#b"], ["p.jsonl"], {"samples": 1})
        run_suite(suite, events := Events(), threading.Event())
    assert len(server.asked) == 40
    assert any("are used" in note for note in events.notes)
    assert any("same weights was not checked" in note and "add --fresh" in note for note in events.notes)
    assert sorted(hf.compare("results").models) == ["a", "b"]


@pytest.mark.nightly
@pytest.mark.parametrize("other", [{"max_tokens": 50}, {"prompt_revision": 1}])
def test_a_suite_reuses_no_run_with_other_settings(other: dict[str, Any]) -> None:
    with serving(model()) as server:
        run(model=f"{server.url}#tiny", samples=1, output=None, **other)
        run_suite(suite_of([f"{server.url}#tiny"], ["p.jsonl"], {"samples": 1}), ignore, threading.Event())
    assert len(server.asked) == 40


@pytest.mark.nightly
def test_a_suite_reuses_no_run_of_another_server() -> None:
    with serving(model()) as good, serving(model(fails=ORDER)) as bad:
        run(model=f"{good.url}#tiny", samples=1, output=None)
        measured = run_suite(suite_of([f"{bad.url}#tiny"], ["p.jsonl"], {"samples": 1}), ignore, threading.Event())
    assert [result.passed for result in measured.results.values()] == [0]


def test_the_plan_of_a_local_model_has_the_time_of_an_earlier_run(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("halo_forge.runs.from_model.model_plan.is_free", lambda source: True)
    with serving(model()) as server:
        assert "time        not known" in full_text(plan(model=server.url, output=None))
        run(model=server.url, limit=3, output=None)
        assert plan(model=server.url, output=None).runs[0].likely_seconds
