"""Finds a problem by its id, however a file spells it.

An exact id always matches. Otherwise letter case, surrounding spaces and Unicode normalisation are ignored, and ``/``,
``_``, ``-`` and spaces are interchangeable, so that a folder ``HumanEval_0`` matches ``HumanEval/0``. The number at the
end of an id is enough (``2`` for ``Mbpp/2``), unless it is only the problem's position in its file (``line-2``).
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Collection, Iterable, Mapping

from halo_forge._util.readers.files import Item

_POSITIONAL = re.compile(r"(line|item|row)-[0-9]+")


def positional_id(item: Item) -> str:
    """The id of a problem whose record has no id, made from its position: ``line-3``."""
    return f"{item.unit}-{item.number}"


def is_positional(name: str) -> bool:
    return _POSITIONAL.fullmatch(name) is not None


class IdIndex:
    """An index that finds the ids of a problem set by any accepted spelling."""

    def __init__(self, ids: Iterable[str], by_position: Mapping[str, str]) -> None:
        """Index `ids`. `by_position` has further ids for some of them (`ProblemSet.ids_by_position`)."""
        self._ids = frozenset(ids)
        self._ids_by_position = by_position
        self._ids_by_spelling: dict[str, list[str]] = {}
        for problem_id in sorted(self._ids):
            for spelling in _spellings(problem_id):
                self._ids_by_spelling.setdefault(spelling, []).append(problem_id)

    def matches(self, name: str) -> list[str]:
        """The ids that `name` may stand for."""
        exact = name if name in self._ids else self._ids_by_position.get(name)
        return [str(exact)] if exact in self._ids else self._ids_by_spelling.get(_normalized(name), [])


class WantedIds:
    """Says whether a record may be one of those that `names` mean, before it is converted."""

    def __init__(self, names: Collection[str]) -> None:
        repeated = (name.rpartition("@")[0] for name in names)  # a repeated id gets its record's number
        self._spellings = set(map(_normalized, (*names, *repeated)))

    def may_have(self, problem_id: str, item: Item) -> bool:
        return not self._spellings.isdisjoint({*_spellings(problem_id), f"{item.unit}_{item.number}"})


def _spellings(problem_id: str) -> set[str]:
    number = None if is_positional(problem_id) else re.search(r"[/_ -]([0-9]{1,18})$", problem_id)
    if number is None:
        return {_normalized(problem_id)}
    return {_normalized(problem_id), str(int(number[1]))}  # without leading zeros


def _normalized(name: str) -> str:
    return re.sub(r"[/_ -]+", "_", unicodedata.normalize("NFKC", name).strip().casefold())
