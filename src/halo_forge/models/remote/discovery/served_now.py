"""Asks a server which weights it has now, for a command that would otherwise not need it."""

from __future__ import annotations

from contextlib import suppress
from typing import NamedTuple

from halo_forge.errors import EngineError, ModelError
from halo_forge.models.remote.connecting.address import Address
from halo_forge.models.remote.connecting.credentials import Credentials
from halo_forge.models.remote.connecting.http import RetryPolicy, ServerClient, ask_server
from halo_forge.models.remote.discovery import servers
from halo_forge.models.remote.discovery.fingerprint import take_fingerprint
from halo_forge.models.remote.failures import RequestRejected
from halo_forge.types import JSONObject, PromptStyle

_ONE_ATTEMPT = RetryPolicy(timeout_s=10.0, max_outage_s=0.0)
_LOADING_TIMEOUT_S = 600.0  # LM Studio loads a model for its first answer


class ServedNow(NamedTuple):
    name: str
    fingerprint: JSONObject


def served_now(address: Address, credentials: Credentials, *, may_generate: bool) -> ServedNow | None:
    """The model at `address`; ``None`` if its server does not answer, or does not list that model."""

    async def ask(client: ServerClient) -> ServedNow | None:
        names = {card["id"].removesuffix(":latest") for card in await servers.list_models(client)}
        if address.model is not None and address.model.removesuffix(":latest") not in names:
            return None
        model = await servers.find_served_model(client, address, PromptStyle.CHAT, dry_run=True)
        client.retry = RetryPolicy(timeout_s=_LOADING_TIMEOUT_S, max_outage_s=0.0)
        return ServedNow(model.name, await take_fingerprint(client, model, may_generate=may_generate))

    with suppress(RequestRejected, EngineError, ModelError):
        return ask_server(address, credentials, _ONE_ATTEMPT, ask)
    return None
