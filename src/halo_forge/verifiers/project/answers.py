"""Finds the changes in an answer: whole files, search-and-replace blocks, and the hunks of unified diffs.

A change has the name that the answer gives it, which may be no path of the project; `edits` decides that. The size of
an answer is limited, because this runs outside the sandbox.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from itertools import pairwise

MAX_LINES, MAX_BLOCKS = 50_000, 1000
_LONGEST_LABEL = 500  # characters
_FENCE = re.compile(r"(?P<indent>[ \t]*+)(?P<mark>`{3,}+|~{3,}+)(?P<info>[^`]*+)")
_SEARCH = re.compile(r"\s*+(?:<{5,9}|-{5,9}) ?SEARCH>?\s*")
_DIVIDER = re.compile(r"={5,9}\s*")
_REPLACE = re.compile(r"\s*+(?:>{5,9}|\+{5,9}) ?REPLACE\s*")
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


class BadEdit(Exception):
    """An answer's change can't be applied. The message is for the model too, and has nothing of hidden files."""


@dataclass(frozen=True, slots=True)
class Change:
    """New text for a file.

    Attributes:
        name: ``None`` if the answer does not say which file.
        search: the text that it replaces; ``None`` for the whole file.
        is_guess: whether the name is only in the sentence or the heading before the block, which may be an excerpt.
    """

    name: str | None
    text: str
    search: str | None = None
    is_guess: bool = False


def find_changes(answer: str, knows: Knows) -> list[Change]:
    """The changes in an answer without its thinking, in their order.

    Raises:
        BadEdit: a search-and-replace block is not complete, or the answer is past a limit.
    """
    lines, changes = answer.split("\n", MAX_LINES), list[Change]()
    fences, searches = (sum(1 for line in lines if mark.fullmatch(line)) for mark in (_FENCE, _SEARCH))
    if len(lines) > MAX_LINES or max(fences // 2, searches, answer.count("\n@@")) > MAX_BLOCKS:
        raise BadEdit(f"the answer has more than {MAX_LINES} lines or more than {MAX_BLOCKS} blocks")
    at, before = 0, ""  # the last line of prose
    topic = None  # the file that the last heading names, until a block has followed it
    while at < len(lines):
        fence = _FENCE.fullmatch(lines[at])
        if _SEARCH.fullmatch(lines[at]):
            change, at = _replacement(lines, at, _name(before, knows) or _mentioned(before, knows))
            changes.append(change)
            before, topic = "", None
        elif fence is None:
            if lines[at].startswith(("#", "**")) or _name(lines[at], knows):
                topic = _mentioned(lines[at], knows)
            before = before if _SAYS_NOTHING.fullmatch(lines[at]) else lines[at]
            at += 1
        else:
            end = _closing(lines, at, fence)
            body = _dedented(lines[at + 1 : end], fence["indent"])
            found = list(_of_block(body, fence["info"].strip(), before, topic, knows))
            changes += found
            topic = None
            at, before = end + 1, "" if found else "".join(body)  # a path may have a fence of its own
    return changes


def _closing(lines: list[str], start: int, opening: re.Match[str]) -> int:
    """The line that closes a fence, or the end. Fences that are indented, paired or in an edit are text."""
    depth = after_edit = 0
    for at in range(start + 1, len(lines)):
        if _SEARCH.fullmatch(lines[at]):
            _, after_edit = _replacement(lines, at, None)
        fence = _FENCE.fullmatch(lines[at])
        if at < after_edit or fence is None or not fence["mark"].startswith(opening["mark"]):
            continue
        if len(fence["indent"].expandtabs(4)) >= len(opening["indent"].expandtabs(4)) + 4:
            continue
        depth += 1 if fence["info"].strip() else -1
        if depth < 0:
            return at
    return len(lines)


def _dedented(lines: list[str], indent: str) -> list[str]:
    is_indented = all(line.startswith(indent) or not line.strip() for line in lines)
    return [line.removeprefix(indent) for line in lines] if is_indented else lines


def _of_block(body: list[str], info: str, before: str, topic: str | None, knows: Knows) -> Iterator[Change]:
    words = re.split(r"[\s:=\"']+", info[:_LONGEST_LABEL])[:4]
    name = next(filter(None, (_name(text, knows) for text in (*words, before))), None)
    if any(map(_SEARCH.fullmatch, body)):
        yield from _replacements(body, name or _mentioned(before, knows), knows)
    elif words[0] in ("diff", "patch", "udiff") or any(map(_starts_diff, pairwise(body[:5]))):
        yield from _hunks(body, name or _mentioned(before, knows))
    elif len(body) == 1 and name is None and _name(body[0], knows):
        return
    elif body and (inside := _name(body[0], knows)) and knows(inside):
        yield from _commented_files(body, knows)
    elif name is not None:
        yield Change(name, _joined(body))
    elif words[0].lower() not in _NOT_A_FILE:
        yield Change(_mentioned(before, knows) or topic, _joined(body), is_guess=True)


def _commented_files(body: list[str], knows: Knows) -> Iterator[Change]:
    """The files of a block in which each begins with its path, alone or in a comment."""
    starts: dict[str, int] = {}
    for at, line in enumerate(body):
        if "." in line and (name := _name(line, knows)) and knows(name) and (at == 0 or line.startswith(("//", "#"))):
            starts.setdefault(name, at)
    for (name, start), end in zip(starts.items(), [*list(starts.values())[1:], len(body)], strict=True):
        is_comment = body[start].lstrip().startswith(("//", "#", "/*", "<!--"))  # kept, so that line numbers stay
        yield Change(name, _joined(body[start if is_comment else start + 1 : end]))


def _replacements(body: list[str], name: str | None, knows: Knows) -> Iterator[Change]:
    at = 0
    while at < len(body):
        if _SEARCH.fullmatch(body[at]):
            change, at = _replacement(body, at, name)
            yield change
        else:
            name, at = _name(body[at], knows) or name, at + 1


def _replacement(lines: list[str], start: int, name: str | None) -> tuple[Change, int]:
    """The block that begins at this line, and the line after it. Models also end one with a second divider."""
    divider, indent = None, lines[start].removesuffix(lines[start].lstrip())
    for at in range(start + 1, len(lines)):
        is_divider = _DIVIDER.fullmatch(lines[at].removeprefix(indent))  # a docstring's underline is indented further
        if divider is None and is_divider:
            divider = at
        elif divider is not None and (is_divider or _REPLACE.fullmatch(lines[at])):
            return Change(name, _joined(lines[divider + 1 : at]), _joined(lines[start + 1 : divider])), at + 1
        elif _SEARCH.fullmatch(lines[at]):
            break
    raise BadEdit(f"a SEARCH block has no line {'=======' if divider is None else '>>>>>>> REPLACE'}")


def _starts_diff(pair: tuple[str, str]) -> bool:
    return pair[0].startswith("--- ") and pair[1].startswith("+++ ")


def _hunks(body: list[str], name: str | None) -> Iterator[Change]:
    """Each hunk as a replacement. Line numbers are ignored, because models seldom get them right."""
    hunk: list[str] = []
    for line, following in pairwise([*body, "@@", ""]):
        is_header = _starts_diff((line, following))
        if not (is_header or line.startswith(("@@", "diff --git"))):
            hunk += [] if line.startswith(("+++ ", "\\", "index ", "new file")) else [line]
            continue
        if any(one.startswith(("+", "-")) for one in hunk):
            new, old = ([one[1:] for one in hunk if not one.startswith(sign)] for sign in "-+")
            yield Change(name, _joined(new), _joined(old))
        hunk = []
        if is_header:
            name = following[4:].partition("\t")[0].strip().removeprefix("b/")


def _name(line: str, knows: Knows) -> str | None:
    """The name of a file, if the line has nothing else."""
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


def _joined(lines: list[str]) -> str:
    return "".join(f"{line}\n" for line in lines)
