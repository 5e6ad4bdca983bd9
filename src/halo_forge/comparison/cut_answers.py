"""What a result could have scored if no token limit had cut its answers. `build` tests a verdict against that.

An answer counts as cut if it failed, and a limit, a server's cap or the context ended it before the end of its code.
A loop does not count, because more tokens would not help it. A failed episode counts if a limit ended it, and
another agent had a higher one.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from halo_forge.comparison.limited_episodes import (
    is_same_agent,
    limited_counts,
    lower_limits,
    spread_over_failures,
    unequal_limits,
)
from halo_forge.results.caveats.finding import caveats_of
from halo_forge.results.caveats.limit_advice import limit_of
from halo_forge.results.schema import ProblemCount, Result
from halo_forge.results.tries import first_try

_CUT_KINDS = ("cut_off", "only_reasoning", "context_full")


def cut_counts(result: Result, compared: Sequence[Result] = ()) -> dict[str, int]:
    """The number of cut answers of each problem that has any. For episodes, it depends on the `compared` results."""
    if endings := lower_limits(result, compared):
        return dict(sum((Counter(limited_counts(result, ending)) for ending in endings), Counter[str]()))

    result = first_try(result)
    problems = result.problems or {}
    if result.agent is not None or limit_of(result.run_record) is None:
        return {}
    if result.samples.cut is not None:
        return {name: count.cut for name, count in problems.items() if count.cut}

    total = sum(caveat.samples or 0 for caveat in caveats_of(result) if caveat.kind in _CUT_KINDS)
    return spread_over_failures(result, total)  # only the total was recorded


def at_best(result: Result, compared: Sequence[Result] = ()) -> Result:
    """A result as it would be if all its cut answers had passed."""
    cut, judged = cut_counts(result, compared), first_try(result).problems or {}

    def with_passes(name: str, count: ProblemCount) -> ProblemCount:
        more = cut.get(name, 0) * count.n // judged[name].n  # the counts after several tries are scaled
        return count.model_copy(update={"c": min(count.n, count.c + more)})

    problems = {name: with_passes(name, count) for name, count in (result.problems or {}).items()}
    return result.model_copy(update={"problems": problems})


def chosen_limit(results: Sequence[Result]) -> int | None:
    """The tokens of an answer, if the user chose the same limit for all results. A cut answer then simply fails."""
    runs = [result.run_record for result in results]
    limits = list(map(limit_of, runs))
    is_chosen = any(run.max_tokens_origin == "chosen" or run.sampling.think_budget is not None for run in runs)
    is_shared = len(set(limits)) == 1 and is_chosen
    return limits[0].total if is_shared and limits[0] is not None else None


def extremes(a: Result, b: Result) -> list[tuple[Result, Result]]:
    """The pair with either result `at_best`, as far as that one has cut answers which the user did not ask for."""
    if chosen_limit([a, b]) is not None and not unequal_limits([a, b]):
        return []
    if unequal_limits([a, b]) and is_same_agent(a, b):  # the question is what the higher limit gains
        return []

    pairs = []
    if cut_counts(a, [b]):
        pairs.append((at_best(a, [b]), b))
    if cut_counts(b, [a]):
        pairs.append((a, at_best(b, [a])))
    return pairs
