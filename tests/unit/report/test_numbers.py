"""Numbers are never shown with an exponent."""

from __future__ import annotations

import pytest

from halo_forge.report.content.comparison_text import energy_cell
from halo_forge.report.content.numbers import format_count, format_significant


@pytest.mark.parametrize(
    ("count", "shown"),
    [(9999, "9999"), (10_000, "10k"), (12_345, "12.3k"), (999_499, "999k"), (999_500, "1M"), (1_730_000, "1.73M"),
     (39_000_000, "39M"), (2_500_000_000, "2.5B"), (10**15, "1,000,000B")],
)  # fmt: skip
def test_a_count_has_three_digits_and_a_unit(count: int, shown: str) -> None:
    assert format_count(count) == shown


@pytest.mark.parametrize(("value", "shown"), [(0, "0"), (1.234e-5, "0.0000123"), (0.5, "0.5"), (1734.2, "1,730")])
def test_significant_digits_are_written_out(value: float, shown: str) -> None:
    assert format_significant(value) == shown
    assert energy_cell(value).value == f"{shown} Wh"
