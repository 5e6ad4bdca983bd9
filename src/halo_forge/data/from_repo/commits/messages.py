"""Collects what the authors wrote about a commit or a merged branch: its messages, and its entry in the changelog."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from halo_forge.data.from_repo.commits.change import Change, Edit, language_of, text_of
from halo_forge.data.from_repo.commits.definitions import WORD
from halo_forge.data.from_repo.commits.quoting import QuoteFinder
from halo_forge.problems.projects.commits import differing
from halo_forge.types.project import Tree, is_test_file

_TRAILER = re.compile(r"^(?:[\w-]+-by|Change-Id|Reviewed-on|Cc):.*\n?|^-{5,}\s*\Z", re.I | re.M)  # Signed-off-by:
_MERGE_LINE = re.compile(r"\AMerge (?:pull request #\d+|(?:remote-tracking )?branch) .*|^See merge request .*", re.M)
_CLOSES_AN_ISSUE = re.compile(r"(?i:clos|fix|resolv)\w* #\d+")  # "Fixes #590"
_UNCOUNTED = re.compile(rf"^\w+(?:\([^)]*\))?!?: |https?://\S+|{_CLOSES_AN_ISSUE.pattern}", re.M)  # "fix: ", URLs
_BOILERPLATE = re.compile(
    r"<!--(?s:.*?)-->"
    r"|^[ \t]*[-*] \[[ xX]\] .*(?:\n[ \t]+[^-*\s].*)*\n?"  # "- [x] I added tests"
    r"|^\W*Generated (?:with|by) \[.*\n?",
    re.M,
)
_TEMPLATE_SECTION = re.compile(  # a whole section, such as "## Checklist"
    r"^#+ *(?:(?:PR |pull request )?check ?list|types? of changes?|screenshots?|how (?:has|was) this (?:been )?tested)"
    r".*(?:\n(?!#+ ).*)*\n?",
    re.I | re.M,
)
_EMPTY_HEADINGS = re.compile(r"^##+ .*\s*(?=^#{1,2} |\Z)", re.M)
_MIN_WORDS, _MIN_WORDS_WITH_ISSUE = 3, 8
_CHORE_PREFIX = re.compile(r"(?:build|chore|ci|docs|perf|refactor|style|test)(?:\([^)]*\))?: ", re.I)
_CHANGELOG = re.compile(  # CHANGES.rst, changelog.d/123.bugfix
    r"(?:^|/)(?:change(?:s|log)|news|history|release[-_]?notes|releases)(?:\.(?:md|rst|txt|adoc))?$"
    r"|(?:^|/)(?:\.changeset|change(?:s|log)(?:\.d)?|news(?:fragments)?)/[^/]+$",
    re.I,
)
# A heading, its underline, a changeset's front matter ("pkg": patch), or a link's definition
_CHANGELOG_MARKUP = re.compile(r"""\s*(?:#|[-=~^]{3,}\s*$|["'][^"']+["']: (?:major|minor|patch)|\[[^]]+\]: http)""")
_LONGEST_ENTRY = 30  # lines; a longer one is that of a release


def commit_description(message: str, branch_messages: Sequence[str], change: Change) -> str:
    """The task's description from a commit's message. For a merge, `branch_messages` has those of its commits."""
    parts = [_without_trailers(_MERGE_LINE.sub("", message))]
    for text in map(_without_trailers, branch_messages):
        is_new = not any(text in part for part in parts)
        if is_new and not says_too_little(text) and not _MERGE_LINE.match(text):
            parts.append(text)
    if any(part.startswith(f"{parts[0]}\n") for part in parts[1:]):  # a pull request's title is its commit's subject
        del parts[0]
    if entry := "\n".join(_changelog_entries(change.before, change.after)):
        parts.append(f"From the changelog:\n{entry}")
    quotes = QuoteFinder(change)
    return "\n\n".join(filter(None, (_without_boilerplate(quotes.removed_from(part)) for part in parts)))


def _without_boilerplate(text: str) -> str:
    """A text without what a pull request's template has left in it, and without the headings that are empty then."""
    # In a code block, such lines are examples.
    pieces = text.split("```")
    pieces[::2] = [_BOILERPLATE.sub("", _TEMPLATE_SECTION.sub("", piece)) for piece in pieces[::2]]
    return re.sub(r"\n\s*\n", "\n\n", _EMPTY_HEADINGS.sub("", "```".join(pieces))).strip()


def says_too_little(message: str) -> bool:
    """Whether a message is too short to describe a change, as ``fix: typo`` is."""
    return _word_count(message) < _MIN_WORDS


def leaves_it_to_an_issue(message: str) -> bool:
    """Whether a message only gives the title of an issue. The example is then in the issue, which no agent can read."""
    return _CLOSES_AN_ISSUE.search(message) is not None and _word_count(message) < _MIN_WORDS_WITH_ISSUE


def _word_count(message: str) -> int:
    described = _UNCOUNTED.sub("", message)
    ideographs = re.findall(r"[\u3040-\u9fff]", described)  # such scripts have no spaces between their words
    return len(WORD.findall(described)) + len(ideographs) // 2


def denies_a_change(message: str) -> bool:
    """Whether a prefix such as ``chore:`` says that the behaviour stays the same, which explains no failing test."""
    return _CHORE_PREFIX.match(message) is not None


def _without_trailers(message: str) -> str:
    """A commit's message without the lines that name people and reviews."""
    return _TRAILER.sub("", _TRAILER.sub("", message.replace("\r\n", "\n")).strip()).strip()


def _changelog_entries(before: Tree, after: Tree) -> Iterator[str]:
    for path in differing(before, after):
        if _CHANGELOG.search(path) and not is_test_file(path) and language_of(path) is None:
            added = Edit(path, text_of(before, path), text_of(after, path)).added_lines()
            lines = [line.rstrip() for line in added if line.strip() and not _CHANGELOG_MARKUP.match(line)]
            yield from lines if len(lines) <= _LONGEST_ENTRY else ()
