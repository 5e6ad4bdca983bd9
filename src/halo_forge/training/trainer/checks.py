"""Measures how a trained model differs from its base, and checks that merged weights match base plus adapter.

Nothing is generated. The models read the start of some training answers, and one forward pass gives their whole
distributions at every position. A wrong merge shows in those long before it changes a greedy token.
"""

from __future__ import annotations

import inspect
import math
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

import peft
import torch

from halo_forge.errors import TrainingError
from halo_forge.training.examples.tokenized import Example

_EXAMPLES, _POSITIONS = 4, 48  # examples to check, and tokens at the end of each, which may reach into the prompt
_LAYER_INPUTS, _LAYER_ERROR = 8, 1e-3  # random inputs for a layer, and the relative error allowed (float32 has 1e-6)


def checked_examples(examples: Sequence[Example]) -> list[Example]:
    """Some examples with the start of their first answer, without the messages that follow it."""
    starts = {}
    for one in examples:
        start = (one.answer[: one.masked[0][0]] if one.masked else one.answer)[:_POSITIONS]
        is_text = len(one.prompt) == 1  # its prompt is only its first token, which many texts share
        starts[one.prompt + start if is_text else one.prompt] = Example(one.prompt, start)
    return [starts[key] for key in sorted(starts)[:_EXAMPLES]]


def weight_change_norms(model: Any) -> tuple[float, float]:
    """Norm of the adapter's changes, absolute and relative to the norm of the weights that they change."""
    delta_squared = weight_squared = 0.0
    for weights, update in _updates(model):
        delta_squared += _squared_norm(update)
        weight_squared += _squared_norm(weights)
    relative = math.sqrt(delta_squared / weight_squared) if weight_squared else 0.0
    return math.sqrt(delta_squared), relative


def update_kept(model: Any, dtype: Any) -> float:
    """The share of the adapter's update that is left when the merged weights are rounded to `dtype`."""
    kept = whole = 0.0
    for weights, update in _updates(model):
        kept += float((update * ((weights + update).to(dtype).float() - weights.to(dtype).float())).sum())
        whole += _squared_norm(update)
    return kept / whole if whole else 1.0


def _updates(model: Any) -> Iterator[tuple[Any, Any]]:
    """Each adapted tensor, and what the adapter adds to it."""
    for module in model.modules():
        if isinstance(module, peft.tuners.lora.LoraLayer) and "default" in module.lora_A:
            is_parameter = isinstance(module, peft.tuners.lora.ParamWrapper)
            weights = module.get_param() if is_parameter else module.get_base_layer().weight
            yield weights.detach(), module.get_delta_weight("default").detach().float()


def _squared_norm(tensor: Any) -> float:
    return float(tensor.detach().float().square().sum())


@contextmanager
def same_output(layer: Any) -> Iterator[None]:
    """A context manager for merging a layer's adapter. It checks that merging does not change the layer's output."""
    with torch.no_grad():
        if isinstance(layer, peft.tuners.lora.ParamWrapper):
            # Experts can only be called with a routing, so compare the weights that such a call would use.
            with layer._activate_lora(layer.active_adapters):
                adapted = layer.get_param().clone()
            yield
            merged = layer.get_param()
        else:
            weight = layer.get_base_layer().weight
            inputs = torch.randn(_LAYER_INPUTS, layer.in_features, dtype=weight.dtype, device=weight.device)
            adapted = layer(inputs)
            yield
            merged = layer.get_base_layer()(inputs)

        error = float((merged - adapted).norm() / adapted.norm().clamp(min=1e-12))
    if not error < _LAYER_ERROR:  # negated, so that NaN fails too
        raise TrainingError(f"the merged weights are not base and adapter: a layer's output differs by {error:.2%}")


@torch.inference_mode()
def log_probs(model: Any, examples: Sequence[Example]) -> list[Any]:
    """For each example, the log-probabilities at its last positions: shape (positions, vocabulary)."""
    base_model = model.get_base_model() if isinstance(model, peft.PeftModel) else model
    can_skip_prompt = "logits_to_keep" in inspect.signature(base_model.forward).parameters
    arguments = {"logits_to_keep": _POSITIONS} if can_skip_prompt else {}
    per_example = []
    for example in examples:
        ids = torch.tensor([example.input_ids[:-1]], device=model.device)
        logits = model(input_ids=ids, use_cache=False, **arguments).logits[0, -_POSITIONS:]
        per_example.append(logits.float().log_softmax(-1))
    return per_example


def kl_to_base(model: Any, examples: Sequence[Example], trained: Sequence[Any]) -> float:
    """KL(trained || base) in nats per token of the examples' answers. `trained` has the model's `log_probs`."""
    with model.disable_adapter():
        base = log_probs(model, examples)
    total = 0.0
    for example, trained_logp, base_logp in zip(examples, trained, base, strict=True):
        total += float((trained_logp.exp() * (trained_logp - base_logp))[-len(example.answer) :].sum())
    return total / max(1, sum(len(example.answer) for example in examples))


def agreement(first: Sequence[Any], second: Sequence[Any]) -> tuple[int, float]:
    """Compare two models' `log_probs`: the number of examples with equal top tokens, and the largest difference."""
    pairs = list(zip(first, second, strict=True))
    same_count = sum(torch.equal(ours.argmax(-1), theirs.argmax(-1)) for ours, theirs in pairs)
    return same_count, max((float((ours - theirs).abs().max()) for ours, theirs in pairs), default=0.0)
