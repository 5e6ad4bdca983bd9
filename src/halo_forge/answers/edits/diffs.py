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
# The header of a hunk: "@@ -line,old +7,new @@ heading", where old and new count lines and may be left out.
_HUNK_NUMBERS = re.compile(
    r"@@+ *-(?P<line>\d{1,9})(?:,(?P<old>\d{1,9}))?"  # before the change
    r" +\+\d{1,9}(?:,(?P<new>\d{1,9}))?"  # after it
)
_HEADING = re.compile(r"@@+(?:[^@]*+@@+)?(.*)")  # "def f():" in "@@ -1 +1 @@ def f():" or "@@ def f():"
_HUNK_START = re.compile(r"@@(?:\s|$|-\d)")  # not a class variable of Ruby
# "diff --git a/old b/new", whose paths may have spaces and quotes, or "diff --git old new"
_GIT_HEADER = re.compile(r'diff --git (?:"?a/.*? (?P<prefixed>"?b/.*)|\S+ (?P<plain>\S+))')
# The extended header lines between "diff --git" and the first hunk
_GIT_EXTENDED_HEADER = re.compile(
    r"index \w+\.\."
    r"|(?:old|new|new file|deleted file) mode "
    r"|(?:dis)?similarity index "
    r"|(?:rename|copy) (?:from|to) "
    r"|Binary files |GIT binary patch"
)
# The start of a header line -> what the diff does to the file, in the words of a message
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
_BEGIN = "*** Begin Patch"
_END = "*** End Patch"
_END_OF_FILE = "*** End of File"
_FENCES = ("```", "~~~")
_LOOKS_LIKE_PATH = re.compile(r"\w[./]\w")
_CHANGED_LINE = re.compile(r"\+|-(?! \S|--|$)")  # not a Markdown list item or horizontal rule
_LOOKAHEAD_LINES = 20
_MAX_HEADER_CHARS = 1000


def starts_diff(lines: Sequence[str], at: int) -> bool:
    """Whether this line is the header of a diff, of one of its files or of a hunk."""
    line = lines[at]
    is_header = line.startswith(("diff --git ", _BEGIN)) or _HUNK_START.match(line) or _PATCH_FILE.match(line)
    return bool(is_header) or _is_file_header(lines, at)


def end_of_diff(lines: Sequence[str], start: int) -> int:
    """The index of the line after the diff that starts at `start`, in a text that may continue with prose."""
    at = start
    while at < len(lines) and not lines[at].startswith(_END):
        end = _end_by_line_counts(lines, at)
        if end is not None:
            if not _continues_at(lines, end):
                return end
            at = end
        elif _is_diff_line(lines, at):
            at += 1
        elif not lines[at].startswith(_FENCES) and _is_followed_by_change(lines, at):
            at += 1  # a context line that lacks its leading space
        else:
            return at
    return min(at + 1, len(lines))


def _continues_at(lines: Sequence[str], start: int) -> bool:
    """Whether the next line that is not blank is a header or a changed line."""
    for at in range(start, len(lines)):
        if lines[at].strip():
            return starts_diff(lines, at) or _CHANGED_LINE.match(lines[at]) is not None
    return False


def _is_diff_line(lines: Sequence[str], at: int) -> bool:
    line = lines[at]
    if _is_hunk_line(line) or line.startswith("*** "):
        return True
    return starts_diff(lines, at) or _GIT_EXTENDED_HEADER.match(line) is not None


def _is_hunk_line(line: str) -> bool:
    """Whether a line is context, a change, or the note on a missing newline. An empty line counts as context."""
    return line[:1] in " +-\\"


