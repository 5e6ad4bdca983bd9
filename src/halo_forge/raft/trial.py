"""Tries one training step before a run starts, so that a fault shows at once and not after hours of sampling."""

from __future__ import annotations

import tempfile
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path

from halo_forge._util.cache import free_bytes
from halo_forge.errors import TrainingError, UserError
from halo_forge.models.directories import resolve, weight_bytes
from halo_forge.models.hub import fetch
from halo_forge.raft.examples import Example, write_examples
from halo_forge.raft.phases import Trainer
from halo_forge.raft.plan import CyclePaths, Plan

# Short, so that only a model that cannot be trained at all is refused. These ids are in every vocabulary.
_EXAMPLE = Example(prompt=tuple(range(10, 14)), answer=tuple(range(14, 18)))


def try_training(trainer: Trainer, plan: Plan, root: Path) -> None:
    """Run one training step to check packages, GPUs, weights and memory, and check the disk space under `root`.

    Raises:
        UserError: training would fail. Nothing is left behind.
    """
    base, settings = plan.base, plan.training
    check_enough_steps(plan)
    checked_model_bytes(base, root)
    with tempfile.TemporaryDirectory(prefix="halo-forge-trial-") as folder:
        paths = CyclePaths(Path(folder))
        write_examples(paths.examples, [_EXAMPLE] * settings.batch)
        try:
            replace(trainer, measuring=lambda _: nullcontext()).train(base, paths, settings, trial=True)
        except TrainingError as error:
            last = paths.log.read_text(errors="replace").strip().rpartition("\n")[2]
            raise UserError(str(error).replace(f"see {paths.log}", last)) from None


def check_enough_steps(plan: Plan) -> None:
    """Raise `UserError` if no selection of samples could be enough to train on."""
    most = len(plan.train) * min(plan.rules.per_problem, plan.drawn.samples)
    try:
        plan.training.planned_steps(most)
    except TrainingError as error:
        raise UserError(f"even if every sample is right, {error}") from None


def checked_model_bytes(base: Path, root: Path) -> int:
    """The size of a trained model. Raises `UserError` if there is no room for one under `root`."""
    needed = weight_bytes(resolve(base, fetch).base)
    free = free_bytes(root)
    if free < needed:
        raise UserError(
            f"{root} has room for {free / 1e9:.1f} GB, and each trained model takes {needed / 1e9:.1f} GB; make room, "
            "or choose another --output"
        )
    return needed
