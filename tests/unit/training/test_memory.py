"""Micro-batches, what follows when memory runs out, and what the plan says about a model's fit."""

from __future__ import annotations

import itertools
from dataclasses import replace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from halo_forge.models.hardware.layout import Card, EngineChoice, Machine
from halo_forge.training.job import TrainSettings
from halo_forge.training.machine.estimates import Work, estimate
from halo_forge.training.machine.resources import DiskNeeds
from halo_forge.training.micro_batches import Attempt, MemoryLimits, micro_batches, peak_tokens
from support.results.rafting import QWEN3_8B

LENGTHS = st.lists(st.integers(2, 20_000), min_size=1, max_size=40).map(lambda found: sorted(found, reverse=True))


@given(LENGTHS, st.integers(1, 8), st.integers(1, 4096))
def test_micro_batches_have_each_example_once_and_keep_their_bounds(lengths: list[int], most: int, tokens: int) -> None:
    parts = [lengths[part] for part in micro_batches(lengths, most, tokens)]
    assert [length for part in parts for length in part] == lengths
    assert all(len(part) == 1 or (len(part) <= most and len(part) * part[0] <= tokens) for part in parts)
    assert max(len(part) * part[0] for part in parts) <= peak_tokens(lengths[0], most, tokens)


@given(LENGTHS, st.integers(1, 25_000), st.integers(0, 60))
def test_only_the_examples_that_do_not_fit_alone_are_left_out(lengths: list[int], room: int, shortage_at: int) -> None:
    attempts = itertools.count()

    def first_failure(limits: MemoryLimits, kept: list[int]) -> Attempt | None:
        sizes = [(1, length) for length in limits.lengths_to_try(kept)]
        sizes += [(len(kept[part]), kept[part.start]) for part in micro_batches(kept, 4, limits.tokens)]
        fitted = 0
        for count, length in sizes:
            if next(attempts) == shortage_at or count * length * (1 if limits.checkpointing else 3) > room:
                return Attempt(count, length, limits.checkpointing, fitted)
            fitted = max(fitted, length)
        return None

    limits, kept = MemoryLimits(), lengths
    while (failed := first_failure(limits, kept)) is not None:
        limits, _ = limits.after(failed)
        kept = [length for length in lengths if limits.too_long is None or length < limits.too_long]
    assert kept == [length for length in lengths if length <= room]


def test_a_length_that_has_fitted_is_never_left_out() -> None:
    limits, _ = MemoryLimits().after(Attempt(4, 100, checkpointing=False, fitted=400))
    for _ in range(5):
        limits, _ = limits.after(Attempt(1, 100, checkpointing=True))
    assert limits.too_long is None


@pytest.mark.parametrize(
    ("gb", "length", "settings", "warnings"),
    [
        (24, 3000, {}, []),
        (24, 12_000, {}, ["have to be left out; with --load-in-4bit, about"]),
        (24, 12_000, {"load_in_4bit": True}, []),
        (24, 12_000, {"max_length": 3000}, []),
        (12, 1000, {}, ["for sampling", "and has 12.9 GB; with --load-in-4bit"]),
        (4, 1000, {}, ["for sampling", "train a smaller model"]),
    ],
)
def test_the_plan_names_what_helps_a_model_fit(gb: int, length: int, settings: Any, warnings: list[str]) -> None:
    work = Work((), TrainSettings(**settings), 1, DiskNeeds(1, 1), length, engine=EngineChoice("vllm"))
    planned = estimate(work, QWEN3_8B, Machine((Card(gb << 30),), 64 << 30))
    assert all(part in warning for part, warning in zip(warnings, planned.warnings, strict=True))


def test_the_plan_names_missing_kernels(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("halo_forge.models.packages.find_spec", lambda _: None)
    work, hybrid = Work((), TrainSettings(), 1, DiskNeeds(1, 1), 100), replace(QWEN3_8B, kernels=("mamba_ssm",))
    (warning,) = estimate(work, hybrid, Machine((Card(80 << 30),), 64 << 30)).warnings
    assert warning.endswith(" mamba-ssm")
