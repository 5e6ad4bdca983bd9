"""Finds the changes in an answer: whole files, search-and-replace blocks and diffs, in fences or between them.

A change has the name that the answer gives it, which may be no path of the project; `edits` decides that. The size of
an answer is limited, because this runs outside the sandbox.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections.abc import Callable, Iterator
from itertools import accumulate

from halo_forge.answers.edits.changes import BadEdit, Change, WholeFile, joined, lines_of
from halo_forge.answers.edits.diffs import end_of_diff, read_diff, starts_diff
from halo_forge.answers.edits.places import indent_of
from halo_forge.answers.edits.replacements import SEARCH, read_replacement
from halo_forge.answers.extract.blocks import Fence, dedent, find_fences, opening_indent, read_block
from halo_forge.languages import NAMES, Language

MAX_LINES, MAX_BLOCKS = 50_000, 1000
_LONGEST_LABEL = 500  # characters
_DIFF_TAGS = ("diff", "patch", "udiff")
_DIFF_FENCE = re.compile(rf"[ \t]*+(?:`{{3,}}+|~{{3,}}+) ?(?:{'|'.join(_DIFF_TAGS)})\b")
_BEFORE_DIFF = re.compile(r"\s*+$|(?:#|//)? ?\S+$|Index: |diff |index |=====|.*\b(?:apply_patch|git apply|patch -p\d)")
_SAYS_NOTHING = re.compile(r"\s*+(?:</?\w++>\w*+\s*+)?")  # blank, or a tag in place of a fence: <source>python
_PATH = r"[\w./\\@+\[\]-]+"
# A path alone on its line, with what models put around it: "### 1. **File: `src/a.c`** (updated):" or "// a.c"
_LABEL = re.compile(
    r"(?:[\s#*>`\"'-]|//|/\*|<!--|\d+[.)]\s)*+(?i:(?:(?:updated|new|modified) )?(?:file ?(?:name|path)?|path)\b"
    rf"[\s:=*`\"']++)?(?P<path>{_PATH}+)(?:[\s:*`\"']|\*/|-->|\([^()]*+\))*+"
)
_HAS_ENDING = re.compile(r"\w\.[A-Za-z]\w{0,9}$")
_NOT_A_FILE = frozenset({"bash", "sh", "shell", "console", "text", "txt", "plaintext", "output"})  # tags of fences

Knows = Callable[[str], bool]
"""Whether a name stands for a file that may be edited."""


def find_changes(answer: str, knows: Knows, language: Language) -> list[Change]:
    """The changes in an answer without its thinking, in their order.

    Args:
        language: that of a block which names neither a language nor a file.

    Raises:
        BadEdit: a search-and-replace block is not complete, or the answer is past a limit.
    """
    lines, changes = answer.split("\n", MAX_LINES), list[Change]()
    searches = sum(1 for line in lines if SEARCH.fullmatch(line))
    if len(lines) > MAX_LINES or max(len(find_fences(answer)) // 2, searches, answer.count("\n@@")) > MAX_BLOCKS:
        raise BadEdit(f"the answer has more than {MAX_LINES} lines or more than {MAX_BLOCKS} blocks")
    starts = [0, *accumulate(len(line) + 1 for line in lines)]
    masked = _without_edits(lines)
    fences = find_fences(masked)
    opening = {fence.start(): index for index, fence in enumerate(fences) if _opens_block(fence)}
    at, before = 0, ""  # the last line of prose
    topic = None  # the file that the last heading names, until a block has followed it
    while at < len(lines):
        found: list[Change]
        if (index := opening.get(starts[at])) is not None:
            fence = fences[index]
            before = fence["prefix"] if re.search(r"[^\W\d]", fence["prefix"]) else before
            words = re.split(r"[\s:=\"']+", fence["info"].strip()[:_LONGEST_LABEL])[:4]
            name = next(filter(None, (_name(text, knows) for text in (*words, before))), None)
            extent = read_block(masked, fences, index + 1, _language_of(name, words[0], language))
            body = lines_of(dedent(answer[fence.end() + 1 : extent.end], opening_indent(fence) or ""))
            at = bisect_left(starts, extent.after)
            if extent.end == extent.after < len(answer) and len(body) > 1 and knows(_name(body[-1], knows) or ""):
                body, at = body[:-1], at - 1  # the block was not closed, so this line names the next one
            found = list(_of_block(body, words[0], name, _mentioned(before, knows), topic, knows))
            before, topic = "" if found else "".join(body), None  # a path may have a fence of its own
        elif SEARCH.fullmatch(lines[at]):
            block, at = read_replacement(lines, at, _name(before, knows) or _mentioned(before, knows))
            found, before, topic = [block], "", None
        elif starts_diff(lines, at):
            end = end_of_diff(lines, at)
            found = [*read_diff(lines[at:end], _name(before, knows) or _mentioned(before, knows))]
            at, before, topic = end, "", None
        else:
            if lines[at].startswith(("#", "**")) or _name(lines[at], knows):
                topic = _mentioned(lines[at], knows)
            before = before if _SAYS_NOTHING.fullmatch(lines[at]) else lines[at]
            found, at = [], at + 1
        changes += found
    return changes


def _opens_block(fence: Fence) -> bool:
    return opening_indent(fence) is not None and "`" not in fence["info"]


def _without_edits(lines: list[str]) -> str:
    """The answer with its edits replaced by spaces, so that fences and strings which they quote mislead no parser."""
    masked, at = lines.copy(), 0
    while at < len(lines):
        start = at
        if SEARCH.fullmatch(lines[at]):
            _, at = read_replacement(lines, at, None)
        elif _DIFF_FENCE.match(lines[at]):
            start, at = at + 1, _end_of_fenced_diff(lines, at)
        elif starts_diff(lines, at):
            at = end_of_diff(lines, at)
        else:
            start = at = at + 1
        masked[start:at] = [" " * len(line) for line in lines[start:at]]
    return "\n".join(masked)


def _end_of_fenced_diff(lines: list[str], opening: int) -> int:
    """Find the fence that closes a block with a diff.

    A fence that is indented further than the opening one is a line of context, unless no other fence follows.
    """
    margin, indented = len(indent_of(lines[opening])), len(lines)
    for at in range(opening + 1, len(lines)):
        if lines[at].lstrip().startswith(("```", "~~~")):
            if len(indent_of(lines[at])) <= margin:
                return at
            indented = at
    return indented


def _language_of(name: str | None, tag: str, default: Language) -> Language | None:
    """The language of a block; ``None`` for a document or data."""
    if name is not None:
        return NAMES.get(name.rpartition(".")[2].lower())
    return NAMES.get(tag.lower()) if tag else default


def _of_block(
    body: list[str], tag: str, name: str | None, mentioned: str | None, topic: str | None, knows: Knows
) -> Iterator[Change]:
    is_diff_file = name is not None and name.endswith((".diff", ".patch")) and knows(name)
    if any(map(SEARCH.fullmatch, body)):
        yield from _replacements(body, name or mentioned, knows)
    elif not is_diff_file and (start := _start_of_diff(body)) is not None:
        above = _name(body[start - 1], knows) if start else None
        end = end_of_diff(body, start) if start and "<<" in body[start - 1] else len(body)  # a shell's here-document
        yield from read_diff(body[start:end], above or name or mentioned)
    elif not is_diff_file and tag in _DIFF_TAGS:
        above = _name(body[0], knows) if body and knows(body[0]) else None
        yield from read_diff(body[1:] if above else body, above or name or mentioned)
    elif len(body) == 1 and name is None and _name(body[0], knows):
        return
    elif body and (inside := _name(body[0], knows)) and knows(inside):
        yield from _commented_files(body, knows)
    elif name is not None:
        yield WholeFile(name, joined(body))
    elif tag.lower() not in _NOT_A_FILE:
        yield WholeFile(mentioned or topic, joined(body), is_guess=True)


def _start_of_diff(body: list[str]) -> int | None:
    """The index of a diff's first header in a block; ``None`` if more than a path or a command is above it."""
    for at, line in enumerate(body[:5]):
        if starts_diff(body, at):
            return at
        if line.startswith(("+", "-", '"""', "'''", "/*")) or not _BEFORE_DIFF.match(line[:_LONGEST_LABEL]):
            break
    return None


