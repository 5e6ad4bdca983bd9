"""Tells the stored results of a training's checkpoints from those of an earlier training that had the same names.

A checkpoint that is still there has the hash of its weights. For a deleted one, the trainer's log decides, since each
checkpoint's log starts with the logs of those before it. Without a log, the other checkpoints are the evidence.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from halo_forge.errors import ModelError
from halo_forge.models.weights.directories import resolve, step_of
from halo_forge.models.weights.trainer_log import continues_log
from halo_forge.store.record import ModelRecord


def of_other_trainings(stored: Mapping[str, ModelRecord], present: Sequence[Path], same_folder: set[str]) -> list[str]:
    """The names of the `stored` checkpoints that do not belong with the `present` ones, which are in order.

    `same_folder` are the names of those that were measured in the folder of the present ones.
    """
    is_same = {path.name: _has_weights(path, stored[path.name]) for path in present if path.name in stored}
    replaced = [name for name, same in is_same.items() if same is False]
    newest, last_step = present[-1], step_of(present[-1]) or 0
    gone = [name for name in stored if name not in is_same and not newest.with_name(name).exists()]

    # A trainer deletes later checkpoints only at its end, to keep the best one, which was then measured with them.
    later = [name for name in gone if (step_of(Path(name)) or 0) > last_step]
    foreign_later = [] if is_same.get(newest.name) else later

    def belongs(name: str) -> bool:
        if (log := stored[name].trainer_log) is not None and (continues := continues_log(newest, log)) is not None:
            return continues
        return not replaced and (any(is_same.values()) or (name in same_folder and not foreign_later))

    return [*replaced, *foreign_later, *(name for name in gone if name not in later and not belongs(name))]


def _has_weights(checkpoint: Path, model: ModelRecord) -> bool | None:
    with suppress(ModelError, OSError):  # its run reports that
        return None if model.sha256 is None else resolve(checkpoint).sha256() == model.sha256
    return None
