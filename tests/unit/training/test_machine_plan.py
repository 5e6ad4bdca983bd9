"""The plans for common models on common machines."""

from __future__ import annotations

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from halo_forge.errors import ModelError
from halo_forge.models.hardware.layout import (
    Card,
    EngineChoice,
    Machine,
    context_shortage,
    plan_layout,
    sampling_shortage,
    unified_share,
)
from halo_forge.models.weights.description import KvCache, ModelDescription
from halo_forge.training.job import TrainSettings
from halo_forge.training.machine.machine_plan import Choices, MachinePlan, plan_machine

GB = 10**9


def shape(
    billions: float, layers: int, hidden: int, inner: int, heads: int, vocabulary: int = 152_064
) -> ModelDescription:
    count, adapter = int(billions * 1e9), layers * (9 * hidden + 3 * inner)
    linear = count - 2 * vocabulary * hidden
    return ModelDescription(
        2 * count, context=32_768, heads=heads, cache=KvCache(layers * 8 * 512, heads=8), parameters=count,
        linear=linear, adapter_per_rank=adapter, layers=layers, hidden=hidden, intermediate=inner,
        vocabulary=vocabulary,
    )  # fmt: skip


MODELS = {  # Qwen2.5-Coder, and Llama 3
    "0.5B": shape(0.49, 24, 896, 4864, 14),
    "7B": shape(7.62, 28, 3584, 18_944, 28),
    "32B": shape(32.8, 64, 5120, 27_648, 40),
    "70B": shape(70.6, 80, 8192, 28_672, 64, vocabulary=128_256),
}
T4, RTX_4090, H100 = Card(15_830_000_000, has_bfloat16=False), Card(25_390_000_000), Card(85 * GB)
MACHINES = {
    "T4": Machine((T4,), 12 * GB),
    "4090": Machine((RTX_4090,), 30 * GB),
    "two 4090s": Machine((RTX_4090,) * 2, 62 * GB),
    "Strix Halo": Machine((Card(103 * GB),), 30 * GB),
    "eight H100s": Machine((H100,) * 8, 1000 * GB),
}
ALL = EngineChoice("vllm", "all")
NO_SAMPLING, IN_4_BITS, NO_TRAINING = "sample it with a server", "with --load-in-4bit", "train a smaller model"


def planned(model: str, machine: Machine, examples: int = 12_000, *, in_4_bits: bool = False) -> MachinePlan:
    settings = TrainSettings(load_in_4bit=in_4_bits)
    choices = Choices(settings, len(machine.cards), ALL, may_drop_ranks=True, may_grow_batch=True)
    return plan_machine(MODELS[model], machine, choices, examples, length=512)


@pytest.mark.parametrize(
    ("model", "machine", "sampling", "training"),
    [
        ("0.5B", "T4", "float16, 1 replica", "float32, batch 8"),
        ("0.5B", "4090", "bfloat16, 1 replica", "bfloat16, batch 8"),
        ("0.5B", "two 4090s", "bfloat16, 2 replicas", "bfloat16, batch 8"),
        ("0.5B", "Strix Halo", "bfloat16, 1 replica", "bfloat16, batch 8"),
        ("0.5B", "eight H100s", "bfloat16, 8 replicas", "bfloat16, batch 32"),
        ("7B", "T4", "float16, 1 replica, tight", IN_4_BITS),
        ("7B", "4090", "bfloat16, 1 replica", "bfloat16, batch 8"),
        ("7B", "two 4090s", "bfloat16, 2 replicas", "bfloat16, batch 8"),
        ("7B", "Strix Halo", "bfloat16, 1 replica", "bfloat16, batch 8"),
        ("7B", "eight H100s", "bfloat16, 8 replicas", "bfloat16, batch 32"),
        ("32B", "T4", NO_SAMPLING, NO_TRAINING),
        ("32B", "4090", NO_SAMPLING, IN_4_BITS),
        ("32B", "two 4090s", NO_SAMPLING, IN_4_BITS),
        ("32B", "Strix Halo", "bfloat16, 1 replica", "bfloat16, batch 8"),
        ("32B", "eight H100s", "bfloat16, 8 replicas", "bfloat16, batch 32"),
        ("70B", "T4", NO_SAMPLING, NO_TRAINING),
        ("70B", "4090", NO_SAMPLING, NO_TRAINING),
        ("70B", "two 4090s", NO_SAMPLING, NO_TRAINING),
        ("70B", "Strix Halo", NO_SAMPLING, IN_4_BITS),
        ("70B", "eight H100s", "bfloat16, 2 replicas, each split over 4 GPUs", "bfloat16, batch 32, sharded"),
    ],
)
def test_a_model_fits_or_gets_advice(model: str, machine: str, sampling: str, training: str) -> None:
    plan = planned(model, MACHINES[machine])
    refusals = [advice for advice in (sampling, training) if advice in (NO_SAMPLING, IN_4_BITS, NO_TRAINING)]
    assert all(advice in obstacle for advice, obstacle in zip(refusals, plan.obstacles, strict=True))

    assert plan.layout is not None
    if sampling not in refusals:
        tight = ", tight" if any("hardly any room" in warning for warning in plan.warnings) else ""
        assert f"{plan.layout.options['dtype']}, {plan.layout}{tight}" == sampling
    if training not in refusals:
        sharded = ", sharded" if plan.memory.shards > 1 else ""
        assert f"{plan.memory.device.dtype}, batch {plan.batch}{sharded}" == training
    if training != NO_TRAINING:  # the advice works
        plan = planned(model, MACHINES[machine], in_4_bits=training == IN_4_BITS)
        assert plan.memory.longest_example() >= 512
        assert plan.main_memory <= MACHINES[machine].main_memory
        assert plan.ranks == len(MACHINES[machine].cards)


