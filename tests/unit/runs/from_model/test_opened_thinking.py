"""Thinking that a chat template has opened is no answer: in a run, in a stored run, and in a file of samples."""

from __future__ import annotations

import threading
from typing import Any

import pytest

from halo_forge import load_result
from halo_forge.results.schema import Result
from halo_forge.runs.execute import execute
from halo_forge.runs.updating import update_spec
from halo_forge.store.order import position
from halo_forge.types import JSONObject
from halo_forge.types.events import ignore
from support.runs.running import RIGHT, WRONG, passes, read_json, read_lines, refusal, run, write_lines, write_problems
from support.servers.serving import Act, Body, answer, prompt_of, serving
from support.servers.thinking_forms import Form, Thinker, Turn, is_question

pytestmark = pytest.mark.usefixtures("folder")

DRAFT = f"A first idea:\n{RIGHT}\nBut maybe I should"
LONG = Turn(f"{DRAFT} go on.", RIGHT)
LIMIT = len(DRAFT)
FIRST, _, LAST = sorted("abc", key=position)
CLOSED = f"Hm.\n</think>\n{WRONG}"


def thinker(short: str = "", **keys: Any) -> Thinker:
    """It answers the problems in `short` wrongly within `LIMIT`, and thinks longer about the others."""
    starts = tuple(f"Say ok, {name}." for name in short)
    return Thinker(lambda body: Turn("Hm.", WRONG) if prompt_of(body).startswith(starts) else LONG, **keys)


def asked(rule: Any, **settings: Any) -> tuple[Result, int]:
    """The result, and how often the server got the question."""
    with serving(rule) as server:
        result, _ = run(**{"model": server.url, "samples": 1, "concurrency": 1, "max_tokens": LIMIT} | settings)
    return result, sum(is_question(one.body) for one in server.asked)


@pytest.mark.parametrize(("short", "questions"), [(FIRST, 0), (LAST, 1), ("", 1)])
def test_the_server_gets_one_question_if_no_reply_has_shown_the_opening(short: str, questions: int) -> None:
    write_problems("abc")
    result, count = asked(thinker(short))
    assert (result.passed, count) == (0, questions)
    assert [caveat.kind for caveat in result.caveats] == ["only_reasoning"]
    assert result.run_record.model.thinking_opened == read_json("r.run.json")["model"]["thinking_opened"] == "<think>"


def test_a_cut_answer_of_a_model_that_does_not_think_passes() -> None:
    def plain(number: int, body: Body) -> Act:
        text, finish = ("OK", "stop") if is_question(body) else (DRAFT, "length")
        return Act(answer(body, finish, message={"content": text}))

    write_problems("abc")
    result, questions = asked(plain)
    assert (result.passed, questions, result.run_record.model.thinking_opened) == (3, 1, None)


def test_a_finished_answer_that_is_also_sent_as_the_reasoning_passes() -> None:
    def twice(number: int, body: Body) -> Act:
        return Act(answer(body, message={"content": RIGHT, "reasoning_content": RIGHT}))

    write_problems("a")
    assert asked(twice, max_tokens=500)[0].passed == 1
    assert asked(twice, max_tokens=500, rejudge=True)[0].passed == 1


def test_the_question_stays_within_the_spending_limit() -> None:
    write_problems("abc")
    with serving(thinker()) as server:
        run(model=server.url, samples=1, concurrency=1, max_tokens=LIMIT, price_in=0, price_out=10, max_cost=0.05)
    (question,) = (one.body for one in server.asked if is_question(one.body))
    assert LIMIT < question["max_tokens"] <= 0.05 / 10e-6 / 2


@pytest.mark.parametrize(("limit", "allowed"), [(8, 512), (300, 2400)])
def test_the_question_takes_no_longer_than_a_few_answers(limit: int, allowed: int) -> None:
    def endless(number: int, body: Body) -> Act:
        reply = answer(body, "length", message={"content": DRAFT})
        return Act(reply | {"usage": {"prompt_tokens": 5, "completion_tokens": body["max_tokens"]}})

    write_problems("a")
    with serving(endless) as server:
        run(model=server.url, samples=1, max_tokens=limit)
    assert [one.body["max_tokens"] for one in server.asked if is_question(one.body)] == [allowed]


