"""Applies a PEFT adapter to a model, and checks that each of its tensors is used.

PEFT only warns of tensors that match no layer, and vLLM ignores them. The base model would then be measured under the
adapter's name.
"""

from __future__ import annotations

import ctypes
import json
import re
import tempfile
import warnings
from collections.abc import Callable, Collection, Iterable, Sequence
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path
from typing import Any

import torch
from safetensors import safe_open

from halo_forge._util.caching.cache import free_bytes
from halo_forge.errors import ModelError
from halo_forge.models.weights.directories import ADAPTER_FILE

_PEFT_PREFIX = "base_model.model."
_LORA_PART = re.compile(r"(\.base_layer)*\.lora_.*")  # ".lora_A.weight" after a layer's name
# An adapter may have been trained on a vision-language model of which only the language model is loaded, or the other
# way round. Layer names then differ, and one of these values for PEFT's `key_mapping` translates them.
_KEY_MAPPINGS = (
    {r"^model\.language_model\.": "model.", r"^language_model\.": ""},
    {r"^model\.(?!language_model\.)": "model.language_model."},
)
# With added tokens, PEFT saves embeddings under the names of its wrappers too, and loads only their plain names.
_SECOND_COPY = re.compile(r"\.(modules_to_save|original_module|token_adapter)\.")
# The values of `init_lora_weights` that leave the base as it is. PiSSA and others change it whenever they are loaded.
_PLAIN_INITIALISATIONS = (True, False, "gaussian", "eva", "orthogonal")
_COPIES_ON_DISK = 2.1  # of a model while it is saved: the merged tensors, the saved files, and a margin
_NUMBER = re.compile(r"\d+")
_NON_TEXT_LAYER = re.compile(r"\b(visual|vision|audio|embed_vision|embed_audio|multi_modal_projector)")


def tensor_shapes(files: Iterable[Path]) -> dict[str, tuple[int, ...]]:
    """The shape of each tensor in files of weights, without loading them."""
    shapes: dict[str, tuple[int, ...]] = {}
    for file in files:
        if file.suffix == ".safetensors":
            with safe_open(file, "pt") as opened:
                shapes |= {name: tuple(opened.get_slice(name).get_shape()) for name in opened.keys()}  # noqa: SIM118
        else:
            shapes |= {
                name: tuple(tensor.shape) for name, tensor in torch.load(file, "meta", weights_only=True).items()
            }
    return shapes


def adapted_layers(adapter: Path) -> set[str]:
    """The names of the language model's layers that a LoRA adapter changes, according to its tensors' names."""
    lora_names = (name.removeprefix(_PEFT_PREFIX) for name in adapter_shapes(adapter) if ".lora_" in name)
    return {_LORA_PART.sub("", name) for name in lora_names if not _NON_TEXT_LAYER.search(name)}


def missing_layers(adapter: Path, model_layers: Iterable[str]) -> list[str]:
    """The layers that a LoRA adapter's configuration names and its file lacks, although it has others of their kind."""
    import peft
    from peft.tuners.tuners_utils import check_target_module_exists

    config, stored = peft.PeftConfig.from_pretrained(adapter, local_files_only=True), adapted_layers(adapter)
    kinds = {_NUMBER.sub("", layer) for layer in stored}
    absent = (layer for layer in model_layers if layer not in stored and _NUMBER.sub("", layer) in kinds)
    return sorted(layer for layer in absent if check_target_module_exists(config, layer))


def adapter_shapes(adapter: Path) -> dict[str, tuple[int, ...]]:
    """The shape of each of an adapter's tensors."""
    files = (adapter / f"adapter_model.{extension}" for extension in ("safetensors", "bin"))
    return tensor_shapes([file for file in files if file.is_file()][:1])


def can_stay_unmerged(adapters: Sequence[Path]) -> bool:
    """Whether PEFT can apply these adapters to weights that bitsandbytes has packed."""
    config = json.loads((adapters[0] / ADAPTER_FILE).read_bytes())
    is_plain = config.get("peft_type") == "LORA" and config.get("init_lora_weights", True) in _PLAIN_INITIALISATIONS
    return is_plain and len(adapters) == 1


def with_adapter(model: Any, adapter: Path) -> Any:
    """The model with the adapter on top, not merged. Raises `ModelError` if an adapter tensor matches no layer."""
    import peft

    shapes = adapter_shapes(adapter)
    _resize_embeddings(model, shapes)
    renaming = _find_renaming(adapted_layers(adapter), dict(model.named_modules()))
    config = peft.PeftConfig.from_pretrained(adapter, local_files_only=True)
    if config.is_prompt_learning or getattr(config, "alora_invocation_tokens", None):
        raise ModelError(
            f"{adapter}: prompt tuning and aLoRA cannot be merged into weights; serve it, and give its URL"
        )
    config.inference_mode = True
    _add_trained_tokens(model, config)
    with warnings.catch_warnings(action="ignore"):  # the warnings that matter are checked below and raised as errors
        peft_model = peft.PeftModel(model, config)
        load_result = peft_model.load_adapter(
            str(adapter),
            "default",
            key_mapping=renaming or getattr(model, "_checkpoint_conversion_mapping", None),
            torch_device="cpu",
            local_files_only=True,
        )
    # Tensors for vision or audio layers may stay unused, unless the adapter has no others.
    unused = [name for name in load_result.unexpected_keys if not _SECOND_COPY.search(name)]
    unused_text = [name for name in unused if not _NON_TEXT_LAYER.search(name)]
    if unused_text or len(unused) >= len(shapes):
        count = len(unused_text) or len(shapes)
        example = f" ({(unused_text or unused)[0]}, …)" if shapes else ""
        raise ModelError(
            f"{adapter}: {count} of the adapter's {len(shapes)} tensors match no layer{example}; "
            "check 'base_model_name_or_path' and 'target_modules' in its adapter_config.json"
        )
    if missing := [name for name in load_result.missing_keys if ".lora_" in name and not _NON_TEXT_LAYER.search(name)]:
        raise ModelError(
            f"{adapter}: the adapter is incomplete: it lacks {len(missing)} tensors ({missing[0]}, …); save it again, "
            "or correct 'target_modules' in its adapter_config.json"
        )
    return peft_model.eval()


