"""Ties a result to the verdicts that it has counted, so that a partial copy or another run's file is noticed."""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass

from halo_forge.errors import pluralise
from halo_forge.results.schema import Result
from halo_forge.store import RunFiles
from halo_forge.types import Outcome, SampleKey

NumberedVerdict = tuple[int, SampleKey, Outcome]  # with the number of its try


@dataclass(slots=True)
class VerdictDigest:
    """A sum of hashes, so it does not depend on the order in which the samples were judged."""

    total: int = 0

    def add(self, key: SampleKey, outcome: Outcome) -> None:
        line = f"{key[0]}\0{key[1]}\0{outcome}".encode("utf-8", "surrogatepass")
        self.total += int.from_bytes(hashlib.sha256(line).digest()[:8])

    def __str__(self) -> str:
        return f"{self.total % 2**64:016x}"


@dataclass(frozen=True, slots=True)
class Mismatch:
    """The first try whose stored verdicts are not those that a result has counted."""

    try_number: int
    file: str
    counted: int
    found: int

    def __str__(self) -> str:
        has = "other verdicts" if self.found == self.counted else self.found
        return f"counts {pluralise(self.counted, 'verdict')} in {self.file}, which has {has}"


def first_mismatch(result: Result, files: RunFiles, stored: Iterable[NumberedVerdict]) -> Mismatch | None:
    """Compare a result with the `stored` verdicts in its scope, which come in the order of their files.

    A result up to version 1.2 has no digests, so only the counts of its problems are compared.
    """
    problems = result.problems or {}
    counted = {(1, name): (count.n, count.c) for name, count in problems.items()}
    counted |= {(number, name): (t.n, t.c) for name, count in problems.items() for number, t in count.tries.items()}
    is_resumed = files.pending.exists()  # then newer verdicts may follow those that the result counts

    judged, passed = Counter[tuple[int, str]](), Counter[tuple[int, str]]()
    digests = {number: VerdictDigest() for number in range(1, result.max_tries + 1)}
    for number, key, outcome in stored:
        place = number, key[0]
        if place not in counted or outcome is Outcome.JUDGE_ERROR:
            continue
        if not (is_resumed and judged[place] == counted[place][0]):
            judged[place] += 1
            passed[place] += outcome is Outcome.ACCEPTED
            digests[number].add(key, outcome)

    recorded = dict(enumerate(result.verdict_digests or (), 1))
    for number, digest in digests.items():
        places = [place for place in counted if place[0] == number]
        has_same_counts = all(counted[place] == (judged[place], passed[place]) for place in places)
        if not has_same_counts or recorded.get(number) not in (None, str(digest)):
            file = (files if number == 1 else files.of_try(result.feedback, number)).samples
            expected, found = sum(counted[place][0] for place in places), sum(judged[place] for place in places)
            return Mismatch(number, str(file), expected, found)
    return None
