"""Estimates how many episodes this machine can keep open at once, from its limit of open files and its free memory.

Limits: the memory of running commands is not counted, and neither are workspaces in a temporary directory in RAM.
"""

from __future__ import annotations

import resource
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from typing import NamedTuple

import psutil

from halo_forge.sandbox.cgroups import own_cgroups
from halo_forge.sandbox.environment import MEBIBYTE, most_open_files

_SPARE_FILES = 128  # for the run's own files, and for its engine
_FILES_PER_WORKER = 32  # for two commands and a verdict at once
_SPARE_MB = 512
# For cgroups v2 and v1: the folder, the files of the limit and of the usage, and the key of the page cache.
_CGROUP_FILES = (
    ("", "memory.max", "memory.current", "file"),
    ("memory", "memory.limit_in_bytes", "memory.usage_in_bytes", "total_cache"),
)


class EpisodeFootprint(NamedTuple):
    """The open files and the memory of one episode, in whichever sandbox needs more."""

    files: int
    memory_mb: int


OF_A_SHELL = EpisodeFootprint(files=10, memory_mb=16)
# With an agent program in Node.js or Python, before its conversation grows.
OF_A_PROGRAM = EpisodeFootprint(files=24, memory_mb=200)


@dataclass(frozen=True, slots=True)
class EpisodeCapacity:
    """How many episodes fit at once. `limit` says why, such as "only 900 MB of memory are free"."""

    episodes: int
    limit: str


def room(workers: int, needs: EpisodeFootprint = OF_A_SHELL, *, memory_share: float = 1.0) -> EpisodeCapacity:
    """How many episodes fit on this machine, if `workers` of them are judged at once. One episode always fits.

    Args:
        memory_share: the part of the memory that is this process's, if others keep episodes too.
    """
    files, memory_mb = most_open_files(), free_memory() // MEBIBYTE
    usable = files - _SPARE_FILES
    # With fewer episodes than workers, only that many workers are busy.
    by_files = max((usable - _FILES_PER_WORKER * workers) // needs.files, usable // (needs.files + _FILES_PER_WORKER))
    by_memory = int(memory_share * (memory_mb - _SPARE_MB)) // needs.memory_mb
    if by_memory < by_files:
        return EpisodeCapacity(max(1, by_memory), f"only {memory_mb:,} MB of memory are free")
    remedy = "; raise it (ulimit -Hn)" if files == resource.getrlimit(resource.RLIMIT_NOFILE)[1] else ""
    return EpisodeCapacity(max(1, by_files), f"the limit of open files is {files:,}{remedy}")


def free_memory() -> int:
    """The bytes that this process can still get. In a container, the machine's figure is often far too high."""
    return max(0, min([psutil.virtual_memory().available, *_free_in_cgroups()]))


def _free_in_cgroups() -> Iterator[int]:
    for folder, limit, usage, cache in _CGROUP_FILES:
        for group in own_cgroups(folder):
            with suppress(OSError, ValueError, KeyError):  # there is no such group, or its limit is "max"
                statistics = dict(map(str.split, (group / "memory.stat").read_text().splitlines()))
                used = int((group / usage).read_text()) - int(statistics[cache])
                yield int((group / limit).read_text()) - used
