"""Recognises what others may do to a running command: stop the whole job, or delete the files that it needs.

Slurm and systemd stop a job by signalling each of its processes, in no fixed order. So a command can end before
halo-forge has its own signal. The kernel does not say who sent a signal, and only a second run shows whether a program
signals itself.

Limits: if only a child of a program is signalled, and the run is not stopped, the failure counts.
"""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Iterable
from pathlib import Path

from halo_forge.errors import stop_if_cancelled
from halo_forge.types import Execution

# SIGHUP, SIGINT, SIGQUIT, SIGKILL, SIGUSR1, SIGUSR2 and SIGTERM. Schedulers warn of a job's end with the two of users.
OUTSIDE_SIGNALS = frozenset({1, 2, 3, 9, 10, 12, 15})
_STOP_DELAY_S = 0.5  # how much later than a command halo-forge may notice the signal
_DELAY_SHARE = 0.05  # of a command's elapsed time
_MIN_DELAY_S = 0.01


def may_be_signalled(execution: Execution) -> bool:
    """Whether a command ended by a signal that may have come from outside."""
    return execution.killed_by is None and execution.signal in OUTSIDE_SIGNALS


def wait_for_stop(execution: Execution, cancel: threading.Event | None) -> None:
    """Give halo-forge's own signal time to arrive, and raise `Cancelled` if it does.

    A shell or a test runner may hide that its child was signalled. The chance of that grows with the command's
    duration, and so does the wait.
    """
    delay_s = _STOP_DELAY_S if may_be_signalled(execution) else min(_STOP_DELAY_S, _DELAY_SHARE * execution.wall_s)
    if cancel is not None and execution.killed_by is None and delay_s >= _MIN_DELAY_S:
        time.sleep(delay_s)
    stop_if_cancelled(cancel)


class WatchedPaths:
    """Notices that one of some files or directories was deleted or replaced. It does not look into a directory."""

    def __init__(self, paths: Iterable[Path] = ()) -> None:
        self._inodes = {path: _inode(path) for path in map(os.fspath, paths)}

    @property
    def have_changed(self) -> bool:
        return any(_inode(path) != inode for path, inode in self._inodes.items())


def _inode(path: str) -> int | None:
    try:
        return os.lstat(path).st_ino
    except OSError:
        return None
