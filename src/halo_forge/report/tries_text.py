"""Says in sentences whether feedback helped more than asking again."""

from __future__ import annotations

from collections.abc import Iterator

from halo_forge.result import FeedbackGain, MeanTokens, Result


def gain_lines(result: Result) -> Iterator[str]:
    """The verdict on the most tries for which there are enough samples, and a hint if that is not all of them."""
    known = {tries: gain for tries, gain in result.feedback_gain.items() if gain is not None}
    if known:
        tries = max(known)
        yield _verdict(tries, known[tries], result.pass_after_tries.get(tries) or 0.0)
        told, again = map(_tokens, (known[tries].tokens_with_feedback, known[tries].tokens_asking_again))
        if told is not None and again is not None:
            yield f"Tokens a problem, up to the first pass: {told} with feedback, {again} asking again."
    most = result.most_tries
    if most not in known and result.pass_after_tries.get(most) is not None:
        warm = " and a temperature above 0" if result.setting("sampling", "temperature") == 0 else ""
        yield (
            f"Whether {most} tries with feedback beat asking {most} times is not known: that needs {most} judged "
            f"samples of each problem (--samples {most}){warm}."
        )


def _verdict(tries: int, gain: FeedbackGain, after: float) -> str:
    numbers = f"{_points(gain.difference)} pts"
    rates = f"{after:.1%} pass after {tries} tries, and pass@{tries} is {gain.pass_at_k:.1%}"
    if gain.interval is None:
        return f"Feedback against asking again: {numbers}. {rates}."
    low, high = gain.interval
    claim = "No telling whether feedback helps more than asking again"
    if low > 0 or high < 0:
        claim = f"Feedback helps {'more' if low > 0 else 'less'} than asking again"
    return f"{claim}: {numbers} ({_points(low)} to {_points(high)}). {rates}."


def _points(value: float) -> str:
    return f"{round(100 * value, 1) + 0.0:+.1f}"


def _tokens(tokens: MeanTokens) -> str | None:
    known = [f"{n:.0f} {word}" for n, word in ((tokens.prompt, "in"), (tokens.completion, "out")) if n is not None]
    return " and ".join(known) if known else None
