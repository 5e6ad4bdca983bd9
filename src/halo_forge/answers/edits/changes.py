"""Data types for the changes that an answer asks for: whole files, replacements and diffs.

A change has the file name that the answer gave it, or ``None``.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass


class BadEdit(Exception):
    """An answer's change can't be applied. The model may see the message, so it never quotes hidden files."""


@dataclass(frozen=True, slots=True)
class WholeFile:
    """The new text of a file.

    Attributes:
        is_guess: whether the name is only in the sentence or the heading before the block, which may be an excerpt.
    """

    name: str | None
    text: str
    is_guess: bool = False


@dataclass(frozen=True, slots=True)
class Replacement:
    """A search-and-replace block.

    Attributes:
        lines: the lines between the SEARCH and REPLACE markers.
        dividers: the indexes of the ``=======`` lines. One is the divider; any others underline headings in the text.
    """

    name: str | None
    lines: tuple[str, ...]
    dividers: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class Hunk:
    """A part of a diff.

    Attributes:
        lines: each starts with a space, ``-`` or ``+``.
        start: the index of its first line in the old file, according to its header.
        headings: the context after ``@@`` in its headers, such as a class line and a method line.
        is_at_end: whether the diff marks it as being at the end of the file.
        final_newline: whether the new file ends with a newline; ``None`` if the hunk does not change that.
    """

    lines: tuple[str, ...]
    start: int | None = None
    headings: tuple[str, ...] = ()
    is_at_end: bool = False
    final_newline: bool | None = None

    @property
    def old(self) -> list[str]:
        """The lines before the change."""
        return [line[1:] for line in self.lines if line[0] != "+"]

    @property
    def new(self) -> list[str]:
        """The lines after the change."""
        return [line[1:] for line in self.lines if line[0] != "-"]


@dataclass(frozen=True, slots=True)
class Patch:
    """The hunks of a diff for one file.

    Attributes:
        creates: whether the diff says that the file is new.
        unsupported: an action that can't be applied, as a verb for the error message, such as ``deletes``.
    """

    name: str | None
    hunks: tuple[Hunk, ...] = ()
    creates: bool = False
    unsupported: str | None = None


Edit = Replacement | Patch
Change = WholeFile | Edit


def joined(lines: Iterable[str]) -> str:
    """The text of some lines, each with its newline."""
    return "".join(f"{line}\n" for line in lines)


def lines_of(text: str) -> list[str]:
    """The lines of a text. Unlike in `str.splitlines`, only a newline ends one."""
    return text.removesuffix("\n").split("\n") if text else []
