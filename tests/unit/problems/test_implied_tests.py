"""Files that leave something to be inferred: calls as inputs, HumanEval-X's entry points, spaces in a table."""

from pathlib import Path
from typing import Any

import pytest

from halo_forge.problems import load_problems
from halo_forge.problems.rows import read_row
from halo_forge.types import Language, Limits, Sample
from halo_forge.verifiers.verdict import judge
from support.judge.judging import Judges
from support.problems.problem_files import fault, write

ASKS = "Write a function same(x)."
CALLS = [
    {"input": call, "output": output}
    for call, output in {
        "same([1])": "[1]",
        "same('10')": "10",
        "same(True)": "true",
        "print(same('a b'))": "a b",
    }.items()
]


@pytest.mark.parametrize("key", ["cases", "test_cases"])
@pytest.mark.parametrize(("result", "passed"), [("x", 4), ("None", 0)])
def test_inputs_that_are_calls_test_the_function(judges: Judges, key: str, result: str, passed: int) -> None:
    problem, sample = read_row({"prompt": ASKS, key: CALLS}), Sample("-", 0, f"def same(x): return {result}")
    assert judge(judges.verifier(Language.PYTHON, Limits()), problem, sample).tests_passed == passed


@pytest.mark.parametrize(
    "row",
    [
        {"prompt": "Evaluate the call of the function same on standard input.", "test_cases": CALLS},
        {"prompt": ASKS, "language": "python", "cases": [{"stdin": "same(1)", "expected_output": "1"}]},
    ],
)
def test_a_program_may_get_calls_as_its_input(judges: Judges, row: dict[str, Any]) -> None:
    program = Sample("-", 0, "print(input().split('(')[-1].strip(\"')\").lower())")
    assert judge(judges.verifier(Language.PYTHON, Limits()), read_row(row), program).passed


def test_a_signature_alone_asks_for_a_function() -> None:
    assert read_row({"prompt": "Write same(x).", "cases": CALLS}).tests is not None


def test_calls_in_another_language_are_refused(judges: Judges, tmp_path: Path) -> None:
    row = {"prompt": ASKS, "language": "c", "cases": CALLS}
    assert "only in Python" in fault(write(tmp_path / "p.jsonl", row | {"entry_point": "same"}))

    # Without that key, a program may have to parse them, so they are standard input for every answer.
    verdict = judge(
        judges.verifier(Language.C, Limits()), read_row(row), Sample("-", 0, "int same(int x) { return x; }")
    )
    assert verdict.score == 0
    assert "look like arguments" in str(load_problems(write(tmp_path / "p.jsonl", row)).caveats)


HUMANEVAL_X = {
    "Python/0": {"prompt": "def one():\n", "test": "def check(one):\n    assert one() == 1\ncheck(one)"},
    "Rust/0": {
        "prompt": "/* One. */\n",
        "declaration": "fn one() -> i32{\n",
        "test": "#[test]\nfn t() { assert!(one() == 1); }",
    },
    "Go/0": {
        "prompt": "func One() int {\n",
        "test_setup": 'package main\nimport "github.com/stretchr/testify/assert"\n',
        "test": "func TestOne(t *testing.T) { assert.Equal(t, 1, One()) }",
    },
}


@pytest.mark.parametrize("name", HUMANEVAL_X)
def test_humaneval_x_has_its_entry_point_in_its_code(name: str) -> None:
    assert str(read_row({"task_id": name, **HUMANEVAL_X[name]}).entry_point).lower() == "one"


def test_the_go_tests_of_humaneval_x_get_their_imports() -> None:
    assert "testify" in str(read_row({"task_id": "Go/0", **HUMANEVAL_X["Go/0"]}).tests)


def test_a_suffix_in_a_table_keeps_its_first_space(tmp_path: Path) -> None:
    (table := tmp_path / "p.csv").write_text('prefix,solution,suffix\n"def f(a):\n    return a", +, 1\n')
    assert load_problems(str(table)).problems[0].suffix == " 1"
