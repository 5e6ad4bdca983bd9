"""Runs a job of `halo_forge.training.job`: ``python -m halo_forge.training.trainer JOB``.

Training has its own process, so that all its memory is released and a driver crash does not affect the run. On several
GPUs, `launch` starts one for each. Standard output carries JSON lines: ``{"step": …}`` for each
optimiser step, ``{"attempt": …}`` before each micro-batch, ``{"stage": …}`` when a long stage starts, ``{"note": …}``
for the user, and ``{"failed": …}`` or ``{"out_of_memory": …}`` after an error. Everything else goes to standard error.
Further ranks send only attempts and errors, with their ``rank``.
"""

from __future__ import annotations

import gc
import json
import os
import sys
import traceback
import warnings
from pathlib import Path

from halo_forge._util.text import format_bytes
from halo_forge.errors import HaloForgeError, TrainingError, first_line, is_out_of_memory, last_line
from halo_forge.models.base import gc_paused
from halo_forge.models.hardware.gpu_advice import shared_memory_advice, triton_advice
from halo_forge.models.transformers.sizing import this_machine
from halo_forge.training.job import Diverged, Job, check_figures, check_losses, prepare_environment

prepare_environment(os.environ)

with gc_paused():
    import datasets
    import torch
    import transformers

    from halo_forge.training.trainer.lora_trainer import LoraTrainer, ReportProgress
    from halo_forge.training.trainer.ranks import ALONE, Ranks

    gc.freeze()  # later collections, and the one at exit, skip the libraries' objects


def main(path: str, rank: str = "0", rendezvous: str | None = None) -> int:
    report_progress = _open_message_channel(int(rank))
    warnings.simplefilter("ignore")
    transformers.logging.set_verbosity_error()
    datasets.disable_progress_bars()
    torch.set_float32_matmul_precision("highest")  # a library may have lowered it
    job = Job.read(Path(path))
    try:
        _train(job, report_progress, ALONE if rendezvous is None else Ranks.join(int(rank), job.processes, rendezvous))
    except Exception as error:  # may come from any of four libraries
        report_progress(**_failure(error))
        if not isinstance(error, HaloForgeError):
            traceback.print_exc()
        if rendezvous is not None:
            os._exit(1)  # a regular exit could wait for the other ranks, which wait for this one
        return 1
    return 0


def _failure(error: Exception) -> dict[str, str]:
    causes = (error, error.__cause__ or error)  # an error of loading has been turned into a `ModelError`
    if any(isinstance(cause, torch.OutOfMemoryError) for cause in causes):
        size = "".join(f" of {format_bytes(card.memory)}" for card in this_machine().cards[:1])
        return {"out_of_memory": f"the GPU's memory{size}"}
    if any(map(is_out_of_memory, causes)):
        return {"out_of_memory": "memory"}
    if isinstance(error, HaloForgeError):
        return {"failed": str(error)}

    why = f"{type(error).__name__}: {first_line(error)}"
    if torch.distributed.is_available() and isinstance(error, torch.distributed.DistError):
        cause = last_line(str(error).encode()).strip()  # NCCL's first line is the same for most causes
        why, advice = why if cause in why else f"{why} … {cause}", shared_memory_advice()
    else:
        advice = triton_advice() if torch.cuda.is_available() else None
    return {"failed": f"training failed: {why}" + ("" if advice is None else f"; {advice}")}


def _train(job: Job, report_progress: ReportProgress, ranks: Ranks) -> None:
    trainer = LoraTrainer(job, report_progress, ranks)
    try:
        trainer.train()
        ranks.leave()
        if not ranks.is_first:
            return
        check_losses(trainer.steps, trainer.pass_steps)  # before merging, which takes a while
    except Diverged as error:
        if len(trainer.steps) == 1:  # the first gradient is that of the base model
            raise TrainingError(f"{error}, although no weight has changed yet") from error
        raise TrainingError(f"{error}; lower [[--learning-rate]], which was {trainer.learning_rate:.2g}") from error
    figures = trainer.compare_and_save()
    check_figures(figures)
    if job.trial:
        trainer.load_saved()
    job.write_figures(figures)


def _open_message_channel(rank: int) -> ReportProgress:
    """The function that sends messages to the parent process. Redirects the libraries' output to standard error."""
    out = os.fdopen(os.dup(1), "w")
    os.dup2(2, 1)

    def report_progress(**message: object) -> None:
        if rank == 0 or message.keys() & {"attempt", "failed", "out_of_memory"}:
            print(json.dumps(message | ({"rank": rank} if rank else {})), file=out, flush=True)

    return report_progress


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
