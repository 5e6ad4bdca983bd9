"""Turns a model's directory, or an adapter, into a GGUF file of any of llama.cpp's types: merge, convert, quantise."""

from __future__ import annotations

import gc
import json
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Any

import gguf

from halo_forge._util.caching.cache import free_bytes
from halo_forge.advice import say
from halo_forge.errors import ModelError
from halo_forge.models.base import SamplingSettings
from halo_forge.models.gguf_export.tokenizer import NeedsConverter
from halo_forge.models.gguf_export.tools import CONVERTER, CONVERTER_PACKAGES, NO_PREDICTION_LAYERS, LlamaCppTools
from halo_forge.models.gguf_export.write import FILE_TYPES, export_gguf, has_own_output_layer, why_unsupported
from halo_forge.models.llamacpp.build import ServerPlan
from halo_forge.models.llamacpp.library import LoadedModel
from halo_forge.models.prompts.prompt_style import GGUF_STYLE_KEY, record_style, style_description, trained_style
from halo_forge.models.weights.directories import (
    LEARNED_FILE,
    MODEL_FILE,
    Checkpoint,
    short_name,
    weight_bytes,
    weight_files,
)
from halo_forge.store import files

_ALWAYS_MTP = ("qwen3_next", "qwen3_5")  # for these, the converter always expects multi-token prediction (MTP) layers
_GRANITE_LAYERS = {"full_attention": "attention", "linear_attention": "mamba"}  # as saved -> as published
_LOSSLESS = {"bfloat16": "bf16", "float16": "f16", "float32": "f32"}  # torch's type -> the GGUF type that holds it


def needs_quantizer(quantization: str, imatrix: Path | None) -> bool:
    """Whether only ``llama-quantize`` can write this type."""
    return imatrix is not None or quantization.lower() not in FILE_TYPES


def write_gguf(
    weights: Checkpoint,
    target: Path,
    quantization: str,
    imatrix: Path | None,
    tools: LlamaCppTools,
    stage: Callable[[str], None],
    tokenizer_from: Path | None = None,
) -> None:
    """Write the file `target` atomically. `stage` is called with the name of each step, to show progress.

    `tokenizer_from` is the GGUF file that the model was trained from, if any. Raises `ModelError` if the model cannot
    be converted, a program is missing, or the disk is too small.
    """
    from halo_forge.models.transformers.describe import describe, read_config

    config, model = read_config(weights), describe(weights)
    is_merged = not weights.adapters and model.format is None and any(weights.base.glob("*.safetensors"))
    quantizes = needs_quantizer(quantization, imatrix)
    # The disk has to hold the converted file, the merged weights, and a quantised file of about half the size.
    copies = 1 + (0 if is_merged else 1) + (0.5 if quantizes else 0)
    dtype = model.dtype
    file_type = _LOSSLESS.get(dtype, "f32") if quantizes else quantization.lower()
    with files.store_errors(target), files.scratch_folder(target.parent, ".export-") as temp_dir:
        _check_disk_space(target.parent, max(weight_bytes(weights.base), model.unpacked_bytes) * copies)
        if (reason := why_unsupported(config)) is not None:
            _fetch_converter(tools, weights.path, reason)  # that may fail, and merging takes minutes
        directory, file = weights.base, temp_dir / "converted.gguf"
        if not is_merged:
            stage("merging the weights")
            directory = _save_merged(weights, dtype, temp_dir / short_name(weights.path))
        stage(f"converting to {file_type}")
        try:
            export_gguf(directory, file, file_type, tokenizer_from)
        except NeedsConverter as error:
            _fetch_converter(tools, weights.path, str(error))
            options = [*_style_options(directory, temp_dir), *_mtp_options(directory, config)]
            source = _for_converter(directory, temp_dir / "links")
            tools.convert(source, file, file_type, options)
            _check_output_layer(directory, file, weights.path)
            _check_loads(file, weights.path, tools)
        if quantizes:
            stage(f"quantising to {quantization}")
            converted, file = file, temp_dir / "quantized.gguf"
            tools.quantize(converted, file, quantization, imatrix)
        files.sync(file)
        files.move_over(file, target)


def check_writer(weights: Checkpoint, tools: LlamaCppTools) -> None:
    """Raise `ModelError` if the model's architecture needs the bundled converter, and that lacks a package."""
    from halo_forge.models.transformers.describe import read_config

    if why_unsupported(read_config(weights)) is not None and not tools.has_own_converter:
        tools.require(CONVERTER_PACKAGES)


def _fetch_converter(tools: LlamaCppTools, model: Path, reason: str) -> None:
    try:
        tools.converter()
    except ModelError as error:
        raise ModelError(f"{model}: ", reason, ", so ", error) from error


