"""Lets the answer show whether a list is its only argument, or holds arguments of which some are optional."""

from __future__ import annotations

TYPE_CHECKING = False  # importing typing takes longer than all that is done here
if TYPE_CHECKING:
    from collections.abc import Callable


def fitted(agrees: Callable[[str, str], bool], longest: str, its_result: str) -> Callable[[str, str], bool]:
    """`agrees`, changed to unpack each list if that gives the right result for the `longest` one."""

    def agrees_unpacked(arguments: str, expected: str) -> bool:
        return agrees(arguments[1:-1], expected)  # the JSON [[1, 2]] becomes [1, 2]

    try:
        agrees_unpacked(longest, its_result)
    except Exception:
        return agrees
    return agrees_unpacked
