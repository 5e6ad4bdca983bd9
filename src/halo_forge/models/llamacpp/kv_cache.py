"""Compute from a GGUF header how much memory llama.cpp allocates for the context of one slot.

Each layer counts by its kind: full attention, a sliding window, another layer's cache, or a recurrent state. Both
engines leave ``swa_full`` off, so a sliding window keeps only its own tokens and one batch.

Limits: a layer of unknown kind counts as full attention. Compute buffers are not included.
"""

from __future__ import annotations

import math

from halo_forge.models.llamacpp.options import CACHE_BYTES, UBATCH, LlamaOptions
from halo_forge.models.weights.gguf import GGUFHeader

# To go back in a prompt, llama.cpp keeps copies of a slot's windows and recurrent states in main memory, by default 32.
# A conversation only goes back to the end of its last prompt, where llama.cpp makes two.
CONTEXT_CHECKPOINTS = 2
_PADDING = 256  # a cache holds a multiple of this many tokens
_STATE_BYTES = 4  # a recurrent state is always float32
# Architectures whose files need not say which layers have a sliding window -> every n-th layer has full attention.
_FULL_ATTENTION_EVERY = {"gemma2": 2, "gemma3": 6, "gemma3n": 5, "gpt-oss": 2, "cohere2": 4, "olmo2": 4}


def slot_bytes(header: GGUFHeader, context: int, options: LlamaOptions, *, on_gpu: bool) -> int:
    """The size of the KV cache and the recurrent states for one slot of `context` tokens."""
    number_bytes, batch = CACHE_BYTES[options.cache_type or "f16"], options.ubatch_size or UBATCH
    flash_attention = on_gpu if options.flash_attention is None else options.flash_attention

    layers = [_Layer(header, index) for index in range(header.layers - 1)]
    # Without flash attention, llama.cpp gives every layer room for the widest values of any layer.
    min_value_width = 0 if flash_attention else max((layer.width("value") for layer in layers), default=0)
    total = 0.0
    for layer in layers:
        if layer.is_recurrent:
            total += layer.state_size * _STATE_BYTES
        elif layer.has_own_cache:
            tokens = min(context, layer.window + batch) if layer.window else context
            width = layer.width("key")
            if not layer.hparam("attention.key_length_mla"):  # latent attention (MLA) stores no separate values
                width += max(layer.width("value"), min_value_width)
            total += math.ceil(tokens / _PADDING) * _PADDING * width * number_bytes
    return int(total)


def checkpoint_bytes(header: GGUFHeader, context: int, options: LlamaOptions) -> int:
    """The main memory for the context checkpoints of one slot; 0 if all layers have full attention."""
    number_bytes = CACHE_BYTES[options.cache_type or "f16"]
    total = 0.0
    for layer in (_Layer(header, index) for index in range(header.layers - 1)):
        if layer.is_recurrent:
            total += layer.state_size * _STATE_BYTES
        elif layer.has_own_cache:
            total += min(context, layer.window) * (layer.width("key") + layer.width("value")) * number_bytes
    return int(CONTEXT_CHECKPOINTS * total)


def has_sliding_window(header: GGUFHeader) -> bool:
    return any(_Layer(header, index).window for index in range(header.layers - 1))


class _Layer:
    def __init__(self, header: GGUFHeader, index: int) -> None:
        self._header, self._index = header, index

    def hparam(self, name: str, default: int = 0) -> int:
        """A hyperparameter, which the file stores either as one value or as an array with one value per layer."""
        key = f"{self._header.architecture}.{name}"
        per_layer = self._header.arrays.get(key, ())
        value = per_layer[self._index] if self._index < len(per_layer) else self._header.values.get(key)
        return value if isinstance(value, int) else default

    @property
    def heads(self) -> int:
        return self.hparam("attention.head_count_kv", self.hparam("attention.head_count", 1))

    def width(self, kind: str) -> int:
        """The number of elements per token in this layer's keys or values. `kind` is ``key`` or ``value``."""
        default_length = self.hparam("embedding_length") // max(self.hparam("attention.head_count"), 1)
        length = self.hparam(f"attention.{kind}_length", default_length)
        if self.window:
            length = self.hparam(f"attention.{kind}_length_swa", length)
        return self.heads * length

    @property
    def window(self) -> int:
        """The size of the layer's sliding window in tokens; 0 for full attention."""
        architecture, name = self._header.architecture, "attention.sliding_window_pattern"
        if f"{architecture}.{name}" in self._header.arrays:
            is_sliding = bool(self.hparam(name))
        else:
            is_sliding = not self._is_every_nth_layer(self.hparam(name, _FULL_ATTENTION_EVERY.get(architecture, 1)))
        return self.hparam("attention.sliding_window") if is_sliding else 0

    @property
    def has_own_cache(self) -> bool:
        """False for the last layers if they share the cache of earlier ones, or are for multi-token prediction."""
        layers_without_cache = self.hparam("attention.shared_kv_layers") + self.hparam("nextn_predict_layers")
        return self.heads > 0 and self._index < self.hparam("block_count", 1) - layers_without_cache

    @property
    def is_recurrent(self) -> bool:
        is_recurrent_by_default = not self._is_every_nth_layer(self.hparam("full_attention_interval", 1))
        return not self.heads or bool(self.hparam("attention.recurrent_layers", is_recurrent_by_default))

    @property
    def state_size(self) -> int:
        """The number of elements in the state of a recurrent layer: its convolution plus its state space."""
        inner, state = self.hparam("ssm.inner_size"), self.hparam("ssm.state_size")
        channels = inner + 2 * self.hparam("ssm.group_count") * state
        return max(self.hparam("ssm.conv_kernel") - 1, 0) * channels + inner * state

    def _is_every_nth_layer(self, period: int) -> bool:
        return period > 0 and (self._index + 1) % period == 0
