"""``data strengthen`` writes tests that catch wrong answers, and keeps everything else."""

from __future__ import annotations

import re

import pytest

from e2e.conftest import CommandLine
from halo_forge.problems import load_problems
from halo_forge.types import JSONObject
from support.runs.running import problem, read_lines

pytestmark = [pytest.mark.nightly, pytest.mark.one_process]


def function(name: str, body: str, tests: str) -> JSONObject:
    return {"id": name, "prompt": f"Write {name}(x).", "solution": f"def {name}(x):\n    {body}", "tests": tests}


def strong(halo: CommandLine) -> dict[str, JSONObject]:
    return {row["id"]: row for row in read_lines(str(halo.directory / "p-strong.jsonl"))}


@pytest.mark.quick
def test_a_wrong_answer_is_caught_and_a_wrong_reference_is_overruled(halo: CommandLine) -> None:
    other = problem("other", owner="kept")
    square = function("square", "return x * x", "assert square(2) == 4")
    halo.write("p.jsonl", square, function("clamp", "return x", "assert clamp(6) == 6"), other)
    answers = [("square", "x + x"), ("square", "x**2"), ("clamp", "min(x, 10)"), ("clamp", "min(10, x)")]
    halo.write("s.jsonl", *({"task_id": name, "solution": f"def {name}(x): return {code}"} for name, code in answers))
    halo("benchmark", "score", "s.jsonl", "-p", "p.jsonl", "-o", "weak.json")

    command = ("data", "strengthen", "p.jsonl", "--result", "weak.json")
    assert re.search(r"clamp\(1[12]\) \(left out\)\n  reference  1[12]\n  2 answers  10", halo(*command).out)
    assert strong(halo)["other"] == other
    halo("benchmark", "score", "weak.samples.jsonl", "-p", "p-strong.jsonl", "-o", "strong.json")
    assert {name: count["c"] for name, count in halo.json("strong.json")["problems"].items()} == {
        "square": 1,
        "clamp": 2,
    }

    assert "resuming: 3 of 3" in halo(*command).err
    halo.write("p-strong.jsonl", square)
    assert halo(*command).status == 2
    assert strong(halo) == {"square": square}


def test_an_input_is_dropped_if_the_right_answers_raise_an_error(halo: CommandLine) -> None:
    halo.write("p.jsonl", function("f", "return x", "assert f(6) == 6"))
    halo.write("s.jsonl", {"task_id": "f", "solution": "def f(x): return range(10)[x]"})
    halo("benchmark", "score", "s.jsonl", "-p", "p.jsonl", "-o", "weak.json")
    assert "an error" in halo("data", "strengthen", "p.jsonl", "--result", "weak.json").out
    assert max(map(int, re.findall(r"f\((\d+)\)", strong(halo)["f"]["tests"]))) == 9


def test_an_input_is_dropped_if_the_reference_fails_is_slow_or_varies(halo: CommandLine) -> None:
    body = (
        "import random\n    while x == 2: pass\n    return {4: random.random(), 5: list({1, 2})}.get(x, 9 // (x - 3))"
    )
    halo.write("p.jsonl", function("f", body, "assert f(6) == 3"))
    halo("data", "strengthen", "p.jsonl")
    assert set(map(int, re.findall(r"f\((\d+)\)", strong(halo)["f"]["tests"]))) == {1, *range(6, 13)}


def test_an_input_with_undefined_behaviour_is_dropped(halo: CommandLine) -> None:
    solution = """#include <vector>
    std::vector<int> f(int n) {
        int unset;
        if (n != 2) unset = 0;
        std::vector<int> table(10);
        return {table[n] + unset, n == 3 ? n * 1000000000 : n};
    }"""
    tests = "int main() { assert(f(6) == std::vector<int>({0, 6})); }"
    halo.write("p.jsonl", {"id": "f", "prompt": "Write f(n).", "language": "cpp", "solution": solution, "tests": tests})
    halo("data", "strengthen", "p.jsonl")
    assert set(map(int, re.findall(r"f\((\d+)\)", strong(halo)["f"]["tests"]))) == {1, *range(4, 10)}


def test_a_built_in_set_keeps_its_prompts(halo: CommandLine) -> None:
    assert "60 tests added to 3 of 3" in halo("data", "strengthen", "humaneval", "--limit", "3").out
    before, after = (load_problems(name, 3) for name in ("humaneval", str(halo.directory / "humaneval-strong.jsonl")))
    assert [problem.given_code(problem.solution_form) for problem in after.problems] == [
        p.prompt for p in before.problems
    ]
