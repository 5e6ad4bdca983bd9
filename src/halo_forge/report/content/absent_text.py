"""Words for the models that were asked for and have no score, which every format of a ranking shows."""

from __future__ import annotations

from halo_forge.comparison import Absent, Comparison, Leaderboard
from halo_forge.errors import pluralise

NO_SCORE = "No score"
_MAX_NAMED, _MAX_CHARS = 2, 40  # so that a headline stays short


def unscored_models(compared: Comparison | Leaderboard) -> list[str]:
    """The models that have no score on any benchmark."""
    scored = {name for result in compared.named_results.values() for name in (result.name, result.model)}
    return list(dict.fromkeys(one.model for one in compared.absent if one.model not in scored))


def model_count(compared: Comparison | Leaderboard) -> int:
    """How many models were asked for."""
    return len(compared.models) + len(unscored_models(compared))


def absent_rows(compared: Comparison | Leaderboard) -> list[tuple[str, str]]:
    """A name and a reason for each row. A model has one row if it lacks all its scores for the same reason."""
    unscored = unscored_models(compared)

    def name_of(one: Absent) -> str:
        reasons = {other.reason for other in compared.absent if other.model == one.model}
        return one.model if one.model in unscored and len(reasons) == 1 else f"{one.model} on {one.benchmark}"

    return list(dict.fromkeys((name_of(one), one.reason) for one in compared.absent))


def whole_headline(compared: Comparison | Leaderboard, verdict: str) -> str:
    """The `verdict` on the models with a score, and what it leaves open."""
    start, end = ("So far: ", " yet.") if compared.is_interim else ("", ".")
    if not (names := unscored_models(compared)):
        return start + verdict
    subject = " and ".join(names)
    if len(names) > 1 and (len(names) > _MAX_NAMED or len(subject) > _MAX_CHARS):
        subject = pluralise(len(names), "other model")
    return f"{start}{verdict} {subject} {'has' if len(names) == 1 else 'have'} no score{end}"
