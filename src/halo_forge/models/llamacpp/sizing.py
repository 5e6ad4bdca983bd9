"""Chooses how many slots llama.cpp gets, and how much context each has.

llama.cpp allocates its whole cache when it loads a model. So the cache starts with room for short answers, whatever the
token limit, and with no more slots than there are samples. A longer answer doubles the context, which costs slots if
memory is short. They return when the answers are short again.
"""

from __future__ import annotations

import os
import statistics
from collections import deque
from collections.abc import Sequence
from copy import copy
from dataclasses import replace

from halo_forge.errors import ModelError
from halo_forge.models.llamacpp import kv_cache
from halo_forge.models.llamacpp.build import ServerPlan
from halo_forge.models.llamacpp.shared_memory import with_available_memory
from halo_forge.models.weights.gguf import GGUFHeader, file_size
from halo_forge.sandbox.cgroups import free_memory

_CPU_SLOTS, _MAX_GPU_SLOTS = 16, 64  # a slot generates one sample at a time
# Slots share the reading of the weights, but not attention, which takes ever more of a CPU's time as texts get longer.
# More slots than these then gain almost nothing, and make each answer slower.
_CPU_SLOTS_FOR_LONG_TEXTS, _LONG_TOKENS = 8, 2048
_KV_FRACTION = 0.25  # of the machine's memory, for the keys and values of all slots
_FREE_FRACTION = 0.75  # of the available memory that the weights leave
_GPU_KV_FRACTION = 0.5  # of the GPUs' memory that the weights leave free
_DEFAULT_CONTEXT = 4096  # if the file does not give one
_RECENT_ANSWERS = 8


def longest_context(chosen: int | None, needed: int, max_context: int | None) -> int:
    """The most tokens of one slot: the user's choice, or what the longest prompt and answer need."""
    if chosen is None:
        return min(needed, max_context or _DEFAULT_CONTEXT)
    if max_context is not None and chosen > max_context:  # llama.cpp would silently shorten it
        raise ModelError(
            f"[[--engine-option context={chosen}]]: the model has a context of {max_context}; give that or less"
        )
    return chosen


class CacheSizer:
    """Plans the cache of one model for the work that is left.

    Attributes:
        first: the plan with the shortest context, and so with the most slots.
        max_context: the context up to which a slot may grow.
    """

    def __init__(
        self, header: GGUFHeader, first: ServerPlan, max_context: int, *, thinks: bool, grows_cheaply: bool
    ) -> None:
        """`grows_cheaply` says that answers keep their KV caches when the model is loaded again."""
        self._header, self._weight_bytes = header, file_size(first.path)
        self._thinks, self._grows_cheaply = thinks, grows_cheaply
        self._recent: deque[int] = deque(maxlen=_RECENT_ANSWERS)

        # Measured once, because a loaded model takes a part of it.
        total = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")
        left = free_memory() - (0 if first.gpus else self._weight_bytes)
        self._main_memory = min(_KV_FRACTION * total, _FREE_FRACTION * left)
        self._gpu_memory = sum(gpu.free_bytes for gpu in with_available_memory(first.gpus))

        self.max_context = max_context
        self.first = replace(first, slots=first.options.slots or self._useful_slots(first, ()))

    def fixed_to(self, plan: ServerPlan) -> CacheSizer:
        """A sizer that starts with `plan`, and never gives a slot more context."""
        sizer = copy(self)
        sizer.first, sizer.max_context = plan, plan.context
        return sizer

    def note_finished(self, tokens: int) -> None:
        """Remember the length of a finished answer with its prompt."""
        self._recent.append(tokens)

    def plan(self, samples: int | None, unfinished: Sequence[int] = ()) -> ServerPlan:
        """The plan for this many `samples`, if that is known. `unfinished` has the tokens that started answers need."""
        context, needed = self.first.context, max([self._usual_length(), *unfinished])
        while context < min(needed, self.max_context):
            context = min(2 * context, self.max_context)

        plan = replace(self.first, context=context)
        slots = plan.slots
        if plan.options.slots is None and context > self.first.context:
            slots = min(slots, self._useful_slots(plan, unfinished))
        return replace(plan, slots=min(slots, samples or slots))

    def fitting_slots(self, plan: ServerPlan) -> int:
        """How many slots with the context of `plan` have room for their caches and checkpoints."""
        cache = max(1, kv_cache.slot_bytes(self._header, plan.context, plan.options, on_gpu=bool(plan.gpus)))
        checkpoints = kv_cache.checkpoint_bytes(self._header, plan.context, plan.options)
        if not plan.gpus:
            return max(1, int(self._main_memory / (cache + checkpoints)))

        free = self._gpu_memory
        if plan.gpus[0].is_integrated:  # the checkpoints are in the same memory
            cache += checkpoints
        # If the weights do not fit, llama.cpp keeps some layers on the CPU, and each slot moves more of them there.
        gpu_memory = max(_GPU_KV_FRACTION * (free - self._weight_bytes), free / 10)
        return max(1, int(min(gpu_memory / cache, self._main_memory / max(1, checkpoints))))

    def _useful_slots(self, plan: ServerPlan, unfinished: Sequence[int]) -> int:
        if plan.gpus:
            return min(_MAX_GPU_SLOTS, self.fitting_slots(plan))
        lengths = [*self._recent, *unfinished]
        is_long = self._thinks or (bool(lengths) and statistics.median(lengths) > _LONG_TOKENS)
        return min(_CPU_SLOTS_FOR_LONG_TEXTS if is_long else _CPU_SLOTS, self.fitting_slots(plan))

    def _usual_length(self) -> int:
        """The room that the next answers should find. It is generous if outgrowing it would waste their work."""
        if not self._recent:
            return 0
        return statistics.median_low(self._recent) if self._grows_cheaply else max(self._recent)
