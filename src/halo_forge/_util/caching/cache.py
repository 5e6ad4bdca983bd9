"""Directories in the user's cache, each named after a hash of its inputs and created on first use.

A directory is created and removed atomically, even if several processes share the cache. Partial directories of a
killed process are removed a day later. Complete directories are only removed by `evict`, which skips locked ones.
"""

from __future__ import annotations

import hashlib
import math
import os
import re
import shutil
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

from platformdirs import user_cache_path

SIZE_FILE = ".size"  # caches the size in bytes of a directory that is too large to measure often
_POLL_S = 0.1
_INCOMPLETE_PREFIX = "making-"  # marks a directory that is being created or removed
# Each entry is named after a digest, or by `tempfile`. SWE-bench shortens its digests, because conda limits paths.
_ENTRY_NAME = re.compile(r"(.+-)?[0-9a-f]{32}(\.json|\.log)?|making-.*[0-9a-f]{12}-\d+|(making|fetch)-[a-z0-9_]{8}")
_SWE_BENCH_ENTRY_NAME = re.compile(r".+-[0-9a-f]{12}|conda-packages")
_ABANDONED_AFTER_S = 24 * 3600.0

_held_locks: dict[Path, int] = {}  # see `hold`
_holding = threading.Lock()


class CachePart(NamedTuple):
    """A directory of the cache.

    Attributes:
        holds: its content, in a few words.
        removal: when halo-forge removes entries by itself.
        kept_because: why ``cache --clear all`` does not remove it; ``None`` if it does.
    """

    holds: str
    removal: str = "never"
    kept_because: str | None = None


PARTS: Mapping[str, CachePart] = {
    "swe-bench": CachePart("clones, environments and checked instances", "the oldest above HALO_FORGE_SWE_CACHE_GB"),
    "dependencies": CachePart("packages of projects"),
    "headers": CachePart("precompiled headers", "the oldest above 2 GiB"),
    "toolchains": CachePart("what compilers need for every program, and links to your tools"),
    "self-tests": CachePart("which toolchains have passed doctor's test in the last hour"),
    "checkers": CachePart("compiled checkers and interactors", "the oldest above 1 GiB"),
    "testlib": CachePart("the header testlib.h"),
    "references": CachePart("which references have passed or failed"),
    "problems": CachePart(
        "the converted problems of large sets", "those of changed files, and the oldest above 20 GiB"
    ),
    "sets": CachePart("downloaded problem sets"),
    "models": CachePart("the built-in model"),
    "llamacpp": CachePart("llama.cpp's builds for a CPU, and its converter"),
    "hashes": CachePart("the hashes of large weight files", "the oldest above 2,000"),
    "openvino": CachePart("exported models", "the oldest above 8"),
    "unpacked": CachePart("GGUF models in float32", kept_because="trained adapters need them as their base models"),
    "datasets": CachePart("the commit at which each data set of the hub stays", kept_because="results stay comparable"),
    "repositories": CachePart(
        "where the sets of data from-repo came from", kept_because="it says which copies to hide from an answer"
    ),
    "tests": CachePart("the large tests of a running command, in files without names", "when the command ends"),
    "dependency-locks": CachePart("empty files that processes lock", kept_because="other processes may hold them"),
}
"""The subdirectories of the cache, for ``halo-forge cache`` and the manual. `part_directory` refuses any other name."""


def cache_root() -> Path:
    """The directory of halo-forge's whole cache, whether it exists or not."""
    return user_cache_path("halo-forge")


def part_directory(part: str) -> Path:
    """The directory of one of the cache's `PARTS`, whether it exists or not."""
    assert part in PARTS, f"add {part} to the cache's parts"
    return cache_root() / part


def cache_path(kind: str, key: object, name: str = "") -> Path:
    """The path of the cached directory for `key`, whether it exists or not."""
    digest = hashlib.sha256(repr(key).encode()).hexdigest()[:32]
    return part_directory(kind) / (f"{name}-{digest}" if name else digest)


def own_entries(directory: Path) -> list[Path]:
    """What halo-forge has cached in the directory of a part. It may also be a user's, as in a clone of halo-forge."""
    patterns = [_ENTRY_NAME]
    if directory.resolve() == part_directory("swe-bench").resolve():
        patterns.append(_SWE_BENCH_ENTRY_NAME)
    return [entry for entry in directory.glob("*") if any(pattern.fullmatch(entry.name) for pattern in patterns)]


def cached_directory(
    kind: str, key: object, fill: Callable[[Path], None], on_error: Callable[[str], Exception], name: str = ""
) -> Path:
    """The cached directory for `key`, created with `fill` if it is missing. Its mtime is the time of its last use.

    Args:
        kind: the name of one of the cache's `PARTS`.
        key: everything that determines the content. Its `repr` is hashed.
        fill: fills an empty directory. Its exceptions are passed on, except `OSError`.
        on_error: returns the exception to raise for an `OSError`, given a message that starts with the directory.
        name: a readable prefix for the hash.
    """
    path = cache_path(kind, key, name)
    try:
        if path.is_dir():
            with suppress(OSError):  # the cache may belong to a different user
                os.utime(path)
            return path
        path.parent.mkdir(parents=True, exist_ok=True)
        _remove_abandoned(path.parent)
        staging = Path(tempfile.mkdtemp(prefix=_INCOMPLETE_PREFIX, dir=path.parent))
        try:
            fill(staging)
            os.rename(staging, path)
        finally:
            shutil.rmtree(staging, ignore_errors=True)
    except OSError as error:
        if not os.path.isdir(path):  # otherwise another process created it first
            raise on_error(unwritable_message(path.parent, error)) from error
    return path


