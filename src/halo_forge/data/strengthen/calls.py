"""What strengthening needs of a language: the calls in a problem's tests, and a way to make more."""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Any, Protocol

from halo_forge.data.strengthen.shapes import Arguments, items_of

NO_CALLS = "it has no test such as assert f(1, [2]) == 3"
DEFAULT_TOLERANCE = 1e-6


class Unsuitable(Exception):
    """The problem stays as it is. The message is the reason, by which such problems are counted."""


class Calls(Protocol):
    """The calls of one function in a problem's tests."""

    @property
    def inputs(self) -> Sequence[Arguments]: ...

    @property
    def tolerance(self) -> float | None:
        """How far a number may be from the expected one; ``None`` if the tests compare exactly."""

    def call(self, arguments: Arguments) -> str:
        """The source of a call."""

    def probe(self, program: str, inputs: Sequence[Arguments]) -> str:
        """A whole program that prints a line for each input: the result as a Python literal, or nothing if it fails."""

    def tests_with(self, cases: Sequence[tuple[Arguments, Any]]) -> str:
        """The problem's tests, and one more for each input with its expected value."""


def allowed_error(value: Any, tolerance: float | None) -> float | None:
    """How far a result may be from this expected value; ``None`` if it has to be equal."""
    if isinstance(value, float) or (type(value) is int and tolerance is not None):
        return float(f"{(tolerance or DEFAULT_TOLERANCE) * max(1, abs(value)):.1g}")
    return None


def is_exact(value: Any) -> bool:
    """Whether a value has no number that a right answer may round differently."""
    if isinstance(value, list | tuple | set | dict):
        return all(map(is_exact, items_of(value)))
    if isinstance(value, float):
        return math.isfinite(value) and (value * 64).is_integer()
    return not isinstance(value, complex) and value is not Ellipsis
