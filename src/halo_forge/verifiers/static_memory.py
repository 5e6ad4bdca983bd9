"""Lets a native program reserve large arrays, of which only the used part counts as memory.

The limit on its address space makes an allocation fail at once, which some programs rely on. But it also counts memory
that is never touched, so it is lifted for large global arrays, and for a second run after a refused allocation.
"""

from __future__ import annotations

import signal
import struct
from collections.abc import Callable, Iterable
from dataclasses import replace

from halo_forge.sandbox.base import Command, ResourceLimits
from halo_forge.types import Execution, KilledBy, Outcome
from halo_forge.verifiers.base import failure

_ELF_64 = b"\x7fELF\x02\x01"  # little-endian
_FILE_HEADER = struct.Struct("<32xQ16xH")  # e_phoff, e_phnum
_SEGMENT = struct.Struct("<I36xQ8x")  # p_type, p_memsz
_PT_LOAD = 1
_LARGE_SHARE = 0.25  # of the memory limit
_FULL_SHARE = 0.75  # a program that has used more has filled its heap or its stack, and needs no second run
_ALLOCATORS = ("malloc", "calloc", "realloc")  # they return NULL, so the program crashes without a message


def with_room_for_globals(limits: ResourceLimits, files: Iterable[bytes]) -> ResourceLimits:
    """The limits without a cap on the address space, if a program among `files` would fill much of it at its start."""
    reserved_mb = sum(map(_loaded_bytes, files)) >> 20
    return replace(limits, address_space=False) if reserved_mb > _LARGE_SHARE * limits.memory_mb else limits


def run_with_room(run: Callable[[Command], Execution], command: Command, source: str) -> Execution:
    """Run a program, and once more without the limit on its address space if that may have refused an allocation."""
    first, limits = run(command), command.limits
    has_room = (first.peak_rss_mb or 0.0) < _FULL_SHARE * limits.memory_mb
    if not (limits.address_space and has_room and first.killed_by is None and (failed := failure(first, limits))):
        return first

    may_have_null = first.signal == signal.SIGSEGV and any(name in source for name in _ALLOCATORS)
    if failed[0] is not Outcome.MEMORY_LIMIT and not may_have_null:
        return first

    second = run(replace(command, limits=replace(limits, address_space=False)))
    has_ended_well = second.exit_code == 0 and second.killed_by is None
    return second if has_ended_well or second.killed_by is KilledBy.MEMORY else first


def _loaded_bytes(file: bytes) -> int:
    if not file.startswith(_ELF_64):
        return 0
    try:
        start, count = _FILE_HEADER.unpack_from(file)
        segments = _SEGMENT.iter_unpack(file[start : start + count * _SEGMENT.size])
    except struct.error:  # a script that only starts like a program
        return 0
    return sum(size for kind, size in segments if kind == _PT_LOAD)
