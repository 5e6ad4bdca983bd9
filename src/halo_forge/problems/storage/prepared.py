"""Keeps the converted problems of a large set in the cache, for a dry run, all phases of a training, and each resume.

An entry holds one selection of one state of the files, as this very code reads it. A selection by ids is also served
from any entry that has them. Entries are MessagePack with checksums, and whatever is wrong with one only costs time.
A new entry replaces those that can't be used again.
"""

from __future__ import annotations

import atexit
import functools
import hashlib
import os
import sys
import time
import typing
import zlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import MISSING, dataclass, fields, replace
from pathlib import Path
from typing import Any

import msgspec

from halo_forge._util.caching import cache
from halo_forge._util.caching.facts import FACTS
from halo_forge._util.counting import counted
from halo_forge._util.speedups import speedups_enabled
from halo_forge.advice import plain
from halo_forge.errors import JudgeError
from halo_forge.problems.base import ProblemSet
from halo_forge.problems.selection import Selection
from halo_forge.problems.spill import MIN_BYTES, Span, Tests, TestsFile, size_of_tests, with_tests_on_disk
from halo_forge.types import Problem, TestStyle

MIN_FILE_BYTES = 500_000  # smaller sets are converted about as quickly as an entry is checked and read
_PART = "problems"
_MAX_BYTES = 20 * 2**30
_SET_FILE, _TESTS_FILE, _FACTS_FILE, _ORIGIN_FILE = "set", "tests", "facts", "origin"
_UNUSED_S = 24 * 3600
_TREE_FIELDS = ("project", "blank", "instance", "own_work")  # such problems depend on further files, and are not kept
_UNUSABLE = (OSError, ValueError, TypeError, OverflowError, msgspec.MsgspecError)


@dataclass(frozen=True, slots=True)
class _Entry:
    """An entry that this process uses, and how many facts its file has."""

    facts: dict[str, dict[str, bytes]]  # by the problem's id
    stored_facts: int


_entries: dict[Path, _Entry] = {}


def load_prepared(
    origin: object, files: Callable[[], Sequence[str]], selection: Selection, convert: Callable[[], ProblemSet]
) -> ProblemSet:
    """The set that `convert` gives, from the cache if possible.

    Args:
        origin: everything besides the files and the selection that the set depends on.
        files: the paths of the files that are there now. `convert` may download more.
    """
    before = _states(files())
    if (found := _find(origin, before, selection, convert)) is not None:
        return found

    is_settled = all(map(_is_settled, before))
    problems = convert()
    after = _states(files())
    has_trees = any(problem.is_tree for problem in problems.problems)
    if has_trees or problems.download or not (is_settled and _is_large(after) and set(before) <= set(after)):
        return problems
    with suppress(*_UNUSABLE):
        name = _name(origin, after, selection)
        entry_origin = _Origin(repr(origin), repr((selection.keys, _key(selection))), after, _code_digest())
        _remove_replaced(entry_origin)
        store = functools.partial(_store, problems, entry_origin)
        directory = cache.cached_directory(_PART, _key(selection), store, OSError, name)
        cache.evict(directory, max_bytes=_MAX_BYTES)
        return _read(directory, convert)
    return problems


def save_facts() -> None:
    """Store the facts that were derived since the sets were loaded. Of two processes, the last one wins."""
    for directory, entry in list(_entries.items()):
        if (count := sum(map(len, entry.facts.values()))) > entry.stored_facts:
            _entries[directory] = replace(entry, stored_facts=count)
            partial_file = directory / f"{_FACTS_FILE}.{os.getpid()}"
            with suppress(OSError):
                _write(partial_file, msgspec.msgpack.encode(entry.facts))
                partial_file.replace(directory / _FACTS_FILE)


class _State(typing.NamedTuple):
    path: str
    inode: int
    size: int
    modified_ns: int
    changed_ns: int  # unlike the modification time, no program can set it back


