"""Estimates the tokens, the duration, the memory and the disk space of a training command, before it starts.

Limits: the speed is that of torch, so vLLM and OpenVINO sample faster. Without a trial, all experts of a model count
as active. The formulas were compared with measurements only on a CPU.
"""

from __future__ import annotations

import math
import tempfile
import timeit
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from halo_forge._util.text import format_bytes
from halo_forge.advice import say
from halo_forge.errors import pip_install, pluralise
from halo_forge.models.gguf_export.dequantize import unpacked_path
from halo_forge.models.hardware.cards import idle_note
from halo_forge.models.hardware.layout import EngineChoice, Machine
from halo_forge.models.packages import not_installed
from halo_forge.models.preview import local_path, missing_download
from halo_forge.models.registry import ModelSource
from halo_forge.models.weights import hub
from halo_forge.models.weights.description import KERNEL_PACKAGES, ModelDescription
from halo_forge.report.content.training_plan_text import first_estimate_line
from halo_forge.settings.enums import KeepMerged
from halo_forge.settings.values import GpuChoice
from halo_forge.training.job import SAMPLES_AT_ONCE, Speeds, TrainFigures, TrainSettings
from halo_forge.training.machine.machine_plan import Choices, MachinePlan, plan_machine
from halo_forge.training.machine.memory import Device
from halo_forge.training.machine.resources import DiskNeeds
from halo_forge.training.micro_batches import peak_tokens
from halo_forge.types.events import Note
from halo_forge.types.plan import Expected, PlannedTraining, TrainingPlan

_START_S = 30.0  # to load, check and save a model, if no trial has measured that
_CHECKED_EXAMPLES = 6  # the check of a trained model reads about as many tokens as this many long examples have
_PRODUCT_SHARE = 0.5  # of a model's time, in matrix products
_SLOWEST = 1.5  # the upper bound allows for gradient checkpointing and padding


@dataclass(frozen=True, slots=True)
class Work:
    """What a command still has to do.

    Attributes:
        long_example: the tokens of an example for which the memory is planned.
        trained, generated: tokens; ``None`` if they can't be estimated, or if nothing is generated.
        samplings, prompt_tokens: the number of phases that sample the model, and the tokens that it reads in them.
        answer_tokens: those of one answer.
        not_timed: the work that the duration leaves out, in words.
        gpus, engine: the user's ``--gpus``, and what samples the model on torch's GPUs, if anything.
    """

    trainings: tuple[PlannedTraining, ...]
    settings: TrainSettings
    processes: int
    disk: DiskNeeds
    long_example: int
    trained: Expected | None = None
    generated: Expected | None = None
    samplings: int = 0
    prompt_tokens: float = 0
    answer_tokens: Expected | None = None
    not_timed: str = ""
    gpus: GpuChoice = None
    engine: EngineChoice | None = None


@contextmanager
def described(source: ModelSource) -> Iterator[Path | None]:
    """A directory with a model's configuration and tokenizer; ``None`` if that would mean fetching or unpacking it."""
    if missing_download(source) is None:
        path = local_path(source) or hub.fetch(str(source.hub_id))
        directory = unpacked_path(path) if path.is_file() else path
        yield directory if directory.exists() else None
        return
    with tempfile.TemporaryDirectory() as folder:
        yield None if source.hub_id is None else hub.fetch_description(source.hub_id, Path(folder))


def unknown_note(source: ModelSource) -> str:
    return f"time, memory and disk space are not known until {source.name} is here as safetensors"


def estimate(work: Work, shape: ModelDescription, machine: Machine, trial: TrainFigures | None = None) -> TrainingPlan:
    """The plan of `work`. Its speed is that of the `trial`, or without one, that of a matrix product."""
    length = min(work.long_example, work.settings.max_length or work.long_example)
    most_examples = max((training.examples for training in work.trainings), default=0)
    plan = plan_machine(shape, machine, Choices(work.settings, work.processes, work.engine), most_examples, length)

    settings = replace(work.settings, batch=plan.batch).shared_by(work.processes)
    memory, device = plan.memory, plan.memory.device
    tokens = peak_tokens(length, settings.at_once)
    precision = f"{device.dtype}, with weights in 4 bits" if settings.load_in_4bit else device.dtype
    least = memory.needed(tokens, checkpointing=True, length=length)
    expected = memory.peak_on_cpu(tokens, length) if device.kind == "cpu" else memory.expected(tokens, length)
    examples = f"for examples of {length:,} tokens in {precision}; {device.title} has {format_bytes(device.memory)}"
    if work.processes > 1:
        examples = (
            f"on each of {work.processes} GPUs{', with sharded weights' if memory.shards > 1 else ''}, {examples}"
        )
    saving = f", and {format_bytes(least)} would do with gradient checkpointing" if least < 0.9 * expected else ""

    disk = work.disk.total(work.disk.keep)
    option = say(" with [[--keep-merged chosen]]") if work.disk.keep is KeepMerged.CHOSEN else ""
    if memory.merges_in_files:
        option += f", and {format_bytes(shape.unpacked_bytes)} more while one is merged"
    main_memory = f"in addition to GPU memory; this machine has {format_bytes(machine.main_memory)} free"

    return TrainingPlan(
        trainings=work.trainings,
        generated_tokens=work.generated,
        trained_tokens=work.trained,
        seconds=_duration(work, plan, trial),
        memory_bytes=Expected(expected, expected, examples + saving),
        disk_bytes=Expected(disk, disk, say(f"for {pluralise(work.disk.trainings, 'trained model')}", option)),
        warnings=(*plan.obstacles, *plan.warnings, *_kernel_warnings(shape, device), *_idle_cards(work, plan, machine)),
        main_memory_bytes=Expected(plan.main_memory, plan.main_memory, main_memory) if machine.cards else None,
        gpus=_use_of_gpus(plan, machine) if machine.cards else None,
    )


