"""Stored texts and verdicts are reused only for the same prompts and problems."""

from __future__ import annotations

from dataclasses import Field, dataclass, fields, replace
from pathlib import Path
from typing import Any

import pytest

from halo_forge.models.base import SamplingSettings
from halo_forge.results.reading.companion_files import verdict_mismatch
from halo_forge.results.reading.find import load_results
from halo_forge.runs.resuming.digests import prompt_digest, verdict_digest
from halo_forge.types import Language, Problem, SamplingOverrides
from halo_forge.types.calls import Calls
from halo_forge.types.problem import Case, Checker, Convention, CustomTest, LimitOverrides, OutputComparison
from halo_forge.types.problem_fields import Decides, use_of
from halo_forge.types.project import Instance, MaskedFunction, Project, Tree
from support.runs.running import (
    RIGHT,
    WRONG,
    read_json,
    read_lines,
    run,
    write_answers,
    write_lines,
    write_problems,
)

pytestmark = pytest.mark.usefixtures("folder")
PROBLEM = Problem("a", "Return one.", Language.PYTHON, tests="assert first() == 1")
PROJECT = Project(Tree({"a.py": b"", "test.py": b""}), editable=("a.py",), test="true")
CHECKER = Checker(Convention.KATTIS, {}, "check.py")
RECORDS: dict[str, Any] = {  # any other field takes a text as well
    "cases": (Case("", ""),),
    "comparison": OutputComparison(tolerance=1),
    "custom": CustomTest("true"),
    "sampling": SamplingOverrides(top_p=0.5),
    "limits": LimitOverrides(output_bytes=1),
    "in_process": False,
    "checker": CHECKER,
    "interactor": CHECKER,
    "project": PROJECT,
    "own_work": PROJECT,
    "calls": Calls("f", ()),
    "blank": MaskedFunction("f", 1, (), ""),
    "instance": Instance("i", "a/b", "1234567", "", "", (), (), "pytest"),
}


def changed(record: Any, name: str) -> Any:
    return replace(record, **{name: RECORDS.get(name, "other")})


def asked(problem: Problem, *, is_agent: bool = False, seed: int = 0) -> str:
    return prompt_digest(problem, SamplingSettings(seed=seed), is_agent=is_agent)


@pytest.mark.parametrize("field", fields(Problem), ids=lambda field: field.name)
def test_a_field_changes_the_digest_if_it_declares_that_it_decides_verdicts(field: Field[Any]) -> None:
    is_same = verdict_digest(changed(PROBLEM, field.name)) == verdict_digest(PROBLEM)
    assert is_same == (use_of(field).decides is Decides.NO)


@pytest.mark.parametrize("name", [field.name for field in fields(Case)])
def test_each_field_of_a_case_decides_verdicts(name: str) -> None:
    before, after = (replace(PROBLEM, cases=(case,)) for case in (Case("", ""), changed(Case("", ""), name)))
    assert verdict_digest(before) != verdict_digest(after)


def test_a_new_field_counts_once_it_is_used() -> None:
    @dataclass(frozen=True)
    class Later(Problem):
        new: int = 0

    later = Later(PROBLEM.id, PROBLEM.prompt, PROBLEM.language, tests=PROBLEM.tests)
    assert verdict_digest(later) == verdict_digest(PROBLEM)
    assert verdict_digest(replace(later, new=1)) != verdict_digest(PROBLEM)


def test_the_digests_that_runs_have_stored_stay_valid() -> None:
    assert verdict_digest(PROBLEM) == "1133861e6b845edc"
    assert asked(PROBLEM) == "eee94d9aedf47555"
    assert asked(PROBLEM, is_agent=True) == "8bb787abfa5ce014"


@pytest.mark.parametrize("is_agent", [False, True])
def test_a_prompt_has_the_tested_names_but_neither_expected_values_nor_the_seed(is_agent: bool) -> None:
    usual = asked(PROBLEM, is_agent=is_agent)
    assert asked(replace(PROBLEM, tests="assert first() == 2"), is_agent=is_agent, seed=1) == usual
    assert asked(replace(PROBLEM, tests="assert second() == 1"), is_agent=is_agent) != usual
    assert asked(replace(PROBLEM, solution="def frist(): pass"), is_agent=is_agent) != usual


def test_an_agent_is_asked_about_the_files_that_it_sees() -> None:
    def with_files(files: dict[str, str]) -> str:
        return asked(replace(PROBLEM, tests=None, project=replace(PROJECT, files=files)), is_agent=True)

    assert with_files({"test.py": "corrected"}) == with_files({})
    assert with_files({"a.py": "a hint"}) != with_files({})


def test_a_changed_reference_needs_new_verdicts() -> None:
    write_problems("a")
    write_answers(a=[RIGHT])
    run()
    write_problems("a", solution="echo ok")
    assert "because the tests have changed ('a')" in run()[1].notes[0]
    assert run()[0].solved == 1


def test_an_older_run_gets_only_the_digests_that_were_observed() -> None:
    def digests(kind: str) -> set[str]:
        return set(read_json("r.run.json")["problems"][kind])

    write_problems("ab")
    write_answers(a=[RIGHT], b=[RIGHT])
    run(limit=1)
    stored = read_json("r.run.json")
    del stored["problems"]["asked"], stored["problems"]["judged"]
    write_lines("r.run.json", [stored])

    run(samples=3)
    assert digests("asked") == digests("judged") == {"b"}
    run(rejudge=True)
    assert digests("asked") == {"b"}
    assert digests("judged") == {"a", "b"}


def test_a_result_notices_other_verdicts_with_the_same_counts() -> None:
    write_problems("a")
    write_answers(a=[RIGHT, WRONG])
    result, _ = run()
    lines = read_lines("r.samples.jsonl")
    write_lines("r.samples.jsonl", reversed(lines))
    assert verdict_mismatch(result) is None

    write_lines("r.samples.jsonl", (line | {"index": 1 - line["index"]} for line in lines))
    assert str(verdict_mismatch(result)) == "counts 2 verdicts in r.samples.jsonl, which has other verdicts"
    assert verdict_mismatch(result.model_copy(update={"verdict_digests": None})) is None


def test_a_repeated_line_counts_once_and_that_of_another_run_counts_too() -> None:
    write_problems("a")
    write_answers(a=[RIGHT, WRONG])
    run()
    run(output="other.json")
    Path("all.jsonl").write_text(2 * Path("r.samples.jsonl").read_text() + Path("other.samples.jsonl").read_text())
    assert load_results(["all.jsonl"]).results[0].problems["a"].n == 4
