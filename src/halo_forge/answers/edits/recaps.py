"""Tells a whole file from an excerpt, and a new change from one that the answer only shows again."""

from __future__ import annotations

import re
from functools import lru_cache

from halo_forge.answers.edits.changes import Edit, Patch, lines_of
from halo_forge.answers.edits.places import Lines
from halo_forge.answers.edits.replacements import sides

DEFINITION = re.compile(r"^(?:(?:pub|public|export|default|async|final) )*(?:def|class|func|fn|function) (\w+)", re.M)
_COMMENT = re.compile(r"#(?!include|define|\[)|//|/\*|<!--")
_DOTS = re.compile(r"\W{0,6}(?:\.\.\.|…)\W{0,6}")
_OMITS = re.compile(
    r"(?i)\b(?:rest of (?:the |your )?(?:file|code|class|module|function|method|implementation)"
    r"|(?:existing|previous|other|remaining) (?:code|functions|methods|imports)|unchanged|(?:same )?as before)\b"
)
_STAYS = re.compile(r"(?i)\.\.\.|…|\b(?:unchanged|the same|as before|omitted|here)\b")
_LONGEST_NOTE = 120  # characters


def omission(text: str, present: str) -> str | None:
    """A comment such as ``# rest unchanged`` with which a new text leaves out a part of the file, or ``None``."""
    notes = (line for line in map(str.strip, lines_of(text)) if _is_note(line) and line not in present)
    if (note := next(notes, None)) is None:
        return None
    lacks_something = len(_code(text)) < len(_code(present)) or not _definitions(present) <= _definitions(text)
    return note if lacks_something else None


def is_complete(text: str, present: str) -> bool:
    """Whether a block that may be an excerpt is a new version of the whole file."""
    lines, before = _code(text), _code(present)
    if not before:
        return True
    if omission(text, present) or Lines(before).exact_places(lines):
        return False
    if names := _definitions(present):
        return names <= _definitions(text) and (before[0] in lines or DEFINITION.match(before[0]) is not None)
    return 2 * len(set(before) & set(lines)) >= len(set(before)) and before[0] in lines


def is_excerpt(text: str, before: str, after: str) -> bool:
    """Whether a block only shows a part of a file that the answer has changed from `before` to `after`."""
    parts: list[list[str]] = [[]]
    for line in map(str.strip, lines_of(text)):
        if _is_note(line) or _DOTS.fullmatch(line):
            parts.append([])
        elif line and not _COMMENT.match(line):
            parts[-1].append(line)
    lines, old, new = [line for part in parts for line in part], _code(before), _code(after)
    # A second version may just drop the end of the first, such as an example of use.
    is_shortened = len(parts) == 1 and new[: len(lines)] == lines and set(old) & set(new) <= set(lines)
    if not lines or (is_shortened and _definitions(before)):
        return False
    versions = [Lines(version) for version in (new, old) if len(lines) < len(version)]
    return any(all(version.exact_places(part) for part in parts if part) for version in versions)


def is_recap(edit: Edit, before: str, after: str) -> bool:
    """Whether an edit describes a change that the answer has already made, from `before` to `after`."""
    old_file, new_file = Lines(_code(before)), Lines(_code(after))
    for old, new in _sides(edit, before):
        if new and not new_file.exact_places(new):
            return False
        was, still_is = len(old_file.exact_places(old)), len(new_file.exact_places(old))
        is_added = len(new_file.exact_places(new)) > len(old_file.exact_places(new))
        if old != new and not (still_is < was or (is_added and (was or not still_is))):
            return False
    return True


def repeats_insertion(edit: Edit, before: str, after: str) -> bool:
    """Whether an edit only adds lines beside a unique place, and an earlier edit has added them there already.

    Unlike other edits, such an insertion would still apply a second time.
    """
    old_file, new_file = Lines(lines_of(before)), Lines(lines_of(after))
    for old, new in _raw_sides(edit, before):
        is_appended = not old and not isinstance(edit, Patch)
        is_beside_one_place = len(old_file.loose_places(old)) == 1 and bool(Lines(new).loose_places(old))
        is_there = len(new_file.loose_places(new)) > len(old_file.loose_places(new))
        if not (is_there and (is_appended or is_beside_one_place)):
            return False
    return True


def starts_in_the_middle(text: str, present: str) -> bool:
    """Whether a block is a fragment from inside the file: it starts with indented code, and the file does not."""
    first, own_first = (next((line for line in lines_of(one) if _is_code(line.strip())), "") for one in (text, present))
    return first[:1].isspace() and own_first[:1].strip() != "" and not is_complete(text, present)


def dropped_definitions(text: str, present: str) -> list[str]:
    """The names of the file's functions and classes that its new text lacks."""
    return sorted(_definitions(present) - _definitions(text))


def adds_nothing(edit: Edit, text: str) -> bool:
    """Whether a file already has all lines that an edit adds. Such an edit is only a recap of a change."""
    added = {line for old, new in _sides(edit, text) for line in set(new) - set(old)}
    return bool(added) and added <= set(_code(text))


def _raw_sides(edit: Edit, text: str) -> list[tuple[list[str], list[str]]]:
    if isinstance(edit, Patch):
        return [(hunk.old, hunk.new) for hunk in edit.hunks]
    return [sides(edit, Lines(lines_of(text)))]


def _sides(edit: Edit, text: str) -> list[tuple[list[str], list[str]]]:
    pairs = _raw_sides(edit, text)
    stripped = [(_code("\n".join(old)), _code("\n".join(new))) for old, new in pairs]
    # An edit of only comments or indentation would look like no change at all.
    return [pair if pair[0] != pair[1] else raw for pair, raw in zip(stripped, pairs, strict=True)]


def _is_note(line: str) -> bool:
    if len(line) > _LONGEST_NOTE or not (_COMMENT.match(line) or line.startswith(("...", "…"))):
        return False
    return _OMITS.search(line) is not None and _STAYS.search(line) is not None


@lru_cache(maxsize=8)  # each block of an answer is compared with the same few texts
def _code(text: str) -> list[str]:
    """The stripped lines of a text, without blank lines and comments."""
    return [line for line in map(str.strip, lines_of(text)) if _is_code(line)]


def _is_code(stripped: str) -> bool:
    return bool(stripped) and not _COMMENT.match(stripped)


@lru_cache(maxsize=8)
def _definitions(text: str) -> set[str]:
    return set(DEFINITION.findall(text))
