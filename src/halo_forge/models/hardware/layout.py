"""Decides how a model is sampled on a machine's GPUs: as copies, split over all cards, or as copies on groups of them.

This only calculates. `transformers.sizing` measures the machine and the model, and `replicas` starts the engines.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from halo_forge._util.text import format_bytes
from halo_forge.advice import say
from halo_forge.errors import ModelError, pluralise
from halo_forge.models.base import GGUF_ENGINES
from halo_forge.models.hardware.cards import cards_per_replica, chosen_count
from halo_forge.models.weights.description import ModelDescription
from halo_forge.settings.values import GpuChoice

PROCESS_BYTES = 2 * 10**9  # the main memory of a process that uses a GPU through torch
_VLLM_SHARE = 0.88  # of vLLM's memory, for the weights and the KV cache. The rest is for activations and CUDA graphs
_USUAL_TOKENS = 1024  # of a prompt with its answer
# Copies need no traffic between cards, so room for a few usual samples will do. A split model gets room for many.
_SAMPLES_OF_COPY, _SAMPLES_IF_SPLIT = 4, 64
_UNIFIED_SHARE = 0.6  # of memory that a GPU shares with the CPU, where compilers and tests need room too
_FLOAT32_SHARE = 0.5  # of a card. Larger weights would leave room for too few samples
_SHRINKING_OPTIONS = ("quantization", "cpu_offload_gb")  # with these, only vLLM knows what the weights take


@dataclass(frozen=True, slots=True)
class Card:
    """`memory` is what an engine or a training may use of it, in bytes."""

    memory: int
    has_bfloat16: bool = True


@dataclass(frozen=True, slots=True)
class Machine:
    """The visible GPUs, and the free main memory in bytes."""

    cards: tuple[Card, ...]
    main_memory: int
    cpu_has_bfloat16: bool = False


@dataclass(frozen=True, slots=True)
class EngineChoice:
    """The engine, with the user's ``--gpus`` and ``--engine-option``. The longest sample has `tokens`."""

    name: str
    gpus: GpuChoice = None
    options: Mapping[str, str] = field(default_factory=dict)
    tokens: int = _USUAL_TOKENS


@dataclass(frozen=True, slots=True)
class Layout:
    """Where a model is sampled.

    Attributes:
        groups: the cards of each replica, as positions among the visible ones. All have the same size.
        options: the engine options that the layout adds to the user's.
        fits: false only if the weights alone exceed the memory of their cards.
    """

    groups: tuple[range, ...]
    options: Mapping[str, str] = field(default_factory=dict)
    fits: bool = True

    @classmethod
    def even(cls, replicas: int, cards_each: int = 1) -> Layout:
        return cls(tuple(range(number * cards_each, (number + 1) * cards_each) for number in range(replicas)))

    @property
    def cards(self) -> int:
        return sum(map(len, self.groups))

    def __str__(self) -> str:
        replicas, each = len(self.groups), len(self.groups[0])
        if each == 1:
            return pluralise(replicas, "replica")
        return f"split over {each} GPUs" if replicas == 1 else f"{replicas} replicas, each split over {each} GPUs"


