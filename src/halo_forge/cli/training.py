"""What `benchmark full`, `raft train` and `sft train` share: settings, progress, measurements and ``--export``."""

from __future__ import annotations

import time
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path

from halo_forge.cli.terminal import err, note
from halo_forge.cli.verbs.training import RaftOptions, SftOptions
from halo_forge.errors import UserError
from halo_forge.hardware.sampler import find_devices, measure
from halo_forge.hardware.session import encode_session
from halo_forge.models.built_in import cached
from halo_forge.models.directories import resolve
from halo_forge.models.hub import fetch
from halo_forge.models.registry import ModelSource
from halo_forge.raft.training import Step, TrainSettings
from halo_forge.report.terminal import format_seconds
from halo_forge.store import files
from halo_forge.store.lines import encode_document
from halo_forge.types import JSONObject

_WEIGHT_TYPES = ("f32", "f16", "bf16", "q8_0")
_STEP_LINES_S = 10.0  # between two lines about training steps
_SHOWN_LINES = 6  # shown at most of a sample


class TrainingProgress:
    """A `halo_forge.raft.phases.Progress` that writes lines to standard error."""

    def __init__(self) -> None:
        self._started = self._last_line = time.monotonic()
        self._first_step: float | None = None

    def phase(self, title: str) -> None:
        minutes = format_seconds(time.monotonic() - self._started)
        err().print(f"\n{title}", style="bold", markup=False, end="")
        err().print(f"  ({minutes} so far)", style="dim", markup=False)
        self._first_step = None

    def stage(self, title: str) -> None:
        note(title)

    def step(self, step: Step, steps: int) -> None:
        now = time.monotonic()
        if self._first_step is None:
            self._first_step = now
        if now - self._last_line < _STEP_LINES_S and step.number not in (1, steps):
            return
        self._last_line = now
        remaining = ""
        if step.number > 1:
            each = (now - self._first_step) / (step.number - 1)
            remaining = f" · about {format_seconds(each * (steps - step.number))} left"
        note(f"step {step.number}/{steps} · loss {step.loss:.3f} · gradient norm {step.grad_norm:.2f}{remaining}")

    def kept(self, selection: JSONObject) -> None:
        dropped = ", ".join(f"{count} {why}" for why, count in selection["dropped"].items() if count)
        later = f", {selection['repaired']} of them later tries" if "repaired" in selection else ""
        kept = f"kept {selection['kept']} samples of {selection['problems']} problems{later}"
        note(f"{kept}; left out: {dropped or 'none'}")
        for text in selection["shown"]:
            for line in text.strip().splitlines()[:_SHOWN_LINES]:
                err().print(f"  │ {line}", style="dim", markup=False, soft_wrap=True)
            err().print("  ╵", style="dim")


def training_settings(options: RaftOptions | SftOptions) -> TrainSettings:
    """The training settings that the options describe."""
    return TrainSettings(
        learning_rate=options.learning_rate, epochs=options.epochs, batch=options.batch_size,
        micro_batch=options.micro_batch, rank=options.rank, alpha=2 * options.rank, seed=options.seed,
    )  # fmt: skip


def check_training(settings: TrainSettings, processes: int) -> None:
    """Check the numbers that control training."""
    counts = {
        "batch-size": settings.batch, "micro-batch": settings.micro_batch, "rank": settings.rank,
        "train-gpus": processes,
    }  # fmt: skip
    for name, count in counts.items():
        if count < 1:
            raise UserError(f"--{name} {count}: give 1 or more")
    if settings.batch % processes:
        raise UserError(f"--batch-size {settings.batch} cannot be shared by {processes} GPUs; give a multiple of that")
    if not 0 < settings.epochs <= 100:
        raise UserError(f"--epochs {settings.epochs:g}: give a number above 0, up to 100")
    if settings.learning_rate is not None and not 0 < settings.learning_rate <= 1:
        raise UserError(f"--learning-rate {settings.learning_rate:g}: give a number above 0, such as 5e-4")


def measure_training(path: Path, *, enabled: bool) -> AbstractContextManager[None]:
    """Measure the hardware until the context ends, and write that to `path`, in place of an earlier training's."""
    path.unlink(missing_ok=True)
    if not enabled:
        return nullcontext()
    return measure(
        find_devices, 0, lambda session: files.atomic_write(path, [encode_document(encode_session(session))])
    )


def check_export(text: str | None) -> str | None:
    """The type of the weights that ``--export`` names: f16 for ``gguf``, or for example f32 for ``gguf:f32``."""
    if text is None:
        return None
    kind, colon, weights = text.partition(":")
    if kind != "gguf" or (colon and weights not in _WEIGHT_TYPES):
        raise UserError(f"--export {text}: give gguf, or gguf:TYPE with a TYPE of {', '.join(_WEIGHT_TYPES)}")
    return weights if colon else "f16"


def check_exportable(weights: str | None, base: Path) -> None:
    """Refuse ``--export`` before the training if models of this kind cannot be written."""
    if weights is not None:
        from halo_forge.models.gguf_export.write import check_supported
        from halo_forge.models.transformers.load import read_config

        check_supported(base, read_config(resolve(base, fetch)))


def export(weights: str | None, model: Path, source: ModelSource, folder: Path) -> None:
    """Write ``model.gguf`` for llama.cpp into `folder`, unless `weights` is ``None``.

    Args:
        source: the model before training. If it is a GGUF file, its tokenizer is reused.
    """
    if weights is None:
        return
    from halo_forge.models.gguf_export.write import export_gguf

    file = folder / "model.gguf"
    original = cached(source.built_in) if source.built_in is not None else source.path
    export_gguf(model, file, weights, original if original is not None and original.is_file() else None)
    note(f"for llama.cpp: {file} ({weights})")
