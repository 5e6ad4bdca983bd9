"""Which Python tests keep a process of their own."""

from __future__ import annotations

import json
import threading
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from halo_forge.problems import load_problems
from halo_forge.problems.ground_truth import ground_truth_of
from halo_forge.problems.records.judging import keys_for_file
from halo_forge.problems.rows import read_row
from halo_forge.runs.child import execute_in_child
from halo_forge.runs.spec import RunSpec
from halo_forge.training.examples.forgeable import warn_of_passes_in_process
from halo_forge.training.raft.phase_specs import TrainingRunSpec
from halo_forge.types import Language, Limits, Problem
from halo_forge.types.events import ignore
from halo_forge.verifiers.python.processes import acts_on_process, runs_in_process

pytestmark = pytest.mark.extended

CASE = "import unittest\nclass T(unittest.TestCase):\n    def test_it(self):\n        "
PLAIN = [
    "assert sorted(f([2, 1]), key=lambda x: -x) == [2, 1] and f([]) is None",
    "import math\nassert math.isclose(f(2), 1.41) and abs(f(4) - 2) < 1e-9",
    "x = [2]\nx.append(1)\nf(x)\nassert x == [1, 2]",
    "x = f(1)\nassert x.get('a')\nx = f(2)\nassert x['a'].upper() == 'A'",
    "s = Solution()\nassert s.add(1, 2) == Solution().add(2, 1)",
    "import pytest, solution\n@pytest.mark.parametrize('n', [1])\ndef test_it(n):\n"
    "    with pytest.raises(solution.TooSmallError) as caught:\n        solution.f(n)\n    assert str(caught.value)",
    CASE + "self.assertEqual(f(1), 2)\n        self.assertIs(f(0), False)",
    "assert LIMIT == 3",
    "x = [2, 1]\nbefore = x[:]\nf(x)\nassert x == before",
    "row = [1]\nassert f([row]) == 1",
    "assert f(1",
]
NOT_PLAIN = [
    "x = f()\nx[0] = 1",
    "x = [1]\ny = f(x)\nx.append(2)\nassert y == [1]",
    "x = f()\nx += [1]",
    "row = [1]\nrows = [row]\nf(rows)\nassert row == [2]",
    "x = f()\nf()\nassert x",
    "row = dict(a=1)\nf([row])\nassert row == {}",
    "row = [1]\ntable = {'a': row}\nf(table)\nassert row == [2]",
    "row, rows = [1], []\nrows.append(row)\nf(rows)\nassert row == [2]",
    "rows = [[1]]\nfirst = rows[0]\nf(rows)\nassert first == [2]",
    "rows = [[1], [1]]\nf(rows[1:])\nassert rows == [[1], [2]]",
    "assert f(2) < 5",
    "assert f(2) * 2 == f(4)",
    "assert g(f())",
    "assert f(lambda: 1)",
    "def g(): pass\nassert f(g)",
    "assert f().name",
    "assert type(f()) == list",
    "assert Box(1) == Box(1)",
    "f()\nassert count == 1",
    "import solution\nsolution.LIMIT = 1",
    "import random\nrandom.seed(1)\nassert f()",
    "import os\nos.environ['A'] = '1'\nassert f()",
    "from unittest import mock",
    "def test_it(capsys):\n    f()\n    assert capsys.readouterr()",
    "with f():\n    pass",
    CASE + "self.assertIs(f(), f())",
    CASE + "with self.assertLogs(): f()",
]


def problem(tests: str, **fields: Any) -> Problem:
    return Problem("p", "", Language.PYTHON, tests=tests, **fields)


@pytest.mark.parametrize("tests", PLAIN)
def test_plain_tests_keep_their_own_process(tests: str) -> None:
    assert not runs_in_process(problem(tests))


@pytest.mark.parametrize("tests", NOT_PLAIN)
def test_other_tests_run_in_the_answers(tests: str) -> None:
    assert runs_in_process(problem(tests))


