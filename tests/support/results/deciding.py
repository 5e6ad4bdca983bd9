"""Runs the rule of ``benchmark decide`` on models whose chance for each problem is known."""

from __future__ import annotations

from typing import Any

import numpy as np

from halo_forge.comparison.interim import Evidence, Question, examine, plan_looks


def drawn(chances: Any, samples: int, rng: np.random.Generator) -> Any:
    """Passed samples after 1, 2, … of them, from chances of the shape (runs, problems): (runs, samples, problems)."""
    runs, problems = chances.shape
    return (rng.random((runs, samples, problems), dtype=np.float32) < chances[:, None]).cumsum(1, dtype=np.int16)


def last_look(baseline: Any, candidate: Any, question: Question) -> Evidence:
    """The look at which the rule stops, for one run of `drawn` of each model."""
    planned = plan_looks(*reversed(baseline.shape))
    for look in planned:
        a, b = (
            [(look.samples, passed) for passed in one[look.samples - 1, : look.problems].tolist()]
            for one in (baseline, candidate)
        )
        evidence = examine(a, b, look, planned[-1], question)
        if question.is_over(evidence):
            break
    return evidence
