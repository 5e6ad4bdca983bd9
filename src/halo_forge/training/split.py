"""Splits problems into parts for training, for choosing a cycle (dev) and for testing, and keeps them apart.

Problems of one concept always go to the same part, since training on one variant of a problem leaks the others. A
concept is `Problem.concept` or, by default, the prompt without its numbers, names and quoted words. Tasks from commits
are split by date instead, because a later tree contains the earlier answers.

Limits: a model that an earlier run trained is recognised only in the directory where that run put it.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
import re
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import chain, repeat
from pathlib import Path

from halo_forge.errors import ProblemFileError, UserError, quote
from halo_forge.problems import load_problems
from halo_forge.training.plan import PLAN, Plan, has_old_format
from halo_forge.types import Problem

DEV_SHARE, TEST_SHARE = 0.1, 0.3
_BLOCK_QUOTE = re.compile(r"\"{3}|'{3}|`{3}")  # removed first, so that `_QUOTED` keeps docstrings and code blocks
_QUOTED = re.compile(r"`[^`\n]*`|\"[^\"\n]*\"|(?<!\w)'[^'\n]*'(?!\w)")  # `a`, "a" or 'a', but no apostrophes
_NOT_LETTERS = re.compile(r"[\W\d_]+")


@dataclass(frozen=True, slots=True)
class Split:
    """Problems by purpose. Each part keeps the order of its set."""

    train: tuple[Problem, ...]
    dev: tuple[Problem, ...]
    test: tuple[Problem, ...]


def normalised(problem: Problem) -> str:
    """The prompt in lower case, without numbers, quoted words, punctuation, spaces and the name of its entry point.

    If nothing is left, the unchanged prompt.
    """
    text = _QUOTED.sub(" ", _BLOCK_QUOTE.sub(" ", problem.prompt.lower()))
    if problem.entry_point is not None:
        text = re.sub(rf"(?<!\w){re.escape(problem.entry_point.lower())}(?!\w)", " ", text)
    return _NOT_LETTERS.sub(" ", text).strip() or problem.prompt


def is_commit(problem: Problem) -> bool:
    return "commit" in problem.metadata


def concept(problem: Problem) -> str:
    """The key that groups variants of the same problem: `Problem.concept`, or else the normalised prompt."""
    if is_commit(problem):  # different changes may have the same message
        return str(problem.metadata["commit"])
    return normalised(problem) if problem.concept is None else problem.concept


def split(problems: Sequence[Problem], seed: int, *, dev: float = DEV_SHARE, test: float = TEST_SHARE) -> Split:
    """Split problems by whole concepts, and commits by date, until each part has its share of them (rounded).

    `dev` and `test` are the shares, and may be 0. Raises `ProblemFileError` if a required part would get no problem.
    """
    part_of = _split_by_concept([p for p in problems if not is_commit(p)], seed, dev, test)
    part_of |= _split_by_date(filter(is_commit, problems), dev, test)
    parts = {part: tuple(p for p in problems if part_of[concept(p)] == part) for part in ("train", "dev", "test")}
    if not parts["train"] or (test and not parts["test"]):
        raise ProblemFileError(
            f"{len(problems)} problems of {len(part_of)} concepts cannot be split into some to train on and some to "
            "test with; give more problems, or two sets with --train-prompts and --prompts"
        )
    return Split(**parts)


def _split_by_concept(problems: Sequence[Problem], seed: int, dev: float, test: float) -> dict[str, str]:
    concept_sizes = Counter(map(concept, problems))
    shuffled = sorted(concept_sizes, key=lambda name: hashlib.sha256(f"{seed}\0{name}".encode()).digest())
    remaining = {"test": round(test * len(problems)), "dev": round(dev * len(problems))}
    part_of: dict[str, str] = {}
    for name in shuffled:
        part = next((part for part, size in remaining.items() if concept_sizes[name] <= size), "train")
        if part != "train":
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
        held_out = ["test"] * round(test * len(names)) + ["dev"] * round(dev * len(names))
        part_of.update(zip(names, chain(held_out, repeat("train")), strict=False))
    return part_of


def overlap(train: Iterable[Problem], test: Iterable[Problem]) -> list[tuple[str, str]]:
    """Pairs of ids (training problem, test problem) that are the same problem, exactly or after normalising."""
    test_id_by_key: dict[str, str] = {}
    for problem in test:
        for key in _identity_keys(problem):
            test_id_by_key.setdefault(key, problem.id)
    pairs = []
    for problem in train:
        test_id = next((test_id_by_key[key] for key in _identity_keys(problem) if key in test_id_by_key), None)
        if test_id is not None:
            pairs.append((problem.id, test_id))
    return pairs


def refuse_overlap(train: Iterable[Problem], test: Iterable[Problem], *, is_one_set: bool = False) -> None:
    """Raise `ProblemFileError` if a training problem is also a test problem. They may be parts of one split set."""
    if pairs := overlap(train, test):
        train_id, test_id = pairs[0]
        advice = "give such problems the same 'concept'" if is_one_set else "take it out of one of the two sets"
        raise ProblemFileError(
            f"problem {quote(train_id)} to train on is {quote(test_id)} to test with, except for numbers and names "
            f"({len(pairs)} such problems); {advice}"
        )


def _identity_keys(problem: Problem) -> list[str]:
    """Keys for detecting duplicates: two problems are the same if they share any key."""
    # A commit's message says little, but a cherry-pick repeats its change.
    content = f"change {problem.solution or problem.hash}" if is_commit(problem) else f"prompt {normalised(problem)}"
    return [f"hash {problem.hash}", content, f"concept {concept(problem)}"]


_MAX_PARENT_LEVELS = 3  # directories between a model and its run: cycle_N/final_model, and links to it


def refuse_trained_on(base: Path, plan: Plan) -> None:
    """Raise `ProblemFileError` if an earlier RAFT run trained `base` on test or dev problems of `plan`."""
    for directory in list(base.resolve().parents)[:_MAX_PARENT_LEVELS]:
        trained_ids = _training_ids(directory / PLAN)
        for prompts, held_out in ((plan.prompts, plan.test), (plan.trained_on, plan.dev)):
            seen = sorted(trained_ids.get(prompts, frozenset()).intersection(held_out))
            if seen:
                raise ProblemFileError(
                    f"{base} was trained on {len(seen)} of the problems that would test it, such as {quote(seen[0])} "
                    f"({directory / PLAN}); give the --seed and the shares of that run, or other --prompts"
                )


def _training_ids(file: Path) -> dict[str, frozenset[str]]:
    """Ids of the trained problems, by problem set; empty if there is no readable plan."""
    try:
        data = json.loads(file.read_bytes())
        prompts, ids = data["train_prompts"] or data["prompts"], frozenset(data["train"])
        if has_old_format(data):  # that version may have named the problems after their lines
            with contextlib.suppress(UserError):
                ids |= {new_id for old_id, new_id in load_problems(prompts).earlier_ids.items() if old_id in ids}
        return {prompts: ids}
    except (OSError, ValueError, LookupError, TypeError):
        return {}
