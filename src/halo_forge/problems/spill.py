"""Keeps the tests of a large set on disk, so that only the problems being judged use memory.

While a set is read, they are in an unnamed temporary file, which the system removes when the last problem is gone or
the process ends. It is in the cache directory if possible, because ``/tmp`` is often in RAM.
"""

from __future__ import annotations

import os
import tempfile
import weakref
import zlib
from collections.abc import Callable
from dataclasses import fields
from functools import cached_property
from typing import IO, Any, NamedTuple

import msgspec

from halo_forge._util.caching.cache import part_directory
from halo_forge._util.caching.lru import LruCache
from halo_forge.types import Case, JSONObject, Problem, TestStyle

MIN_BYTES = 2048  # smaller tests stay in memory
_CACHE_BYTES = 64 * 1024 * 1024  # recently used tests stay in memory, because a problem's samples come together


class Tests(NamedTuple):
    """The fields of a problem that may be large."""

    cases: tuple[Case, ...]
    tests: str | None


class Span(NamedTuple):
    """Where a problem's tests are in a file."""

    offset: int
    size: int
    checksum: int


class TestsFile:
    """A file with the tests of one set. Only one thread may append; any thread may load.

    Args:
        recover: gives the tests at a span of the file that turns out to be damaged.
    """

    def __init__(self, file: IO[bytes], recover: Callable[[Span], Tests] | None = None) -> None:
        def load(span: Span) -> Tests:
            content = os.pread(file.fileno(), span.size, span.offset)
            if recover is not None and zlib.crc32(content) != span.checksum:
                return recover(span)
            return msgspec.msgpack.decode(content, type=Tests)

        self._file = file
        self.load = LruCache(load, lambda span: span.size, _CACHE_BYTES)
        weakref.finalize(self, file.close)

    def append(self, problem: Problem) -> Span:
        """Raises `OSError` if the disk is full, and `ValueError` if the tests have half a surrogate pair."""
        if (place := vars(problem).get("_place")) is not None:
            other, span = place
            content = os.pread(other._file.fileno(), span.size, span.offset)
        else:
            content = msgspec.msgpack.encode(Tests(problem.cases, problem.tests))
        offset = self._file.seek(0, os.SEEK_END)
        if self._file.write(content) < len(content):
            raise OSError("the disk is full")
        return Span(offset, len(content), zlib.crc32(content))


def size_of_tests(problem: Problem) -> int:
    """The number of characters of a problem's tests, roughly. Tests on disk are not loaded."""
    if (place := vars(problem).get("_place")) is not None:
        return int(place[1].size)
    return len(problem.tests or "") + sum(len(case.stdin) + len(case.expected_output) for case in problem.cases)


class Spill:
    """The temporary files with the tests of one set."""

    def __init__(self) -> None:
        self._file: TestsFile | None = None
        self._directories = [part_directory("tests"), None]  # the second is the system's temporary directory

    def store(self, problem: Problem) -> Problem:
        """An equal problem that loads its tests on demand, unless they are small, or no disk has room."""
        while self._directories and size_of_tests(problem) >= MIN_BYTES:
            try:
                if self._file is None:
                    if (directory := self._directories[0]) is not None:
                        os.makedirs(directory, exist_ok=True)
                    self._file = TestsFile(tempfile.TemporaryFile(buffering=0, dir=directory))  # noqa: SIM115
                known = {"hash": problem.hash, "test_style": problem.test_style}
                return with_tests_on_disk(vars(problem) | known, self._file, self._file.append(problem))
            except ValueError:
                break
            except OSError:
                self._file = None
                del self._directories[0]
        return problem


def with_tests_on_disk(values: JSONObject, file: TestsFile, span: Span) -> Problem:
    """A problem with these fields. They include its hash and its test style, so that using those loads no tests."""
    return _SpilledProblem.restored(values | {"cases": (), "tests": None, "_place": (file, span)})


def _on_demand(name: str) -> Any:
    """A property that loads the field `name` from disk, unless it is in memory, as after `dataclasses.replace`."""

    def get(problem: Problem) -> Any:
        place = vars(problem).get("_place")
        if place is None or (name == "tests" and problem.test_style is TestStyle.OUTPUT):
            return vars(problem)[name]
        return getattr(place[0].load(place[1]), name)

    return property(get, lambda problem, value: vars(problem).update({name: value}))


class _SpilledProblem(Problem):
    """A problem whose tests are on disk. It is pickled and compared as an ordinary `Problem`, with its tests."""

    cases = _on_demand("cases")
    tests = _on_demand("tests")

    @cached_property  # `with_tests_on_disk` fills the cache
    def test_style(self) -> TestStyle:
        return super().test_style

    def __reduce__(self) -> tuple[type[Problem], tuple[Any, ...]]:
        return Problem, tuple(getattr(self, field.name) for field in fields(Problem))

    def __eq__(self, other: object) -> bool:
        names = (field.name for field in fields(Problem) if field.compare)
        return isinstance(other, Problem) and all(getattr(self, name) == getattr(other, name) for name in names)

    __hash__ = Problem.__hash__
