"""Calculates the data for the HTML report's charts and for the figures: pass@k curves and outcome counts."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from halo_forge.comparison import Comparison, Leaderboard
from halo_forge.comparison.checks import common_problems
from halo_forge.metrics import mean_pass_at_k
from halo_forge.report.content.common_part import on_common_problems
from halo_forge.results.reading.companion_files import ResultEvidence, joined_id, with_stored_ids
from halo_forge.results.schema import Result
from halo_forge.results.tries import first_try
from halo_forge.types import Estimate, Outcome

_MAX_POINTS = 24  # per curve


@dataclass(frozen=True, slots=True)
class Curve:
    """pass@k of one result for several k in ascending order, with 95% intervals."""

    name: str
    points: Mapping[int, Estimate]


def curves(comparison: Comparison) -> list[Curve]:
    """A pass@k curve for each result, over the problems that all results share.

    A result without per-problem counts gets the pass@k values that its file states.
    """
    shared_ids = common_problems([row.result for row in comparison.rows])
    all_curves = []
    for row in comparison.rows:
        problems = first_try(row.result).problems
        if row.pass_at_k[comparison.k].is_only_range:
            points = {}
        elif problems is None:
            stored_rates = {k: v for k, v in sorted(row.result.pass_at_k.items()) if v is not None}
            points = {k: Estimate(value, None, None, row.total or 0, 0) for k, value in stored_rates.items()}
        else:
            counts = [(problems[name].n, problems[name].c) for name in shared_ids]  # samples, passes
            max_k = min((n for n, _ in counts), default=0)
            ks = list(range(1, max_k + 1))
            if max_k > _MAX_POINTS:  # pick values of k on a logarithmic scale
                ks = sorted({round(max_k ** (i / (_MAX_POINTS - 1))) for i in range(_MAX_POINTS)})
            points = {k: mean_pass_at_k(counts, k, row.result.groups_of(shared_ids)) for k in ks}
        all_curves.append(Curve(row.result.name, points))
    return all_curves


def outcome_bars(results: Sequence[Result], evidences: Sequence[ResultEvidence]) -> dict[str, Counter[Outcome]]:
    """The samples by outcome, in the order of `Outcome`, by the name of each result that has any.

    They are as the result states them, or else counted from its entry in `evidences`.
    """
    bars = {}
    for result, evidence in zip(results, evidences, strict=True):
        counts_by_name = result.outcomes or Counter(answer.verdict.outcome.value for answer in evidence.answers)
        if counts := {outcome: n for outcome in Outcome if (n := counts_by_name.get(outcome.value, 0))}:
            bars[result.name] = Counter(counts)
    return bars


def as_listed(compared: Comparison | Leaderboard) -> Comparison | Leaderboard:
    """What a page lists the samples of. A single benchmark is listed as itself, with its own ids and categories."""
    if isinstance(compared, Comparison) or len(compared.benchmarks) != 1:
        return compared
    (part,) = compared.benchmarks.values()
    return part if part.models == compared.models else compared


def results_by_model(compared: Comparison | Leaderboard) -> list[Result]:
    """One result per model. For a leaderboard, it combines the model's results, with each benchmark as a category."""
    compared = on_common_problems(compared)
    if isinstance(compared, Comparison):
        return [row.result for row in compared.rows]
    joined = []
    for model in compared.models:
        results = compared.results(model)
        problems = {
            joined_id(benchmark, name): count.model_copy(update={"category": benchmark})
            for benchmark, result in results.items()
            for name, count in (with_stored_ids(first_try(result)).problems or {}).items()
        }
        outcomes = sum((Counter(result.outcomes) for result in results.values()), Counter[str]())
        joined.append(Result.model_construct(name=model, pass_at_k={}, problems=problems, outcomes=dict(outcomes)))
    return joined
