"""GGUF files made from another one: with its words, or the first of them, its settings, and other numbers."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import cache
from pathlib import Path
from typing import Any

import gguf
import numpy as np

WORDS = 2000  # tokens of a small model: the special ones, the bytes, and what is merged first
WIDTH, HEADS, LAYERS = 32, 4, 2
_SETTINGS = {
    "embedding_length": WIDTH, "feed_forward_length": 2 * WIDTH, "block_count": LAYERS, "attention.head_count": HEADS,
    "attention.head_count_kv": HEADS, "rope.dimension_count": WIDTH // HEADS, "vocab_size": WORDS,
}  # fmt: skip
_SHAPES = {
    "attn_norm": (WIDTH,), "attn_q": (WIDTH, WIDTH), "attn_k": (WIDTH, WIDTH), "attn_v": (WIDTH, WIDTH),
    "attn_output": (WIDTH, WIDTH), "ffn_norm": (WIDTH,), "ffn_gate": (2 * WIDTH, WIDTH), "ffn_up": (2 * WIDTH, WIDTH),
    "ffn_down": (WIDTH, 2 * WIDTH),
}  # fmt: skip
# What `talkative` writes: shares of the tokens that follow a token, and of those that follow any other.
_OPENING = {"Ġa": 0.45, "Ġb": 0.2, "Ġc": 0.06, "Ġd": 0.05, "Ġe": 0.05, **dict.fromkeys("ABCDEFGHIJKLMNOPQRS", 0.01)}
_FOLLOWING = {"Ġa": {"Ġreturn": 0.9, "Ġb": 0.1}, "Ġreturn": {"Ċ": 1.0}, "Ċ": {"def": 0.8, "for": 0.2}}
_NEVER = -20.0  # log-probability of the other tokens

Shares = Mapping[str, Mapping[str, float]]
"""Token -> the shares of the tokens that follow it. The first entry, for ``""``, is for all other tokens."""


class Reader(gguf.GGUFReader):
    """The same in a third of the time: slices of plain arrays cost less than those of mapped files."""

    @property
    def data(self) -> Any:
        return self._data

    @data.setter
    def data(self, mapped: Any) -> None:
        self._data = np.asarray(mapped)


def first_merges(tokens: Collection[str], merges: Iterable[Any]) -> list[Any]:
    """Those that take and give nothing but `tokens`; each is a pair, or two words in a string."""
    pairs = ((merge, merge.split(" ") if isinstance(merge, str) else merge) for merge in merges)
    return [merge for merge, (one, other) in pairs if {one, other, one + other} <= tokens]


def rewritten(
    source: gguf.GGUFReader,
    tensors: Iterable[tuple[str, Any]],
    place: Path,
    settings: Mapping[str, Any] | None = None,
    kind: gguf.GGMLQuantizationType = gguf.GGMLQuantizationType.F32,
) -> Path:
    """`source` with these tensors in place of its own, its matrices of this kind, and these settings."""
    architecture = str(source.fields["general.architecture"].contents())
    changed = {
        name if name.startswith("tokenizer.") else f"{architecture}.{name}": value
        for name, value in ({} if settings is None else settings).items()
    }
    writer = gguf.GGUFWriter(place, architecture)
    for name, field in source.fields.items():
        if not name.startswith("GGUF.") and name not in ("general.architecture", "general.file_type"):
            sub_type = field.types[-1] if len(field.types) > 1 else None
            writer.add_key_value(name, changed.get(name, field.contents()), field.types[0], sub_type=sub_type)
    writer.add_file_type(gguf.LlamaFileType[f"{'ALL' if kind.name == 'F32' else 'MOSTLY'}_{kind.name}"])
    for name, numbers in tensors:
        its = kind if numbers.ndim > 1 else gguf.GGMLQuantizationType.F32
        writer.add_tensor(name, gguf.quantize(numbers, its), raw_dtype=its)
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.write_tensors_to_file()
    writer.close()
    return place


@cache
def _read(source: Path) -> Reader:
    return Reader(source)


def _with_first_words(
    source: Path,
    tensors: Mapping[str, Any],
    place: Path,
    kind: gguf.GGMLQuantizationType,
    changed: Mapping[str, Any] | None = None,
) -> Path:
    """A small model with the first `WORDS` tokens of `source`."""
    reader = _read(source)
    lists = {name: reader.fields[f"tokenizer.ggml.{name}"].contents() for name in ("tokens", "token_type", "merges")}
    tokens = lists["tokens"][:WORDS]
    short = {"tokens": tokens, "token_type": lists["token_type"][:WORDS]}
    short["merges"] = first_merges(set(tokens), lists["merges"])
    settings = _SETTINGS | {f"tokenizer.ggml.{name}": value for name, value in short.items()} | dict(changed or {})
    return rewritten(reader, ((f"{name}.weight", tensor) for name, tensor in tensors.items()), place, settings, kind)


def small_gguf(source: Path, place: Path) -> Path:
    """A model that writes nonsense a hundred times as fast as `source`, and has its template.

    It writes nothing special, and ASCII only: llama.cpp keeps half a character back, which then cannot be counted.
    """
    draw = np.random.default_rng(1)
    tensors = {name: draw.normal(0, 0.3, shape).astype(np.float32) for name, shape in _shapes().items()}
    tensors["output"] = tensors["token_embd"].copy()
    tensors["token_embd"][:, 0] = tensors["output_norm"][0] = 1.0  # always positive, as no layer changes it
    for layer in range(LAYERS):
        tensors[f"blk.{layer}.attn_output"][0] = tensors[f"blk.{layer}.ffn_down"][0] = 0.0
    tensors["output"][:, 0] = [0.0 if _is_plain(token) else -100.0 for token in _tokens(source)]
    return _with_first_words(source, tensors, place, gguf.GGMLQuantizationType.Q4_1)


def _is_plain(token: str) -> bool:
    special = len(token) > 2 and token[0] == "<" and token[-1] == ">"
    # blanks and control characters are written as letters from 256 on
    return not special and all(ord(letter) < 128 or 256 <= ord(letter) < 290 for letter in token)


def _tokens(source: Path) -> list[str]:
    return list(_read(source).fields["tokenizer.ggml.tokens"].contents()[:WORDS])


def _shapes() -> dict[str, tuple[int, ...]]:
    return {"token_embd": (WORDS, WIDTH), "output_norm": (WIDTH,)} | {
        f"blk.{layer}.{name}": shape for layer in range(LAYERS) for name, shape in _SHAPES.items()
    }


def talkative_gguf(
    source: Path,
    place: Path,
    shares: Shares | None = None,
    renamed: Mapping[str, str] | None = None,
    template: str = "",
    settings: Mapping[str, Any] | None = None,
) -> Path:
    """A model that writes tokens with the shares above, or with these, and may have other tokens and a template."""
    tokens = [(renamed or {}).get(token, token) for token in _tokens(source)]
    tensors = {name: np.full(shape, len(shape) == 1, dtype=np.float32) for name, shape in _shapes().items()}
    tensors["token_embd"], tensors["output"] = talkative(tokens, shares)
    changed = {"tokenizer.ggml.tokens": tokens} | ({"tokenizer.chat_template": template} if template else {})
    return _with_first_words(source, tensors, place, gguf.GGMLQuantizationType.F32, changed | dict(settings or {}))


def talkative(tokens: Sequence[str], shares_after: Shares | None = None) -> tuple[Any, Any]:
    """Embeddings and output weights of a model whose layers add nothing, so that the last token decides alone.

    Each token in `_FOLLOWING` has a dimension of its own, and all others share the first.
    """
    numbers = {token: number for number, token in enumerate(tokens)}
    embeddings, output = np.zeros((2, len(tokens), WIDTH), dtype=np.float32)
    embeddings[:, 0] = 1.0
    output[:] = _NEVER
    for state, (last, shares) in enumerate((shares_after or {"": _OPENING, **_FOLLOWING}).items()):
        if last:
            embeddings[numbers[last]] = np.eye(WIDTH)[state]
        for token, share in shares.items():
            output[numbers[token], state] = np.log(share)
    return embeddings, output / WIDTH**0.5  # the norm makes the one so much larger
