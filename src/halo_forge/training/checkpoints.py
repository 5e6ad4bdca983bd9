"""Decides which checkpoint an interrupted training resumes from. TRL writes and loads the checkpoints themselves.

A checkpoint counts only if it was written completely, and for the same model files, examples and settings.
"""

from __future__ import annotations

import json
import os
import shutil
from dataclasses import asdict, dataclass
from functools import cached_property
from pathlib import Path

from halo_forge._util.caching.cache import file_sha256
from halo_forge.errors import StoreError
from halo_forge.legacy.trainings import upgraded_checkpoint
from halo_forge.models.weights.directories import resolve
from halo_forge.store import files
from halo_forge.store.lines import encode_document
from halo_forge.training import done_marker
from halo_forge.training.examples.tokenized import read_examples
from halo_forge.training.job import Job, TrainingStep, TrainSettings
from halo_forge.types import JSONObject

CHECKPOINTS = "trainer"  # their folder
_RECORD_FILE = "halo-forge.json"
_TARGET_CHECKPOINTS = 20  # per training, within the interval limits below
_MIN_INTERVAL, _MAX_INTERVAL = 5, 50  # steps between two checkpoints


@dataclass(frozen=True, slots=True)
class Checkpoint:
    """A training's state after some steps, with the tokens (``None`` if not counted) and the time of those steps.

    Attributes:
        batch_parts: in how many parts a batch is sorted. It decides the order of the examples, so a training keeps it.
    """

    directory: Path
    steps: tuple[TrainingStep, ...]
    tokens: int | None
    seconds: float
    batch_parts: int = 1


def interval(steps: int) -> int:
    """The steps between two checkpoints."""
    return min(_MAX_INTERVAL, max(_MIN_INTERVAL, steps // _TARGET_CHECKPOINTS))


class Checkpoints:
    """The checkpoints of one job."""

    def __init__(self, job: Job) -> None:
        self.folder = job.place.absolute() / CHECKPOINTS  # TRL would expand a leading ~
        self._job = job

    @cached_property
    def _identity(self) -> JSONObject:
        base = resolve(self._job.base)
        return {
            "base": [base.sha256(), base.config_sha256()],
            "examples": file_sha256(self._job.examples),
            "settings": self._job.settings.as_json() | {"micro_batch": None},  # may be lowered if memory runs out
            "left_out": self._admitted.count(False),
        }

    @cached_property
    def _admitted(self) -> list[bool]:
        return [self._job.admits(len(example.input_ids)) for example in read_examples(self._job.examples)]

    def latest(self) -> Checkpoint | None:
        """The intact checkpoint with the most steps; ``None`` if there is none."""
        candidates = []
        for directory in self.folder.glob("checkpoint-*"):
            try:
                done_marker.verify(directory)
            except (StoreError, OSError):  # it is incomplete or damaged
                continue
            stored = json.loads((directory / _RECORD_FILE).read_bytes())
            record = upgraded_checkpoint(stored, os.path.abspath(self._job.base), self._identity["base"])
            if self._comparable(record["job"]) == self._comparable(self._identity):
                steps = tuple(TrainingStep(**step) for step in record["steps"])
                tokens, seconds = record["tokens"], record["seconds"]
                candidates.append(Checkpoint(directory, steps, tokens, seconds, record["batch_parts"]))
        return max(candidates, key=lambda checkpoint: len(checkpoint.steps), default=None)

    def _comparable(self, job: JSONObject) -> JSONObject:
        """A job's identity with the actual numbers of steps and examples in place of the settings that give them."""
        steps = TrainSettings.from_json(job["settings"]).total_steps(sum(self._admitted))
        settings = job["settings"] | {"steps": steps, "exact_steps": None, "max_length": None}
        return job | {"settings": settings}

    def commit(self, checkpoint: Checkpoint) -> None:
        """Mark a checkpoint that TRL has written as complete, and only then delete the others."""
        directory = checkpoint.directory
        record = {"job": self._identity, **asdict(checkpoint)}
        del record["directory"]
        files.atomic_write(directory / _RECORD_FILE, [encode_document(record)])
        done_marker.mark_complete(directory, [name for name in os.listdir(directory) if name != done_marker.NAME])
        self.remove_all_but(checkpoint)

    def remove_all_but(self, kept: Checkpoint | None) -> None:
        """Delete all other checkpoints, including those of other jobs."""
        for directory in self.folder.glob("checkpoint-*"):
            if kept is None or directory != kept.directory:
                shutil.rmtree(directory)
