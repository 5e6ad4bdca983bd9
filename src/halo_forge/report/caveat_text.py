"""Sorts caveats (warnings that something besides the model affects a score) by severity, and formats them as lines.

This only affects how they are shown. The result file and the JSON formats always have all caveats.
"""

from __future__ import annotations

from collections.abc import Iterable
from enum import IntEnum
from typing import TYPE_CHECKING, NamedTuple

from rich.text import Text

from halo_forge.types import Caveat

if TYPE_CHECKING:
    from halo_forge.comparison import Comparison, Leaderboard


class Severity(IntEnum):
    """What a caveat means for the score, the most serious first."""

    FAULT = 0  # the number is wrong or incomplete
    WARNING = 1  # the number is right for these settings, but other settings may change it
    NOTE = 2  # the number is right, but a pass proves less than a reader may assume


_FAULT_KINDS = frozenset(
    {
        "unfinished",
        "incomplete",
        "not_judged",
        "unjudgeable",
        "mixed_revisions",
        "other_revision",
        "other_model",
        "needs_one_process",
        "prompt_cut",
        "perhaps_drafts",
        "no_tests",
        "idle_tests",
        "missing_package",
        "old_compiler",
    }
)
_NOTE_TEXTS = {
    "in_process": "tests ran in one process with the model's code, so a model that cheats could forge a pass",
    "not_official_images": "the tests did not run in SWE-bench's official images (docs/reference/swe-bench.md)",
}
_STYLES = {Severity.FAULT: "bold red", Severity.WARNING: "yellow", Severity.NOTE: "dim"}


class CaveatLine(NamedTuple):
    """A sentence about a score."""

    severity: Severity
    sentence: str

    @property
    def label(self) -> str:
        """The word before the sentence."""
        return "note" if self.severity is Severity.NOTE else "WARNING"

    def __str__(self) -> str:
        return f"{self.label}: {self.sentence}"

    def __rich__(self) -> Text:
        text = Text.assemble((f"{self.label}: ", _STYLES[self.severity]), self.sentence)
        if "`halo-forge " in self.sentence:  # a command can't be pasted if we break it into lines
            text.no_wrap, text.overflow = True, "ignore"
        return text


def severity_of(caveat: Caveat) -> Severity:
    """How serious a caveat is. Unknown kinds, such as those of plug-ins, are warnings."""
    if caveat.kind in _NOTE_TEXTS:
        return Severity.NOTE
    return Severity.FAULT if caveat.kind.removesuffix("_later") in _FAULT_KINDS else Severity.WARNING


def ending_of(caveat: Caveat) -> str | None:
    """``step_limit`` for a caveat of the kind ``agent_step_limit``; ``None`` if it is not about an episode's ending."""
    return caveat.kind.removeprefix("agent_") if caveat.kind.startswith("agent_") else None


def lines_of(caveats: Iterable[Caveat]) -> list[CaveatLine]:
    """The lines for the caveats of one result, the most serious first."""
    listed = list(caveats)
    lines = [CaveatLine(severity_of(caveat), str(caveat)) for caveat in listed if caveat.kind not in _NOTE_TEXTS]
    return [*sorted(lines, key=lambda line: line.severity), *_combined_note(listed)]


def named_caveat_lines(caveats: Iterable[tuple[str, Caveat]]) -> list[CaveatLine]:
    """The lines for the caveats of several results, each of which comes with its result's name."""
    from halo_forge.comparison.types import caveat_lines  # slow to import, and a single run does not need it

    listed = list(caveats)
    lines = [
        CaveatLine(severity, sentence)
        for severity in (Severity.FAULT, Severity.WARNING)
        for sentence in caveat_lines((name, caveat) for name, caveat in listed if severity_of(caveat) is severity)
    ]
    return [*lines, *_combined_note([caveat for _, caveat in listed])]


def compared_lines(compared: Comparison | Leaderboard, *, has_endings: bool = False) -> list[CaveatLine]:
    """The caveat lines of compared results. With `has_endings`, omit those that the table of episode endings shows."""
    return named_caveat_lines(
        (name, caveat) for name, caveat in compared.named_caveats if not (has_endings and ending_of(caveat))
    )


def remark_line(remark: str) -> CaveatLine:
    """The line for one of a comparison's remarks."""
    sentence = remark.replace("WARNING: ", "", 1)  # a leaderboard may put benchmarks' names before it
    return CaveatLine(Severity.NOTE if sentence == remark else Severity.WARNING, sentence)


def _combined_note(caveats: list[Caveat]) -> list[CaveatLine]:
    """A single line for all caveats of the severity `NOTE`, however many results have them."""
    kinds = {caveat.kind for caveat in caveats}
    reasons = [reason for kind, reason in _NOTE_TEXTS.items() if kind in kinds]
    return [CaveatLine(Severity.NOTE, f"{'; '.join(reasons)}.")] if reasons else []