def _end_by_line_counts(lines: Sequence[str], header: int) -> int | None:
    """The index after the hunk with this header, according to its line counts; ``None`` if they are wrong."""
    if (numbers := _HUNK_NUMBERS.match(lines[header])) is None:
        return None
    old_left = int(numbers["old"] or 1)
    new_left = int(numbers["new"] or 1)
    at = header + 1
    while at < len(lines) and _is_hunk_line(lines[at]):
        sign = lines[at][:1] or " "
        if old_left <= 0 and new_left <= 0 and sign != "\\":
            break
        if sign in " -":
            old_left -= 1
        if sign in " +":
            new_left -= 1
        at += 1
    if at < len(lines) and lines[at].startswith((" ", "+", "-")) and not _is_file_header(lines, at):
        return None  # the hunk is longer than its header says
    return at if old_left == new_left == 0 else None


def _is_followed_by_change(lines: Sequence[str], at: int) -> bool:
    for index in range(at + 1, min(at + _LOOKAHEAD_LINES, len(lines))):
        if not lines[index] or lines[index].startswith(_FENCES) or starts_diff(lines, index):
            return False
        if _CHANGED_LINE.match(lines[index]):
            return True
    return False


def _is_file_header(lines: Sequence[str], at: int) -> bool:
    """Whether two lines are the ``---`` and ``+++`` headers of a file, and not removed and added text."""
    if not (lines[at].startswith("--- ") and at + 2 < len(lines) and lines[at + 1].startswith("+++ ")):
        return False
    old, new = _header_paths(lines, at)
    if _NO_FILE in (old, new) or old.removeprefix("a/") == new.removeprefix("b/"):
        return True
    return _HUNK_START.match(lines[at + 2]) is not None and _LOOKS_LIKE_PATH.search(new) is not None


def _header_paths(lines: Sequence[str], at: int) -> tuple[str, str]:
    return _header_path(lines[at].removeprefix("--- ")), _header_path(lines[at + 1].removeprefix("+++ "))


def _header_path(text: str) -> str:
    """The path in a file header, without its timestamp."""
    return unquoted(text.partition("\t")[0].strip())


def unquoted(path: str) -> str:
    """Undo git's quoting: it puts a path with unusual characters in double quotes, with C-style escapes."""
    if len(path) > 1 and path[0] == path[-1] == '"':
        with suppress(UnicodeError):
            # The escapes stand for bytes of UTF-8, and Latin-1 turns each character back into its byte.
            unescaped = path[1:-1].encode().decode("unicode_escape")
            return unescaped.encode("latin-1").decode(errors="replace")
    return path


def read_headerless_diff(text: str) -> Patch | None:
    """Read a block as a diff without headers, if each line starts with a space, ``+`` or ``-``; else ``None``."""
    lines = [line for line in text.split("\n") if line]
    if not all(line[0] in " +-" for line in lines):
        return None
    patches = read_diff(text.split("\n"), None)
    if len(patches) == 1 and all(hunk.old for hunk in patches[0].hunks):
        return patches[0]
    return None


def read_diff(lines: Sequence[str], name: str | None) -> list[Patch]:
    """The patches of a diff. `name` is the file of the hunks that come before any header of a file."""
    reader = _DiffReader(name)
    at = 0
    while at < len(lines):
        if _is_file_header(lines, at):
            reader.read_names(*_header_paths(lines, at))
            at += 2
        else:
            reader.read_line(lines[at])
            at += 1
    reader.start_file(Patch(None))  # finishes the last file
    return _without_undone_deletions(reader.patches)


def _without_undone_deletions(patches: list[Patch]) -> list[Patch]:
    """Drop each "Delete File" that an "Add File" follows, because that is how a whole file is replaced."""
    last_by_name = {patch.name: patch for patch in patches}
    return [patch for patch in patches if not (patch.unsupported == "deletes" and last_by_name[patch.name].creates)]


