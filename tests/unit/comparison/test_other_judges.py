"""No model wins, and no gate is decided, by a difference that may come from the judge."""

from __future__ import annotations

import pytest

from halo_forge.comparison import Comparison, compare, leaderboard
from halo_forge.comparison.gate import GateOutcome
from halo_forge.report.files.table_formats import to_markdown
from halo_forge.results.schema import Result
from halo_forge.version import JUDGE_REVISION, UNRECORDED_REVISION
from support.results.comparing import changed, result

NOW, BEFORE = JUDGE_REVISION, JUDGE_REVISION - 1


def judged(name: str, passed: int, *revisions: int) -> Result:
    return changed(result(name, [(1, passed)] * 12), judge_revisions=revisions)


@pytest.mark.parametrize(
    ("old", "new", "outcome"),
    [
        ((BEFORE,), (NOW,), GateOutcome.UNDECIDED),
        ((BEFORE, NOW), (NOW,), GateOutcome.UNDECIDED),
        ((UNRECORDED_REVISION,), (UNRECORDED_REVISION,), GateOutcome.UNDECIDED),
        ((BEFORE,), (BEFORE,), GateOutcome.PASSED),
        ((), (NOW,), GateOutcome.PASSED),  # of another tool
    ],
)
def test_a_gate_needs_one_judge_or_force(old: tuple[int, ...], new: tuple[int, ...], outcome: GateOutcome) -> None:
    results = [judged("old", 0, *old), judged("new", 1, *new)]
    gates = [compare(results, require="better", force=force).gate for force in (False, True)]
    assert [gate.outcome for gate in gates if gate is not None] == [outcome, GateOutcome.PASSED]


def test_a_gate_does_not_fail_across_judges_either() -> None:
    gate = compare([judged("old", 1, BEFORE), judged("new", 0, NOW)], require="better").gate
    assert gate is not None
    assert gate.outcome is GateOutcome.UNDECIDED


def test_a_comparison_names_no_winner_and_still_tests_the_results_of_one_judge() -> None:
    comparison = compare([judged("a", 0, NOW), judged("b", 1, NOW), judged("old", 0, BEFORE)])
    assert comparison.headline == "No verdict while results come from another revision of the judge: old."
    assert not comparison.ranking
    assert "100.0" in to_markdown(comparison)

    assert isinstance(comparison, Comparison)
    assert [pair.distinguishable for pair in comparison.pairs] == [True, None, None]


def test_a_table_of_several_benchmarks_has_no_ranking_if_one_has_two_judges() -> None:
    cells = {
        ("a", "x"): judged("a", 0, BEFORE),
        ("a", "y"): judged("a", 0, NOW),
        ("b", "x"): judged("b", 1, NOW),
        ("b", "y"): judged("b", 1, NOW),
    }
    board = leaderboard(cells, force=True)  # as in a suite
    assert board.headline.endswith("another revision of the judge: a on x.")
    assert not board.ranking
