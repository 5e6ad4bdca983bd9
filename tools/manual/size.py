"""Counts the manual's words. One budget covers all pages, so moving text to another page gains nothing."""

from __future__ import annotations

from pathlib import Path
from typing import NamedTuple

from markdown_it import MarkdownIt

BUDGET = 51_000


class Size(NamedTuple):
    """Words as ``wc -w`` counts them."""

    words: int
    in_examples: int

    def __str__(self) -> str:
        return f"{self.words:,} of {BUDGET:,} words, {self.in_examples / self.words:.0%} of them in examples"


def size_of(folder: Path) -> Size:
    """The size of all pages below `folder`. An example is a fenced block."""
    texts = [page.read_text(encoding="utf-8") for page in folder.rglob("*.md")]
    parser = MarkdownIt().disable("inline")
    examples = (token.content for text in texts for token in parser.parse(text) if token.type == "fence")
    return Size(sum(len(text.split()) for text in texts), sum(len(example.split()) for example in examples))


def mistakes(size: Size) -> list[str]:
    """A line if the manual is over its budget."""
    if size.words <= BUDGET:
        return []
    return [f"docs/ has {size.words - BUDGET:,} words too many; leave a topic out, and do not compress sentences"]
