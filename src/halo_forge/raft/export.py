"""``--export``: writes a trained model as a GGUF file. The format itself is in `halo_forge.models.gguf_export`."""

from __future__ import annotations

from pathlib import Path

from halo_forge.events import Listener, Note
from halo_forge.models.directories import resolve
from halo_forge.models.hub import fetch
from halo_forge.models.preview import local_path
from halo_forge.models.registry import ModelSource


def check_exportable(weights: str | None, base: Path) -> None:
    """Refuse ``--export`` before the training if models of this kind cannot be written."""
    if weights is not None:
        from halo_forge.models.gguf_export.write import check_supported
        from halo_forge.models.transformers.load import read_config

        check_supported(base, read_config(resolve(base, fetch)))


def export(weights: str | None, model: Path, source: ModelSource, folder: Path, listener: Listener) -> None:
    """Write ``model.gguf`` for llama.cpp into `folder`, unless `weights` is ``None``."""
    if weights is not None:
        file = folder / "model.gguf"
        write_gguf(model, file, weights, source)
        listener(Note(f"for llama.cpp: {file} ({weights})"))


def write_gguf(model: Path, file: Path, weights: str, source: ModelSource) -> None:
    """Write the directory `model` as a GGUF file.

    Args:
        source: the model before training. If it is a GGUF file, its tokenizer is reused.
    """
    from halo_forge.models.gguf_export.write import export_gguf

    original = local_path(source)
    export_gguf(model, file, weights, original if original is not None and original.is_file() else None)
