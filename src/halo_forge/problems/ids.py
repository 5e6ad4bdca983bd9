"""Finds a problem by its id, however a file spells it.

An exact id always matches. Otherwise letter case, surrounding spaces and Unicode normalisation are ignored, and ``/``,
``_``, ``-`` and spaces are interchangeable, so that a folder ``HumanEval_0`` matches ``HumanEval/0``. The number at the
end of an id is enough (``2`` for ``Mbpp/2``), unless it is only the problem's position in its file (``line-2``).
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterable, Mapping

from halo_forge._util.files import Item

_POSITIONAL = re.compile(r"(line|item|row)-[0-9]+")


def positional_id(item: Item) -> str:
    """The id of a problem whose record has no id, made from its position: ``line-3``."""
    return f"{item.unit}-{item.number}"


def is_positional(name: str) -> bool:
    """Whether an id has the form of `positional_id`."""
    return _POSITIONAL.fullmatch(name) is not None


class IdIndex:
    """An index that finds the ids of a problem set by any accepted spelling."""

    def __init__(self, ids: Iterable[str], earlier: Mapping[str, str]) -> None:
        """Index `ids`. `earlier` maps ids of earlier versions to current ones (`ProblemSet.earlier_ids`)."""
        self._ids = frozenset(ids)
        self._earlier = earlier
        self._known: dict[str, list[str]] = {}
        for known in sorted(self._ids):
            for spelling in _spellings(known):
                self._known.setdefault(spelling, []).append(known)

    def matches(self, name: str) -> list[str]:
        """The ids that `name` may stand for."""
        exact = name if name in self._ids else self._earlier.get(name)
        return [str(exact)] if exact in self._ids else self._known.get(_normalized(name), [])


def _spellings(known: str) -> set[str]:
    number = None if is_positional(known) else re.search(r"[/_ -]([0-9]{1,18})$", known)
    return {_normalized(known), *([] if number is None else [number[1].lstrip("0") or "0"])}


def _normalized(name: str) -> str:
    return re.sub(r"[/_ -]+", "_", unicodedata.normalize("NFKC", name).strip().casefold())
