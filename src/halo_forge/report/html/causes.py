"""The cards on the causes of failures in a comparison and in a training. `content.sections.causes` has their tables."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from halo_forge.report.content.cause_text import CauseContent
from halo_forge.report.content.cells import Cell
from halo_forge.report.content.sections.base import ResultSection
from halo_forge.report.content.sections.causes import stage_section
from halo_forge.report.html import charts
from halo_forge.report.html.parts import Section, Table, filter_link


def cause_cards(content: CauseContent, *, has_samples: bool = True) -> Iterator[Section]:
    """A chart of the causes over the stages, and the changes. With `has_samples`, a cause links to its samples."""

    def linked(cell: Cell) -> Cell:
        return replace(cell, value=filter_link(cell.value, **cell.filters)) if cell.filters and has_samples else cell

    def table_of(section: ResultSection) -> Table:
        return [{title: linked(cell) for title, cell in row.items()} for row in section.table]

    changes, stages, problems = content
    if stages:
        section = stage_section(stages, problems, is_detailed=True)
        legend = [(charts.colour(n), linked(next(iter(row.values()))).value) for n, row in enumerate(section.table)]
        chart = charts.shares_chart("share of all samples", stages)
        yield Section(section.id, section.title, [chart], table=table_of(section), legend=legend)
    if changes:
        note = "Tested within each problem, and corrected for the number of causes." if changes.table else ""
        yield Section(
            changes.id, changes.title, note=note, table=table_of(changes), lines=changes.lines, open_table=True
        )
