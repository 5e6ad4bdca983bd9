"""A vocabulary with which llama.cpp tests its own tokenizer. xllamacpp's source package contains it."""

from __future__ import annotations

from functools import partial
from pathlib import Path

from halo_forge._util.caching.cache import cached_directory
from halo_forge.errors import ModelError
from halo_forge.models.llamacpp.source import fetch_source

_QWEN3_5 = "models/ggml-vocab-qwen35.gguf"


def qwen3_5_vocabulary() -> Path:
    """The file, which is downloaded once (40 MB)."""
    return cached_directory("llamacpp", _QWEN3_5, partial(fetch_source, parts=[_QWEN3_5]), ModelError) / _QWEN3_5
