"""Chooses what a comparison and a training say about causes of failures. `sections.causes` builds the tables."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from halo_forge.comparison.causes import causes_of, fallen_problems
from halo_forge.comparison.types import Comparison
from halo_forge.report.content.ranking_text import shows_differences
from halo_forge.report.content.sections.base import Line, ResultSection
from halo_forge.report.content.sections.causes import MAX_BRIEF, change_section
from halo_forge.results.causes.counts import MAX_LISTED
from halo_forge.results.causes.naming import WRONG_VALUE
from halo_forge.results.raft_run import FINAL, RaftRun
from halo_forge.results.stages import stage_numbers
from halo_forge.types import Caveat

_MAX_FALLEN = 3


class CauseContent(NamedTuple):
    """The significant changes, and for a training the shares of the largest causes, by cause and stage."""

    changes: ResultSection
    stages: Mapping[str, Mapping[str, float]]
    problems: str = ""  # of the stages, if they are not those of the changes


def cause_content(comparison: Comparison, *, is_detailed: bool) -> CauseContent | None:
    """``None`` for a ranking, which has no baseline. Of a training's stages, only the last one's changes are shown."""
    numbers = zip(comparison.models, stage_numbers([row.result for row in comparison.rows]), strict=True)
    stages = [name for _, name in sorted((number, name) for name, number in numbers if number is not None)]
    if len(comparison.rows) < 2 or comparison.unfinished or not (stages or shows_differences(comparison)):
        return None

    causes = causes_of(comparison)
    earlier = [name for name in stages if name != comparison.baseline][:-1]
    changes = {name: own for name, own in causes.changes.items() if name not in earlier}
    lines = list(_fallen_line(comparison, *changes)) if len(changes) == 1 else []
    section = change_section(changes, MAX_LISTED if is_detailed else MAX_BRIEF, lines)
    return CauseContent(section, _informative(causes.over_stages(stages, MAX_BRIEF)))


def needless_hints(compared: Comparison, content: CauseContent | None) -> set[Caveat]:
    """The hints that nearly all samples have one cause, if a table shows that cause beside the other results."""
    if content is None:
        return set()
    shown = {*content.stages, *(next(iter(row.values())).value for row in content.changes.table)}
    rows = (row for row in compared.rows if row.result.common_failure and row.result.common_failure.reason in shown)
    return {caveat for row in rows for caveat in row.caveats if caveat.kind == "common_failure"}


def raft_cause_content(run: RaftRun) -> CauseContent:
    """The causes in a run of RAFT."""
    stages = _informative(dict(list(run.causes.stages.items())[:MAX_BRIEF]))
    return CauseContent(change_section({FINAL: run.causes.changes}, MAX_BRIEF), stages, run.causes.problems)


def _informative(stages: Mapping[str, Mapping[str, float]]) -> Mapping[str, Mapping[str, float]]:
    """Nothing if wrong values are the only cause, because their share then only mirrors the score."""
    return {} if set(stages) <= {WRONG_VALUE} else stages


def _fallen_line(comparison: Comparison, name: str) -> Iterator[Line]:
    """The problems that have fallen most, unless all fell alike, or are listed as no longer solved."""
    fallen = fallen_problems(comparison, name)
    if any(change.a_passed or (change.b_samples > 1 and len(comparison.rows) > 2) for change in fallen):
        listed = ", ".join(
            f"{change.problem} {change.b_passed}/{change.b_samples} → {change.a_passed}/{change.a_samples}"
            for change in fallen[:_MAX_FALLEN]
        )
        yield Line(f"fell most in {name} (not tested): {listed}")
