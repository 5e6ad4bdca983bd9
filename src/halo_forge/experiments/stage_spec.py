"""The settings of the runs that make up a decision or a suite, and how they differ from ``benchmark run``."""

from __future__ import annotations

from typing import ClassVar

from halo_forge.runs.policy import RunPolicy
from halo_forge.runs.spec import RunSpec


class StageSpec(RunSpec, frozen=True):
    """One model's samples for one stage of a decision."""

    policy: ClassVar[RunPolicy] = RunPolicy(
        is_own_command=False,
        follows_server_context=False,  # earlier stages have used the answers
        keeps_stored_limit=False,  # a decision chooses one limit for both of its models
        retries_unrequested=True,  # later stages request the other samples
        doubts_other_address=True,  # a decision finds stored samples by the model's name
    )


class RoundSpec(RunSpec, frozen=True):
    """A run of a suite, for one round of its time or money: it generates only the first `answers` of its order.

    `is_copy` says that its files have just been copied from a run outside the suite.
    """

    answers: int | None = None
    is_copy: bool = False

    @property
    def borrows_samples(self) -> bool:
        return self.is_copy

    @property
    def first_answers(self) -> int | None:
        return self.answers
