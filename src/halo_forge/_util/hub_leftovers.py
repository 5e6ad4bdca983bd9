"""Tells the user about partial files that killed downloads have left in the Hugging Face cache.

The hub's client gives each download a file with a random name, which it never reads again. Nothing is deleted here,
because the cache is shared, and another program may still be writing the file.
"""

from __future__ import annotations

import functools
import logging
from contextlib import suppress
from pathlib import Path

from halo_forge._util.text import format_bytes

_log = logging.getLogger(__name__)

_LEFTOVER_GLOB = "*.*.incomplete"  # older clients use no random part, and resume their files


def warn_about_partial_downloads(repository: str, kind: str = "model") -> None:
    """Warn once if a repository's folder has partial files. `kind` is ``model`` or ``dataset``."""
    from huggingface_hub.constants import HF_HUB_CACHE

    folder = Path(HF_HUB_CACHE, f"{kind}s--{repository.replace('/', '--')}", "blobs")
    with suppress(OSError):  # a running download may rename its file at any moment
        if size := sum(file.stat().st_size for file in folder.glob(_LEFTOVER_GLOB)):
            _warn_once(folder, format_bytes(size))


@functools.cache
def _warn_once(folder: Path, size: str) -> None:
    _log.warning(
        "unfinished downloads take %s, and cannot be resumed; unless one is still running, delete %s",
        size,
        folder / _LEFTOVER_GLOB,
    )
