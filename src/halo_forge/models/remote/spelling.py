"""Suggests ``SERVICE:NAME`` for a model that was not found. It never chooses a service, since most cost money."""

from __future__ import annotations

import re

from halo_forge.models.remote.services import SERVICES, Service

_AFTER_SERVICE = re.compile(r"://|[:/#]|$")


def service_in(model: str) -> tuple[Service | None, str]:
    """The service and the name in another tool's spelling, such as ``ollama/NAME``."""
    prefix, name = _AFTER_SERVICE.split(model, maxsplit=1)
    return next((one for one in SERVICES.values() if prefix.lower() in (one.name, *one.other_names)), None), name


def local_advice(model: str) -> str | None:
    """What to type if a running Ollama or LM Studio has a model of this name."""
    from halo_forge.models.remote.discovery.local_models import running_models  # the HTTP client is slow to import

    models = running_models()
    found = [one for one in models if one.is_named(model)] or [
        one for one in models if one.name.startswith(f"{model}:")
    ]
    return _advice(found[0].service, found[0].name) if found else None


def spelling_advice(model: str) -> str | None:
    """What to type if `model` seems to be a service's model."""
    if (advice := local_advice(model)) is not None:
        return advice

    service, name = service_in(model)
    if service is not None:
        return _advice(service, name or "NAME")
    if re.fullmatch(r"[\w.-]+:[\w.-]+", model):
        return _advice(SERVICES["ollama"], model)

    publisher = next((one for one in SERVICES.values() if model.startswith(one.model_prefixes)), None)
    return None if publisher is None or "/" in model else _advice(publisher, model)


def _advice(service: Service, name: str) -> str:
    where = f"in {service.title}" if service.is_local else f"at {service.title}'s paid API"
    return f"for the model {where}, write {service.name}:{name}"
