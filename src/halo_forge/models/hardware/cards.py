"""Counts the GPUs that ``--gpus`` may use, and gives each process its own. Only the visible ones count."""

from __future__ import annotations

import math
import os
from collections.abc import Callable, Mapping

from halo_forge.advice import say
from halo_forge.errors import ModelError, UserError, pluralise
from halo_forge.models.base import gc_paused, limit_openmp_spinning
from halo_forge.settings.values import GpuChoice
from halo_forge.types.events import Listener, Note

_CUDA, _HIP = "CUDA_VISIBLE_DEVICES", "HIP_VISIBLE_DEVICES"  # ROCm reads both, and prefers the second
_SPLITTING_OPTIONS = ("tensor_parallel_size", "pipeline_parallel_size", "gpus_per_replica")


def parse_gpus(given: object) -> GpuChoice:
    text = str(given)
    if text == "all":
        return "all"
    if not text.isdecimal() or int(text) < 1:
        raise UserError(f"[[--gpus {text}]]: give a number from 1, or all; {_CUDA} chooses which GPUs are used")
    return int(text)


def card_count() -> int:
    """How many GPUs torch sees. Counting takes none of their memory."""
    limit_openmp_spinning()
    try:
        with gc_paused():
            import torch
    except (ImportError, OSError):  # it is missing or broken, and whatever needs it says so
        return 0
    return int(torch.cuda.device_count())


def chosen_count(
    gpus: GpuChoice, count: Callable[[], int], option: str = say("[[--gpus]]"), finder: str = "torch"
) -> int:
    """The number that `gpus` means, which is 1 for a CPU. Raises `ModelError` if `count` finds fewer."""
    if gpus is None or gpus == 1:
        return 1
    found = count()
    if gpus == "all":
        return max(1, found)
    if gpus > found:
        raise ModelError(option, f" {gpus}: {finder} finds {pluralise(found, 'GPU')}; give fewer, or leave it out")
    return gpus


def cards_per_replica(engine_options: Mapping[str, str]) -> int | None:
    """Over how many GPUs the user splits one model, if that is given. The engine reports an invalid value."""
    values = (value for name, value in engine_options.items() if name.replace("-", "_") in _SPLITTING_OPTIONS)
    factors = [max(1, int(value)) for value in values if value.isdecimal()]
    return math.prod(factors) if factors else None


def idle_note(used: int, found: int) -> str | None:
    return say(f"this leaves {found - used} of {found} GPUs idle; [[--gpus all]] uses them") if used < found else None


def card_variables(environment: Mapping[str, str], positions: range) -> dict[str, str]:
    """The variables that hide all GPUs, except those at these positions among the visible ones."""
    every_card = ",".join(map(str, range(positions.stop)))
    lists = {_HIP: environment[_HIP]} if _HIP in environment else {}
    lists[_CUDA] = environment.get(_CUDA, lists.get(_HIP, every_card))
    return {name: ",".join(ids.split(",")[positions.start : positions.stop]).strip() for name, ids in lists.items()}


def worker_environment(first_card: int, workers: int, cards_each: int = 1) -> dict[str, str]:
    """The environment of one of several processes, with its GPUs and its share of the CPUs."""
    threads = max(1, len(os.sched_getaffinity(0)) // workers)
    positions = range(first_card, first_card + cards_each)
    return {"OMP_NUM_THREADS": str(threads), **os.environ, **card_variables(os.environ, positions)}


def check_launcher(gpus: GpuChoice, listener: Listener, *, trains: bool) -> None:
    """Warn if a launcher may have started this command several times, unless it has ``--gpus 1``.

    Each task may have a run of its own, or only one of them may call us. Only a training under torchrun raises
    `UserError`, because all its copies would load the model onto the first card.
    """
    if "TORCHELASTIC_RUN_ID" in os.environ:
        launcher, tasks = "torchrun", os.environ.get("WORLD_SIZE", "1")
    elif "SLURM_PTY_PORT" not in os.environ:  # in an interactive shell, only one task runs the command
        launcher, tasks = "srun", os.environ.get("SLURM_STEP_NUM_TASKS", "1")
    else:
        return

    if tasks == "1" or gpus == 1:
        return
    message = say(
        f"{launcher} has started {tasks} tasks, but halo-forge starts its own processes; run it once with ",
        "[[--gpus all]] (or [[--train-gpus N]])" if trains else "[[--gpus all]]",
        ", or give [[--gpus 1]] if each task has a run of its own",
    )
    if trains and launcher == "torchrun":
        raise UserError(message)
    listener(Note.warning(message))
