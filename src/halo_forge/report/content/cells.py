"""Tables as data, which every format lays out in its own way."""

from __future__ import annotations

from collections.abc import Container, Mapping, Sequence
from dataclasses import dataclass

from halo_forge.report.content.numbers import format_interval, format_percent
from halo_forge.types import Estimate

UNKNOWN = "n/a"


@dataclass(frozen=True, slots=True)
class Cell:
    """A table cell.

    Attributes:
        below: a second line, such as the value's interval.
        tone: ``better``, ``worse`` or ``leading`` to highlight the value.
        number: what a page sorts the cell by.
        rate: the rate that the cell shows, which a page can draw as a bar.
        filters: those of a page's list that select the samples behind the cell, by the names in ``app/filters.js``.
    """

    value: str
    below: str = ""
    tone: str = ""
    number: float | None = None
    rate: Estimate | None = None
    filters: Mapping[str, str | Sequence[str]] | None = None


Table = list[dict[str, Cell]]
"""Rows of cells by the title of their column. The first column has the names."""


def rate_cell(estimate: Estimate) -> Cell:
    """A rate with its interval."""
    if estimate.is_only_range:
        return Cell(format_percent(estimate), "verdicts are missing")
    interval = format_interval(estimate) if estimate.low is not None else ""
    return Cell(format_percent(estimate), interval, number=estimate.value, rate=estimate)


def without_empty_columns[Value: str | Cell](
    table: Sequence[Mapping[str, Value]], keep: Container[str] = ()
) -> list[dict[str, Value]]:
    """The table without the columns in which no value is known. The first column and those in `keep` always stay."""

    def is_known(cell: Value) -> bool:
        return (cell.value if isinstance(cell, Cell) else cell) not in ("", UNKNOWN)

    if not table:
        return []
    first, *others = table[0]
    titles = [first, *(title for title in others if title in keep or any(is_known(row[title]) for row in table))]
    return [{title: row[title] for title in titles} for row in table]
