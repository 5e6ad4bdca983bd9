"""Adds the later tries to a result, and calculates the pass rate after n tries from the counts of its problems.

Only failed samples get another try. If such a try has no verdict, leaving the sample out would raise the rate, and
counting it as a failure would lower it. So it counts as passing with the same probability as the other samples that got
this try (the Kaplan-Meier estimate): those of the same problem or, if there are none, those of all problems.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from fractions import Fraction

from halo_forge.errors import ResultFileError, quote_path
from halo_forge.metrics import mean_pass_at_k
from halo_forge.results.caveats.finding import Findings, caveats_of_tries
from halo_forge.results.revisions import MIXED_REVISIONS
from halo_forge.results.schema import LaterTry, ProblemCount, Result, Timing, TokenCount, TryCount
from halo_forge.results.summary import Totals
from halo_forge.settings.values import MAX_TRIES
from halo_forge.store import JudgedSample, RunFiles, read_samples_file
from halo_forge.store.tries import read_tries
from halo_forge.types import Outcome, Prices, Problem
from halo_forge.types.figures import ONLY_STATED_COSTS
from halo_forge.types.plan import total

_MAX_DENOMINATOR = 10**6  # limits the denominator of estimated pass counts, so that the scaled-up counts stay small


def counts_after(problems: Mapping[str, ProblemCount], tries: int) -> dict[str, tuple[int, int]] | None:
    """For each problem (n, c), where c of its n samples pass within `tries`; ``None`` if a try has no verdict at all.

    If some of a problem's tries have no verdict, n and c are scaled up so that c / n is the estimated share.
    """
    failing = {name: Fraction(count.n - count.c) for name, count in problems.items()}
    for number in range(2, tries + 1):
        counts = {name: count.tries.get(number, TryCount()) for name, count in problems.items()}
        pooled = TryCount(n=sum(retry.n for retry in counts.values()), c=sum(retry.c for retry in counts.values()))
        for name, own_count in counts.items():
            basis = own_count if own_count.n else pooled
            if basis.n:
                failing[name] *= Fraction(basis.n - basis.c, basis.n)
            elif failing[name]:  # some samples need this try, but no problem has a verdict for it
                return None
    passing = {name: (count.n - failing[name]).limit_denominator(_MAX_DENOMINATOR) for name, count in problems.items()}
    return {name: (problems[name].n * c.denominator, c.numerator) for name, c in passing.items()}


class AfterTries(Result):
    """A view of a result for comparisons, in which a sample has passed if any of its tries has. It is never written.

    Only `problems`, `solved`, `tokens` and `cost.total` cover the later tries. Times and hardware are left out.
    """

    first_try: Result

    @classmethod
    def of(cls, result: Result, tries: int) -> AfterTries:
        """The view of `result` after this many tries. Raises `ResultFileError` if a try is missing or all unjudged."""
        path = quote_path(result.path)
        if result.max_tries == 1 or result.problems is None:  # its own command may not accept --tries
            raise ResultFileError(f"{path} has only first tries; name a result of benchmark run --tries {tries}")
        if (stored := result.max_tries) < tries:
            raise ResultFileError(f"{path} has {stored} tries a sample; measure it again with [[--tries {tries}]]")
        if (counts := counts_after(result.problems, tries)) is None:
            raise ResultFileError(f"{path} has a later try without any verdict; let its run finish, or resume it")
        included_tries = [try_ for number, try_ in result.all_tries.items() if number <= tries]
        if (cost := result.cost) is not None:  # it covers only the first try
            cost = cost.model_copy(update={"total": total(try_.cost for try_ in included_tries)})
        overrides = {
            "problems": {
                name: result.problems[name].model_copy(update={"n": n, "c": c, "compiled": None})
                for name, (n, c) in counts.items()
            },
            "passed": None,
            "solved": solved_in_any_try(result, tries),
            "tokens": TokenCount(
                prompt=total(try_.prompt_tokens for try_ in included_tries),
                completion=total(try_.completion_tokens for try_ in included_tries),
            ),
            "cost": cost,
            "timing": Timing(),
            "hardware": None,
            "run": replace(result.run_record, tries=tries).to_json(),
        }
        return cls.model_construct(result.model_fields_set, **dict(result) | overrides, first_try=result)


def first_try(result: Result) -> Result:
    """The underlying result of an `AfterTries`. Any other result is returned unchanged."""
    return result.first_try if isinstance(result, AfterTries) else result


def counted_tries(result: Result) -> int:
    """The number of tries within which a sample has to pass to count in the result's score."""
    return result.max_tries if isinstance(result, AfterTries) else 1


