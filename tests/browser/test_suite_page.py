"""One page of the viewer stays open through a whole suite, and agrees with the terminal. Others follow single runs."""

from __future__ import annotations

import re
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

import pytest

from halo_forge.report.view import pauses
from halo_forge.store import RunStore, Times
from halo_forge.store.order import SampleOrder
from halo_forge.store.pending import PendingResult, ProblemFacts
from halo_forge.store.running import Pace, RunningLog
from halo_forge.types import Language, Problem
from halo_forge.types.running import AnswerSoFar, RunningAnswer, RunningAnswers
from support.results.comparing import write_result
from support.results.viewing import viewing
from support.runs.running import RIGHT, WRONG, write_problems
from support.runs.storing import judge, sample
from support.servers.serving import Act, Body, End, answer, delta, error, prompt_of, serving, stream
from support.system.machine import require_sandbox

pytestmark = pytest.mark.nightly

ORDER = SampleOrder.of(map(str, range(12)), 1, shares_prompts=False).problems
HALO_FORGE = [sys.executable, "-m", "halo_forge", "benchmark"]
PATIENCE_MS = 120_000


class Models:
    """`quick` waits until it `may_start`, `slow` stalls at its tenth answer, and `broken` fails in two ways."""

    def __init__(self) -> None:
        self.may_start = threading.Event()
        self.stalls, self.has_credit = True, True

    def __call__(self, number: int, body: Body) -> Act:
        if body["model"] == "broken":
            return error(500, "The GPU is on fire") if self.has_credit else error(402, "Insufficient credits")
        if body["model"] == "quick":
            return Act(answer(body, message={"content": WRONG}), until=self.may_start)
        if self.stalls and f"ok, {ORDER[9]}." in prompt_of(body):
            return stream(delta(content="Let me think"), "", end=End.PAUSE)
        return Act(answer(body, message={"content": RIGHT}), after_s=0.5)


@contextmanager
def suite(url: str, terminal: Path) -> Iterator[subprocess.Popen[bytes]]:
    models = [word for name in ("quick", "broken", "slow") for word in ("-m", f"{url}#{name}")]
    options = ["-p", "p.jsonl", "-n", "1", "--concurrency", "1", "--max-time", "1h", "-o", "out"]
    command = [*HALO_FORGE, "suite", *models, *options]
    with terminal.open("wb") as file, subprocess.Popen(command, stdout=file, stderr=file) as process:
        try:
            yield process
        finally:
            process.kill()


