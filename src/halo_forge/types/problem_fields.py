"""What each field of a `Problem` declares: whether it is hashed, decides a verdict, and is sent to a judge.

`Problem.hash`, `halo_forge.runs.resuming.digests` and `halo_forge.problems.wire` follow these declarations.
"""

from __future__ import annotations

from dataclasses import Field, dataclass
from enum import Enum, auto
from typing import Any

_KEY = "use"


class Hashed(Enum):
    """How a field enters `Problem.hash`. No stored hash may change, so a new field is `NO` or `IF_SET`."""

    NO = auto()
    IF_SET = auto()  # under its own name, unless it has its default
    IN_PARTS = auto()  # `Problem.hash` picks the parts that stored hashes cover


class Decides(Enum):
    """Whether a change of a field makes stored verdicts invalid."""

    NO = auto()
    YES = auto()
    BY_HASH = auto()  # yes, and the hash stands for it: tests may be gigabytes on disk


class Sent(Enum):
    """Whether a judge server gets a field."""

    NO = auto()
    YES = auto()


@dataclass(frozen=True, slots=True)
class FieldUse:
    hashed: Hashed
    decides: Decides
    sent: Sent


def use(hashed: Hashed, decides: Decides, sent: Sent) -> dict[str, FieldUse]:
    """The ``metadata`` of a field of `Problem`."""
    return {_KEY: FieldUse(hashed, decides, sent)}


def use_of(one: Field[Any]) -> FieldUse:
    """Raises `TypeError` if the field declares nothing."""
    if not isinstance(declared := one.metadata.get(_KEY), FieldUse):
        raise TypeError(f"declare whether the field '{one.name}' is hashed, decides a verdict, and is sent to a judge")
    return declared