def test_a_reply_that_stops_within_its_thinking_does_not_decide_for_the_cut_ones() -> None:
    def stops_first(number: int, body: Body) -> Act:
        return Act(answer(body, message={"content": "I give up."})) if number == 0 else thinker()(number, body)

    write_problems("abc")
    assert asked(stops_first)[0].passed == 0


def test_the_question_keeps_the_system_prompt_which_may_switch_thinking_off() -> None:
    write_problems("a")
    with serving(thinker()) as server:
        run(model=server.url, samples=1, max_tokens=LIMIT, system_prompt="/think")
    (question,) = (one.body for one in server.asked if is_question(one.body))
    assert question["messages"][0] == {"role": "system", "content": "/think"}


@pytest.mark.parametrize("form", Form)
@pytest.mark.parametrize("limit", [LIMIT, 500])
def test_the_checks_of_the_switch_see_thinking_in_every_form(form: Form, limit: int) -> None:
    write_problems("abcd")
    assert "still thinks" in refusal(asked, thinker(form=form), thinking=False, max_tokens=limit)
    assert asked(thinker(form=form), thinking=True, max_tokens=limit, fresh=True)[0].passed == (limit > LIMIT) * 4


@pytest.mark.parametrize("form", Form)
def test_stop_after_code_never_ends_at_a_draft(form: Form) -> None:
    write_problems("abc")
    assert asked(thinker("a", form=form, streams=True), stop_after_code=True)[0].passed == 0


def continuing(number: int, body: Body) -> Act:
    """An opened template without a parser, which continues the assistant's last message."""
    if body["messages"][-1]["role"] != "assistant":
        return thinker()(number, body)
    whole, written = LONG.message(Form.OPENED, LONG.tokens)["content"], body["messages"][-1]["content"]
    rest = whole.removeprefix(written)[: body["max_tokens"]]
    reply = answer(body, "stop" if whole.endswith(rest) else "length", message={"content": rest})
    return Act(reply | {"usage": {"prompt_tokens": 20 + len(written), "completion_tokens": len(rest)}})


def store_as_earlier_release(**changes: Any) -> None:
    """Cut thinking was stored without its start mark, and its draft passed."""

    def as_before(line: JSONObject) -> JSONObject:
        cut = {"text": DRAFT, "outcome": "accepted", "think_tokens": None, **changes}
        return line | (cut if line["finish_reason"] == "length" else {}) | {"judge_revision": 19}

    write_lines("r.samples.jsonl", [as_before(line) for line in read_lines("r.samples.jsonl")])
    identity = read_json("r.run.json")
    identity["model"].pop("thinking_opened", None)
    write_lines("r.run.json", [identity])


@pytest.mark.parametrize("is_old", [False, True])
def test_cut_thinking_is_continued_as_the_text_that_it_was(is_old: bool) -> None:
    write_problems("a")
    asked(continuing)
    if is_old:
        store_as_earlier_release()
    assert asked(continuing, max_tokens=LIMIT + 3)[0].passed == 0
    assert asked(continuing, max_tokens=500)[0].passed == 1
    assert read_lines("r.samples.jsonl")[0]["text"] == LONG.message(Form.OPENED, LONG.tokens)["content"]


def test_continuing_needs_no_question_if_the_model_writes_the_start_mark() -> None:
    whole = LONG.message(Form.TAGGED, LONG.tokens)["content"]

    def tagged(number: int, body: Body) -> Act:
        last = body["messages"][-1]
        start = len(last["content"]) if last["role"] == "assistant" else 0
        text = whole[start : start + body["max_tokens"]]
        reply = answer(body, "stop" if whole.endswith(text) else "length", message={"content": text})
        return Act(reply | {"usage": {"prompt_tokens": 10 + start, "completion_tokens": len(text)}})

    write_problems("a")
    asked(tagged)
    result, questions = asked(tagged, max_tokens=500)
    assert (result.passed, questions) == (1, 0)


def test_thinking_that_a_server_closes_before_its_prefill_stays_cut() -> None:
    def closing(number: int, body: Body) -> Act:
        if body["messages"][-1] != {"role": "assistant", "content": DRAFT}:
            return continuing(number, body)
        reply = answer(body, message={"content": " stop here."})
        return Act(reply | {"usage": {"prompt_tokens": 25 + len(DRAFT), "completion_tokens": 3}})

    write_problems("a")
    asked(closing)
    assert asked(closing, max_tokens=500)[0].passed == 0
    assert read_lines("r.samples.jsonl")[0]["text"] == f"<think>\n{DRAFT}"


