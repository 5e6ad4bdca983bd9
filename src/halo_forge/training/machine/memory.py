"""Calculates the memory of a training process from a model's description. No weights are read.

benchmarks/raft/memory.py compares the formula with measurements.
"""

from __future__ import annotations

from bisect import bisect_right
from dataclasses import dataclass, replace
from pathlib import Path

from halo_forge.errors import ModelError
from halo_forge.models.hardware.layout import PROCESS_BYTES, Machine
from halo_forge.models.weights.description import ModelDescription
from halo_forge.models.weights.directories import resolve
from halo_forge.training.job import TrainSettings
from halo_forge.training.machine.resources import OPTIMISER_COPIES

USABLE_MEMORY_SHARE = 0.5  # for activations. The rest of the free memory is for the backward pass and fragmentation
MERGING_MEMORY = 1.25  # to hold a whole model while it is merged, as a multiple of its weights
_TILE_TOKENS, _TILE_VOCABULARY = 4096, 32_768  # TRL computes the loss in tiles of this size
_LOGIT_BYTES = {"cpu": 40, "cuda": 4}  # a GPU's kernel works in place, and a CPU makes about ten float32 copies
_LIBRARY_BYTES = 1.3e9  # torch and its workspaces
_WEIGHT_FACTOR = 1.05  # adds the layer that is being dequantised or merged
_4_BIT_BYTES = 0.52  # with the scales
_MERGING_COPIES = 5  # of the largest matrix in float32, while it is merged and checked
_GATHERED_LAYERS = 3  # with sharded weights: the current layer, the next one, and its buffer
_BACKWARD_LAYERS = 1.5  # the activations of the current layer with their gradients
_OVERHEAD = {"cpu": 0.5, "cuda": 0.0}  # a share of all layers' activations, fitted to the measured peaks
EAGER_SCORE_BYTES = 8  # attention that is not fused saves two float32 numbers for each head and each pair of tokens


def describe_base(base: Path, *, in_4_bits: bool = False) -> ModelDescription:
    """Describe the model that is to be trained. Raises `ModelError` if it can't be trained in this way."""
    from halo_forge.models.transformers.describe import describe

    model = describe(resolve(base))
    check_trainable(model, in_4_bits=in_4_bits)
    return model


def check_trainable(model: ModelDescription, *, in_4_bits: bool) -> None:
    from halo_forge.models.transformers.load import check_4_bits

    if model.why_untrainable is not None:
        raise ModelError(model.why_untrainable)
    if in_4_bits:
        check_4_bits(model)


def loss_bytes(tokens: float, vocabulary: int, device: str) -> int:
    return min(round(tokens), _TILE_TOKENS) * min(vocabulary, _TILE_VOCABULARY) * _LOGIT_BYTES[device]


@dataclass(frozen=True, slots=True)
class Device:
    """Where training will run. `memory` is the free main memory, or all of the smallest used GPU's, in bytes."""

    kind: str
    dtype: str
    memory: int

    @classmethod
    def of(cls, machine: Machine, ranks: int = 1) -> Device:
        if not (used := machine.cards[:ranks]):
            return cls("cpu", "bfloat16" if machine.cpu_has_bfloat16 else "float32", machine.main_memory)
        dtype = "bfloat16" if all(card.has_bfloat16 for card in used) else "float32"
        return cls("cuda", dtype, min(card.memory for card in used))

    @property
    def title(self) -> str:
        return "this machine" if self.kind == "cpu" else "the GPU"

    @property
    def float_bytes(self) -> int:
        return 4 if self.dtype == "float32" else 2


