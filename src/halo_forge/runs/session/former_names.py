"""Finds the stored run of a set that an earlier release has named differently, so that the same command resumes it."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import suppress
from pathlib import Path

from halo_forge.errors import StoreError
from halo_forge.problems import ProblemSet
from halo_forge.store import RunFiles
from halo_forge.store.identity import stored_record


def name_for_files(problems: ProblemSet, results_under: Callable[[str], Iterable[Path]]) -> str:
    """The set's name, or its former one if only that has a run of it. `results_under` gives a name's result files."""

    def has_run(name: str) -> bool:
        return any(_is_run_of(problems, result) for result in results_under(name))

    former = problems.former_name or problems.name
    return former if former != problems.name and has_run(former) and not has_run(problems.name) else problems.name


def _is_run_of(problems: ProblemSet, result: Path) -> bool:
    """Whether the set has all problems of a stored run, and at least one of them is unchanged."""
    with suppress(StoreError, OSError):
        stored = stored_record(RunFiles.of(result)).problems.hashes
        has_all = stored.keys() <= {problem.id for problem in problems.problems} | problems.left_out
        return has_all and any(stored.get(problem.id) == problem.hash for problem in problems.problems)
    return False
