"""Finds APPS's reading among those of a problem, and accepts its wrapped results if a whole file suggests them.

APPS writes the result 2 as ``[2]``, and means the number by the key ``"101"``. `values` makes the readings of each row.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from itertools import accumulate

from halo_forge.problems.cases.base import Cases
from halo_forge.problems.cases.signatures import signature_of
from halo_forge.types import Problem
from halo_forge.types.calls import Calls
from halo_forge.types.problem import OtherReading

_MIN_WRAPPED_PROBLEMS = 4


def apps_readings(problem: Problem) -> list[OtherReading]:
    """The other readings that differ from the problem's own calls by APPS's habits."""
    if (calls := problem.calls) is None or not problem.other_readings:
        return []

    has_digit_keys = calls.is_python and any(re.search(r"\{'-?\d+':", call.arguments) for call in calls.cases)
    return [
        other
        for other in problem.other_readings
        if other.calls and (_wraps(calls, other.calls) or (has_digit_keys and not other.calls.is_python))
    ]


def with_apps_readings(problem: Problem, *, needs_reference: bool) -> Problem:
    """The problem with `OtherReading.needs_reference` set in its `apps_readings`."""
    of_apps = apps_readings(problem)
    readings = (
        replace(reading, needs_reference=needs_reference) if reading in of_apps else reading
        for reading in problem.other_readings
    )
    return problem.with_readings(tuple(readings))


def with_habits_of_file(problems: Sequence[Problem]) -> tuple[Problem, ...]:
    """A file's problems. A row may have too few results to suggest that they are wrapped, but a whole file has many."""
    called = [problem for problem in problems if problem.calls is not None]

    # Any start of the file may show it, so that appended rows take no reading away from the earlier ones.
    counts = enumerate(accumulate(map(_may_be_wrapped, called)), 1)
    if not any(count >= _MIN_WRAPPED_PROBLEMS and 2 * count > rows for rows, count in counts):
        return tuple(problems)

    wrapped = filter(_may_be_wrapped, called)
    opened = {one.id: with_apps_readings(one, needs_reference=False) for one in wrapped if _is_untyped(one)}
    return tuple(opened.get(problem.id, problem) for problem in problems)


def _wraps(written: Calls, meant: Calls) -> bool:
    """The first case is enough, because a reading unwraps either all results or none."""
    return written.cases[0].expected == f"[{meant.cases[0].expected}]"


def _may_be_wrapped(problem: Problem) -> bool:
    """Whether each result is a list of one item, whichever reading the row prefers."""
    assert problem.calls is not None
    others = (other.calls for other in problem.other_readings if other.calls)
    return any(_wraps(problem.calls, other) or _wraps(other, problem.calls) for other in others)


def _is_untyped(problem: Problem) -> bool:
    assert problem.calls is not None
    return not signature_of(problem.calls.function, Cases((), {}, problem.prompt)).returns
