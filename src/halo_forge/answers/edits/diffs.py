"""Reads unified diffs, with or without git's headers, and patches between ``*** Begin Patch`` and ``*** End Patch``.

Models often miscount lines, so the counts in a hunk's header are used only to tell where a diff without a fence ends.
`patching` applies the result.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from halo_forge.answers.edits.changes import Hunk, Patch

_NO_FILE = "/dev/null"
_NUMBERS = re.compile(r"@@+ *-(?P<line>\d{1,9})(?:,(?P<old>\d{1,9}))? +\+\d{1,9}(?:,(?P<new>\d{1,9}))?")
_HEADING = re.compile(r"@@+(?:[^@]*+@@+)?(.*)")
_HUNK = re.compile(r"@@(?:\s|$|-\d)")  # not a class variable of Ruby
_GIT = re.compile(r'diff --git (?:"?a/.*? (?P<prefixed>"?b/.*)|\S+ (?P<plain>\S+))')
_GIT_DETAIL = re.compile(
    r"index \w+\.\.|(?:old|new|new file|deleted file) mode |(?:dis)?similarity index |(?:rename|copy) (?:from|to) "
    r"|Binary files |GIT binary patch"
)
_UNSUPPORTED = {
    "deleted file": "deletes",
    "new file mode 120000": "makes a symbolic link of",
    "new mode 120000": "makes a symbolic link of",
    "new file mode 160000": "makes a submodule of",
    "rename ": "renames",
    "copy ": "copies a file to",
    "Binary files": "has binary data for",
    "GIT binary": "has binary data for",
    "*** Move to": "renames",
}
_PATCH_FILE = re.compile(r"\*\*\* (?P<action>Add|Update|Delete) File: *(?P<name>.+)")
_BEGIN, _END, _END_OF_FILE = "*** Begin Patch", "*** End Patch", "*** End of File"
_CHANGED = re.compile(r"\+|-(?! \S|--|$)")  # not an item of a list, or a rule
_LOOKAHEAD = 20  # lines
_LONGEST_HEADER = 1000  # characters


def starts_diff(lines: Sequence[str], at: int) -> bool:
    """Whether this line is the header of a diff, of one of its files or of a hunk."""
    line = lines[at]
    is_header = line.startswith(("diff --git ", _BEGIN)) or _HUNK.match(line) or _PATCH_FILE.match(line)
    return bool(is_header) or _names_files(lines, at)


def end_of_diff(lines: Sequence[str], start: int) -> int:
    """The index of the line after the diff that starts at `start`, in a text that may continue with prose."""
    at = start
    while at < len(lines) and not lines[at].startswith(_END):
        line = lines[at]
        if (end := _counted_end(lines, at)) is not None:
            at = end
            following = next((index for index in range(end, len(lines)) if lines[index].strip()), None)
            if following is None or not (starts_diff(lines, following) or _CHANGED.match(lines[following])):
                return end
        elif line[:1] in " +-\\" or line.startswith("*** ") or starts_diff(lines, at) or _GIT_DETAIL.match(line):
            at += 1
        elif not line.startswith(("```", "~~~")) and _is_followed_by_change(lines, at):
            at += 1  # context that has lost its space
        else:
            return at
    return min(at + 1, len(lines))


def _counted_end(lines: Sequence[str], header: int) -> int | None:
    """The index after the hunk with this header, according to its line counts; ``None`` if they are wrong."""
    if (numbers := _NUMBERS.match(lines[header])) is None:
        return None
    old, new, at = int(numbers["old"] or 1), int(numbers["new"] or 1), header + 1
    while at < len(lines) and lines[at][:1] in " +-\\" and (old > 0 or new > 0 or lines[at].startswith("\\")):
        old -= lines[at][:1] in " -"
        new -= lines[at][:1] in " +"
        at += 1
    continues = at < len(lines) and lines[at].startswith((" ", "+", "-")) and not _names_files(lines, at)
    return at if old == new == 0 and not continues else None


def _is_followed_by_change(lines: Sequence[str], at: int) -> bool:
    for index in range(at + 1, min(at + _LOOKAHEAD, len(lines))):
        if not lines[index] or lines[index].startswith(("```", "~~~")) or starts_diff(lines, index):
            return False
        if _CHANGED.match(lines[index]):
            return True
    return False


def _names_files(lines: Sequence[str], at: int) -> bool:
    """Whether two lines are the ``---`` and ``+++`` headers of a file, and not removed and added text."""
    if not (lines[at].startswith("--- ") and at + 2 < len(lines) and lines[at + 1].startswith("+++ ")):
        return False
    old, new = _path(lines[at][4:]), _path(lines[at + 1][4:])
    is_one_file = _NO_FILE in (old, new) or old.removeprefix("a/") == new.removeprefix("b/")
    return is_one_file or (_HUNK.match(lines[at + 2]) is not None and re.search(r"\w[./]\w", new) is not None)


def _path(text: str) -> str:
    """A path without the date after it. git puts an unusual one in quotes, with escapes."""
    path = text.partition("\t")[0].strip()
    if len(path) > 1 and path[0] == path[-1] == '"':
        with suppress(UnicodeError):
            return path[1:-1].encode().decode("unicode_escape").encode("latin-1").decode()
    return path


def without_headers(text: str) -> Patch | None:
    """The diff that a block would be if each of its lines starts with a space, ``+`` or ``-``; otherwise ``None``."""
    lines = [line for line in text.split("\n") if line]
    if not all(line[0] in " +-" for line in lines):
        return None
    patches = read_diff(text.split("\n"), None)
    return patches[0] if len(patches) == 1 and all(hunk.old for hunk in patches[0].hunks) else None


def read_diff(lines: Sequence[str], name: str | None) -> list[Patch]:
    """The patches of a diff. `name` is the file of the hunks that come before any header of a file."""
    reader = _Reader(name)
    at = 0
    while at < len(lines):
        if _names_files(lines, at):
            reader.read_names(_path(lines[at][4:]), _path(lines[at + 1][4:]))
            at += 1
        else:
            reader.read_line(lines[at])
        at += 1
    reader.start_file(Patch(None))
    # "Delete File" followed by "Add File" is how a whole file is replaced.
    last = {patch.name: patch for patch in reader.patches}
    replaced = {name for name, patch in last.items() if patch.creates}
    return [patch for patch in reader.patches if not (patch.unsupported == "deletes" and patch.name in replaced)]


class _Reader:
    """Collects the patches of a diff, line by line."""

    def __init__(self, name: str | None) -> None:
        self.patches: list[Patch] = []
        self._patch = Patch(name)
        self._hunks: list[Hunk] = []
        self._headers: list[str] = []  # of the hunk that is being read
        self._lines: list[str] = []
        self._is_in_git_header = False

    def start_file(self, patch: Patch) -> None:
        self._end_hunk()
        if self._hunks or self._patch.creates or self._patch.unsupported:
            self.patches.append(replace(self._patch, hunks=tuple(self._hunks)))
        self._patch, self._hunks, self._headers, self._is_in_git_header = patch, [], [], False

    def read_names(self, old: str, new: str) -> None:
        name = old.removeprefix("a/") if new == _NO_FILE else new.removeprefix("b/")
        if not (self._is_in_git_header and self._patch.name == name):
            self.start_file(Patch(None))
        if new == _NO_FILE:
            self._patch = Patch(name, unsupported="deletes")
        else:
            self._patch = replace(self._patch, name=name, creates=old == _NO_FILE)
        self._is_in_git_header = False

    def read_line(self, line: str) -> None:
        if git := _GIT.fullmatch(line[:_LONGEST_HEADER]):
            self.start_file(Patch(git["plain"] or _path(git["prefixed"]).removeprefix("b/")))
            self._is_in_git_header = True
        elif file := _PATCH_FILE.match(line):
            unsupported = "deletes" if file["action"] == "Delete" else None
            self.start_file(Patch(file["name"].strip(), creates=file["action"] == "Add", unsupported=unsupported))
        elif _HUNK.match(line):
            self._end_hunk()
            self._headers.append(line)
            self._is_in_git_header = False
        elif line.startswith((_BEGIN, _END, _END_OF_FILE)):
            self._end_hunk(is_at_end=line.startswith(_END_OF_FILE))
        elif (self._is_in_git_header and line[:1] not in ("+", "-")) or line.startswith("*** Move to"):
            does = next((does for start, does in _UNSUPPORTED.items() if line.startswith(start)), None)
            creates = self._patch.creates or line.startswith("new file")
            self._patch = replace(self._patch, creates=creates, unsupported=self._patch.unsupported or does)
        elif line or self._lines or self._headers:
            self._lines.append(line)

    def _end_hunk(self, *, is_at_end: bool = False) -> None:
        """Finish the current hunk. Headers without lines between them belong to the same hunk."""
        if not self._lines:
            return
        if any(line.startswith(("+", "-")) for line in self._lines):
            self._hunks.append(_hunk(self._headers, self._lines, is_at_end=is_at_end))
            self._headers = []
        else:  # a hunk that changes nothing says where the next one is
            self._headers = [f"@@ {line.strip()}" for line in self._lines if line.strip()][:1]
        self._lines = []


def _hunk(headers: Sequence[str], raw: list[str], *, is_at_end: bool) -> Hunk:
    while not raw[-1]:
        raw.pop()
    lines: list[str] = []
    without_newline = set[str]()  # the signs of the lines that have none
    for line in raw:
        if line.startswith("\\ ") and lines:
            without_newline.add(lines[-1][0])
        else:
            lines.append(line if line.startswith((" ", "+", "-")) else f" {line}")
    start = None
    if headers and (numbers := _NUMBERS.match(headers[-1])):
        # Without old lines, the number is that of the line before the hunk.
        start = int(numbers["line"]) if numbers["old"] == "0" else int(numbers["line"]) - 1
    if start is not None and start <= 0:
        lines = [line[0] + line[1:].removeprefix("\ufeff") for line in lines]
    headings = (found[1].strip() for found in map(_HEADING.match, headers) if found)
    return Hunk(
        lines=tuple(lines),
        start=start,
        headings=tuple(heading for heading in headings if heading.strip(". ")),
        is_at_end=is_at_end or bool(without_newline - {"+"}),
        final_newline=without_newline == {"-"} if without_newline else None,
    )
