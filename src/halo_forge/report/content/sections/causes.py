"""The sections on why samples have failed: in one result, since a baseline, and over the stages of a training."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from halo_forge.errors import pluralise
from halo_forge.report.content.cells import Cell, Table
from halo_forge.report.content.sections.base import Line, ResultSection
from halo_forge.results.causes.counts import MAX_LISTED, largest_causes
from halo_forge.results.causes.naming import WRONG_VALUE, is_only_outcome
from halo_forge.results.reading.stored_causes import counts_with_causes
from halo_forge.results.schema import CauseChange, Result

MAX_BRIEF = 5  # causes at a terminal, and lines in a chart
_MAX_STAGES = 5  # columns that fit beside the causes
_NEARLY_GONE = 0.1  # of the share before


def cause_section(result: Result, *, is_detailed: bool) -> ResultSection | None:
    """The largest causes of a result, unless they say no more than its outcomes and its caveats."""
    causes = largest_causes(counts_with_causes(result) or {})
    if all(is_only_outcome(cause.cause) for cause in causes):
        return None

    limit = MAX_LISTED if is_detailed else MAX_BRIEF
    table = [
        {"cause of failure": _cause(one.cause, one.problems, one.example), "share": _share(one.share)}
        for one in causes[:limit]
    ]
    lines = []
    if rest := causes[limit:]:
        share = _share(sum(cause.share for cause in rest)).value
        lines.append(Line(f"and {pluralise(len(rest), 'smaller cause')}, with {share} of the samples", is_aside=True))
    return ResultSection("causes", "Causes of failures", table, lines)


def change_section(
    changes: Mapping[str, Sequence[CauseChange]], limit: int, lines: Sequence[Line] = ()
) -> ResultSection:
    """The causes that have changed since the baseline, by the name of the result. The clearest come first."""
    named = sorted(((name, one) for name, own in changes.items() for one in own), key=lambda item: item[1].p_holm)
    if all(change.cause == WRONG_VALUE for _, change in named):  # that would only repeat the score
        named = []

    table: Table = []
    for name, change in named[:limit]:
        trend = Cell(_trend(change), tone="worse" if change.after > change.before else "better")
        table.append(
            {
                "changed cause" if len(changes) > 1 else f"changed in {name}": _cause(
                    change.cause, change.problems, change.example
                ),
                **({"in": Cell(name)} if len(changes) > 1 else {}),
                "change": trend,
                "share": Cell(f"{_share(change.before).value} → {_share(change.after).value}"),
            }
        )
    if len(named) > limit:
        lines = [Line(f"and {len(named) - limit} more; the JSON output has all", is_aside=True), *lines]
    return ResultSection("changed-causes", "What has changed since the baseline", table, lines)


def stage_section(shares: Mapping[str, Mapping[str, float]], problems: str = "", *, is_detailed: bool) -> ResultSection:
    """The share of each cause in each stage. Unless `is_detailed`, many stages are thinned out evenly."""
    stages = list(next(iter(shares.values()), ()))
    if len(stages) > _MAX_STAGES and not is_detailed:
        stages = [stages[round(i * (len(stages) - 1) / (_MAX_STAGES - 1))] for i in range(_MAX_STAGES)]
    title = f"cause of failure{f' ({problems})' if problems else ''}"
    table = [
        {title: Cell(cause, filters={"cause": cause}), **{name: _share(row[name]) for name in stages}}
        for cause, row in shares.items()
    ]
    return ResultSection(
        "causes", f"Causes of failures by stage{f', on the {problems} problems' if problems else ''}", table
    )


def _trend(change: CauseChange) -> str:
    if change.after > change.before:
        return "grown" if change.before else "new"
    if not change.after:
        return "gone"
    return "nearly gone" if change.after <= _NEARLY_GONE * change.before else "shrunk"


def _cause(cause: str, problems: int, example: str) -> Cell:
    where = f"{problems} problems, such as {example}" if problems > 1 else f"in {example}"
    return Cell(cause, where, filters={"cause": cause})


def _share(share: float) -> Cell:
    """A share in whole percent, or with a decimal if it is small."""
    return Cell(f"{max(share, 0.001):.1%}" if 0 < share < 0.0095 else f"{share:.0%}", number=share)
