"""Describes in sentences whether trying again with feedback beat sampling again without it."""

from __future__ import annotations

from collections.abc import Iterator

from halo_forge.report.content.numbers import format_bounds, format_points
from halo_forge.results.schema import FeedbackGain, MeanTokens, Result
from halo_forge.results.stages import is_greedy


def gain_lines(result: Result) -> Iterator[str]:
    """Sentences that compare n tries with feedback against pass@n, for the largest n that has enough samples.

    If a finished run has more tries than that, a last sentence says what a full comparison needs.
    """
    gains = {tries: gain for tries, gain in result.feedback_gain.items() if gain is not None}
    if gains:
        tries = max(gains)
        yield _verdict(tries, gains[tries], result.pass_after_tries.get(tries) or 0.0)
        with_feedback, again = map(_tokens, (gains[tries].tokens_with_feedback, gains[tries].tokens_asking_again))
        if with_feedback is not None and again is not None:
            yield f"Tokens a problem, up to the first pass: {with_feedback} with feedback, {again} asking again."
    max_tries = result.max_tries
    if max_tries not in gains and result.pass_after_tries.get(max_tries) is not None and result.unfinished is None:
        temperature_hint = " without greedy decoding" if is_greedy(result) else ""
        option = "" if (result.run_record.samples or 0) >= max_tries else f" (--samples {max_tries})"
        yield (
            f"Whether {max_tries} tries with feedback beat asking {max_tries} times is not known: that needs "
            f"{max_tries} judged samples of each problem{option}{temperature_hint}."
        )


def _verdict(tries: int, gain: FeedbackGain, after: float) -> str:
    numbers = f"{format_points(gain.difference)} pts"
    rates = f"{after:.1%} pass after {tries} tries, and pass@{tries} is {gain.pass_at_k:.1%}"
    if gain.interval is None:
        return f"Feedback against asking again: {numbers}. {rates}."
    low, high = gain.interval
    claim = "The data does not show whether feedback helps more than asking again"
    if low > 0 or high < 0:
        claim = f"Feedback helps {'more' if low > 0 else 'less'} than asking again"
    return f"{claim}: {numbers} ({format_bounds(low, high)}). {rates}."


def _tokens(tokens: MeanTokens) -> str | None:
    known = [f"{n:.0f} {word}" for n, word in ((tokens.prompt, "in"), (tokens.completion, "out")) if n is not None]
    return " and ".join(known) if known else None
