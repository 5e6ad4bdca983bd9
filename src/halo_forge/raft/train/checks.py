"""Measures how a trained model differs from its base, and checks that merged weights match base plus adapter."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

import peft
import torch

from halo_forge.errors import TrainingError

_ANSWER_TOKENS = 48  # tokens of a greedy answer
_LAYER_INPUTS, _LAYER_ERROR = 8, 1e-3  # the error is relative; float32 causes a thousandth of it

Greedy = tuple[list[int], Any]
"""The tokens of an answer, with the log-probabilities at each of its positions: shape (tokens, vocabulary)."""


def change(model: Any) -> tuple[float, float]:
    """Norm of the adapter's changes, absolute and relative to the norm of the weights that they change."""
    added = below = 0.0
    for module in model.modules():
        if isinstance(module, peft.tuners.lora.LoraLayer) and "default" in module.lora_A:
            added += float(module.get_delta_weight("default").detach().double().pow(2).sum())
            below += float(module.get_base_layer().weight.detach().double().pow(2).sum())
    return math.sqrt(added), math.sqrt(added / below) if below else 0.0


@contextmanager
def same_output(layer: Any) -> Iterator[None]:
    """Check that a linear layer computes the same after the block, which merges its adapter, as before it."""
    if not isinstance(layer, peft.tuners.lora.Linear):
        yield
        return
    weight = layer.get_base_layer().weight
    inputs = torch.randn(_LAYER_INPUTS, layer.in_features, dtype=weight.dtype, device=weight.device)
    with torch.no_grad():
        before = layer(inputs)
        yield
        error = float((layer.get_base_layer()(inputs) - before).norm() / before.norm().clamp(min=1e-12))
    if not error < _LAYER_ERROR:
        raise TrainingError(f"the merged weights are not base and adapter: a layer's output differs by {error:.2%}")


def _greedy(model: Any, prompt: Sequence[int]) -> list[int]:
    ids = torch.tensor([list(prompt)], device=model.device)
    made = model.generate(
        input_ids=ids,
        attention_mask=torch.ones_like(ids),
        do_sample=False,
        max_new_tokens=_ANSWER_TOKENS,
        pad_token_id=0,
    )
    return [int(token) for token in made[0, len(prompt) :]]


def _log_probs(model: Any, prompt: Sequence[int], answer: Sequence[int]) -> Any:
    """Log-probabilities at each position of the answer: shape (len(answer), vocabulary)."""
    ids = torch.tensor([[*prompt, *answer]], device=model.device)
    logits = model(input_ids=ids, use_cache=False).logits[0, len(prompt) - 1 : -1]
    return logits.float().log_softmax(-1)


@torch.inference_mode()
def against_base(model: Any, prompts: list[list[int]]) -> tuple[float, list[Greedy]]:
    """KL(trained || base) in nats per token on the base's greedy answers, and the trained model's greedy answers."""
    total, tokens, ours = 0.0, 0, list[Greedy]()
    for prompt in prompts:
        with model.disable_adapter():
            answer = _greedy(model, prompt)
            base = _log_probs(model, prompt, answer)
        trained = _log_probs(model, prompt, answer)
        total += float((trained.exp() * (trained - base)).sum())
        tokens += len(answer)
        own_answer = _greedy(model, prompt)
        ours.append((own_answer, _log_probs(model, prompt, own_answer)))
    return total / max(1, tokens), ours


@torch.inference_mode()
def against_merged(merged: Any, prompts: list[list[int]], ours: list[Greedy]) -> tuple[int, float]:
    """Compare merged with unmerged weights: the number of equal greedy answers, and the largest log-prob gap."""
    same, gap = 0, 0.0
    for prompt, (answer, before) in zip(prompts, ours, strict=True):
        same += _greedy(merged, prompt) == answer
        gap = max(gap, float((_log_probs(merged, prompt, answer) - before).abs().max()))
    return same, gap
