"""`Check`, the base of the classes that find caveats, and what they get as input."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence, Sized
from dataclasses import dataclass, field
from typing import cast

from halo_forge.errors import pluralise, quote
from halo_forge.results.caveats.answer_faults import AnswerFault
from halo_forge.results.schema import Result
from halo_forge.store.record import RunRecord
from halo_forge.types import Anomaly, Caveat, Problem, Sample, Verdict

MAX_LISTED = 3  # a message lists at most this many problems, modules or languages


@dataclass(slots=True)
class Affected:
    """The number of samples that a caveat concerns, and the ids of their problems."""

    samples: int = 0
    problems: set[str] = field(default_factory=set)

    def add(self, sample: Sample) -> None:
        self.samples += 1
        self.problems.add(sample.problem_id)

    def caveat(self, kind: str, what: str, advice: str) -> Caveat:
        return Caveat(kind, what, advice, len(self.problems), self.samples)


@dataclass(slots=True)
class Judged:
    """A sample with its problem and its verdict. `fault` is what is wrong with the form of the answer."""

    problem: Problem
    sample: Sample
    verdict: Verdict
    fault: AnswerFault | None = None

    def has(self, anomaly: Anomaly) -> bool:
        return anomaly in (self.sample.anomalies or ())


class Check:
    """Finds one caveat: it counts the samples that show it, and words the message. Each result has new objects.

    A check keeps counts and no samples, so that memory grows only with the problems. One that needs nothing but the
    result overrides only `caveats`.
    """

    def __init__(self) -> None:
        self.affected = Affected()

    def note(self, judged: Judged) -> None:
        """Count a sample that has a verdict, whether it has passed or not."""

    def note_unscored(self, judged: Judged) -> None:
        """Count a sample that has no verdict."""

    def explains(self, judged: Judged) -> bool:
        """Whether this is why a sample has failed."""
        return False

    def claim(self, judged: Judged) -> bool:
        """Count a failed sample if this explains it. Only the first of `finding.CAUSES` that does so gets it."""
        if is_cause := self.explains(judged):
            self.affected.add(judged.sample)
        return is_cause

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        raise NotImplementedError


class AnomalyCheck(Check):
    """Counts the samples with a verdict that have `anomaly`."""

    anomaly: Anomaly

    def note(self, judged: Judged) -> None:
        if judged.has(self.anomaly):
            self.affected.add(judged.sample)


class GroupedCheck[Key](Check):
    """Counts samples in groups, such as failed ones by the library that they lack."""

    def __init__(self) -> None:
        super().__init__()
        self.groups: defaultdict[Key, Affected] = defaultdict(Affected)

    def group_of(self, judged: Judged) -> Key | None:
        """``None`` if this does not explain the failure."""
        return None

    def claim(self, judged: Judged) -> bool:
        if (key := self.group_of(judged)) is not None:
            self.groups[key].add(judged.sample)
            self.affected.add(judged.sample)
        return key is not None

    def samples_by_group(self) -> dict[Key, int]:
        return {key: affected.samples for key, affected in by_frequency(self.groups)}


@dataclass(frozen=True, slots=True)
class JudgedRun:
    """The input of every check: a result, its judged problems, and all checks with their counts."""

    result: Result
    problems: Sequence[Problem]
    checks: Mapping[type[Check], Check]
    is_later_try: bool = False  # whether the checks have counted the tries after the first

    @property
    def record(self) -> RunRecord:
        return self.result.run_record

    def counts_of[Counted: Check](self, check: type[Counted]) -> Counted:
        return cast(Counted, self.checks[check])

    def share(self, affected: Affected) -> str:
        """How many of all judged samples are affected, as text: ``3 of 16 samples``."""
        if self.is_later_try:
            judged = sum(later.samples for later in self.result.later_tries.values())
            return f"{affected.samples} of {pluralise(judged, 'later try', 'later tries')}"
        return f"{affected.samples} of {pluralise(self.result.samples.total, 'sample')}"

    def problem_share(self, affected: Sized) -> str:
        """How many of all judged problems are affected, as text: ``2 of 8 problems``."""
        return f"{len(affected)} of {pluralise(self.result.total or 0, 'problem')}"

    def problem_caveat(self, kind: str, problems: Sequence[Problem], what: str, advice: str) -> Caveat:
        """A caveat that concerns all samples of some problems."""
        counts = self.result.problems or {}
        return Caveat(kind, what, advice, len(problems), sum(counts[problem.id].n for problem in problems))


def by_frequency[Key](groups: Mapping[Key, Affected]) -> list[tuple[Key, Affected]]:
    """The items of `groups`, with the most affected samples first. Ties go by key, not by the order of judging."""
    return sorted(groups.items(), key=lambda item: (-item[1].samples, item[0]))


def listed_ids(ids: Sequence[str]) -> str:
    return ", ".join(map(quote, ids[:MAX_LISTED])) + (", …" if len(ids) > MAX_LISTED else "")
