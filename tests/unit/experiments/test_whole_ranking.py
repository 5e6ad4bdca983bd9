"""A suite's ranking has every model that was asked for, however the suite has ended, and in every format."""

from __future__ import annotations

import json
import re
import shutil
import threading
from collections.abc import Callable, Collection
from pathlib import Path
from typing import Any
from urllib.request import urlopen

import pytest
from rich.console import Console

import halo_forge as hf
from halo_forge.comparison import Comparison, Leaderboard, tabulate
from halo_forge.errors import Cancelled
from halo_forge.experiments.suite import SuiteResult, run_suite
from halo_forge.experiments.suite_file import read_suite
from halo_forge.report.files.comparison_formats import to_csv, to_json
from halo_forge.report.files.table_formats import to_latex, to_markdown
from halo_forge.report.html import evidences_of, to_html
from halo_forge.report.terminal.comparison import render, render_leaderboard
from halo_forge.results.reading.find import load_results
from halo_forge.store.order import SampleOrder
from halo_forge.store.suite import STATE_FILE, Status, read_suite_in
from halo_forge.types.events import Event, Listener, Note, Progress, ignore
from support.results.viewing import viewing
from support.runs.running import NO_CODE, RIGHT, WRONG, refusal, run, write_problems
from support.servers.serving import Act, Body, End, Server, answer, error, prompt_of, serving

pytestmark = pytest.mark.extended

ORDER = SampleOrder.of(map(str, range(12)), 1, shares_prompts=False).problems
NAMES = ("good", "bad", "mute", "broken")


@pytest.fixture(autouse=True)
def _problems(calls: list[Any]) -> None:
    write_problems(sorted(ORDER, key=int))


def models(stalls: Collection[str] = ()) -> Callable[[int, Body], Act]:
    """`bad` stalls at these problems."""

    def act(number: int, body: Body) -> Act:
        if body["model"] == "broken":
            return error(402, "Insufficient credits")
        if "Say ok" not in prompt_of(body):  # a test of the server, which is free here
            return Act(answer(body) | {"usage": {"prompt_tokens": 1, "completion_tokens": 0}})
        text = {"good": RIGHT, "bad": WRONG, "mute": NO_CODE}[body["model"]]
        is_stalled = body["model"] == "bad" and "".join(re.findall(r"ok, (\d+)", prompt_of(body))) in stalls
        return Act(answer(body, message={"content": text}), end=End.STALL if is_stalled else End.WELL)

    return act


def measure(server: Server, *names: str, listener: Listener = ignore, **settings: Any) -> SuiteResult:
    cancel = settings.pop("cancel", threading.Event())
    shared = {"samples": 1, "workers": 1, "concurrency": 1, "hardware_metrics": False, "benchmarks": ["p.jsonl"]}
    suite = {"models": {name: f"{server.url}#{name}" for name in names}, "output": "results/s", **shared, **settings}
    return run_suite(read_suite(suite), listener, cancel)


def report(folder: str = "results/s") -> Comparison | Leaderboard:
    return tabulate(load_results([folder], unfinished=True).results, sources=[folder])


def terminal(table: Comparison | Leaderboard) -> str:
    console = Console(width=400)
    with console.capture() as captured:
        console.print(render(table, console) if isinstance(table, Comparison) else render_leaderboard(table, console))
    return captured.get()


def page(table: Comparison | Leaderboard) -> str:
    return to_html(table, evidences_of(table)).decode()


def served(url: str) -> str:
    with urlopen(url) as response:
        assert response.url == url
        return str(response.read().decode())


@pytest.mark.parametrize("scored", [("good",), ("good", "bad", "mute")])
def test_a_model_without_a_score_has_a_row_with_its_reason(scored: tuple[str, ...]) -> None:
    with serving(models(), models=NAMES) as server:
        measured = measure(server, "broken", *scored)

    for table in (measured.table, hf.compare("results/s"), report(), report("results")):
        (absent,) = table.absent
        assert (sorted(table.models), absent.model, "Insufficient credits" in absent.reason) == (
            sorted(scored),
            "broken",
            True,
        )
        assert table.headline.endswith(" broken has no score.")
        assert not table.headline.startswith("good is the best")
        for text in (terminal(table), page(table)):
            assert f"{len(scored) + 1} models · p · 12 problems" in text
        for text in (terminal(table), page(table), to_markdown(table), to_latex(table), to_csv(table), str(table)):
            assert re.search(r"broken.*Insufficient credits", text)
        assert to_json(table)["absent"][0]["model"] == "broken"


def test_a_folder_without_a_stored_state_has_the_row_too() -> None:
    with serving(models(), models=NAMES) as server:
        measure(server, "good", "bad", "broken")
    Path("results/s", STATE_FILE).unlink()
    for table in (hf.compare("results/s"), report()):
        assert (len(table.ranking), [one.model for one in table.absent]) == (2, ["broken"])
        assert "Insufficient credits" in table.absent[0].reason  # which the run itself has stored


