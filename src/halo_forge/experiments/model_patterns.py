"""Expands a pattern such as ``ollama:qwen*`` to the language models that the server has."""

from __future__ import annotations

import os
from collections.abc import Mapping
from fnmatch import fnmatchcase
from typing import Any

from halo_forge.errors import ModelError, first_few
from halo_forge.models.remote.connecting.address import parse_address, service_of
from halo_forge.models.remote.connecting.credentials import parse_headers
from halo_forge.models.remote.keys import Recipient

_MAX_SHOWN_MODELS = 10


def matching_models(settings: Mapping[str, Any]) -> list[str] | None:
    """The models that the ``model`` of a run's `settings` matches; ``None`` if it is no pattern."""
    pattern = settings["model"]
    if not (isinstance(pattern, str) and "*" in pattern and service_of(pattern, settings.get("engine"), os.environ)):
        return None
    from halo_forge.models.remote.discovery.local_models import models_at  # the HTTP client is slow to import

    address = parse_address(pattern, os.environ)
    if (service := address.local_service) is None:
        raise ModelError(f"'{pattern}': * is only for your own Ollama or LM Studio; name each paid model")

    models = models_at(address, Recipient(address, parse_headers(settings.get("header") or {})).credentials)
    names = [model.short_name for model in models]
    tagged = {name: name if name.count(":") > 1 else f"{name}:latest" for name in names}  # for ollama:qwen3:*
    if matches := [name for name in names if fnmatchcase(name, pattern) or fnmatchcase(tagged[name], pattern)]:
        return matches

    advice = f"it has {first_few(names, _MAX_SHOWN_MODELS)}" if names else f"run: {service.fetch_command} NAME"
    raise ModelError(f"no language model in {service.title} matches '{pattern}'; {advice}")
