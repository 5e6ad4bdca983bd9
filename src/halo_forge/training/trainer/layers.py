"""Chooses the layers that get a LoRA adapter, and tells their kinds apart by the names of modules and their classes.

PEFT's own ``all-linear`` is not used: it includes the routers and experts of only some MoE models, gives adapters to
vision layers that never see an input, and is rejected for Mamba.

Limits: experts that are stored in one flat matrix, as in DBRX, get no adapter and are not listed as frozen.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import peft
import torch
from transformers.pytorch_utils import Conv1D

from halo_forge.errors import TrainingError
from halo_forge.models.transformers.load import takes_images
from halo_forge.settings.enums import Layers
from halo_forge.training.job import TrainSettings

_ATTENTION_CLASS = re.compile("Attention|Mixer|Mamba|DeltaNet|ShortConv|RecurrentBlock|xLSTMLayer")  # in class names
_NOT_FOR_TEXT = re.compile("vision|visual|image|audio")
_ROUTER_NAMES = {"gate", "router", "shared_expert_gate"}
_PLAIN_LINEAR = ("Linear", "Linear4bit")  # a router of another class returns a routing
_ACTIVE_EXPERTS_KEYS = ("num_experts_per_tok", "top_k_experts", "moe_topk")


@dataclass(frozen=True, slots=True)
class _Target:
    """A weight tensor that can get an adapter: that of a linear layer, or a bare parameter such as all experts."""

    name: str
    kind: Layers
    is_parameter: bool


@dataclass(frozen=True, slots=True)
class AdaptedModel:
    """A model with a new adapter. See `halo_forge.training.job.TrainFigures` for `layers` and `frozen`."""

    model: Any
    layers: dict[str, int]
    frozen: list[str]

    @property
    def note(self) -> str | None:
        """Says which layers learn, unless the model has only the usual ones and all of them learn."""
        if not self.frozen and Layers.EXPERTS not in self.layers:
            return None
        frozen = f"; frozen: {', '.join(self.frozen)}" if self.frozen else ""
        return f"layers that learn: {', '.join(self.layers)}{frozen}"


def with_new_adapter(base: Any, settings: TrainSettings) -> AdaptedModel:
    """Put a float32 adapter on the layers that `settings` names. Raises `TrainingError` if the model has none."""
    targets = list(_targets(base))
    available = [kind for kind in Layers if any(target.kind is kind for target in targets)]
    selected = [target for target in targets if target.kind in settings.layers]
    if not selected:
        raise TrainingError(
            f"[[--layers {','.join(settings.layers)}]]: the model has no such layers; "
            f"give some of {', '.join(available)}"
        )
    modules = [target.name for target in selected if not target.is_parameter]
    # Each token is routed to several experts, so divide the rank among them.
    expert_rank = max(1, settings.rank // _experts_per_token(base.config.get_text_config()))
    expert_patterns = {_regex_for_all_layers(target.name) for target in selected if target.kind is Layers.EXPERTS}
    lora = peft.LoraConfig(
        r=settings.rank,
        lora_alpha=settings.alpha,
        lora_dropout=0.0,
        target_modules=modules,
        target_parameters=[target.name for target in selected if target.is_parameter] or None,
        rank_pattern=dict.fromkeys(expert_patterns, expert_rank),
        alpha_pattern=dict.fromkeys(expert_patterns, expert_rank * settings.alpha / settings.rank),
        bias="none",
        task_type="CAUSAL_LM",
    )
    model = peft.get_peft_model(base, lora)
    if Layers.EXPERTS in available:
        # PEFT has shortened the names. When it loads the adapter, it would take "up_proj" to mean the experts too.
        model.peft_config["default"].target_modules = set(modules)

    counts = Counter(target.kind for target in selected)
    frozen = [kind.value for kind in available if kind not in counts]
    if takes_images(base.config):
        frozen.append("vision")
    return AdaptedModel(model, {kind.value: counts[kind] for kind in available if kind in counts}, frozen)


def _targets(model: Any) -> Iterator[_Target]:
    """Everything in the language model that could get an adapter, except for the embeddings and the output layer."""
    modules = dict(model.named_modules())
    decoder, output = model.get_decoder(), model.get_output_embeddings()
    if decoder is output:  # ModernBERT's decoders give their output layer that name
        decoder = model.base_model
    prefix = next(name for name, module in modules.items() if module is decoder)
    for name, module in decoder.named_modules(prefix=prefix):
        if _NOT_FOR_TEXT.search(name):  # some decoders, such as GIT's, contain the layers for other inputs
            continue
        parent_name, _, own_name = name.rpartition(".")
        parent = modules[parent_name]
        is_custom_router = own_name in _ROUTER_NAMES and type(module).__name__ not in _PLAIN_LINEAR
        if isinstance(module, torch.nn.Linear | Conv1D) and not is_custom_router:
            if module is not output and not _is_unadaptable(module, own_name, parent):
                yield _Target(name, _kind_of_linear(name, parent), is_parameter=False)
            continue
        for key, weights in module.named_parameters(recurse=False):
            if weights.ndim == 3 and "Experts" in type(module).__name__:
                kind = Layers.MLP if own_name == "shared_experts" else Layers.EXPERTS
                yield _Target(f"{name}.{key}", kind, is_parameter=True)
            elif weights.ndim == 2 and is_custom_router:
                yield _Target(f"{name}.{key}", Layers.ROUTERS, is_parameter=True)


def _is_unadaptable(linear: Any, name: str, parent: Any) -> bool:
    """An adapter does not fit a block-diagonal layer, and has no effect on a layer that Mamba's kernels never call."""
    is_mamba = hasattr(parent, "A_log") and hasattr(parent, "D")
    return hasattr(linear, "n_groups") or (is_mamba and name in ("out_proj", "dt_proj"))


def _kind_of_linear(name: str, parent: Any) -> Layers:
    path = set(name.split("."))
    if "experts" in path and "router" not in path:  # a module of experts may contain its router
        return Layers.EXPERTS
    if path & _ROUTER_NAMES:
        return Layers.ROUTERS
    is_attention = path & {"self_attn", "attention"} or _ATTENTION_CLASS.search(type(parent).__name__)
    return Layers.ATTENTION if is_attention else Layers.MLP


def _experts_per_token(config: Any) -> int:
    count = next(filter(None, (getattr(config, key, None) for key in _ACTIVE_EXPERTS_KEYS)), 1)
    return int(max(count) if isinstance(count, list) else count)  # a list has one for each layer


def _regex_for_all_layers(name: str) -> str:
    return re.sub(r"\d+", r"\\d+", re.escape(name))
