"""Splits problems into parts for training, for choosing a cycle (dev) and for testing.

Problems of one concept always go to the same part, since training on one variant of a problem leaks the others. A
concept is `Problem.concept` or, by default, the prompt without its numbers, quoted words and entry point. Tasks from
commits are split by date instead, because a later tree contains the earlier answers.
"""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from halo_forge._util.counting import counted
from halo_forge.errors import ProblemFileError, pluralise
from halo_forge.problems.checks.fingerprints import Fingerprint, is_commit, matches, normalised
from halo_forge.types import Problem


@dataclass(frozen=True, slots=True)
class Split:
    """Problems by purpose. Each part keeps the order of its set."""

    train: tuple[Problem, ...]
    dev: tuple[Problem, ...]
    test: tuple[Problem, ...]


def concept(problem: Problem) -> str:
    """The key that groups variants of the same problem: `Problem.concept`, or else the normalised prompt."""
    if is_commit(problem):  # different changes may have the same message
        return str(problem.metadata["commit"])
    return normalised(problem) if problem.concept is None else problem.concept


def split(problems: Sequence[Problem], seed: int, *, dev: float = 0.1, test: float = 0.3) -> Split:
    """Split problems by whole concepts, and commits by date, into parts of at most the shares `dev` and `test`.

    The shares are rounded to whole problems, and may be 0. Raises `ProblemFileError` if no problem is left to train on,
    or if `test` is above 0 and no problem is tested. The dev part may be empty.
    """
    part_of = _split_by_concept([p for p in problems if not is_commit(p)], seed, dev, test)
    part_of |= _split_by_date(filter(is_commit, problems), dev, test)
    parts = {part: tuple(p for p in problems if part_of[concept(p)] == part) for part in ("train", "dev", "test")}
    what = f"{pluralise(len(problems), 'problem')} of {pluralise(len(part_of), 'concept')} cannot be split"
    if test and not (parts["train"] and parts["test"]):
        raise ProblemFileError(
            f"{what} into some to train on and some to test with; "
            "give more problems, another [[--test-share]], or two sets with [[--train-prompts]] and [[--prompts]]"
        )
    if not parts["train"]:
        raise ProblemFileError(
            f"{what} so that any is left to train on; give more problems, or a lower [[--dev-share]]"
        )
    return Split(**parts)


def _split_by_concept(problems: Sequence[Problem], seed: int, dev: float, test: float) -> dict[str, str]:
    concept_sizes = Counter(map(concept, counted(problems, "splitting problems")))
    shuffled = sorted(concept_sizes, key=lambda name: hashlib.sha256(f"{seed}\0{name}".encode()).digest())
    remaining = {"test": round(test * len(problems)), "dev": round(dev * len(problems)), "train": len(problems)}
    part_of: dict[str, str] = {}
    for name in shuffled:
        part = next(part for part, size in remaining.items() if concept_sizes[name] <= size)
        remaining[part] -= concept_sizes[name]
        part_of[name] = part
    return part_of


def _split_by_date(commits: Iterable[Problem], dev: float, test: float) -> dict[str, str]:
    """The part of each commit. Per repository, the newest commits are for testing and the oldest for training."""
    newest_first: dict[str | int, list[str]] = {}
    for problem in sorted(commits, key=lambda p: (p.metadata["commit_order"], concept(p)), reverse=True):
        newest_first.setdefault(problem.metadata["repository"], []).append(concept(problem))
    part_of: dict[str, str] = {}
    for names in newest_first.values():
        parts = ["test"] * round(test * len(names)) + ["dev"] * round(dev * len(names)) + ["train"] * len(names)
        part_of.update(zip(names, parts, strict=False))
    return part_of


def overlap(train: Sequence[Problem], test: Sequence[Problem]) -> list[tuple[str, str]]:
    """Pairs of ids (training problem, test problem) that have the same concept or the same fingerprint."""
    same_as: dict[int, str] = {}
    fingerprints = list(map(Fingerprint.of, counted(train, "looking for duplicates")))
    found = matches(fingerprints, list(map(Fingerprint.of, test)))
    for problem, positions in zip(test, found, strict=True):
        for position in positions:
            same_as.setdefault(position, problem.id)

    by_concept = {concept(problem): problem.id for problem in reversed(test)}
    pairs = []
    for position, problem in enumerate(train):
        if (test_id := same_as.get(position, by_concept.get(concept(problem)))) is not None:
            pairs.append((problem.id, test_id))
    return pairs
