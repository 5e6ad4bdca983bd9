"""Feedback against sampling again, on a run that is small enough to calculate by hand."""

from __future__ import annotations

import pytest

from halo_forge.comparison.feedback_gain import feedback_gains
from halo_forge.comparison.margin import margin_interval
from halo_forge.results.schema import FeedbackGain, MeanTokens, Result
from halo_forge.store import JudgedSample, Times
from halo_forge.types import Outcome, Sample, Verdict

PASSED, FAILED = Outcome.ACCEPTED, Outcome.WRONG_ANSWER
# problem, try, outcome, completion tokens
TRIES = [
    *[("a", 1, PASSED, 10), ("a", 1, FAILED, 20), ("a", 1, FAILED, 60), ("a", 2, PASSED, 30), ("a", 2, PASSED, 60)],
    *[("b", 1, PASSED, 0), ("b", 1, FAILED, 8), ("b", 2, FAILED, 6), ("b", 3, PASSED, 500)],
    ("b", 1, Outcome.JUDGE_ERROR, 1000),
    *[("c", 1, FAILED, 10), ("c", 1, FAILED, 10), ("c", 2, PASSED, 30), ("c", 2, Outcome.JUDGE_ERROR, 50)],
]
PROBLEMS = {
    "a": {"n": 3, "c": 1, "tries": {2: {"n": 2, "c": 2}}},
    "b": {"n": 2, "c": 1, "tries": {2: {"n": 1, "c": 0}, 3: {"n": 1, "c": 1}}},
    "c": {"n": 2, "c": 0, "tries": {2: {"n": 1, "c": 1}}},
}


def gains(names: str, prompt_tokens: int | None, uncounted_try: int = 0) -> dict[int, FeedbackGain | None]:
    problems = {name: PROBLEMS[name] for name in names}
    result = Result.model_validate({"pass_at_k": {}, "problems": problems, "later_tries": {2: {}, 3: {}}})
    judged = []
    for name, number, outcome, tokens in TRIES:
        sample = Sample(name, 0, "", n_tokens=tokens, prompt_tokens=None if number == uncounted_try else prompt_tokens)
        judged.append((number, JudgedSample(sample, Verdict(name, 0, outcome, True), Times())))
    return feedback_gains(result, judged)


def test_the_gain_is_the_rate_after_feedback_minus_pass_at_n() -> None:
    gain = gains("ab", 6)[2]
    assert gain is not None
    assert (gain.pass_at_k, gain.difference) == pytest.approx(((2 / 3 + 1) / 2, (1 / 3 - 1 / 2) / 2))
    assert gain.interval == pytest.approx(margin_interval([1 / 3, -1 / 2]))


def test_tokens_count_until_the_first_answer_that_passes() -> None:
    gain = gains("ab", 6)[2]
    assert gain is not None
    assert gain.tokens_with_feedback == MeanTokens(prompt=(30 / 3 + 18 / 2) / 2, completion=(180 / 3 + 14 / 2) / 2)
    # The six orders of a's samples cost 10, 10, 30, 80, 70 and 80 tokens, and the two orders of b's cost 0 and 8.
    assert gain.tokens_asking_again.completion == pytest.approx((280 / 6 + 8 / 2) / 2)
    assert gain.tokens_asking_again.prompt == pytest.approx((6 * 5 / 3 + 6 * 3 / 2) / 2)


def test_a_later_try_without_a_verdict_is_not_free() -> None:
    gain = gains("c", 6)[2]
    assert gain is not None
    assert (gain.difference, gain.tokens_with_feedback) == (1, MeanTokens(prompt=12, completion=50))


def test_a_try_without_a_token_count_hides_only_the_means_that_include_it() -> None:
    assert gains("ab", 6, uncounted_try=3)[2] == gains("ab", 6)[2]
    gain = gains("a", 6, uncounted_try=2)[2]
    assert gain is not None
    assert (gain.tokens_with_feedback.prompt, gain.tokens_asking_again.prompt) == (None, pytest.approx(10))


def test_there_is_no_gain_for_more_tries_than_a_problem_has_samples() -> None:
    assert gains("ab", 6)[3] is None


def test_one_problem_has_no_interval_and_unknown_tokens_have_no_mean() -> None:
    gain = gains("a", None)[3]
    assert gain is not None
    assert (gain.interval, gain.tokens_with_feedback.prompt, gain.tokens_asking_again.prompt) == (None, None, None)
    assert gain.tokens_asking_again.completion == pytest.approx((10 + 10 + 30 + 90 + 70 + 90) / 6)