def first_estimate(work: Work, shape: ModelDescription, machine: Machine) -> Note:
    """The time and the memory before the trial, which takes minutes for a large model on a CPU."""
    # Timing a GPU here would leave a part of its memory with this process.
    plan = estimate(replace(work, trained=None) if machine.cards else work, shape, machine)
    return Note(first_estimate_line(plan))


def _use_of_gpus(plan: MachinePlan, machine: Machine) -> str:
    sampling = "" if plan.layout is None else f"; sampling in {plan.layout.options['dtype']}, {plan.layout}"
    return say(f"training on {plan.ranks} of {len(machine.cards)}, with [[--batch-size {plan.batch}]]{sampling}")


def _idle_cards(work: Work, plan: MachinePlan, machine: Machine) -> Iterator[str]:
    used = plan.ranks if plan.layout is None else min(plan.ranks, plan.layout.cards)
    if work.gpus is None and (note := idle_note(used, len(machine.cards))) is not None:
        yield note


def _kernel_warnings(shape: ModelDescription, device: Device) -> Iterator[str]:
    modules = shape.kernels if device.kind == "cpu" else not_installed(shape.kernels)
    if not (packages := [KERNEL_PACKAGES[module] for module in modules]):
        return
    advice = "they need a GPU" if device.kind == "cpu" else f"run: {pip_install(*packages)}"
    yield f"the model lacks its fast kernels, so it needs more time and memory than planned; {advice}"


def _duration(work: Work, plan: MachinePlan, trial: TrainFigures | None) -> Expected | None:
    shape, device = plan.memory.shape, plan.memory.device
    if work.trained is None or (speeds := _product_speeds(shape, device) if trial is None else trial.speeds) is None:
        return None
    replicas = 1 if plan.layout is None else len(plan.layout.groups)
    speeds = speeds._replace(generating=speeds.generating * replicas)
    # The speeds are those of short sequences. In long ones, attention adds to the work of each token.
    attention = 1 + 2 * shape.layers * shape.hidden * work.long_example / shape.parameters

    # Each model's engine takes about half as long to start as a training, and prompts need no backward pass.
    engines = min(work.samplings, 1 + len(work.trainings))
    fixed_s = (_START_S if trial is None else trial.seconds) * (len(work.trainings) + engines / 2)
    fixed_s += work.prompt_tokens / (2 * speeds.training * replicas)
    fixed_s += len(work.trainings) * _CHECKED_EXAMPLES * work.long_example / (2 * speeds.training)

    # More ranks help only while they save passes, and one pass takes several short examples.
    at_once = peak_tokens(work.long_example, work.settings.at_once) // work.long_example
    passes = math.ceil(plan.batch / at_once)
    training = speeds.training * passes / math.ceil(passes / plan.ranks)
    sampling_low, sampling_high = _sampling_seconds(work, speeds)
    low = sampling_low + work.trained.low / training
    high = attention * (sampling_high + _SLOWEST * work.trained.high / training)

    sampling = f" and {work.generated.high / sampling_high:,.0f} in sampling" if work.generated else ""
    source = f"a matrix product on {device.title}" if trial is None else "the trial"
    without = f", without {work.not_timed}" if work.not_timed else ""
    assumption = f"at {training:,.0f} tokens/s in training{sampling} (from {source}){without}"
    return Expected(round(fixed_s + low), round(fixed_s + high), assumption)


def _sampling_seconds(work: Work, speeds: Speeds) -> tuple[float, float]:
    """The range of the time for generating. Each phase ends with its longest answers, beside which few others run."""
    if work.generated is None:
        return 0, 0
    low, high = work.generated.low / speeds.generating, work.generated.high / speeds.generating
    if work.answer_tokens is None or speeds.last_answer is None:
        return low, high
    one_token_s = work.samplings / speeds.last_answer
    return max(low, work.answer_tokens.low * one_token_s), high + work.answer_tokens.high * one_token_s


def _product_speeds(shape: ModelDescription, device: Device) -> Speeds | None:
    """Time one matrix, and scale that to the model."""
    import torch

    from halo_forge.models.transformers.slots import ROWS

    width, training_rows = (2048, 128) if device.kind == "cpu" else (8192, 1024)

    def tokens_per_second(rows: int) -> float:
        weights = torch.ones(width, width, dtype=getattr(torch, device.dtype), device=device.kind)
        seconds = min(timeit.repeat(lambda: (weights[:rows] @ weights.T)[0, 0].item(), repeat=5, number=1))
        return _PRODUCT_SHARE * rows / seconds * width**2 / shape.parameters

    try:
        return Speeds(
            training=tokens_per_second(training_rows) / 2,
            generating=tokens_per_second(SAMPLES_AT_ONCE),
            last_answer=tokens_per_second(ROWS) / ROWS,
        )
    except RuntimeError:  # another program has filled the GPU
        return None
