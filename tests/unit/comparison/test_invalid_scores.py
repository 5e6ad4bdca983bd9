"""A result whose caveat calls its score wrong is not done, and decides no gate."""

from __future__ import annotations

import pytest

from halo_forge.comparison import compare
from halo_forge.comparison.gate import GateOutcome
from halo_forge.results.schema import Result
from support.results.comparing import changed, result

BAD, GOOD = result("bad", [(1, 0)] * 12), result("good", [(1, 1)] * 12)


def with_caveat(one: Result, kind: str) -> Result:
    return changed(one, caveats=[{"kind": kind, "what": "something is wrong"}])


def outcome(*results: Result, force: bool = False) -> GateOutcome | None:
    gate = compare(results, require="better", force=force).gate
    return None if gate is None else gate.outcome


@pytest.mark.parametrize("kind", ["other_model", "other_model_later", "prompt_cut", "perhaps_drafts"])
def test_a_wrong_score_neither_passes_nor_fails_a_gate(kind: str) -> None:
    assert not with_caveat(GOOD, kind).is_done
    assert outcome(BAD, with_caveat(GOOD, kind)) is GateOutcome.UNDECIDED
    assert outcome(with_caveat(GOOD, kind), BAD, force=True) is GateOutcome.UNDECIDED


@pytest.mark.parametrize("kind", ["not_judged", "unjudgeable", "needs_one_process", "time_limit", "stray_end_marks"])
def test_other_caveats_leave_the_gate_to_the_counts(kind: str) -> None:
    assert outcome(BAD, with_caveat(GOOD, kind)) is GateOutcome.PASSED


def test_force_accepts_mixed_revisions() -> None:
    mixed = changed(with_caveat(GOOD, "mixed_revisions"), judge_revisions=[1, 2])
    assert not mixed.is_done
    assert (outcome(BAD, mixed), outcome(BAD, mixed, force=True)) == (GateOutcome.UNDECIDED, GateOutcome.PASSED)
