"""A file's cases call the function that was asked for, with the arguments that they name."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import halo_forge as hf
from halo_forge.problems import load_problems
from halo_forge.types import Problem
from support.runs.running import write_lines

SKIPPING = [{"args": {"a": 4, "b": 2}, "expected": 8}, {"args": {"c": 3, "a": 4}, "expected": 7, "tolerance": 0.1}]
HELPER = "\n\ndef is_odd(n):\n    return n % 2 == 1\n"


@pytest.fixture(scope="module")
def judge() -> Iterator[hf.Judge]:
    with hf.Judge(workers=1) as opened:
        yield opened


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def problem_of(prompt: str, cases: list[Any], **keys: str) -> Problem:
    """The problem, beside one without a fault, so that the file is not refused."""
    other = {"id": "b", "prompt": "Write g(x).", "cases": [{"args": [1], "expected": 1}]}
    write_lines("p.jsonl", [{"id": "a", "prompt": prompt, "cases": cases, **keys}, other])
    return load_problems("p.jsonl").problems[0]


@pytest.mark.parametrize(
    ("prompt", "parameters"),
    [
        ("Write `def f(a, b=1, c=0):`.", "a, b=1, c=0"),
        ("Write `def f(a, *, b=1, c=0):`.", "a, *, b=1, c=0"),
        ("Write f, which takes a, and optionally c and b.", "a, c=0, b=1"),
    ],
)
def test_a_case_may_skip_an_argument(judge: hf.Judge, prompt: str, parameters: str) -> None:
    problem = problem_of(prompt, SKIPPING, entry_point="f")
    answers = [f"def f({parameters}): return {result}" for result in ("a * b + c", "a * b")]
    assert [verdict.passed for verdict in judge.batch(answers, [problem] * 2)] == [True, False]


def test_names_that_no_model_could_know_are_a_fault_of_the_problem() -> None:
    assert "signature" in str(problem_of("Write f.", SKIPPING, entry_point="f").fault)


@pytest.mark.parametrize(
    ("prompt", "asks"),
    [
        (f"Write count_odd(values). You may use this:{HELPER}", True),
        (f"Write a function named count_odd, with the help of is_odd:{HELPER}", True),
        (f"Use this:{HELPER}\nNow write `tally`.", True),
        (f"Fix `is_odd`, which is_even relies on:{HELPER}", False),
        (f"Speed up this function with `lru_cache`.{HELPER}", False),
        (f"This function has an off_by_one bug.{HELPER}", False),
        (f"Fix this, so that it works in O(n) for any int(n):{HELPER}", False),
        (f"{HELPER}\ndef count_odd(values):\n    pass\n", False),
    ],
)
def test_entry_point_is_asked_for_if_the_shown_function_may_be_a_helper(prompt: str, asks: bool) -> None:
    cases = [{"args": [[1, 2]], "expected": 1}]
    assert ("'entry_point'" in str(problem_of(prompt, cases).fault)) is asks
    assert problem_of(prompt, cases, entry_point="count_odd").fault is None
