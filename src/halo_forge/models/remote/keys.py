"""Checks which server gets which API key, before a command sends its first request."""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from halo_forge._util.secrets import HIDDEN, secrets_in
from halo_forge.advice import say, say_all
from halo_forge.errors import ModelError, first_few
from halo_forge.models.remote.connecting.address import Address
from halo_forge.models.remote.connecting.credentials import Credentials
from halo_forge.models.remote.spelling import local_advice

_MAX_SHOWN_SERVERS = 3
_MANUAL = "halo-forge manual servers"


class Recipient(NamedTuple):
    """A server, with the values of ``--header`` and ``--request-field`` that it gets."""

    address: Address
    headers: Mapping[str, str]
    fields: Mapping[str, object] | None = None

    @property
    def field_keys(self) -> list[str]:
        """The values of the fields whose names say that they are credentials."""
        return [secret for secret, shown in secrets_in(dict(self.fields or {})).items() if shown == HIDDEN]

    @property
    def credentials(self) -> Credentials:
        return Credentials.of(self.address.key(os.environ), self.headers, os.environ)

    @property
    def key_variable(self) -> str | None:
        """The variable whose key it gets; ``None`` if none is set, or a header replaces it."""
        return None if "authorization" in map(str.lower, self.headers) else self.address.key_variable(os.environ)

    def origin_of(self, key: str) -> str:
        if key in self.field_keys:
            return say("[[--request-field]]")
        return self.key_variable if self.key_variable and key == self.credentials.key else say("[[--header]]")


def check_keys(recipients: Iterable[Recipient]) -> list[str]:
    """Raise `ModelError` if a provider would get no key, or another's. Returns a warning for any other shared key."""
    by_key: dict[str, dict[str, Recipient]] = {}
    for recipient in recipients:
        _require_key(recipient)
        for key in (*recipient.credentials.keys, *recipient.field_keys):
            by_key.setdefault(key, {})[recipient.address.server] = recipient

    warnings = []
    for key, by_server in by_key.items():
        origins = say_all(" and ", dict.fromkeys(one.origin_of(key) for one in by_server.values()))
        providers = list(dict.fromkeys(filter(None, (one.address.paid_service for one in by_server.values()))))
        if len(providers) > 1:
            titles = " and ".join(provider.title for provider in providers)
            variables = " and ".join(provider.key_variables[-1] for provider in providers)
            raise ModelError("the key in ", origins, f" would go to {titles}; give each its own key, in {variables}")
        if len(by_server) > 1:
            servers = first_few(list(by_server), _MAX_SHOWN_SERVERS)
            warnings.append(say("the key in ", origins, f" goes to several servers: {servers} (see {_MANUAL})"))
    return warnings


def _require_key(recipient: Recipient) -> None:
    """A gateway in the place of the provider may need none."""
    address, service = recipient.address, recipient.address.service
    if service is None or service != address.provider or recipient.credentials.keys:
        return

    typed = address.with_model(address.model or "")
    advice = [f"set {' or '.join(service.key_variables)}", local_advice(typed)]  # Ollama has a model mistral:7b
    raise ModelError(f"{typed} needs your key for {service.title}; {', or '.join(filter(None, advice))}")
