"""A project that is judged by its exit status, and whose tests may stand in its editable files."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from halo_forge.answers.code_blocks import whole_files
from halo_forge.problems import load_problems
from halo_forge.types import Limits, Outcome, Sample, Verdict
from halo_forge.verifiers.verdict import judge
from support.judge.judging import Judges
from support.problems.problem_files import fault
from support.runs.running import write_lines

pytestmark = pytest.mark.extended

RUST = "pub fn double(n: i32) -> i32 { RESULT }\n"
RUST_TESTS = "\n#[cfg(test)]\nmod tests {\n    #[test]\n    fn four() { assert_eq!(super::double(4), 8); }\n}\n"
PYTHON = "def double(n):\n    return RESULT\n"
C = "int twice(int n) { return RESULT; }\nint main(void) {\n    return twice(4) != 8;\n}\n"
CHECK = 'from a import double\nassert double(4) == 8, f"it gave {double(4)}"\n'


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def write_project(path: str, source: str, test: str, **keys: Any) -> str:
    """A set with one project, whose `source` has a wrong ``RESULT``."""
    files = {path: source.replace("RESULT", "n"), "check.py": CHECK}
    reference = {path: source.replace("RESULT", "n * 2")}
    project = {"files": files, "editable": [path], "reference": reference, "test": test, "exit_status": True}
    write_lines("p.jsonl", [{"id": "a", "prompt": "Fix it.", "project": project | keys}])
    return "p.jsonl"


def verdicts_of(judges: Judges, file: str, path: str, *sources: str) -> list[Verdict]:
    problem = load_problems(file).problems[0]
    verifier = judges.verifier(problem.language, Limits())
    return [judge(verifier, problem.in_try(), Sample("a", 0, whole_files({path: source}))) for source in sources]


def test_an_exit_status_decides_and_only_the_user_sees_the_output(judges: Judges) -> None:
    file = write_project("a.py", PYTHON, "$PYTHON check.py  # a comment")
    right, wrong = verdicts_of(
        judges, file, "a.py", *(PYTHON.replace("RESULT", result) for result in ("n + n", "n + 1"))
    )

    assert (right.outcome, wrong.outcome) == (Outcome.ACCEPTED, Outcome.WRONG_ANSWER)
    assert wrong.detail.endswith("it gave 5")
    assert "all" in wrong.errors
    assert "gave" not in wrong.errors
    assert "remove 'expected_tests'" in fault(write_project("a.py", PYTHON, "true", expected_tests=["a"]))


@pytest.mark.parametrize("keys", [{}, {"exit_status": False, "test": './a > "$REPORT"'}], ids=["status", "report"])
def test_rust_is_judged_by_the_given_tests_whatever_tests_the_answer_has(judges: Judges, keys: dict[str, Any]) -> None:
    file = write_project("a.rs", RUST + RUST_TESTS, **{"test": "./a", "build": "rustc --test a.rs"} | keys)
    right, wrong = RUST.replace("RESULT", "n + n"), RUST.replace("RESULT", "n + 1")
    own_tests = RUST_TESTS.replace("four", "other").replace("8", "5")

    verdicts = verdicts_of(judges, file, "a.rs", right, right + own_tests, wrong, wrong + own_tests)
    assert [verdict.passed for verdict in verdicts] == [True, True, False, False]


def test_rust_tests_that_the_reference_changes_are_not_put_back(judges: Judges) -> None:
    fixed = RUST.replace("RESULT", "n * 3") + RUST_TESTS.replace("8", "12")
    file = write_project("a.rs", RUST + RUST_TESTS, "rustc --test a.rs && ./a", reference={"a.rs": fixed})
    assert verdicts_of(judges, file, "a.rs", fixed)[0].passed


@pytest.mark.nightly(after=2)
@pytest.mark.parametrize(
    ("path", "source", "test", "is_kept"),
    [
        ("a.py", PYTHON, "$PYTHON check.py", True),
        ("a.py", f"{PYTHON}\nif double(4) != 8:\n    raise SystemExit(1)\n", "$PYTHON a.py", False),
        (
            "a.py",
            f'"""\n>>> double(4)\n8\n"""\n{PYTHON}',
            "$PYTHON -m doctest a.py",
            False,
        ),
        ("a.c", C, "gcc a.c && ./a.out", False),
        ("a.rs", RUST + RUST_TESTS, "rustc --test a.rs && ./a", True),
        ("a.rs", f"mod inner {{\n{RUST}{RUST_TESTS}}}\n", "rustc --test a.rs && ./a", False),
    ],
    ids=["hidden", "script", "doctest", "main", "restored", "nested"],
)
def test_data_check_proves_no_project_whose_tests_can_be_deleted(
    path: str, source: str, test: str, is_kept: bool
) -> None:
    arguments = ["data", "check", write_project(path, source, test), "--output", "keep.txt", "--workers", "1"]
    done = subprocess.run([sys.executable, "-m", "halo_forge", *arguments], capture_output=True, text=True, check=True)

    findings = json.loads(Path("keep.audit.jsonl").read_text())["findings"]
    assert list(findings) == ([] if is_kept else ["deleted_tests_pass"])
    assert ("not proved" not in done.stdout) is is_kept
