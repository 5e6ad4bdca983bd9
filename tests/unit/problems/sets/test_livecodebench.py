"""LiveCodeBench's problems: the verdicts on answers are those of its own grader, save where that has a fault."""

from __future__ import annotations

import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest

from halo_forge.problems import load_problems
from halo_forge.types import Limits, Outcome, Problem, Sample, Verdict
from halo_forge.verifiers.verdict import judge
from support.judge.judging import Judges

pytestmark = pytest.mark.extended

ADD = "a, b = map(int, input().split())\n"
SOLUTION = "class Solution:\n    def f(self, *given):\n        "
WORKS = "import time\n{}end = time.process_time() + 0.6\n{}while time.process_time() < end: pass\n"

RowTests = Sequence[tuple[Any, Any]]


def problem(folder: Path, tests: RowTests, function: str | None = None) -> Problem:
    """A problem as the data set has it. What a function gets and returns is JSON, one argument a line."""
    written = [
        {"input": "\n".join(map(json.dumps, given)), "output": json.dumps(wanted), "testtype": "functional"}
        if function
        else {"input": given, "output": wanted, "testtype": "stdin"}
        for given, wanted in tests
    ]
    record = {
        "question_id": "q", "question_content": "Do it.", "public_test_cases": json.dumps(written),
        "private_test_cases": "[]", "metadata": json.dumps({"func_name": function} if function else {}),
    }  # fmt: skip
    path = folder / "q.jsonl"
    path.write_text(json.dumps(record) + "\n", encoding="utf-8")
    return load_problems(str(path)).problems[0]


def verdict(judges: Judges, asked: Problem, answer: str, limits: Limits | None = None) -> Verdict:
    verifier = judges.verifier(asked.language, Limits() if limits is None else limits, "auto")
    return judge(verifier, asked, Sample("q", 0, answer))


@pytest.mark.parametrize(
    ("wanted", "printed", "outcome"),
    [
        ("3\n", "3.0", "accepted"),
        ("3\n", "\n\n   3  \n\n", "accepted"),
        ("3\n", "003", "accepted"),
        ("3\n", "3\ndone", "wrong_answer"),
        ("3\n", "", "wrong_answer"),
        ("\n", "", "accepted"),
        ("Yes\n", "YES", "wrong_answer"),
        ("x 1\n", "x 1.0", "wrong_answer"),
        ("a b\n", "a  b", "wrong_answer"),
        ("1 2\n3 4\n", "1  2\r\n3.0 4", "accepted"),
        ("1 2\n3 4\n", "1 2 3 4", "wrong_answer"),
        ("a\n\nb\n", "a\nb", "wrong_answer"),
        ("0.3\n", "0.30000000000000004", "wrong_answer"),
    ],
)
def test_what_is_printed(judges: Judges, tmp_path: Path, wanted: str, printed: str, outcome: str) -> None:
    asked = problem(tmp_path, [("1\n", wanted)])
    assert verdict(judges, asked, f"print({printed!r}, end='')").outcome == outcome


@pytest.mark.parametrize(
    ("answer", "outcome"),
    [
        (ADD + "print(a + b)\nsys.exit()", "accepted"),
        (ADD + "print(a + b, file=sys.stderr)\nprint(a + b)", "accepted"),
        (ADD + "print(a + b)\nraise ValueError", "runtime_error"),
        ("def run():\n    print(reduce(add, map(int, input().split())))\nif __name__ == '__main__': run()", "accepted"),
        # Here its grader says no, because its standard input, its files and its name space are imitations.
        ("print(sum(map(int, open(0).read().split())))", "accepted"),
        ("import sys\nfor line in sys.stdin:\n    print(sum(map(int, line.split())))", "accepted"),
        ("n = 0\ndef f(m):\n    global n\n    n += m\nfor m in input().split(): f(int(m))\nprint(n)", "accepted"),
        ("class Solution:\n    def run(self): print(sum(map(int, input().split())))\nSolution().run()", "accepted"),
        # And here it says yes.
        (ADD + "print(a + b)\nsys.exit(1)", "runtime_error"),
        (ADD + "print('1_2')", "wrong_answer"),
    ],
)
def test_programs(judges: Judges, tmp_path: Path, answer: str, outcome: str) -> None:
    asked = problem(tmp_path, [("1 2\n", "3\n"), ("5 7\n", "12\n")])
    assert verdict(judges, asked, answer).outcome == outcome


