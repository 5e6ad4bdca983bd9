"""Asks a problem's reference, where its tests can be understood in several ways."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

from halo_forge.errors import JudgeError
from halo_forge.types import Problem, Sample, Verdict

Verify = Callable[[Problem, Sample], Verdict]


def reference_passes(verify: Verify, problem: Problem) -> bool:
    """Whether the problem has a reference, and that passes."""
    if problem.solution is None:
        return False
    with suppress(JudgeError):  # the reference may need a package that answers do not
        return verify(problem, Sample(problem.id, 0, problem.solution, problem.solution_form)).passed
    return False
