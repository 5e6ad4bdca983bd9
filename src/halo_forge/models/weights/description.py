"""The one description of a checkpoint, which the loader and the plans for sampling and for training share.

This needs no torch. `halo_forge.models.transformers.describe` makes the description from a model's files.
"""

from __future__ import annotations

import json
from dataclasses import dataclass, replace
from pathlib import Path

from halo_forge.advice import say
from halo_forge.models.weights.directories import ADAPTER_FILE, MODEL_FILE

BITSANDBYTES = "bitsandbytes"
UNMERGED = "adapter unmerged"  # in `ModelInfo.runs_as`, because a merged adapter gives other texts
# The modules of the kernels that transformers uses if they are installed, and their packages.
KERNEL_PACKAGES = {"fla": "flash-linear-attention", "causal_conv1d": "causal-conv1d", "mamba_ssm": "mamba-ssm"}
_4_BIT_FORMATS = (f"{BITSANDBYTES} nf4", f"{BITSANDBYTES} fp4")
_MODELOPT_FILE = "hf_quant_config.json"  # NVIDIA's older checkpoints name their format only here
_LARGE_MODEL = 1_000_000_000  # parameters
_DTYPE_BYTES = {"float32": 4, "float16": 2, "bfloat16": 2}


@dataclass(frozen=True, slots=True)
class KvCache:
    """What a sequence keeps in the KV cache, in bytes at 16 bits.

    Attributes:
        per_token: for each token, in the layers that attend to all tokens.
        per_window_token: for each of the last `window` tokens, in the layers with sliding or chunked attention.
        state: the recurrent state of linear attention and Mamba, which does not grow.
        heads: the most cards that tensor parallelism can divide the cache among. Further cards hold copies.
    """

    per_token: int = 0
    per_window_token: int = 0
    window: int = 0
    state: int = 0
    heads: int = 1

    def bytes_for(self, tokens: int) -> int:
        return self.state + tokens * self.per_token + min(tokens, self.window) * self.per_window_token


@dataclass(frozen=True, slots=True)
class ModelDescription:
    """A checkpoint's format and sizes. The counts of parameters are 0 if transformers can't build the model.

    Attributes:
        stored_bytes: the base model's weights, as an engine holds them if it does not convert them.
        format: how the weights are quantised, such as ``fp8``, ``awq`` or ``bitsandbytes nf4``; ``None`` if not at all.
        dtype: that of the weights, or if they are quantised, that of the other tensors.
        why_untrainable, why_not_4_bits: the refusal of any training, and of ``--load-in-4bit``.
        has_eager_attention: whether transformers lacks fused attention for it, so that it needs quadratic memory.
        linear, experts: the parameters that bitsandbytes quantises, and those of fused experts, which it does not.
        adapter_per_rank: the parameters of an adapter of rank 1.
        kernels: the modules of `KERNEL_PACKAGES` that would make the model faster on a GPU.
    """

    stored_bytes: int
    format: str | None = None
    dtype: str = "bfloat16"
    can_unpack: bool = True
    has_adapter: bool = False
    why_untrainable: str | None = None
    why_not_4_bits: str | None = None

    context: int = 0
    heads: int = 1
    cache: KvCache = KvCache()
    has_eager_attention: bool = False

    parameters: int = 0
    linear: int = 0
    experts: int = 0
    adapter_per_rank: int = 0
    layers: int = 0
    hidden: int = 0
    intermediate: int = 0
    vocabulary: int = 0
    kernels: tuple[str, ...] = ()

    @property
    def is_bitsandbytes(self) -> bool:
        return self.format is not None and self.format.startswith(BITSANDBYTES)

    @property
    def gains_from_bfloat16(self) -> bool:
        """Whether a CPU with instructions for bfloat16 should use them: they are about three times as fast as float32.

        A small model is quick anyway, and weights of another type would be rounded.
        """
        return self.dtype == "bfloat16" and self.parameters >= _LARGE_MODEL

    @property
    def unpacked_bytes(self) -> int:
        return self.parameters * _DTYPE_BYTES.get(self.dtype, 2)

    @property
    def unpacked(self) -> ModelDescription:
        """The model without its quantisation, as a training saves it."""
        return replace(self, stored_bytes=self.unpacked_bytes, format=None) if self.format and self.parameters else self

    def bytes_in(self, dtype: str) -> int:
        """The size of the weights in an engine that computes in `dtype`."""
        if self.format is not None:
            return self.stored_bytes
        return self.stored_bytes * _DTYPE_BYTES.get(dtype, 2) // _DTYPE_BYTES.get(self.dtype, 2)


def weight_format(directory: Path) -> str | None:
    """`ModelDescription.format` of a directory with full weights."""
    try:
        config = json.loads((directory / MODEL_FILE).read_bytes())
        settings = config.get("quantization_config") or (config.get("text_config") or {}).get("quantization_config")
    except (OSError, ValueError, AttributeError):  # the loader reports a damaged configuration
        return None
    if not isinstance(settings, dict):
        return "modelopt" if (directory / _MODELOPT_FILE).exists() else None

    if settings.get("load_in_4bit"):  # older files of bitsandbytes name no method
        return f"{BITSANDBYTES} {settings.get('bnb_4bit_quant_type', 'fp4')}"
    if settings.get("load_in_8bit"):
        return f"{BITSANDBYTES} int8"
    return str(settings.get("quant_method", "modelopt" if "quant_algo" in settings else "quantised"))


def why_not_4_bits(directory: Path) -> str | None:
    """`ModelDescription.why_not_4_bits` of a model's or an adapter's directory."""
    if (directory / ADAPTER_FILE).is_file():
        return say(f"[[--load-in-4bit]]: {directory} is an adapter; give a model with merged weights")
    if (name := weight_format(directory)) not in (None, *_4_BIT_FORMATS):
        return say(f"[[--load-in-4bit]]: the model has {name} weights; give the model that they were made from")
    return None
