"""Says in sentences whether an agent needs more tokens, steps or money than the baseline."""

from __future__ import annotations

from collections.abc import Iterator

from halo_forge.comparison import Comparison, Leaderboard, Pair
from halo_forge.comparison.types import EffortChange
from halo_forge.report.content.ranking_text import shows_differences

# The name of each measure, and the words for less and for more of it. The first that is known leads the sentence.
_WORDS = {
    "cost": ("cost", "cheaper", "more expensive"),
    "prompt_tokens": ("tokens in", "fewer tokens in", "more tokens in"),
    "completion_tokens": ("tokens out", "fewer tokens out", "more tokens out"),
    "steps": ("steps", "fewer steps", "more steps"),
}


def effort_sentences(compared: Comparison | Leaderboard) -> Iterator[str]:
    """A line for each agent against the baseline. A ranking has them only for variants with other files."""
    for benchmark, part in compared.benchmarks.items():
        agents = {name: result.run_record.agent for name, result in part.named_results.items()}
        for pair in part.pairs:
            is_variant = agents[pair.a].overlay != agents[pair.b].overlay
            has_bounds = any(change.low is not None for change in pair.effort)
            if has_bounds and (is_variant or shows_differences(compared)):
                where = f" on {benchmark}" if len(compared.benchmarks) > 1 else ""
                yield f"{pair.a} against {pair.b}{where}: {_sentence(pair, part.measure())}"


def _sentence(pair: Pair, score: str) -> str:
    changes = sorted(pair.effort, key=lambda change: list(_WORDS).index(change.measure))
    clear = [_clear(change) for change in changes if change.distinguishable]
    unclear = ", ".join(_unclear(change) for change in changes if not change.distinguishable)

    text = f"{pair.direction if pair.distinguishable else 'not distinguishable'} in {score}"
    if clear:
        text += f", and {', '.join(clear)}"
    return f"{text}; no clear difference in {unclear}." if unclear else f"{text}."


def _clear(change: EffortChange) -> str:
    _, less, more = _WORDS[change.measure]
    text = f"{_percent(abs(change.change))} {less if change.change < 0 else more}"
    if change.low is None or change.high is None:
        return text
    least, most = sorted((abs(change.low), abs(change.high)))
    return f"{text} ({_percent(least)} to {_percent(most)})"


def _unclear(change: EffortChange) -> str:
    name, _, _ = _WORDS[change.measure]
    return name if change.low is None or change.high is None else f"{name} ({change.low:+.0%} to {change.high:+.0%})"


def _percent(share: float) -> str:
    return f"{share:.0%}" if share >= 0.01 else f"{share:.1%}"
