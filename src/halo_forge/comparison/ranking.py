"""Ranks models by their mean score over one benchmark or several. `selection` has the test of which may be best."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Hashable, Mapping, Sequence
from statistics import fmean

import numpy as np

from halo_forge.comparison.build import interim_alpha_share, sample_counts
from halo_forge.comparison.checks import common_problems
from halo_forge.comparison.cut_answers import extremes
from halo_forge.comparison.lost_samples import asked_problems, with_lost
from halo_forge.comparison.selection import Scores, is_above_0, level, winners_against
from halo_forge.comparison.types import ROUNDING, Comparison, Place, Row
from halo_forge.metrics import mean_over_sets, pass_at_k
from halo_forge.results.schema import Result
from halo_forge.types import Estimate


def rank(benchmarks: Sequence[Comparison]) -> dict[str, Place]:
    """The places of the models that have counts on all benchmarks, best first; empty if fewer than two have."""
    columns = [{row.result.name: row for row in part.rows if row.samples} for part in benchmarks]
    names = [name for name in columns[0] if all(name in column for column in columns)]
    if len(names) < 2 or any(part.unfinished or part.to_judge_again for part in benchmarks):
        return {}

    problems = _Problems(benchmarks, common_problems)
    results = {name: [column[name].result for column in columns] for name in names}
    if len(benchmarks) == 1:
        means = {name: columns[0][name].pass_at_k[problems.k] for name in names}
    else:
        means = {name: _mean(problems, results[name], [column[name] for column in columns]) for name in names}
    is_one_pair = len(benchmarks) == 1 and len(names) == 2
    beaten_by = (
        _verdict_of_pair(benchmarks[0]) if is_one_pair else _beaten(results, _Problems(benchmarks, asked_problems))
    )

    keys = {name: -round(mean.value_or_lowest or 0.0, 12) for name, mean in means.items()}  # without rounding errors
    ordered = sorted(keys.values())
    return {
        name: Place(bisect_left(ordered, keys[name]) + 1, means[name], beaten_by.get(name))
        for name in sorted(names, key=keys.__getitem__)
    }


def _mean(problems: _Problems, results: Sequence[Result], rows: Sequence[Row]) -> Estimate:
    """A model's mean over the benchmarks, with its range if samples are lost."""
    mean = mean_over_sets(problems.counts(results), problems.k, problems.units)
    scores = [row.pass_at_k[problems.k] for row in rows]
    if not any(score.range for score in scores):
        return mean
    ranges = [score.range or (score.value or 0.0, score.value or 0.0) for score in scores]
    return mean.within(*map(fmean, zip(*ranges, strict=True)))


def sensitive_models(
    benchmarks: Sequence[Comparison], ranking: Mapping[str, Place], doubts: Mapping[str, float]
) -> set[str]:
    """The models whose standing against the first could change, if their means were wrong by their `doubts`."""
    if not doubts:
        return set()
    problems = _Problems(benchmarks, common_problems)
    columns = [part.named_results for part in benchmarks]
    scores = {name: problems.scores([column[name] for column in columns]) for name in ranking}
    perfect = np.bincount(problems.units, [1 / len(ids) for ids in problems.ids for _ in ids]).astype(np.float64)
    alpha = level(len(ranking))

    def moved(name: str, target: Scores) -> Scores:
        """A model's scores after one observation after another has moved to `target`, as far as its doubt allows."""
        room = np.abs(target - scores[name])
        spent = np.minimum(np.cumsum(room), doubts.get(name, 0) * len(benchmarks))
        steps: Scores = np.sign(target - scores[name]) * np.diff(spent, prepend=0)
        return scores[name] + steps

    def standing(gaps: Scores) -> tuple[bool, bool]:
        return bool(gaps.sum() > ROUNDING), is_above_0(gaps, alpha)

    first, *others = ranking
    sensitive = set()
    for name in others:
        widest = moved(first, perfect) - moved(name, 0 * perfect)
        narrowest = moved(first, 0 * perfect) - moved(name, perfect)
        if standing(widest) != standing(narrowest):
            sensitive |= {first, name}
    return sensitive & doubts.keys()


class _Problems:
    """The compared problems of all benchmarks. Its methods take one model's results, in the benchmarks' order."""

    def __init__(self, benchmarks: Sequence[Comparison], select: Callable[[Sequence[Result]], list[str]]) -> None:
        columns = [[row.result for row in part.rows] for part in benchmarks]
        self.k = benchmarks[0].k
        self.ids = [select(column) for column in columns]

        # A group is one observation. So is an id that several sets have, as HumanEval and HumanEval+ do.
        counts = (item for column in columns for result in column for item in (result.problems or {}).items())
        groups = {name: ("group", count.group) for name, count in counts if count.group}
        numbers: dict[Hashable, int] = {}
        self.units = [numbers.setdefault(groups.get(name, name), len(numbers)) for ids in self.ids for name in ids]

    def counts(self, results: Sequence[Result]) -> list[list[tuple[int, int]]]:
        return [sample_counts(result, ids) for result, ids in zip(results, self.ids, strict=True)]

    def with_lost(self, results: Sequence[Result], *, passed: bool) -> list[Result]:
        return [with_lost(result, ids, passed=passed) for result, ids in zip(results, self.ids, strict=True)]

    def scores(self, results: Sequence[Result]) -> Scores:
        """What each observation adds to the sum of the benchmarks' scores."""
        shares = [pass_at_k(n, c, self.k) / len(counts) for counts in self.counts(results) for n, c in counts]
        return np.bincount(self.units, shares).astype(np.float64)


def _verdict_of_pair(comparison: Comparison) -> dict[str, str]:
    decided = (pair for pair in comparison.pairs if pair.distinguishable)
    return dict((pair.b, pair.a) if (pair.difference or 0) > 0 else (pair.a, pair.b) for pair in decided)


def _beaten(results: Mapping[str, Sequence[Result]], problems: _Problems) -> dict[str, str]:
    """For each model that is not the best, one that beats it however cut answers and lost samples had ended."""
    names = list(results)
    scores = np.array([problems.scores(problems.with_lost(own, passed=False)) for own in results.values()])
    alpha = level(len(names)) * interim_alpha_share(*(result for own in results.values() for result in own))

    beaten_by = {}
    for model, name in enumerate(names):
        if_passed = problems.with_lost(results[name], passed=True)
        for rival in winners_against(model, scores, alpha):
            at_best = problems.scores(list(map(_at_best, if_passed, results[names[rival]])))
            if is_above_0(scores[rival] - at_best, alpha):
                beaten_by[name] = names[rival]
                break
    return beaten_by


def _at_best(result: Result, rival: Result) -> Result:
    return next((own for own, other in extremes(result, rival) if other is rival), result)
