"""Tells a whole file from an excerpt, and a new change from a "recap": one that the answer only shows again.

Models often write a whole file and then repeat the changed part, or the reverse. Applying both would damage the file.
Below, `text` is a block of the answer, and `current` the file as it is now.
"""

from __future__ import annotations

import re
from functools import lru_cache

from halo_forge.answers.edits.changes import Edit, Patch, lines_of
from halo_forge.answers.edits.places import SearchableLines
from halo_forge.answers.edits.replacements import sides

DEFINITION = re.compile(
    r"^(?:(?:pub|public|export|default|async|final) )*"  # not indented, so at the top level
    r"(?:def|class|func|fn|function) (\w+)",
    re.M,
)
_COMMENT = re.compile(r"#(?!include|define|\[)|//|/\*|<!--")  # not C's directives or Rust's attributes
_DOTS = re.compile(r"\W{0,6}(?:\.\.\.|…)\W{0,6}")  # "...", "// ...", "/* … */"
# A comment marks omitted code only if it matches both patterns, as in "# rest of the file unchanged".
_NAMES_FILE_PART = re.compile(
    r"(?i)\b(?:rest of (?:the |your )?(?:file|code|class|module|function|method|implementation)"
    r"|(?:existing|previous|other|remaining) (?:code|functions|methods|imports)"
    r"|unchanged|(?:same )?as before)\b"
)
_SAYS_UNCHANGED = re.compile(r"(?i)\.\.\.|…|\b(?:unchanged|the same|as before|omitted|here)\b")
_MAX_NOTE_CHARS = 120


def omission_comment(text: str, current: str) -> str | None:
    """A comment such as ``# rest unchanged`` with which a new text leaves out a part of the file, or ``None``."""
    notes = (line for line in map(str.strip, lines_of(text)) if _is_omission_note(line) and line not in current)
    if (note := next(notes, None)) is None:
        return None
    is_shorter = len(_code_lines(text)) < len(_code_lines(current))
    return note if is_shorter or dropped_definitions(text, current) else None


def is_complete(text: str, current: str) -> bool:
    """Whether a block that may be an excerpt is a new version of the whole file."""
    lines = _code_lines(text)
    current_lines = _code_lines(current)
    if not current_lines:
        return True
    if omission_comment(text, current) or SearchableLines(current_lines).exact_places(lines):
        return False  # it omits code, or only quotes the file
    has_first_line = current_lines[0] in lines
    if names := _definitions(current):
        starts_with_definition = DEFINITION.match(current_lines[0]) is not None  # whose signature may have changed
        return names <= _definitions(text) and (has_first_line or starts_with_definition)
    keeps_half = 2 * len(set(current_lines) & set(lines)) >= len(set(current_lines))
    return keeps_half and has_first_line


def is_excerpt(text: str, before: str, after: str) -> bool:
    """Whether a block only shows a part of a file that the answer has changed from `before` to `after`."""
    parts = _split_at_omissions(text)
    lines = [line for part in parts for line in part]
    if not lines:
        return False
    old = _code_lines(before)
    new = _code_lines(after)

    # A second version may just drop the end of the first, such as an example of use.
    is_start_of_new = len(parts) == 1 and new[: len(lines)] == lines
    has_all_kept_lines = set(old) & set(new) <= set(lines)
    if is_start_of_new and has_all_kept_lines and _definitions(before):
        return False

    longer_versions = [SearchableLines(version) for version in (new, old) if len(lines) < len(version)]
    return any(all(version.exact_places(part) for part in parts if part) for version in longer_versions)


def _split_at_omissions(text: str) -> list[list[str]]:
    """The lines of code in a text, split wherever dots or a note say that something is left out."""
    parts: list[list[str]] = [[]]
    for line in map(str.strip, lines_of(text)):
        if _is_omission_note(line) or _DOTS.fullmatch(line):
            parts.append([])
        elif line and not _COMMENT.match(line):
            parts[-1].append(line)
    return parts


