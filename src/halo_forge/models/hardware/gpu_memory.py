"""Measures the memory of a GPU with torch, also if the GPU shares main memory."""

from __future__ import annotations

import os
from typing import Any

from halo_forge.sandbox.cgroups import free_memory

_UNIFIED_LIMIT = 0.9  # of main memory, for a GPU that shares it. The system and the judge need the rest


def card_memory(card: Any) -> int:
    """An integrated GPU that reports more than main memory has its own part, which the BIOS has set aside."""
    main_memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")
    shares = getattr(card, "is_integrated", False) and card.total_memory <= 1.01 * main_memory
    return int(min(card.total_memory, _UNIFIED_LIMIT * main_memory) if shares else card.total_memory)


def free_gpu_memory() -> int:
    """The bytes that this process can still allocate on its GPU."""
    import torch

    free, card = int(torch.cuda.mem_get_info()[0]), torch.cuda.get_device_properties(0)
    if not getattr(card, "is_integrated", False):
        return free

    # The driver counts the page cache as used, although the kernel gives it up.
    unused = card_memory(card) - int(torch.cuda.memory_reserved())
    return max(0, min(unused, max(free, free_memory())))
