"""Finds adapters that have no effect, so that a base model is not measured under a trained model's name unnoticed.

A run refuses them, unless it is part of a training. Only files are read.
`halo_forge.models.transformers.adapters` refuses adapters that do not fit their model.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path

from halo_forge.advice import say
from halo_forge.models.weights.directories import ADAPTER_FILE, Checkpoint, step_of
from halo_forge.types import Caveat

_KIND = "adapter_unused"


def adapter_caveats(weights: Checkpoint) -> Iterator[Caveat]:
    for adapter in weights.adapters:
        if (reason := _why_no_effect(adapter)) is not None:
            advice = say("check how it was saved, or give its base model as [[--model]]")
            yield Caveat(_KIND, f"the adapter {adapter} changes nothing: {reason}", advice)

    inside = () if weights.adapters else sorted(file.parent for file in weights.base.glob(f"*/{ADAPTER_FILE}"))
    for adapter in inside:
        if step_of(adapter) is None:  # a checkpoint is an earlier stage, and no part of the model
            advice = say(f"move it elsewhere if you mean the weights without it, or else give [[--model {adapter}]]")
            yield Caveat(_KIND, f"the adapter {adapter} is not applied", advice)


def _why_no_effect(adapter: Path) -> str | None:
    from gguf.utility import SafetensorsLocal

    config = json.loads((adapter / ADAPTER_FILE).read_bytes())
    if config.get("lora_alpha") == 0 and not config.get("alpha_pattern"):
        return f"its lora_alpha is 0 in {ADAPTER_FILE}"
    try:
        tensors = SafetensorsLocal(adapter / "adapter_model.safetensors").tensors
        # LoRA adds B times A, and B starts at zero.
        others = [tensor for name, tensor in tensors.items() if ".lora_A." not in name]
        is_untrained = bool(others) and not any(tensor.mmap_bytes().any() for tensor in others)
    except (OSError, ValueError):  # another format, or a fault that the engine reports
        return None
    return "all its lora_B weights are zero" if is_untrained else None