class _Origin(typing.NamedTuple):
    """What an entry was made from. `source` has the path as the user typed it."""

    source: str
    selection: str
    states: list[_State]
    code_digest: str


def _remove_replaced(new: _Origin) -> None:
    """Remove the entries of changed files, and those that `new` repeats for another release or spelling of a path."""
    for directory in cache.own_entries(cache.part_directory(_PART)):
        with suppress(OSError):  # another process may remove it first
            if _is_replaced(directory, new):
                cache.remove_directory(directory)


def _is_replaced(directory: Path, new: _Origin) -> bool:
    # Another installation or machine may share the cache, and use an entry that this process can't.
    is_unused = time.time() - directory.stat().st_mtime > _UNUSED_S
    try:
        old = msgspec.msgpack.decode(_checked_content(directory / _ORIGIN_FILE), type=_Origin)
    except _UNUSABLE:
        return is_unused

    present = _states([state.path for state in old.states])
    has_changed = not set(present) <= set(old.states)
    is_repeated = old != new and (old.states, old.selection) == (new.states, new.selection)
    is_unusable = len(present) < len(old.states) or old.code_digest != new.code_digest
    return has_changed or is_repeated or (is_unusable and is_unused)


def _states(paths: Sequence[str]) -> list[_State]:
    found = ((os.path.realpath(path), os.stat(path)) for path in paths if os.path.isfile(path))
    return [_State(path, stat.st_ino, stat.st_size, stat.st_mtime_ns, stat.st_ctime_ns) for path, stat in found]


def _is_settled(state: _State) -> bool:
    """Whether another edit would get another time. Some file systems count only every second second."""
    tick_ns = 2e7 if state.changed_ns % 10**9 else 2e9
    return abs(time.time_ns() - state.changed_ns) > tick_ns


def _is_large(states: Sequence[_State]) -> bool:
    return speedups_enabled() and bool(states) and sum(state.size for state in states) >= MIN_FILE_BYTES


@functools.cache
def _code_digest() -> str:
    """Stands for the version, which does not change between the commits that people install."""
    digest = hashlib.sha256(sys.version.encode())
    for file in sorted(Path(__file__).parents[2].rglob("*.py")):
        digest.update(file.read_bytes())
    return digest.hexdigest()


def _name(origin: object, states: Sequence[_State], selection: Selection) -> str:
    """The start of the names of all entries that differ only in which rows they have."""
    return cache.cache_path(_PART, (origin, states, selection.keys, _code_digest())).name


def _key(selection: Selection) -> object:
    needed = None if selection.needed is None else sorted(selection.needed)
    return (selection.limit, selection.since, selection.until, selection.shuffle, needed)


def _find(
    origin: object, states: Sequence[_State], selection: Selection, convert: Callable[[], ProblemSet]
) -> ProblemSet | None:
    if not _is_large(states):
        return None
    name = _name(origin, states, selection)
    own = cache.cache_path(_PART, _key(selection), name)
    for problems in _readable([own], convert):
        return problems

    if selection.needed and not (selection.since or selection.until):
        for problems in _readable(own.parent.glob(f"{name}-*"), convert):
            chosen = [problem for problem in problems.problems if problem.id in selection.needed]
            if len(chosen) == len(selection.needed) and not problems.has_ambiguous_ids:
                order = problems.order or [problem.id for problem in problems.problems]
                ranks = {one: selection.rank(position) for position, one in enumerate(order) if one in selection.needed}
                return problems.keeping(tuple(sorted(chosen, key=lambda problem: ranks[problem.id])))
    return None


def _readable(directories: Iterable[Path], convert: Callable[[], ProblemSet]) -> Iterator[ProblemSet]:
    for directory in directories:
        try:
            yield _read(directory, convert)
        except _UNUSABLE:
            cache.remove_directory(directory)


