"""The part of the cache that holds clones, environments and prepared instances, with one limit for all of them.

An entry is built in its final place, because an environment can't be moved. It is complete once it has its size file,
so an entry that a killed process left unfinished is built again.
"""

from __future__ import annotations

import errno
import math
import os
import shutil
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from halo_forge._util.caching.cache import (
    SIZE_FILE,
    cache_path,
    directory_bytes,
    evict,
    exclusive_lock,
    free_bytes,
    lock_directory,
    part_directory,
    unwritable_message,
)
from halo_forge.errors import UserError, quote

KIND = "swe-bench"
CONDA_PACKAGES = "conda-packages"  # the directory of the downloads that environments share
LIMIT_VARIABLE = "HALO_FORGE_SWE_CACHE_GB"
_DEFAULT_LIMIT_GB = 30.0
_IN_USE_S = 600.0  # an entry that was used this recently is not evicted
_FULL_BELOW_BYTES = 50_000_000  # tools remove their partial files, so a full disk has some room again afterwards


def root() -> Path:
    """The directory of all entries, whether it exists or not."""
    return part_directory(KIND).resolve()


def entry(name: str, key: object) -> Path:
    """The directory for `key`, whether it exists or not."""
    return root() / f"{name}-{cache_path(KIND, key).name[:12]}"


def is_complete(path: Path) -> bool:
    return (path / SIZE_FILE).is_file()


def ensure(path: Path, fill: Callable[[Path], None], tick: Callable[[], None], *, fresh: bool = False) -> None:
    """Build an entry with `fill`, unless it is complete. If several processes get here at once, one builds it.

    Args:
        tick: called repeatedly while another process builds the entry. It may raise.

    Raises:
        UserError: the cache can't be written. That concerns every instance, so a run does not start.
    """
    if fresh or not is_complete(path):
        try:
            with exclusive_lock(path.name, tick, UserError):
                if fresh or not is_complete(path):  # another process may have built it meanwhile
                    _build(path, fill)
        except OSError as error:
            raise UserError(unwritable_message(root(), error)) from error
        evict(path, max_bytes=limit_bytes(), min_idle_s=_IN_USE_S)
    with suppress(OSError):  # the cache may belong to a different user
        os.utime(path)  # mark it as recently used


def _build(path: Path, fill: Callable[[Path], None]) -> None:
    (path / SIZE_FILE).unlink(missing_ok=True)  # mark it incomplete first, in case this process is killed midway
    shutil.rmtree(path, ignore_errors=True)
    path.mkdir(parents=True, exist_ok=True)
    lock = lock_directory(path)
    try:
        fill(path)
        size = directory_bytes(path)
        (path / SIZE_FILE).write_text(str(size))
    except BaseException as error:
        is_full = isinstance(error, Exception) and free_bytes(path) < _FULL_BELOW_BYTES
        shutil.rmtree(path, ignore_errors=True)
        if is_full or (isinstance(error, UserError) and os.strerror(errno.ENOSPC) in str(error)):
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC)) from error
        raise
    finally:
        if lock is not None:
            os.close(lock)


def limit_bytes() -> float:
    """The size above which the least recently used entries are removed."""
    limit_gb = os.environ.get(LIMIT_VARIABLE) or str(_DEFAULT_LIMIT_GB)
    with suppress(ValueError):
        if 0 <= float(limit_gb) < math.inf:
            return float(limit_gb) * 1e9
    raise UserError(f"{LIMIT_VARIABLE} is {quote(limit_gb)}; give a number of gigabytes, such as 30")
