"""Tells a mark such as ``</think>`` or ``<|im_end|>`` from a mention of it in quotes, a sentence or a comment.

Only the mark's own line is looked at, so each question takes constant time.
"""

from __future__ import annotations

import re

CONTEXT_CHARS = 200  # characters that are looked at on each side of a mark
_CLOSES_STRING = re.compile(r"""\\|["'`]++(?!\w)""")  # an escape, or quotes that start no word
_COMMENT = re.compile(r"(?<!\S)(?:#|//) ")


def line_around(text: str, mark: re.Match[str]) -> tuple[str, str]:
    """The text before and after a mark on its line, without fences."""
    before = text[max(0, mark.start() - CONTEXT_CHARS) : mark.start()].rpartition("\n")[2]
    after = text[mark.end() : mark.end() + CONTEXT_CHARS].partition("\n")[0]
    return before.replace("```", ""), after.partition("```")[0]


def is_between_quotes(text: str, mark: re.Match[str]) -> bool:
    """Whether a mark is in quotes on its line: `</think>`, '</think>', r"</think>\\s*", "a </think> b"."""
    before, after = line_around(text, mark)
    # Single quotes can't be counted, because prose has apostrophes. One of them has to touch the mark.
    if "'" in before and (after.startswith("'") or (before.endswith("'") and "'" in after)):
        return True
    return any(before.count(quote) % 2 == 1 and quote in after for quote in '"`')


def is_quoted(text: str, mark: re.Match[str]) -> bool:
    """Whether a mark is in quotes on its line, or at the end of a string that may have started on an earlier line."""
    _, after = line_around(text, mark)
    return is_between_quotes(text, mark) or _CLOSES_STRING.match(after) is not None


def is_within_sentence(text: str, mark: re.Match[str]) -> bool:
    """Whether a mark stands between two words, as in "the </think> tag"."""
    before, after = line_around(text, mark)
    return before.endswith(" ") and before[-2:-1].isalpha() and after.startswith(" ") and after[1:2].islower()


def is_in_comment(text: str, mark: re.Match[str]) -> bool:
    before, _ = line_around(text, mark)
    return _COMMENT.search(before) is not None
