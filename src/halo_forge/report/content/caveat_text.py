"""Sorts caveats (warnings that something besides the model affects a score) by their effect, and formats them.

This only affects how they are shown. The result file and the JSON formats always have all caveats.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, NamedTuple

from halo_forge._util.verbose import is_verbose
from halo_forge.advice import say
from halo_forge.types import Caveat
from halo_forge.types.caveat_kinds import CAVEAT_KINDS, Severity, caveat_kind, is_hint
from halo_forge.types.episode import Ending
from halo_forge.types.events import WARNING_LABEL, WarningText

if TYPE_CHECKING:
    from halo_forge.results.schema import Result


SMALL_SHARE = 0.01  # of the samples, so a point of pass@1
_NEAR_ZERO = 0.1  # the share of passing samples below which the set-up is suspect
_LABELS = {Severity.NOTE: "note", Severity.HINT: "hint"}


class CaveatLine(NamedTuple):
    """A sentence about a score."""

    severity: Severity
    sentence: str

    @property
    def label(self) -> str:
        """The word before the sentence."""
        return _LABELS.get(self.severity, WARNING_LABEL)

    def __str__(self) -> str:
        return say(f"{self.label}: ", self.sentence)


def _is_note(caveat: Caveat) -> bool:
    """Whether a caveat only says what a pass proves, so that it moves no score."""
    return caveat_kind(caveat.kind).severity is Severity.NOTE


def _moves_score(caveat: Caveat) -> bool:
    return not _is_note(caveat) and not is_hint(caveat.kind)


def _shown_hints(caveats: Iterable[Caveat], result: Result | None) -> list[Caveat]:
    """The hint that explains most failures, if the score is near 0 or unknown. ``--verbose`` shows all."""
    hints = sorted((caveat for caveat in caveats if is_hint(caveat.kind)), key=lambda hint: -(hint.samples or 0))
    if is_verbose():
        return hints
    is_near_zero = result is None or result.samples.passed <= _NEAR_ZERO * result.samples.total
    return hints[:1] if is_near_zero else []


def _share(caveat: Caveat, result: Result | None) -> float:
    """How far a caveat can move pass@1: the share of the samples that it concerns, or 1 if that is not known."""
    if result is None or not result.samples.total or caveat_kind(caveat.kind).is_about_whole_run:
        return 1
    if caveat.samples:
        return min(1, caveat.samples / result.samples.total)
    return min(1, caveat.problems / result.total) if caveat.problems and result.total else 1


def doubtful_share(caveats: Iterable[Caveat], result: Result) -> float:
    """How far the caveats of a result can move its pass@1 together."""
    return min(1, sum(_share(caveat, result) for caveat in caveats if _moves_score(caveat)))


def severity_of(caveat: Caveat, result: Result | None = None) -> Severity:
    """How serious a caveat is for its `result`."""
    return Severity.NOTE if _share(caveat, result) < SMALL_SHARE else caveat_kind(caveat.kind).severity


def ending_of(caveat: Caveat) -> str | None:
    """``step_limit`` for a caveat of the kind ``agent_step_limit``; ``None`` if it is not about an episode's ending."""
    return next((ending.value for ending in Ending if caveat.kind == f"agent_{ending}"), None)


def _rank(caveat: Caveat, result: Result | None) -> tuple[float, Severity]:
    return -_share(caveat, result), severity_of(caveat, result)


def lines_of(caveats: Iterable[Caveat], result: Result | None = None) -> list[CaveatLine]:
    """The lines for caveats of one result. The one that can move its score furthest comes first."""
    ordered = sorted(caveats, key=lambda caveat: _rank(caveat, result))
    lines = [CaveatLine(severity_of(one, result), str(one)) for one in ordered if _moves_score(one)]
    lines += (CaveatLine(Severity.HINT, str(hint)) for hint in _shown_hints(ordered, result))
    return [*lines, *_combined_note(ordered)]


def named_caveat_lines(
    caveats: Iterable[tuple[str, Caveat]], results: Mapping[str, Result] | None = None
) -> list[CaveatLine]:
    """Like `lines_of` for several `results`. Each caveat comes with its result's name."""
    from halo_forge.comparison.types import caveat_lines  # slow to import, and a single run does not need it

    listed, results = list(caveats), results or {}
    by_kind: dict[str, list[tuple[str, Caveat]]] = {}  # the results share a line for each kind
    for name, caveat in listed:
        if _moves_score(caveat):
            by_kind.setdefault(caveat.kind, []).append((name, caveat))

    ranks = {kind: min(_rank(one, results.get(name)) for name, one in named) for kind, named in by_kind.items()}
    ordered = sorted(by_kind, key=ranks.__getitem__)
    lines = [CaveatLine(ranks[kind][1], sentence) for kind in ordered for sentence in caveat_lines(by_kind[kind])]

    names = dict.fromkeys(name for name, caveat in listed if is_hint(caveat.kind))
    of_each = ((name, [caveat for owner, caveat in listed if owner == name]) for name in names)
    hints = [(name, hint) for name, own in of_each for hint in _shown_hints(own, results.get(name))]
    lines += (CaveatLine(Severity.HINT, sentence) for sentence in caveat_lines(hints))
    return [*lines, *_combined_note([caveat for _, caveat in listed])]


def remark_line(remark: str) -> CaveatLine:
    """The line for one of a comparison's remarks."""
    if isinstance(remark, WarningText):
        return CaveatLine(Severity.WARNING, remark.sentence)
    return CaveatLine(Severity.NOTE, remark)


def _combined_note(caveats: list[Caveat]) -> list[CaveatLine]:
    """A single line for the caveats about what a pass proves, however many results have them."""
    names = {caveat.kind for caveat in caveats if _is_note(caveat)}
    reasons = [kind.text for name, kind in CAVEAT_KINDS.items() if name in names]
    return [CaveatLine(Severity.NOTE, f"{'; '.join(reasons)}.")] if reasons else []
