"""Lists the language models of the user's Ollama or LM Studio, without loading any."""

from __future__ import annotations

import os
from contextlib import suppress
from typing import NamedTuple

from halo_forge.errors import EngineError, UserError
from halo_forge.models.messages import as_objects
from halo_forge.models.remote.connecting.address import Address, parse_address
from halo_forge.models.remote.connecting.credentials import Credentials
from halo_forge.models.remote.connecting.http import ObjectReader, RetryPolicy, ServerClient, ask_server
from halo_forge.models.remote.discovery import lm_studio, servers
from halo_forge.models.remote.failures import RequestRejected, count_in
from halo_forge.models.remote.services import LOCAL_SERVICES, SERVICES, Service

_ONE_ATTEMPT = RetryPolicy(timeout_s=10.0, max_outage_s=0.0)  # most users run at most one of these servers


class LocalModel(NamedTuple):
    service: Service
    name: str
    size_bytes: int | None

    @property
    def short_name(self) -> str:
        """The value for ``--model``."""
        return f"{self.service.name}:{self.name}"

    def is_named(self, name: str | None) -> bool:
        return name in (self.name, f"{self.name}:latest")


def models_at(address: Address, credentials: Credentials) -> list[LocalModel]:
    """The models of a local service, sorted by name. Raises `ModelError` if its server does not answer."""
    ask = _ollama_models if address.service == SERVICES["ollama"] else _lm_studio_models
    try:
        return sorted(ask_server(address, credentials, _ONE_ATTEMPT, ask), key=lambda model: model.name)
    except RequestRejected as rejected:
        raise servers.rejection_error(rejected, address, None) from rejected
    except EngineError as error:
        raise servers.unreachable_error(error, address) from error


def running_models() -> list[LocalModel]:
    """The models of those local services that answer."""
    models = []
    for service in LOCAL_SERVICES:
        with suppress(UserError):
            address = parse_address(f"{service.name}:", os.environ)
            models += models_at(address, Credentials.of(address.key(os.environ), {}, os.environ))
    return models


async def _ollama_models(client: ServerClient) -> list[LocalModel]:
    listing = await client.request(f"{client.root}/api/tags", None, "the list of its models", ObjectReader)
    models = []
    for entry in as_objects(listing.get("models")):
        if entry.get("remote_host"):  # it runs in Ollama's cloud, which may charge for it
            continue

        name = str(entry.get("name"))
        capabilities = (await client.try_json(f"{client.root}/api/show", {"model": name})).get("capabilities")
        if not isinstance(capabilities, list) or "completion" in capabilities:
            models.append(LocalModel(SERVICES["ollama"], name.removesuffix(":latest"), count_in(entry, "size")))
    return models


async def _lm_studio_models(client: ServerClient) -> list[LocalModel]:
    await servers.list_models(client)  # unlike its own lists, every version has this one, so a failure is reported
    listed = await lm_studio.language_models(client)
    return [
        LocalModel(SERVICES["lmstudio"], name, model.weights.get("size"))
        for name, model in listed.items()
        if name == model.key
    ]
