"""Comparing results within the error that a problem's statement allows.

For a data set's calls, its source is executed after that of `halo_forge.verifiers.python.helpers.calls`.
"""

from __future__ import annotations

import builtins
import math

TYPE_CHECKING = False  # importing typing takes longer than all that is done here
if TYPE_CHECKING:
    from typing import Any

STATED_ERROR: tuple[float, float] | None = None  # absolute and relative; a suite may set it
_EDGE = 1 + 1e-9  # as binary floats, 0.31 and 0.30 differ by a little more than 0.01


def is_within(got: Any, wanted: Any, tolerance: float) -> bool:
    """Whether both are numbers that are close. By default, the error is relative too, unless `wanted` is whole."""
    if not all(isinstance(one, (int, float)) and abs(one) < 1e308 for one in (got, wanted)):
        return False
    if STATED_ERROR is not None and isinstance(wanted, float):
        absolute, relative = STATED_ERROR
        is_count = wanted.is_integer() and relative < absolute  # its neighbours are wrong, unless the error is relative
        return math.isclose(got, wanted, rel_tol=1e-12 if is_count else relative, abs_tol=absolute * _EDGE)
    return math.isclose(got, wanted, rel_tol=tolerance if wanted % 1 else 0.0, abs_tol=tolerance * _EDGE)


def near(got: Any, wanted: Any, tolerance: float) -> bool:
    """Like ``==``, but the numbers in both may differ by `tolerance`."""
    if isinstance(wanted, (list, tuple)) and isinstance(got, type(wanted)) and len(got) == len(wanted):
        return all(near(item, wanted[at], tolerance) for at, item in enumerate(got))
    dicts = (dict, getattr(builtins, "frozendict", dict))
    if isinstance(wanted, dicts) and isinstance(got, dicts) and got.keys() == wanted.keys():
        return all(near(got[key], wanted[key], tolerance) for key in wanted)
    return is_within(got, wanted, tolerance) or bool(got == wanted)


def allow_error(tolerance: float) -> None:
    """Make `same` of the helper ``calls`` allow this error, also where it calls itself."""
    usual = globals()["same"]

    def same(got: Any, wanted: Any, of_case: float | None = None) -> bool:
        return (of_case is None and is_within(got, wanted, tolerance)) or bool(usual(got, wanted, of_case))

    globals()["same"] = same
