"""What a result's table says about each outcome."""

from halo_forge.report.content.sections.rates import OUTCOME_MEANINGS
from halo_forge.types import Outcome


def test_a_judge_error_may_be_the_fault_of_the_tests() -> None:
    assert all(cause in OUTCOME_MEANINGS[Outcome.JUDGE_ERROR] for cause in ("tests", "judge", "machine", "server"))
