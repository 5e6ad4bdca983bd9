"""Reads the manual's Markdown: splits a page into sections, and searches them."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass

from markdown_it import MarkdownIt

_LINK_TARGET = re.compile(r"\]\([^)\s]*\)")


@dataclass(frozen=True, slots=True)
class Section:
    """A heading of a page. `own_text` ends at the next heading, and `text` includes the subsections."""

    page: str
    level: int
    title: str
    own_text: str
    text: str

    @property
    def anchor(self) -> str:
        """Its name in a link, as on GitHub."""
        return re.sub(r"[^\w\- ]", "", self.title.lower()).replace(" ", "-")

    @property
    def address(self) -> str:
        """The argument with which `halo-forge manual` prints it."""
        return self.page if self.level == 1 else f"{self.page}#{self.anchor}"


def without_marks(text: str) -> str:
    """A page whose code blocks name only their language. Further words, as in ``sh setup``, are for the tests."""
    lines = text.split("\n")
    for token in _parser().parse(text):
        if token.type == "fence" and token.map and token.info:
            first = token.map[0]
            lines[first] = lines[first].replace(token.info, token.info.strip().partition(" ")[0])
    return "\n".join(lines)


def sections_of(page: str, text: str) -> list[Section]:
    """The sections of the page with this name and text."""
    lines = text.split("\n")
    headings = [
        (token.map[0], len(token.markup))
        for token in _parser().parse(text)
        if token.type == "heading_open" and token.map
    ]

    sections = []
    for position, (start, level) in enumerate(headings):
        later = [*headings[position + 1 :], (len(lines), 0)]
        own_end, end = later[0][0], next(line for line, depth in later if depth <= level)
        own_text, whole_text = ("\n".join(lines[start:last]).rstrip() + "\n" for last in (own_end, end))
        sections.append(Section(page, level, lines[start].lstrip("# ").replace("`", ""), own_text, whole_text))
    return sections


def search(query: str, sections: Iterable[Section]) -> list[Section]:
    """The sections that have every word of `query`: first those with it in the heading, then by how often."""
    words = query.lower().split()
    found = []
    for section in sections:
        text = _LINK_TARGET.sub("]", section.own_text).lower()
        if count := min(map(text.count, words), default=0):
            is_in_heading = all(word in section.title.lower() for word in words)
            found.append(((is_in_heading, count), section))
    return [section for _, section in sorted(found, key=lambda match: match[0], reverse=True)]


def _parser() -> MarkdownIt:
    return MarkdownIt().disable("inline")  # only the blocks are needed, and a search parses every page
