"""Finds the lines that an edit quotes in a file, and corrects the edit's indentation.

A "place" is the index of the file's line at which the quoted lines start. Models often indent their quote differently
from the file, so the new lines get the same correction that makes the quote match.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import cached_property, partial

from halo_forge._util.text import indent_of
from halo_forge.answers.edits.changes import BadEdit, joined

_TAB_WIDTHS: tuple[int, ...] = (4, 2, 8)
_MAX_COMPARED = 100  # with more matches than this, indentation is not compared

type _Reindent = Callable[[str], str | None]
"""Maps an indentation in the edit to the one in the file; ``None`` if it has no counterpart."""


class SearchableLines:
    """The lines of a file, to be searched."""

    def __init__(self, lines: Sequence[str]) -> None:
        self.lines = lines
        self._exact = f"\n{joined(lines)}"

    @cached_property
    def _stripped(self) -> str:
        return "\n" + joined(line.strip() for line in self.lines)

    def exact_places(self, quoted: Sequence[str]) -> list[int]:
        """The indexes at which the given lines occur in the file, exactly as they are."""
        return list(_find(self._exact, quoted))

    def loose_places(self, quoted: Sequence[str]) -> list[int]:
        """The indexes at which the given lines occur in the file, ignoring white space around each line."""
        return list(_find(self._stripped, [line.strip() for line in quoted]))

    def places(self, quoted: Sequence[str]) -> list[int]:
        """The indexes of the best matches: exact ones, or else uniformly re-indented ones, or else loose ones."""
        if exact := self.exact_places(quoted):
            return exact
        loose = self.loose_places(quoted)
        if len(loose) > _MAX_COMPARED:
            return loose
        return [at for at in loose if any(_shifts(self._indents(at, quoted)))] or loose

    def reindented(self, at: int, quoted: Sequence[str], new: Sequence[str]) -> list[str]:
        """An edit's new lines, with their indentation corrected to fit the file.

        The correction turns the quoted lines into the file's lines at index `at`. Raises `BadEdit` if none does.
        """
        pairs = self._indents(at, quoted)
        if all(in_edit == in_file for in_edit, in_file in pairs):
            return list(new)
        corrections = list(_shifts(pairs))
        if len(dict(pairs)) == len(set(pairs)):  # no uniform shift, but each indent maps to exactly one in the file
            corrections.append(dict(pairs).get)
        for correct in corrections:
            indents = [_new_indent(line, correct) for line in new]
            if None not in indents:
                return [f"{indent}{line.lstrip()}" for indent, line in zip(indents, new, strict=True)]
        raise BadEdit(f"these lines are indented differently in the file:\n{joined(quoted)}")

    def _indents(self, at: int, quoted: Sequence[str]) -> list[tuple[str, str]]:
        """For each quoted line that is not blank: its indentation in the edit, and in the file."""
        pairs = zip(quoted, self.lines[at : at + len(quoted)], strict=True)
        return [(indent_of(in_edit), indent_of(in_file)) for in_edit, in_file in pairs if in_edit.strip()]


def _new_indent(line: str, correct: _Reindent) -> str | None:
    if line.strip():
        return correct(indent_of(line))
    return (correct(line) or "") if line else ""  # a blank line never makes a correction fail


def _find(text: str, quoted: Sequence[str]) -> Iterator[int]:
    """The line index of each match. `text` starts with a newline, so that its first line can match like any other."""
    needle, position, line_index = f"\n{joined(quoted)}", 0, 0
    at = text.find(needle) if quoted else -1
    while at >= 0:
        line_index += text.count("\n", position, at)
        yield line_index
        position, at = at, text.find(needle, at + 1)


def _shifts(pairs: Sequence[tuple[str, str]]) -> Iterator[_Reindent]:
    """The changes of indentation that, applied to all quoted lines, make them match the file's lines."""
    if not pairs:
        return
    first, first_in_file = pairs[0]
    has_tabs = any("\t" in in_file for _, in_file in pairs)
    widths = _TAB_WIDTHS
    if has_tabs:  # try first the tab widths that need no shift
        widths = tuple(sorted(widths, key=lambda width: first.expandtabs(width) != first_in_file.expandtabs(width)))
    for width in widths:
        columns = len(first_in_file.expandtabs(width)) - len(first.expandtabs(width))
        shift = partial(_shifted, columns=columns, tab_width=width, with_tabs=has_tabs)
        if all(shift(in_edit) == in_file for in_edit, in_file in pairs):
            yield shift


def _shifted(indent: str, *, columns: int, tab_width: int, with_tabs: bool) -> str | None:
    depth = len(indent.expandtabs(tab_width)) + columns
    if depth < 0:
        return None
    return "\t" * (depth // tab_width) + " " * (depth % tab_width) if with_tabs else " " * depth
