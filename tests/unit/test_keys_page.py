"""The manual's page of keys is written from the descriptions at the keys' declarations."""

from __future__ import annotations

import re
from dataclasses import dataclass

import pytest
from tools.manual import keys


@dataclass
class Part:
    """A part, with its `size`."""

    size: int
    colour: str


@dataclass
class Whole:
    """A file.

    Attributes:
        low, high: the bounds; ``None`` without --samples.
    """

    low: float | None
    high: float | None
    parts: tuple[Part, ...]
    name: str
    """its name"""


def written() -> dict[str, object]:
    """Another file.

    Keys:
        rows: each with its `id`.
    """
    return {"rows": [{"id": 1, "forgotten": 2}]}


def test_every_key_has_a_description() -> None:
    assert keys.undescribed() == [], "describe these where they are declared"


def test_no_description_points_into_the_source() -> None:
    assert re.findall(r"halo_forge\.\S+|docs/\S+|`None`", keys.page()) == []


def test_the_page_lists_described_keys_and_notices_the_others(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(keys, "_SECTIONS", [("## Whole", Whole, ()), ("## Written", written, ())])

    assert [line for line in keys.page().splitlines() if line.lstrip().startswith("- ")] == [
        "- `low`, `high`: the bounds; `null` without `--samples`",
        "- `parts`: a part, with its `size`",
        "- `name`: its name",
        "- `rows`: each with its `id`",
    ]
    assert keys.undescribed() == [f"{__name__}.Part: colour", f"{__name__}.written: forgotten"]
