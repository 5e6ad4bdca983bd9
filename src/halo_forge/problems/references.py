"""Prepares a problem's reference solution for reports, which show it next to an agent's work. Not for judging."""

from __future__ import annotations

from dataclasses import replace

from halo_forge.answers.edits.diffs import unquoted
from halo_forge.types import Problem
from halo_forge.types.work import StoredWork

_HEADER = "diff --git "


def stored_work(problem: Problem) -> StoredWork:
    """What a run stores of a problem's tests and reference. The reference has the form of an agent's answer."""
    if (work := problem.work) is None:
        return StoredWork(problem.reference_program, tests=problem.tests)
    stored = work.stored()
    if stored.reference_files is None:
        return replace(stored, reference_files=tuple(changed_files(stored.reference or "")))
    return stored


def changed_files(patch: str) -> list[str]:
    """The files that a patch of git changes, in its order. A file that is renamed has both of its names."""
    paths: list[str] = []
    for line in patch.split("\n"):
        if line.startswith(_HEADER):
            paths += _paths_of(line.removeprefix(_HEADER).rstrip("\r"))
    return list(dict.fromkeys(paths))


def _paths_of(names: str) -> list[str]:
    """The two paths in ``a/OLD b/NEW``. git puts a path in quotes if it has special characters."""
    middle = len(names) // 2
    old, new = names[:middle], names[middle + 1 :]  # split in the middle first: equal paths may contain " b/"
    if old.replace("a/", "b/", 1) != new:
        separator = ' "b/' if names.endswith('"') else " b/"
        old, _, rest = names.partition(separator)
        new = separator[1:] + rest
    return [unquoted(path)[2:] for path in (old, new)]
