"""Read the sampling settings that come with a model, for ``--sampling model``.

They are in ``generation_config.json``, in the metadata of a GGUF file, or at a server. A setting that the model's file
does not contain gets its neutral value, as in vLLM: the temperature is 1, and truncations and penalties are off.
"""

from __future__ import annotations

import json
import math
from collections.abc import Collection, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from halo_forge.errors import ModelError
from halo_forge.models.base import OFF_VALUES, SamplingSettings
from halo_forge.models.registry import ModelSource
from halo_forge.models.weights.directories import Checkpoint, resolve
from halo_forge.models.weights.gguf import read_header
from halo_forge.models.weights.hub import fetch

_NEUTRAL_VALUES = {"temperature": 1.0, "top_p": 1.0, **OFF_VALUES}
_MINIMUMS = {"presence_penalty": -math.inf, "top_p": 1e-9, "repetition_penalty": 1e-9}
_MAXIMUMS = {"top_p": 1.0, "min_p": 1.0}
_GGUF_NAMES = {"temp": "temperature", "penalty_repeat": "repetition_penalty"}  # GGUF key -> setting
_GENERATION_CONFIG = "generation_config.json"


def with_model_sampling(source: ModelSource, settings: SamplingSettings, chosen: Collection[str]) -> SamplingSettings:
    """A copy of `settings` with the model's own sampling values, except for those that the user has `chosen`.

    A Hugging Face checkpoint is downloaded if necessary. A GGUF file must already have been downloaded.
    """
    names = tuple(name for name in _NEUTRAL_VALUES if name not in chosen)
    values = _read_model_settings(source)
    if values is None:
        return replace(settings, left_to_server=names)
    if all(values.get(name) is None for name in _NEUTRAL_VALUES):
        raise ModelError(
            f"[[--sampling model]]: {source.name} comes without sampling settings; "
            "leave the option out, and give those of its model card, such as [[--temperature]] and [[--top-p]]"
        )
    model_values: dict[str, Any] = {name: _validate_setting(name, values.get(name), source.name) for name in names}
    return replace(settings, **model_values, from_model=names)


def describe_sampling(settings: SamplingSettings) -> str:
    """A line for the user that says which sampling settings come from the model, or are left to the server."""
    if settings.left_to_server is not None:
        return f"sampling: the server applies its own {', '.join(settings.left_to_server)}, and does not show them"
    values = ", ".join(f"{name} {value:g}" for name, value in settings.in_use(settings.from_model or ()).items())
    return f"sampling, from the model: {values or 'nothing, because you gave every setting'}"


def _read_model_settings(source: ModelSource) -> Mapping[str, Any] | None:
    """The model's settings, named as in `SamplingSettings`; ``None`` if a server does not report them."""
    if source.address is not None:
        from halo_forge.models.remote.engine import default_sampling

        return default_sampling(source.address, source.recipients[0].credentials)
    path = source.path if source.hub_id is None else fetch(source.hub_id)
    if path is not None and path.is_dir():
        return _checkpoint_values(resolve(path))
    if path is not None and path.suffix == ".gguf":
        return {_GGUF_NAMES.get(name, name): value for name, value in read_header(path).sampling.items()}
    return {}


def _checkpoint_values(weights: Checkpoint) -> dict[str, Any]:
    """The sampling settings in ``generation_config.json``, from the last adapter that has one or from the base."""
    files = (directory / _GENERATION_CONFIG for directory in reversed(weights.directories))
    file = next(filter(Path.is_file, files), None)
    if file is None:
        return {}
    try:
        config = dict(json.loads(file.read_bytes()))
    except (OSError, ValueError, TypeError) as error:
        raise ModelError(f"{file} cannot be read ({error}); copy it again") from error
    return config | {"temperature": 0.0} if config.get("do_sample") is False else config


def _validate_setting(name: str, value: object, model: str) -> float:
    if value is None or (name == "top_k" and value == -1):  # vLLM's way to say "off"
        return _NEUTRAL_VALUES[name]
    lowest = _MINIMUMS.get(name, 0)
    if isinstance(value, bool) or not isinstance(value, int | float) or not lowest <= value <= _MAXIMUMS.get(name, 1e9):
        raise ModelError(f"[[--sampling model]]: {model} has a {name} of {value!r}; give [[--{name}]]")
    return int(value) if name == "top_k" else float(f"{value:.6g}")  # llama.cpp stores 0.95 as 0.949999988
