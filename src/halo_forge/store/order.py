"""The order in which a run asks for its samples, and the part of it that counts if the run ends early.

Every problem gets one sample before any gets a second. The problems come in a random order that depends only on their
ids, so it is the same for all models. Wrong answers tend to take longer, so a score of all finished answers would be
too high. Only the longest beginning of the order in which every answer has ended is a fair sample of the set.
"""

from __future__ import annotations

import hashlib
from collections.abc import Container, Iterable, Iterator
from dataclasses import dataclass

from halo_forge.store.resume import Scope
from halo_forge.types import SampleKey

MIN_PROBLEMS = 5  # fewer give no score: the bias from leaving out the one slow answer at the end is then large


def position(problem_id: str) -> str:
    """A problem's place in the order, as a key for sorting."""
    return hashlib.sha256(f"order\0{problem_id}".encode(errors="surrogatepass")).hexdigest()[:16]


@dataclass(frozen=True, slots=True)
class Gap:
    """The first sample of an order that has not ended: its problem's `position`, its index, and its round's indices."""

    position: str
    index: int
    round_start: int
    round_end: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Beginning(Scope):
    """The samples that come before a `gap`."""

    gap: Gap

    def limit(self, problem_id: str) -> int:
        gap, own = self.gap, position(problem_id)
        return gap.index if own == gap.position else gap.round_end if own < gap.position else gap.round_start


@dataclass(frozen=True, slots=True)
class SampleOrder:
    """The order of `samples` samples for each of the `problems`.

    Attributes:
        shares_prompts: whether the second round has all further samples, so that a prompt is computed only twice.
            Otherwise each round has one sample, which tells more about the set if the run ends early.
    """

    problems: tuple[str, ...]
    samples: int
    shares_prompts: bool

    @classmethod
    def of(cls, problem_ids: Iterable[str], samples: int, *, shares_prompts: bool) -> SampleOrder:
        return cls(tuple(sorted(problem_ids, key=position)), samples, shares_prompts)

    def __iter__(self) -> Iterator[tuple[str, range]]:
        """Each problem with the indices of its samples, round by round."""
        start = 0
        while start < self.samples:
            end = self.samples if start and self.shares_prompts else start + 1
            yield from ((problem_id, range(start, end)) for problem_id in self.problems)
            start = end

    def beginning(self, ended: Container[SampleKey]) -> Beginning | None:
        """The longest beginning in which every sample has `ended`; ``None`` if all have."""
        for problem_id, indices in self:
            for index in indices:
                if (problem_id, index) not in ended:
                    return self._before(Gap(position(problem_id), index, indices.start, indices.stop))
        return None

    def is_enough(self, beginning: Beginning) -> bool:
        """Whether a beginning has the problems for a score."""
        return beginning.limit(self.problems[:MIN_PROBLEMS][-1]) > 0

    @property
    def nothing(self) -> Beginning:
        return self._before(Gap("", 0, 0, 1))

    def _before(self, gap: Gap) -> Beginning:
        return Beginning(frozenset(self.problems), self.samples, gap=gap)
