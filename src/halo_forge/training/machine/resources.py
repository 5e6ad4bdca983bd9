"""Checks the disk space of a whole run. No weights are loaded."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

from halo_forge._util.caching.cache import free_bytes
from halo_forge._util.text import format_bytes
from halo_forge.errors import UserError, pluralise
from halo_forge.models.weights.directories import resolve
from halo_forge.settings.enums import KeepMerged

OPTIMISER_COPIES = 3  # adapter-sized tensors: the gradient, and AdamW's two moments
_MAX_MERGED = 3  # with `KeepMerged.CHOSEN`: the best cycle so far, the one before the newest, and the newest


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
        fits_with_chosen = free >= self.total(KeepMerged.CHOSEN)  # never for a single training, such as that of SFT
        models = pluralise(self.trainings, "trained model")
        raise UserError(
            f"{root} has room for {format_bytes(free)}, and {models} will need {format_bytes(needed)}; ",
            "add [[--keep-merged chosen]], " if fits_with_chosen else "",
            "make room, or choose another [[--output]]",
        )


def model_bytes(base: Path) -> int:
    """The size of a model that is trained from `base`. It is not quantised, even if the base is."""
    from halo_forge.models.transformers.describe import describe

    return describe(resolve(base)).unpacked_bytes
