"""Which samples `data export` can use."""

import pytest

from halo_forge.results.raft_run import Dropped
from halo_forge.training.exporting.samples import _why_unusable
from halo_forge.training.select import TrainingCandidate
from halo_forge.types import FinishReason, Language, Outcome, Problem, Sample, Verdict


@pytest.mark.parametrize(("finish", "reason"), [(FinishReason.CODE, None), (FinishReason.LENGTH, Dropped.CUT_OFF)])
def test_an_answer_that_was_stopped_after_its_code_is_whole(finish: FinishReason, reason: str | None) -> None:
    sample = Sample("p", 0, "```python\nprint(1)\n```", finish_reason=finish)
    candidate = TrainingCandidate(sample, Verdict("p", 0, Outcome.ACCEPTED, True), cycle=1, of_base=False)
    assert _why_unusable(Problem("p", "Print 1.", Language.PYTHON), candidate, 1, "sft") == reason
