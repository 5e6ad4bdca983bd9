"""Says how much memory an integrated GPU can really get, which is less than it reports while other programs run.

Vulkan adds up all its heaps. Most of that is main memory that the driver may map (AMD's GTT), whoever holds it now.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from halo_forge.models.llamacpp.build import Gpu
from halo_forge.sandbox.cgroups import free_memory

_DRM = Path("/sys/class/drm")


def with_available_memory(gpus: Sequence[Gpu]) -> list[Gpu]:
    """The GPUs, of which an integrated one has no more than its own memory and what is free of main memory."""
    return [replace(gpu, free_bytes=_available_bytes(gpu)) if gpu.is_integrated else gpu for gpu in gpus]


def _available_bytes(gpu: Gpu) -> int:
    # Where no driver shows the part that the BIOS has set aside, it is at least what exceeds main memory.
    beyond_main_memory = gpu.free_bytes - os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")
    return min(gpu.free_bytes, max(_free_vram(), beyond_main_memory) + free_memory())


def _free_vram() -> int:
    """The free bytes of an AMD GPU's own memory."""
    sizes = [0]
    for device in _DRM.glob("renderD*/device"):
        with suppress(OSError, ValueError):
            total, used = (int((device / f"mem_info_vram_{name}").read_text()) for name in ("total", "used"))
            sizes.append(total - used)
    return max(sizes)
