"""Kattis problem packages are read as their format says, and their submissions get their verdicts."""

from pathlib import Path

import pytest

from halo_forge import Judge
from halo_forge.cli.commands.tools import CheckOptions
from halo_forge.cli.handlers.data_check import check_set
from halo_forge.errors import ProblemFileError
from halo_forge.problems import load_problems
from halo_forge.types import Case, Language, LimitOverrides, Match, Outcome, OutputComparison, Problem, TestStyle
from halo_forge.verifiers.output_comparison import difference

NEW = "problem_format_version: 2025-09\n"
BASE = {
    "problem.yaml": "name: Pairs\n",
    "problem_statement/problem.sv.tex": "\\problemname{Par}\nSkriv.\n",
    "problem_statement/problem.en.tex": "\\problemname{Pair}\n% the answer is 1 and n - 1\nPrint a pair.\n",
    "data/sample/1.in": "5\n",
    "data/sample/1.ans": "1 4\n",
    "data/secret/a/1.in": "8\n",
    "data/secret/a/1.ans": "1 7\n",
}
VALIDATOR = """import sys
a, b = map(int, input().split())
sys.exit(42 if a != b and a + b == int(open(sys.argv[1]).read()) else 43)
"""


def write(directory: Path, files: dict[str, str]) -> str:
    for name, text in (BASE | files).items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)
    return str(directory)


def read(directory: Path, files: dict[str, str]) -> Problem:
    return load_problems(write(directory / "pair", files)).problems[0]


def test_a_legacy_package(tmp_path: Path) -> None:
    problem = read(tmp_path, {"data/secret/b/1.in": "8\n", "data/secret/b/1.ans": "1 7\n"})
    assert (problem.id, problem.any_language, problem.test_style) == ("pair", True, TestStyle.OUTPUT)
    assert problem.cases == (Case("5\n", "1 4\n"), Case("8\n", "1 7\n"))
    assert problem.comparison == OutputComparison(Match.TOKENS, case_sensitive=False)
    assert problem.prompt.startswith("# Pair\n\nPrint a pair.\n\nSample input 1:\n```\n5\n```\n\nSample output 1:")


def test_a_package_of_2025(tmp_path: Path) -> None:
    files = {
        "problem.yaml": NEW + "type: [scoring, interactive]\nlimits: {time_limit: 2, memory: 256}\nconstants: {n: 9}",
        "problem_statement/problem.en.md": "Up to {{n}}.",
        "data/sample/1.interaction": "<hello\n>1 4\n",
        "data/secret/a/test_group.yaml": "max_score: 30\nscore_aggregation: min\noutput_validator_args: [a, 1]",
        "output_validator/helper.h": "int n = {{n}};",
        "output_validator/other.cc": "int other;",
        "output_validator/validate.cc": "int main() {}",
    }
    problem = read(tmp_path, files)
    assert problem.interactor is not None
    assert (problem.interactor.main, problem.interactor.files["helper.h"]) == ("validate.cc", "int n = 9;")
    assert problem.cases[1] == Case("8\n", "1 7\n", ("a", "1"), 30)
    assert problem.limits == LimitOverrides(2, 256)
    assert "Up to 9." in problem.prompt
    assert "<hello" in problem.prompt
    assert "Sample input" not in problem.prompt  # it is the interactor's secret


def test_points_and_ignored_samples_of_a_legacy_package(tmp_path: Path) -> None:
    files = {
        "problem.yaml": "type: scoring\nvalidation: custom score\nvalidator_flags: x",
        "output_validators/v.py": VALIDATOR,
        "data/testdata.yaml": "grader_flags: ignore_sample",
        "data/secret/a/testdata.yaml": "range: 0 10\ngrader_flags: min\noutput_validator_flags: y z",
    }
    assert read(tmp_path, files).cases == (Case("8\n", "1 7\n", ("x", "y", "z"), 10),)