def test_a_larger_batch_leaves_enough_steps() -> None:
    assert [planned("7B", MACHINES["eight H100s"], count).batch for count in (50, 1000, 2000, 3000)] == [8, 8, 16, 32]
    stored = TrainSettings(batch=32, fits_batch=True)
    assert [stored.fitted_to(count).batch for count in (50, 1000, 2000, 3000)] == [5, 8, 16, 32]


def test_a_card_that_would_hold_back_the_first_is_left_out() -> None:
    plan = planned("7B", Machine((RTX_4090, T4), 62 * GB))
    assert (plan.ranks, str(plan.layout), plan.obstacles) == (1, "1 replica", ())


def test_main_memory_limits_the_processes() -> None:
    plan = planned("0.5B", Machine((RTX_4090,) * 8, 8 * GB))
    assert (plan.ranks, str(plan.layout), plan.warnings) == (3, "4 replicas", ())
    assert "main memory is about" in planned("0.5B", Machine((T4,), 3 * GB)).warnings[0]


@pytest.mark.parametrize(
    ("engine", "gb", "cards", "expected"),
    [
        (EngineChoice("llamacpp", "all"), 30, 2, "split over 2 GPUs"),
        (EngineChoice("llamacpp", "all"), 30, 3, "split over 3 GPUs"),
        (EngineChoice("llamacpp", "all"), 30, 4, "2 replicas, each split over 2 GPUs"),
        (EngineChoice("llamacpp", 2), 300, 4, "split over 2 GPUs"),
        (EngineChoice("llamacpp", "all", {"gpus_per_replica": "1"}), 30, 2, "2 replicas"),
        (ALL, 30, 2, "split over 2 GPUs tensor_parallel_size=2"),
        (ALL, 60, 3, "split over 3 GPUs pipeline_parallel_size=3"),
        (replace(ALL, options={"quantization": "fp8"}), 30, 2, "2 replicas"),
        (replace(ALL, options={"tensor-parallel-size": "2"}), 1, 5, "2 replicas, each split over 2 GPUs"),
    ],
)
def test_a_model_gets_the_cards_that_it_needs(engine: EngineChoice, gb: int, cards: int, expected: str) -> None:
    layout = plan_layout(ModelDescription(gb * GB, heads=24), Machine((RTX_4090,) * cards, 62 * GB), engine)
    options = [f"{name}={value}" for name, value in layout.options.items() if name != "dtype"]
    assert " ".join([str(layout), *options]) == expected


def test_the_users_groups_have_to_divide_the_cards() -> None:
    with pytest.raises(ModelError, match="give a multiple"):
        plan_layout(
            ModelDescription(1), MACHINES["eight H100s"], EngineChoice("vllm", 3, {"tensor_parallel_size": "2"})
        )