def _style_options(directory: Path, folder: Path) -> list[str]:
    """The converter's options that record the prompt style of a trained model. Their file is put into `folder`."""
    style = trained_style(Checkpoint(directory))
    if style is None:
        return []
    metadata = folder / "metadata.json"
    metadata.write_text(json.dumps({GGUF_STYLE_KEY: style_description(style)}))
    return ["--metadata", str(metadata.absolute())]


def _mtp_options(directory: Path, config: Any) -> list[str]:
    """For some architectures, the converter declares layers for multi-token prediction that the weights lack."""
    from halo_forge.models.transformers.adapters import tensor_shapes
    from halo_forge.models.transformers.save import PREDICTION_LAYERS

    lm_config = config.get_text_config()
    if not (lm_config.model_type.startswith(_ALWAYS_MTP) or any(hasattr(lm_config, key) for key in PREDICTION_LAYERS)):
        return []
    layer_count = lm_config.num_hidden_layers
    names = tensor_shapes(weight_files(directory))
    extra_layer = f"model.layers.{layer_count}."  # GLM stores them as layers after the last regular one
    has_mtp = any("mtp." in name or extra_layer in name for name in names)
    return [] if has_mtp else [NO_PREDICTION_LAYERS]


def _for_converter(directory: Path, folder: Path) -> Path:
    """The directory to convert. If the converter needs other settings, the model is linked into `folder` with those."""
    files = (directory / name for name in (MODEL_FILE, "tokenizer_config.json"))
    settings = {file.name: json.loads(file.read_bytes()) for file in files if file.is_file()}

    # For some architectures, the converter runs the model's own code that this key names.
    changed = {name for name, keys in settings.items() if keys.pop("auto_map", None) is not None}

    # transformers renames Granite's layer types when it saves one, and the converter takes unknown types for Mamba.
    config = settings[MODEL_FILE]
    layer_types = config.get("layer_types") or ()
    if config.get("model_type") == "granitemoehybrid" and not _GRANITE_LAYERS.keys().isdisjoint(layer_types):
        config["layer_types"] = [_GRANITE_LAYERS.get(name, name) for name in layer_types]
        changed.add(MODEL_FILE)
    if not changed:
        return directory

    linked = folder / short_name(directory)  # the converter names the model after its directory
    linked.mkdir(parents=True)
    for file in directory.iterdir():
        if file.name in changed:
            (linked / file.name).write_text(json.dumps(settings[file.name]))
        else:
            (linked / file.name).symlink_to(file.absolute())
    return linked


def _check_loads(file: Path, model: Path, tools: LlamaCppTools) -> None:
    try:
        LoadedModel(ServerPlan(file)).close()
    except ModelError as error:
        reason = str(error).replace(str(file), f"the file that {CONVERTER} made of {model}")
        advice = say("; without [[--llama-cpp]], and with no converter on the PATH, one of the right version is used")
        raise ModelError(reason + (advice if tools.has_own_converter else "")) from error


def _check_output_layer(directory: Path, file: Path, model: Path) -> None:
    """For some architectures, llama.cpp's converter drops the output layer without looking at it."""
    if not has_own_output_layer(directory):
        return
    if all(tensor.name != "output.weight" for tensor in gguf.GGUFReader(file).tensors):
        raise ModelError(
            f"{model} has an output layer that differs from its embeddings, and llama.cpp's converter drops it for "
            "this architecture; train the two tied, or leave lm_head out of the adapter"
        )


def _check_disk_space(folder: Path, needed: float) -> None:
    if (free := free_bytes(folder)) < needed:
        raise ModelError(
            f"{folder} has room for {free / 1e9:.1f} GB, and the export needs about {needed / 1e9:.1f} GB while it "
            "runs; make room, or choose another [[--output]]"
        )


def _save_merged(weights: Checkpoint, dtype: str, directory: Path) -> Path:
    """Save the model in `directory` as plain safetensors, with its adapters merged in float32."""
    from halo_forge.models.transformers.load import load, read_prompt_tokenizer
    from halo_forge.models.transformers.save import save_model

    save_model(load(weights, "cpu", dtype, scratch=directory.parent), weights, directory)
    gc.collect()  # the converted file needs the disk space of the merged tensors
    if weights.adapters:  # merged weights no longer show that they are fine-tuned
        record_style(directory, read_prompt_tokenizer(weights, SamplingSettings(), weights.path).style)
    for stage in weights.directories:  # each record includes those before it
        if (stage / LEARNED_FILE).is_file():
            shutil.copyfile(stage / LEARNED_FILE, directory / LEARNED_FILE)
    return directory
