"""The option ``--export`` of RAFT and SFT, which writes the trained model as GGUF with `models.gguf_export`."""

from __future__ import annotations

import filecmp
import threading
from dataclasses import dataclass
from pathlib import Path

from halo_forge.errors import UserError
from halo_forge.models.gguf_export.tools import LlamaCppTools
from halo_forge.models.preview import local_path
from halo_forge.models.registry import ModelSource
from halo_forge.models.weights.directories import resolve
from halo_forge.store.ownership import set_aside
from halo_forge.training.raft.plan import CyclePaths
from halo_forge.training.spec import LoraSettings, weight_type
from halo_forge.types.events import Listener, Note, waiting


@dataclass(frozen=True, slots=True)
class Exporter:
    """Writes the models of one run as GGUF files."""

    weights: str  # the GGUF weight type, such as f16
    source: ModelSource  # the model before training; if it is a GGUF file, its tokenizer is reused
    tools: LlamaCppTools

    @classmethod
    def of(cls, settings: LoraSettings, source: ModelSource, cancel: threading.Event) -> Exporter | None:
        """The exporter that ``--export`` asks for; ``None`` without that option."""
        weights = weight_type(settings.export)
        if weights is None:
            return None
        folder = None if settings.llama_cpp is None else Path(settings.llama_cpp)
        if folder is not None and not folder.is_dir():
            raise UserError(f"[[--llama-cpp {folder}]] is not a directory; give a clone of llama.cpp")
        return cls(weights, source, LlamaCppTools(folder, cancel))

    def check(self, base: Path) -> None:
        """Raise `ModelError` if the architecture of `base` needs llama.cpp's converter, and that can't run."""
        from halo_forge.models.gguf_export.convert import check_writer

        check_writer(resolve(base), self.tools)

    def write(self, model: Path, file: Path) -> None:
        """Write the directory `model` as a GGUF file."""
        from halo_forge.models.gguf_export.convert import write_gguf

        original = gguf_file(self.source)
        write_gguf(resolve(model), file, self.weights, None, self.tools, lambda stage: None, original)

    def export(self, paths: CyclePaths, listener: Listener) -> None:
        """Write the file of a finished training, and say where it is. A different file in its place is kept."""
        earlier = set_aside(paths.gguf)  # its header can't show which training wrote it
        try:
            with waiting(listener, f"writing {paths.gguf}"):
                self.write(paths.final_model, paths.gguf)
        finally:
            if earlier is not None and (not paths.gguf.exists() or filecmp.cmp(earlier, paths.gguf, shallow=False)):
                earlier.replace(paths.gguf)
            elif earlier is not None:
                listener(Note(f"note: the earlier {paths.gguf.name} differs, and is kept as {earlier}"))
        listener(Note(f"for llama.cpp: {paths.gguf} ({self.weights})"))


def gguf_file(source: ModelSource) -> Path | None:
    """The model's path if it is a local GGUF file; otherwise ``None``."""
    path = local_path(source)
    return path if path is not None and path.is_file() else None
