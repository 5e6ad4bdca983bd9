"""Says when a run's peak memory is what its engine reserved, and so tells nothing about the model.

vLLM and SGLang fill a fixed share of the memory with their KV cache. A server that does not name itself is not known.
"""

from __future__ import annotations

import re

from halo_forge.types import JSONObject

_RESERVING_SERVER = re.compile(r"server: (vLLM|SGLang)\b")


def reserving_engine(model: object) -> str | None:
    """The name of the engine in a run's setting ``model``, if it reserves memory whatever the model needs."""
    if not isinstance(model, dict):
        return None
    if model.get("engine") == "vllm":
        return "vLLM"
    server = _RESERVING_SERVER.search(str(model.get("engine_version")))  # every release has stored the kind there
    return None if server is None else server[1]


def reservation_note(model: JSONObject) -> str | None:
    """The note for a run whose engine reserved memory on this machine, with the engine's own figure if it gave one."""
    engine = reserving_engine(model)
    if engine is None or model.get("remote"):
        return None

    note = f"{engine} reserves memory for its KV cache in advance, so the peak memory is not what the model needs"
    sizes = [device["weights_gb"] for device in model.get("devices", ()) if device.get("weights_gb")]
    return f"{note}; it reports {max(sizes):.2f} GB for the weights" if sizes else note