def solved_in_any_try(result: Result, tries: int = MAX_TRIES) -> int | None:
    """The problems of which a sample passed within `tries`; ``None`` if the result has no later tries."""
    if not result.later_tries or result.problems is None:
        return None
    return sum(count.passed_within(tries) > 0 for count in result.problems.values())


def tries_of(result: Result, files: RunFiles) -> Iterator[tuple[int, JudgedSample]]:
    """All tries of the samples that a result counts, each with its number; see `read_tries`."""
    scope = result.scope(result.problems or {})
    first = scope.of(read_samples_file(files.samples)) if result.problems else ()
    return read_tries(files, result.feedback, result.max_tries, first)


@dataclass(slots=True)
class _TryTally:
    """Running counts for one later try."""

    totals: Totals = field(default_factory=Totals)
    judged: Counter[str] = field(default_factory=Counter)  # by problem
    passed: Counter[str] = field(default_factory=Counter)

    def add(self, judged: JudgedSample) -> None:
        self.totals.add(judged)
        self.judged[judged.sample.problem_id] += judged.verdict.outcome is not Outcome.JUDGE_ERROR
        self.passed[judged.sample.problem_id] += judged.verdict.passed

    def summary(self, expected: int, prices: Prices | None) -> LaterTry:
        outcomes, usage = self.totals.outcomes, self.totals.usage
        return LaterTry(
            samples=self.judged.total(),
            passed=self.passed.total(),
            unscored=outcomes[Outcome.JUDGE_ERROR],
            missing=max(0, expected - outcomes.total()),  # during a run, `expected` may lag behind
            outcomes={outcome.value: outcomes[outcome] for outcome in Outcome if outcomes[outcome]},
            prompt_tokens=usage.prompt,
            completion_tokens=usage.completion,
            cost=(prices or ONLY_STATED_COSTS).cost(usage),
        )


def with_tries(
    result: Result, problems: Iterable[Problem], judged: Iterable[tuple[int, JudgedSample]], prices: Prices | None
) -> Result:
    """Add the later tries in `judged` (see `tries_of`) to `result`, which covers the first tries."""
    by_id = {problem.id: problem for problem in problems}
    tallies: dict[int, _TryTally] = defaultdict(_TryTally)
    findings = Findings()
    for number, retry in judged:
        if number > 1:
            tallies[number].add(retry)
            findings.add(by_id[retry.sample.problem_id], retry.sample, retry.verdict)

    later_tries = {}
    failed = result.samples.total - result.samples.passed  # in the previous try, so they should all get the next one
    for number in range(2, result.max_tries + 1):
        later_tries[number] = tallies[number].summary(failed, prices)
        failed = later_tries[number].samples - later_tries[number].passed

    counts = {}
    for name, count in (result.problems or {}).items():
        judged_tries = ((number, tally) for number, tally in tallies.items() if tally.judged[name])
        tries = {number: TryCount(n=tally.judged[name], c=tally.passed[name]) for number, tally in judged_tries}
        counts[name] = count.model_copy(update={"tries": tries})

    rates = {}
    for number in (1, *later_tries):
        counts_so_far = counts_after(counts, number) or {}
        rates[number] = mean_pass_at_k(list(counts_so_far.values()), 1, result.groups_of(counts_so_far))
    if result.has_only_range:  # a lost first try gets no later one
        rates = {number: rate.without_value() for number, rate in rates.items()}
    is_partial = result.is_partial or any(later.missing for later in later_tries.values())
    bounds = {number: None if is_partial else rate.bounds for number, rate in rates.items()}

    later_digests = (str(tallies[number].totals.digest) for number in later_tries)
    revisions = set(result.judge_revisions).union(*(tally.totals.judge_revisions for tally in tallies.values()))
    result = result.model_copy(
        update={
            "pass_after_tries": {number: rate.value for number, rate in rates.items()},
            "later_tries": later_tries,
            "problems": counts,
            "judge_revisions": tuple(sorted(revisions)),
            "verdict_digests": result.verdict_digests and (result.verdict_digests[0], *later_digests),
            "intervals": result.intervals.model_copy(update={"pass_after_tries": bounds}),
        }
    )
    first_caveats = (caveat for caveat in result.caveats if caveat.kind != MIXED_REVISIONS)  # checked again below
    return result.with_caveats([*first_caveats, *caveats_of_tries(result, findings)])
