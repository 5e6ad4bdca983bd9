"""What shows that a failure may not be the model's: the references, and the other readings of an answer."""

import subprocess
import sys
from pathlib import Path

import pytest

import halo_forge as hf
from halo_forge.results.schema import Result
from halo_forge.runs.session import failing_references
from support.problems.problem_files import write
from support.runs.running import run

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


def test_a_problem_whose_reference_fails_is_left_out_whether_it_is_solved_or_not(result: Result) -> None:
    (caveat,) = (caveat for caveat in result.caveats if caveat.kind == "unjudgeable")
    assert (caveat.problems, list(result.problems or {})) == (2, ["hard"])


def test_a_run_that_keeps_its_problems_names_only_an_unsolved_one_whose_reference_fails(
    result: Result, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(failing_references, "runs_tests", lambda _: False)
    file = str(Path(result.path).with_name("rows.jsonl"))
    kept, _ = run(samples_file=file, prompts=file, output=tmp_path / "r.json")

    (caveat,) = (caveat for caveat in kept.caveats if caveat.kind == "reference_fails")
    assert "1 unsolved problem (broken)" in caveat.what


def test_the_tool_lists_an_answer_that_passes_in_another_reading(result: Result) -> None:
    command = [sys.executable, "-m", "tools.readings", result.path]
    assert subprocess.check_output(command, cwd=Path(__file__).parents[3], text=True).splitlines() == [
        "hard #0: wrong_answer, but passes: block 1, as a whole",
        "1 of 1 failed answers pass in another reading",
    ]
