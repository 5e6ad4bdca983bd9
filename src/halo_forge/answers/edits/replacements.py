"""Reads and applies search-and-replace blocks, the edit format of Aider and Cline.

A block is a line ``<<<<<<< SEARCH``, the old lines, the divider ``=======``, the new lines, and ``>>>>>>> REPLACE``.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from halo_forge._util.text import indent_of
from halo_forge.answers.edits.changes import BadEdit, Replacement, joined, lines_of
from halo_forge.answers.edits.places import SearchableLines

SEARCH = re.compile(r"\s*+(?:<{5,9} ?(?:(?i:SEARCH)|ORIGINAL)|-{5,9} ?SEARCH)>?\s*")
_DIVIDER = re.compile(r"={5,9}\s*")
_REPLACE = re.compile(r"\s*+(?:>{5,9}|\+{5,9}) ?(?:(?i:REPLACE)|UPDATED)\s*")
_USUAL_DIVIDER = "======="
_MAX_DIVIDERS = 20  # limits the time, because the file is searched once per candidate divider


def read_replacement(lines: Sequence[str], start: int, name: str | None) -> tuple[Replacement, int]:
    """Parse the block at line `start`, and return it with the next line's index. Raises `BadEdit` if incomplete."""
    first, indent = start + 1, indent_of(lines[start])
    marks = (at for at in range(first, len(lines)) if _REPLACE.fullmatch(lines[at]) or SEARCH.fullmatch(lines[at]))
    end = next(marks, len(lines))
    # The underlines in a docstring are indented further.
    dividers = [at for at in range(first, end) if _DIVIDER.fullmatch(lines[at].removeprefix(indent))]
    if not dividers:
        raise BadEdit(f"a SEARCH block has no line {_USUAL_DIVIDER}")
    matching_divider = "=" * (lines[start].count("<") + lines[start].count("-"))  # as long as the opening mark
    dividers = [at for at in dividers if lines[at].strip() in (matching_divider, _USUAL_DIVIDER)] or dividers
    # Models also end a block with a second divider, in place of the last line or before it.
    end_dividers = [at for at in dividers[1:] if not _is_underline(lines[at], lines[at - 1])]
    after = end + 1
    has_replace_line = end < len(lines) and _REPLACE.fullmatch(lines[end])
    if not has_replace_line:
        if not end_dividers:
            raise BadEdit("a SEARCH block has no line >>>>>>> REPLACE")
        end, after = end_dividers[0], end_dividers[0] + 1
    elif end_dividers == dividers[1:] == [end - 1] and not _is_underline(lines[dividers[0]], lines[dividers[0] - 1]):
        end -= 1  # drop a needless second divider right above the REPLACE line
    divider_offsets = [at - first for at in dividers if at < end]
    return Replacement(name, tuple(lines[first:end]), tuple(divider_offsets[:_MAX_DIVIDERS])), after


def _is_underline(line: str, above: str) -> bool:
    """Whether a line of ``=`` underlines a heading in the line above, as in Markdown."""
    title = above.removeprefix(indent_of(line))
    return title[:1].isalnum() and len(title.rstrip()) <= len(line.strip()) and "=" not in title


def sides(block: Replacement, file: SearchableLines) -> tuple[list[str], list[str]]:
    """Split a search-and-replace block into the lines to search for and the new lines.

    If several lines look like its divider, the last one above which all lines occur in the file is taken.
    """
    matching_dividers = (at for at in reversed(block.dividers[1:]) if file.loose_places(block.lines[:at]))
    divider = next(matching_dividers, block.dividers[0])
    return list(block.lines[:divider]), list(block.lines[divider + 1 :])


def apply_replacement(text: str, block: Replacement, max_matches: int = 1) -> str:
    """The text after the replacement. With nothing to search, the new lines are appended.

    The first match is replaced. Raises `BadEdit` if there is none, or if there are more than `max_matches`. That is
    the number of blocks, from this one on, that search for these lines: two equal blocks may replace two matches.
    """
    lines = lines_of(text)
    file = SearchableLines(lines)
    search, new = sides(block, file)
    if not "".join(search).strip():
        return joined([*lines, *new])
    if not (places := file.places(search)):
        search, new = _without_blank_ends(search, new)
        places = file.places(search)
    if not places:
        return _replace_within_lines(joined(lines), search, new)
    if len(places) > max_matches:
        raise BadEdit(
            f"these lines of a SEARCH block occur {len(places)} times; add lines around them:\n{joined(search)}"
        )
    at = places[0]
    if not _has_file_indentation(lines[at], search, new):
        new = file.reindented(at, search, new)
    return joined([*lines[:at], *new, *lines[at + len(search) :]])


def _has_file_indentation(first_line: str, search: list[str], new: list[str]) -> bool:
    """Whether only the SEARCH lines are misindented, while the new lines already match the file's `first_line`."""
    if not (new and first_line.strip() and new[0].strip()) or indent_of(new[0]) != indent_of(first_line):
        return False
    starts_alike = len(search) == 1 or new[0].strip() == search[0].strip()
    return starts_alike and indent_of(search[0]) != indent_of(first_line)


def _without_blank_ends(search: list[str], new: list[str]) -> tuple[list[str], list[str]]:
    search, new = search.copy(), new.copy()
    for end in (0, -1):
        while not search[end].strip():
            del search[end]
            if new and not new[end].strip():
                del new[end]
    return search, new


def _replace_within_lines(text: str, search: list[str], new: list[str]) -> str:
    """Apply a replacement whose search text starts or ends inside a line. It must not split a word."""
    part = "\n".join(search)
    before, _, after = text.partition(part)
    cuts_word = any(re.fullmatch(r"\w\w", pair) for pair in (before[-1:] + part[0], part[-1] + after[:1]))
    if text.count(part) != 1 or cuts_word:
        raise BadEdit(f"the file does not have these lines of a SEARCH block:\n{joined(search)}")
    return before + "\n".join(new) + after
