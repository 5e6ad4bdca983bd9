"""Which tests a review shows, and with which messages."""

from __future__ import annotations

from dataclasses import replace

import msgspec
import pytest

from halo_forge.problems.jsonl import StoredProblem, to_stored
from halo_forge.problems.projects.commits import commit_project
from halo_forge.report.content.review import Review
from halo_forge.results.near_misses import NearMiss, _distance, _near_miss
from halo_forge.tasks.project.verifier import _failure_details
from halo_forge.types import Language, Outcome, Problem, Sample, Verdict
from halo_forge.types.project import Commit, Tree
from halo_forge.verifiers.base import VerdictBuilder
from halo_forge.verifiers.frameworks import reports

TASK = StoredProblem("0123456789", "", "python", tests_to_fix=("z",))


def failing(names: str) -> Verdict:
    source = "    a line of the test\n" * 200
    tests = [reports.TestResult(name, reports.Status.FAILED, f"{source}>   assert {name}\n{source}") for name in names]
    build = VerdictBuilder(Sample(TASK.id, 0, "")).build
    return build(
        Outcome.WRONG_ANSWER, compiled=True, detail=_failure_details(tests, 20), passed=20 - len(tests), total=20
    )


def test_each_of_many_long_messages_keeps_its_assertion() -> None:
    miss = _near_miss(TASK, [failing("abcdefghij")])
    assert miss is not None
    assert [message[-8:] for message in miss.messages.values()] == [f"assert {name}" for name in "abcdefghij"]


def test_only_a_patch_that_is_known_to_pass_a_test_clears_it() -> None:
    broken = failing("abcdefghijklz")
    assert _near_miss(TASK, [broken]) is None
    miss = _near_miss(TASK, [broken, failing("az"), failing("bz")])
    assert miss is not None
    assert list(miss.messages) == ["z"]
    assert not any("drop-test" in lines for _, lines in Review.edits(miss))  # no other test fails without the fix


def test_a_task_says_what_its_best_patch_fixed_and_broke_and_the_nearest_comes_first() -> None:
    task = replace(TASK, tests_to_fix=("x", "y", "z"))
    patches = (["xyz"], ["xyz", "zabc"], ["yz"], ["z"])
    misses = sorted(filter(None, (_near_miss(task, list(map(failing, each))) for each in patches)), key=_distance)
    assert [Review.heading(miss).partition("patch ")[2] for miss in misses] == [
        "fixed 2 of 3 tests, and broke none",
        "fixed 2 of 3 tests, and broke 3",
        "fixed 1 of 3 tests, and broke none",
        "fixed 0 of 3 tests, and broke none",
    ]
    assert ["drop-test" in str(list(Review.edits(miss))) for miss in misses] == [True, True, True, False]


@pytest.mark.parametrize(
    ("path", "source", "reported", "label"),
    [
        ("a_test.go", "func TestB(t *testing.T) {\n\tcheck(t)\n}", "example.org/a.TestB/dash", "Source"),
        ("tests/a.rs", "#[test]\nfn adds() {\n    check();\n}", "a::adds", "Source"),
        ("ATest.java", "  @Test\n  void adds() {\n    check();\n  }", "org.ATest.adds", "Source"),
        ("a.test.js", "it('adds up', () => {\n  check();\n});", "sum adds up", "Source"),
        ("a_test.cc", "TEST(A, Adds) { check(); }", "A.Adds", "The commit's changes"),
    ],
)
def test_the_source_of_a_test_is_shown(path: str, source: str, reported: str, label: str) -> None:
    before, tested = Tree({"code": b"0"}), Tree({"code": b"0", path: source.encode()})
    project = commit_project(before, tested, Tree({**tested.files, "code": b"1"}), "true", Commit("origin"))
    stored = to_stored(Problem(TASK.id, "", Language.GO, project=project))
    miss = NearMiss(msgspec.convert(stored, StoredProblem), {reported: ""}, failed=1, total=1)
    ((shown_label, shown),) = Review.sources(miss, [reported])
    assert shown_label.startswith(label)
    assert shown.endswith(source)
