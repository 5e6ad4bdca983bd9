"""Runs a training as a child process, so that all its memory is released before the next samples are generated."""

from __future__ import annotations

import os
import subprocess
import threading
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing, suppress
from pathlib import Path

from halo_forge._util.processes.child import Child, python_module
from halo_forge._util.processes.hangs import HangWatch
from halo_forge.errors import ChildHung, stop_if_cancelled
from halo_forge.models.base import limit_openmp_spinning

_POLL_S = 0.2
# A cluster's launcher sets these for its own processes. A child that inherits one waits for peers that never start.
_LAUNCHER_VARIABLES = ("LOCAL_RANK", "WORLD_SIZE", "PMI_SIZE", "OMPI_COMM_WORLD_SIZE", "MV2_COMM_WORLD_SIZE")


def listen(
    arguments: Sequence[str],
    cancel: threading.Event,
    on_line: Callable[[str], None],
    log: int,
    environment: Mapping[str, str] = os.environ,
) -> int:
    """Run ``python -m`` with `arguments`, and return its exit status.

    Each line of standard output is passed to `on_line`, and standard error is written to the file descriptor `log`,
    which has to be readable.

    Raises:
        Cancelled: `cancel` was set. The child is killed at once; its last checkpoint stays.
        ChildHung: the child was inactive for a long time, and was killed.
    """
    limit_openmp_spinning()
    env = {name: value for name, value in environment.items() if name not in _LAUNCHER_VARIABLES}
    child = Child(python_module(*arguments), env=env, stdout=subprocess.PIPE, stderr=log, text=True, errors="replace")
    assert child.process.stdout is not None
    with child.process.stdout as lines, child, closing(HangWatch(child, log)) as watch:
        threading.Thread(target=_kill_at_end, args=(child, cancel), daemon=True).start()
        for line in lines:
            on_line(line)
        status = child.process.wait()
    stop_if_cancelled(cancel)
    if watch.reason is not None:
        raise ChildHung(watch.reason)
    return status


def oom_kills() -> int:
    """How many processes the kernel has killed for lack of memory, in any cgroup; 0 if it does not say."""
    with suppress(OSError, KeyError):
        return int(dict(map(str.split, Path("/proc/vmstat").read_text().splitlines()))["oom_kill"])
    return 0


def _kill_at_end(child: Child, cancel: threading.Event) -> None:
    """Kill the child when cancelled. If it ends by itself, kill its workers, which would keep its output open."""
    while child.process.poll() is None and not cancel.is_set():
        cancel.wait(_POLL_S)
    child.kill()
