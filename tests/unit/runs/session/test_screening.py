"""A problem whose verdicts would say nothing about the model is left out, and its reference is judged once."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from halo_forge import Judge, load_result, rewards
from halo_forge.problems import load_problems
from halo_forge.problems.checks.screening import Screened, screen
from halo_forge.runs.execute import execute
from halo_forge.runs.session import failing_references, screening
from halo_forge.runs.session.inputs import choose_problems
from halo_forge.runs.updating import update_spec
from halo_forge.types import Case, Language, Limits, Outcome, Problem, Sample, Verdict
from halo_forge.types.events import ignore
from support.runs.running import RIGHT, WRONG, passes, plan, problem, refusal, run, spec, write_answers, write_lines

pytestmark = pytest.mark.usefixtures("folder")

SQUARE, CONSTANT = "def f(n): return n * n", "def f(n): return 1"
SWALLOWS = "try:\n    assert f(3) == 9\nexcept AssertionError:\n    pass"


@pytest.fixture(scope="module")
def judge() -> Iterator[Judge]:
    with Judge(workers=1) as opened:
        yield opened


@pytest.fixture
def screened_ids(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> list[str]:
    """The ids of the problems that are screened, with a cache of the test's own."""
    ids: list[str] = []

    def noting(verify: Any, problem: Problem, limits: Limits) -> Screened:
        ids.append(problem.id)
        return screen(verify, problem, limits)

    monkeypatch.setattr(screening, "screen", noting)
    monkeypatch.setattr(screening, "cached_directory", lambda _, key, *__: folder_for(key))

    def folder_for(key: object) -> Path:
        (folder := tmp_path / f"cache-{hash(key)}").mkdir(exist_ok=True)
        return folder

    return ids


def write_set() -> None:
    """The tests of ``b`` reject its reference, and accept the wrong answer."""
    broken = problem("b", solution=RIGHT, cases=[{"expected_output": "no"}])
    write_lines("p.jsonl", [problem("a", solution=RIGHT), broken])
    write_answers(a=[f"Here it is.\n{RIGHT}"], b=[RIGHT])


@pytest.mark.parametrize(
    ("outcomes", "is_left_out", "is_certain"),
    [
        (["accepted"], False, True),
        (["time_limit", "accepted"], False, True),
        (["wrong_answer", "wrong_answer"], True, True),
        (["wrong_answer", "judge_error"], False, False),
        (["compile_error", "compile_error", "accepted"], True, True),
        (["compile_error", "compile_error", "compile_error"], False, True),  # prose, or another language
    ],
)
def test_only_a_program_that_fails_twice_costs_its_problem(
    outcomes: list[str], is_left_out: bool, is_certain: bool
) -> None:
    remaining = iter(map(Outcome, outcomes))

    def verify(problem: Problem, _: Sample) -> Verdict:
        outcome = next(remaining)
        return Verdict(problem.id, 0, outcome, compiled=outcome is not Outcome.COMPILE_ERROR)

    found = screen(verify, Problem("a", "p", Language.C, cases=(Case("", "1"),), solution="code"), Limits())
    assert (found.fault is not None, found.is_certain, list(remaining)) == (is_left_out, is_certain, [])


@pytest.mark.parametrize(
    ("reference", "detail", "is_left_out"),
    [
        ('def f(n):\n    """Your code."""\n    pass', "AssertionError", False),
        ("def f(n):\n    raise NotImplementedError", "NotImplementedError", False),
        ("import scipy\ndef f(n): return n", "ModuleNotFoundError: No module named 'scipy'", False),
        ("def f(n): return reduce(max, n)", "NameError: name 'reduce' is not defined", False),
        ("def solve(n): return n", "NameError: name 'f' is not defined", False),
        (SQUARE, "NameError: name 'is_close' is not defined", True),
        (SQUARE, "AssertionError", True),
    ],
)
def test_a_reference_that_is_incomplete_says_nothing_about_the_tests(
    reference: str, detail: str, is_left_out: bool
) -> None:
    square = Problem("a", "Write f(n).", Language.PYTHON, tests="assert f(3) == 9", solution=reference)
    found = screen(lambda *_: Verdict("a", 0, Outcome.WRONG_ANSWER, compiled=True, detail=detail), square, Limits())
    assert (found.fault is not None, found.reference_fails) == (is_left_out, True)


@pytest.mark.extended
def test_a_problem_whose_reference_fails_is_not_sampled_and_no_reference_is_judged_again(
    screened_ids: list[str],
) -> None:
    write_set()
    result, events = run()
    assert (passes(result), result.unscored, events.plan.samples) == ({"a": (2, 2)}, 2, 2)
    assert any("the reference of problem 'b' fails its tests" in warning for warning in result.warnings)

    assert plan(output="other.json").runs[0].samples == 2
    assert screened_ids == ["a", "b"]

    plan(fresh=True)
    plan(time_limit=3, output="other.json")
    assert screened_ids == ["a", "b", "b", "a", "b"]


