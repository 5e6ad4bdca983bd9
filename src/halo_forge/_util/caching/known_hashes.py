"""Remembers the SHA-256 of large files in the cache, so that a model's weights are read once and not at every start.

Like git's index, this recognises a file by its inode, its size and its times. Unlike the mtime, the ctime can't be set
back by ``cp -p`` or ``rsync``. Damage by the disk itself is not noticed; use `file_sha256` to look for that.
"""

from __future__ import annotations

import hashlib
import os
import re
import time
from contextlib import suppress
from pathlib import Path

from halo_forge._util.caching.cache import cache_path, cached_directory, evict, file_sha256, remove_directory
from halo_forge._util.speedups import speedups_enabled

_PART, _FILE = "hashes", "sha256"
_MIN_BYTES = 2**26  # smaller files are hashed in a moment
_MAX_ENTRIES = 2000
_EXCERPTS, _EXCERPT_BYTES = 16, 4096
_FINE_TICK_S, _COARSE_TICK_S = 0.02, 2.0  # the resolution of a file's times: the kernel's, and at worst FAT's


def known_sha256(path: Path) -> str:
    """`file_sha256`, from the cache if the file is unchanged."""
    if path.stat().st_size < _MIN_BYTES or not speedups_enabled("known-hashes"):
        return file_sha256(path)

    key = _signature(path)
    entry = cache_path(_PART, key)
    with suppress(OSError, ValueError):
        if re.fullmatch("[0-9a-f]{64}", known := (entry / _FILE).read_text()):
            return known

    _wait_for_next_tick(path)
    digest = file_sha256(path)

    def write(folder: Path) -> None:
        (folder / _FILE).write_text(digest)

    if _signature(path) == key:  # or it is still being written
        with suppress(OSError):  # without a cache, the next start only takes longer
            remove_directory(entry)  # a damaged one
            evict(cached_directory(_PART, key, write, OSError), max_count=_MAX_ENTRIES)
    return digest


def _signature(path: Path) -> tuple[object, ...]:
    """What changes when a file does. That includes excerpts, because mounted buckets make up their inodes and times."""
    with path.open("rb") as file:
        status, excerpts = os.fstat(file.fileno()), hashlib.sha256()
        for number in range(_EXCERPTS):
            file.seek(number * status.st_size // _EXCERPTS)
            excerpts.update(file.read(_EXCERPT_BYTES))

    times = status.st_mtime_ns, status.st_ctime_ns
    return os.path.realpath(path), status.st_ino, status.st_size, times, excerpts.hexdigest()


def _wait_for_next_tick(path: Path) -> None:
    """A file that was written just now could be changed again without getting a later ctime."""
    changed_at = path.stat().st_ctime
    tick_s = _COARSE_TICK_S if changed_at.is_integer() else _FINE_TICK_S
    if time.time() < changed_at + tick_s:
        time.sleep(tick_s)