@pytest.mark.parametrize(
    ("short", "form", "changes"),
    [("a", Form.OPENED, {}), ("", Form.OPENED, {}), ("a", Form.REPEATED, {"reasoning": DRAFT})],
    ids=["shown by a sample", "shown by the server", "repeated"],
)
def test_a_stored_draft_fails_when_its_run_is_repeated(short: str, form: Form, changes: JSONObject) -> None:
    write_problems("abc")
    asked(thinker(short, form=form))
    store_as_earlier_release(**changes)
    assert asked(thinker(short, form=form))[0].passed == 0


def test_stored_drafts_are_found_without_the_server() -> None:
    write_problems("abc")
    asked(thinker("a"))
    store_as_earlier_release()
    with update_spec(load_result("r.json"), {"rejudge": True, "workers": 1}) as spec:
        assert execute(spec, ignore, threading.Event()).passed == 0


def answering_at_once(number: int, body: Body) -> Act:
    """It answers the question without thinking, so only the run's samples show the opening."""
    return Act(answer(body, message={"content": "OK"})) if is_question(body) else thinker(LAST)(number, body)


def test_drafts_fail_if_only_the_later_samples_show_the_opening() -> None:
    write_problems("abc")
    result, _ = asked(answering_at_once)
    assert (result.passed, [caveat.kind for caveat in result.caveats]) == (0, ["only_reasoning"])
    assert result.run_record.model.thinking_opened == "<think>"
    assert sorted(line["text"] for line in read_lines("r.samples.jsonl"))[:2] == [f"<think>\n{DRAFT}"] * 2


def test_such_drafts_get_another_try_whose_draft_fails_too() -> None:
    write_problems("abc")
    result, _ = asked(answering_at_once, tries=2)
    assert (result.later_tries[2].samples, result.pass_after_tries[2]) == (3, 0)


def test_a_new_draft_fails_in_a_run_whose_drafts_were_judged_again() -> None:
    write_problems("a")
    write_lines(
        "m.jsonl", [{"problem_id": "a", "text": DRAFT, "finish_reason": "length"}, {"problem_id": "a", "text": CLOSED}]
    )
    assert run(samples=2)[0].samples.passed == 0
    assert passes(run(samples=4)[0]) == {"a": (4, 0)}


def scored(*texts: str, **settings: Any) -> tuple[int, bool]:
    """How many of the texts pass, and whether a note says that the template has opened the thinking."""
    write_problems("a")
    write_lines("s.jsonl", ({"task_id": "a", "solution": text} for text in texts))
    result, events = run(samples_file="s.jsonl", **settings)
    return passes(result)["a"][1], any("--no-thinking-opened" in note for note in events.notes)


def test_the_other_samples_of_a_file_show_the_opening() -> None:
    assert scored(DRAFT, DRAFT, DRAFT, CLOSED) == (0, True)


def test_several_end_marks_outweigh_more_drafts_that_look_finished() -> None:
    assert scored(*[f"{DRAFT} stop.", f"First:\n{RIGHT}", DRAFT, CLOSED] * 3) == (0, True)


def test_a_stray_end_mark_fails_no_other_sample() -> None:
    assert scored(RIGHT, f"{RIGHT}\nThat is all.", DRAFT, CLOSED) == (3, False)


def test_stray_end_marks_fail_no_sample_if_none_breaks_off() -> None:
    assert scored(*[CLOSED] * 3, *[f"Here it is:\n{RIGHT}"] * 12) == (12, False)


def test_the_option_overrides_the_samples_and_the_stored_verdicts() -> None:
    assert scored(DRAFT, CLOSED) == (0, True)
    assert scored(DRAFT, CLOSED, thinking_opened=False) == (1, False)
    assert scored(DRAFT, CLOSED) == scored(DRAFT, CLOSED) == (0, True)
    assert scored(RIGHT, thinking_opened=True, output="other.json") == (0, False)


def test_a_sample_that_is_added_to_a_file_corrects_the_earlier_verdicts() -> None:
    assert scored(DRAFT) == (1, False)
    assert scored(DRAFT, CLOSED) == scored(DRAFT, CLOSED, DRAFT) == (0, True)
