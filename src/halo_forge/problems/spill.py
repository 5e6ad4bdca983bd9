"""Keeps the tests of a large set on disk, so that only the problems being judged use memory.

They are in an unnamed temporary file in the cache directory, which the system removes when the last problem is gone or
the process ends. ``/tmp`` is not used, because it is often in RAM.
"""

from __future__ import annotations

import os
import pickle
import tempfile
import weakref
from collections.abc import Callable
from dataclasses import fields
from functools import cached_property, partial
from typing import IO, Any

from halo_forge._util.cache import part_directory
from halo_forge._util.lru import LruCache
from halo_forge.errors import ProblemFileError, os_errors
from halo_forge.types import Problem, TestStyle

_MIN_BYTES = 2048  # smaller tests stay in memory
_CACHE_BYTES = 64 * 1024 * 1024  # recently used tests stay in memory, because a problem's samples come together
_SPILLED_FIELDS = ("cases", "tests")


def size_of_tests(problem: Problem) -> int:
    """The number of characters of a problem's tests."""
    return len(problem.tests or "") + sum(len(case.stdin) + len(case.expected_output) for case in problem.cases)


class Spill:
    """The temporary file with the tests of one set. Only one thread may store; any thread may load."""

    def __init__(self) -> None:
        self._file: IO[bytes] | None = None
        self._load: Callable[[int, int], Any] | None = None

    def store(self, problem: Problem) -> Problem:
        """Write a problem's tests to disk unless they are small. Returns an equal problem that loads them on demand."""
        if size_of_tests(problem) < _MIN_BYTES:
            return problem
        spilled = object.__new__(_SpilledProblem)  # a problem is frozen, so its fields are set through `vars`
        # Cache the hash and the test style, so that using them does not load the tests.
        vars(spilled).update(vars(problem), hash=problem.hash, test_style=problem.test_style)
        for name in _SPILLED_FIELDS:
            if value := getattr(problem, name):
                vars(spilled)[name] = self._append(pickle.dumps(value))
        return spilled

    def _append(self, content: bytes) -> Callable[[], Any]:
        """Write a pickled value to the file, and return the function that loads it."""
        directory = part_directory("tests")
        advice = "make room there, set XDG_CACHE_HOME, or use --limit"
        with os_errors(ProblemFileError, f"{directory}: no place for the tests of a large set", advice):
            if self._file is None or self._load is None:
                directory.mkdir(parents=True, exist_ok=True)
                self._file = tempfile.TemporaryFile(dir=directory)  # noqa: SIM115  # closed with its last problem
                self._load = LruCache(partial(_read, self._file), lambda offset, size: size, _CACHE_BYTES)
                weakref.finalize(self._load, self._file.close)
            offset = self._file.tell()
            self._file.write(content)
            self._file.flush()
        return partial(self._load, offset, len(content))


def _read(file: IO[bytes], offset: int, size: int) -> Any:
    return pickle.loads(os.pread(file.fileno(), size, offset))


def _on_demand(name: str) -> Any:
    """A property that loads the field `name` from disk, unless it is in memory, as after `dataclasses.replace`."""

    def get(problem: Problem) -> Any:
        entry = vars(problem)[name]
        return entry() if callable(entry) else entry

    return property(get, lambda problem, value: vars(problem).update({name: value}))


class _SpilledProblem(Problem):
    """A problem whose tests are on disk. It is pickled as an ordinary `Problem`, with its tests."""

    cases = _on_demand("cases")
    tests = _on_demand("tests")

    @cached_property  # `Spill.store` fills the cache
    def test_style(self) -> TestStyle:
        return super().test_style

    def __reduce__(self) -> tuple[type[Problem], tuple[Any, ...]]:
        return Problem, tuple(getattr(self, field.name) for field in fields(Problem))
