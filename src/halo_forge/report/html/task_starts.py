"""Makes a one-line preview of each problem's prompt, by which a reader recognises it in the report's list."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping
from itertools import dropwhile

from halo_forge._util.privacy import without_home

READ_CHARS = 2_000  # only this many characters of a prompt are examined
_SHOWN_CHARS = 200
# A line without letters, a code fence, or an import such as "#include <vector>" or "from math import pi".
_BOILERPLATE = re.compile(r"\W*$|```|(?:import|#include|using|package|use) |from \S+ import ")
_MARKUP = re.compile(r'^#{1,6} |^```.*|`|"""|\u200b')  # "## ", fences, quotes, and Trac's zero-width space


def task_starts(prompts: Mapping[str, str]) -> dict[str, str]:
    """The preview of each prompt, by the same keys. It skips leading imports, and lines that most prompts share."""
    heads = {name: without_home(prompt[:READ_CHARS]).strip().splitlines() for name, prompt in prompts.items()}
    counts = Counter(line for lines in heads.values() for line in set(lines))

    def is_boilerplate(line: str) -> bool:
        return counts[line] > max(1, len(heads) / 2) or _BOILERPLATE.match(line) is not None

    return {name: _one_line(list(dropwhile(is_boilerplate, lines)) or lines) for name, lines in heads.items()}


def _one_line(lines: list[str]) -> str:
    text = " ".join(word for line in lines for word in _MARKUP.sub("", line).split())
    return text if len(text) <= _SHOWN_CHARS else f"{text[:_SHOWN_CHARS]}…"
