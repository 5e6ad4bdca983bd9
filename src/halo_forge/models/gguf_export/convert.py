"""Turns a model's directory, or an adapter, into a GGUF file of any of llama.cpp's types: merge, convert, quantise."""

from __future__ import annotations

import tempfile
from collections.abc import Callable
from pathlib import Path

from halo_forge._util.cache import free_bytes
from halo_forge.errors import ModelError
from halo_forge.models.base import SamplingSettings
from halo_forge.models.directories import Checkpoint, short_name, weight_bytes
from halo_forge.models.gguf_export.tokenizer import NeedsConverter
from halo_forge.models.gguf_export.tools import LlamaCppTools
from halo_forge.models.gguf_export.write import FILE_TYPES, export_gguf, has_own_output_layer
from halo_forge.models.prompt_style import record_style
from halo_forge.store import files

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
) -> None:
    """Write the file `target`, which appears complete or not at all. `stage` is told each long step.

    Raises:
        ModelError: the model cannot be converted, a program is missing, or the disk is too small.
    """
    from halo_forge.models.transformers.load import quantization_of, read_config, stored_dtype

    config = read_config(weights)
    is_plain = not weights.adapters and quantization_of(config) is None and any(weights.base.glob("*.safetensors"))
    quantizes = needs_quantizer(quantization, imatrix)
    _check_room(target.parent, weight_bytes(weights.base) * (1 + (not is_plain) + quantizes / 2))
    dtype = str(stored_dtype(config)).removeprefix("torch.")
    file_type = _LOSSLESS.get(dtype, "f32") if quantizes else quantization.lower()
    with files.store_errors(target), tempfile.TemporaryDirectory(prefix=".export-", dir=target.parent) as name:
        directory, file = weights.base, Path(name, "converted.gguf")
        if not is_plain:
            stage("merging the weights")
            directory = _merged(weights, dtype, Path(name, short_name(weights.top)))
        stage(f"converting to {file_type}")
        try:
            export_gguf(directory, file, file_type)
        except NeedsConverter as error:
            tools.convert(directory, file, file_type, f"{weights.top}: {error.reason}")
            _check_output_layer(directory, file, weights.top)
        if quantizes:
            stage(f"quantising to {quantization}")
            converted, file = file, Path(name, "quantized.gguf")
            tools.quantize(converted, file, quantization, imatrix)
        files.sync(file)
        file.replace(target)


def _check_output_layer(directory: Path, file: Path, model: Path) -> None:
    """For some architectures, llama.cpp's converter drops the output layer without looking at it."""
    import gguf

    if has_own_output_layer(directory) and all(one.name != "output.weight" for one in gguf.GGUFReader(file).tensors):
        raise ModelError(
            f"{model} has an output layer that differs from its embeddings, and llama.cpp's converter drops it for "
            "this architecture; train the two tied, or leave lm_head out of the adapter"
        )


def _check_room(folder: Path, needed: float) -> None:
    if (free := free_bytes(folder)) < needed:
        raise ModelError(
            f"{folder} has room for {free / 1e9:.1f} GB, and the export needs about {needed / 1e9:.1f} GB while it "
            "runs; make room, or choose another --output"
        )


def _merged(weights: Checkpoint, dtype: str, directory: Path) -> Path:
    """Save the model in `directory` as plain safetensors, with its adapters merged in float32."""
    from halo_forge.models.transformers.load import load, read_prompt_tokenizer, read_tokenizer, tokenizer_place

    load(weights, "cpu", dtype).save_pretrained(directory)
    read_tokenizer(weights).save_pretrained(directory)
    if weights.adapters:  # merged weights no longer show that they are fine-tuned
        record_style(directory, read_prompt_tokenizer(weights, SamplingSettings(), weights.top).style)
    for place in (weights.base, tokenizer_place(weights)):  # transformers does not save it, and the converter needs it
        if (sentencepiece := place / "tokenizer.model").is_file():
            (directory / sentencepiece.name).write_bytes(sentencepiece.read_bytes())
    return directory
