"""``--tries``: a failed sample is answered again, with feedback."""

from __future__ import annotations

import threading
from pathlib import Path
from typing import Any

import pytest

from halo_forge.errors import Cancelled, EngineError
from halo_forge.runs.execute import execute
from halo_forge.sandbox.registry import FairSandbox
from halo_forge.types.events import Event, Note, Progress, Waiting
from support.runs.running import (
    NO_CODE,
    RESUME,
    RIGHT,
    WRONG,
    Events,
    FakeEngine,
    files_in,
    plan,
    read_json,
    read_lines,
    refusal,
    run,
    spec,
    write_answers,
    write_lines,
    write_problems,
)

pytestmark = pytest.mark.usefixtures("folder")


@pytest.mark.usefixtures("same_function")
def test_only_failures_get_another_try_and_see_the_tries_before() -> None:
    write_problems("abc")
    answers = {"a": [RIGHT], "b": [WRONG, RIGHT], "c": [WRONG, NO_CODE, RIGHT]}
    chats = {}

    def model(messages: list[dict[str, str]]) -> str:
        name = next(name for name in answers if f"Say ok, {name}." in messages[0]["content"])
        chats[name] = [message["content"] for message in messages[1:]]
        return answers[name][len(messages) // 2]

    result, events = run(model=model, samples=1, tries=4)
    assert result.pass_after_tries == pytest.approx({1: 1 / 3, 2: 2 / 3, 3: 1, 4: 1})
    assert (result.setting("tries"), result.setting("feedback"), sorted(result.feedback_gain)) == (
        4,
        "errors",
        [2, 3, 4],
    )
    assert events.notes == ["try 2: for the 2 samples that failed", "try 3: for the 1 sample that failed"]
    assert (events.counts(2), events.counts(3)) == ([(2, 0, 0), (2, 2, 2)], [(1, 0, 0), (1, 1, 1)])
    assert events.of(Waiting) == []  # the errors were stored with the verdicts

    second, (third,) = read_lines("r.tries/errors-2.samples.jsonl"), read_lines("r.tries/errors-3.samples.jsonl")
    assert chats == {
        "a": [],
        "b": [WRONG, second[0]["feedback"]],
        "c": [WRONG, second[1]["feedback"], "(no answer)", third["feedback"]],
    }
    assert second[1]["feedback"] != third["feedback"]
    assert read_json("r.tries/errors-2.run.json") == {"try": 2, "feedback": "errors"}
    assert files_in("r.tries") == [f"errors-{n}.{kind}" for n in (2, 3) for kind in ("run.json", "samples.jsonl")]

    chats.clear()
    again, events = run(model=model, samples=1, tries=4)
    assert (again.pass_after_tries, chats) == (result.pass_after_tries, {})
    assert [note.partition(":")[0] for note in events.notes] == ["nothing is generated"]


def test_a_busy_machine_is_mentioned_once_for_all_tries(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(FairSandbox, "was_busy", True)
    write_answers(a=[NO_CODE], b=[NO_CODE])
    _, events = run(tries=3)
    assert sum(note.text.startswith("the machine was busy") for note in events.of(Note)) == 1


def test_tries_can_be_added_to_a_finished_run() -> None:
    counts = {"n_tokens": 5, "prompt_tokens": 10}
    lines = [("a", 1, RIGHT), ("b", 1, WRONG), ("b", 2, RIGHT)]
    write_lines("m.jsonl", [{"problem_id": name, "try": n, "text": text, **counts} for name, n, text in lines])
    run(samples=1)
    assert plan(samples=1, tries=3).completion_tokens == 2 * 36_864  # two more tries of b

    result, events = run(samples=1, tries=3, price_in=1e5, price_out=2e5)
    assert events.of(Waiting) == [Waiting("finding the errors of 1 sample")]
    assert (result.pass_after_tries, result.later_tries[2].cost) == ({1: 0.5, 2: 1, 3: 1}, pytest.approx(2.0))
    assert plan(samples=1, tries=3).completion_tokens == 0

    _, events = run(samples=1, tries=2, feedback="full")
    assert events.of(Waiting) == []
    with_errors, in_full = (read_lines(f"r.tries/{kind}-2.samples.jsonl")[0]["feedback"] for kind in ("errors", "full"))
    assert with_errors != in_full


def test_a_later_try_resumes_after_a_failure_of_the_model() -> None:
    remaining = [3]

    def model(messages: list[dict[str, str]]) -> str:
        if not remaining[0]:
            raise EngineError("the server is gone")
        remaining[0] -= 1
        return NO_CODE

    result, events = run(model=model, samples=1, tries=3)
    assert (result.missing, result.later_tries[2].samples, result.later_tries[2].missing) == (0, 1, 1)
    assert events.notes[-1] == f"generating stopped early: the server is gone; {RESUME}"
    assert not Path("r.tries/errors-3.run.json").exists()

    remaining[0] = 1
    result, events = run(model=model, samples=1, tries=2)
    assert (result.total_missing, events.counts(2)) == (0, [(2, 1, 1), (2, 2, 2)])


@pytest.mark.parametrize(("file", "answers"), [("r.samples.jsonl", 3), ("r.tries/errors-2.samples.jsonl", 2)])
@pytest.mark.usefixtures("same_function")
def test_the_tries_after_a_damaged_one_are_asked_again_with_it(file: str, answers: int) -> None:
    asked = []

    def model(messages: list[dict[str, str]]) -> str:
        asked.append(messages[0]["content"])
        return NO_CODE

    run(model=model, samples=1, tries=3)
    write_lines(file, [*(line for line in read_lines(file) if line["problem_id"] == "a"), {}])
    asked.clear()
    result, _ = run(model=model, samples=1, tries=3)
    assert (["Say ok, b." in prompt for prompt in asked], result.later_tries[3].samples) == ([True] * answers, 2)


def test_a_stop_in_a_later_try_keeps_the_first_and_the_model_is_loaded_again(monkeypatch: pytest.MonkeyPatch) -> None:
    engine, cancel, events = FakeEngine().install(monkeypatch), threading.Event(), Events()

    def stop_in_the_second_try(event: Event) -> None:
        events(event)
        if isinstance(event, Progress) and event.try_number == 2:
            cancel.set()

    refusal(execute, spec(tries=2), stop_in_the_second_try, cancel, kind=Cancelled)
    assert events.notes[-1] == f"stopped: all first tries and the later ones so far are kept; {RESUME}"
    assert len(read_lines("r.samples.jsonl")) == 4
    assert (Path("r.pending.jsonl").exists(), Path("r.generated.jsonl").exists()) == (True, False)

    result, _ = run(tries=2)
    assert (result.later_tries[2].samples, engine.loads) == (4, 2)


def test_a_run_with_all_its_tries_says_that_nothing_is_generated() -> None:
    run()
    first_notes = [run(tries=2)[1].notes[0] for _ in range(2)]
    assert [note.startswith("nothing is generated") for note in first_notes] == [False, True]


@pytest.mark.parametrize(("file", "answers"), [("r.samples.jsonl", 3), ("r.tries/errors-2.samples.jsonl", 2)])
def test_the_plan_counts_a_refused_try_that_is_asked_again_and_those_after_it(file: str, answers: int) -> None:
    write_answers(a=[NO_CODE])
    settings: dict[str, Any] = {"limit": 1, "samples": 1, "tries": 3, "max_tokens": 10}
    run(**settings)
    write_lines(file, [line | {"refusal": "No."} for line in read_lines(file)])
    assert (plan(**settings).completion_tokens, plan(**settings, retry_refused=True).completion_tokens) == (
        0,
        10 * answers,
    )
