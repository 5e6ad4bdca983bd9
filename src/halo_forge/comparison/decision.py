"""`Decision`: how ``benchmark decide`` ended."""

from __future__ import annotations

from dataclasses import dataclass

from halo_forge.comparison.gate import GateOutcome
from halo_forge.comparison.looks import Evidence, Finding, Look, Question
from halo_forge.comparison.types import Comparison
from halo_forge.result import Result


@dataclass(frozen=True, slots=True)
class Decision:
    """What is shown of a candidate against a baseline, and what that took.

    Attributes:
        planned: all looks that might have been made.
        looks: those that were made.
        comparison: of the two results as they were at the last of these.
        more_problems: if the question is not settled, how many more problems probably would; ``None`` if no number.
    """

    question: Question
    planned: tuple[Look, ...]
    looks: tuple[Evidence, ...]
    comparison: Comparison
    more_problems: int | None = None

    @property
    def baseline(self) -> Result:
        """The first model's result."""
        return self.comparison.rows[0].result

    @property
    def candidate(self) -> Result:
        """The second model's result."""
        return self.comparison.rows[1].result

    @property
    def finding(self) -> Finding:
        """Whether the candidate is better, worse or within the margin."""
        return self.question.finding(self.looks[-1].low, self.looks[-1].high)

    @property
    def outcome(self) -> GateOutcome:
        """That of ``--require``. Without it, any settled question has passed."""
        if self.question.rule is not None:
            return self.question.rule.outcome(self.looks[-1].low, self.looks[-1].high)
        return GateOutcome.UNDECIDED if self.finding is Finding.UNDECIDED else GateOutcome.PASSED

    @property
    def passed(self) -> bool:
        """Whether the requirement is shown, or without one, whether the question is settled."""
        return self.outcome is GateOutcome.PASSED

    @property
    def headline(self) -> str:
        """The answer in a sentence."""
        from halo_forge.report.decision_text import headline

        return headline(self)

    def _repr_markdown_(self) -> str:
        """The answer and the looks, which a notebook shows."""
        from halo_forge.report.decision_text import to_markdown

        return to_markdown(self)
