"""What shows that a failure may not be the model's: the references, and the other readings of an answer."""

import subprocess
import sys
from pathlib import Path

import pytest

import halo_forge as hf
from halo_forge.results.schema import Result
from support.problems.problem_files import write

pytestmark = pytest.mark.usefixtures("sandbox")

# For each problem: the value that its tests expect, and the answer. Every reference returns 1.
PROBLEMS = {
    "broken": (2, "    return 1\n"),
    "hard": (1, "```\ndef f(): return 1\n```\nBetter:\n```\ndef f(): return 0\n```"),
    "solved": (2, "    return 2\n"),
}


@pytest.fixture(scope="module")
def result(tmp_path_factory: pytest.TempPathFactory) -> Result:
    folder = tmp_path_factory.mktemp("unsolved")
    shared = {"prompt": "def f():\n", "canonical_solution": "    return 1\n"}
    rows = [
        {"task_id": name, "test": f"def check(f):\n    assert f() == {value}", "generation": answer, **shared}
        for name, (value, answer) in PROBLEMS.items()
    ]
    file = write(folder / "rows.jsonl", *rows)  # HumanEval-X's samples repeat their problems
    return hf.score(file, prompts=file, workers=1, output=folder / "r.json")


def test_only_an_unsolved_problem_whose_reference_fails_is_named(result: Result) -> None:
    (caveat,) = (caveat for caveat in result.caveats if caveat.kind == "reference_fails")
    assert "1 unsolved problem (broken)" in caveat.what


def test_the_tool_lists_an_answer_that_passes_in_another_reading(result: Result) -> None:
    command = [sys.executable, "-m", "tools.readings", result.path]
    assert subprocess.check_output(command, cwd=Path(__file__).parents[3], text=True).splitlines() == [
        "hard #0: wrong_answer, but passes: block 1, as a whole",
        "1 of 2 failed answers pass in another reading",
    ]
