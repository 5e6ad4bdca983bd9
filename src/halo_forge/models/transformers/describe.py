"""Reads a checkpoint's configuration and the headers of its weights, and describes it. No weights are loaded.

A model that also takes images describes its language model in a part of its configuration (``text_config``).
"""

from __future__ import annotations

import copy
import inspect
import logging
import sys
from contextlib import AbstractContextManager, suppress
from dataclasses import replace
from functools import lru_cache
from pathlib import Path
from typing import Any

import torch
import transformers
from transformers.quantizers import AutoHfQuantizer, AutoQuantizationConfig

from halo_forge.errors import ModelError, first_line
from halo_forge.models.base import dtype_of_tensors, library_errors
from halo_forge.models.weights.description import (
    BITSANDBYTES,
    KERNEL_PACKAGES,
    KvCache,
    ModelDescription,
    weight_format,
    why_not_4_bits,
)
from halo_forge.models.weights.directories import Checkpoint, weight_bytes

# Without the second, transformers asks on the terminal whether to run the code that comes with a model.
OWN_CODE_ONLY = {"local_files_only": True, "trust_remote_code": False}
_DEFAULT_CONTEXT = 4096  # if the configuration does not give one
_RECURRENT_LAYERS = ("linear_attention", "mamba")
_LAYERS_WITHOUT_KEYS = (*_RECURRENT_LAYERS, "conv", "moe", "mlp")
_WINDOW_KEYS = {"sliding_attention": "sliding_window", "chunked_attention": "attention_chunk_size"}
_STATE_SHAPES = (  # the keys that give the shape of a recurrent state in Qwen3.5, Nemotron and Granite
    ("linear_num_value_heads", "linear_key_head_dim", "linear_value_head_dim"),
    ("mamba_num_heads", "mamba_head_dim", "ssm_state_size"),
    ("mamba_n_heads", "mamba_d_head", "mamba_d_state"),
)


def as_model_error(directory: Path) -> AbstractContextManager[None]:
    """The context of every call that reads a model's files. It also silences the libraries from then on."""
    transformers.logging.set_verbosity_error()  # the warnings that matter are checked and raised as errors
    transformers.logging.disable_progress_bar()
    logging.getLogger(BITSANDBYTES).setLevel(logging.ERROR)  # it warns on every forward pass
    return library_errors(f"{directory} cannot be loaded by transformers {transformers.__version__}")


def read_config(weights: Checkpoint) -> Any:
    with as_model_error(weights.base):
        settings, _ = transformers.PreTrainedConfig.get_config_dict(weights.base, local_files_only=True)
        if (
            "AutoConfig" in settings.get("auto_map", ())
            and settings.get("model_type") not in transformers.CONFIG_MAPPING
        ):
            raise ModelError(
                f"transformers {transformers.__version__} does not know the model type {settings.get('model_type')}, "
                "and code that comes with a model is never run; serve it, and give its URL"
            )
        return transformers.AutoConfig.from_pretrained(weights.base, **OWN_CODE_ONLY)


def context_of(config: Any) -> int:
    return int(getattr(config.get_text_config(), "max_position_embeddings", _DEFAULT_CONTEXT))


def config_value(config: Any, name: str) -> Any:
    """The attribute `name` of a model's configuration, or else of its nested text configuration, or ``None``."""
    value = getattr(config, name, None)
    return getattr(config.get_text_config(), name, None) if value is None else value


def model_class(config: Any) -> Any:
    """The transformers class for a text model, or the class for images and text if the model has no text-only one."""
    if type(config) in transformers.MODEL_FOR_CAUSAL_LM_MAPPING:
        return transformers.AutoModelForCausalLM
    return transformers.AutoModelForImageTextToText


def empty_model(weights: Checkpoint, config: Any) -> Any:
    """The model's layers with their shapes. No weights are read or allocated."""
    with as_model_error(weights.base), torch.device("meta"):
        return model_class(config).from_config(config, trust_remote_code=False)