@pytest.mark.parametrize(
    ("flags", "expected", "right", "wrong"),
    [
        ("", "Yes 1\n", b"YES\n1", b"yes 1.0"),
        ("case_sensitive", "Yes 1\n", b"Yes\n1", b"yes 1"),
        ("space_change_sensitive", "Yes 1\n", b"yes 1\n", b"Yes  1\n"),
        ("float_tolerance 1e-2", "a 0.5 1000\n", b"A\n0.505\n1.009e3", b"a 0.52 1000"),
        ("float_absolute_tolerance 1e-2", "1000\n", b"1000.005", b"1001"),
        ("float_relative_tolerance 1e-2", "0.01\n", b"0.01005", b"0.011"),
        ("float_tolerance 1", "1 x=1\n", b"1.5 x=1", b"nan x=1"),
    ],
)
def test_the_default_validator(tmp_path: Path, flags: str, expected: str, right: bytes, wrong: bytes) -> None:
    comparison = read(tmp_path, {"problem.yaml": f"validator_flags: {flags}"}).comparison
    assert difference(expected, right, comparison) is None
    assert difference(expected, wrong, comparison) is not None


@pytest.mark.parametrize(
    ("files", "message"),
    [
        ({"problem.yaml": NEW + "type: multi-pass"}, "multi-pass problems are not supported"),
        ({"include/default/a.h": ""}, "include/"),
        ({"problem.yaml": "a: ["}, "problem.yaml is not valid YAML"),
        ({"problem.yaml": "validation: custom"}, "0 output validators"),
        ({"problem.yaml": NEW + "type: interactive"}, "has no output validator"),
        ({"problem.yaml": "validator_flags: float_tolerance"}, "lacks its number"),
        ({".timelimit": "soon"}, "its time limit is 'soon'"),
        ({"data/secret/2.in": ""}, "data/secret/2.ans can't be read"),
        ({"data/secret/a/1.yaml": "args: [x]"}, "arguments for the submission"),
    ],
)
def test_what_cannot_be_judged_is_named(tmp_path: Path, files: dict[str, str], message: str) -> None:
    with pytest.raises(ProblemFileError, match=message):
        read(tmp_path, files)


def test_no_file_from_outside_enters_a_prompt(tmp_path: Path) -> None:
    (tmp_path / "private.tex").write_text("private")
    with pytest.raises(ProblemFileError, match="leads out of the package"):
        read(tmp_path, {"problem_statement/problem.en.tex": "\\input{../../private}"})


def test_a_contest_is_a_set(tmp_path: Path) -> None:
    write(tmp_path / "day1" / "a", {".timelimit": "1.5\n"})
    write(tmp_path / "day1" / "b", {"problem.yaml": NEW + "type: multi-pass"})
    write(tmp_path / "day2" / "a", {})
    problems = load_problems(str(tmp_path))
    assert [(problem.id, problem.limits.cpu_s) for problem in problems.problems] == [
        ("day1/a", 1.5),
        ("day1/b", None),
        ("day2/a", None),
    ]
    assert [(one.kind, one.problems) for one in problems.caveats] == [("no_time_limit", 1), ("unjudgeable", 1)]
    assert load_problems(str(tmp_path), 1).caveats == ()


def test_the_verdicts_that_folders_and_rules_state(tmp_path: Path) -> None:
    names = ["accepted/a.py", "accepted/a.hs", "brute_force/a.cc", "mixed/a.py", "mixed/b.py", "unknown/a.py"]
    rules = "mixed: {permitted: [AC, TLE]}\n'*/{b,c}.py': {required: [TLE]}"
    problem = read(tmp_path, {**{f"submissions/{name}": "1" for name in names}, "submissions/submissions.yaml": rules})
    assert [(one.name, one.language, one.expected[:2]) for one in problem.submissions] == [
        ("accepted/a.hs", None, (Outcome.ACCEPTED,)),
        ("accepted/a.py", Language.PYTHON, (Outcome.ACCEPTED,)),
        ("brute_force/a.cc", Language.CPP, (Outcome.TIME_LIMIT, Outcome.RUNTIME_ERROR)),
        ("mixed/a.py", Language.PYTHON, (Outcome.ACCEPTED, Outcome.TIME_LIMIT)),
        ("mixed/b.py", Language.PYTHON, (Outcome.TIME_LIMIT,)),
    ]