def unwritable_message(directory: Path, error: OSError) -> str:
    """What to tell the user if a directory of the cache can't be written."""
    return f"{directory}: {error.strerror or error}; make room there (see halo-forge cache), or set XDG_CACHE_HOME"


def evict(newest: Path, *, max_bytes: float = math.inf, max_count: float = math.inf, min_idle_s: float = 0.0) -> None:
    """Remove the least recently used directories of one kind, until the rest is within both limits.

    Args:
        newest: a directory that is always kept. The directories to consider are those in its parent.
        min_idle_s: a directory that was used within this time is kept too.
    """
    _remove_abandoned(newest.parent)
    entries: list[tuple[float, int, Path]] = []
    for directory in own_entries(newest.parent):
        with suppress(OSError):  # other processes may remove directories at the same time
            if not directory.name.startswith(_INCOMPLETE_PREFIX):
                entries.append((directory.stat().st_mtime, directory_bytes(directory), directory))
    total_bytes, count = sum(size for _, size, _ in entries), len(entries)
    for last_used, size, directory in sorted(entries):
        is_within_limits = total_bytes <= max_bytes and count <= max_count
        if is_within_limits or time.time() - last_used < min_idle_s:  # all further entries are even newer
            break
        if directory != newest and remove_directory(directory):
            total_bytes, count = total_bytes - size, count - 1


def directory_bytes(directory: Path) -> int:
    """The total size of the files in a directory. A file's size is divided by its number of hard links."""
    with suppress(OSError, ValueError):
        return int((directory / SIZE_FILE).read_text())
    total = 0
    for parent, _, names in os.walk(directory):
        for name in names:
            with suppress(OSError):
                status = os.lstat(os.path.join(parent, name))
                total += status.st_size // max(1, status.st_nlink)
    return total


def _remove_abandoned(parent: Path) -> None:
    for directory in own_entries(parent):
        if not directory.name.startswith(_INCOMPLETE_PREFIX):
            continue
        with suppress(OSError):
            if time.time() - directory.stat().st_mtime > _ABANDONED_AFTER_S:
                shutil.rmtree(directory)


def free_bytes(path: Path) -> int:
    """The free space on the disk that holds `path`, which need not exist yet."""
    existing = next(candidate for candidate in (path, *path.absolute().parents) if os.path.exists(candidate))
    return shutil.disk_usage(existing).free


def remove_directory(directory: Path, *, even_in_use: bool = False) -> bool:
    """Remove a cached directory unless it is locked, and return whether it was removed."""
    lock = lock_directory(directory, exclusive=not even_in_use)
    if lock is None:
        return False
    try:
        renamed = directory.with_name(f"{_INCOMPLETE_PREFIX}{directory.name}-{os.getpid()}")
        os.rename(directory, renamed)  # atomic, so that no process finds half of it
        shutil.rmtree(renamed, ignore_errors=True)
        return True
    except OSError:
        return False
    finally:
        os.close(lock)


def lock_directory(directory: Path, *, exclusive: bool = False) -> int | None:
    """Lock a cached directory against removal, and return a file descriptor. Closing it releases the lock.

    Returns ``None`` if the directory is missing, or another process holds a conflicting lock.
    """
    import fcntl  # Windows lacks it, and imports this module to read results

    try:
        descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    except OSError:
        return None
    with suppress(OSError):  # the lock is taken, or the directory was removed after it was opened
        fcntl.flock(descriptor, (fcntl.LOCK_EX if exclusive else fcntl.LOCK_SH) | fcntl.LOCK_NB)
        if os.path.samestat(os.fstat(descriptor), os.stat(directory)):  # it was not replaced before we had the lock
            return descriptor
    os.close(descriptor)
    return None


def hold(directory: Path) -> None:
    """Keep a cached directory from being evicted or cleared for as long as this process runs."""
    if (lock := lock_directory(directory)) is None:
        return
    with _holding:
        if directory in _held_locks:  # it may have been deleted by hand and made again, so the new lock counts
            os.close(_held_locks[directory])
        _held_locks[directory] = lock


@contextmanager
def exclusive_lock(key: object, on_wait: Callable[[], None], on_error: Callable[[str], Exception]) -> Iterator[None]:
    """Hold a lock on `key` against all other users of the cache.

    Args:
        on_wait: called repeatedly while someone else holds the lock. Its exceptions are passed on.
        on_error: as for `cached_directory`.
    """
    import fcntl  # Windows lacks it, and imports this module to read results

    path = cache_path("dependency-locks", key)
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        lock = path.open("a")
    except OSError as error:
        raise on_error(unwritable_message(path.parent, error)) from error
    with lock:
        while True:
            with suppress(BlockingIOError):
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                break
            on_wait()
            time.sleep(_POLL_S)
        yield


def file_sha256(path: Path) -> str:
    """The SHA-256 of a file in hexadecimal. The file is read in chunks."""
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()
