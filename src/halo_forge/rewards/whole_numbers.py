"""Reads a row's cases a second time, with ``3`` in place of ``3.0``.

Arrow, and so the `datasets` library, gives all numbers of a column one type. If any row has ``0.5``, then ``3`` arrives
as ``3.0``, and the row no longer shows which of the two it had. An answer may therefore pass in either reading.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import fields
from typing import Any

from halo_forge.errors import UserError
from halo_forge.problems.records.unpack import to_plain
from halo_forge.problems.rows import read_row
from halo_forge.types import JSONObject, Problem
from halo_forge.types.problem import OtherReading

# An expected 3.0 already accepts 3, and an expected 3 would lose the tolerance of floats.
_RESULT_KEYS = frozenset({"expected", "expected_output", "output", "outputs"})


def with_whole_numbers(problem: Problem, row: Mapping[str, Any], defaults: JSONObject) -> Problem:
    """The `problem` of a row, with further readings if its inputs have whole floats. Tests in one text have none."""
    data = to_plain(row)
    if problem.fault is not None or not _has_whole_float(data):
        return problem

    try:
        other = read_row(_with_integers(data), defaults)
    except UserError:
        return problem
    is_alike = (other.tests, other.cases) == (problem.tests, problem.cases)  # the float may be a rating or a limit
    if is_alike or other.fault is not None:
        return problem

    parts: dict[str, Any] = vars(other) | {"function": None, "needs_reference": False}
    reading = OtherReading(**{field.name: parts[field.name] for field in fields(OtherReading) if field.name in parts})
    return problem.with_readings((*problem.other_readings, reading, *other.other_readings))


def _has_whole_float(value: Any) -> bool:
    if isinstance(value, dict):
        return any(_has_whole_float(item) for key, item in value.items() if key not in _RESULT_KEYS)
    if isinstance(value, list):
        return any(map(_has_whole_float, value))
    return isinstance(value, float) and value.is_integer()


def _with_integers(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: item if key in _RESULT_KEYS else _with_integers(item) for key, item in value.items()}
    if isinstance(value, list):
        return list(map(_with_integers, value))
    return int(value) if _has_whole_float(value) else value