class _DiffReader:
    """Collects the patches of a diff, line by line."""

    def __init__(self, name: str | None) -> None:
        self.patches: list[Patch] = []
        self._patch = Patch(name)
        self._hunks: list[Hunk] = []
        self._headers: list[str] = []  # the @@ lines of the current hunk
        self._lines: list[str] = []
        self._is_in_git_header = False

    def start_file(self, patch: Patch) -> None:
        self._end_hunk()
        if self._hunks or self._patch.creates or self._patch.unsupported:
            self.patches.append(replace(self._patch, hunks=tuple(self._hunks)))
        self._patch = patch
        self._hunks = []
        self._headers = []
        self._is_in_git_header = False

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
        if git := _GIT_HEADER.fullmatch(line[:_MAX_HEADER_CHARS]):
            self.start_file(Patch(git["plain"] or _header_path(git["prefixed"]).removeprefix("b/")))
            self._is_in_git_header = True
        elif file := _PATCH_FILE.match(line):
            creates = file["action"] == "Add"
            unsupported = "deletes" if file["action"] == "Delete" else None
            self.start_file(Patch(file["name"].strip(), creates=creates, unsupported=unsupported))
        elif _HUNK_START.match(line):
            self._end_hunk()
            self._headers.append(line)
            self._is_in_git_header = False
        elif line.startswith((_BEGIN, _END, _END_OF_FILE)):
            self._end_hunk(is_at_end=line.startswith(_END_OF_FILE))
        elif (self._is_in_git_header and line[:1] not in ("+", "-")) or line.startswith("*** Move to"):
            self._read_detail(line)
        elif line or self._lines or self._headers:  # empty lines before a hunk are no context
            self._lines.append(line)

    def _read_detail(self, line: str) -> None:
        """Read a header line that may say what happens to the file as a whole."""
        actions = (action for start, action in _UNSUPPORTED.items() if line.startswith(start))
        self._patch = replace(
            self._patch,
            creates=self._patch.creates or line.startswith("new file"),
            unsupported=self._patch.unsupported or next(actions, None),
        )

    def _end_hunk(self, *, is_at_end: bool = False) -> None:
        """Finish the current hunk. Headers without lines between them belong to the same hunk."""
        if not self._lines:
            return
        if any(line.startswith(("+", "-")) for line in self._lines):
            self._hunks.append(_parse_hunk(self._headers, self._lines, is_at_end=is_at_end))
            self._headers = []
        else:  # a hunk without changes only locates the next hunk, so its first line becomes a heading of that one
            self._headers = [f"@@ {line.strip()}" for line in self._lines if line.strip()][:1]
        self._lines = []


def _parse_hunk(headers: Sequence[str], raw: list[str], *, is_at_end: bool) -> Hunk:
    while not raw[-1]:
        raw.pop()
    lines: list[str] = []
    without_newline = set[str]()  # the prefixes (" ", "+", "-") of lines marked "\ No newline at end of file"
    for line in raw:
        if line.startswith("\\ ") and lines:
            without_newline.add(lines[-1][0])
        else:
            lines.append(line if line.startswith((" ", "+", "-")) else f" {line}")
    start = _start_index(headers)
    if start is not None and start <= 0:  # the first line of a file may have a byte order mark
        lines = [line[0] + line[1:].removeprefix("\ufeff") for line in lines]
    headings = (match[1].strip() for match in map(_HEADING.match, headers) if match)
    return Hunk(
        lines=tuple(lines),
        start=start,
        headings=tuple(heading for heading in headings if heading.strip(". ")),
        is_at_end=is_at_end or bool(without_newline & {" ", "-"}),  # a marked old line is the file's last one
        final_newline=(without_newline == {"-"}) if without_newline else None,  # true if only the old file lacked it
    )


def _start_index(headers: Sequence[str]) -> int | None:
    """The index of the file's line at which a hunk starts, if its last header has numbers."""
    numbers = _HUNK_NUMBERS.match(headers[-1]) if headers else None
    if numbers is None:
        return None
    line = int(numbers["line"])
    # Without old lines, the number is that of the line before the hunk.
    return line if numbers["old"] == "0" else line - 1