def test_a_problem_that_was_not_screened_in_time_gets_no_verdict_either(
    screened_ids: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(failing_references, "_MAX_DELAY_S", -1)
    write_set()
    result, events = run()

    assert (passes(result), result.unscored, events.plan.samples) == ({"a": (2, 2)}, 2, 4)
    assert "unjudgeable" in [caveat.kind for caveat in result.caveats]
    assert screened_ids == ["a", "b"]


@pytest.mark.parametrize("source", [{"samples": 1}, {"samples_file": "m.jsonl"}])
def test_stored_verdicts_of_a_problem_that_is_left_out_do_not_count(
    screened_ids: list[str], monkeypatch: pytest.MonkeyPatch, source: dict[str, Any]
) -> None:
    write_set()
    with monkeypatch.context() as without_screening:
        without_screening.setattr(failing_references, "runs_tests", lambda _: False)
        assert passes(run(**source)[0]) == {"a": (1, 1), "b": (1, 0)}

    monkeypatch.setattr(failing_references, "_MAX_DELAY_S", -1)
    assert passes(run(**source)[0]) == {"a": (1, 1)}


def test_a_set_whose_references_all_fail_is_refused_unless_they_are_ignored() -> None:
    write_lines("p.jsonl", [problem("a", solution=WRONG)])
    write_answers(a=[RIGHT])
    assert "--key solution=" in refusal(run)
    assert passes(run(key={"solution": ""})[0]) == {"a": (2, 2)}


@pytest.mark.parametrize("file", ["p.jsonl", "m.jsonl"])
def test_answers_in_the_file_of_their_problems_are_not_taken_for_references(file: str) -> None:
    write_lines("p.jsonl", [problem("a", solution=RIGHT), problem("b", solution=WRONG)])
    write_answers(a=[RIGHT], b=[WRONG])
    result, _ = run(samples_file=file)
    assert passes(result) == {"a": (1, 1), "b": (1, 0)}

    with update_spec(load_result("r.json"), {"workers": 1}) as update:
        assert passes(execute(update, ignore, threading.Event())) == passes(result)


@pytest.mark.parametrize(("name", "is_own"), [("HumanEval/0", False), ("mine", True)])
def test_a_copy_of_a_published_benchmark_is_no_set_of_the_user(name: str, is_own: bool) -> None:
    row = {"task_id": name, "prompt": "def f():\n", "entry_point": "f", "test": "def check(f): assert f() == 1"}
    write_lines("p.jsonl", [row | {"canonical_solution": "    return 2\n"}])
    assert load_problems("p.jsonl").is_own is is_own


def test_a_problem_without_tests_is_left_out_only_among_others_that_have_some() -> None:
    untested, compiled = problem("b", cases=None), problem("c", cases=None, needs_main=False)
    write_lines("p.jsonl", [problem("a"), untested, compiled])
    write_lines("bare.jsonl", [untested, compiled])

    assert [one.id for one in load_problems("p.jsonl").problems if one.fault] == ["b"]
    assert not any(one.fault for one in load_problems("bare.jsonl").problems)


def test_problems_without_tests_are_kept_if_no_others_are_chosen() -> None:
    write_lines("p.jsonl", [problem("a"), problem("b", cases=None)])
    Path("ids.txt").write_text("b\n")
    assert [one.fault for one in choose_problems(spec(only="ids.txt")).problems.problems] == [None]


@pytest.mark.extended
@pytest.mark.parametrize(
    ("tests", "keys", "expected"),
    [
        ("f(3) == 9", {}, [True, False]),
        ("assert f(1) == 1\nf(3) == 9", {"solution": SQUARE}, [True, False]),
        ("assert f(2) == 4\nf(3) == 8", {"solution": SQUARE}, [True, False]),
        ("f(3) == 9", {"has_fixed_standard": True}, [True, True]),
    ],
)
def test_a_bare_comparison_is_a_test_unless_the_reference_or_a_published_score_objects(
    judge: Judge, tests: str, keys: dict[str, Any], expected: list[bool]
) -> None:
    square = replace(Problem("a", "Write f(n).", Language.PYTHON, tests=tests), **keys)
    assert [verdict.passed for verdict in judge.batch([SQUARE, CONSTANT], [square] * 2)] == expected


@pytest.mark.extended
@pytest.mark.parametrize(
    ("tests", "for_trl", "for_verl"),
    [(SWALLOWS, None, 0), ("f(3)", None, 0), ("print(f(3) + 1 == 10)", None, 0), ("assert not f(0)", 1, 1)],
)
def test_tests_that_cannot_fail_earn_no_reward_and_end_no_training(
    judge: Judge, monkeypatch: pytest.MonkeyPatch, tests: str, for_trl: int | None, for_verl: int
) -> None:
    monkeypatch.setattr(rewards, "_shared_judge", lambda: judge)
    assert rewards.code_reward(["Python: f(n)"], [SQUARE], tests=[tests]) == [for_trl]
    assert rewards.compute_score("own", SQUARE, {"tests": tests, "language": "python"}) == for_verl


READS_A_NUMBER = {
    "function": "def check(given, output, expected): return int(output) > 0",
    "kattis": {"convention": "kattis", "source": "exit(42 if int(input()) > 0 else 43)"},
}


@pytest.mark.extended
@pytest.mark.parametrize(
    ("convention", "reference", "outcome"),
    [
        ("function", "print(1)", Outcome.WRONG_ANSWER),
        ("kattis", "print(1)", Outcome.WRONG_ANSWER),
        ("function", "print('one')", Outcome.JUDGE_ERROR),
    ],
)
def test_output_that_crashes_a_checker_is_wrong_if_the_reference_passes(
    judge: Judge, convention: str, reference: str, outcome: Outcome
) -> None:
    row = problem("a", language="python", cases=[{"stdin": "1"}], checker=READS_A_NUMBER[convention])
    write_lines("p.jsonl", [row | {"solution": reference}])
    assert judge.batch(["print('many')"], load_problems("p.jsonl").problems)[0].outcome is outcome
