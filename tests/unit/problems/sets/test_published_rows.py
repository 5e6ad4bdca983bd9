"""Stated tolerances, and rows that keep the columns of their source or have unusual tests. All rows are invented."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from halo_forge import Judge
from halo_forge.problems import load_problems
from halo_forge.problems.ground_truth import ground_truth_of
from halo_forge.problems.records.tolerance import from_statement, stated_error
from halo_forge.problems.rows import read_row
from halo_forge.types import Limits

J = json.dumps
WITHIN = "Divide by 3. Answers within 10-4 of the actual answer will be accepted."
METHOD = "class Solution:\n    def third(self, n):\n        return {}"
FUNCTION = "def third(n, by=3):\n    return {}"
CHECK = "def check(candidate):\n    assert candidate(n = 1) == [0.3333]\n    assert candidate(n = 3) == [1.0]\n"
CHAT = [{"role": "user", "content": "Divide."}]


@pytest.fixture(scope="module")
def judge() -> Iterator[Judge]:
    with Judge(workers=1) as opened:
        yield opened


@pytest.mark.parametrize(
    ("statement", "error"),
    [
        ("Answers within 10<sup>-5</sup> of the actual answer will be accepted.", 1e-5),
        ("Solutions within `10^-3` from the actual answer are considered accepted.", 1e-3),
        ("It has to be within $10^{-4}$ of the jury's answer.", 1e-4),
        ("Answers within 10⁻⁴ are accepted.", 1e-4),
        ("It is accepted if the absolute difference between it and correct answer is less than 1e-2", 1e-2),
        ("Print it with 1.0E-3 absolute or relative error.", 1e-3),
        ("The error must not exceed 0.001.", 1e-3),
        ("The error must not exceed 10^{-9}.", 1e-6),
        ("Count the points within 0.1 of the centre.", 1e-6),
        ("Print it with an absolute error of at most 0.005.", 5e-3),
        ("It is accepted if your output differs by at most 0.001.", 1e-3),
        ("The error may be 5e-5.", 5e-5),
        ("The error may be $2 \\cdot 10^{-5}$.", 2e-5),
        (r"It is accepted if $\frac{|a - b|}{\max{(1, |b|)}} \le 10^{-4}$.", 1e-4),
        ("Print 'error' if x is less than 0.01.", 1e-6),
        ("Print ERROR if x is less than 0.01.", 1e-6),
        ("The heights differ by 0.5 at most.", 1e-6),
        ("He arrives within 10 - 5 minutes.", 1e-6),
    ],
)
def test_the_error_that_a_statement_allows(statement: str, error: float) -> None:
    assert float(from_statement(statement)) == error


def calls(question: str, result: Any, **more: Any) -> dict[str, Any]:
    return {"question": question, "input_output": J({"fn_name": "third", "inputs": [[1]], "outputs": [result]}), **more}


def rstar(inputs: list[Any], outputs: list[Any], starter: str = "def third(n, by):") -> dict[str, Any]:
    return {"question": "?", "starter_code": starter, "inputs": J(inputs), "outputs": J(outputs), "func_name": "third"}


def for_verl(truth: Any = ("assert third(6) == 2",), **columns: Any) -> dict[str, Any]:
    return {"prompt": CHAT, "reward_model": {"ground_truth": J(truth)}, **columns}


LEETCODE = {"query": WITHIN, "test": CHECK, "entry_point": "Solution().third"}
ROWS = {
    "call": (calls(WITHIN, 0.3333), FUNCTION, "n / 3", "0.333"),
    "nested call": (calls(WITHIN, {"a": [0.3333, 1]}), FUNCTION, "{'a': [n / 3, 1]}", "{'a': [n / 3, 2]}"),
    "rounded by LeetCode": (calls("Divide.", 0.33333, url="leetcode.com"), METHOD, "n / 3", "0.3333"),
    "whole number": (calls(WITHIN, 1e9), FUNCTION, "1e9 + 1e-5", "1e9 + 1"),
    "check": (LEETCODE, METHOD, "[n / 3]", "[round(n / 3, 2)]"),
    "asserts": ({"question": WITHIN, "test_cases": ["assert third(1) == 0.3333"]}, FUNCTION, "n / 3", "0.333"),
    "other column": (
        {"problem": WITHIN, "tests": J([{"input": "1", "output": "0.3333"}])},
        "print({})",
        "1 / 3",
        "0.333",
    ),
    "source LeetCode": (
        for_verl({"functional": CHECK + "check(Solution().third)"}, **LEETCODE),
        METHOD,
        "[0.3333 if n == 1 else 1]",
        "3",
    ),
    "empty columns": (
        for_verl({"inputs": ["6"], "outputs": ["2"]}, test=None, entry_point=None),
        "print({})",
        "2",
        "3",
    ),
    "source KodCode": (for_verl(test_info=[], test="def test_a():\n    assert 0"), FUNCTION, "n // 3", "3"),
    "source MBPP": (for_verl(task_id=1, text="?", code="", test_list=["assert 0"]), FUNCTION, "n // 3", "3"),
    "rStar asserts": (rstar(["x = 6\nassert third(x) == 2\n"], [""]), FUNCTION, "n // 3", "3"),
    "rStar names": (rstar([J({"by": 3, "n": 6})], ["2"]), FUNCTION, "n // by", "by // n"),
    "rStar objects": (rstar([{"by": 3, "n": 6}], [2]), FUNCTION, "n // by", "by // n"),
    "rStar one name": (rstar([J({"n": 6})], ["2"], "def third(n: int):"), FUNCTION, "n // 3", "3"),
    "rStar one dict": (rstar([J({"a": 6})], ["2"], "def third(n: dict):"), FUNCTION, "n['a'] // 3", "3"),
}


@pytest.mark.parametrize("name", ROWS)
def test_a_right_answer_passes_and_a_wrong_one_fails(judge: Judge, name: str) -> None:
    row, code, right, wrong = ROWS[name]
    verdicts = judge.batch([f"```python\n{code.format(result)}\n```" for result in (right, wrong)], [row, row])
    assert [verdict.score for verdict in verdicts] == [1, 0], [verdict.detail for verdict in verdicts]


def test_a_statement_about_errors_leaves_tests_without_fractions_as_they_are() -> None:
    assert read_row(calls(WITHIN, 2)).tests == read_row(calls("Divide.", 2)).tests


@pytest.mark.parametrize("row", [rstar(["assert third(6) == 2", "[6, 3]"], ["", "2"]), rstar([J({"m": 1})], ["2"])])
def test_tests_that_do_not_fit_the_function_give_no_verdict(row: dict[str, Any]) -> None:
    assert read_row(row).fault is not None


def test_an_empty_object_is_no_further_input_of_evalplus(judge: Judge) -> None:
    row = {"task_id": "Mbpp/1", "prompt": "'Divide.'\n", "entry_point": "third", "base_input": [[6]], "plus_input": {}}
    row["canonical_solution"] = FUNCTION.format("n // 3")
    assert read_row(row).limits.cpu_s == 90  # its slowest reference needs that
    verdicts = judge.batch([FUNCTION.format(2), FUNCTION.format(3)], [row, row])
    assert [verdict.score for verdict in verdicts] == [1, 0]


def test_inputs_of_mbpp_plus_with_millions_of_results_are_left_out() -> None:
    inputs = [[["Dog", "Cat", "CatBird", "Bird", "Fish"], length] for length in (2, 77)]
    row = {"prompt": "'?'\n", "entry_point": "f", "canonical_solution": "f = max", "base_input": inputs}
    suites = (str(read_row({"task_id": name, **row}).tests) for name in ("Mbpp/255", "Mbpp/256"))
    assert [suite.count("assert _agrees") for suite in suites] == [1, 2]


def test_such_inputs_are_left_out_of_the_hubs_format_too() -> None:
    inputs = [[["Dog", "Cat", "CatBird", "Bird", "Fish"], length] for length in (2, 77, 3)]
    test = f"inputs = {inputs}\nfor i, inp in enumerate(inputs):\n    assertion(f(*inp), ref_func(*inp), 0)\n"
    row = {"prompt": "?", "code": "def f(a, b): ...", "test_list": ["assert f([], 0) is None"], "test": test}
    suites = (str(read_row({"task_id": number, **row}).tests) for number in (255, 256))
    assert [re.findall(r"^assert _agrees\(f, (\d)", suite, re.M) for suite in suites] == [["0", "2"], ["0", "1", "2"]]


def test_a_row_of_the_hubs_format_may_have_the_task_under_text(tmp_path: Path) -> None:
    test = "inputs = [[1]]\nresults = [1]\nfor i, inp in enumerate(inputs):\n    assertion(f(*inp), exp, 0)\n"
    row = {"code": "def f(a): ...", "test_list": ["assert f(1) == 1"], "test": test}
    rows = ({"task_id": 1, "prompt": "Copy.", **row}, {"task_id": 2, "text": "Copy.", **row})
    (tmp_path / "set.jsonl").write_text("\n".join(map(json.dumps, rows)))
    first, second = load_problems(str(tmp_path / "set.jsonl")).problems
    assert first.texts == second.texts == {"evalplus_prompt": '"""\nCopy.\nassert f(1) == 1\n"""\n'}


def test_a_suite_with_a_helper_after_its_first_line_has_the_released_hash() -> None:
    assert read_row(LEETCODE).hash == "d6047cefceb02f1f"


@pytest.mark.parametrize(
    ("statement", "bounds"),
    [
        ("The absolute error must be at most 0.01.", (0.01, 1e-12)),
        ("Print it with 1e-2 absolute precision.", (0.01, 1e-12)),
        ("The relative error must be at most 0.01.", (1e-5, 0.01)),
        ("The absolute or relative error must be at most 0.01.", (0.01, 0.01)),
        ("The absolute error must be at most 0.01. So may the relative error.", (0.01, 0.01)),
        (r"The relative error is fine if $\frac{|a - b|}{\max{(1, |b|)}} \le 10^{-2}$.", (0.01, 0.01)),
        ("Answers within 0.01 of the actual answer are accepted.", (0.01, 1e-5)),
        ("Answers within 0.01% of the actual answer are accepted.", None),
        ("The error must be at most 0.01 (absolute or relative).", None),
        ("Print the mean of the absolute values of all numbers, with an error of at most 0.01.", None),
        ("Print the absolute error of the measurement.", None),
    ],
)
def test_the_kind_of_error_that_a_statement_allows(statement: str, bounds: tuple[float, float] | None) -> None:
    assert stated_error(statement, 0.01) == bounds


def rows_that_expect(question: str, number: float) -> dict[str, dict[str, Any]]:
    return {
        "print({})": {"question": question, "input_output": {"inputs": ["1"], "outputs": [str(number)]}},
        "def third(n): return {}": calls(question, number),
        "def third(x): return {}": {"question": question, "test_cases": [f"assert third(1) == {number}"]},
    }


@pytest.mark.parametrize(
    ("kind", "expected", "right", "wrong"),
    [("absolute", 785398.5, 785398.505, 785398.6), ("relative", 0.02, 0.0201, 0.025), ("relative", 200.0, 201, 203)],
)
def test_only_the_stated_kind_of_error_is_allowed_also_after_an_export(
    judge: Judge, kind: str, expected: float, right: float, wrong: float
) -> None:
    for code, row in rows_that_expect(f"The {kind} error must be at most 0.01.", expected).items():
        exported = {"ground_truth": ground_truth_of(read_row(row), Limits())}
        verdicts = judge.batch([code.format(right), code.format(wrong)] * 2, [row, row, exported, exported])
        assert [verdict.score for verdict in verdicts] == [1, 0, 1, 0], code


def test_the_kind_of_error_changes_no_hash() -> None:
    rows = rows_that_expect("The absolute error must be at most 0.01.", 0.5).values()
    assert [read_row(row).hash for row in rows] == ["8c163170d8bbdf7a", "b2a2d9226ee0ca28", "15d8cdbe6c464f63"]


def test_a_rows_own_tolerance_overrides_the_stated_kind() -> None:
    row = rows_that_expect("The absolute error must be at most 0.01.", 0.5)["print({})"]
    assert read_row(row | {"tolerance": 0.1}).comparison.allowed_error == (0.1, 0.1)


@pytest.mark.parametrize("comparison", ["floats", "numeric"])
def test_an_error_of_exactly_the_tolerance_is_allowed(judge: Judge, comparison: str) -> None:
    program = {"language": "python", "expected_output": "0.30", "comparison": comparison, "tolerance": 0.01}
    call = {"entry_point": "f", "cases": [{"args": [], "expected": 0.3, "tolerance": 0.01}]}
    answers = ["print(0.31)", "print(0.3101)", "def f(): return 0.31", "def f(): return 0.3101"]
    assert [verdict.score for verdict in judge.batch(answers, [program, program, call, call])] == [1, 0, 1, 0]
