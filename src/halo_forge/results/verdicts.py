"""Ties a result to the verdicts that it has counted, so that a partial copy or another run's file is noticed."""

from __future__ import annotations

import hashlib
from collections import Counter, defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field

from halo_forge.errors import pluralise
from halo_forge.results.schema import Result, TryCount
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


@dataclass(slots=True)
class _Stored:
    """The stored verdicts of one try. `judged` and `passed` are by problem."""

    digest: VerdictDigest = field(default_factory=VerdictDigest)
    outcomes: Counter[str] = field(default_factory=Counter)
    judged: Counter[str] = field(default_factory=Counter)
    passed: Counter[str] = field(default_factory=Counter)

    def add(self, key: SampleKey, outcome: Outcome) -> None:
        self.outcomes[outcome] += 1
        if outcome is not Outcome.JUDGE_ERROR:
            self.digest.add(key, outcome)
            self.judged[key[0]] += 1
            self.passed[key[0]] += outcome is Outcome.ACCEPTED


def first_mismatch(result: Result, files: RunFiles, verdicts: Iterable[NumberedVerdict]) -> Mismatch | None:
    """Compare a result with the stored `verdicts` in its scope, which come in the order of their files."""
    # A resumed run has removed its unscored samples, and newer verdicts may follow those that the result counts.
    is_resumed, problems = files.pending.exists(), result.problems or {}
    tries: dict[int, _Stored] = defaultdict(_Stored)
    for number, key, outcome in verdicts:
        if (count := problems.get(key[0])) is not None:
            judged = count.n if number == 1 else count.tries.get(number, TryCount()).n
            if not (is_resumed and tries[number].judged[key[0]] == judged):
                tries[number].add(key, outcome)

    for number, counted in result.all_tries.items() if problems else ():
        stored = tries[number]
        expected, found = counted.samples, stored.judged.total()
        if number > 1 and not is_resumed:
            expected, found = expected + counted.unscored, stored.outcomes.total()
        if found < expected or not _is_counted(stored, result, number):
            file = (files if number == 1 else files.of_try(result.feedback, number)).samples
            return Mismatch(number, str(file), expected, found)
    return None


def _is_counted(stored: _Stored, result: Result, number: int) -> bool:
    if result.verdict_digests is not None:
        return result.verdict_digests[number - 1 : number] == (str(stored.digest),)

    # Without digests, only the counts can be compared.
    lacking = Counter(result.all_tries[number].outcomes) - stored.outcomes
    counts = (result.problems or {}) if number == 1 else {}
    has_same_counts = all((one.n, one.c) == (stored.judged[name], stored.passed[name]) for name, one in counts.items())
    return has_same_counts and lacking.keys() <= {Outcome.JUDGE_ERROR}