@given(st.lists(st.sampled_from([T4, RTX_4090, H100, Card(4 * GB)]), min_size=1, max_size=8), st.integers(1, 200))
def test_all_cards_hold_whatever_fits_without_the_option(cards: list[Card], gb: int) -> None:
    model, machine = ModelDescription(gb * GB), Machine(tuple(cards), 62 * GB)
    for name in ("transformers", "vllm"):
        without, on_all = (plan_layout(model, machine, EngineChoice(name, gpus)) for gpus in (None, "all"))
        assert on_all.fits >= without.fits
        assert on_all.options["dtype"] == without.options["dtype"]

    for group in plan_layout(model, machine, EngineChoice("llamacpp", "all")).groups:
        assert len(group) == len(cards) or sum(cards[card].memory for card in group) >= model.stored_bytes


AWQ_32B = replace(MODELS["32B"], stored_bytes=19_300_000_000, format="awq")


@pytest.mark.parametrize(
    ("model", "tokens", "expected"),
    [
        (AWQ_32B, 4000, "2 replicas"),
        (AWQ_32B, 32_000, "split over 2 GPUs tensor_parallel_size"),
        (replace(AWQ_32B, format="bitsandbytes nf4"), 32_000, "split over 2 GPUs pipeline_parallel_size"),
        (replace(AWQ_32B, cache=KvCache(40_000, 200_000, window=1024)), 32_000, "2 replicas"),
    ],
)
def test_no_copies_are_made_whose_context_would_cut_answers(
    model: ModelDescription, tokens: int, expected: str
) -> None:
    engine, machine = replace(ALL, tokens=tokens), MACHINES["two 4090s"]
    layout = plan_layout(model, machine, engine)
    assert " ".join([str(layout), *(layout.options.keys() - {"dtype"})]) == expected
    assert context_shortage(model, machine, engine, "") is None


def test_a_shortage_states_the_memory() -> None:
    short = context_shortage(AWQ_32B, MACHINES["4090"], replace(ALL, tokens=32_000), "")
    assert "room for about 11,600 tokens in 1 GPU with 25.4 GB" in str(short)
    assert "65.6 GB will not fit into 2 GPUs with 50.8 GB" in planned("32B", MACHINES["two 4090s"]).obstacles[0]


@pytest.mark.parametrize(("gb", "share"), [(10, 0.6), (61.1, 1.0)])
def test_on_unified_memory_vllm_gets_what_the_plan_has_counted(gb: float, share: float) -> None:
    model, card = ModelDescription(int(gb * GB)), Card(int(62.5 * 2**30))
    assert sampling_shortage(model, Machine((card,), 120 * GB), ALL, "") is None
    assert unified_share(model, card, card.memory, 1000) == share


def test_4_bits_are_advised_only_for_a_model_that_takes_them() -> None:
    fp8 = replace(MODELS["32B"], stored_bytes=33 * GB, format="fp8", why_not_4_bits="it has fp8 weights")
    (obstacle,) = plan_machine(fp8, MACHINES["4090"], Choices(TrainSettings())).obstacles
    assert obstacle.endswith(NO_TRAINING)


def test_experts_are_named_as_the_reason_why_4_bits_do_not_help() -> None:
    mixture = replace(MODELS["32B"], linear=GB, experts=29 * GB)
    (obstacle,) = plan_machine(mixture, MACHINES["4090"], Choices(TrainSettings(load_in_4bit=True))).obstacles
    assert "58.0 GB of experts are not quantised" in obstacle


def test_each_rank_unpacks_a_quantised_base_in_main_memory() -> None:
    fp8 = replace(MODELS["32B"], stored_bytes=33 * GB, format="fp8")
    plan = plan_machine(fp8, MACHINES["eight H100s"], Choices(TrainSettings(), ranks=2))
    assert plan.main_memory > 2 * fp8.unpacked_bytes


def test_eager_attention_limits_the_length_of_examples() -> None:
    machine, choices = Machine((H100,), 200 * GB), Choices(TrainSettings())
    assert not plan_machine(MODELS["7B"], machine, choices, length=20_000).warnings
    (warning,) = plan_machine(replace(MODELS["7B"], has_eager_attention=True), machine, choices, length=20_000).warnings
    assert "no fused attention" in warning
