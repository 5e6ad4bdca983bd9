"""Runs a whole training of one step before a run starts, as a smoke test: train, check, merge, save, load and export.

An error then shows at once, and not after hours of sampling and training.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from tempfile import NamedTemporaryFile

from halo_forge.advice import say
from halo_forge.errors import TrainingError, UserError, convert_errors, last_line
from halo_forge.host import log_folder
from halo_forge.models.hardware.cards import card_count, chosen_count
from halo_forge.models.weights.directories import weight_bytes
from halo_forge.settings.enums import References
from halo_forge.store import files
from halo_forge.training.examples.tokenized import Example, with_end, write_examples
from halo_forge.training.job import TrainFigures, TrainSettings, read_figures
from halo_forge.training.machine.resources import DiskNeeds
from halo_forge.training.raft.gguf_export import Exporter
from halo_forge.training.raft.phases import Trainer
from halo_forge.training.raft.plan import CyclePaths, Plan
from halo_forge.types import Problem
from halo_forge.types.events import Note

# Short, so that only a model that cannot be trained at all is refused. These ids are in every vocabulary.
_PROMPT, _ANSWER = (10, 11, 12, 13), [14, 15, 16]


def try_training(
    trainer: Trainer, base: Path, settings: TrainSettings, exporter: Exporter | None, root: Path, disk: DiskNeeds
) -> TrainFigures:
    """Run a trial training in `root`, then check the free disk space against the sizes of the files it wrote.

    Returns the trial's metrics, whose `seconds` include loading and saving the model. Raises `UserError` if the
    training or its export would fail. Only a killed trial leaves its files behind, and they use disk space until the
    next trial in `root` starts.
    """
    chosen_count(trainer.processes, card_count, say("[[--train-gpus]]"))
    trainer.listener(Note("trying a step of training"))
    assert trainer.load_tokenizer is not None
    example = Example(_PROMPT, with_end(trainer.load_tokenizer(), _ANSWER))
    with _trial_folder(root) as folder:
        paths = CyclePaths(folder)
        write_examples(paths.examples, [example] * settings.batch)
        try:
            seconds = trainer.train(base, paths, replace(settings, max_length=None, fits_batch=False), trial=True)
        except TrainingError as error:
            raise UserError(_with_kept_log(str(error), paths.log)) from None
        figures = replace(read_figures(paths.figures), seconds=seconds)
        disk = replace(disk, model=weight_bytes(paths.final_model), adapter=weight_bytes(paths.adapter))
        if exporter is not None:
            try:
                exporter.write(paths.final_model, paths.gguf)
            except UserError as error:
                raise UserError("[[--export]]: ", str(error).replace(str(paths.final_model), "the model")) from None
            disk = replace(disk, exported=max(disk.exported, paths.gguf.stat().st_size))
    disk.check(root)
    return figures


def _with_kept_log(message: str, log: Path) -> str:
    """A failed trial's message, which names a copy of its log. A command that can't start writes no ``--output``."""
    content = log.read_bytes()
    message = message.replace(f"see {log}", last_line(content) or "it printed nothing")
    if content:
        with (
            suppress(OSError),
            NamedTemporaryFile(prefix="halo-forge-trial-", suffix=".log", dir=log_folder(), delete=False) as copy,
        ):
            copy.write(content)
            return say(message, f" (log: {copy.name})")
    return message


@contextmanager
def _trial_folder(root: Path) -> Iterator[Path]:
    """A temporary folder in `root`. The system's temp directory may be in memory, and too small for a model."""
    new_folders = [folder for folder in (root, *root.absolute().parents) if not os.path.exists(folder)]
    try:
        with files.scratch_folder(root, "tmp.trial-") as scratch:
            yield scratch
    finally:
        for folder in new_folders:
            with suppress(OSError):  # another run has begun to use it
                folder.rmdir()


def most_examples(plan: Plan, problems: Sequence[Problem], cycle: int = 1) -> int:
    """How many answers a cycle can keep. An episode counts once, even if it is learned in parts."""
    judgeable = [problem for problem in problems if problem.fault is None]
    learnable = sum(problem.solution is not None and not problem.is_tree for problem in judgeable)
    references = learnable if plan.rules.references is References.ALL else 0
    return len(judgeable) * min(plan.rules.per_problem, cycle * plan.drawn.samples) + references


def check_enough_steps(plan: Plan, problems: Sequence[Problem]) -> None:
    """Raise `UserError` if no selection of samples of these `problems` could be enough to train on."""
    with convert_errors(TrainingError, to=lambda why: UserError("even if every sample is right, ", why)):
        plan.training.planned_steps(most_examples(plan, problems))
