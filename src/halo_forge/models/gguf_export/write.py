"""Write a directory of merged weights to one GGUF file that llama.cpp can load.

Names and values are those of llama.cpp's own converter (convert_hf_to_gguf.py). Before a new file gets its final name,
llama.cpp has to load it and tokenize a text as the directory's tokenizer does. Only one tensor at a time is in memory.

Limits: the architectures in `ARCHITECTURES` with full attention, and the types in `FILE_TYPES`. A GGUF file declares
only the EOS and end-of-turn tokens; llama.cpp recognises other common end tokens by their text.
"""

from __future__ import annotations

import json
import math
import os
from collections.abc import Callable, Mapping
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import gguf
import numpy as np
from gguf.utility import LocalTensor, SafetensorsLocal

from halo_forge.errors import ModelError, os_errors
from halo_forge.models.base import SamplingSettings, library_errors
from halo_forge.models.gguf_export.tokenizer import NeedsConverter, Vocabulary, add_tokenizer
from halo_forge.models.llamacpp import same_tokens
from halo_forge.models.prompts.prompt_style import GGUF_STYLE_KEY, style_description, trained_style
from halo_forge.models.prompts.prompt_tokenizer import PromptTokenizer
from halo_forge.models.weights.directories import GGUF_LEARNED_KEY, LEARNED_FILE, MODEL_FILE, Checkpoint, short_name

Array = np.ndarray[Any, Any]

FILE_TYPES: Mapping[str, str] = {"f32": "ALL_F32", "f16": "MOSTLY_F16", "bf16": "MOSTLY_BF16", "q8_0": "MOSTLY_Q8_0"}
"""Format of the weights -> file type in the GGUF header. Vectors are always in float32."""
ARCHITECTURES = ("llama", "qwen2", "qwen3")
_LLAMA3_ROPE = "llama3"
_OUTPUT_WEIGHT = "lm_head.weight"
_EMBEDDING_WEIGHT = "embed_tokens.weight"
_LARGEST_F16 = 65504.0
_NUMPY_DTYPES = {"F64": "<f8", "F32": "<f4", "F16": "<f2", "BF16": "<u2"}  # safetensors' types; numpy has no bfloat16


def export_gguf(directory: Path, target: Path, file_type: str = "f16", tokenizer_from: Path | None = None) -> None:
    """Write merged weights to `target`. A failure may leave a part of it; `convert.write_gguf` writes atomically.

    Args:
        file_type: one of `FILE_TYPES`.
        tokenizer_from: the GGUF file that the model was trained from, if any: its tokenizer is copied unchanged.
    """
    from halo_forge.models.transformers.describe import read_config
    from halo_forge.models.transformers.load import read_eos_ids, read_tokenizer

    weights = Checkpoint(directory)
    config, tokenizer = read_config(weights), read_tokenizer(weights)
    if (reason := why_unsupported(config)) is not None:
        raise NeedsConverter(reason)
    prompts = PromptTokenizer(tokenizer, read_eos_ids(weights), SamplingSettings(), str(directory), weights)
    with library_errors(f"{directory} cannot be written as a GGUF file"):
        vocabulary = tokenizer_from or Vocabulary.of(tokenizer, prompts.eos_token_id)
        with os_errors(ModelError, str(target), "make room, or choose another place"):
            _write(directory, target, file_type, config, vocabulary)
    if not same_tokens(target, tokenizer):
        raise NeedsConverter("llama.cpp reads its tokenizer differently")


def write_known_model(directory: Path, target: Path, file_type: str) -> None:
    """Write a built-in model as a GGUF file, without torch and transformers.

    The built-in models are known to need neither the defaults nor the checks that these libraries provide.
    """
    values = json.loads((directory / MODEL_FILE).read_bytes())
    config = SimpleNamespace(**values, rope_parameters={"rope_theta": values["rope_theta"]})
    _write(directory, target, file_type, config, Vocabulary.read(directory))


