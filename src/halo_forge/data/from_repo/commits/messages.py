"""Collects what the authors wrote about a commit or a merged branch: its messages, and its entry in the changelog."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from halo_forge.data.from_repo.commits.change import Change, Edit, language_of, text_of
from halo_forge.data.from_repo.commits.fairness.definitions import WORD
from halo_forge.data.from_repo.commits.fairness.quoting import QuoteFinder
from halo_forge.problems.projects.commits import differing_paths
from halo_forge.types.project import Tree, is_test_file

_TRAILER = re.compile(r"^(?:[\w-]+-by|Change-Id|Reviewed-on|Cc):.*\n?|^-{5,}\s*\Z", re.I | re.M)  # Signed-off-by:
_MERGE_LINE = re.compile(r"\AMerge (?:pull request #\d+|(?:remote-tracking )?branch) .*|^See merge request .*", re.M)
_CLOSES_AN_ISSUE = re.compile(r"(?i:clos|fix|resolv)\w* #\d+")  # "Fixes #590"
_NOT_DESCRIPTIVE = re.compile(rf"^\w+(?:\([^)]*\))?!?: |https?://\S+|{_CLOSES_AN_ISSUE.pattern}", re.M)  # "fix: ", URLs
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
_FOLLOW_UP = re.compile(  # "Address the review's comments"
    r"^(?:fixup!|squash!|wip\b)"
    r"|(?:(?:^|[:,] | and )(?:address(?:e[ds]|ing)?|appl(?:y|ied|ying))|\bas per|^per) "
    r"(?:(?:the|some|more|all|remaining|code|PR|reviewers?|\S+'s) )*"
    r"(?:reviews?\b|(?:feedback|suggestions|comments)\b(?! (?:to|in) ))|\bafter (?:the |code )*review\b(?! \w)"
    r"|(?:^|: |\(|\b(?:fix(?:e[ds])?|(?:resolv|incorporat)ed?|based on|(?:changes|fixes|updates?) (?:from|for)) )"
    r"(?:(?:the|some|more|minor|code|PR) )*(?:review|PR) (?:comments|feedback|fixes)",
    re.I,
)
_CHORE_PREFIX = re.compile(r"(?:build|chore|ci|docs|perf|refactor|style|test)(?:\([^)]*\))?: ", re.I)
_CHANGELOG = re.compile(  # CHANGES.rst, changelog.d/123.bugfix
    r"(?:^|/)(?:change(?:s|log)|news|history|release[-_]?notes|releases)(?:\.(?:md|rst|txt|adoc))?$"
    r"|(?:^|/)(?:\.changeset|change(?:s|log)(?:\.d)?|news(?:fragments)?)/[^/]+$",
    re.I,
)
# A heading, its underline, a changeset's front matter ("pkg": patch), or a link's definition
_CHANGELOG_MARKUP = re.compile(r"""\s*(?:#|[-=~^]{3,}\s*$|["'][^"']+["']: (?:major|minor|patch)|\[[^]]+\]: http)""")
_MAX_ENTRY_LINES = 30  # a longer changelog entry describes a whole release


def commit_description(message: str, branch_messages: Sequence[str], change: Change) -> str:
    """The task's description from a commit's message. For a merge, `branch_messages` has those of its commits."""
    parts = [_without_trailers(_MERGE_LINE.sub("", message))]
    for text in map(_without_trailers, branch_messages):
        is_new = not any(text in part for part in parts)
        if is_new and not is_too_short(text) and not _MERGE_LINE.match(text):
            parts.append(text)
    if any(part.startswith(f"{parts[0]}\n") for part in parts[1:]):  # a pull request's title is its commit's subject
        del parts[0]
    if entry := "\n".join(_changelog_entries(change.before, change.after)):
        parts.append(f"From the changelog:\n{entry}")
    quotes = QuoteFinder(change)
    return "\n\n".join(filter(None, (_without_boilerplate(quotes.removed_from(part)) for part in parts)))


def _without_boilerplate(text: str) -> str:
    """Remove the leftovers of a pull request template, and then any headings that have become empty."""
    # Only even pieces are cleaned. The odd ones are code blocks, in which such lines are examples.
    pieces = text.split("```")
    pieces[::2] = [_BOILERPLATE.sub("", _TEMPLATE_SECTION.sub("", piece)) for piece in pieces[::2]]
    return re.sub(r"\n\s*\n", "\n\n", _EMPTY_HEADINGS.sub("", "```".join(pieces))).strip()


def is_too_short(message: str) -> bool:
    """Whether a message is too short to describe a change, as ``fix: typo`` is."""
    return _word_count(message) < _MIN_WORDS


def only_cites_issue(message: str) -> bool:
    """Whether a message has little more than an issue's title. The details are in the issue, which no agent sees."""
    return _CLOSES_AN_ISSUE.search(message) is not None and _word_count(message) < _MIN_WORDS_WITH_ISSUE


def says_too_little(message: str) -> bool:
    """Whether a message cannot describe a task: it is too short, or only refers to an issue or a review."""
    only_cites_review = _FOLLOW_UP.search(message) is not None and _word_count(message) < _MIN_WORDS_WITH_ISSUE
    return is_too_short(message) or only_cites_issue(message) or only_cites_review


def _word_count(message: str) -> int:
    description = _NOT_DESCRIPTIVE.sub("", message)
    ideographs = re.findall(r"[\u3040-\u9fff]", description)  # such scripts have no spaces between their words
    return len(WORD.findall(description)) + len(ideographs) // 2


def is_chore(message: str) -> bool:
    """Whether a prefix such as ``chore:`` claims that behaviour is unchanged, so that the message is of no use."""
    return _CHORE_PREFIX.match(message) is not None


def stands_alone(message: str) -> bool:
    """Whether the message of a branch's commit describes a task without the branch's other messages."""
    return not says_too_little(_without_trailers(message)) and not is_chore(message)


def _without_trailers(message: str) -> str:
    text = _TRAILER.sub("", message.replace("\r\n", "\n")).strip()
    return _TRAILER.sub("", text).strip()  # again, for a line "-----" that stood before the trailers


def _changelog_entries(before: Tree, after: Tree) -> Iterator[str]:
    for path in differing_paths(before, after):
        if _CHANGELOG.search(path) and not is_test_file(path) and language_of(path) is None:
            added = Edit(path, text_of(before, path), text_of(after, path)).added_lines()
            lines = [line.rstrip() for line in added if line.strip() and not _CHANGELOG_MARKUP.match(line)]
            if len(lines) <= _MAX_ENTRY_LINES:
                yield from lines
