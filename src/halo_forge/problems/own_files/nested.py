"""Finds the problems of a file that is one JSON object: in its list, or under their ids."""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from typing import Any

from halo_forge._util.readers.files import Record, Source
from halo_forge.errors import first_few
from halo_forge.problems import jsonl, rows
from halo_forge.problems.records.keys import Keys, likely_key
from halo_forge.problems.records.reading import PROMPT_WORDS
from halo_forge.types import JSONObject


def unnested(records: Iterator[Record], keys: Keys, source: Source) -> Iterator[Record]:
    """The records, or the problems inside the only one."""
    start = list(itertools.islice(records, 2))
    if len(start) != 1 or not (inner := _inner_rows(start[0].data, keys, source)):
        return itertools.chain(start, records)
    return (
        Record(number, {str(key): row[key] for key in row}, "item", start[0].has_nan)
        for number, row in enumerate(inner, 1)
    )


def _inner_rows(outer: JSONObject, keys: Keys, source: Source) -> list[JSONObject]:
    if "prompt" in keys.applied_to(outer):
        return []

    def is_problem(row: Any) -> bool:
        if not isinstance(row, dict):
            return False
        # The cases of a single problem may have descriptions too.
        return "prompt" in keys.applied_to(row) or (likely_key(row, PROMPT_WORDS) is not None and not has_tests)

    has_tests = rows.has_tests(outer)
    if all(map(is_problem, outer.values())):
        return [row if row.keys() & set(jsonl.ID_KEYS) else {"id": name} | row for name, row in outer.items()]
    lists = [key for key, value in outer.items() if isinstance(value, list) and value and all(map(is_problem, value))]
    if len(lists) > 1:
        raise source.invalid(f"several lists of problems: {first_few(lists, 5)}; save one, as jq .{lists[0]} does")
    language = {"language": outer["language"]} if isinstance(outer.get("language"), str) else {}
    return [language | row for key in lists for row in outer[key]]
