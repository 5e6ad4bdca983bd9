"""An answer is visible while a server writes it, and the same command continues it after a stop."""

from __future__ import annotations

import json
import threading
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from halo_forge.errors import Cancelled
from halo_forge.results.reading.inspecting import overview_of_unfinished
from halo_forge.results.schema import Result
from halo_forge.runs.execute import execute
from halo_forge.store import RunFiles
from halo_forge.store.spending import read_spent
from halo_forge.types import Prices
from halo_forge.types.events import Event, Progress
from halo_forge.types.running import AnswerProgress
from support.runs.running import RIGHT, WRONG, files_in, read_lines, refusal, run, spec, write_lines, write_problems
from support.servers.serving import Act, Body, End, delta, serving, stream
from support.servers.thinking_forms import is_question
from support.servers.writer import PROMPT_TOKENS, Writer, prose, tokens_of

pytestmark = pytest.mark.usefixtures("folder")

THOUGHT = f"{prose(300)}\n{RIGHT}\n{prose(700)}"  # with a draft that passes
WHOLE = len(tokens_of(THOUGHT) + tokens_of(RIGHT))


def pausing(writer: Any, events: int) -> Any:
    """It falls silent after so many events of a long reply."""

    def act(number: int, body: Body) -> Act:
        whole = writer(number, body)
        lines = whole.content.split(b"\n\n")
        if len(lines) <= events:
            return whole
        return replace(whole, content=b"\n\n".join([*lines[:events], b""]), end=End.PAUSE)

    return act


def stopped(rule: Any, tokens: int, **settings: Any) -> AnswerProgress:
    """Stop a run when its answer has so many tokens. Returns the answer, as the progress has shown it."""
    cancel, seen = threading.Event(), []

    def listener(event: Event) -> None:
        if isinstance(event, Progress) and event.running and event.running[0].tokens >= tokens:
            seen.append(event)
            cancel.set()

    with serving(rule) as server, pytest.raises(Cancelled):
        execute(spec(model=server.url, **{"samples": 1, "limit": 1} | settings), listener, cancel)
    assert seen[0].tokens_per_second
    assert seen[0].seconds_left is None
    return seen[0].running[0]


def finished(rule: Any, **settings: Any) -> tuple[Result, dict[str, Any]]:
    with serving(rule) as server:
        result, _ = run(model=server.url, **{"samples": 1, "limit": 1} | settings)
    assert "r.running.jsonl" not in files_in()
    return result, read_lines("r.samples.jsonl")[0]


def test_two_stops_cost_no_token_twice() -> None:
    assert stopped(pausing(Writer(THOUGHT), 600), 600).is_thinking
    assert stopped(pausing(Writer(THOUGHT), 300), 900).tokens == 900

    result, line = finished(writer := Writer(THOUGHT))
    assert (result.passed, line["reasoning"], line["text"], line["anomalies"]) == (1, THOUGHT, RIGHT, ["continued"])
    assert (line["prompt_tokens"], line["n_tokens"]) == (PROMPT_TOKENS, WHOLE)
    assert writer.tokens < WHOLE - 900 + 50  # with the test of the server


def test_a_stop_after_the_thinking_keeps_both_parts() -> None:
    said = f"Well, {prose(400)}\n{RIGHT}"
    assert not stopped(pausing(Writer(prose(400), said), 600), 600).is_thinking
    _, line = finished(Writer(prose(400), said))
    assert (line["reasoning"], line["text"], line["anomalies"]) == (prose(400), said, ["continued"])


def test_new_answers_wait_until_the_server_is_tested_for_a_stopped_one() -> None:
    stopped(pausing(Writer(THOUGHT), 600), 600, samples=3, concurrency=1)
    with serving(Writer(THOUGHT)) as server:
        run(model=server.url, samples=3, limit=1, concurrency=3)
    is_short = [(asked.body.get("max_tokens") or WHOLE) <= 32 for asked in server.asked if "messages" in asked.body]
    assert (is_short[0], is_short[-3:]) == (True, [False] * 3)


def test_a_short_beginning_is_generated_again() -> None:
    stopped(pausing(Writer(THOUGHT), 100), 100)
    assert "r.running.jsonl" not in files_in()
    _, line = finished(Writer(THOUGHT))
    assert not line.get("anomalies")


@pytest.mark.parametrize(("greedy", "anomalies"), [(None, ["redrawn"]), (True, None)])
def test_an_answer_that_the_server_cannot_continue_is_drawn_again(greedy: bool | None, anomalies: Any) -> None:
    stopped(pausing(Writer(THOUGHT), 600), 600, greedy=greedy)
    result, line = finished(Writer("Let me guess it.", WRONG, continues=False), greedy=greedy)
    assert (result.passed, line["text"], line.get("anomalies")) == (0, WRONG, anomalies)