@pytest.mark.extended
def test_data_check_holds_submissions_against_their_folders(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    files = {
        "problem.yaml": "validation: custom",
        "output_validators/v/build": "#!/bin/sh\necho 'read a b; [ $a != $b ] && exit 42; exit 43' > made.sh\n",
        "output_validators/v/run": "#!/bin/sh\n. ./made.sh\n",
        "submissions/accepted/other.sh": "read n; echo $((n - 2)) 2",
        "submissions/accepted/other.hs": "",
        "submissions/run_time_error/raises.py": "1 / 0",
        "submissions/wrong_answer/halves.py": "n = int(input())\nprint(n // 2, n - n // 2)",
    }
    options = CheckOptions(problem_set=write(tmp_path / "pair", files), output=str(tmp_path / "keep.txt"))
    assert check_set(options) == 0
    assert "3 of 3 submissions get their published verdict" in capsys.readouterr().out
    write(tmp_path / "pair", {"problem.yaml": "validation: custom", "submissions/wrong_answer/a.py": "print(1, 2)"})
    assert check_set(options) == 1
    assert "pair wrong_answer/a.py: accepted, not wrong_answer" in capsys.readouterr().out


@pytest.mark.extended
def test_each_group_has_its_own_flags_of_the_default_validator(tmp_path: Path) -> None:
    problem = read(tmp_path, {"data/secret/a/testdata.yaml": "output_validator_flags: float_tolerance 0.5"})
    only_in_group = "n = int(input()); print(1, 4 if n == 5 else 7.25)"
    with Judge(workers=1) as judge:
        verdicts = judge.batch([only_in_group, "print(1, int(input()) - 0.75)"], [problem] * 2)
    assert [(verdict.passed, verdict.detail[:6]) for verdict in verdicts] == [(True, ""), (False, "case 1")]


@pytest.mark.extended
def test_the_output_limit_is_the_packages(tmp_path: Path) -> None:
    problem = read(tmp_path, {"problem.yaml": "name: Pairs\nlimits: {output: 1}"})
    with Judge(workers=1) as judge:
        (verdict,) = judge.batch(["print(1, int(input()) - 1, ' ' * 2_000_000)"], [problem])
    assert verdict.outcome is Outcome.OUTPUT_LIMIT
    assert problem.hash == read(tmp_path, {}).hash


@pytest.mark.parametrize(("version", "may_be_wrong"), [("", True), (NEW, False)])
def test_a_slow_submission_of_a_legacy_package_may_be_wrong(tmp_path: Path, version: str, may_be_wrong: bool) -> None:
    files = {"problem.yaml": f"{version}name: Pairs", "submissions/time_limit_exceeded/a.py": "print(1)"}
    assert (Outcome.WRONG_ANSWER in read(tmp_path, files).submissions[0].expected) == may_be_wrong


@pytest.mark.parametrize("source", ["print 'no'", "raw_input()", "try: pass\nexcept OSError, e: pass"])
def test_python_2_is_named_and_not_run(tmp_path: Path, source: str) -> None:
    assert read(tmp_path, {"submissions/accepted/a.py": source}).submissions[0].language is None
    with pytest.raises(ProblemFileError, match="is in Python 2"):
        read(tmp_path, {"problem.yaml": "validation: custom", "output_validators/v/v.py": source})


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-16-le"])
def test_a_package_that_was_saved_on_windows_is_the_same_problem(tmp_path: Path, encoding: str) -> None:
    clean = read(tmp_path, {})
    for file in filter(Path.is_file, tmp_path.rglob("*")):
        file.write_bytes(file.read_text().encode(encoding))
    assert load_problems(str(tmp_path)).problems[0] == clean


def test_a_line_that_powershell_has_appended_is_named(tmp_path: Path) -> None:
    read(tmp_path, {})
    with next(tmp_path.rglob("*.ans")).open("ab") as answer:
        answer.write("5\r\n".encode("utf-16-le"))
    with pytest.raises(ProblemFileError, match=r"\.ans: it has NUL bytes"):
        load_problems(str(tmp_path))
