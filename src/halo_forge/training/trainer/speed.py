"""Measures how fast a model trains and generates here, from which the plan estimates a run's duration."""

from __future__ import annotations

import timeit
from typing import Any

import torch

from halo_forge.models.transformers.slots import ROWS
from halo_forge.training.job import SAMPLES_AT_ONCE, Speeds

# A GPU needs far more tokens at once to reach its speed, and has the time for them.
_TOKENS_ON_CPU, _TOKENS_ON_GPU = 128, 1024
_SEQUENCE_LENGTH = 64


def measure_speeds(model: Any) -> Speeds | None:
    """Time one training pass, and two steps of generation. ``None`` if they do not fit into the GPU's memory."""
    tokens = _TOKENS_ON_CPU if model.device.type == "cpu" else _TOKENS_ON_GPU
    try:
        with torch.no_grad():
            generating_s, few_s = _seconds(model, SAMPLES_AT_ONCE, 1), _seconds(model, ROWS, 1)
        training_s = _seconds(model, tokens // _SEQUENCE_LENGTH, _SEQUENCE_LENGTH)
    except torch.OutOfMemoryError:
        return None
    finally:
        model.zero_grad()
    return Speeds(training=tokens / training_s, generating=SAMPLES_AT_ONCE / generating_s, last_answer=1 / few_s)


def _seconds(model: Any, sequences: int, length: int) -> float:
    """The better of two passes, because the first one also loads the weights and allocates memory."""
    ids = torch.arange(length, device=model.device).repeat(sequences, 1)

    def one_pass() -> None:
        value = model(input_ids=ids, use_cache=False).logits.mean()
        if value.requires_grad:
            value.backward()
        value.item()  # waits for a GPU

    return min(timeit.repeat(one_pass, repeat=2, number=1))
