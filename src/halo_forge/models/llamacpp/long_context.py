"""Sizes the context for very long conversations. Its length matters more than the number of slots."""

from __future__ import annotations

from dataclasses import replace

from halo_forge.models.llamacpp import kv_cache
from halo_forge.models.llamacpp.build import ServerPlan, usable_gpu_bytes
from halo_forge.models.llamacpp.options import UBATCH
from halo_forge.models.llamacpp.shared_memory import with_available_memory
from halo_forge.models.weights.gguf import GGUFHeader, file_size
from halo_forge.sandbox.cgroups import free_memory

_STEP = 8192  # so that a little more or less free memory rarely gives another context
_MASK_BYTES = 6  # for each token of the context and of a batch: the attention mask in float32 and in float16
_CARD_FRACTION = 0.9  # of the memory that the weights leave free
_SHARED_FRACTION = 0.5  # of main memory, which compilers and tests need too


def room_for_context(plan: ServerPlan, header: GGUFHeader, context: int) -> int:
    """The memory that GPUs need beside the weights to get this `context`, in the user's slots or else in one."""
    cache = (plan.options.slots or 1) * kv_cache.slot_bytes(header, context, plan.options, on_gpu=True)
    return int((cache + _mask_bytes(plan, context)) / _CARD_FRACTION)


def _mask_bytes(plan: ServerPlan, context: int) -> int:
    return _MASK_BYTES * context * (plan.options.ubatch_size or UBATCH)


def with_long_context(plan: ServerPlan, header: GGUFHeader) -> ServerPlan:
    """`plan` with as much of the model's context as fits beside the weights, and with no more slots than then fit."""
    if plan.options.flash_attention is False:  # the compute buffer would grow faster than the cache
        return plan
    has_own_memory = bool(plan.gpus) and not plan.gpus[0].is_integrated
    free = usable_gpu_bytes(with_available_memory(plan.gpus)) if plan.gpus else free_memory()
    budget = (_CARD_FRACTION if has_own_memory else _SHARED_FRACTION) * (free - file_size(plan.path))

    for context in range(header.context_length or 0, plan.context, -_STEP):
        slot = kv_cache.slot_bytes(header, context, plan.options, on_gpu=bool(plan.gpus))
        if not has_own_memory:
            slot += kv_cache.checkpoint_bytes(header, context, plan.options)
        slots = int((budget - _mask_bytes(plan, context)) / max(1, slot))
        if slots >= (plan.options.slots or 1):
            return replace(plan, context=context, slots=min(slots, plan.slots))
    return plan
