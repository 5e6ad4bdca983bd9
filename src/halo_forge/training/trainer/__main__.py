"""Runs a job of `halo_forge.training.job`: ``python -m halo_forge.training.trainer JOB``.

Training has its own process, so that all its memory is released and a driver crash does not affect the run. On several
GPUs, ``accelerate launch -m`` starts several processes. Standard output carries JSON lines: ``{"step": …}`` for each
optimiser step, ``{"attempt": …}`` before each micro-batch, ``{"stage": …}`` when a long stage starts, ``{"note": …}``
for the user, and ``{"failed": …}`` or ``{"out_of_memory": …}`` after an error. Everything else goes to standard error.
"""

from __future__ import annotations

import gc
import json
import os
import sys
import warnings
from pathlib import Path

from halo_forge.errors import HaloForgeError, TrainingError, first_line, is_out_of_memory
from halo_forge.models.base import gc_paused
from halo_forge.models.gpu_advice import triton_advice
from halo_forge.training.job import Diverged, Job, check_figures, check_losses, prepare_environment

prepare_environment(os.environ)

with gc_paused():
    import datasets
    import torch
    import transformers

    from halo_forge.training.trainer.lora_trainer import LOCAL_RANK, LoraTrainer, ReportProgress

    gc.freeze()  # later collections, and the one at exit, skip the libraries' objects


def main(path: str) -> int:
    report_progress = _open_message_channel()
    warnings.simplefilter("ignore")
    transformers.logging.set_verbosity_error()
    datasets.disable_progress_bars()
    torch.set_float32_matmul_precision("highest")  # a library may have lowered it
    job = Job.read(Path(path))
    try:
        _train(job, report_progress)
    except HaloForgeError as error:
        report_progress(failed=str(error))
        return 1
    except Exception as error:  # may come from any of four libraries
        if (is_gpu := isinstance(error, torch.OutOfMemoryError)) or is_out_of_memory(error):
            report_progress(out_of_memory="the GPU's memory" if is_gpu else "memory")
            raise
        advice = triton_advice() if torch.cuda.is_available() else None
        why = f"{type(error).__name__}: {first_line(error)}"
        report_progress(failed=f"training failed: {why}" + ("" if advice is None else f"; {advice}"))
        raise
    return 0


def _train(job: Job, report_progress: ReportProgress) -> None:
    trainer = LoraTrainer(job, report_progress)
    try:
        trainer.train()
        if LOCAL_RANK != 0:
            return
        check_losses(trainer.steps, trainer.pass_steps)  # before merging, which takes a while
    except Diverged as error:
        if len(trainer.steps) == 1:  # the first gradient is that of the base model
            raise TrainingError(f"{error}, although no weight has changed yet") from error
        raise TrainingError(f"{error}; lower --learning-rate, which was {trainer.learning_rate:.2g}") from error
    figures = trainer.compare_and_save()
    check_figures(figures)
    if job.trial:
        trainer.load_saved()
    job.write_figures(figures)


def _open_message_channel() -> ReportProgress:
    """The function that sends messages to the parent process. Redirects the libraries' output to standard error."""
    out = os.fdopen(os.dup(1), "w")
    os.dup2(2, 1)

    def report_progress(**message: object) -> None:
        has_failed = "failed" in message or "out_of_memory" in message
        if LOCAL_RANK == 0 or has_failed:  # the launcher kills all ranks when one fails
            print(json.dumps(message), file=out, flush=True)

    return report_progress


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