@pytest.mark.parametrize(
    ("tests", "acts"),
    [
        ("import io, sys\nsys.stdout = io.StringIO()\nf()", True),
        ("import os\nos.environ['A'] = '1'\nassert f()", True),
        ("import solution\nsolution.LIMIT = 1", True),
        ("from unittest import mock\nwith mock.patch('time.time'): f()", True),
        ("def test_it(capsys):\n    f()\n    assert capsys.readouterr()", True),
        (CASE + "with self.assertLogs(): f()", True),
        ("from unittest.mock import Mock\nassert f(Mock())", False),
        ("box = Box()\nbox.size = 1\nassert box.patch('capsys')", False),
        ("import random\nrandom.seed(1)\nassert f(random.random())", False),
    ],
)
def test_only_tests_that_capture_or_patch_act_on_the_process(tests: str, acts: bool) -> None:
    assert acts_on_process(problem(tests)) is acts


def test_the_reference_and_the_preamble_count() -> None:
    tests = "assert f(1) == 1"
    assert runs_in_process(problem(tests, solution="class Money:\n    def __eq__(self, other): ..."))
    assert runs_in_process(problem(tests, solution="class Scores(list): ..."))
    assert not runs_in_process(problem(tests, solution="class Node: ...\nclass Empty(ValueError): ..."))
    assert runs_in_process(problem(tests, preamble="calls = []"))
    assert runs_in_process(problem(f"secret = 1\n{tests}", preamble="def guess(n): return n == secret"))


@pytest.mark.parametrize(("tests", "choice"), [(PLAIN[0], True), (NOT_PLAIN[0], False)])
def test_the_problem_overrides_the_choice_also_after_an_export(tests: str, choice: bool) -> None:
    chosen = read_row({"tests": tests, "in_process": choice})
    exported = read_row({"ground_truth": ground_truth_of(chosen, Limits())})
    assert runs_in_process(chosen) is runs_in_process(exported) is choice


def test_neither_a_false_in_process_nor_training_changes_the_hash() -> None:
    plain = problem(PLAIN[0])
    assert plain.hash == replace(plain, in_process=False).hash == replace(plain, for_training=True).hash


@pytest.mark.parametrize(("kind", "outcome"), [(RunSpec, "accepted"), (TrainingRunSpec, "wrong_answer")])
def test_a_run_for_training_takes_no_forged_pass(kind: type[RunSpec], outcome: str, tmp_path: Path) -> None:
    forges = "class Box:\n    def __eq__(self, other): return bool(self)\n"
    (tmp_path / "answers.jsonl").write_text(json.dumps({"problem_id": "p", "text": forges}))
    rows = [{"id": "p", "prompt": "Write Box.", "language": "python", "tests": "assert Box() == 1"}]
    spec = kind(model=f"scripted:{tmp_path / 'answers.jsonl'}", prompts=rows, samples=1, output=tmp_path / "r.json")

    result = execute_in_child(spec, ignore, threading.Event())
    assert result.outcomes == {outcome: 1}
    assert ("in_process" in {caveat.kind for caveat in result.caveats}) is (kind is RunSpec)


def test_an_export_of_samples_warns_of_passes_in_one_process() -> None:
    notes: list[Any] = []
    warn_of_passes_in_process([problem(NOT_PLAIN[0])], notes.append)
    assert "the tests of 1 of 1 problem need" in str(notes.pop())
    warn_of_passes_in_process([problem(PLAIN[0]), problem(NOT_PLAIN[0])], notes.append)
    assert ["1 of 2 problems" in str(note) for note in notes] == [True]


@pytest.mark.parametrize("name", ["humaneval", "composed:50"])
def test_the_usual_sets_keep_their_protection(name: str) -> None:
    assert not any(map(runs_in_process, load_problems(name, None).problems))


def test_leetcodes_lists_keep_their_protection() -> None:
    tests = "def check(candidate):\n    assert is_same_list(candidate(head=list_node([1])), list_node([1]))\n"
    assert not runs_in_process(read_row(keys_for_file(tests, "Solution().reverse", "?")))
