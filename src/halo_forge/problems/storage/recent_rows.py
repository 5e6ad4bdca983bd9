"""Remembers the problems of recent rows. A trainer passes the same row with each answer of a group."""

from __future__ import annotations

from collections.abc import Callable, Hashable
from typing import Any

from halo_forge._util.speedups import speedups_enabled
from halo_forge.problems.spill import size_of_tests
from halo_forge.types import Problem

_MAX_BYTES = 128 * 2**20
_ENTRY_BYTES = 64 * 2**10  # limits the number of small rows


class RecentRows:
    """Problems by the content of their rows, up to a total size. It needs no lock, and so survives a fork."""

    def __init__(self) -> None:
        self._problems: dict[Hashable, Problem] = {}
        self._bytes = 0

    def problem_of(self, row: Any, convert: Callable[[], Problem]) -> Problem:
        """What `convert` gives for this row of plain data, or has given for an equal one."""
        texts: list[str] = []
        try:
            key = _frozen(row, texts)
        except TypeError:
            return convert()
        if speedups_enabled() and (known := self._problems.get(key)) is not None:
            return known

        problem = convert()
        if problem.fault is None and not problem.is_tree:  # a fault names the row's position, and a tree may change
            size = _ENTRY_BYTES + sum(map(len, texts)) + size_of_tests(problem)
            if self._bytes + size > _MAX_BYTES:  # the answers of a group come together, so little is lost
                self._problems = {}
                self._bytes = 0
            self._problems[key] = problem
            self._bytes += size
        return problem


def _frozen(value: Any, texts: list[str]) -> Hashable:
    """A key in which 1, 1.0 and true differ. It collects the `texts`, and copies none."""
    if isinstance(value, str):
        texts.append(value)
        return value
    if isinstance(value, dict):
        return (dict, *((repr(key), _frozen(item, texts)) for key, item in value.items()))
    if isinstance(value, list):
        return (list, *(_frozen(item, texts) for item in value))
    if isinstance(value, int | float | None):
        return (type(value).__name__, repr(value) if isinstance(value, float) else value)
    raise TypeError(type(value))
