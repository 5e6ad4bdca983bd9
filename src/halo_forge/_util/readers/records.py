"""The types that all readers of users' files share: a value with its position, and the file that it comes from."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from halo_forge.errors import UserError, quote_path
from halo_forge.types import JSONObject
from halo_forge.types.project import Tree


@dataclass(slots=True)  # not frozen: there is one per line, and frozen instances are slower to create
class Item:
    """One JSON value of a file, and its position.

    Attributes:
        number: the line number, or the position in the list if the file is one JSON list; from 1.
        unit: what `number` counts: ``line``, ``item`` or ``row``.
        has_nan: whether the line, or the whole list, has a NaN or Infinity, which Python writes but JSON forbids.
        is_text: whether all values are text, as in a CSV file, even those that stand for numbers.
        has_decimal_commas: whether the row is from a CSV file whose numbers may be written like ``2,5`` for 2.5.
        columns: all columns of a spreadsheet or a table, also those that are empty in this row.
        size: roughly how many bytes it takes in the file; 0 in formats that are read as a whole.
    """

    number: int
    data: Any
    unit: str = "line"
    has_nan: bool = False
    is_text: bool = False
    has_decimal_commas: bool = False
    columns: Sequence[str] = ()
    size: int = 0

    @property
    def place(self) -> str:
        """The item's position for messages, such as ``line 3`` or ``item 3``."""
        return f"{self.unit} {self.number}"


@dataclass(slots=True)
class Record(Item):
    """An `Item` that is a JSON object."""

    data: JSONObject


@dataclass(frozen=True, slots=True)
class Source:
    """The file that records are read from: its name for error messages, the error type, and notes for the user.

    Attributes:
        name: the path as the user typed it, or the name of a built-in set.
        error: `ProblemFileError` or `SampleFileError`.
        columns: the field names that the caller expects. They identify the header row of a spreadsheet.
        notes: collects a message for the user about each guess that was made while reading the file.
        folder: the real path of the file's directory; ``None`` if the records do not come from a user's file.
        trees: a cache of the project directories that the records refer to.
        objects: a cache of the stored objects that the records refer to, by their names.
        limits_lines: whether to reject very long lines. Off for published sets, whose rows may be huge.
    """

    name: str
    error: type[UserError]
    columns: frozenset[str] = frozenset()
    notes: list[str] = field(default_factory=list, compare=False)
    folder: Path | None = None
    trees: dict[Path, Tree] = field(default_factory=dict, compare=False)
    objects: dict[str, bytes] = field(default_factory=dict, compare=False)
    limits_lines: bool = True

    def invalid(self, what: str, where: int | Item | None = None) -> UserError:
        """Build an error with the message `what`, prefixed with the position of a line, an item or the whole file."""
        return self.error(self.at(where) + ": " + what)

    def at(self, where: int | Item | None = None) -> str:
        """The position as error messages show it: ``FILE``, ``FILE:3`` or ``FILE: item 3``."""
        file_name = quote_path(self.name)
        if isinstance(where, Item):
            return file_name + (f":{where.number}" if where.unit == "line" else f": {where.place}")
        return file_name if where is None else file_name + f":{where}"
