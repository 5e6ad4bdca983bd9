"""Estimates the memory of a training, and checks the disk space of a whole run. No weights are loaded."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import Any

from halo_forge._util.cache import free_bytes
from halo_forge._util.text import format_bytes
from halo_forge.errors import UserError, pluralise
from halo_forge.models.directories import resolve
from halo_forge.training.enums import KeepMerged

OPTIMISER_COPIES = 3  # adapter-sized tensors: the gradient, and AdamW's two moments
_LOGIT_BYTES = 12  # a logit, its softmax and its gradient, in float32
_VOCABULARY_CHUNK = 32_768  # TRL computes the loss for this many vocabulary entries at a time
_LIBRARY_BYTES = 2.5e9  # torch and its workspaces, in the training process and in its parent
_WEIGHT_FACTOR = 1.15  # adds the adapter with its optimiser, and the layer that is being merged
_LAYER_VECTORS = 40  # the activations of the current layer, in hidden-size vectors per token
_MAX_MERGED = 3  # with `KeepMerged.CHOSEN`: the best cycle so far, the one before the newest, and the newest


def loss_bytes(tokens: int, vocabulary: int) -> int:
    return tokens * min(vocabulary, _VOCABULARY_CHUNK) * _LOGIT_BYTES


def training_memory(base: Path, tokens: int) -> tuple[float, float]:
    """Roughly the bytes for training on `tokens` at once, in bfloat16 and in float32, with gradient checkpointing."""
    parameters, config = _parameters_and_config(base)
    text_config = config.get_text_config()
    if not hasattr(text_config, "hidden_size"):
        raise UserError(f"the model type {config.model_type} has no hidden_size, which training needs; choose another")
    activations = tokens * text_config.hidden_size * (text_config.num_hidden_layers + _LAYER_VECTORS)
    floats = _WEIGHT_FACTOR * parameters + activations
    overhead = _LIBRARY_BYTES + loss_bytes(tokens, text_config.vocab_size)
    return 2 * floats + overhead, 4 * floats + overhead


@dataclass(frozen=True, slots=True)
class DiskNeeds:
    """What the unfinished trainings of a run will write. Sizes are in bytes.

    Attributes:
        model, adapter, exported: the size of one model's merged weights, of one adapter, and of the largest GGUF file.
        merged_already: the number of merged models that the run has now.
    """

    trainings: int
    model: int
    adapter: int = 0
    exported: int = 0
    keep: KeepMerged = KeepMerged.ALL
    merged_already: int = 0

    def total(self, keep: KeepMerged) -> int:
        """Roughly the peak disk use in bytes, with this value of ``--keep-merged``."""
        merged = self.trainings
        if keep is KeepMerged.CHOSEN:
            merged = min(merged, max(1, _MAX_MERGED - self.merged_already))
        checkpoints = 2 * OPTIMISER_COPIES  # a new one is written before the old one is deleted
        return merged * self.model + (self.trainings + checkpoints) * self.adapter + self.exported

    def check(self, root: Path) -> None:
        """Raise `UserError` if the disk of `root` is too small."""
        free, needed = free_bytes(root), self.total(self.keep)
        if free >= needed or not self.trainings:
            return
        advice = "make room, or choose another --output"
        if free >= self.total(KeepMerged.CHOSEN):  # never for a single training, such as that of SFT
            advice = f"add --keep-merged chosen, {advice}"
        models = pluralise(self.trainings, "trained model")
        raise UserError(
            f"{root} has room for {format_bytes(free)}, and {models} will need {format_bytes(needed)}; {advice}"
        )


def model_bytes(base: Path) -> int:
    """The size of a model that is trained from `base`. It is not quantised, even if the base is."""
    from halo_forge.models.transformers.load import stored_dtype

    parameters, config = _parameters_and_config(base)
    return int(parameters * stored_dtype(config).itemsize)


def _parameters_and_config(base: Path) -> tuple[float, Any]:
    from halo_forge.models.transformers.load import count_parameters, float32_bytes, read_config

    weights = resolve(base)
    config = read_config(weights)
    if config.dtype is None:  # then the size of the files does not tell
        return count_parameters(weights, config), config
    return float32_bytes(weights, config) / 4, config
