"""Formats rates, differences, counts and durations in the same way for all reports."""

from __future__ import annotations

from decimal import Decimal
from math import ceil, floor, log10

from halo_forge.types import Estimate

NO_ESTIMATE = Estimate(None, None, None, 0, 0)  # stands in for a rate that a result lacks; it is shown as n/a
_SMALLEST_P = 0.0001
_MIN_ABBREVIATED_COUNT = 10_000
_UNITS = ((10**9, "B"), (10**6, "M"), (10**3, "k"))


def format_significant(value: float, digits: int = 3) -> str:
    """A number with this many significant digits: ``1,730``, where Python's ``g`` format writes ``1.73e+03``."""
    return f"{Decimal(f'{value:.{digits}g}'):,f}"


def format_bound(value: float) -> str:
    """An interval's bound in percentage points. Every nonzero bound keeps its sign, even if it rounds to 0.0."""
    points = round(100 * value, 9)
    return f"{points:+.1f}" if points else "0.0"


def format_bounds(low: float, high: float) -> str:
    """The interval of a difference in percentage points: ``-1.2 to +4.5``."""
    return f"{format_bound(low)} to {format_bound(high)}"


def rounded_up(number: int) -> int:
    """Round a positive number up to two significant digits."""
    unit = int(10 ** max(0, floor(log10(number)) - 1))
    return ceil(number / unit) * unit


def format_count(count: int) -> str:
    """A count in few characters: ``9999``, ``12.3k`` or ``1.73M``."""
    if count < _MIN_ABBREVIATED_COUNT:
        return str(count)
    rounded = float(f"{count:.3g}")  # round before choosing the unit, so that 999,999 becomes 1M
    unit, name = next((unit, name) for unit, name in _UNITS if rounded >= unit)
    return f"{format_significant(rounded / unit)}{name}"


def format_percent(estimate: Estimate) -> str:
    """A rate as a percentage, such as ``43.1%``, or as its range if it has no single value; else ``n/a``."""
    if estimate.value is None and estimate.range is not None:
        return " to ".join(f"{100 * rate:.1f}%" for rate in estimate.range)
    return "n/a" if estimate.value is None else f"{100 * estimate.value:.1f}%"


def format_interval(estimate: Estimate) -> str:
    """A rate's interval, such as ``24.6% to 38.7%``; ``n/a`` if it has none, and empty if the rate is undefined."""
    if estimate.low is None or estimate.high is None:
        return "n/a" if estimate.value is not None else ""
    return f"{100 * estimate.low:.1f}% to {100 * estimate.high:.1f}%"


def format_seconds(seconds: float) -> str:
    """A duration as text, such as ``8.2 s``, ``3 min 05 s`` or ``2 h 10 min``."""
    if seconds < 60:
        return f"{seconds:.1f} s"
    minutes, rest = divmod(round(seconds), 60)
    if minutes < 60:
        return f"{minutes} min {rest:02d} s"
    hours, minutes = divmod(minutes, 60)
    return f"{hours} h {minutes:02d} min"


def format_points(value: float) -> str:
    """A difference of rates in percentage points: ``+3.1``."""
    return f"{round(100 * value, 1) + 0.0:+.1f}"  # adding 0.0 turns -0.0 into 0.0


def format_p(p: float) -> str:
    """Format a p-value with two significant digits, or three near 0.05. Tiny values become ``<0.0001``."""
    if p < _SMALLEST_P:
        return f"<{_SMALLEST_P}"
    return f"{p:.3g}" if 0.0445 < p < 0.0555 else f"{p:.2g}"


PRICE_SOURCES = {"user": "your prices", "service": "the service's prices", "genai-prices": "the prices of genai-prices"}


def format_dollars(amount: float, digits: int = 4, cents_from: float = 100) -> str:
    """A cost such as ``$0.01234``, with `digits` significant digits. Amounts from `cents_from` up get two decimals."""
    return f"${format_significant(amount, digits)}" if 0 < amount < cents_from else f"${amount:,.2f}"


def format_period(dates: object) -> str:
    """`` from 2025-02-01 to 2025-04-06`` for the first and the last day of a set's contests; else ""."""
    match dates:
        case [str(first), str(last)]:
            return f" from {first} to {last}"
    return ""