def why_unsupported(config: Any) -> str | None:
    """Why this writer would silently convert a model wrongly; ``None`` if it supports the model."""
    if config.model_type not in ARCHITECTURES:
        return f"it is a {config.model_type} model, and halo-forge writes only {', '.join(ARCHITECTURES)}"
    if config.hidden_act != "silu":
        return f"its activation is {config.hidden_act}"
    if getattr(config, "use_sliding_window", False):
        return "it has a sliding window"
    rope = config.rope_parameters.get("rope_type", "default")
    if rope not in ("default", _LLAMA3_ROPE):
        return f"its positions are scaled by {rope}"
    return None


def _write(directory: Path, target: Path, file_type: str, config: Any, tokenizer: Vocabulary | Path) -> None:
    tensors = _list_tensors(directory, file_type, config)
    if config.rope_parameters.get("rope_type") == _LLAMA3_ROPE:
        tensors.append(_rope_factors(config))
    with closing(gguf.GGUFWriter(target, config.model_type)) as writer:
        _add_settings(writer, directory, file_type, config)
        add_tokenizer(writer, directory, tokenizer, config.vocab_size)
        for tensor in tensors:
            size = math.prod(gguf.quants.quant_shape_to_byte_shape(tensor.shape, tensor.type))
            # The file gets the type `raw_dtype`, and not the numpy type.
            writer.add_tensor_info(tensor.name, tensor.shape, np.dtype(np.float32), size, raw_dtype=tensor.type)
        writer.write_header_to_file()
        writer.write_kv_data_to_file()
        writer.write_ti_data_to_file()
        for tensor in tensors:
            writer.write_tensor_data(gguf.quantize(tensor.read(), tensor.type))
        writer.flush()
        for file in writer.fout:
            os.fsync(file.fileno())


def _add_settings(writer: Any, directory: Path, file_type: str, config: Any) -> None:
    head_dim = getattr(config, "head_dim", None) or config.hidden_size // config.num_attention_heads
    writer.add_type("model")
    writer.add_name(short_name(directory))
    if (style := trained_style(Checkpoint(directory))) is not None:
        writer.add_string(GGUF_STYLE_KEY, style_description(style))
    if (directory / LEARNED_FILE).is_file():
        writer.add_string(GGUF_LEARNED_KEY, (directory / LEARNED_FILE).read_text())
    writer.add_file_type(gguf.LlamaFileType[FILE_TYPES[file_type]])
    writer.add_quantization_version(gguf.GGML_QUANT_VERSION)
    writer.add_vocab_size(config.vocab_size)
    writer.add_context_length(config.max_position_embeddings)
    writer.add_embedding_length(config.hidden_size)
    writer.add_block_count(config.num_hidden_layers)
    writer.add_feed_forward_length(config.intermediate_size)
    writer.add_head_count(config.num_attention_heads)
    writer.add_head_count_kv(config.num_key_value_heads)
    writer.add_key_length(head_dim)
    writer.add_value_length(head_dim)
    writer.add_rope_dimension_count(head_dim)
    writer.add_rope_freq_base(config.rope_parameters["rope_theta"])
    writer.add_layer_norm_rms_eps(config.rms_norm_eps)


@dataclass(frozen=True, slots=True)
class _Tensor:
    name: str  # in the GGUF file
    type: Any  # in the GGUF file
    shape: tuple[int, ...]  # rows and columns, or only the length of a vector
    read: Callable[[], Array]
    key: str | None = None  # its name in the safetensors, unless it is calculated


def _read_values(file: Path, key: str, source: LocalTensor, ggml_type: Any, heads: int) -> Array:
    """A tensor's values in float32, with the rows of `heads` attention heads in llama.cpp's order; 0 reorders none."""
    values: Array = source.mmap_bytes().view(_NUMPY_DTYPES[source.dtype]).reshape(source.shape)
    if source.dtype == "BF16":  # a bfloat16 is the upper 16 bits of a float32
        values = (values.astype(np.uint32) << 16).view(np.float32)
    values = np.array(values, dtype=np.float32)
    largest = float(np.abs(values).max(initial=0))
    if not np.isfinite(largest):
        raise ModelError(f"{file}: {key} holds infinite numbers or NaN; train again from an undamaged model")
    if ggml_type.name == "F16" and largest > _LARGEST_F16:
        raise ModelError(f"{file}: {key} holds {largest:.3g}, which is too large for f16; write f32 or bf16")
    if not heads:
        return values
    # RoPE pairs row i with row i + head_dim/2 in transformers, but adjacent rows in llama.cpp's llama.
    halves = values.reshape(heads, 2, -1, *values.shape[1:])
    return np.ascontiguousarray(halves.swapaxes(1, 2).reshape(values.shape))


