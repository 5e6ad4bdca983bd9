"""Saves a model with merged weights as a directory that transformers, vLLM and llama.cpp's converter can read."""

from __future__ import annotations

import json
import shutil
from collections.abc import Collection
from pathlib import Path
from typing import Any

import transformers

from halo_forge.models.transformers.load import read_tokenizer, takes_images
from halo_forge.models.weights.directories import MODEL_FILE, Checkpoint
from halo_forge.sandbox.cgroups import free_memory
from halo_forge.types import JSONObject

# These keys of a configuration count the layers for multi-token prediction, which transformers does not load.
PREDICTION_LAYERS = ("mtp_num_hidden_layers", "num_nextn_predict_layers")
_CHANGED_BY_MERGING = ("tie_word_embeddings", "vocab_size", *PREDICTION_LAYERS)
_SMALL_SHARD = "1GB"
_GENERATION_CONFIG = "generation_config.json"
_SENTENCEPIECE = "tokenizer.model"  # llama.cpp's converter needs it
_PROCESSOR_FILES = ("processor_config.json", "preprocessor_config.json", "video_preprocessor_config.json")


def save_model(model: Any, source: Checkpoint, directory: Path, ends: Collection[int] = ()) -> None:
    """Save a model with the tokenizer and other files of its `source`. `ends`, if given, replaces the EOS ids."""
    text_config = model.config.get_text_config()
    for key in PREDICTION_LAYERS:
        if getattr(text_config, key, None):
            setattr(text_config, key, 0)

    # transformers loads some published generation settings that it refuses to save, so they are copied as JSON.
    generation = _generation_settings(model, source.base) | ({"eos_token_id": sorted(ends)} if ends else {})
    model.generation_config = transformers.GenerationConfig()
    model.save_pretrained(directory, **_sharding(model))
    _write_json(directory / _GENERATION_CONFIG, generation)
    config = _update_config(_read_json(directory / MODEL_FILE), _read_json(source.base / MODEL_FILE))
    _write_json(directory / MODEL_FILE, config)

    read_tokenizer(source).save_pretrained(directory)
    for name in (_SENTENCEPIECE, *(_PROCESSOR_FILES if takes_images(model.config) else ())):
        for folder in (source.base, source.tokenizer):
            if (folder / name).is_file():
                shutil.copyfile(folder / name, directory / name)


def _sharding(model: Any) -> dict[str, str]:
    """Each file's tensors are copied from the GPU all at once, and by default a file has up to 50 GB."""
    is_short = model.device.type != "cpu" and 2 * model.get_memory_footprint() > free_memory()
    return {"max_shard_size": _SMALL_SHARD} if is_short else {}


def _generation_settings(model: Any, base: Path) -> JSONObject:
    if (base / _GENERATION_CONFIG).is_file():
        return _read_json(base / _GENERATION_CONFIG)
    return dict(model.generation_config.to_diff_dict())


def _update_config(saved: JSONObject, original: JSONObject) -> JSONObject:
    """The `original` configuration, updated with the keys that merging may change; `saved` if architectures differ.

    transformers renames keys and values when it saves them. Other programs know only the original names: llama.cpp's
    converter would take Granite's renamed attention layers for Mamba.
    """
    if any(saved.get(key) != original.get(key) for key in ("model_type", "architectures")):
        return saved
    config = {key: value for key, value in original.items() if key != "quantization_config"}
    config |= {key: saved[key] for key in _CHANGED_BY_MERGING if key in saved}
    if isinstance(config.get("text_config"), dict):
        config["text_config"] = _update_config(saved["text_config"], config["text_config"])
    return config


def _read_json(file: Path) -> JSONObject:
    return dict(json.loads(file.read_bytes()))


def _write_json(file: Path, content: JSONObject) -> None:
    file.write_text(json.dumps(content, indent=2) + "\n")
