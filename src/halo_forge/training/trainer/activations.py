"""Decides whether a training needs gradient checkpointing, which saves memory but costs time.

The activations of a few tokens are measured and scaled up. Unlike a formula, that works for every architecture.
"""

from __future__ import annotations

from typing import Any

import peft
import torch

from halo_forge.training.machine.memory import EAGER_SCORE_BYTES, USABLE_MEMORY_SHARE, loss_bytes
from halo_forge.training.machine.resources import OPTIMISER_COPIES

_MEASURED_TOKENS = 64  # linear attention works on chunks of this length


def needs_checkpointing(model: Any, sequences: float, length: int, free_bytes: int) -> bool:
    """Whether the activations of a batch of this shape would not fit into memory without checkpointing."""
    config = model.config.get_text_config()
    needed = OPTIMISER_COPIES * sum(weights.nbytes for weights in model.parameters() if weights.requires_grad)
    needed += loss_bytes(sequences * length, config.vocab_size, model.device.type)
    has_dropout = getattr(config, "attention_dropout", 0) or getattr(config, "attn_pdrop", 0)
    # The CPU's fused kernel has no dropout.
    if config._attn_implementation == "eager" or (has_dropout and model.device.type == "cpu"):
        heads = getattr(config, "num_attention_heads", 0)  # Mamba has none
        needed += EAGER_SCORE_BYTES * sequences * config.num_hidden_layers * heads * length**2
    # PEFT adds an adapter to a copy of the experts. If those copies do not fit, even the measurement would not.
    copies = sum(
        layer.get_param().nbytes for layer in model.modules() if isinstance(layer, peft.tuners.lora.ParamWrapper)
    )
    if needed + copies > USABLE_MEMORY_SHARE * free_bytes:
        return True
    tokens = min(length, _MEASURED_TOKENS)
    per_token = max(0, _saved_tensor_bytes(model, tokens) - copies) / tokens
    return bool(needed + copies + sequences * length * per_token > USABLE_MEMORY_SHARE * free_bytes)


def _saved_tensor_bytes(model: Any, tokens: int) -> int:
    """The size of the tensors, besides the weights, that a forward pass keeps for the backward pass."""
    weight_pointers = {parameter.untyped_storage().data_ptr() for parameter in model.parameters()}
    saved_sizes: dict[int, int] = {}

    def count(tensor: Any) -> Any:
        storage = tensor.untyped_storage()
        if storage.data_ptr() not in weight_pointers:
            saved_sizes[storage.data_ptr()] = storage.nbytes()
        return tensor.detach()  # the tensor itself would form a reference cycle with its graph

    with torch.autograd.graph.saved_tensors_hooks(count, lambda tensor: tensor):
        model(input_ids=torch.arange(tokens, device=model.device)[None], use_cache=False)
    return sum(saved_sizes.values())
