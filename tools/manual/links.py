"""Checks the links in Markdown pages and the ``docs/…`` paths in code, with their anchors. No URL is fetched."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from urllib.parse import unquote, urlsplit

from markdown_it import MarkdownIt
from markdown_it.token import Token

_PAGES = ("*.md", "docs/**/*.md", "benchmarks/**/*.md")
_CODE = ("src/**/*.py", "examples/*.py", "examples/*.yaml")
_PATH_IN_CODE = re.compile(r"(?<![\w./-])docs/[\w/-]+\.md(#[\w-]+)?")


def mistakes(root: Path) -> Iterator[str]:
    """A line for each broken link in the repository at `root`."""
    for page in pages(root):
        for line, link in _links(page):
            if reason := _why_broken(link, page):
                yield f"{page.relative_to(root)}:{line}: {link}: {reason}"
    for file in _files(root, _CODE):
        for line, text in enumerate(file.read_text(encoding="utf-8").splitlines(), 1):
            for found in _PATH_IN_CODE.finditer(text):
                if reason := _why_broken(found[0], root / "README.md"):
                    yield f"{file.relative_to(root)}:{line}: {found[0]}: {reason}"


def pages(root: Path) -> list[Path]:
    """All Markdown pages of the repository at `root`."""
    return _files(root, _PAGES)


def targets(page: Path) -> list[Path]:
    """The files that a page links to, in the order of its links."""
    urls = (urlsplit(link) for _, link in _links(page))
    return [(page.parent / unquote(url.path)).resolve() for url in urls if url.path and not url.scheme]


def anchor_of(title: str) -> str:
    """The anchor that GitHub gives to a heading: ``whats-new`` for "What's new"."""
    return re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-")


def _files(root: Path, patterns: tuple[str, ...]) -> list[Path]:
    return sorted(file for pattern in patterns for file in root.glob(pattern))


@cache
def _tokens(page: Path) -> list[Token]:
    return MarkdownIt("commonmark").enable("table").parse(page.read_text(encoding="utf-8"))


def _links(page: Path) -> Iterator[tuple[int, str]]:
    """The target of each link and picture, with the first line of its paragraph."""
    for token in _tokens(page):
        for child in token.children or ():
            if target := child.attrs.get("href") or child.attrs.get("src"):
                yield (token.map or [0])[0] + 1, str(target)


def _why_broken(link: str, page: Path) -> str | None:
    parts = urlsplit(link)
    if parts.scheme:
        return None
    target = (page.parent / unquote(parts.path)).resolve() if parts.path else page
    if not target.exists():
        return "no such file"
    if parts.fragment and target.suffix == ".md" and unquote(parts.fragment) not in _anchors(target):
        return "no such heading"
    return None


def _anchors(page: Path) -> Iterator[str]:
    """The anchors that GitHub gives to the page's headings."""
    seen: Counter[str] = Counter()
    tokens = _tokens(page)
    for index, token in enumerate(tokens):
        if token.type == "heading_open":
            title = "".join(child.content for child in tokens[index + 1].children or ())
            anchor = anchor_of(title)
            yield f"{anchor}-{seen[anchor]}" if seen[anchor] else anchor
            seen[anchor] += 1
