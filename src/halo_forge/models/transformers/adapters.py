"""Applies a PEFT adapter to a model, and checks that each of its tensors is used.

PEFT only warns of tensors that match no layer, and vLLM ignores them. The base model would then be measured under the
adapter's name.
"""

from __future__ import annotations

import re
import warnings
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from pathlib import Path
from typing import Any

import torch
from safetensors import safe_open

from halo_forge.errors import ModelError

_PREFIX = "base_model.model."
_LORA_PART = re.compile(r"(\.base_layer)*\.lora_.*")  # ".lora_A.weight" after a layer's name
# An adapter may have been trained inside a model for images and text, of which only the language model is loaded. It
# may also be the other way round. Each is a `key_mapping` of PEFT.
_RENAMINGS = (
    {r"^model\.language_model\.": "model.", r"^language_model\.": ""},
    {r"^model\.(?!language_model\.)": "model.language_model."},
)
_NOT_FOR_TEXT = re.compile(r"\b(visual|vision|audio|embed_vision|embed_audio|multi_modal_projector)")


def tensor_shapes(files: Iterable[Path]) -> dict[str, tuple[int, ...]]:
    """The shape of each tensor in files of weights, without loading them."""
    shapes: dict[str, tuple[int, ...]] = {}
    for file in files:
        if file.suffix == ".safetensors":
            with safe_open(file, "pt") as opened:
                shapes |= {name: tuple(opened.get_slice(name).get_shape()) for name in opened.keys()}  # noqa: SIM118
        else:
            shapes |= {name: tuple(one.shape) for name, one in torch.load(file, "meta", weights_only=True).items()}
    return shapes


def adapted_layers(adapter: Path) -> set[str]:
    """The names of the language model's layers that a LoRA adapter changes, according to its tensors' names."""
    lora = (name.removeprefix(_PREFIX) for name in adapter_shapes(adapter) if ".lora_" in name)
    return {_LORA_PART.sub("", name) for name in lora if not _NOT_FOR_TEXT.search(name)}


def adapter_shapes(adapter: Path) -> dict[str, tuple[int, ...]]:
    """The shape of each of an adapter's tensors."""
    files = (adapter / f"adapter_model.{extension}" for extension in ("safetensors", "bin"))
    return tensor_shapes([file for file in files if file.is_file()][:1])


def with_adapter(model: Any, adapter: Path) -> Any:
    """The model with the adapter on top, not merged.

    Raises:
        ModelError: some of the adapter's tensors match no layer.
    """
    import peft

    shapes = adapter_shapes(adapter)
    _add_tokens(model, shapes)
    renaming = _renaming(adapted_layers(adapter), dict(model.named_modules()))
    config = peft.PeftConfig.from_pretrained(adapter, local_files_only=True)
    config.inference_mode = True
    with _quiet_peft():
        adapted = peft.PeftModel(model, config)
        load_result = adapted.load_adapter(
            str(adapter),
            "default",
            key_mapping=renaming or getattr(model, "_checkpoint_conversion_mapping", None),
            torch_device="cpu",
            local_files_only=True,
        )
    unused = [name for name in load_result.unexpected_keys if not _NOT_FOR_TEXT.search(name)]
    if unused or len(load_result.unexpected_keys) >= len(shapes):
        example = f" ({(unused or load_result.unexpected_keys)[0]}, …)" if shapes else ""
        raise ModelError(
            f"{adapter}: {len(unused) or len(shapes)} of the adapter's {len(shapes)} tensors match no layer{example}; "
            "check 'base_model_name_or_path' and 'target_modules' in its adapter_config.json"
        )
    return adapted.eval()


def merged(adapted: Any, check_layer: Callable[[Any], AbstractContextManager[Any]] = nullcontext) -> Any:
    """The model with its adapter merged into the weights, so that it computes what it did with the adapter on top.

    The sums are made in float32, one layer at a time, so that the whole model is never needed in that type.

    Args:
        check_layer: returns a context manager, within which the layer is merged, and still in float32.
    """
    from peft.tuners.tuners_utils import BaseTunerLayer

    _untie_adapted_layers(adapted)
    with _quiet_peft():
        for layer in [module for module in adapted.modules() if isinstance(module, BaseTunerLayer)]:
            types = [(weights, weights.dtype) for weights in layer.get_base_layer().parameters()]
            for weights, _ in types:
                weights.data = weights.data.float()
            with check_layer(layer):
                layer.merge(safe_merge=True)
            for weights, dtype in types:
                weights.data = weights.data.to(dtype)
        model = adapted.merge_and_unload(safe_merge=True)
    output = model.get_output_embeddings()
    if output is not None and not torch.equal(output.weight, model.get_input_embeddings().weight):
        model.config.tie_word_embeddings = False  # or the output layer would be lost when the model is saved
        model.config.get_text_config().tie_word_embeddings = False
    return model


@contextmanager
def _quiet_peft() -> Iterator[None]:
    """Hide PEFT's warnings. This module handles what they are about, or users cannot fix it."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        yield


def _renaming(layers: Collection[str], modules: Collection[str]) -> dict[str, str] | None:
    """The entry of `_RENAMINGS` that maps all `layers` to names in `modules`; ``None`` if none is needed or fits."""

    def renamed(name: str, renaming: dict[str, str]) -> str:
        for pattern, replacement in renaming.items():
            name = re.sub(pattern, replacement, name)
        return name

    if all(layer in modules for layer in layers):
        return None
    return next((one for one in _RENAMINGS if all(renamed(layer, one) in modules for layer in layers)), None)


def _add_tokens(model: Any, shapes: dict[str, tuple[int, ...]]) -> None:
    """Give the model as many tokens as the adapter's own copy of the embeddings or of the output layer has."""
    embeddings = model.get_input_embeddings()
    ends = (embeddings, model.get_output_embeddings())
    names = {name.rpartition(".")[2] for name, module in model.named_modules() if any(module is end for end in ends)}
    for name, shape in shapes.items():
        is_copy = not names.isdisjoint(name.split(".")) and name.endswith(".weight") and ".lora_" not in name
        if is_copy and shape[0] != len(embeddings.weight):
            model.resize_token_embeddings(shape[0], mean_resizing=False)
            return


def _untie_adapted_layers(model: Any) -> None:
    """Give the output layer weights of its own if it shares the embeddings', and an adapter changes one of the two.

    Merging adds to a layer's weights in place, which would change the other layer too.
    """
    from peft.tuners.tuners_utils import BaseTunerLayer

    layers = [model.get_input_embeddings(), model.get_output_embeddings()]
    if layers[1] is None or not any(isinstance(layer, BaseTunerLayer) for layer in layers):
        return
    embeddings, output = (layer.get_base_layer() if isinstance(layer, BaseTunerLayer) else layer for layer in layers)
    if output.weight.data_ptr() == embeddings.weight.data_ptr():
        output.weight = torch.nn.Parameter(output.weight.detach().clone(), requires_grad=False)