def plan_layout(model: ModelDescription, machine: Machine, engine: EngineChoice) -> Layout:
    """As many replicas as fit. The machine must have a GPU. Raises `ModelError` if the options ask for other cards."""
    is_gguf = engine.name in GGUF_ENGINES
    count = chosen_count(engine.gpus, lambda: len(machine.cards))
    dtype = engine.options.get("dtype") or gpu_dtype(model, machine.cards[0], engine.name)
    options = {} if is_gguf else {"dtype": dtype}  # so that unlike cards compute alike

    if any(name.replace("-", "_") in _SHRINKING_OPTIONS for name in engine.options):
        model = ModelDescription(stored_bytes=0)
    weights = model.bytes_in(dtype)
    needs_bfloat16 = engine.name == "vllm" and dtype == "bfloat16"  # torch would emulate it
    memory = [card.memory if card.has_bfloat16 or not needs_bfloat16 else 0 for card in machine.cards]

    if (each := cards_per_replica(engine.options)) is not None:
        if count % each and engine.gpus not in (None, "all"):
            raise ModelError(f"[[--gpus {count}]]: each replica is split over {each} GPUs; give a multiple of that")
        return Layout(Layout.even(max(1, count // each), each).groups, options, weights <= each * max(memory))
    if is_gguf:
        return Layout(_llama_cpp_groups(weights, memory[:count]))

    if engine.name == "vllm":
        groups = _vllm_groups(model, weights, _longest(model, engine), memory[:count])
    else:
        groups = _holding(weights, memory[:count], 1)
    if not groups:  # the engine still gets its chance, on the cards that are most likely to do
        layout = Layout((range(count if engine.name == "vllm" else 1),), fits=False)
    elif engine.gpus == "all":
        layout = Layout(groups[: max(1, machine.main_memory // (PROCESS_BYTES * len(groups[0])))])
    else:
        layout = Layout(groups)
    return replace(layout, options=options | _splitting_option(model, len(layout.groups[0])))


def gpu_dtype(model: ModelDescription, card: Card, engine: str) -> str:
    """The type in which an engine computes on a card."""
    if engine == "vllm":  # its attention and LoRA kernels need 16 bits
        return "bfloat16" if card.has_bfloat16 and model.dtype != "float16" else "float16"

    # Emulated bfloat16 is slow. float16 would be the fastest, but some models overflow in it.
    is_emulated = model.dtype == "bfloat16" and not (card.has_bfloat16 or model.format)
    return "float32" if is_emulated and model.bytes_in("float32") <= _FLOAT32_SHARE * card.memory else model.dtype


def unified_share(model: ModelDescription, card: Card, total_memory: int, tokens: int) -> float:
    """vLLM's ``gpu_memory_utilization`` on a card that shares `total_memory` with the CPU. It takes what it needs."""
    needed = (model.bytes_in("float16") + _cache_bytes(model, tokens, _SAMPLES_IF_SPLIT)) / _VLLM_SHARE
    return round(min(max(_UNIFIED_SHARE * total_memory, needed), card.memory) / total_memory, 3)


def context_shortage(model: ModelDescription, machine: Machine, engine: EngineChoice, otherwise: str) -> str | None:
    """A message if the KV cache of the longest answer does not fit. `otherwise` is the advice if hardly any does."""
    layout = plan_layout(model, machine, engine)
    cards, longest = [machine.cards[card].memory for card in layout.groups[0]], _longest(model, engine)
    weights = model.bytes_in(layout.options["dtype"])
    if weights > sum(cards):  # either `sampling_shortage` says so, or an option shrinks them
        return None

    room = (_VLLM_SHARE * sum(cards) - weights) / _cache_copies(model, len(cards))
    if (tokens := bisect_right(range(1, longest + 1), room, key=model.cache.bytes_for)) == longest:
        return None
    if tokens < _USUAL_TOKENS:
        return say(f"the weights leave hardly any room for sampling in {_title(cards)}; ", otherwise)
    left = f"the weights leave room for about {tokens // 100 * 100:,} tokens in {_title(cards)}"
    return say(f"{left}, so longer answers can't be finished; the limit is {longest:,}, and [[--max-tokens]] lowers it")


def sampling_shortage(model: ModelDescription, machine: Machine, engine: EngineChoice, otherwise: str) -> str | None:
    """A message if the model will not fit its cards. `otherwise` is the advice if all cards together are too small."""
    if (layout := plan_layout(model, machine, engine)).fits:
        return None

    advice = otherwise
    if plan_layout(model, machine, EngineChoice("vllm", "all", tokens=engine.tokens)).fits:
        advice = say("give [[--gpus all]]") if engine.name == "vllm" else say("give [[--engine vllm]] [[--gpus all]]")
        advice += say(" without an [[--engine-option]] that splits it") if cards_per_replica(engine.options) else ""
    weights = format_bytes(model.bytes_in(layout.options["dtype"]))
    cards = _title([machine.cards[card].memory for card in layout.groups[0]])
    return say(f"the model's {weights} will not fit into {cards} for sampling; ", advice)


def _title(memory: Sequence[int]) -> str:
    return f"{pluralise(len(memory), 'GPU')} with {format_bytes(sum(memory))}"


def _longest(model: ModelDescription, engine: EngineChoice) -> int:
    given = engine.options.get("max_model_len") or engine.options.get("max-model-len", "")
    return min(engine.tokens, model.context, int(given) if given.isdecimal() else model.context)


def _cache_bytes(model: ModelDescription, longest: int, samples: int) -> int:
    """Room for one sequence of the `longest` kind, or for so many usual ones."""
    return max(model.cache.bytes_for(longest), samples * model.cache.bytes_for(min(longest, _USUAL_TOKENS)))


def _cache_copies(model: ModelDescription, cards: int) -> float:
    """Tensor parallelism gives each card at least one whole head of the cache."""
    return max(1, cards / model.cache.heads) if _splits_tensors(model, cards) else 1


def _holding(needed: float, memory: Sequence[int], size: int) -> tuple[range, ...]:
    """The groups of `size` cards on which an equal share of the `needed` bytes fits each card."""
    groups = Layout.even(len(memory) // size, size).groups
    return tuple(group for group in groups if needed <= size * min(memory[card] for card in group))


def _vllm_groups(model: ModelDescription, weights: int, longest: int, memory: Sequence[int]) -> tuple[range, ...]:
    """The smallest groups with room for the KV cache. vLLM would shorten the context to what fits, and cut answers."""
    for size in (2**power for power in range(len(memory).bit_length())):
        cache = _cache_bytes(model, longest, _SAMPLES_OF_COPY if size == 1 else _SAMPLES_IF_SPLIT)
        if groups := _holding((weights + cache * _cache_copies(model, size)) / _VLLM_SHARE, memory, size):
            return groups
    return _holding(weights, memory, len(memory)) or _holding(weights, memory, 1)


def _llama_cpp_groups(needed: int, memory: Sequence[int]) -> tuple[range, ...]:
    """llama.cpp gives each card as many layers as it has room for. Without room for two replicas, one gets all."""
    for size in range(1, len(memory) // 2 + 1):
        groups = Layout.even(len(memory) // size, size).groups
        if len(fitting := tuple(group for group in groups if needed <= sum(memory[card] for card in group))) > 1:
            return fitting
    return (range(len(memory)),)


def _splitting_option(model: ModelDescription, cards: int) -> dict[str, str]:
    if cards == 1:
        return {}
    return {"tensor_parallel_size" if _splits_tensors(model, cards) else "pipeline_parallel_size": str(cards)}


def _splits_tensors(model: ModelDescription, cards: int) -> bool:
    """Only a power of two also divides the layers' widths and the vocabulary. Any number can share the layers.

    vLLM's plug-in for bitsandbytes can't divide packed tensors.
    """
    return cards.bit_count() == 1 and model.heads % cards == 0 and not model.is_bitsandbytes