def test_a_stop_in_the_middle_of_a_round_leaves_one_set_of_problems(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("halo_forge.runs.session.pipeline._BEFORE_STOP_S", 0)  # or the stop would withdraw the failures
    monkeypatch.setattr("halo_forge.experiments.rounds._Runner.pace", property(lambda one: 1e-6 / len(one.key[0])))
    cancel, turns, stalls, while_running = threading.Event(), [], [ORDER[9]], []

    def listener(event: Event) -> None:
        if isinstance(event, Note) and event.text.startswith("["):
            turns.append(event.text)
        if isinstance(event, Progress) and "bad" in turns[-1] and event.judged == 9 and not cancel.is_set():
            while_running.append(report())
            cancel.set()

    with serving(models(stalls), models=NAMES) as server:
        with pytest.raises(Cancelled):
            measure(server, "good", "bad", listener=listener, cancel=cancel, max_time="1h")
        stopped, suite = report(), read_suite_in(Path("results/s"))
        text = page(stopped)
        stalls.clear()
        resumed = measure(server, "good", "bad", max_time="1h").table

    assert [(one.headline[:7], one.parts[0].rows[0].total) for one in (*while_running, stopped)] == [
        ("So far:", 6),
        ("So far:", 9),
    ]
    assert "--max-time is over" not in terminal(while_running[0]) + text
    assert "the suite was stopped" in text
    assert suite is not None
    assert [cell.status for cell in suite.state.cells] == [Status.DONE, Status.STOPPED]

    (index,) = re.findall(r'id="index">(.*?)</script>', text)
    assert {problem["id"] for problem in json.loads(index)["problems"]} == set(ORDER[:9])
    assert re.findall(r"<td>(\d+)<small>100.0%", text) == ["9", "9"]  # the outcomes
    assert (resumed.is_interim, [row.total for row in resumed.parts[0].rows]) == (False, [12, 12])


def test_models_share_the_money() -> None:
    prices = {"price_in": 0, "price_out": 1e6 / 7, "max_tokens": 7, "max_cost": 15.5}  # a dollar for each answer
    with serving(models(), models=NAMES) as server:
        measured = measure(server, "good", "bad", **prices)

    assert [row.total for row in measured.table.parts[0].rows] == [7, 7]
    assert len(measured.failures) == 2


def test_a_model_that_has_spent_its_first_share_goes_on_later() -> None:
    with serving(models(), models=NAMES) as server:
        cheap = {"model": f"{server.url}#bad", "price_out": 1}
        both = {"good": {"model": f"{server.url}#good", "price_out": 1e6 / 7}, "bad": cheap}
        measured = measure(server, models=both, price_in=0, max_tokens=7, max_cost=9.5, limit=8)
    assert (measured.failures, [result.total for result in measured.results.values()]) == ({}, [8, 8])


def test_a_second_run_of_a_model_leaves_it_in_the_ranking() -> None:
    write_problems("abcde", "q.jsonl")
    with serving(models(), models=NAMES) as server:
        measure(server, *NAMES[:3], benchmarks=["p.jsonl", "q.jsonl"])
        run(model=f"{server.url}#good", model_name="good", samples=2, output="results/again.json")
    table = hf.compare("results")
    assert (sorted(table.models), next(iter(table.ranking))) == (["bad", "good", "mute"], "good")

    for file in (STATE_FILE, ".complete"):  # in any other folder, the further run is named after its file
        Path("results/s", file).unlink()
    table = hf.compare("results")
    assert (sorted(table.models), len(table.ranking)) == (["again", "bad", "good", "mute"], 3)


def test_if_all_score_zero_the_compile_rates_and_an_easier_set_are_shown() -> None:
    with serving(models(), models=NAMES) as server:
        table = measure(server, "bad", "mute").table
    for text in (terminal(table), page(table), page(report())):
        assert ("compile rate" in text, "such as humaneval" in text, "fastest" in text) == (True, True, False)


def test_the_folders_address_outlasts_a_deleted_run() -> None:
    with serving(models(), models=NAMES) as server:
        measure(server, *NAMES[:3])
    with viewing(Path("results/s")) as viewer:
        chosen = viewer.url + "page?run=p/good.json&run=p/bad.json&run=p/mute.json"
        assert ("good is the best" in served(viewer.url), "3 models" in served(chosen)) == (True, True)
        for file in Path("results/s/p").glob("mute.*"):
            file.unlink()

        assert re.search("mute</th><td>its result has been deleted", served(viewer.url))
        assert "good is better than bad" in served(viewer.url) + served(chosen)
        assert json.loads(served(f"{viewer.url}problem?id=1"))["stored"]["prompt"] == "Say ok, 1."
        shutil.rmtree("results/s/p")
        assert "No model has a score." in served(viewer.url)


def test_a_refused_suite_leaves_the_stored_state_as_it_was() -> None:
    with serving(models(), models=NAMES) as server:
        measure(server, "good")
        before = Path("results/s", STATE_FILE).read_bytes()
        assert "other settings" in refusal(measure, server, "good", "bad", seed=1)
    assert Path("results/s", STATE_FILE).read_bytes() == before
