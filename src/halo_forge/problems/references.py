"""Prepares a problem's reference and tests for reports, which show them next to an agent's work. Not for judging."""

from __future__ import annotations

import difflib
from collections.abc import Iterator
from dataclasses import replace

from halo_forge.answers.edits.diffs import unquoted
from halo_forge.tasks.project.own_tests import split_tests
from halo_forge.types import Problem
from halo_forge.types.project import Project
from halo_forge.types.work import StoredWork

_HEADER = "diff --git "
_MAX_TEST_BYTES = 500_000


def stored_work(problem: Problem) -> StoredWork:
    """What a run stores of a problem's tests and reference. The reference has the form of an agent's answer."""
    if (work := problem.work) is None:
        return StoredWork(problem.reference_program, tests=problem.tests)
    stored = work.stored()
    if isinstance(work, Project) and work.commit is not None:
        diffs = (
            difflib.unified_diff(old.splitlines(), new.splitlines(), path, path, lineterm="")
            for path, old, new in _changed_tests(work)
        )
        stored = replace(stored, tests="\n".join(line for diff in diffs for line in diff) or None)
    if stored.reference_files is None:
        return replace(stored, reference_files=tuple(changed_files(stored.reference or "")))
    return stored


def new_test_sources(problem: Problem) -> dict[str, str]:
    """The source of each test that a task's commit adds or changes, by the name under which it is defined."""
    if not isinstance(project := problem.work, Project) or project.commit is None:
        return {}
    inline = ((path, project.text(path) or "", text) for path, text in project.reference.items())  # as in Rust
    files = (edited_tests(old, new) for _, old, new in (*inline, *_changed_tests(project)))
    return {name: source.strip("\n") for tests in files for name, source in tests.items()}


def edited_tests(old: str, new: str) -> dict[str, str]:
    """The source of each test that the `new` text of a file adds or changes, by its name or title."""
    (before, _), (after, _) = split_tests(old), split_tests(new)
    return {name: source for name, source in after.items() if source.strip() != before.get(name, "").strip()}


def _changed_tests(project: Project) -> Iterator[tuple[str, str, str]]:
    """The path, the old text and the new text of each hidden file of a commit. Large and binary data is left out."""
    assert project.commit is not None
    for path in project.hidden or ():
        old, new = (tree.files.get(path, b"") for tree in (project.commit.earlier_tests, project.tree))
        if max(len(old), len(new)) <= _MAX_TEST_BYTES and b"\0" not in old + new:
            yield path, old.decode(errors="replace"), new.decode(errors="replace")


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
