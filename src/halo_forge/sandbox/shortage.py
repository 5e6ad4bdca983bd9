"""Notices that the machine ran out of disk space, memory, processes or open files while a command ran.

Only the kernel's statistics decide, never what a command prints. The kernel counts out-of-memory kills and the forks
that a cgroup refuses, so none of those is missed. The other shortages are polled: whenever `supervise` measures the
command, and at the command's start and end.

Limits: a disk quota does not show in these statistics, and neither does a machine that is only slow because it swaps.
"""

from __future__ import annotations

import functools
import os
import re
import time
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from halo_forge.advice import say
from halo_forge.errors import Shortage
from halo_forge.sandbox.cgroups import CGROUP_V2, own_cgroups
from halo_forge.sandbox.proc import read_file
from halo_forge.sandbox.zygote.confinement import is_disk_full

_OOM_KILLS = re.compile(rb"^oom_kill (\d+)$", re.MULTILINE)  # "oom_kill 3"
_REFUSED_FORKS = re.compile(rb"^max (\d+)$", re.MULTILINE)  # "max 3"
_ALL_THREADS = re.compile(rb" \d+/(\d+) ")  # "0.20 0.18 0.12 1/80 11206" has 80
_FULL_FRACTION = 0.98  # of the machine's processes or files; the kernel keeps the last ones for root

_NO_MEMORY = say("the machine ran out of memory and the kernel killed a process; free memory, or lower [[--workers]]")
_NO_PROCESSES = say("the machine ran out of processes; raise its limit (pids.max, pid_max), or lower [[--workers]]")
_NO_FILES = say("the machine ran out of open files; raise its limit (fs.file-max), or lower [[--workers]]")


class _Counter(NamedTuple):
    """A counter in a file of /proc or /sys, and the error message to give if it rises."""

    path: str
    pattern: re.Pattern[bytes]
    message: str

    def read(self) -> int | None:
        match = self.pattern.search(read_file(self.path))
        return int(match[1]) if match else None


class MachineWatch:
    """Watches the machine while one command runs. `directory` has the command's files; ``None`` for a tmpfs."""

    def __init__(self, directory: Path | None) -> None:
        self._directory = directory
        self._initial_counts = {counter: counter.read() for counter in _counters(int(time.monotonic()))}
        self._shortage = self._disk_shortage()

    def sample(self) -> None:
        """Check for shortages that no counter records, such as a full disk. Raises `Shortage` if one was ever seen."""
        self._shortage = self._shortage or self._disk_shortage() or _process_or_file_shortage()
        if self._shortage is not None:
            raise Shortage(self._shortage)

    def finish(self) -> None:
        """Raise `Shortage` if the machine has run out of anything since the watch began."""
        for counter, initial_count in self._initial_counts.items():
            if initial_count is not None and (counter.read() or 0) > initial_count:
                raise Shortage(counter.message)
        if (shortage := self._shortage or self._disk_shortage()) is not None:
            raise Shortage(shortage)

    def _disk_shortage(self) -> str | None:
        if self._directory is None or not is_disk_full(os.fsencode(self._directory)):
            return None
        return "the disk of the temporary directory is full; make room, or name a larger one in TMPDIR"


def _process_or_file_shortage() -> str | None:
    """An error message if the machine is close to its limit on processes or on open files; otherwise ``None``."""
    threads = _ALL_THREADS.search(read_file("/proc/loadavg"))
    limits = [int(text) for name in ("pid_max", "threads-max") if (text := read_file(f"/proc/sys/kernel/{name}"))]
    if threads and limits and int(threads[1]) > _FULL_FRACTION * min(limits):
        return _NO_PROCESSES
    files = read_file("/proc/sys/fs/file-nr").split()  # open, unused, maximum
    if files and int(files[0]) > _FULL_FRACTION * int(files[-1]):
        return _NO_FILES
    return None


@functools.lru_cache(maxsize=1)
def _counters(_second: int) -> tuple[_Counter, ...]:
    """This process's counters. `_second` expires the cache, because the process may be moved to another cgroup."""
    return _oom_counter(), *_fork_counters()


def _oom_counter() -> _Counter:
    """The count of out-of-memory kills. Our cgroup's is preferred, because the machine's includes other containers."""
    files = (
        *(group / "memory.events.local" for group in own_cgroups(CGROUP_V2)),
        *(group / "memory.oom_control" for group in own_cgroups("memory")),
    )
    counters = (_Counter(str(file), _OOM_KILLS, _NO_MEMORY) for file in files)
    machine_wide = _Counter("/proc/vmstat", _OOM_KILLS, _NO_MEMORY)
    return next((counter for counter in counters if counter.read() is not None), machine_wide)


def _fork_counters() -> Iterator[_Counter]:
    """Depending on the kernel, a refused fork counts in the cgroup with the limit, or in the process's own."""
    for controller in (CGROUP_V2, "pids"):
        limits = {group: text for group in own_cgroups(controller) if (text := read_file(f"{group}/pids.max"))}
        limited_groups = [group for group, text in limits.items() if text.strip() != b"max"]
        if limited_groups:
            innermost_group = next(iter(limits))
            for group in {innermost_group, *limited_groups}:
                name = "pids.events.local" if (group / "pids.events.local").exists() else "pids.events"
                yield _Counter(str(group / name), _REFUSED_FORKS, _NO_PROCESSES)
