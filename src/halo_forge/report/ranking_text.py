"""The order in which tables list models, and the words for those that may be the best."""

from __future__ import annotations

from itertools import accumulate

from halo_forge.comparison import Comparison, Leaderboard
from halo_forge.comparison.lost_samples import lost_counts
from halo_forge.errors import first_few
from halo_forge.results.other_tools.trials import lost_trials
from halo_forge.results.stages import stage_numbers

MAX_NAMED, _MAX_CHARS = 3, 70  # so that a headline fits two lines


def shows_ranks(compared: Comparison | Leaderboard) -> bool:
    """Whether the table is a ranking. A gate, or a comparison of two, is about the baseline instead."""
    return compared.gate is None and len(compared.models) > 2 and bool(compared.ranking)


def table_order(compared: Comparison | Leaderboard) -> list[str]:
    """The models by rank, and then those without one. The stages of a training keep their order."""
    stages = (number for part in compared.parts for number in stage_numbers([row.result for row in part.rows]))
    if not shows_ranks(compared) or any(number is not None for number in stages):
        return list(compared.models)
    return list(dict.fromkeys([*compared.ranking, *compared.models]))


def contenders(compared: Comparison | Leaderboard) -> list[str]:
    """The models besides the first that may be the best."""
    return [name for name, place in compared.ranking.items() if place.may_be_best][1:]


def named_contenders(compared: Comparison | Leaderboard) -> str:
    names = contenders(compared)
    results = (row.result for part in compared.parts for row in part.rows)
    may_be_best = {name for name, place in compared.ranking.items() if place.may_be_best}
    lacking = [result for result in results if result.name in may_be_best and lost_counts(result)]
    lost = "lost trials" if all(map(lost_trials, lacking)) else "lost samples, which resuming their runs finishes"
    fitting = sum(length <= _MAX_CHARS for length in accumulate(map(len, names[:MAX_NAMED])))
    return first_few(names, max(1, fitting)) + (f", allowing for {lost}" if lacking else "")
