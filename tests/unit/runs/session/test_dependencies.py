"""Problems whose packages are missing or replaced, and problems that are only compiled."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from halo_forge.problems import ProblemSet
from halo_forge.problems.checks.findings import caveats_of
from halo_forge.runs.session import dependencies
from halo_forge.runs.session.dependencies import dependency_versions, mark_unavailable, mark_unjudgeable
from halo_forge.runs.session.judging import adapt_to_verifier
from halo_forge.tasks.dependencies import store
from halo_forge.types import Case, Caveat, Language, Problem
from support.runs.running import Events, refusal

A, B = (Problem(name, "Do it.", Language.CPP) for name in "ab")
BOTH = ProblemSet("set", "set.jsonl", (A, B))


def test_a_problem_whose_package_is_missing_gets_a_fault_and_the_caveats_follow(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    assert mark_unavailable(BOTH) is BOTH
    monkeypatch.setattr(dependencies, "kind_of", {A: SimpleNamespace(known_fault={A: "no package"}.get)}.get)
    problems, other = (A, replace(B, fault="broken")), Caveat("other", "It stays.")
    marked = mark_unavailable(replace(BOTH, problems=problems, caveats=(other, *caveats_of((), problems))))
    assert [problem.fault for problem in marked.problems] == ["no package", "broken"]
    unjudged = "2 problems are not judged, and in no rate: no package; broken"
    assert [caveat.what for caveat in marked.caveats] == [other.what, unjudged]


def test_faults_must_leave_a_problem() -> None:
    assert mark_unjudgeable(BOTH, {}) is BOTH
    assert mark_unjudgeable(BOTH, {"b": "why"}) == replace(BOTH, problems=(A, replace(B, fault="why")))
    assert refusal(mark_unjudgeable, BOTH, {"a": "first", "b": "second"}, kind=store.DependencyError) == "first"


@pytest.mark.parametrize(
    ("remarks", "subject"), [(["", "old"], "1 dependency is"), (["", "old", "old"], "2 dependencies are")]
)
def test_replaced_dependencies_are_named(monkeypatch: pytest.MonkeyPatch, remarks: list[str], subject: str) -> None:
    states = [None, *(SimpleNamespace(remark=remark) for remark in remarks)]
    needed = [
        SimpleNamespace(name=f"d{number}", state=lambda state=state: state) for number, state in enumerate(states)
    ]
    tasks: Any = SimpleNamespace(dependencies={BOTH.problems: needed}.get)
    monkeypatch.setattr(store, "versions", lambda listed, source: {one.name: source for one in listed})
    events = Events()
    assert dependency_versions(tasks, BOTH, events) == {one.name: "set.jsonl" for one in needed}
    assert events.notes == [f"note: {subject} Debian's: d2 is set.jsonl"]


@pytest.mark.parametrize(
    ("source", "advised"),
    [("a list", "SET"), ("a-plug-in 1.0", "SET"), ("polyglot:go", "polyglot:go"), ("my set", "'my set'")],
)
def test_only_a_name_or_a_path_is_advised_for_data_prepare(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, source: str, advised: str
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("my set").mkdir()
    missing = store.Dependency("d", "never prepared", lambda directory: ("1", None), "D", "d")
    tasks: Any = SimpleNamespace(dependencies=lambda problems: [missing])
    message = refusal(dependency_versions, tasks, replace(BOTH, source=source), Events())
    assert message == f"the dependency 'd' is not prepared; run: halo-forge data prepare {advised}"
    assert (
        refusal(dependency_versions, tasks, replace(BOTH, source=source), Events(), "env") == f"{message} --python env"
    )


def test_a_cross_compiler_judges_problems_without_their_tests() -> None:
    programs: dict[str, Any] = {"checker": "a checker", "interactor": "an interactor"}
    with_tests = replace(A, cases=(Case("", "ok"),), entry_point="f", **programs)
    events, tested = Events(), replace(BOTH, problems=(with_tests, B))
    assert (adapt_to_verifier(tested, "gcc", events), adapt_to_verifier(BOTH, "mingw", events), events) == (
        tested,
        BOTH,
        [],
    )
    assert adapt_to_verifier(tested, "mingw", events) == BOTH
    assert events.notes == ["note: mingw compiles for another system, so no test is run: what compiles passes"]
    assert refusal(
        adapt_to_verifier, replace(BOTH, problems=(A, replace(B, tests="int main() {}"))), "mingw", events
    ) == ("problem 'b' is a function for its tests, which mingw can't run; leave it out")
    assert len(events) == 1  # a refusal does not announce that what compiles passes