@pytest.mark.parametrize(
    ("wanted", "returned", "outcome"),
    [
        ([3, 2], "(3, 2)", "accepted"),
        ([3, 2], "[3.0, 2.0]", "accepted"),
        ([3, 2], "{3, 2}", "wrong_answer"),
        ([3, 2], "deque([3, 2])", "wrong_answer"),
        ([3, 2], "iter([3, 2])", "wrong_answer"),
        ([[0, 0], [1, 1]], "([0, 0], [1, 1])", "accepted"),
        ([[0, 0], [1, 1]], "[(0, 0), (1, 1)]", "wrong_answer"),
        (True, "1", "accepted"),
        (True, "'True'", "wrong_answer"),
        (None, "None", "accepted"),
        (None, "0", "wrong_answer"),
        (0.3, "0.1 + 0.2", "wrong_answer"),
        ({"a": [1]}, "defaultdict(list, a=[1])", "accepted"),
    ],
)
def test_what_is_returned(judges: Judges, tmp_path: Path, wanted: Any, returned: str, outcome: str) -> None:
    asked = problem(tmp_path, [([1], wanted)], "f")
    assert verdict(judges, asked, f"{SOLUTION}return {returned}").outcome == outcome


@pytest.mark.parametrize("off", [0, 1])
def test_whole_numbers_have_fifty_thousand_digits(judges: Judges, tmp_path: Path, off: int) -> None:
    number = "1" + "0" * 20_000
    program = problem(tmp_path, [("20000\n", number + "\n")])
    expected = Outcome.WRONG_ANSWER if off else Outcome.ACCEPTED
    assert verdict(judges, program, f"print(10 ** int(input()) + {off})").outcome is expected
    long = {"input": number, "output": number[:-1] + "1"}
    record = {
        "question_id": "q", "question_content": "Add one.", "public_test_cases": [long], "metadata": {"func_name": "f"},
    }  # fmt: skip
    (tmp_path / "f.jsonl").write_text(json.dumps(record), encoding="utf-8")
    function = load_problems(str(tmp_path / "f.jsonl")).problems[0]
    assert verdict(judges, function, f"{SOLUTION}return int(str(given[0])) + 1 + {off}").outcome is expected


class TestTimeLimit:
    """One second for each test here, not for all together; each works for 0.6 s."""

    LIMITS = Limits(cpu_s=1.0)

    def test_of_a_program(self, judges: Judges, tmp_path: Path) -> None:
        asked = problem(tmp_path, [(str(n), str(n)) for n in range(3)])
        assert verdict(judges, asked, WORKS.format("", "") + "print(input())", self.LIMITS).passed

    def test_of_a_function(self, judges: Judges, tmp_path: Path) -> None:
        asked = problem(tmp_path, [([n], n) for n in range(3)], "f")
        answer = SOLUTION + WORKS.format(" " * 8, " " * 8) + " " * 8 + "return given[0]"
        found = verdict(judges, asked, answer, self.LIMITS)
        assert (found.outcome, found.tests_passed, found.tests_total) == (Outcome.ACCEPTED, 3, 3)

    @pytest.mark.parametrize(
        ("body", "outcome", "passed"),
        [
            ("while given[0] == 2: pass\n        return given[0]", "time_limit", 2),
            ("while True: pass", "time_limit", 0),
            ("while given[0] == 2: pass\n        return 0", "wrong_answer", 1),
        ],
    )
    def test_a_test_that_does_not_end(
        self, judges: Judges, tmp_path: Path, body: str, outcome: str, passed: int
    ) -> None:
        asked = problem(tmp_path, [([n], n) for n in range(4)], "f")
        found = verdict(judges, asked, SOLUTION + body, self.LIMITS)
        assert (found.outcome, found.tests_passed, found.tests_total) == (outcome, passed, 4)
        assert outcome != "time_limit" or found.detail.startswith(f"test {passed + 1} of 4: used more than 1 s")

    def test_of_a_run_is_its_own_unless_the_user_says(self, tmp_path: Path) -> None:
        problem(tmp_path, [("1", "1")])
        usual = load_problems(str(tmp_path / "q.jsonl")).limits
        assert (usual.cpu_s, usual.memory_mb) == (6.0, 1024)
