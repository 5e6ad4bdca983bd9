"""A tiny Llama with random weights, as a Hugging Face checkpoint and as a GGUF file, with a numpy reference.

Its tokens are bytes, and it generates only `LETTERS`, so each character is one token. Its weights are exact in
bfloat16, float16 and Q8_0, so every engine computes the same model. Torch is not needed.
"""

from __future__ import annotations

import json
import string
import struct
from collections.abc import Mapping, Sequence
from pathlib import Path

import gguf
import numpy as np
from numpy.typing import NDArray

from halo_forge.models.gguf_export.write import write_known_model

Array = NDArray[np.float32]
Weights = Mapping[str, Array]

LETTERS = string.ascii_lowercase
_EOS = 256  # the token after the bytes
# GPU kernels need widths that are multiples of 128, and a head dimension of at least 64.
_VOCAB_SIZE, _HIDDEN_SIZE, _MLP_SIZE, _LAYERS = 384, 256, 512, 2
_HEADS, _KV_HEADS, _HEAD_DIM = 4, 2, 64
_CONTEXT_LENGTH, _EPSILON, _ROPE_BASE = 8192, 1e-5, 10_000.0
_QUERY_CHUNK = 256
_Q8_BLOCK_SIZE, _INT8_MAX = 32, 127  # Q8_0 scales each block of weights by its largest magnitude
_SHAPES = {
    "self_attn.q_proj": (_HEADS * _HEAD_DIM, _HIDDEN_SIZE),
    "self_attn.k_proj": (_KV_HEADS * _HEAD_DIM, _HIDDEN_SIZE),
    "self_attn.v_proj": (_KV_HEADS * _HEAD_DIM, _HIDDEN_SIZE),
    "self_attn.o_proj": (_HIDDEN_SIZE, _HEADS * _HEAD_DIM),
    "mlp.gate_proj": (_MLP_SIZE, _HIDDEN_SIZE),
    "mlp.up_proj": (_MLP_SIZE, _HIDDEN_SIZE),
    "mlp.down_proj": (_HIDDEN_SIZE, _MLP_SIZE),
}


