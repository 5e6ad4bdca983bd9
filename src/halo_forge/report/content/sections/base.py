"""What a section of a result consists of."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from halo_forge.report.content.cells import Table


class Line(NamedTuple):
    """A sentence below a table. An aside only helps to read the rest, and is shown more faintly."""

    text: str
    is_aside: bool = False


@dataclass(frozen=True, slots=True)
class ResultSection:
    """A table, and the lines that follow it. It is false if it has neither.

    Attributes:
        id: its name in the address of a page.
        table: the first cell of a row has its name, and `Cell.below` there says what the row means.
    """

    id: str
    title: str
    table: Table = field(default_factory=list)
    lines: Sequence[Line] = ()

    def __bool__(self) -> bool:
        return bool(self.table or self.lines)
