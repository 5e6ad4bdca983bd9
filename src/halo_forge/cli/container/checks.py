"""Finds a wrong name, a missing file or a stopped server on the host, before the user waits for a build.

It refuses only what the command would refuse too. It reads no set, because that could download it or run a loader.
"""

from __future__ import annotations

import os
from urllib.parse import urlsplit

from halo_forge._util.readers.loader_names import without_function
from halo_forge.cli.container.channel import local_address
from halo_forge.cli.container.sharing import Shared
from halo_forge.errors import ModelError, UserError, did_you_mean, quote, quote_path
from halo_forge.host import shell_quote
from halo_forge.models.registry import AUTO, find_model
from halo_forge.models.remote.connecting.address import Address, parse_address
from halo_forge.models.remote.connecting.credentials import Credentials
from halo_forge.models.remote.discovery.local_models import models_at
from halo_forge.models.remote.keys import check_keys
from halo_forge.models.remote.services import SERVICES, named_service
from halo_forge.problems import registry
from halo_forge.problems.storage import hub
from halo_forge.settings.roles import Role
from halo_forge.verifiers.names import require_verifier


def check_names(shared: Shared, *, engine: str | None, has_plugins: bool) -> None:
    """Raise `UserError` for the first mistake. The host does not know the names of the container's plug-ins."""
    for role, value in shared.named:
        if role in (Role.FILE, Role.TOML, Role.REPOSITORY) and not os.path.exists(value):
            raise UserError(f"{quote_path(value)}: there is no such file or folder")
        if role is Role.SET and not has_plugins:
            _check_set(value)
        if role is Role.VERIFIER and not has_plugins:
            require_verifier(value)

    for model in (value for role, value in shared.named if role is Role.MODEL):
        if named_service(model) and "*" in model:
            _check_server(parse_address(model, os.environ), shared)
        elif not os.path.exists(model) and (engine in (None, AUTO) or not has_plugins):
            source = find_model(model, engine or AUTO)
            if source.address is not None and not source.other_addresses:  # one of several may start later
                if not shared.has_headers:
                    check_keys(source.recipients)
                _check_server(source.address, shared)


def _check_set(name: str) -> None:
    if not (registry.is_known_set(name) or os.path.exists(without_function(name)) or hub.is_hub_name(name)):
        registry.load(name)  # which has the message, with the closest name


def _check_server(address: Address, shared: Shared) -> None:
    url, service = urlsplit(address.base), address.local_service
    if service is None or shared.has_headers:
        is_local = url.hostname in ("localhost", "127.0.0.1", "::1") and url.port in shared.ports
        if is_local and url.port and local_address(url.port) is None:
            raise ModelError(f"nothing listens at {address.server}; start the server, or correct its address")
        return

    names = [model.name for model in models_at(address, Credentials.of(address.key(os.environ), {}, os.environ))]
    name = (address.model or "*").removesuffix(":latest")
    # The lists lack LM Studio's other names for a model, and the models in Ollama's cloud.
    is_listable = service == SERVICES["ollama"] and "*" not in name and not name.endswith("cloud")
    if is_listable and name.lower() not in map(str.lower, names):
        advice = f"to fetch it, run: {service.fetch_command} {shell_quote(name)}"
        raise ModelError(f"{service.title} has no language model {quote(name)}{did_you_mean(name, names)}; {advice}")