def random_weights() -> dict[str, Array]:
    """The model's tensors, under transformers' names. They are the same at every call."""
    rng = np.random.default_rng(0)

    def matrix(rows: int, columns: int, power: int) -> Array:
        """Random 8-bit integers times ``2**power``. Each block contains 127 or -127, so that Q8_0 is lossless."""
        numbers = rng.integers(-_INT8_MAX, _INT8_MAX, (rows, columns))
        numbers[:, ::_Q8_BLOCK_SIZE] = rng.choice([-_INT8_MAX, _INT8_MAX], (rows, columns // _Q8_BLOCK_SIZE))
        return (numbers * 2.0**power).astype(np.float32)

    ones = np.ones(_HIDDEN_SIZE, np.float32)
    weights = {"model.embed_tokens.weight": matrix(_VOCAB_SIZE, _HIDDEN_SIZE, -7), "model.norm.weight": ones}
    for layer in range(_LAYERS):
        weights |= {f"model.layers.{layer}.{name}.weight": matrix(*shape, -10) for name, shape in _SHAPES.items()}
        weights |= {f"model.layers.{layer}.{name}_layernorm.weight": ones for name in ("input", "post_attention")}
    # Only letters get weights. All other tokens have the logit 0, and some letter always has a higher one.
    weights["lm_head.weight"] = np.zeros((_VOCAB_SIZE, _HIDDEN_SIZE), np.float32)
    weights["lm_head.weight"][list(LETTERS.encode())] = matrix(len(LETTERS), _HIDDEN_SIZE, -8)
    return weights


def logits(weights: Weights, tokens: Sequence[int]) -> Array:
    """The logits after each token: shape (tokens, vocabulary)."""
    count = len(tokens)
    angles = np.outer(np.arange(count), _ROPE_BASE ** (-np.arange(0, _HEAD_DIM, 2) / _HEAD_DIM))
    cos, sin = np.cos(angles).astype(np.float32), np.sin(angles).astype(np.float32)

    def rms_norm(x: Array) -> Array:
        return (x / np.sqrt((x * x).mean(-1, keepdims=True) + _EPSILON)).astype(x.dtype, copy=False)

    def split_heads(x: Array) -> Array:
        split = x.reshape(count, -1, _HEAD_DIM).transpose(1, 0, 2)
        return np.repeat(split, _HEADS // len(split), axis=0)  # several query heads share a key or value head

    def apply_rope(x: Array) -> Array:
        first, second = np.split(x, 2, axis=-1)
        return np.concatenate([first * cos - second * sin, second * cos + first * sin], axis=-1)

    hidden = weights["model.embed_tokens.weight"][list(tokens)]
    for layer in range(_LAYERS):
        query, key, value, output, gate, up, down = (weights[f"model.layers.{layer}.{n}.weight"].T for n in _SHAPES)
        x = rms_norm(hidden)
        attended = _attention(
            apply_rope(split_heads(x @ query)), apply_rope(split_heads(x @ key)), split_heads(x @ value)
        )
        hidden = hidden + attended.transpose(1, 0, 2).reshape(count, -1) @ output
        x = rms_norm(hidden)
        hidden = hidden + (x @ gate / (1 + np.exp(-x @ gate)) * (x @ up)) @ down  # SwiGLU
    return rms_norm(hidden) @ weights["lm_head.weight"].T


def _attention(queries: Array, keys: Array, values: Array) -> Array:
    """Causal attention on arrays of shape (heads, tokens, width), for a few queries at a time to save memory."""
    outputs = []
    for start in range(0, queries.shape[1], _QUERY_CHUNK):
        chunk = queries[:, start : start + _QUERY_CHUNK]
        key_count = start + chunk.shape[1]
        causal_mask = np.triu(np.full((chunk.shape[1], key_count), -np.inf, np.float32), start + 1)
        scores = chunk @ keys[:, :key_count].transpose(0, 2, 1) / _HEAD_DIM**0.5 + causal_mask
        weights = np.exp(scores - scores.max(-1, keepdims=True))
        outputs.append(weights @ values[:, :key_count] / weights.sum(-1, keepdims=True))
    return np.concatenate(outputs, axis=1)


def _vocabulary() -> list[str]:
    """The tokens in byte-level BPE spelling. llama.cpp needs at least one merge, so we add "~~", which is unused."""
    characters = gguf.vocab.bytes_to_unicode()
    padding = [f"<{n}>" for n in range(_EOS + 2, _VOCAB_SIZE)]
    return [*(characters[byte] for byte in range(256)), "</s>", "~~", *padding]


def write_directory(weights: Weights, directory: Path) -> Path:
    """Write the model as transformers does, in bfloat16 like most models."""
    directory.mkdir(exist_ok=True)
    header: dict[str, object] = {"__metadata__": {"format": "pt"}}
    data = b""
    for name, tensor in weights.items():
        bfloat16 = (tensor.view(np.uint32) >> 16).astype("<u2").tobytes()
        header[name] = {"dtype": "BF16", "shape": tensor.shape, "data_offsets": [len(data), len(data) + len(bfloat16)]}
        data += bfloat16
    header_bytes = json.dumps(header).encode()
    header_bytes += b" " * (-len(header_bytes) % 8)  # safetensors aligns its data
    (directory / "model.safetensors").write_bytes(struct.pack("<Q", len(header_bytes)) + header_bytes + data)

    byte_level = {"type": "ByteLevel", "add_prefix_space": False, "trim_offsets": True, "use_regex": True}
    matching = {"single_word": False, "lstrip": False, "rstrip": False, "normalized": False}
    vocabulary = {token: number for number, token in enumerate(_vocabulary())}
    files = {
        "config.json": {
            "model_type": "llama",
            "architectures": ["LlamaForCausalLM"],
            "dtype": "bfloat16",
            "vocab_size": _VOCAB_SIZE,
            "hidden_size": _HIDDEN_SIZE,
            "intermediate_size": _MLP_SIZE,
            "num_hidden_layers": _LAYERS,
            "num_attention_heads": _HEADS,
            "num_key_value_heads": _KV_HEADS,
            "max_position_embeddings": _CONTEXT_LENGTH,
            "rms_norm_eps": _EPSILON,
            "rope_theta": _ROPE_BASE,
            "tie_word_embeddings": False,
            "bos_token_id": _EOS,
            "eos_token_id": _EOS,
        },
        "tokenizer.json": {
            "version": "1.0",
            "added_tokens": [{"id": _EOS, "content": "</s>", "special": True, **matching}],
            "pre_tokenizer": byte_level,
            "decoder": byte_level,
            "model": {"type": "BPE", "vocab": vocabulary, "merges": [["~", "~"]]},
        },
        "tokenizer_config.json": {"tokenizer_class": "PreTrainedTokenizerFast", "eos_token": "</s>"},
    }
    for name, content in files.items():
        (directory / name).write_text(json.dumps(content))
    return directory


def write_models(weights: Weights, folder: Path) -> None:
    """Write the directory ``tiny``, and ``tiny.gguf`` for llama.cpp, which is quantised like most files."""
    write_known_model(write_directory(weights, folder / "tiny"), folder / "tiny.gguf", "q8_0")
