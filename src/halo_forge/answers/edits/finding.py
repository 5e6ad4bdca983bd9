"""Finds the changes in an answer: whole files, search-and-replace blocks and diffs, in fences or between them.

A change carries the file name as the answer wrote it; the `edits` package resolves that to a path. The size of an
answer is limited, because this runs outside the sandbox.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections.abc import Callable, Iterator
from itertools import accumulate

from halo_forge._util.text import indent_of
from halo_forge.answers.edits.changes import BadEdit, Change, WholeFile, joined, lines_of
from halo_forge.answers.edits.diffs import end_of_diff, read_diff, starts_diff
from halo_forge.answers.edits.replacements import SEARCH, read_replacement
from halo_forge.answers.extract.blocks import Fence, dedent, find_fences, opening_indent, read_block
from halo_forge.types.languages import NAMES, Language

MAX_LINES = 50_000
MAX_BLOCKS = 1000
_MAX_LABEL_CHARS = 500
_MAX_INFO_WORDS = 4  # how many words after an opening fence are searched for a file name
_MAX_DIFF_START_LINES = 5  # a diff's header must be within the first lines of its block
_DIFF_TAGS = ("diff", "patch", "udiff")
_DIFF_FENCE = re.compile(rf"[ \t]*+(?:`{{3,}}+|~{{3,}}+) ?(?:{'|'.join(_DIFF_TAGS)})\b")  # ```diff
_BEFORE_DIFF = re.compile(
    r"\s*+$"  # a blank line
    r"|(?:#|//)? ?\S+$"  # one word, such as a path
    r"|Index: |diff |index |====="  # a header of the tool that made the diff
    r"|.*\b(?:apply_patch|git apply|patch -p\d)"  # a command that applies it
)
_BLANK_OR_TAG = re.compile(r"\s*+(?:</?\w++>\w*+\s*+)?")  # blank, or a tag in place of a fence: <source>python
_PATH = r"[\w./\\@+\[\]-]+"
# A path alone on its line, with what models put around it: "### 1. **File: `src/a.c`** (updated):" or "// a.c"
_LABEL = re.compile(
    r"(?:[\s#*>`\"'-]|//|/\*|<!--|\d+[.)]\s)*+"  # Markdown, the start of a comment, or a number
    r"(?i:(?:(?:updated|new|modified) )?(?:file ?(?:name|path)?|path)\b[\s:=*`\"']++)?"  # "New file:"
    rf"(?P<path>{_PATH}+)"
    r"(?:[\s:*`\"']|\*/|-->|\([^()]*+\))*+"  # Markdown, the end of a comment, or a remark in brackets
)
_HAS_EXTENSION = re.compile(r"\w\.[A-Za-z]\w{0,9}$")
_LETTER = re.compile(r"[^\W\d]")
_NON_FILE_TAGS = frozenset({"bash", "sh", "shell", "console", "text", "txt", "plaintext", "output"})  # tags of fences

type IsEditable = Callable[[str], bool]
"""Whether a name stands for a file that may be edited."""


def find_changes(answer: str, is_editable: IsEditable, language: Language) -> list[Change]:
    """The changes in an answer without its thinking, in their order. `language` is that of blocks that name none.

    Raises `BadEdit` if a search-and-replace block is not complete, or the answer is past a limit.
    """
    lines = answer.split("\n", MAX_LINES)
    fenced_blocks = len(find_fences(answer)) // 2
    replacements = sum(1 for line in lines if SEARCH.fullmatch(line))
    hunks = answer.count("\n@@")
    if len(lines) > MAX_LINES or max(fenced_blocks, replacements, hunks) > MAX_BLOCKS:
        raise BadEdit(f"the answer has more than {MAX_LINES} lines or more than {MAX_BLOCKS} blocks")
    return _Scanner(answer, lines, is_editable, language).changes()


class _Scanner:
    """Reads an answer from top to bottom, and remembers the prose that may name the file of the next change."""

    def __init__(self, answer: str, lines: list[str], is_editable: IsEditable, language: Language) -> None:
        self._answer = answer
        self._lines = lines
        self._is_editable = is_editable
        self._language = language
        self._offsets = [0, *accumulate(len(line) + 1 for line in lines)]  # of each line in the answer
        self._masked = _mask_edits(lines)
        self._fences = find_fences(self._masked)
        self._next_line = 0
        self._prose = ""  # the last line of prose
        self._in_heading: str | None = None  # the file that the last heading names, until a block has followed it

    def changes(self) -> list[Change]:
        opening_index = {fence.start(): index for index, fence in enumerate(self._fences) if _opens_block(fence)}
        changes: list[Change] = []
        while self._next_line < len(self._lines):
            fence_index = opening_index.get(self._offsets[self._next_line])
            if fence_index is not None:
                changes += self._read_fenced_block(fence_index)
            elif SEARCH.fullmatch(self._lines[self._next_line]):
                changes.append(self._read_replacement())
            elif starts_diff(self._lines, self._next_line):
                changes += self._read_diff()
            else:
                self._read_prose()
        return changes

    def _read_fenced_block(self, index: int) -> list[Change]:
        fence = self._fences[index]
        if _LETTER.search(fence["prefix"]):  # prose on the line of the fence
            self._prose = fence["prefix"]
        info = fence["info"].strip()[:_MAX_LABEL_CHARS]
        words = re.split(r"[\s:=\"']+", info)[:_MAX_INFO_WORDS]
        tag = words[0]
        names = (self._label_path(text) for text in (*words, self._prose))
        name = next(filter(None, names), None)

        body = self._read_body(index, _language_of(name, tag, self._language))
        changes = list(self._changes_in_block(body, tag, name))
        self._prose = "" if changes else "".join(body)  # the block may hold only the path for the next block
        self._in_heading = None
        return changes

    def _read_body(self, index: int, language: Language | None) -> list[str]:
        """The lines of the block that the fence with this index opens."""
        fence = self._fences[index]
        extent = read_block(self._masked, self._fences, index + 1, language)
        text = self._answer[fence.end() + 1 : extent.end]
        body = lines_of(dedent(text, opening_indent(fence) or ""))
        self._next_line = bisect_left(self._offsets, extent.after)

        is_unclosed = extent.end == extent.after < len(self._answer)  # the next block starts without a closing fence
        if is_unclosed and len(body) > 1 and self._is_editable(self._label_path(body[-1]) or ""):
            self._next_line -= 1  # its last line names the next block
            return body[:-1]
        return body

    def _read_replacement(self) -> Change:
        change, self._next_line = read_replacement(self._lines, self._next_line, self._take_name())
        return change

    def _read_diff(self) -> list[Change]:
        start = self._next_line
        self._next_line = end_of_diff(self._lines, start)
        return [*read_diff(self._lines[start : self._next_line], self._take_name())]

    def _take_name(self) -> str | None:
        """The file that the preceding prose names for an unfenced edit. The prose is consumed, and not used again."""
        name = self._label_path(self._prose) or self._mentioned_path(self._prose)
        self._prose = ""
        self._in_heading = None
        return name

    def _read_prose(self) -> None:
        line = self._lines[self._next_line]
        if line.startswith(("#", "**")) or self._label_path(line):
            self._in_heading = self._mentioned_path(line)
        if not _BLANK_OR_TAG.fullmatch(line):
            self._prose = line
        self._next_line += 1

    def _changes_in_block(self, body: list[str], tag: str, name: str | None) -> Iterator[Change]:
        """The changes in a fenced block. `name` is the path on the fence, or alone on the line above it."""
        mentioned = self._mentioned_path(self._prose)  # a weaker hint, as is the heading above the block
        # An editable diff file is written, not applied.
        is_diff_file = name is not None and name.endswith((".diff", ".patch")) and self._is_editable(name)
        if any(map(SEARCH.fullmatch, body)):
            yield from self._replacements(body, name or mentioned)
        elif not is_diff_file and (start := _start_of_diff(body)) is not None:
            path_above = self._label_path(body[start - 1]) if start else None
            is_here_document = start > 0 and "<<" in body[start - 1]  # then more shell commands may follow
            end = end_of_diff(body, start) if is_here_document else len(body)
            yield from read_diff(body[start:end], path_above or name or mentioned)
        elif not is_diff_file and tag in _DIFF_TAGS:  # a ```diff block without headers
            path_above = self._label_path(body[0]) if body and self._is_editable(body[0]) else None
            yield from read_diff(body[1:] if path_above else body, path_above or name or mentioned)
        elif len(body) == 1 and name is None and self._label_path(body[0]):
            return  # only the label of the next block
        elif body and (first_line_path := self._label_path(body[0])) and self._is_editable(first_line_path):
            yield from self._split_labelled_files(body)  # the block starts with a path, such as "// src/a.c"
        elif name is not None:
            yield WholeFile(name, joined(body))
        elif tag.lower() not in _NON_FILE_TAGS:
            yield WholeFile(mentioned or self._in_heading, joined(body), is_guess=True)

    def _split_labelled_files(self, body: list[str]) -> Iterator[Change]:
        """Split a block that holds several files, each of which starts with its path, alone or in a comment."""
        starts: dict[str, int] = {}
        for at, line in enumerate(body):
            may_be_label = "." in line and (at == 0 or line.startswith(("//", "#")))
            if may_be_label and (name := self._label_path(line)) and self._is_editable(name):
                starts.setdefault(name, at)
        ends = [*list(starts.values())[1:], len(body)]
        for (name, start), end in zip(starts.items(), ends, strict=True):
            # A path in a comment is kept, so that the line numbers stay.
            is_comment = body[start].lstrip().startswith(("//", "#", "/*", "<!--"))
            first = start if is_comment else start + 1
            yield WholeFile(name, joined(body[first:end]))

    def _replacements(self, body: list[str], name: str | None) -> Iterator[Change]:
        at = 0
        while at < len(body):
            if SEARCH.fullmatch(body[at]):
                change, at = read_replacement(body, at, name)
                yield change
            else:
                name = self._label_path(body[at]) or name
                at += 1

    def _label_path(self, line: str) -> str | None:
        """The file name that a line consists of; ``None`` if the line contains anything else."""
        if len(line) > _MAX_LABEL_CHARS:
            return None
        bare = line.strip(" \t#*`:")
        if self._is_editable(bare):  # it may have spaces in it, which _LABEL does not allow
            return bare
        label = _LABEL.fullmatch(line)
        if label is None:
            return None
        path = label["path"]
        return path if self._is_editable(path) or _HAS_EXTENSION.search(path) else None

    def _mentioned_path(self, sentence: str) -> str | None:
        """The one editable file that a sentence names."""
        words = (word.rstrip(".") for word in re.findall(_PATH, sentence[-_MAX_LABEL_CHARS:]))
        names = set(filter(self._is_editable, words))
        return names.pop() if len(names) == 1 else None


def _opens_block(fence: Fence) -> bool:
    return opening_indent(fence) is not None and "`" not in fence["info"]


def _mask_edits(lines: list[str]) -> str:
    """The answer with its edits replaced by spaces, so that fences and strings which they quote mislead no parser."""
    masked = lines.copy()
    at = 0
    while at < len(lines):
        start = at
        if SEARCH.fullmatch(lines[at]):
            _, at = read_replacement(lines, at, None)
        elif _DIFF_FENCE.match(lines[at]):
            start = at + 1  # the fence itself stays
            at = _end_of_fenced_diff(lines, at)
        elif starts_diff(lines, at):
            at = end_of_diff(lines, at)
        else:
            at += 1
            continue
        masked[start:at] = [" " * len(line) for line in lines[start:at]]
    return "\n".join(masked)


def _end_of_fenced_diff(lines: list[str], opening_index: int) -> int:
    """Find the fence that closes a block with a diff.

    A fence that is indented further than the opening one is a line of context, unless no other fence follows.
    """
    margin = len(indent_of(lines[opening_index]))
    last_indented_fence = len(lines)
    for at in range(opening_index + 1, len(lines)):
        if lines[at].lstrip().startswith(("```", "~~~")):
            if len(indent_of(lines[at])) <= margin:
                return at
            last_indented_fence = at
    return last_indented_fence


def _language_of(name: str | None, tag: str, default: Language) -> Language | None:
    """The language of a block; ``None`` for a document or data."""
    if name is not None:
        return NAMES.get(name.rpartition(".")[2].lower())
    return NAMES.get(tag.lower()) if tag else default


def _start_of_diff(body: list[str]) -> int | None:
    """The index of a diff's first header in a block; ``None`` if more than a path or a command is above it."""
    for at, line in enumerate(body[:_MAX_DIFF_START_LINES]):
        if starts_diff(body, at):
            return at
        is_content = line.startswith(("+", "-", '"""', "'''", "/*"))
        if is_content or not _BEFORE_DIFF.match(line[:_MAX_LABEL_CHARS]):
            break
    return None
