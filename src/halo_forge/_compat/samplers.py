"""Provides the released ``...Sampler`` names. Each one builds the renamed engine and wraps it in `SingleTurn`."""

from collections.abc import Callable
from importlib import import_module
from typing import Any

from halo_forge.solvers.single import SingleTurn

_PACKAGES = {
    "LlamaCppSampler": "llamacpp",
    "OpenAISampler": "remote",
    "OpenVinoSampler": "openvino",
    "TransformersSampler": "transformers",
    "VllmSampler": "vllm",
}


def __getattr__(name: str) -> Callable[..., SingleTurn]:
    if name not in _PACKAGES:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    module = import_module(f"halo_forge.models.{_PACKAGES[name]}.engine")
    engine_class = getattr(module, name.replace("Sampler", "Engine"))

    def open_sampler(*arguments: Any, **keywords: Any) -> SingleTurn:
        return SingleTurn(engine_class(*arguments, **keywords))

    return open_sampler