def test_one_page_follows_a_suite_through_a_failure_a_stop_and_a_resume(
    browser: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    require_sandbox()
    monkeypatch.chdir(tmp_path)
    write_problems(ORDER)
    Path("out").mkdir()
    models, terminal, errors = Models(), tmp_path / "terminal", []

    def sees(selector: str, text: str) -> str:
        found = page.locator(selector, has_text=text).first
        found.wait_for(timeout=PATIENCE_MS)
        return str(found.inner_text())

    def has_status(**statuses: str) -> None:
        for name, status in statuses.items():
            sees(f".suite li:has(.is-{status}) .name", name)

    def is_on_terminal(text: str) -> bool:
        return " ".join(text.split()) in " ".join(terminal.read_text().split())

    with (
        serving(models, models=("quick", "broken", "slow")) as server,
        viewing(tmp_path / "out") as viewer,
        browser.new_page() as page,
    ):
        page.on("pageerror", errors.append)
        page.goto(viewer.url)
        sees("h1", "no result or run here yet")

        with suite(server.url, terminal) as process:
            has_status(quick="running", broken="waiting", slow="waiting")
            assert re.search(r"left of 1:00:00 .* up to answer 6", sees(".suite summary", "The suite is running"))
            sees("h1", "No model has a score yet.")

            models.may_start.set()
            has_status(broken="failing", quick="waiting")
            assert is_on_terminal(sees(".suite .message", "The GPU is on fire"))
            sees(".suite .news", "waiting for the server")
            sees("h1", "So far: quick: 0.0% at pass@1 on 6 problems. broken and slow have no score yet.")
            assert "--max-time is over" not in page.inner_text("body")

            models.has_credit = False
            has_status(broken="failed")
            assert is_on_terminal(sees(".absent td", "Insufficient credits"))

            sees("#writing summary", f"slow: {ORDER[9]} #0")
            has_status(quick="done", slow="running")
            sees("#writing pre", "Let me think")
            page.locator("#writing .prompt summary").click()
            sees("#writing .prompt pre", f"Say ok, {ORDER[9]}.")
            sees(".suite .judged", "9 of 12 judged")
            sees("#heading .sub", "3 models · p · 6 problems")

            process.send_signal(signal.SIGINT)
            assert process.wait(PATIENCE_MS / 1000) == 130
        sees(".suite summary", "The suite was stopped")
        has_status(slow="stopped")
        sees("#heading .sub", "3 models · p · 9 problems")
        terminal.write_bytes(subprocess.check_output([*HALO_FORGE, "report", "out"]))
        assert is_on_terminal(sees("h1", "So far: slow is better than quick"))

        models.stalls = False
        with suite(server.url, terminal) as process:
            assert process.wait(PATIENCE_MS / 1000) == 3
        sees(".suite summary", "The suite has ended, and 1 run has failed")
        assert is_on_terminal(sees("#heading .sub", "3 models · p · 12 problems"))
        assert is_on_terminal(sees(".absent td", "Insufficient credits"))
        for verdict in (page.inner_text("h1"), terminal.read_text()):
            assert re.search(r"slow is (better|the best).* broken has no score\.", verdict)
        assert (page.url, errors) == (viewer.url, [])


def test_an_open_ranking_outlasts_a_deleted_run_and_the_list_keeps_its_ticks(browser: Any, tmp_path: Path) -> None:
    for name, passed in {"a": 1, "b": 19, "c": 8, "d": 12}.items():
        write_result(tmp_path / f"{name}.json", [(1, int(number < passed)) for number in range(20)])

    with viewing(tmp_path) as server, browser.new_page() as page:
        page.goto(server.url)
        (tmp_path / "b.json").unlink()
        page.locator("#heading .sub", has_text="3 models").wait_for(timeout=PATIENCE_MS)

        page.get_by_role("link", name="All runs").click()
        page.get_by_role("button", name="pass@1").click()
        for name in "ad":
            page.get_by_label(f"Compare {name}.json").check()
        page.get_by_role("button", name="Compare the ticked runs").click()
        page.wait_for_selector("#summary")
        page.go_back()
        page.locator("#ticked", has_text="2 ticked").wait_for(timeout=PATIENCE_MS)
        boxes = page.locator("#runs input").evaluate_all("all => all.map(box => [box.value[0], box.checked])")
    assert boxes == [["d", True], ["c", False], ["a", True]]


def test_an_open_answer_and_an_open_sample_keep_up_and_a_new_token_is_named(
    browser: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(pauses, "INTERVAL_S", 0.05)
    monkeypatch.setattr(pauses, "PAUSE_FACTOR", 1)
    facts, record = (ProblemFacts.of(Problem("p", "Do it.", Language.PYTHON)),), RunningAnswers()
    for index in range(20):
        RunningAnswer(record, AnswerSoFar("p", index)).add(f"Start of {index}. " + "word " * 5000, "")

    def sees(selector: str, text: str) -> None:
        page.locator(selector, has_text=text).first.wait_for(state="attached", timeout=PATIENCE_MS)

    with RunStore.open(tmp_path / "x.json", {"model": {"name": "m"}}) as store, browser.new_page() as page:
        store.write_pending(PendingResult({"model": {"name": "m"}, "samples": 20}, facts, wanted=20))
        with closing(RunningLog(store.files.running, store.has_answer)) as log, viewing(tmp_path) as server:
            log.add(record.changes(), Pace(Times()))
            page.goto(server.url)
            sees("#writing details[open] pre", "Start of 0.")
            assert page.locator("#writing .answers > details").count() == 20

            judge(store, sample(0, "p"))
            sees("#writing details[open] pre", "Start of 1.")
            page.locator("#writing summary", has_text="#19").click()
            sees("#writing details[open] pre", "Start of 19.")

            page.locator("#problems .open").click()
            sees("#detail option", "sample 1 of 1")
            judge(store, sample(1, "p"))
            sees("#detail option", "sample 1 of 2")

            page.goto(f"{server.url}runs")
            monkeypatch.setattr(server, "_token", "as-after-a-restart")
            sees("#offline", "the token is wrong")
