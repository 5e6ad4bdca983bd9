"""The paired test of two agents' tokens, steps and cost."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
import pytest
from scipy.stats import permutation_test

from halo_forge.comparison import side_by_side
from halo_forge.comparison.effort import _ratio
from halo_forge.report.content.effort_text import effort_sentences
from halo_forge.report.files.comparison_formats import to_json
from halo_forge.results.schema import Effort, ProblemCount, Result

COSTS = [0.2, 0.5, 3.1, 0.4, 0.9, 0.3, 1.7, 0.6, 0.25, 0.8, 1.1, 0.45]
LOWER = [0.1, 0.55, 2.2, 0.3, 0.8, 0.33, 1.2, 0.5, 0.2, 0.7, 1.15, 0.3]


def agent(name: str, costs: Sequence[float | None], samples: int = 1, group: str | None = None) -> Result:
    efforts = (Effort(steps=7 * samples, cost=cost and cost * samples) for cost in costs)
    problems = {str(at): ProblemCount(n=samples, c=0, effort=one, group=group) for at, one in enumerate(efforts)}
    return Result(path=name, pass_at_k={}, problems=problems)


def test_the_p_value_and_the_bounds_are_those_of_scipys_exact_test() -> None:
    def exact_p(ratio: float) -> float:
        gaps = np.array(LOWER) - ratio * np.array(COSTS)
        return float(permutation_test((gaps,), np.sum, permutation_type="samples", n_resamples=np.inf).pvalue)

    ratio = _ratio(LOWER, COSTS)
    assert ratio.p_value == pytest.approx(exact_p(1), abs=0.004)
    assert [exact_p(bound) for bound in ratio.bounds(0.05)] == pytest.approx([0.05, 0.05], abs=0.01)


def test_episodes_are_compared_by_their_mean_for_each_task() -> None:
    comparison = side_by_side([agent("plain", COSTS), agent("rules", [0.82 * cost for cost in COSTS], samples=3)])
    assert list(effort_sentences(comparison)) == [
        "rules against plain: not distinguishable in pass@1, and 18% cheaper (18% to 18%); "
        "no clear difference in steps (+0% to +0%)."
    ]
    effort = to_json(comparison)["pairs"][0]["effort"]
    assert (effort["cost"]["change"], effort["steps"]["p_holm"]) == (pytest.approx(-0.18), 1)


@pytest.mark.parametrize(("tasks", "group"), [(5, None), (12, "one")])
def test_too_few_observations_show_nothing(tasks: int, group: str | None) -> None:
    comparison = side_by_side([agent("a", COSTS[:tasks], group=group), agent("b", [0.01] * tasks, group=group)])
    assert [(change.distinguishable, change.low) for change in comparison.pairs[0].effort] == [(False, None)] * 2
    assert not list(effort_sentences(comparison))


@pytest.mark.parametrize("costs", [[None, *LOWER[1:]], [0.0] * len(COSTS)])
def test_an_unknown_or_free_cost_is_not_tested(costs: list[float | None]) -> None:
    (pair,) = side_by_side([agent("a", COSTS), agent("b", costs)]).pairs
    assert [change.measure for change in pair.effort] == ["steps"]
