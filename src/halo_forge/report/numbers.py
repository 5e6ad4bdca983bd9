"""Formats numbers for people. Python's ``g`` format is not enough, because it writes 1730 as ``1.73e+03``."""

from __future__ import annotations

from decimal import Decimal
from math import ceil, floor, log10

_SHORTENED_FROM = 10_000
_UNITS = ((10**9, "B"), (10**6, "M"), (10**3, "k"))


def format_significant(value: float, digits: int = 3) -> str:
    """A number with this many significant digits, and never with an exponent: ``1,730`` or ``0.0000123``."""
    return f"{Decimal(f'{value:.{digits}g}'):,f}"


def format_bound(value: float) -> str:
    """An interval's bound in percentage points. The sign says on which side of 0 it lies, so only 0 has none."""
    points = round(100 * value, 9)
    return f"{points:+.1f}" if points else "0.0"


def rounded_up(number: int) -> int:
    """Round a positive number up to two significant digits."""
    unit = int(10 ** max(0, floor(log10(number)) - 1))
    return ceil(number / unit) * unit


def format_count(count: int) -> str:
    """A count in few characters: ``9999``, ``12.3k`` or ``1.73M``."""
    if count < _SHORTENED_FROM:
        return str(count)
    rounded = float(f"{count:.3g}")  # first, so that 999,999 becomes 1M
    unit, name = next((unit, name) for unit, name in _UNITS if rounded >= unit)
    return f"{format_significant(rounded / unit)}{name}"
