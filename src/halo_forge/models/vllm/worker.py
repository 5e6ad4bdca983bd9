"""A class that vLLM mixes into its GPU workers (``worker_extension_cls``), so that we can call it there by name."""

from __future__ import annotations

from typing import Any

EXTENSION = f"{__name__}.ReportsMemory"


class ReportsMemory:
    model_runner: Any  # set by vLLM's worker

    def halo_forge_weights_bytes(self) -> int | None:
        """The memory that loading the model took on this worker's GPU; ``None`` if this version does not record it."""
        used = getattr(self.model_runner, "model_memory_usage", None)
        return None if used is None else int(used)