@functools.cache
def _stored_types() -> tuple[Any, Any]:
    """The stored forms of `Problem` and `ProblemSet`. They follow from the classes, so no field is forgotten."""

    def stored_form(kind: Any, left_out: Sequence[str], *more: tuple[str, Any]) -> Any:
        hints = typing.get_type_hints(kind)
        kept = [field for field in fields(kind) if field.name not in left_out]
        own = [(one.name, hints[one.name], *([] if one.default is MISSING else [one.default])) for one in kept]
        return msgspec.defstruct(kind.__name__, [*own, *more], kw_only=True, omit_defaults=True)  # type: ignore[list-item]

    problem = stored_form(Problem, _TREE_FIELDS, ("hash", str), ("test_style", TestStyle), ("span", Span | None))
    return problem, stored_form(ProblemSet, ["problems"], ("problems", list[problem]))  # type: ignore[valid-type]


def _store(problems: ProblemSet, origin: _Origin, directory: Path) -> None:
    if 2 * sum(map(size_of_tests, problems.problems)) > cache.free_bytes(directory):
        raise OSError("the run needs the rest of the disk")
    problem_type, set_type = _stored_types()
    tests = TestsFile((directory / _TESTS_FILE).open("wb", buffering=0))

    def stored(problem: Problem) -> Any:
        values = {name: value for name, value in vars(problem).items() if name in problem_type.__struct_fields__}
        values |= {"hash": problem.hash, "test_style": problem.test_style, "span": None}
        if size_of_tests(problem) >= MIN_BYTES:
            values |= {"cases": (), "tests": None, "span": tests.append(problem)}
        return problem_type(**values)

    values = {name: getattr(problems, name) for name in set_type.__struct_fields__}
    values["problems"] = list(map(stored, counted(problems.problems, "caching problems")))
    _write(directory / _SET_FILE, msgspec.msgpack.encode(set_type(**values), enc_hook=plain))
    _write(directory / _ORIGIN_FILE, msgspec.msgpack.encode(origin))


def _read(directory: Path, convert: Callable[[], ProblemSet]) -> ProblemSet:
    stored = msgspec.msgpack.decode(_checked_content(directory / _SET_FILE), type=_stored_types()[1])
    hashes = {problem.span: problem.hash for problem in stored.problems}
    converted = functools.cache(lambda: {problem.hash: problem for problem in convert().problems})

    def recover(span: Span) -> Tests:
        cache.remove_directory(directory)
        if (problem := converted().get(hashes[span])) is None:
            raise JudgeError("the cached tests are damaged, and their file has changed; repeat the command")
        return Tests(problem.cases, problem.tests)

    tests = TestsFile((directory / _TESTS_FILE).open("rb"), recover)  # an open file outlives `cache --clear`
    facts = _facts_of(directory)

    def restored(one: Any) -> Problem:
        values = msgspec.structs.asdict(one)
        values.update(dict.fromkeys(_TREE_FIELDS), **{FACTS: facts.setdefault(one.id, {})})
        if (span := values.pop("span")) is not None:
            return with_tests_on_disk(values, tests, span)
        return Problem.restored(values)

    with suppress(OSError):
        os.utime(directory)  # the least recently used entry is removed first
    stored.problems = tuple(map(restored, stored.problems))
    return ProblemSet(**msgspec.structs.asdict(stored))


def _facts_of(directory: Path) -> dict[str, dict[str, bytes]]:
    if directory not in _entries:
        if not _entries:
            atexit.register(save_facts)
        facts: dict[str, dict[str, bytes]] = {}
        with suppress(*_UNUSABLE):
            facts = msgspec.msgpack.decode(_checked_content(directory / _FACTS_FILE))
        _entries[directory] = _Entry(facts, sum(map(len, facts.values())))
    return _entries[directory].facts


def _write(file: Path, content: bytes) -> None:
    file.write_bytes(zlib.crc32(content).to_bytes(4) + content)


def _checked_content(file: Path) -> memoryview:
    content = memoryview(file.read_bytes())
    if zlib.crc32(content[4:]).to_bytes(4) != content[:4]:
        raise ValueError("the checksum is wrong")
    return content[4:]
