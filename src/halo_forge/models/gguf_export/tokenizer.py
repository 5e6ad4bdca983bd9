"""Write a tokenizer to a GGUF file: tokens and their types, merges, special ids, pre-tokenizer, chat template.

llama.cpp has the pre-tokenizers (the rules that split text before BPE) built in, and a GGUF file only names one. So the
rule in ``tokenizer.json`` is looked up in `_SPLIT_RULES`. `llamacpp.same_tokens` later verifies the result.

Limits: byte-level BPE with one of the rules in `_SPLIT_RULES`. Any tokenizer can be copied from a GGUF file.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import gguf

from halo_forge.errors import ModelError
from halo_forge.models.weights.gguf import read_header

# The pre-tokenizer pattern of Qwen2 and Llama 3. They differ only in how many digits make a piece, which replaces %s.
_REGEX = r"(?i:'s|'t|'re|'ve|'m|'ll|'d)|[^\r\n\p{L}\p{N}]?\p{L}+|%s| ?[^\s\p{L}\p{N}]+[\r\n]*|\s*[\r\n]+|\s+(?!\S)|\s+"
_SPLIT_RULES: Mapping[tuple[str, ...], str] = {
    ("digits", "words"): "smollm",
    ("words",): "gpt-2",
    (_REGEX % r"\p{N}",): "qwen2",
    (_REGEX % r"\p{N}{1,3}",): "llama-bpe",
}
"""The result of `_pre_tokenizer_steps` -> llama.cpp's name for that pre-tokenizer."""
_SPECIAL = ("bos", "eos", "unk", "pad")


class NeedsConverter(ModelError):
    """halo-forge's GGUF writer does not support this model, but llama.cpp's converter may. The message says why."""


@dataclass(frozen=True, slots=True)
class Vocabulary:
    """The parts of a tokenizer that are written to a GGUF file."""

    definition: dict[str, Any]  # the parsed content of tokenizer.json
    special: Mapping[str, int]  # the ids of its special tokens, by their names in `_SPECIAL`, or "eot"
    adds_bos: bool
    chat_template: str | list[dict[str, str]] | None  # one template, or several with the keys "name" and "template"

    @classmethod
    def of(cls, tokenizer: Any, turn_end: int | None = None) -> Vocabulary:
        """Take the vocabulary from a transformers tokenizer. `turn_end` is the token that ends the model's answers."""
        special = {name: token for name in _SPECIAL if (token := getattr(tokenizer, f"{name}_token_id")) is not None}
        if turn_end not in (None, special.get("eos")):
            special["eot"] = turn_end
        template = tokenizer.chat_template
        if isinstance(template, dict):
            template = [{"name": name, "template": text} for name, text in template.items()]
        return cls(
            json.loads(tokenizer.backend_tokenizer.to_str()),
            special,
            adds_bos=tokenizer("x")["input_ids"][0] == special.get("bos"),
            chat_template=template or None,
        )

    @classmethod
    def read(cls, directory: Path) -> Vocabulary:
        """Read the vocabulary from a model's JSON files, without transformers.

        The files must state every setting, and give special tokens as strings, as those of the built-in models do.
        """
        definition = json.loads((directory / "tokenizer.json").read_bytes())
        config = json.loads((directory / "tokenizer_config.json").read_bytes())
        ids = {token["content"]: token["id"] for token in definition["added_tokens"]}
        special = {name: ids[text] for name in _SPECIAL if (text := config.get(f"{name}_token")) is not None}
        return cls(definition, special, config.get("add_bos_token", False), config.get("chat_template"))


def add_tokenizer(writer: Any, directory: Path, tokenizer: Vocabulary | Path, rows: int) -> None:
    """Add the tokenizer and the chat template to a `gguf.GGUFWriter`.

    `tokenizer` is the model's vocabulary, or a GGUF file to copy it from. `rows` is the number of embedding rows.
    """
    if isinstance(tokenizer, Path):
        _copy_tokenizer(writer, directory, rows, tokenizer)
        return
    definition = tokenizer.definition
    name = _SPLIT_RULES.get(_pre_tokenizer_steps(definition))
    if definition["model"]["type"] != "BPE" or name is None:
        raise NeedsConverter(
            f"its tokenizer is not byte-level BPE of a known kind ({', '.join(_SPLIT_RULES.values())})"
        )
    writer.add_tokenizer_model("gpt2")
    writer.add_tokenizer_pre(name)
    tokens, kinds = _tokens_and_types(definition, rows)
    writer.add_token_list(tokens)
    writer.add_token_types(kinds)
    merges = definition["model"]["merges"]
    writer.add_token_merges([pair if isinstance(pair, str) else " ".join(pair) for pair in merges])
    writer.add_add_space_prefix(False)
    for special, token in tokenizer.special.items():
        getattr(writer, f"add_{special}_token_id")(token)
    writer.add_add_bos_token(tokenizer.adds_bos)
    if tokenizer.chat_template is not None:
        writer.add_chat_template(tokenizer.chat_template)


def _copy_tokenizer(writer: Any, directory: Path, rows: int, tokenizer_from: Path) -> None:
    count = len(read_header(tokenizer_from).vocabulary)  # unlike `GGUFReader`, it raises errors that name the file
    if count != rows:
        raise ModelError(
            f"{directory} has {rows} tokens and {tokenizer_from} {count}; give the file that it was made from"
        )
    for name, field in gguf.GGUFReader(tokenizer_from).fields.items():
        if name.startswith("tokenizer."):
            item_type = field.types[-1] if len(field.types) > 1 else None
            writer.add_key_value(name, field.contents(), field.types[0], sub_type=item_type)


def _tokens_and_types(definition: dict[str, Any], rows: int) -> tuple[list[str], list[int]]:
    """Every token and its type, by id. Some models have more rows than tokens; the extra rows are marked unused."""
    token_type = gguf.TokenType
    tokens = [f"[PAD{token_id}]" for token_id in range(rows)]
    types = [int(token_type.UNUSED)] * rows
    for text, token_id in definition["model"]["vocab"].items():
        tokens[token_id], types[token_id] = text, int(token_type.NORMAL)
    for added_token in definition["added_tokens"]:
        tokens[added_token["id"]] = added_token["content"]
        types[added_token["id"]] = int(token_type.CONTROL if added_token["special"] else token_type.USER_DEFINED)
    return tokens, types


def _pre_tokenizer_steps(definition: dict[str, Any]) -> tuple[str, ...]:
    """The steps by which a tokenizer splits text, or an empty tuple if one is unknown."""
    pre_tokenizer = definition["pre_tokenizer"] or {}
    steps = []
    for step in pre_tokenizer.get("pretokenizers", [pre_tokenizer]):
        match step:
            case {"type": "Digits", "individual_digits": True}:
                steps.append("digits")
            case {"type": "Split", "pattern": {"Regex": pattern}, "behavior": "Isolated", "invert": False}:
                steps.append(pattern)
            case {"type": "ByteLevel", "add_prefix_space": False, "use_regex": splits}:
                steps += ["words"] if splits else []
            case _:
                return ()
    return tuple(steps)