def test_a_second_stop_does_not_hide_that_an_answer_was_drawn_again() -> None:
    stopped(pausing(Writer(THOUGHT), 600), 600)
    stopped(pausing(Writer(THOUGHT, continues=False), 100), 100)
    assert finished(Writer(THOUGHT, continues=False))[1]["anomalies"] == ["redrawn"]


def test_an_answer_is_drawn_again_if_the_template_drops_its_thinking() -> None:
    def dropping(number: int, body: Body) -> Act:
        if len(body["messages"][-1].get("reasoning_content", "")) < 1000:
            return Writer(THOUGHT, WRONG)(number, body)
        usage = {"prompt_tokens": PROMPT_TOKENS, "completion_tokens": 1}
        return stream(delta(content=RIGHT), delta("stop") | {"usage": usage})

    stopped(pausing(Writer(THOUGHT), 600), 600)
    result, line = finished(dropping)
    assert (result.passed, line["anomalies"]) == (0, ["redrawn"])


@pytest.mark.parametrize("start", ["<think>\n", ""], ids=["tagged", "opened by the template"])
def test_thinking_in_the_text_is_continued_as_text(start: str) -> None:
    said = f"{start}{THOUGHT}\n</think>\n{WRONG}"

    def unparsed(number: int, body: Body) -> Act:
        assert "reasoning_content" not in body["messages"][-1]
        if is_question(body):
            return stream(delta(content=f"{start}Hm.\n</think>\nOK"), delta("stop"))
        return Writer(said=said)(number, body)

    stopped(pausing(unparsed, 600), 600)
    result, line = finished(unparsed)
    assert (result.passed, line["text"], line["anomalies"]) == (0, said, ["continued"])


def test_an_unfinished_answer_is_shown_but_not_judged_and_is_work() -> None:
    stopped(pausing(Writer(THOUGHT), 600), 600)
    result, overview = overview_of_unfinished(RunFiles.of(Path("r.json")))
    assert (result.samples.total, [answer.n_tokens for answer in overview.writing.answers]) == (0, [600])
    assert "other settings" in refusal(finished, Writer(THOUGHT), temperature=0.1)

    _, line = finished(Writer(THOUGHT), fresh=True)
    assert not line.get("anomalies")
    assert "r.running.jsonl.old-1" in files_in()


def test_the_answer_to_an_edited_problem_is_not_continued() -> None:
    stopped(pausing(Writer(THOUGHT), 600), 600)
    write_problems("a", prompt="Say something else.")
    _, line = finished(Writer("Let me guess it."))
    assert (line["reasoning"], line.get("anomalies")) == ("Let me guess it.", None)


def test_a_later_try_is_continued() -> None:
    def second(rule: Any) -> Any:
        return lambda number, body: (rule if len(body["messages"]) > 2 else Writer(said=WRONG))(number, body)

    stopped(second(pausing(Writer(THOUGHT), 600)), 600, tries=2)
    finished(second(Writer(THOUGHT)), tries=2)
    (line,) = (json.loads(path.read_text()) for path in Path("r.tries").glob("*.samples.jsonl"))
    assert (line["outcome"], line["anomalies"]) == ("accepted", ["continued"])
    assert not [name for name in files_in() if "running" in name]


def test_the_spending_counts_a_continued_token_once() -> None:
    prices = {"price_in": 0, "price_out": 1000, "max_cost": 100}  # a token costs a tenth of a cent
    stopped(pausing(Writer(THOUGHT), 600), 600, **prices)
    finished(writer := Writer(THOUGHT), **prices)
    spent = read_spent(RunFiles.of(Path("r.json")), Prices(0, 1000))
    assert spent.total == pytest.approx((600 + writer.tokens) / 1000)


def test_a_kill_whose_estimate_exceeds_the_limit_is_corrected_by_the_stored_tokens() -> None:
    prices = {"price_in": 0, "price_out": 1000, "max_cost": 5}  # the token limit would cost $37
    stopped(pausing(Writer(THOUGHT), 600), 600, **prices)
    write_lines("r.spending.jsonl", read_lines("r.spending.jsonl")[:1])  # the line from the request's start
    result, _ = finished(writer := Writer(THOUGHT), **prices)
    assert result.passed == 1
    assert result.spending.known + result.spending.estimated == pytest.approx((600 + writer.tokens) / 1000)


def test_a_servers_template_with_the_date_is_not_reproducible() -> None:
    pages = {"/props": {"chat_template": "{{ strftime_now('%d %B') }} {{ messages[0].content }}"}}
    with serving(Writer(), owned_by="llamacpp", pages=pages) as server:
        result, events = run(model=server.url, samples=1)
    assert result.run_record.model.template_date == "today"
    assert any("not reproducible on another day" in note for note in events.notes)
