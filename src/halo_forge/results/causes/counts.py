"""Adds up the causes of the problems of one result, or of several alike."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping

from halo_forge.results.causes.naming import names_a_library, without_names
from halo_forge.results.schema import Cause, ProblemCount

type Counts = Mapping[str, ProblemCount]

MAX_LISTED = 10  # causes in a JSON file, and on a page


def shown_causes(results: Iterable[Counts]) -> dict[str, str]:
    """What each cause of these results is shown as. Those that differ only in the answers' own names become one."""
    return shown_for((name, cause) for counts in results for name, count in counts.items() for cause in count.causes)


def shown_for(failures: Iterable[tuple[str, str]]) -> dict[str, str]:
    """`shown_causes` for pairs of a problem's id and a cause."""
    problems: defaultdict[str, set[str]] = defaultdict(set)
    for name, cause in failures:
        problems[cause].add(name)

    # A name that only one problem has is most likely the answer's own. It stays if there is nothing to merge it with.
    rare = (cause for cause, names in problems.items() if len(names) == 1 and not names_a_library(cause))
    kinds = {cause: without_names(cause) for cause in rare}
    alike = Counter(kinds.values())
    merged = {cause: kind for cause, kind in kinds.items() if alike[kind] > 1 or kind in problems}
    return {cause: merged.get(cause, cause) for cause in problems}


def by_cause(counts: Counts, shown: Mapping[str, str]) -> dict[str, Counter[str]]:
    """For each shown cause, its number of samples by problem."""
    samples: defaultdict[str, Counter[str]] = defaultdict(Counter)
    for name, count in counts.items():
        for cause, number in count.causes.items():
            samples[shown[cause]][name] += number
    return dict(samples)


def share_of(samples: Mapping[str, int], counts: Counts) -> float:
    """The share of some samples, in which each problem weighs the same, as in pass@1."""
    return min(1.0, sum(number / counts[name].n for name, number in samples.items()) / len(counts))


def largest_causes(counts: Counts, shown: Mapping[str, str] | None = None) -> list[Cause]:
    """All causes of a result, the largest first. By default, they are `shown` as in this result alone."""
    causes = [
        Cause(
            cause=cause,
            share=share_of(samples, counts),
            samples=samples.total(),
            problems=len(samples),
            example=samples.most_common(1)[0][0],
        )
        for cause, samples in by_cause(counts, shown or shown_causes([counts])).items()
    ]
    return sorted(causes, key=lambda cause: (-round(cause.share, 12), cause.cause))