def has_own_output_layer(directory: Path) -> bool:
    """Whether the weights have an output layer that differs from the embeddings.

    transformers uses such a layer even if the configuration ties the two, as it still may after a fine-tuning.
    """
    tensors: dict[str, Any] = {}
    for file in directory.glob("*.safetensors"):
        tensors |= SafetensorsLocal(file).tensors
    output = next((tensor for key, tensor in tensors.items() if key.endswith(_OUTPUT_WEIGHT)), None)
    embeddings = next((tensor for key, tensor in tensors.items() if key.endswith(_EMBEDDING_WEIGHT)), None)
    if output is None or embeddings is None:
        return False
    return output.dtype != embeddings.dtype or not np.array_equal(output.mmap_bytes(), embeddings.mmap_bytes())


def _list_tensors(directory: Path, file_type: str, config: Any) -> list[_Tensor]:
    name_map = gguf.get_tensor_name_map(gguf.MODEL_ARCH[config.model_type.upper()], config.num_hidden_layers)
    requested_type = gguf.GGMLQuantizationType[file_type.upper()]
    block_size, _ = gguf.GGML_QUANT_SIZES[requested_type]
    heads_by_projection = {".q_proj.": config.num_attention_heads, ".k_proj.": config.num_key_value_heads}
    shares_embeddings = config.tie_word_embeddings and not has_own_output_layer(directory)
    tensors = []
    for file in sorted(directory.glob("*.safetensors")):
        for key, source in SafetensorsLocal(file).tensors.items():
            if key == _OUTPUT_WEIGHT and shares_embeddings:
                continue  # llama.cpp uses the embeddings instead
            name = name_map.get_name(key, try_suffixes=(".weight", ".bias"))
            if name is None:
                raise ModelError(
                    f"{file}: a GGUF file of a {config.model_type} model has no place for the tensor {key}"
                )
            if source.dtype not in _NUMPY_DTYPES:
                raise ModelError(f"{file}: {key} is stored as {source.dtype}; give the weights before quantisation")
            heads = next((heads for part, heads in heads_by_projection.items() if part in key), 0)
            # rows that do not fill whole blocks are stored as F16, as llama.cpp's converter does
            ggml_type = requested_type if source.shape[-1] % block_size == 0 else gguf.GGMLQuantizationType.F16
            if len(source.shape) == 1:
                ggml_type = gguf.GGMLQuantizationType.F32
            read = partial(_read_values, file, key, source, ggml_type, heads if config.model_type == "llama" else 0)
            tensors.append(_Tensor(name, ggml_type, source.shape, read, key))
    if not tensors:
        raise ModelError(f"{directory} has no safetensors; copy the whole directory")
    if not config.tie_word_embeddings and all(tensor.key != _OUTPUT_WEIGHT for tensor in tensors):
        raise ModelError(f"{directory} has no {_OUTPUT_WEIGHT}; copy the whole directory")
    return tensors


def _rope_factors(config: Any) -> _Tensor:
    """The divisors for llama.cpp's rope frequencies with Llama 3's scaling, shape (half a head's width,)."""
    import torch
    from transformers.modeling_rope_utils import ROPE_INIT_FUNCTIONS

    scaled_frequencies, _ = ROPE_INIT_FUNCTIONS[_LLAMA3_ROPE](config, torch.device("cpu"))
    head_dim = 2 * len(scaled_frequencies)
    base_frequencies = config.rope_parameters["rope_theta"] ** -(np.arange(0, head_dim, 2) / head_dim)
    factors: Array = (base_frequencies / scaled_frequencies.double().numpy()).astype(np.float32)
    return _Tensor("rope_freqs.weight", gguf.GGMLQuantizationType.F32, factors.shape, lambda: factors)