def describe(weights: Checkpoint, download_bytes: int = 0) -> ModelDescription:
    """Describe a model. If only its configuration is here, `download_bytes` is the size of its weights."""
    files = {file: file.stat() for file in weights.base.glob("*") if file.is_file()}
    versions = frozenset((file.absolute(), state.st_size, state.st_mtime_ns) for file, state in files.items())
    return _described(weights, download_bytes, versions)


@lru_cache(maxsize=16)
def _described(weights: Checkpoint, file_bytes: int, _file_versions: object) -> ModelDescription:
    config, name = read_config(weights), weight_format(weights.base)
    text = config.get_text_config()
    with suppress(ModelError):  # the weights are not downloaded yet
        file_bytes = weight_bytes(weights.base)

    why_packed = _why_not_unpacked(config, name)
    model = ModelDescription(
        stored_bytes=file_bytes,
        format=name,
        dtype=_dtype(weights.base, config, name),
        can_unpack=why_packed is None,
        has_adapter=bool(weights.adapters),
        why_untrainable=why_packed,
        why_not_4_bits=why_not_4_bits(weights.path),
        context=context_of(config),
        heads=_number(text, "num_attention_heads") or 1,
        cache=kv_cache(text),
    )

    try:
        model = _with_layers(model, empty_model(weights, config))
    except ModelError as error:  # vLLM may know an architecture that transformers can't build
        return replace(model, why_untrainable=str(error))
    if not model.hidden:
        reason = f"the model type {config.model_type} has no hidden_size, which training needs; choose another"
        model = replace(model, why_untrainable=reason)

    # The files may have more, such as vision layers, but only they show what quantised weights take.
    return model if name is not None and file_bytes else replace(model, stored_bytes=model.unpacked_bytes)


def _dtype(directory: Path, config: Any, quantization: str | None) -> str:
    if (named := config_value(config, "dtype")) is not None:
        return str(named).removeprefix("torch.")

    from gguf.utility import SafetensorsLocal

    tensors = []
    for file in directory.glob("*.safetensors"):
        with suppress(OSError, ValueError, LookupError):  # the loader reports a damaged file
            tensors += [(one.dtype, one.data_range.size) for one in SafetensorsLocal(file).tensors.values()]
    return dtype_of_tensors(tensors) or ("float32" if quantization is None else "bfloat16")


def _with_layers(model: ModelDescription, empty: Any) -> ModelDescription:
    text, output = empty.config.get_text_config(), empty.get_output_embeddings()
    linear = [one.weight for one in empty.modules() if isinstance(one, torch.nn.Linear) and one is not output]
    source = inspect.getsource(sys.modules[type(empty).__module__])
    return replace(
        model,
        has_eager_attention=text._attn_implementation == "eager" and model.cache.bytes_for(1) > model.cache.state,
        parameters=empty.num_parameters(),
        linear=sum(matrix.numel() for matrix in linear),
        experts=sum(one.numel() for key, one in empty.named_parameters() if one.ndim == 3 and "conv" not in key),
        adapter_per_rank=sum(sum(matrix.shape) for matrix in linear),
        layers=_number(text, "num_hidden_layers"),
        hidden=_number(text, "hidden_size"),
        intermediate=_number(text, "intermediate_size") or 4 * _number(text, "hidden_size"),
        vocabulary=_number(text, "vocab_size"),
        # transformers names them only in decorators, and in a warning when the model runs.
        kernels=tuple(module for module in KERNEL_PACKAGES if f'"{module}"' in source),
    )


def _number(config: Any, key: str) -> int:
    """A size from a configuration; 0 if it has none, or one for each layer."""
    if key in (getattr(config, "per_layer_attributes", None) or ()):
        return 0
    return value if isinstance(value := getattr(config, key, None), int) else 0


