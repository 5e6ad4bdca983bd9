"""Repeating a run redoes the answers and verdicts that no longer hold, and no others."""

from __future__ import annotations

import threading
from pathlib import Path
from typing import Any

import pytest

from halo_forge import load_result, version
from halo_forge.results.revisions import has_other_revision
from halo_forge.runs.execute import execute
from halo_forge.runs.updating import update_spec
from halo_forge.types.events import ignore
from halo_forge.verifiers import flag_files
from halo_forge.version import JUDGE_CHANGES, JUDGE_REVISION
from support.runs.running import (
    RIGHT,
    WRONG,
    FakeEngine,
    passes,
    plan,
    problem,
    read_json,
    read_lines,
    refusal,
    run,
    store_as_old_judge,
    write_answers,
    write_lines,
)
from support.servers.serving import serving

pytestmark = pytest.mark.usefixtures("folder")

SAYS_NO = [{"expected_output": "no"}]
IN_PYTHON = {"language": "python", "cases": None, "prompt": "Write the function.", "tests": "assert f() == 1"}


def write(**changes: dict[str, Any]) -> None:
    write_lines("p.jsonl", (problem(name, **changes.get(name, {})) for name in "abc"))


def judged_at() -> dict[str, float]:
    return {line["problem_id"]: line["times"]["judged_at"] for line in read_lines("r.samples.jsonl")}


def judged_since(before: dict[str, float]) -> list[str]:
    return sorted(name for name, time in judged_at().items() if time != before[name])


def update() -> Any:
    with update_spec(load_result("r.json"), {"workers": 1}) as spec:
        return execute(spec, ignore, threading.Event())


@pytest.fixture
def engine(folder: None, monkeypatch: pytest.MonkeyPatch) -> FakeEngine:
    """The model of a finished run of three problems."""
    model = FakeEngine(text=RIGHT).install(monkeypatch)
    write()
    run(samples=1)
    model.requests.clear()
    return model


def asked(engine: FakeEngine) -> list[str]:
    return [request.prompt.id for request in engine.requests]


def test_one_line_says_what_is_redone_and_why(engine: FakeEngine) -> None:
    before = judged_at()
    write(a={"prompt": "Say ok, please."}, b={"cases": SAYS_NO})
    assert [(one.generated, one.judged) for one in plan(samples=1).runs] == [(2, 1)]

    result, events = run(samples=1)
    assert (passes(result), asked(engine)) == ({"a": (1, 1), "b": (1, 0), "c": (1, 1)}, ["a"])
    assert judged_since(before) == ["a", "b"]
    assert events.notes[0] == (
        "note: 1 problem needs new answers, because the prompt has changed ('a'); the answers to 1 problem are judged "
        "again, because the tests have changed ('b'); the answers and verdicts of 1 problem are kept"
    )
    assert (read_json("r.json.old-1")["solved"], len(read_lines("r.samples.jsonl.old-1"))) == (3, 3)


def test_an_edit_that_is_undone_brings_its_answers_back(engine: FakeEngine) -> None:
    write(a={"prompt": "Say ok, please."})
    engine.text = WRONG
    assert run(samples=1)[0].solved == 2
    write()
    assert (run(samples=1)[0].solved, asked(engine)) == (3, ["a"])


def test_most_prompts_may_not_change_at_once(engine: FakeEngine) -> None:
    write(a={"prompt": "One."}, b={"prompt": "Two."})
    assert "prompt or sampling of 2 problems" in refusal(run, samples=1)
    assert run(samples=1, limit=1)[0].solved == 1


def test_an_update_does_not_judge_answers_to_another_name() -> None:
    write(a=IN_PYTHON)
    write_answers(a=["def f(): return 1"], b=[RIGHT], c=[RIGHT])
    run(samples=1)
    write(a=IN_PYTHON | {"tests": "assert g() == 1"})  # the prompt tells the model this name
    result = update()
    assert (result.missing, sorted(result.problems)) == (1, ["b", "c"])


