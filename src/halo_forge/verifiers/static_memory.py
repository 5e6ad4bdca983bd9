"""Lets a native program declare large global arrays, of which only the used part counts as memory."""

from __future__ import annotations

import struct
from collections.abc import Iterable
from dataclasses import replace

from halo_forge.sandbox.base import ResourceLimits

_ELF_64 = b"\x7fELF\x02\x01"  # little-endian
_FILE_HEADER = struct.Struct("<32xQ16xH")  # e_phoff, e_phnum
_SEGMENT = struct.Struct("<I36xQ8x")  # p_type, p_memsz
_PT_LOAD = 1
_LARGE_SHARE = 0.25  # of the memory limit


def with_room_for_globals(limits: ResourceLimits, files: Iterable[bytes]) -> ResourceLimits:
    """The limits without a cap on the address space, if a program among `files` would fill much of it at its start."""
    reserved_mb = sum(map(_loaded_bytes, files)) >> 20
    return replace(limits, address_space=False) if reserved_mb > _LARGE_SHARE * limits.memory_mb else limits


def _loaded_bytes(file: bytes) -> int:
    if not file.startswith(_ELF_64):
        return 0
    try:
        start, count = _FILE_HEADER.unpack_from(file)
        segments = _SEGMENT.iter_unpack(file[start : start + count * _SEGMENT.size])
    except struct.error:  # a script that only starts like a program
        return 0
    return sum(size for kind, size in segments if kind == _PT_LOAD)
