"""A stored run gets the verdicts of this installation's judge by itself, and keeps its answers."""

from __future__ import annotations

import threading
from pathlib import Path

import pytest

from halo_forge import load_result
from halo_forge.runs.execute import execute
from halo_forge.runs.updating import update_spec
from halo_forge.training.raft.phase_specs import PhaseSpec
from halo_forge.types.events import ignore
from halo_forge.version import JUDGE_REVISION
from support.runs.running import (
    RIGHT,
    WRONG,
    FakeEngine,
    passes,
    plan,
    read_lines,
    refusal,
    run,
    spec,
    store_as_old_judge,
    write_answers,
    write_lines,
    write_problems,
)
from support.servers.serving import Act, answer, serving

pytestmark = pytest.mark.usefixtures("folder")

NOTE = f"note: all answers are judged again, because the judge now has revision {JUDGE_REVISION}; no answer is lost"


def test_a_resumed_run_judges_its_answers_again_and_asks_only_for_the_missing_ones(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    engine = FakeEngine(text=WRONG).install(monkeypatch)
    run(samples=1)
    store_as_old_judge(outcome="accepted")
    engine.requests.clear()

    result, events = run(samples=2)
    assert (passes(result), result.judge_revisions) == ({"a": (2, 0), "b": (2, 0)}, (JUDGE_REVISION,))
    assert [list(request.indices) for request in engine.requests] == [[1], [1]]
    assert events.notes.count(NOTE) == 1
    assert {line["outcome"] for line in read_lines("r.samples.jsonl.old-1")} == {"accepted"}
    assert NOTE not in run(samples=2)[1].notes


def test_later_tries_are_judged_again_without_the_model(monkeypatch: pytest.MonkeyPatch) -> None:
    engine = FakeEngine().install(monkeypatch)
    run(samples=1, tries=2)
    store_as_old_judge()
    engine.requests.clear()

    result, _ = run(samples=1, tries=2)
    assert (result.judge_revisions, result.later_tries[2].samples, engine.requests) == ((JUDGE_REVISION,), 2, [])


def test_a_dry_run_counts_the_answers_and_none_of_their_verdicts() -> None:
    run()
    store_as_old_judge()
    (planned,) = plan().runs
    assert (planned.generated, planned.judged, planned.completion_tokens) == (4, 0, 0)


def test_other_weights_are_still_refused() -> None:
    def listing(parameters: int) -> dict[str, object]:
        card = {"id": "tiny", "owned_by": "llamacpp", "meta": {"n_params": parameters}}
        return {"/v1/models": {"data": [card]}}

    with serving(pages=listing(1)) as server:
        run(model=server.url, samples=1)
    store_as_old_judge()
    with serving(pages=listing(2)) as server:
        assert "the server has other weights now" in refusal(run, model=server.url, samples=1)


def test_stored_answers_of_another_model_are_not_valid_until_the_user_names_it() -> None:
    with serving() as server:
        run(model=server.url, samples=1)
        store_as_old_judge(model="llama", anomalies=["other_model"])
        assert not run(model=server.url, samples=1)[0].is_done
        assert run(model=server.url, samples=1, model_name="llama")[0].is_done


def test_the_only_model_of_a_server_may_be_listed_under_an_alias() -> None:
    with serving(lambda _, body: Act(answer(body) | {"model": "qwen3-8b"}), models=("gpt-3.5-turbo",)) as server:
        result, _ = run(model=server.url, samples=1)
    assert result.is_done
    assert "other_name" in [caveat.kind for caveat in result.caveats]


def test_a_stored_answer_to_a_cut_prompt_is_drawn_again() -> None:
    run()
    store_as_old_judge(anomalies=["prompt_cut"])
    result, _ = run()
    assert (result.is_done, result.samples.total) == (True, 4)
    assert not any(line.get("anomalies") for line in read_lines("r.samples.jsonl"))


def test_a_scored_file_is_judged_again() -> None:
    write_lines("s.jsonl", [{"task_id": "a", "solution": text} for text in (RIGHT, WRONG)])
    run(samples_file="s.jsonl")
    store_as_old_judge(outcome="accepted")
    assert plan(samples_file="s.jsonl").runs[0].judged == 0

    result, events = run(samples_file="s.jsonl")
    assert (passes(result), result.judge_revisions) == ({"a": (2, 1)}, (JUDGE_REVISION,))
    assert NOTE in events.notes
    assert not Path("r.generated.jsonl").exists()


def test_an_update_needs_no_option_for_a_new_judge() -> None:
    run()
    store_as_old_judge()
    with update_spec(load_result("r.json"), {"workers": 1}) as update:
        assert execute(update, ignore, threading.Event()).judge_revisions == (JUDGE_REVISION,)


def test_a_phase_of_a_training_keeps_its_verdicts() -> None:
    write_problems("a")
    write_answers(a=[WRONG])
    phase = PhaseSpec(**spec(samples=1).given())
    execute(phase, ignore, threading.Event())
    store_as_old_judge(outcome="accepted")

    result = execute(phase, ignore, threading.Event())
    assert (result.passed, result.judge_revisions) == (1, (1,))
