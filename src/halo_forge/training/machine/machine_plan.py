"""`plan_machine` fits a training command to a machine: its ranks, batch, data type and replicas.

It is a pure function of the model's sizes, the cards and main memory. Its estimates never stop a model that is on this
machine: the trial and the restarts of `halo_forge.training.micro_batches` show what really fits.

With FSDP2, only the frozen layers are sharded. Each card still holds the embeddings, the output layer and the adapter.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from halo_forge._util.text import format_bytes
from halo_forge.advice import say, say_all
from halo_forge.models.hardware.layout import (
    PROCESS_BYTES,
    EngineChoice,
    Layout,
    Machine,
    context_shortage,
    plan_layout,
    sampling_shortage,
)
from halo_forge.models.transformers.sizing import check_before_download
from halo_forge.models.weights.description import ModelDescription
from halo_forge.models.weights.directories import Checkpoint
from halo_forge.training.job import TrainSettings, largest_batch, with_many_steps
from halo_forge.training.machine.memory import Device, TrainingMemory, check_trainable
from halo_forge.training.micro_batches import MICRO_BATCH_TOKENS

_SHORT_EXAMPLE = 100  # tokens; `TrainingMemory.longest_example` counts in hundreds
_WITHOUT_SAMPLING = say("[[--load-in-4bit]] does not change that, so sample it with a server, and use sft train")


@dataclass(frozen=True, slots=True)
class Choices:
    """What the user or a stored run has decided, and what is left to the plan.

    Attributes:
        engine: what samples the model on torch's GPUs; ``None`` if nothing does.
        may_drop_ranks: whether `ranks` is only an upper bound, as with ``--gpus all``.
    """

    settings: TrainSettings
    ranks: int = 1
    engine: EngineChoice | None = None
    may_drop_ranks: bool = False
    may_grow_batch: bool = False


@dataclass(frozen=True, slots=True)
class MachinePlan:
    """How a command uses the machine.

    Attributes:
        memory: that of each rank, with its data type and its shards.
        main_memory: the bytes that all processes need together at their peak; 0 without a GPU.
        obstacles: why the model can't be sampled or trained at all, with advice.
    """

    ranks: int
    batch: int
    memory: TrainingMemory
    layout: Layout | None
    main_memory: int
    obstacles: tuple[str, ...]
    warnings: tuple[str, ...]


def plan_machine(
    shape: ModelDescription, machine: Machine, choices: Choices, examples: int = 0, length: int = MICRO_BATCH_TOKENS
) -> MachinePlan:
    """The plan for so many `examples`, of which the longest has `length` tokens."""
    settings = choices.settings
    ranks = _useful_ranks(shape, machine, choices, length) if choices.may_drop_ranks else choices.ranks
    memory = _memory_on(ranks, shape, machine, settings, length)
    batch = settings.fitted_to(examples).batch
    if choices.may_grow_batch:
        batch = with_many_steps(largest_batch(ranks), settings.epochs * examples)

    trained = shape.unpacked  # it has to be sampled too, and a quantised base takes no more
    layout, obstacles, warnings = None, [], []
    if choices.engine is not None and machine.cards:
        layout = plan_layout(trained, machine, choices.engine)
        if (shortage := sampling_shortage(trained, machine, choices.engine, _WITHOUT_SAMPLING)) is not None:
            obstacles.append(shortage)
        elif (shortage := context_shortage(trained, machine, choices.engine, _WITHOUT_SAMPLING)) is not None:
            warnings.append(shortage)
    elif choices.engine is not None and trained.stored_bytes > machine.main_memory:
        what = f"the model's {format_bytes(trained.stored_bytes)} will not fit into this machine for sampling"
        obstacles.append(say(f"{what}: it has {format_bytes(machine.main_memory)} free; ", _WITHOUT_SAMPLING))

    if (longest := memory.longest_example()) < min(length, shape.context):
        advice = say_all(", or else ", _remedies(memory, machine, ranks, length)) or "train a smaller model"
        if longest:
            why = ", because transformers has no fused attention for this model" if shape.has_eager_attention else ""
            what = f"examples of more than about {longest:,} tokens will not fit{why}, and have to be left out"
            warnings.append(say(f"{what}; ", advice))
        else:
            obstacles.append(say(f"{_training_shortage(memory)}; ", advice))

    main_memory = (
        max(memory.main_memory(ranks), PROCESS_BYTES * (layout.cards if layout else 0)) if machine.cards else 0
    )
    if main_memory > machine.main_memory:
        lack = format_bytes(main_memory - machine.main_memory)
        warnings.append(f"main memory is about {lack} short; free some, add swap space, or train a smaller model")
    return MachinePlan(ranks, batch, memory, layout, main_memory, tuple(obstacles), tuple(warnings))


def refuse_before_download(hub_id: str | None, choices: Choices) -> None:
    """Raise `ModelError` if a model that is still to be downloaded can't be trained, or its plan has an obstacle."""

    def first_obstacle(_weights: Checkpoint, model: ModelDescription, machine: Machine) -> str | None:
        check_trainable(model, in_4_bits=choices.settings.load_in_4bit)
        return next(iter(plan_machine(model, machine, choices).obstacles), None) if machine.cards else None

    check_before_download(hub_id, first_obstacle)


def _training_shortage(memory: TrainingMemory) -> str:
    shape, device = memory.shape, memory.device
    needed, there = format_bytes(memory.needed(_SHORT_EXAMPLE, checkpointing=True)), format_bytes(device.memory)
    shortage = f"the model will not fit into {device.title} for training: it needs about {needed}, and has {there}"
    if memory.settings.load_in_4bit and shape.experts:
        shortage += f", because its {format_bytes(shape.experts * device.float_bytes)} of experts are not quantised"
    return shortage


def _memory_on(
    ranks: int, shape: ModelDescription, machine: Machine, settings: TrainSettings, length: int
) -> TrainingMemory:
    return TrainingMemory(shape, Device.of(machine, ranks), settings).on(ranks, length)


def _useful_ranks(shape: ModelDescription, machine: Machine, choices: Choices, length: int) -> int:
    """The most ranks that do as well as any other number. A small or old card would hold back all the others."""

    def merit(ranks: int) -> tuple[int, bool, bool, int]:
        memory = _memory_on(ranks, shape, machine, choices.settings, length)
        has_main_memory = memory.main_memory(ranks) <= machine.main_memory
        return min(length, memory.longest_example()), has_main_memory, memory.shards == 1, ranks

    best = max(range(1, choices.ranks + 1), key=merit)
    return best if merit(best)[0] else choices.ranks


def _remedies(memory: TrainingMemory, machine: Machine, ranks: int, length: int) -> list[str]:
    """The options with which longer examples fit. Both together are named only if neither helps alone."""
    cards, in_4_bits = max(ranks, len(machine.cards)), replace(memory.settings, load_in_4bit=True)

    def effect(option: str, count: int, settings: TrainSettings) -> list[str]:
        if settings.load_in_4bit and memory.shape.why_not_4_bits is not None:
            return []
        longest = _memory_on(count, memory.shape, machine, settings, length).longest_example()
        return [say("with ", option, f", about {longest:,} tokens fit")] if longest > memory.longest_example() else []

    more_cards, quantised = say(f"[[--train-gpus {cards}]]"), say("[[--load-in-4bit]]")
    alone = effect(more_cards, cards, memory.settings) + effect(quantised, ranks, in_4_bits)
    return alone or effect(say(more_cards, " ", quantised), cards, in_4_bits)
