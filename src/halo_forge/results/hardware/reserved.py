"""Says when a run's peak memory is what its engine reserved, and so tells nothing about the model.

vLLM and SGLang fill a fixed share of the memory with their KV cache. A server that does not name itself is not known.
"""

from __future__ import annotations

import re

from halo_forge.store.record import ModelRecord

_RESERVING_SERVER = re.compile(r"server: (vLLM|SGLang)\b")


def reserving_engine(model: ModelRecord) -> str | None:
    """The name of a model's engine, if it reserves memory whatever the model needs."""
    if model.engine == "vllm":
        return "vLLM"
    server = _RESERVING_SERVER.search(model.engine_version or "")  # every stored run has the kind there
    return None if server is None else server[1]


def reservation_note(model: ModelRecord) -> str | None:
    """The note for a run whose engine reserved memory on this machine, with the engine's own figure if it gave one."""
    engine = reserving_engine(model)
    if engine is None or model.remote:
        return None

    note = f"{engine} reserves memory for its KV cache in advance, so the peak memory is not what the model needs"
    return f"{note}; it reports {model.weights_gb:.2f} GB for the weights" if model.weights_gb else note
