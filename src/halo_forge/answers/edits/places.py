"""Finds the lines that an edit quotes in a file, and corrects the edit's indentation."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import cached_property, partial

from halo_forge.answers.edits.changes import BadEdit, joined

_TAB_WIDTHS: tuple[int, ...] = (4, 2, 8)
_MAX_COMPARED = 100  # places whose indentation is compared

_Reindent = Callable[[str], str | None]
"""The file's indentation for one of the edit; ``None`` if there is none."""


class Lines:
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

        The correction is the one that turns the edit's quoted lines into the file's lines at index `at`.

        Raises:
            BadEdit: there is no such way.
        """
        pairs = self._indents(at, quoted)
        if all(own == real for own, real in pairs):
            return list(new)
        ways = list(_shifts(pairs))
        if len(dict(pairs)) == len(set(pairs)):  # uneven, but each depth of the edit stands for one of the file
            ways.append(dict(pairs).get)
        for way in ways:
            indents = [way(indent_of(line)) if line.strip() else (line and way(line)) or "" for line in new]
            if None not in indents:
                return [f"{indent}{line.lstrip()}" for indent, line in zip(indents, new, strict=True)]
        raise BadEdit(f"these lines are indented differently in the file:\n{joined(quoted)}")

    def _indents(self, at: int, quoted: Sequence[str]) -> list[tuple[str, str]]:
        pairs = zip(quoted, self.lines[at : at + len(quoted)], strict=True)
        return [(indent_of(own), indent_of(real)) for own, real in pairs if own.strip()]


def indent_of(line: str) -> str:
    """The white space with which a line starts."""
    return line[: len(line) - len(line.lstrip())]


def _find(text: str, quoted: Sequence[str]) -> Iterator[int]:
    wanted, position, index = f"\n{joined(quoted)}", 0, 0
    at = text.find(wanted) if quoted else -1
    while at >= 0:
        index += text.count("\n", position, at)
        yield index
        position, at = at, text.find(wanted, at + 1)


def _shifts(pairs: Sequence[tuple[str, str]]) -> Iterator[_Reindent]:
    """The changes of indentation that, applied to all quoted lines, make them match the file's lines."""
    if not pairs:
        return
    first, first_real = pairs[0]
    has_tabs = any("\t" in real for _, real in pairs)
    widths = _TAB_WIDTHS
    if has_tabs:  # a width that needs no shift is the likeliest
        widths = tuple(sorted(widths, key=lambda width: first.expandtabs(width) != first_real.expandtabs(width)))
    for width in widths:
        columns = len(first_real.expandtabs(width)) - len(first.expandtabs(width))
        shift = partial(_shifted, columns=columns, tab_width=width, with_tabs=has_tabs)
        if all(shift(own) == real for own, real in pairs):
            yield shift


def _shifted(indent: str, *, columns: int, tab_width: int, with_tabs: bool) -> str | None:
    depth = len(indent.expandtabs(tab_width)) + columns
    if depth < 0:
        return None
    return "\t" * (depth // tab_width) + " " * (depth % tab_width) if with_tabs else " " * depth
