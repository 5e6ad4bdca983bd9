"""Finds the causes of failures that have grown or shrunk since a baseline, and the problems that have fallen most.

The test compares a cause's samples within each problem (the exact Cochran-Mantel-Haenszel test, which for one sample
a problem is McNemar's). So it says that the models differ on these problems, and not that they would on others.
Only first tries count.
"""

from __future__ import annotations

import math
from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from halo_forge.comparison.checks import common_problems
from halo_forge.comparison.statistics import holm
from halo_forge.comparison.types import ALPHA, Change, Comparison
from halo_forge.results.causes.counts import MAX_LISTED, Counts, by_cause, largest_causes, share_of, shown_causes
from halo_forge.results.reading.stored_causes import counts_with_causes
from halo_forge.results.schema import Cause, CauseChange, Result
from halo_forge.results.tries import first_try

_MIN_PROBLEMS = 2  # a change in one problem is no habit of the model
_MAX_EXACT_VARIANCE = 16  # in samples squared; above it, the normal distribution is close enough
_NEGLIGIBLE = 1e-30  # chances below this are dropped, which keeps the exact distribution short


@dataclass(frozen=True, slots=True)
class ComparedCauses:
    """The causes of several results on their common problems. A result whose causes are not known is left out.

    Attributes:
        largest: all causes of each result, by its name.
        changes: for each result that was tested against the baseline, the significant changes, the clearest first.
    """

    largest: Mapping[str, Sequence[Cause]]
    changes: Mapping[str, Sequence[CauseChange]]

    def over_stages(self, stages: Sequence[str], limit: int) -> dict[str, dict[str, float]]:
        """The share in each stage of the causes that are the largest in any, by cause and stage."""
        shares = {name: {one.cause: one.share for one in self.largest[name]} for name in stages if name in self.largest}
        causes = {cause for of_stage in shares.values() for cause in of_stage}
        rows = {cause: {name: of_stage.get(cause, 0.0) for name, of_stage in shares.items()} for cause in causes}
        return dict(sorted(rows.items(), key=lambda row: (-round(max(row[1].values()), 12), row[0]))[:limit])


class _Stratum(NamedTuple):
    """One problem's samples with a cause, and all its samples, in the baseline and in the other result."""

    before: int
    n_before: int
    after: int
    n_after: int

    @property
    def lead(self) -> int:
        """Positive if the cause has grown, and negative if it has shrunk."""
        return self.after * self.n_before - self.before * self.n_after


def causes_of(comparison: Comparison) -> ComparedCauses:
    """The causes in a comparison. A result is tested against the baseline if its score is."""
    tested = [pair.a for pair in comparison.pairs if pair.b == comparison.baseline and pair.why_not is None]
    return compared_causes(comparison.named_results, comparison.baseline, tested)


def compared_causes(results: Mapping[str, Result], baseline: str, tested: Collection[str]) -> ComparedCauses:
    """The causes of results by their names. The p-values are corrected for all causes of all `tested` results."""
    known = {name: counts for name, result in results.items() if (counts := counts_with_causes(result))}
    shown = shown_causes(known.values())
    ids = common_problems(list(results.values()))
    common = {name: {problem: counts[problem] for problem in ids} for name, counts in known.items() if ids}

    candidates = [name for name in tested if name in common and baseline in common]
    tests = [(name, change) for name in candidates for change in _tests(common[baseline], common[name], shown)]
    changes: dict[str, list[CauseChange]] = {name: [] for name in candidates}
    corrected = zip(tests, holm([change.p_holm for _, change in tests]), strict=True)
    for (name, change), p_holm in sorted(corrected, key=lambda test: test[0][1].p_holm):
        if p_holm <= ALPHA and change.problems >= _MIN_PROBLEMS:
            changes[name].append(replace(change, p_holm=p_holm))
    return ComparedCauses({name: largest_causes(counts, shown) for name, counts in common.items()}, changes)


def _tests(before: Counts, after: Counts, shown: Mapping[str, str]) -> Iterator[CauseChange]:
    """An uncorrected test of each cause that occurs in enough problems."""
    causes_before, causes_after = by_cause(before, shown), by_cause(after, shown)
    for cause in sorted({*causes_before, *causes_after}):
        old, new = causes_before.get(cause, Counter()), causes_after.get(cause, Counter())
        strata = {name: _Stratum(old[name], before[name].n, new[name], after[name].n) for name in new + old}
        if len(strata) < _MIN_PROBLEMS:
            continue

        share_before, share_after = share_of(old, before), share_of(new, after)
        sign = 1 if share_after > share_before else -1
        moved = {name: sign * stratum.lead for name, stratum in strata.items() if sign * stratum.lead > 0}
        example = max(moved, key=moved.__getitem__, default="")
        yield CauseChange(cause, share_before, share_after, len(moved), example, _p_value(list(strata.values())))


def _p_value(strata: Sequence[_Stratum]) -> float:
    """How often the cause is shared out as unevenly, if each problem's samples are dealt to the results at random."""
    excess = variance = 0.0
    for stratum in strata:
        found, n = stratum.before + stratum.after, stratum.n_before + stratum.n_after
        excess += stratum.lead / n
        variance += stratum.n_before * stratum.n_after * found * (n - found) / (n * n * (n - 1))
    if variance > _MAX_EXACT_VARIANCE:
        return math.erfc(max(0.0, abs(excess) - 0.5) / math.sqrt(2 * variance))

    chances = {0: 1.0}  # of each number of samples with the cause in the second result
    for stratum in strata:
        sums: defaultdict[int, float] = defaultdict(float)
        for number, chance in _hypergeometric(stratum):
            for so_far, chance_so_far in chances.items():
                sums[so_far + number] += chance * chance_so_far
        chances = {number: chance for number, chance in sums.items() if chance > _NEGLIGIBLE}
    observed = sum(stratum.after for stratum in strata)
    return min(1.0, 2 * sum(chance for number, chance in chances.items() if (number - observed) * excess >= 0))


def _hypergeometric(stratum: _Stratum) -> Iterator[tuple[int, float]]:
    found = stratum.before + stratum.after
    ways = math.comb(stratum.n_before + stratum.n_after, found)
    for number in range(max(0, found - stratum.n_before), min(found, stratum.n_after) + 1):
        yield number, math.comb(stratum.n_after, number) * math.comb(stratum.n_before, found - number) / ways


def fallen_problems(comparison: Comparison, name: str) -> list[Change]:
    """The problems whose share of passed samples has fallen most from the baseline (b) to this result (a)."""
    results = comparison.named_results
    before, after = (first_try(results[one]).problems or {} for one in (comparison.baseline, name))
    falls = {
        Change(problem, after[problem].c, after[problem].n, before[problem].c, before[problem].n): fall
        for problem in (common_problems(list(results.values())) if before and after else ())
        if (fall := before[problem].c / before[problem].n - after[problem].c / after[problem].n) > 0
    }
    return sorted(falls, key=lambda change: -round(falls[change], 12))[:MAX_LISTED]
