"""The built-in set ``composed``: small Python tasks for training a model (docs/reference/sets.md).

A task is a chain of one to three simple operations on a list, a string, a dict or numbers. ``tools/composed`` generates
the tasks, with assertions that distinguish the reference solution from wrong versions of it.

Problems with the same `Problem.concept` differ only in numbers, letters and names.
"""

from __future__ import annotations

from halo_forge.errors import ProblemFileError, quote
from halo_forge.problems import jsonl
from halo_forge.problems.base import ProblemSet

NAME = "composed"
DEFAULT_COUNT, MAX_COUNT = 200, 2000


def load(number: str | None = None) -> ProblemSet:
    """The first `number` problems, or the first `DEFAULT_COUNT` if `number` is ``None``."""
    count = DEFAULT_COUNT if number is None else _parse_count(number)
    name = NAME if number is None else f"{NAME}-{count}"
    return jsonl.shipped_set(name, "composed.jsonl.gz", count)


def _parse_count(number: str) -> int:
    if number.isascii() and number.isdigit() and len(number) <= len(str(MAX_COUNT)) and 1 <= int(number) <= MAX_COUNT:
        return int(number)
    raise ProblemFileError(
        f"{NAME}:N takes a whole number from 1 to {MAX_COUNT}, not {quote(number)}; try {NAME}:{DEFAULT_COUNT}"
    )
