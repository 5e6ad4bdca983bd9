"""Applies the hunks of a diff to the text of a file.

A hunk is applied where its old lines occur; a "place" is the index of such a match. If there are several, its header
decides: first the function that it names, then its line number. If that is still ambiguous, the diff is refused.
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Sequence
from functools import lru_cache, partial

from halo_forge._util.text import indent_of
from halo_forge.answers.edits.changes import BadEdit, Hunk, Patch, joined, lines_of
from halo_forge.answers.edits.places import SearchableLines

# A line that starts a definition: "def f", "type T struct {" or "int f("
_DEFINITION = re.compile(
    r"(?:def|class|func|fn|function|impl|pub|async|sub)\b|[A-Za-z_].*\{\s*$|\w++ [\w *&:]++\(", re.A
)
_IMPORT = re.compile(r"(?:(?:lazy )?(?:import|from)|use|using|#include)\b")
_MAX_HEADINGS = 5
_MIN_DISTANCE_RATIO = 3  # with a wrong line number, the nearest match must be this many times nearer than the next


def apply_patch(text: str, patch: Patch) -> str:
    """Apply all hunks to `text`. Raises `BadEdit` if a hunk's old lines are missing, or its place is ambiguous."""
    text = "" if patch.creates else text
    has_final_newline = text.endswith("\n") or not text
    patched = _PatchedFile(lines_of(text))
    remaining = Counter(tuple(hunk.old) for hunk in patch.hunks)
    for hunk in patch.hunks:
        places = patched.free_places(hunk)
        if hunk.old and not places:  # it may change what an earlier hunk wrote
            patched = _PatchedFile(patched.result())
            places = patched.free_places(hunk)
        patched.add(hunk, places, remaining[tuple(hunk.old)])
        remaining[tuple(hunk.old)] -= 1
        if hunk.final_newline is not None:
            has_final_newline = hunk.final_newline
    changed = joined(patched.result())
    return changed if has_final_newline else changed.removesuffix("\n")


class _PatchedFile:
    """The old lines of a file and the changes to them. They are kept apart, because headers refer to the old lines."""

    def __init__(self, lines: Sequence[str]) -> None:
        self._file = SearchableLines(lines)
        self._sections = lru_cache(partial(_sections, lines))
        self._removed: set[int] = set()
        self._added = defaultdict[int, list[str]](list)  # by the index of the old line that follows them
        self._last_place = -1  # the place of the last hunk

    def result(self) -> list[str]:
        lines: list[str] = []
        for index, line in enumerate(self._file.lines):
            lines += self._added.get(index, ())
            if index not in self._removed:
                lines.append(line)
        return [*lines, *self._added.get(len(self._file.lines), ())]

    def free_places(self, hunk: Hunk) -> list[int]:
        """The indexes at which a hunk's old lines occur, except where an earlier hunk removed the same lines."""
        signs = [line[0] for line in hunk.lines if line[0] != "+"]
        places = self._file.places(hunk.old)
        for offset, sign in enumerate(signs):
            if sign == "-" and self._removed:
                places = [at for at in places if at + offset not in self._removed]
        return places

    def add(self, hunk: Hunk, places: list[int], repeats: int) -> None:
        """Record the change of one hunk. `repeats` counts the hunks, from this one on, with the same old lines."""
        at = self._locate(hunk, places, repeats) if hunk.old else self._place_without_context(hunk)
        self._last_place = at
        added = iter(self._file.reindented(at, hunk.old, [line[1:] for line in hunk.lines if line[0] == "+"]))
        for line in hunk.lines:
            if line[0] == "+":
                self._added[at].append(next(added))
                continue
            if line[0] == "-":
                self._removed.add(at)
            at += 1

    def _place_without_context(self, hunk: Hunk) -> int:
        end = len(self._file.lines)
        if hunk.start is not None and 0 <= hunk.start <= end:
            return hunk.start
        names_no_place = hunk.start is None and not hunk.headings
        if end == 0 or hunk.is_at_end or (names_no_place and _can_be_appended(hunk.new)):
            return end
        raise BadEdit(f"it is not clear where these lines of a diff go; add lines around them:\n{joined(hunk.new)}")

    def _locate(self, hunk: Hunk, places: list[int], repeats: int) -> int:
        """Choose among the `places` at which a hunk's old lines occur. A hint that would leave none is ignored."""
        if not places:
            raise BadEdit(f"the file does not have these lines of a diff:\n{joined(hunk.old)}")
        count = len(places)
        if count == 1 or (hunk.is_at_end and places[-1] + len(hunk.old) == len(self._file.lines)):
            return places[-1]
        for heading in hunk.headings[-_MAX_HEADINGS:]:
            section = self._sections(heading)
            places = [at for at in places if at in section] or places
        if hunk.start is not None and hunk.start in places:
            return hunk.start
        places = [at for at in places if at > self._last_place] or places  # hunks usually come in the file's order
        if len(places) <= repeats:  # each place has a hunk of its own
            return places[0]
        if (start := hunk.start) is not None:
            nearest, second, *_ = sorted(places, key=lambda at: abs(at - start))
            if _MIN_DISTANCE_RATIO * abs(nearest - start) <= abs(second - start):
                return nearest
        raise BadEdit(f"these lines of a diff occur {count} times; add lines around them:\n{joined(hunk.old)}")


def _can_be_appended(added: Sequence[str]) -> bool:
    """Whether lines that name no place can be meant for the end of a file. Imports and parts of a block cannot."""
    code = [line for line in added if line.strip()]
    return not code or not (indent_of(code[0]) or all(_IMPORT.match(line) for line in code))


def _sections(lines: Sequence[str], heading: str) -> set[int]:
    """The indexes from each line that starts with `heading` to the next definition that is not indented further.

    That definition's line is included, because git names the last definition before a hunk's first line.
    """
    section_indexes: set[int] = set()
    depth = None  # the heading's indentation; None outside its section
    for index, line in enumerate(lines):
        code = line.lstrip()
        if depth is not None:
            section_indexes.add(index)
            if _DEFINITION.match(code) and len(indent_of(line)) <= depth:
                depth = None
        if code.startswith(heading) and not (heading[-1].isalnum() and code[len(heading) :][:1].isidentifier()):
            section_indexes.add(index)  # the heading "def f" matches "def f(x):", but not "def foo(x):"
            depth = len(indent_of(line)) if depth is None else min(depth, len(indent_of(line)))
    return section_indexes
