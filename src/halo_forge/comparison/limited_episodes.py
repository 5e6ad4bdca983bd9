"""Which of an agent's limits differ between results, and which failed episodes they have ended.

`cut_answers` treats those episodes as cut. A limit that all results share is a part of the question.
"""

from __future__ import annotations

from collections.abc import Sequence

from halo_forge.models.base import is_url
from halo_forge.models.remote.discovery.fingerprint import Match, compare_fingerprints
from halo_forge.results.schema import Result
from halo_forge.types.episode import LIMIT_ENDINGS, Ending

_STEP_TOKENS = 6000  # a full context exceeds the last conversation that fitted by about this many at most


def episode_limit(result: Result, ending: Ending) -> float | None:
    """The limit behind one of `LIMIT_ENDINGS`; ``None`` if there was none, or if it is not known."""
    if ending is Ending.CONTEXT_FULL:
        return result.tokens.context
    agent = result.run_record.agent
    return agent.max_steps if ending is Ending.STEP_LIMIT else agent.max_cost


def unequal_limits(results: Sequence[Result]) -> list[Ending]:
    """The endings whose limits differ between the agents among `results`."""
    return [ending for ending in LIMIT_ENDINGS if any(ending in lower_limits(one, results) for one in results)]


def lower_limits(result: Result, compared: Sequence[Result]) -> list[Ending]:
    """The endings whose limits were higher for another agent. The higher limit puts nobody at a disadvantage."""
    if not result.run_record.agent:
        return []
    agents = [other for other in compared if other.run_record.agent]
    return [ending for ending in LIMIT_ENDINGS if any(_is_lower(result, other, ending) for other in agents)]


def is_same_agent(first: Result, second: Result) -> bool:
    """Whether two results are of one model in one program, with the same files."""
    a, b = first.run_record, second.run_record
    if (a.agent.program, a.agent.format) != (b.agent.program, b.agent.format) or a.agent.overlay != b.agent.overlay:
        return False
    if a.model.sha256 is not None:
        return a.model.sha256 == b.model.sha256
    weights = compare_fingerprints(a.model.fingerprint or {}, b.model.fingerprint or {}).match
    if weights in (Match.SAME, Match.OTHER):
        return weights is Match.SAME
    # The name alone would not do: two servers often have different models under one alias.
    return is_url(a.model.source or "") and a.model.source == b.model.source


def _is_lower(result: Result, other: Result, ending: Ending) -> bool:
    """Whether `result` is known to have had a lower limit than `other`."""
    limit = episode_limit(result, ending)
    others = episode_limit(other, ending)
    if ending is not Ending.CONTEXT_FULL:
        return limit is not None and (others is None or limit < others)

    if limit is None and limited_counts(result, ending) and longest_conversation(result):
        limit = longest_conversation(result) + _STEP_TOKENS
    return limit is not None and limit < (others or longest_conversation(other))


def limited_counts(result: Result, ending: Ending) -> dict[str, int]:
    """The number of failed episodes with this ending, of each problem that has any."""
    problems = result.problems or {}
    if result.agent is None or any(count.limited for count in problems.values()):
        return {name: count.limited[ending] for name, count in problems.items() if count.limited.get(ending)}
    ended = result.agent.endings.get(ending)  # only the total was recorded
    return {} if ended is None else spread_over_failures(result, ended.episodes - ended.passed)


def spread_over_failures(result: Result, total: int) -> dict[str, int]:
    """A `total` of samples, spread evenly over the failed samples of the problems."""
    problems = result.problems or {}
    failed = sum(count.n - count.c for count in problems.values())
    counts = {}
    carried = 0
    for name, count in problems.items():
        counts[name], carried = divmod(carried + min(total, failed) * (count.n - count.c), failed or 1)
    return {name: number for name, number in counts.items() if number}


def longest_conversation(result: Result) -> int:
    """Its tokens; 0 if they are not known."""
    return (result.agent or result.tokens).max_context or 0
