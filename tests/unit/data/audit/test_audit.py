"""`data check` finds tests that cannot tell right from wrong, resumes, and writes the ids worth keeping."""

from __future__ import annotations

import ast
import json
import threading
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from halo_forge.cli.commands.tools import CheckOptions
from halo_forge.cli.handlers.data_check import check_set
from halo_forge.data.audit.mutants import mutants
from halo_forge.data.audit.problem import AuditFinding, Auditor, ProblemAudit
from halo_forge.data.audit.run import AuditFiles, audit_set
from halo_forge.data.audit.several_answers import why_needs_checker
from halo_forge.data.audit.submissions import SubmissionJudge
from halo_forge.errors import Cancelled, UserError
from halo_forge.problems import load_problems
from halo_forge.runs.session.judging import Judging, open_judging
from halo_forge.runs.spec import JudgingSettings
from halo_forge.types import Case, Language, Outcome, Problem, SampleForm, Submission, Verdict
from halo_forge.types.events import Counted, Event

DOUBLE = Problem(
    "double",
    "Print twice the number.",
    Language.PYTHON,
    cases=(Case("1\n", "2\n"), Case("4\n", "8\n")),
    solution="print(2 * int(input()))",
)
SIGN = Problem(
    "sign",
    'def sign(x):\n    """1, 0 or -1."""\n',
    Language.PYTHON,
    prompt_is_code=True,
    entry_point="sign",
    tests="assert sign(1) == 1\nassert sign(0) == 0\nassert sign(-1) == -1\n",
    solution="    if x > 0:\n        return 1\n    if x < 0:\n        return -1\n    return 0\n",
    solution_form=SampleForm.COMPLETION,
)
WRONG = (Outcome.WRONG_ANSWER,)


@pytest.fixture(scope="module")
def judging() -> Iterator[Judging]:
    problems = replace(load_problems("humaneval", 1), problems=(DOUBLE, SIGN))
    with open_judging(problems, JudgingSettings(workers=1), lambda _: None, threading.Event()) as opened:
        yield opened


def audit(judging: Judging, problem: Problem, *, with_mutants: bool = False) -> ProblemAudit:
    return Auditor(judging.verifier, judging.context.limits, with_mutants=with_mutants).audit(problem)


def submitted(source: str, *expected: Outcome) -> Problem:
    return replace(DOUBLE, submissions=(Submission("it.py", Language.PYTHON, source, expected),))


CASES = {
    "a sound program": (DOUBLE, None),
    "a sound function": (SIGN, None),
    "no input, so a constant is right": (replace(DOUBLE, cases=(Case("", "2"),), solution="print(2)"), None),
    "a wrong submission that is caught": (submitted("print(int(input()) + 1)", *WRONG), None),
    "no tests": (replace(DOUBLE, cases=()), AuditFinding.NO_TESTS),
    "a fault": (replace(DOUBLE, fault="unreadable"), AuditFinding.NOT_JUDGED),
    "a wrong reference": (replace(DOUBLE, solution="print(3)"), AuditFinding.REFERENCE_FAILS),
    "no output": (replace(DOUBLE, cases=(Case("1", ""),), solution=None), AuditFinding.EMPTY_PASSES),
    "a call without an assertion": (replace(SIGN, tests="sign(1)\n"), AuditFinding.EMPTY_PASSES),
    "tests that only print": (replace(SIGN, tests="print(sign(1) + 1 == 2)\n"), AuditFinding.EMPTY_PASSES),
    "one output": (replace(DOUBLE, cases=(Case("1", "2\n"), Case("01", "2"))), AuditFinding.CONSTANT_PASSES),
    "one output, in C": (
        replace(DOUBLE, language=Language.C, cases=DOUBLE.cases[:1], solution=None),
        "constant_passes",
    ),
    "one result": (replace(SIGN, tests="assert sign(-1) == -1\nassert -1 == sign(-2)\n"), AuditFinding.CONSTANT_PASSES),
    "only truth": (replace(SIGN, tests="assert sign(1)\n", solution=None), AuditFinding.CONSTANT_PASSES),
    "a wrong submission": (submitted("print(2 * int(input()) % 10)", *WRONG), AuditFinding.WRONG_SUBMISSION_PASSES),
    "a right submission": (
        submitted("print(2.0 * int(input()))", Outcome.ACCEPTED),
        AuditFinding.RIGHT_SUBMISSION_FAILS,
    ),
    "several answers": (replace(DOUBLE, prompt="If there are several, print any."), AuditFinding.NEEDS_CHECKER),
}


@pytest.mark.parametrize(("problem", "finding"), CASES.values(), ids=CASES.keys())
def test_what_is_found(judging: Judging, problem: Problem, finding: AuditFinding | None) -> None:
    assert list(audit(judging, problem).findings) == ([] if finding is None else [finding])


def test_a_reference_that_passes_only_once_is_flaky(judging: Judging) -> None:
    class Unsteady:
        name, languages = "unsteady", frozenset[Language]()
        outcomes = iter([Outcome.ACCEPTED, Outcome.TIME_LIMIT])

        def verify(self, problem: Problem, _: object) -> Verdict:
            return Verdict(problem.id, 0, next(self.outcomes), compiled=True)

    assert list(audit(replace(judging, verifier=Unsteady()), DOUBLE).findings) == [AuditFinding.FLAKY]


