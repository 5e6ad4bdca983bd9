"""The style of all tables in the terminal."""

from __future__ import annotations

from collections.abc import Iterable

from rich.table import Table


def plain_table(*columns: str, right_aligned: Iterable[int] = ()) -> Table:
    """A table without borders. `right_aligned` has the positions of the columns with numbers."""
    table = Table(*columns, box=None, pad_edge=False, padding=(0, 3, 0, 0), header_style="dim")
    for position in right_aligned:
        table.columns[position].justify = "right"
    return table


def number_table(*columns: str) -> Table:
    """A `plain_table` with names in its first column, and right-aligned numbers in all others."""
    return plain_table(*columns, right_aligned=range(1, len(columns)))
