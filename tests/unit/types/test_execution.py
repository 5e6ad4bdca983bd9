"""The reason that messages give for a failed command."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from halo_forge.types import Execution, KilledBy

FAILED = Execution(exit_code=3, signal=None, stdout=b"", stderr=b"", cpu_s=0, wall_s=0)


@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        ({"stderr": b"first\nlast\n"}, "last"),
        ({"exit_code": None, "killed_by": KilledBy.MEMORY}, "it reached the limit of memory"),
        ({"signal": 11}, "it was ended by signal 11"),
        ({}, "exit status 3"),
    ],
)
def test_a_failure_has_the_reason_that_was_observed(changes: dict[str, Any], reason: str) -> None:
    assert replace(FAILED, **changes).failure_reason == reason
