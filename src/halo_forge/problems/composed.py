"""The built-in set ``composed``: small Python tasks for training a model.

A task is a chain of one to three simple operations on a list, a string, a dict or numbers. ``tools/composed`` generates
the tasks, with assertions that distinguish the reference solution from wrong versions of it.

``composed`` has 200 problems, and ``composed:N`` has N. A shorter set is the beginning of a longer one.

The tasks are easy and similar, because they are meant for training. They say little about how good a model is. Problems
with the same `Problem.concept` differ only in numbers, letters and names.
"""

from __future__ import annotations

import gzip
import itertools
from importlib import resources

from halo_forge._util.files import Source, read_records
from halo_forge.errors import ProblemFileError, quote
from halo_forge.problems import jsonl
from halo_forge.problems.base import ProblemSet, build_set
from halo_forge.version import __version__

NAME = "composed"
DEFAULT_COUNT, MAX_COUNT = 200, 2000


def load(number: str | None = None) -> ProblemSet:
    """The first `number` problems, or the first `DEFAULT_COUNT` if `number` is ``None``."""
    count = DEFAULT_COUNT if number is None else _parse_count(number)
    name = NAME if number is None else f"{NAME}-{count}"
    source = Source(name, ProblemFileError)
    file = resources.files("halo_forge.problems") / "data" / "composed.jsonl.gz"
    with file.open("rb") as packed, gzip.open(packed) as stream:
        records = itertools.islice(read_records(stream, source), count)
        return build_set(name, f"halo-forge {__version__}", records, jsonl.FORMAT, source)


def _parse_count(number: str) -> int:
    if number.isascii() and number.isdigit() and len(number) <= len(str(MAX_COUNT)) and 1 <= int(number) <= MAX_COUNT:
        return int(number)
    raise ProblemFileError(
        f"{NAME}:N takes a whole number from 1 to {MAX_COUNT}, not {quote(number)}; try {NAME}:{DEFAULT_COUNT}"
    )
