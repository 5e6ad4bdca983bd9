"""Engine ``transformers``: directories, hub ids and LoRA adapters, through torch.

The sampling loop is in `models.decoding.generation_loop`. Nothing is padded: each prompt is processed separately, and
in a step each sequence has its own position. The `generate` method of transformers can do neither, and draws all
samples from one random stream.

Each sample has its own random numbers, and its row in the batch affects rounding as little as possible (see `slots`).
The last bits may still depend on it: on CPUs, Intel's MKL rounds differently depending on the memory address of its
input. So `ModelInfo.deterministic` is false.

A model with layers that `slots` cannot run, such as Mamba's, falls back to `generate`.

Limits: one device, and causal models. CUDA and ROCm are used if torch finds them, but are untested. A sample's text
ends before EOS, but its token ids include EOS.
"""

from __future__ import annotations

import math
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import torch
import transformers

from halo_forge.errors import ModelError
from halo_forge.models.base import SamplingSettings, common_prefix_len
from halo_forge.models.decoding.generation_loop import DecoderEngine
from halo_forge.models.hardware.layout import gpu_dtype
from halo_forge.models.prompts.prompting import max_sequence_length
from halo_forge.models.transformers.describe import describe, read_config
from halo_forge.models.transformers.generate import BatchGenerator
from halo_forge.models.transformers.load import (
    as_sampled,
    choose_device,
    cpu_dtype,
    has_fast_bfloat16,
    load,
    placement_on,
    read_prompt_tokenizer,
    usable_memory,
)
from halo_forge.models.transformers.sizing import this_machine
from halo_forge.models.transformers.slots import ROWS, PrefilledCache, TorchSlots, prefill, unsupported_reason
from halo_forge.models.weights.description import UNMERGED, ModelDescription
from halo_forge.models.weights.directories import resolve

_MAX_SLOTS = {"cpu": 64, "cuda": 256}
_MIN_SHARED_TOKENS = 256  # a shorter prefix that is shared with the previous prompt is not reused
# Of `usable_memory` once the weights are loaded, for the keys and values of all slots. A step needs the rest of a GPU.
_KV_FRACTION = {"cpu": 0.25, "cuda": 0.7}
_TYPICAL_LENGTH = 512  # tokens of a prompt with its answer. Longer ones leave some slots empty


class TransformersEngine(DecoderEngine):
    def __init__(
        self,
        path: Path,
        settings: SamplingSettings,
        longest_prompt: int,
        *,
        name: str | None = None,
        source: str | None = None,
        dtype: str | None = None,
        adapter: str | None = None,
        slots: int | None = None,
        longest_answer: int | None = None,
    ) -> None:
        """Read configuration and tokenizer; the weights are loaded with the first sample.

        Args:
            source: where the model came from, for the result file; by default the path.
            dtype: name of a torch data type; by default chosen by device and weights.
            adapter: ``merged`` unpacks a base in 4 bits and merges its adapter, as for any other base.
            slots: number of concurrent samples; by default as many as are fast and fit into memory.

        The other arguments are fields of `halo_forge.models.registry.EngineRequest`.
        """
        weights = resolve(path)
        config = read_config(weights)
        why_not_in_slots = unsupported_reason(config, linear=True)
        if getattr(config, "is_encoder_decoder", False):
            raise ModelError(f"engine transformers cannot run {path}: {why_not_in_slots}; give a causal language model")
        device = choose_device()
        sampled = as_sampled(weights, describe(weights), device, merges=adapter == "merged")
        is_packed = sampled.format is not None
        self.description = sampled
        dtype = dtype or _default_dtype(sampled, device)

        tokenizer = read_prompt_tokenizer(weights, settings, path)
        version = f"{transformers.__version__}, torch {torch.__version__}"
        runs_as = [f"{device} {dtype}", *([UNMERGED] if is_packed and weights.adapters else [])]
        info = weights.info(name, source, "transformers", version, *runs_as)
        self.on_processors = device == "cpu"
        self.device = device
        self.placement = placement_on(device)
        max_length = max_sequence_length(longest_prompt // 2, settings, longest_answer)  # assumes two bytes per token

        def load_decoder() -> _TorchDecoder | BatchGenerator:
            model = load(weights, device, dtype, keep_quantized=is_packed)
            if why_not_in_slots is not None:
                return BatchGenerator(model, slots, why_not_in_slots)
            return _TorchDecoder(model, max_length, slots)

        super().__init__(info, tokenizer, sampled.context, load_decoder)


def _default_dtype(model: ModelDescription, device: str) -> str:
    if device != "cpu":
        return gpu_dtype(model, this_machine().cards[0], "transformers")
    return "bfloat16" if model.gains_from_bfloat16 and has_fast_bfloat16(device) else cpu_dtype(model)


@dataclass(slots=True)
class _TorchDecoder:
    _model: Any
    _max_length: int  # tokens of the longest sequence
    _slot_count: int | None  # number of slots; `None` means as many as are fast and fit into memory
    _last_prompt: tuple[list[int], PrefilledCache] | None = None  # the last prompt's tokens and KV cache
    _max_bytes: float = math.inf  # for the cache of all slots

    def prefill(self, tokens: list[int]) -> PrefilledCache:
        start = self._take_shared_prefix(tokens)
        prompt: PrefilledCache = prefill(self._model, tokens, start)
        self._last_prompt = tokens, prompt
        return prompt

    def _take_shared_prefix(self, tokens: list[int]) -> PrefilledCache | None:
        """The KV cache of the prefix that `tokens` share with the last prompt. Returns ``None`` if it is too short."""
        last, self._last_prompt = self._last_prompt, None
        if last is None:
            return None
        last_tokens, last_cache = last
        shared = common_prefix_len(tokens[:-1], last_tokens)  # at least one token has to be left to compute
        return last_cache.first(shared) if shared >= _MIN_SHARED_TOKENS else None

    def slots(self, prompt: PrefilledCache) -> TorchSlots:
        if self._slot_count is not None:
            return TorchSlots(self._model, self._slot_count)
        device = self._model.device.type
        torch.cuda.empty_cache()  # the slots of an earlier call would count as used
        self._max_bytes = _KV_FRACTION[device] * usable_memory(device)
        memory_limit = int(self._max_bytes / prompt.slot_bytes(min(self._max_length, _TYPICAL_LENGTH)))
        count = min(_MAX_SLOTS[device], max(1, memory_limit))
        return TorchSlots(self._model, count - count % ROWS if count > ROWS else count, self._max_bytes)

    def fewer_slots(self, count: int) -> TorchSlots:
        self._last_prompt = None
        torch.cuda.empty_cache()  # does nothing without a GPU
        self._max_bytes /= 2
        return TorchSlots(self._model, count, self._max_bytes)

    def close(self) -> None:
        self._model = self._last_prompt = None
        torch.cuda.empty_cache()