def kv_cache(text: Any) -> KvCache:
    """The cache of a language model's configuration. A layer of an unknown kind counts as full attention."""
    count = _number(text, "num_hidden_layers")
    layers = text.per_layer_config if getattr(text, "is_heterogeneous", False) else [text] * count
    implied = next((kind for kind, key in _WINDOW_KEYS.items() if _number(text, key)), "full_attention")
    kinds = getattr(text, "layer_types", None) or [implied] * count
    owners = count - _number(text, "num_kv_shared_layers")  # Gemma's last layers reuse the cache of earlier ones

    full = windowed = window = state = 0
    heads = []
    for kind, layer in zip(kinds[:owners], layers, strict=False):
        if kind in _RECURRENT_LAYERS:  # the state is in float32
            state += sum(4 * _number(layer, a) * _number(layer, b) * _number(layer, c) for a, b, c in _STATE_SHAPES)
        if kind in _LAYERS_WITHOUT_KEYS:
            continue

        layer_heads, width = _cached_heads(layer)
        heads.append(layer_heads)
        if rate := (getattr(layer, "compress_rates", None) or {}).get(kind):  # DeepSeek-V4: one key for several tokens
            index = _number(layer, "index_head_dim") if "sparse" in kind else 0
            full, kind = full + 2 * (_number(layer, "head_dim") + index) // rate, "sliding_attention"
        if kind in _WINDOW_KEYS and (size := _number(layer, _WINDOW_KEYS[kind])):
            windowed, window = windowed + 2 * layer_heads * width, max(window, size)
        else:
            full += 2 * layer_heads * width
    return KvCache(full, windowed, window, state, max(1, min(heads, default=1)))


def _cached_heads(layer: Any) -> tuple[int, int]:
    """The heads of an attention layer's cache, and the numbers that each keeps for a token."""
    if latent := _number(layer, "kv_lora_rank"):  # one vector for all heads, and the keys of a sparse attention's index
        return 1, latent + _number(layer, "qk_rope_head_dim") + _number(layer, "index_head_dim")

    heads = _number(layer, "num_attention_heads")
    key = _number(layer, "head_dim") or _number(layer, "hidden_size") // max(1, heads)
    return _number(layer, "num_key_value_heads") or heads, key + (_number(layer, "v_head_dim") or key)


def _quantization(config: Any, name: str) -> Any:
    """transformers' settings for a format. Raises `ModelError` if it can't read that format."""
    try:
        return AutoQuantizationConfig.from_dict(copy.deepcopy(config_value(config, "quantization_config") or {}))
    except ImportError as error:
        raise ModelError(f"the model has {name} weights: {first_line(error)}") from error
    except (ValueError, TypeError) as error:  # such weights would be loaded without their scales
        raise ModelError(
            f"the model has {name} weights, which transformers {transformers.__version__} does not know; "
            "only [[--engine vllm]] may run them"
        ) from error


def _why_not_unpacked(config: Any, name: str | None) -> str | None:
    if name is None or name.startswith(BITSANDBYTES):
        return None
    try:
        if hasattr(_quantization(config, name), "dequantize"):
            return None
    except ModelError as error:
        if isinstance(error.__cause__, ImportError):
            return str(error)
    return (
        f"the model has {name} weights, which can neither be trained nor merged with an adapter; give the model that "
        "they were made from"
    )


def stays_packed(weights: Checkpoint, name: str, device: str) -> bool:
    """Whether transformers computes with this format on `device`, which it does not with FP8 on an older card.

    Raises `ModelError` if it can't load the format, as for lack of a package.
    """
    settings = _quantization(read_config(weights), name)
    with library_errors(f"the model has {name} weights"):
        quantizer = AutoHfQuantizer.from_config(settings, pre_quantized=True)
        quantizer.validate_environment(device_map={"": device}, weights_only=True)
    return not getattr(quantizer.quantization_config, "dequantize", False)
