"""Chooses the test files that judge a commit's task in a slow suite: the changed ones, and those nearest the change.

Nothing is run here. A file is near if it has the words of the changed code, and few other test files have them.
"""

from __future__ import annotations

import functools
import math
import re
from collections import Counter
from collections.abc import Collection, Iterator, Sequence

from halo_forge.data.from_repo.commits.change import Change, Edit
from halo_forge.data.from_repo.commits.fairness.definitions import WORD
from halo_forge.tasks.project.own_tests import split_tests
from halo_forge.types.project import Tree

_MAX_TESTS = 100  # besides those of the changed files
_MAX_FILES = 10
_FUNCTION_OR_TYPE = re.compile(r"\b(?:def|class|function|func(?: \([^)]*\))?) +(\w+)")


def nearby_test_files(change: Change, test_files: Sequence[str], passing: Collection[str]) -> list[str]:
    """Those of `test_files` that judge the change; empty if all do. `passing` names the tests that pass at HEAD."""
    tests = {path: _test_names(change.after.files[path]) for path in test_files}
    changed = [edit.path for edit in change.tests if tests.get(edit.path)]
    # If only helpers or data have changed, the test that the commit fixes may be in any file.
    if not changed:
        return []

    others = [path for path in test_files if tests[path] and path not in changed]
    others = files_that_ran(change.after, others, passing) or others

    chosen: list[str] = []
    room = _MAX_TESTS
    for path in _nearest_first(change, others)[:_MAX_FILES]:
        if len(tests[path]) <= room or not chosen:
            chosen.append(path)
            room -= len(tests[path])
    return sorted([*changed, *chosen]) if len(chosen) < len(others) else []


def files_that_ran(tree: Tree, test_files: Sequence[str], passing: Collection[str]) -> list[str]:
    """Those of `test_files` that define one of the `passing` tests.

    Naming another file would run it even if the project's configuration excludes it, as it may for tests in a browser.
    """
    reported = "\n".join(passing)
    return [path for path in test_files if any(name in reported for name in _test_names(tree.files[path]))]


def _nearest_first(change: Change, paths: Sequence[str]) -> list[str]:
    code_words = {word for edit in change.source for word in _changed_words(edit)}
    path_words = {word for edit in (*change.source, *change.tests) for word in _path_words(edit.path)}
    words = {path: _words(change.after.files[path]) for path in paths}
    by_code = _rarity({path: words[path] & code_words for path in paths})
    by_path = _rarity({path: _path_words(path) & path_words for path in paths})
    # A long file has many words by chance.
    return sorted(paths, key=lambda path: (-by_path[path] - by_code[path] / math.log(2 + len(words[path])), path))


def _rarity(words: dict[str, frozenset[str]]) -> dict[str, float]:
    """For each file, the sum of the inverse document frequencies of its words."""
    counts = Counter(word for of_file in words.values() for word in of_file)
    return {path: math.fsum(math.log(len(words) / counts[word]) for word in words[path]) for path in words}


def _changed_words(edit: Edit) -> Iterator[str]:
    """The words of the file's path and of its added and removed lines, and the functions in which those lines are."""
    yield from WORD.findall(edit.path)
    for version in (edit, edit.reversed()):
        added = set(version.added_lines())
        enclosing: list[str] = []
        for line in version.after.split("\n"):
            enclosing = _FUNCTION_OR_TYPE.findall(line) or enclosing
            if line in added:
                yield from (*enclosing, *WORD.findall(line))


def _path_words(path: str) -> frozenset[str]:
    return frozenset(word.lower() for word in re.findall(r"[A-Z]?[a-z\d]+", path))


@functools.lru_cache(maxsize=8192)
def _test_names(content: bytes) -> tuple[str, ...]:
    return tuple(split_tests(content.decode(errors="replace"))[0])


@functools.lru_cache(maxsize=8192)
def _words(content: bytes) -> frozenset[str]:
    return frozenset(WORD.findall(content.decode(errors="replace")))