def is_recap(edit: Edit, before: str, after: str) -> bool:
    """Whether an edit describes a change that the answer has already made, from `before` to `after`."""
    old_file = SearchableLines(_code_lines(before))
    new_file = SearchableLines(_code_lines(after))
    for old, new in _old_and_new_code(edit, before):
        if new and not new_file.exact_places(new):
            return False
        old_places_before = len(old_file.exact_places(old))
        old_places_after = len(new_file.exact_places(old))
        is_removed = old_places_after < old_places_before
        is_added = len(new_file.exact_places(new)) > len(old_file.exact_places(new))
        # If the answer itself wrote the old lines, the edit is a further change to them.
        is_follow_up = old_places_before == 0 and old_places_after > 0
        is_already_applied = is_removed or (is_added and not is_follow_up)
        if old != new and not is_already_applied:
            return False
    return True


def is_recap_of_insertion(edit: Edit, before: str, after: str) -> bool:
    """Whether an edit only adds lines next to a unique place, and an earlier edit has added them there already.

    Unlike other edits, such an insertion would still apply a second time.
    """
    old_file = SearchableLines(lines_of(before))
    new_file = SearchableLines(lines_of(after))
    for old, new in _old_and_new_lines(edit, before):
        is_appended = not old and not isinstance(edit, Patch)
        has_unique_anchor = len(old_file.loose_places(old)) == 1 and bool(SearchableLines(new).loose_places(old))
        is_already_inserted = len(new_file.loose_places(new)) > len(old_file.loose_places(new))
        if not (is_already_inserted and (is_appended or has_unique_anchor)):
            return False
    return True


def is_fragment(text: str, current: str) -> bool:
    """Whether a block is a fragment from inside the file: it starts with indented code, and the file does not."""
    block_is_indented = _first_code_line(text)[:1].isspace()
    file_starts_at_margin = _first_code_line(current)[:1].strip() != ""
    return block_is_indented and file_starts_at_margin and not is_complete(text, current)


def _first_code_line(text: str) -> str:
    return next((line for line in lines_of(text) if _is_code(line.strip())), "")


def dropped_definitions(text: str, current: str) -> list[str]:
    """The names of the file's functions and classes that its new text lacks."""
    return sorted(_definitions(current) - _definitions(text))


def has_added_lines(current: str, edit: Edit) -> bool:
    """Whether an edit adds lines, and the file already has all of them, at any place."""
    added = {line for old, new in _old_and_new_code(edit, current) for line in set(new) - set(old)}
    return bool(added) and added <= set(_code_lines(current))


def _old_and_new_lines(edit: Edit, current: str) -> list[tuple[list[str], list[str]]]:
    if isinstance(edit, Patch):
        return [(hunk.old, hunk.new) for hunk in edit.hunks]
    return [sides(edit, SearchableLines(lines_of(current)))]


def _old_and_new_code(edit: Edit, current: str) -> list[tuple[list[str], list[str]]]:
    """The old and the new lines of each part of an edit, without comments and indentation."""
    pairs = []
    for old, new in _old_and_new_lines(edit, current):
        old_code = _code_lines("\n".join(old))
        new_code = _code_lines("\n".join(new))
        # An edit of only comments or indentation would look like no change at all.
        pairs.append((old, new) if old_code == new_code else (old_code, new_code))
    return pairs


def _is_omission_note(line: str) -> bool:
    if len(line) > _MAX_NOTE_CHARS or not (_COMMENT.match(line) or line.startswith(("...", "…"))):
        return False
    return _NAMES_FILE_PART.search(line) is not None and _SAYS_UNCHANGED.search(line) is not None


@lru_cache(maxsize=8)  # each block of an answer is compared with the same few texts
def _code_lines(text: str) -> list[str]:
    """The stripped lines of a text, without blank lines and comments."""
    return [line for line in map(str.strip, lines_of(text)) if _is_code(line)]


def _is_code(stripped: str) -> bool:
    return bool(stripped) and not _COMMENT.match(stripped)


@lru_cache(maxsize=8)
def _definitions(text: str) -> set[str]:
    return set(DEFINITION.findall(text))