def merged(
    adapted: Any,
    check_layer: Callable[[Any], AbstractContextManager[Any]] = nullcontext,
    *,
    scratch: Path | None = None,
) -> Any:
    """The model with its adapter merged into the weights, so that it computes what it did with the adapter on top.

    Merging is done in float32, one layer at a time, so that the whole model never has to be in float32.

    Args:
        check_layer: takes a layer, and returns a context manager that wraps its merge, while it is in float32.
        scratch: a folder for the merged tensors of a model on the CPU. transformers maps a base model's files into
            memory, and these are mapped too, so only the current layer takes memory that the kernel can't reclaim.
    """
    from peft.tuners.tuners_utils import BaseTunerLayer

    if scratch is not None and free_bytes(scratch) < _COPIES_ON_DISK * adapted.get_memory_footprint():
        scratch = None  # main memory may have the room

    _untie_adapted_layers(adapted)
    with warnings.catch_warnings(action="ignore"):  # their causes are handled here, or beyond the user's control
        for layer in [module for module in adapted.modules() if isinstance(module, BaseTunerLayer)]:
            original_dtypes = [(weights, weights.dtype) for weights in layer.get_base_layer().parameters()]
            for weights, _ in original_dtypes:
                weights.data = weights.data.to(torch.float32, copy=True)  # a written page would stay in memory
            with check_layer(layer):
                layer.merge(safe_merge=True)
            for weights, dtype in original_dtypes:
                weights.data = weights.data.to(dtype)
                if scratch is not None and weights.is_cpu:
                    weights.data = _mapped_copy(weights.data, scratch)
                    _release_freed_memory()
        model = adapted.merge_and_unload(safe_merge=True)

    output = model.get_output_embeddings()
    if output is not None and not torch.equal(output.weight, model.get_input_embeddings().weight):
        model.config.tie_word_embeddings = False  # or the output layer would be lost when the model is saved
        model.config.get_text_config().tie_word_embeddings = False
    return model


def _mapped_copy(tensor: Any, folder: Path) -> Any:
    """A copy whose data is in a file without a name. Its disk space is freed with the tensor, or with the process."""
    with tempfile.NamedTemporaryFile(dir=folder, prefix=".merged-", suffix=".tmp") as file:
        file.write(tensor.contiguous().flatten().view(torch.uint8).numpy())
        file.flush()
        return torch.from_file(file.name, shared=False, size=tensor.numel(), dtype=tensor.dtype).view(tensor.shape)


def _release_freed_memory() -> None:
    """glibc keeps the memory of freed tensors below 32 MB, and often can't reuse it. Other C libraries lack this."""
    if (trim := getattr(ctypes.CDLL(None), "malloc_trim", None)) is not None:
        trim(0)


def _find_renaming(layers: Collection[str], modules: Collection[str]) -> dict[str, str] | None:
    """The entry of `_KEY_MAPPINGS` that maps all `layers` to names in `modules`; ``None`` if none is needed or fits."""

    def renamed(name: str, renaming: dict[str, str]) -> str:
        for pattern, replacement in renaming.items():
            name = re.sub(pattern, replacement, name)
        return name

    if all(layer in modules for layer in layers):
        return None
    return next((rules for rules in _KEY_MAPPINGS if all(renamed(layer, rules) in modules for layer in layers)), None)


def _resize_embeddings(model: Any, shapes: dict[str, tuple[int, ...]]) -> None:
    """Give the model as many tokens as the adapter's own copy of the embeddings or of the output layer has."""
    embeddings = model.get_input_embeddings()
    io_layers = (embeddings, model.get_output_embeddings())
    paths = (path for path, module in model.named_modules() if any(module is layer for layer in io_layers))
    names = {path.rpartition(".")[2] for path in paths}  # such as embed_tokens and lm_head
    for name, shape in shapes.items():
        is_copy = not names.isdisjoint(name.split(".")) and name.endswith(".weight") and ".lora_" not in name
        if is_copy and shape[0] != len(embeddings.weight):
            model.resize_token_embeddings(shape[0], mean_resizing=False)
            return


def _add_trained_tokens(model: Any, config: Any) -> None:
    """Make room for the added tokens of an adapter that stores only their rows of the embeddings."""
    indices = getattr(config, "trainable_token_indices", None) or getattr(config, "token_indices", None) or []
    by_layer = indices.values() if isinstance(indices, dict) else [indices]
    needed = max((index + 1 for rows in by_layer for index in rows), default=0)
    if needed > len(model.get_input_embeddings().weight):
        model.resize_token_embeddings(needed, mean_resizing=False)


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
