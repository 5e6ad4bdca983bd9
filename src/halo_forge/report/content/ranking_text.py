"""Whether a table is a ranking, the order of its models, and the sentence that names the leaders.

A leader is a model that could be the best. Every format takes them from `Compared.ranking`, and from no other test.
"""

from __future__ import annotations

from halo_forge.comparison import Comparison, Leaderboard
from halo_forge.errors import pluralise
from halo_forge.report.content.absent_text import model_count
from halo_forge.report.content.cut_text import within_limit
from halo_forge.report.content.numbers import format_percent
from halo_forge.results.stages import stage_numbers

LEADING, BEHIND, UNRANKED = "could be the best", "behind the best", "not ranked"
_MAX_NAMED, _MAX_CHARS = 2, 30  # so that a headline fits one line of a page


def shows_ranks(compared: Comparison | Leaderboard) -> bool:
    """Whether the table has ranks. A gate, or a comparison of two, is about the baseline instead."""
    return compared.gate is None and len(compared.models) > 2 and bool(compared.ranking)


def is_in_rank_order(compared: Comparison | Leaderboard) -> bool:
    """Whether the table lists the best model first. The stages of a training keep their order."""
    return shows_ranks(compared) and not has_stages(compared)


def has_stages(compared: Comparison | Leaderboard) -> bool:
    """Whether the table has stages of one training, or the checkpoints of several."""
    stages = (number for part in compared.parts for number in stage_numbers([row.result for row in part.rows]))
    return any(part.trainings for part in compared.parts) or any(number is not None for number in stages)


def all_score_zero(compared: Comparison | Leaderboard) -> bool:
    """Whether several models are ranked, and none has solved a problem in any try."""
    results = compared.named_results.values()
    has_later_pass = any(later.passed for result in results for later in result.later_tries.values())
    return (
        bool(compared.ranking) and not has_later_pass and all(one.mean.value == 0 for one in compared.ranking.values())
    )


def shows_differences(compared: Comparison | Leaderboard) -> bool:
    """Whether to show the tests against the baseline. In a ranking, they would be a second answer."""
    is_pair = isinstance(compared, Comparison) and len(compared.ranking) == 2  # any others have only totals
    return is_pair or compared.is_baseline_chosen or not is_in_rank_order(compared)


def table_order(compared: Comparison | Leaderboard) -> list[str]:
    """In a ranking, the leaders, the other ranked models, and those without a rank. Otherwise the given order."""
    if not is_in_rank_order(compared):
        return list(compared.models)
    return list(dict.fromkeys([*leaders(compared), *compared.ranking, *compared.models]))


def leaders(compared: Comparison | Leaderboard) -> list[str]:
    """The models that could be the best, by rank."""
    return [name for name, place in compared.ranking.items() if place.may_be_best]


def group_of(compared: Comparison | Leaderboard, name: str) -> str:
    """The words for a model's standing."""
    if (place := compared.ranking.get(name)) is None:
        return UNRANKED
    return LEADING if place.may_be_best else BEHIND


def ranking_headline(compared: Comparison | Leaderboard) -> str:
    """One sentence with the first model, and the others that could be as good."""
    ranking, (first, *others) = compared.ranking, leaders(compared)
    results = [row.result for part in compared.parts for row in part.rows]
    is_plain = compared.k == 1 and all(result.max_tries == 1 for result in results) and compared.tries == 1
    measure = "" if is_plain else f" at {compared.measure()}"  # results with tries have two rates
    score = format_percent(ranking[first].mean) + measure + within_limit(results)
    subject = first if len(ranking) == model_count(compared) else f"Of the {len(ranking)} ranked models, {first}"

    if not others:
        return f"{subject} is the best, with {score}."
    if all(place.rank == 1 for place in ranking.values()):
        everyone = "both" if len(ranking) == 2 else f"all {len(ranking)}"
        return f"The data cannot tell which is best: {everyone} scored {score}."

    rivals = " and ".join(others)
    if len(others) > 1 and (len(others) > _MAX_NAMED or len(rivals) > _MAX_CHARS):
        rivals = pluralise(len(others), "other")
    if ranking[others[0]].rank == ranking[first].rank:
        return f"{subject} shares the lead with {score}, and {rivals} could be as good."
    return f"{subject} leads with {score}, but {rivals} could be as good."