@dataclass(frozen=True, slots=True)
class TrainingMemory:
    """The peak memory of one training process, in bytes."""

    shape: ModelDescription
    device: Device
    settings: TrainSettings
    shards: int = 1  # the number of processes over which the frozen layers are spread

    def on(self, ranks: int, length: int) -> TrainingMemory:
        """The memory of each of several ranks. Sharding is slower, so it is used only if this `length` needs it."""
        fits = self.needed(length, checkpointing=True) <= self.device.memory
        return replace(self, shards=1 if fits else ranks)

    def needed(self, tokens: int, *, checkpointing: bool, length: int | None = None) -> int:
        """For a micro-batch with this many tokens, in examples of this `length`, or else in one."""
        shape, device, weights = self.shape, self.device, self._weights
        layers = max(0, weights - 2 * shape.vocabulary * shape.hidden * device.float_bytes)  # embeddings stay whole
        weights -= layers * max(0, 1 - 1 / self.shards - _GATHERED_LAYERS / shape.layers)
        adapter = 4 * (1 + OPTIMISER_COPIES) * self.settings.rank * shape.adapter_per_rank

        layer = 4 * (9 * shape.hidden + 4 * shape.intermediate)  # also in bfloat16, as the adapter copies its inputs
        scores = EAGER_SCORE_BYTES * shape.heads * (length or tokens) if shape.has_eager_attention else 0
        saved = shape.layers * (shape.hidden * device.float_bytes if checkpointing else layer + scores)
        saved += int(_OVERHEAD[device.kind] * shape.layers * layer)
        step = tokens * (saved + _BACKWARD_LAYERS * (layer + scores))
        step += loss_bytes(tokens, shape.vocabulary, device.kind)
        merging = self._merging_bytes if device.kind == "cpu" else 0
        return int(_LIBRARY_BYTES + adapter + max(_WEIGHT_FACTOR * weights + step, merging))

    @property
    def _weights(self) -> float:
        shape = self.shape
        if not self.settings.load_in_4bit:
            return shape.parameters * self.device.float_bytes

        weights = shape.linear * _4_BIT_BYTES + (shape.parameters - shape.linear) * self.device.float_bytes
        # A publisher may have left further layers in 16 bits. Before the download, the size of the files is not known.
        return max(weights, shape.stored_bytes) if shape.stored_bytes < shape.unpacked_bytes else weights

    @property
    def is_checked_in_float32(self) -> bool:
        """Whether the whole trained model is compared with its merged weights in float32, and not just each layer."""
        shape, device = self.shape, self.device
        if (device.kind, device.dtype) == ("cpu", "bfloat16") and shape.gains_from_bfloat16:
            return False  # that would take more time and memory than a short training
        return MERGING_MEMORY * 4 * shape.parameters <= device.memory

    @property
    def merges_in_files(self) -> bool:
        """Whether the model is merged on the CPU as it is stored, which takes its size in temporary files."""
        shape, device = self.shape, self.device
        if device.kind == "cpu":
            return shape.dtype == "float32" or not self.is_checked_in_float32
        return (self.settings.load_in_4bit or self.shards > 1) and MERGING_MEMORY * shape.unpacked_bytes > device.memory

    @property
    def _unmapped_bytes(self) -> int:
        """The weights that loading has to compute, so that they can't stay in their files, as most experts can't."""
        shape = self.shape
        is_converted = shape.has_adapter or shape.format is not None
        return shape.unpacked_bytes * (shape.parameters if is_converted else shape.experts) // shape.parameters

    @property
    def _merging_bytes(self) -> int:
        return self._unmapped_bytes + _MERGING_COPIES * 4 * self.shape.hidden * self.shape.intermediate

    def main_memory(self, ranks: int) -> int:
        """What a training on GPUs needs beside them, with the command's own process. Mapped files don't count."""
        shape, in_4_bits, loaded = self.shape, self.settings.load_in_4bit, 0.0
        if shape.format is not None and not in_4_bits:  # each rank unpacks the model before it moves it to its card
            loaded = self._weights
        elif self.shards > 1:  # each rank loads the whole model before it keeps its share
            packed = shape.linear * _4_BIT_BYTES if in_4_bits else 0
            loaded = packed + self._unmapped_bytes if shape.dtype == self.device.dtype else self._weights

        merging = shape.vocabulary * shape.hidden * self.device.float_bytes  # the largest tensor that is saved
        if self.merges_in_files:
            merging = self._merging_bytes
        elif shape.format is not None:  # it is unpacked again to be merged, in float32 if the card has room for that
            in_float32 = 4 * shape.parameters
            merging = in_float32 if MERGING_MEMORY * in_float32 <= self.device.memory else shape.unpacked_bytes
        return int(PROCESS_BYTES + max(ranks * (PROCESS_BYTES + loaded), PROCESS_BYTES + merging))

    def expected(self, tokens: int, length: int | None = None) -> int:
        """Like the trainer, this uses gradient checkpointing only if memory is short."""
        loaded, fast = (self.needed(count, checkpointing=False, length=length) for count in (0, tokens))
        is_short = fast - loaded > USABLE_MEMORY_SHARE * (self.device.memory - loaded)
        return self.needed(tokens, checkpointing=is_short or self.shards > 1, length=length)

    def peak_on_cpu(self, tokens: int, length: int) -> int:
        """The whole command's peak: its own process, and the training or else the check and the merge.

        The weights' files are mapped, and count as free memory. So the trainer does without gradient checkpointing as
        long as it can, above all for examples that are shorter than planned. The check holds those files beside a copy.
        If memory is short, the kernel drops mapped pages.
        """
        shape = self.shape
        training = self.needed(tokens, checkpointing=False, length=length)
        copy = 4 * shape.parameters if self.is_checked_in_float32 else shape.unpacked_bytes
        checking = _LIBRARY_BYTES + shape.unpacked_bytes + copy + self._merging_bytes
        least = self.needed(tokens, checkpointing=True, length=length)
        return max(least, int(min(_LIBRARY_BYTES + max(training, checking), self.device.memory)))

    def longest_example(self) -> int:
        """The tokens of the longest example that fits; 0 if none does."""
        lengths = range(1, self.shape.context + 1)
        longest = bisect_right(lengths, self.device.memory, key=lambda n: self.needed(n, checkpointing=True))
        return longest if longest == self.shape.context else longest // 100 * 100
