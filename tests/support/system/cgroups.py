"""Control groups with a small limit, for the tests of a machine that runs out of something."""

from __future__ import annotations

import os
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from support.patience import SOON_S

_LIMIT_FILES = {"memory": ("memory.limit_in_bytes", "memory.max"), "pids": ("pids.max", "pids.max")}  # version 1, 2


@contextmanager
def limited_group(controller: str, limit: int) -> Iterator[Path]:
    """A new group, which a process joins by writing 0 to its ``cgroup.procs``. Skips the test if there can be none."""
    for root, name in zip((f"/sys/fs/cgroup/{controller}", "/sys/fs/cgroup"), _LIMIT_FILES[controller], strict=True):
        group = Path(root, f"halo-forge-{os.getpid()}")
        try:
            group.mkdir()
        except OSError:
            continue
        try:
            if (group / name).exists():
                (group / name).write_text(str(limit))
                yield group
                return
        finally:
            _remove(group)
    pytest.skip(f"needs a control group of its own for {controller}")


def _remove(group: Path) -> None:
    """The kernel refuses until the group's last process has ended."""
    end = time.monotonic() + 3 * SOON_S
    while group.exists():
        assert time.monotonic() < end
        with suppress(OSError):
            group.rmdir()
        time.sleep(0.02)