def test_an_update_judges_later_tries_too(monkeypatch: pytest.MonkeyPatch) -> None:
    engine = FakeEngine(text=WRONG).install(monkeypatch)
    write()
    run(samples=1, tries=2)
    engine.requests.clear()

    write(a={"cases": SAYS_NO})
    result = update()
    assert (result.is_done, result.solved, result.later_tries[2].samples, asked(engine)) == (True, 1, 2, [])


def test_changed_tests_need_no_server() -> None:
    write()
    with serving() as server:
        run(model=server.url, samples=1)
    before = judged_at()
    write(c={"cases": SAYS_NO})
    assert run(model=server.url, samples=1)[0].is_done
    assert judged_since(before) == ["c"]


def test_a_scored_file_is_judged_again_where_its_tests_have_changed() -> None:
    write()
    write_lines("s.jsonl", [{"task_id": name, "solution": WRONG} for name in "abc"])
    run(samples_file="s.jsonl")
    before = judged_at()
    write(b={"cases": SAYS_NO})
    assert (run(samples_file="s.jsonl")[0].solved, judged_since(before)) == (1, ["b"])


@pytest.fixture
def two_languages(folder: None) -> dict[str, float]:
    write(a=IN_PYTHON)
    write_answers(a=["def f(): return 1"], b=[RIGHT], c=[RIGHT])
    run(samples=1)
    return judged_at()


def test_a_new_tool_concerns_only_its_language(two_languages: dict[str, float]) -> None:
    stored = read_json("r.run.json")
    write_lines("r.run.json", [stored | {"tools": stored["tools"] | {"bash": "1.0"}}])
    run(samples=1)
    assert (judged_since(two_languages), read_json("r.run.json")["tools"]) == (["b", "c"], stored["tools"])


def test_a_revision_concerns_only_the_languages_that_it_declares(
    two_languages: dict[str, float], monkeypatch: pytest.MonkeyPatch
) -> None:
    store_as_old_judge()
    monkeypatch.setattr(version, "JUDGE_CHANGES", dict.fromkeys(range(2, JUDGE_REVISION + 1), ("go",)))
    assert not has_other_revision(load_result("r.json"))

    version.JUDGE_CHANGES[2] = ("python",)
    assert has_other_revision(load_result("r.json"))
    assert (run(samples=1)[0].judge_revisions, judged_since(two_languages)) == ((JUDGE_REVISION,), ["a"])


def test_the_current_revision_declares_what_it_concerns() -> None:
    assert max(JUDGE_CHANGES) == JUDGE_REVISION


def test_a_finished_run_of_a_function_is_never_its_answer() -> None:
    write()
    assert run(model=lambda messages: WRONG, model_name="mine", samples=1)[0].solved == 0
    assert run(model=lambda messages: RIGHT, model_name="mine", samples=1)[0].solved == 3
    assert read_json("r.json.old-1")["solved"] == 0
    assert run(model=lambda messages: WRONG, model_name="mine", samples=1, rejudge=True)[0].solved == 3


@pytest.mark.parametrize(
    ("flags", "file", "matters"),
    [
        (["-Iown"], "own/deep/board.h", True),
        (["-isystem", "own"], "own/vector", True),
        (["-include", "own/prefix.h"], "own/prefix.h", True),
        (["-Lown", "-lboard"], "own/libboard.a", True),
        (["own/board.o"], "own/board.o", True),
        (["-Lown", "-lboard"], "own/libother.a", False),
        (["-Iown"], "own/results/r.json", False),
        (["-Iown"], "own/.git/index", False),
    ],
)
def test_the_files_of_the_flags_are_a_part_of_the_judge(flags: list[str], file: str, matters: bool) -> None:
    Path(file).parent.mkdir(parents=True)
    Path(file).write_text("1")
    before = flag_files.as_tool(flags)
    Path(file).write_text("2")
    assert (flag_files.as_tool(flags) != before) is matters
