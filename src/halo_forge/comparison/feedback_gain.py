"""Tests whether feedback beats sampling again: compares the pass rate after n tries with the run's pass@n.

Both strategies give a problem up to n answers, and stop at the first that passes. They share the first answer, so they
are paired by problem. Most problems differ by 0 and a few by a lot. The t interval is too narrow for such data, so
`margin_interval` is used.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from statistics import fmean

from halo_forge.comparison.statistics import grouped_interval
from halo_forge.metrics import pass_at_k
from halo_forge.results.schema import FeedbackGain, MeanTokens, ProblemCount, Result, group_names
from halo_forge.results.tries import counts_after
from halo_forge.store import JudgedSample


@dataclass(slots=True)
class _TokenTally:
    """Token counts of the judged samples and their later tries, for either prompt tokens or completion tokens."""

    by_try: Counter[tuple[str, int]] = field(default_factory=Counter)  # by problem id and try number, from 1
    first_failed: Counter[str] = field(default_factory=Counter)  # tokens of the failed first tries, by problem id
    uncounted: set[int] = field(default_factory=set)  # the try numbers at which a sample lacks its token count

    def add(self, try_number: int, judged: JudgedSample, count: int | None) -> None:
        name = judged.sample.problem_id
        if count is None:
            self.uncounted.add(try_number)
        self.by_try[name, try_number] += count or 0
        if try_number == 1 and not judged.verdict.passed:
            self.first_failed[name] += count or 0

    def with_feedback(self, problems: Mapping[str, ProblemCount], tries: int) -> float | None:
        """The mean number of tokens that a conversation with feedback used in at most `tries` tries."""
        tokens = (sum(self.by_try[name, n + 1] for n in range(tries)) / count.n for name, count in problems.items())
        return None if any(number <= tries for number in self.uncounted) else fmean(tokens)

    def asking_again(self, problems: Mapping[str, ProblemCount], tries: int) -> float | None:
        """The expected number of tokens for sampling without feedback until one passes, at most `tries` times."""

        def mean_tokens(name: str, n: int, c: int) -> float:
            total = self.by_try[name, 1]  # the tokens of all n first tries, of which c passed
            per_failure = self.first_failed[name] / max(1, n - c)
            # A further sample is needed only if all `drawn` ones have failed. It is one of the remaining samples.
            chances = (1 - pass_at_k(n, c, drawn) if drawn else 1.0 for drawn in range(tries))
            return sum(chance * (total - drawn * per_failure) / (n - drawn) for drawn, chance in enumerate(chances))

        tokens = (mean_tokens(name, count.n, count.c) for name, count in problems.items())
        return None if 1 in self.uncounted else fmean(tokens)


def feedback_gains(result: Result, samples: Iterable[tuple[int, JudgedSample]]) -> dict[int, FeedbackGain | None]:
    """Compute `Result.feedback_gain` from the judged samples of all tries (`halo_forge.results.tries.tries_of`)."""
    prompt, completion = _TokenTally(), _TokenTally()
    for try_number, judged in samples:
        if try_number > 1 or judged.verdict.score is not None:  # the rate counts a later try without a verdict too
            prompt.add(try_number, judged, judged.sample.prompt_tokens)
            completion.add(try_number, judged, judged.sample.n_tokens)
    return {tries: _gain(result, tries, prompt, completion) for tries in result.later_tries}


def _gain(result: Result, tries: int, prompt: _TokenTally, completion: _TokenTally) -> FeedbackGain | None:
    problems = result.problems or {}
    retry_counts = counts_after(problems, tries)
    if not retry_counts or any(count.n < tries for count in problems.values()):
        return None
    pass_at_n = [pass_at_k(count.n, count.c, tries) for count in problems.values()]
    gaps = [c / n - resampled for (n, c), resampled in zip(retry_counts.values(), pass_at_n, strict=True)]
    return FeedbackGain(
        pass_at_k=fmean(pass_at_n),
        difference=fmean(gaps),
        interval=grouped_interval(gaps, group_names(problems, problems)) if len(gaps) > 1 else None,
        tokens_with_feedback=MeanTokens(
            prompt=prompt.with_feedback(problems, tries), completion=completion.with_feedback(problems, tries)
        ),
        tokens_asking_again=MeanTokens(
            prompt=prompt.asking_again(problems, tries), completion=completion.asking_again(problems, tries)
        ),
    )