def _commented_files(body: list[str], knows: Knows) -> Iterator[Change]:
    """Split a block that holds several files, each of which starts with its path, alone or in a comment."""
    starts: dict[str, int] = {}
    for at, line in enumerate(body):
        if "." in line and (name := _name(line, knows)) and knows(name) and (at == 0 or line.startswith(("//", "#"))):
            starts.setdefault(name, at)
    for (name, start), end in zip(starts.items(), [*list(starts.values())[1:], len(body)], strict=True):
        is_comment = body[start].lstrip().startswith(("//", "#", "/*", "<!--"))  # kept, so that line numbers stay
        yield WholeFile(name, joined(body[start if is_comment else start + 1 : end]))


def _replacements(body: list[str], name: str | None, knows: Knows) -> Iterator[Change]:
    at = 0
    while at < len(body):
        if SEARCH.fullmatch(body[at]):
            change, at = read_replacement(body, at, name)
            yield change
        else:
            name, at = _name(body[at], knows) or name, at + 1


def _name(line: str, knows: Knows) -> str | None:
    """The file name that a line consists of; ``None`` if the line contains anything else."""
    if len(line) > _LONGEST_LABEL:
        return None
    if knows(bare := line.strip(" \t#*`:")):  # it may have blanks in it
        return bare
    found = _LABEL.fullmatch(line)
    return found["path"] if found and (knows(found["path"]) or _HAS_ENDING.search(found["path"])) else None


def _mentioned(sentence: str, knows: Knows) -> str | None:
    """The one editable file that a sentence names."""
    names = {name for word in re.findall(_PATH, sentence[-_LONGEST_LABEL:]) if knows(name := word.rstrip("."))}
    return names.pop() if len(names) == 1 else None