def test_weaker_tests_catch_fewer_mutants(judging: Judging) -> None:
    strong = audit(judging, SIGN, with_mutants=True)
    assert (strong.mutants_caught, strong.mutants_missed, strong.findings) == (7, [], {})
    weak = audit(judging, replace(SIGN, tests="assert sign(9) > sign(-9)\n"), with_mutants=True)
    assert (weak.mutants_caught, list(weak.findings)) == (0, [AuditFinding.MUTANTS_PASS])
    assert "line 3: x > 0 -> x >= 0" in (weak.mutants_missed or ())


def test_a_mutant_has_one_change_in_code_that_runs() -> None:
    source = "def f(x: int | None):\n    assert x > 0\n    return not min(x)\nif __name__ == '__main__':\n    f(1)"
    tree = ast.parse(source)
    assert [mutant.source for mutant in mutants(tree, 9, runs_as_main=False)] == [
        source.replace("not", "not not"),
        source.replace("min", "max"),
    ]
    assert len(mutants(tree, 9)) == 3
    assert mutants(tree, 2) == mutants(tree, 2) != mutants(tree, 9)


@pytest.mark.parametrize(
    ("statement", "is_needed"),
    [
        ("If there are multiple optimal solutions, you may output\nany of them.", True),
        ("Any valid arrangement will be accepted.", True),
        ("You can return the answer in **any order**.", True),
        ("Your answer may have an absolute or relative error of $10^{-6}$.", True),
        ("You may apply the operations in any order. Print the largest sum.", False),
        ("Return true if the words can be joined in any order.", False),
        ("If there are several answers, print the smallest.", False),
        ("Do not print any spaces.", False),
    ],
)
def test_the_statement_shows_that_a_checker_is_needed(statement: str, is_needed: bool) -> None:
    problem = replace(DOUBLE, prompt=statement, cases=(Case("1", "0.5"),))
    assert (why_needs_checker(problem, None) is not None) == is_needed


@pytest.mark.parametrize(("printed", "says"), [("2 0.333333", "order"), ("0.3333333 2", "digits"), ("0.4 2", None)])
def test_a_reference_that_is_nearly_right_shows_it_too(printed: str, says: str | None) -> None:
    verdict = Verdict("double", 0, Outcome.WRONG_ANSWER, compiled=True, case=1, stdout=printed)
    found = why_needs_checker(replace(DOUBLE, cases=(Case("1", "0.333333 2"),)), verdict)
    assert found is None if says is None else says in str(found)


def test_an_audit_goes_on_and_repeats_only_what_changed(
    judging: Judging, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    files = AuditFiles.at(tmp_path / "keep.txt")

    class CancelAfterOneAudit(threading.Event):
        def is_set(self) -> bool:
            return files.lines.stat().st_size > 0

    def already(*problems: Problem, cancel: threading.Event | None = None, **options: Any) -> int:
        events: list[Event] = []
        of_problems = replace(judging, problems=replace(judging.problems, problems=problems))
        audit_set(of_problems, files, events.append, cancel or threading.Event(), **options)
        return next(event.done for event in events if isinstance(event, Counted))

    with pytest.raises(Cancelled):
        already(DOUBLE, SIGN, cancel=CancelAfterOneAudit())
    with files.lines.open("ab") as lines:
        lines.write(b'{"id": "si')  # as after a kill
    assert already(DOUBLE, SIGN) == 1
    assert already(SIGN) == 1
    assert already(DOUBLE, SIGN) == 2
    assert already(replace(DOUBLE, solution="print(3)"), SIGN) == 1
    assert files.ids.read_text() == "sign\n"
    assert already(SIGN, fresh=True) == 0
    assert already(SIGN, with_mutants=True) == 0

    in_php = replace(SIGN, submissions=(Submission("it.php", Language.PHP, "", WRONG),))
    for reason, kept in (("no php", 0), ("no php", 1), ("a broken php", 0)):
        monkeypatch.setattr(SubmissionJudge, "tools", lambda *_, reason=reason: reason)
        assert already(in_php) == kept


def test_the_command(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    monkeypatch.chdir(tmp_path)
    rows = [
        {"id": name, "prompt": "Write f.", "tests": tests, "entry_point": "f", "solution": "def f(x): return x"}
        for name, tests in {"good": "assert f(1) == 1\nassert f(2) == 2", "[weak]": "assert f(1) == 1"}.items()
    ]
    Path("own.jsonl").write_text("".join(f"{json.dumps(row)}\n" for row in rows))
    assert check_set(CheckOptions(problem_set="own.jsonl")) == 0
    shown = " ".join(capsys.readouterr().out.split())
    assert "2 of 2 reference solutions pass" in shown
    assert "a constant passes 1 [weak]: it returns 1 1 of 2 problems worth keeping" in shown
    assert Path("results/own.keep.txt").read_text() == "good\n"
    Path("notes.txt").write_text("mine")
    for taken in ("notes.txt", "own.jsonl"):
        with pytest.raises(UserError, match="--output"):
            check_set(CheckOptions(problem_set="own.jsonl", output=taken))
    assert Path("notes.txt").read_text() == "mine"
