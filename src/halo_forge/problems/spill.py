"""Keeps the tests of a large set on disk, so that memory follows the problems that are being judged.

They are in a file without a name in the cache directory, which the system removes when the last problem is gone or the
process ends. ``/tmp`` is not used, because it is often memory.
"""

from __future__ import annotations

import os
import pickle
import tempfile
import threading
import weakref
from dataclasses import fields
from typing import IO, Any

from halo_forge.cache import cache_path
from halo_forge.errors import ProblemFileError
from halo_forge.types import Problem, TestStyle

_LEAST_BYTES = 2048  # smaller tests stay in memory
_RECENT_BYTES = 96 * 1024 * 1024  # of tests that were used last and stay in memory, because samples come in groups
_SPILLED = ("cases", "tests")


def size_of_tests(problem: Problem) -> int:
    """The number of characters of a problem's tests."""
    return len(problem.tests or "") + sum(len(case.stdin) + len(case.expected_output) for case in problem.cases)


class Spill:
    """The file with the tests of one set. One thread stores; any may load."""

    def __init__(self) -> None:
        self._file: IO[bytes] | None = None
        self._recent: dict[tuple[int, int], Any] = {}  # by offset and size, the oldest first
        self._recent_bytes = 0
        self._lock = threading.Lock()

    def store(self, problem: Problem) -> Problem:
        """A problem that is the same, but reads its tests when they are used."""
        if size_of_tests(problem) < _LEAST_BYTES:
            return problem
        stored = object.__new__(_SpilledProblem)
        vars(stored).update(vars(problem), hash=problem.hash, style=problem.test_style)
        for name in _SPILLED:
            if value := getattr(problem, name):
                vars(stored)[name] = _Place(self, self._append(pickle.dumps(value)))
        return stored

    def _append(self, content: bytes) -> tuple[int, int]:
        directory = cache_path("tests", None).parent
        try:
            if self._file is None:
                directory.mkdir(parents=True, exist_ok=True)
                self._file = tempfile.TemporaryFile(dir=directory)  # noqa: SIM115  # closed with this object
                weakref.finalize(self, self._file.close)
            offset = self._file.tell()
            self._file.write(content)
            self._file.flush()
        except OSError as fault:
            what = f"{directory}: no place for the tests of a large set: {fault.strerror}"
            raise ProblemFileError(f"{what}; make room there, set XDG_CACHE_HOME, or use --limit") from None
        return offset, len(content)

    def load(self, extent: tuple[int, int]) -> Any:
        """The value that was stored at this offset and with this size."""
        assert self._file is not None
        with self._lock:
            if (value := self._recent.pop(extent, None)) is None:
                self._recent_bytes += extent[1]
                while self._recent and self._recent_bytes > _RECENT_BYTES:
                    del self._recent[oldest := next(iter(self._recent))]
                    self._recent_bytes -= oldest[1]
                value = pickle.loads(os.pread(self._file.fileno(), extent[1], extent[0]))
            self._recent[extent] = value
        return value


class _Place:
    """Where a field's value is."""

    __slots__ = ("extent", "spill")

    def __init__(self, spill: Spill, extent: tuple[int, int]) -> None:
        self.spill, self.extent = spill, extent


def _on_demand(name: str) -> Any:
    """A field that holds its value, as in a copy by `dataclasses.replace`, or the place of that."""

    def get(problem: Problem) -> Any:
        held = vars(problem)[name]
        return held.spill.load(held.extent) if isinstance(held, _Place) else held

    return property(get, lambda problem, value: vars(problem).update({name: value}))


class _SpilledProblem(Problem):
    """A problem whose tests are on disk. Pickling gives an ordinary one."""

    cases = _on_demand("cases")
    tests = _on_demand("tests")

    @property
    def test_style(self) -> TestStyle:
        style: TestStyle | None = vars(self).get("style")
        return super().test_style if style is None else style

    def __reduce__(self) -> tuple[type[Problem], tuple[Any, ...]]:
        return Problem, tuple(getattr(self, field.name) for field in fields(Problem))
