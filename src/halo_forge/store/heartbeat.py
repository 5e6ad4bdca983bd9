"""Shows macOS and Windows that a run in the container is alive. Its lock is only seen in the virtual machine."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from halo_forge._util.processes.threads import periodically
from halo_forge.host import container_host

_EVERY_S, _DEAD_AFTER_S = 5.0, 30.0


@contextmanager
def beating(lock: Path) -> Iterator[None]:
    """Keep touching an empty file beside `lock`, if the user's system needs that."""
    if (host := container_host()) is None or host.platform == "linux":
        yield
        return

    def beat() -> None:
        with suppress(OSError):  # a finished run may be opened in a read-only folder
            _file(lock).touch()

    beat()
    try:
        with periodically(_EVERY_S, beat):
            yield
    finally:
        with suppress(OSError):
            _file(lock).unlink()


def is_beating(lock: Path) -> bool:
    with suppress(OSError):
        return time.time() - _file(lock).stat().st_mtime < _DEAD_AFTER_S
    return False


def beats_elsewhere(lock: Path) -> bool:
    """Whether another container has the run. ``flock`` can't tell that on Docker Desktop's mounts.

    A killed run leaves its file behind, so this waits for the next beat.
    """
    if (host := container_host()) is None or host.platform == "linux" or not is_beating(lock):
        return False

    with suppress(OSError):
        before = _file(lock).stat().st_mtime_ns
        time.sleep(1.5 * _EVERY_S)
        return _file(lock).stat().st_mtime_ns != before
    return False


def _file(lock: Path) -> Path:
    return lock.with_name(f".{lock.name}.heartbeat")
