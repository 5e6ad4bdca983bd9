"""Find the address and the API key of a server, from ``--model`` and the environment.

``URL`` names a server. If the server hosts several models, append ``#MODEL``. Several servers with the same model are
separated by commas, or listed in a file. A model's name without a URL refers to the server at ``OPENAI_BASE_URL``.
``SERVICE:NAME`` is short for a URL of `services`. A URL that ends in the path of a chat API selects that API.
"""

from __future__ import annotations

import os
import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from urllib.parse import urlsplit

from halo_forge._util.readers.files import Source, open_file, read_text
from halo_forge._util.secrets import PLACEHOLDER, secrets_in, without_url_secrets
from halo_forge.advice import say
from halo_forge.errors import ModelError
from halo_forge.host import local_path
from halo_forge.models.base import is_url
from halo_forge.models.remote.services import NO_RULES, SERVICES, Rules, Service, named_service, provider_at

BASE_URL, API_KEY = "OPENAI_BASE_URL", "OPENAI_API_KEY"
EXAMPLE = "http://localhost:8000/v1"
_KEY_HEADER = say("[[--header 'Authorization=Bearer $MY_KEY']]")
_LOOPBACK = ("localhost", "127.0.0.1", "::1")
_API_PATHS = ("/chat/completions", "/responses", "/messages")


@dataclass(frozen=True, slots=True)
class Address:
    """A model at a server. Only `revealed` gives the secrets in its URL, for which `base` has placeholders."""

    base: str  # the URL that paths such as ``/chat/completions`` are appended to; without a trailing slash
    model: str | None  # the server's name for the model; `None` means the server's only model
    is_local: bool  # whether the server runs on this machine, so that no proxy is used
    api_path: str = ""  # of the API that the user selected
    service: Service | None = field(default=None, compare=False)  # if the user wrote ``SERVICE:NAME``
    is_base_url: bool = field(default=False, compare=False)  # whether `BASE_URL` has the same address
    secrets: Mapping[str, str] = field(default_factory=dict, compare=False, repr=False)  # each with its placeholder

    def revealed(self, url: str) -> str:
        """A URL that was made from `base`, as the server has to get it."""
        for secret, placeholder in self.secrets.items():
            url = url.replace(placeholder, secret)
        return url

    @property
    def server(self) -> str:
        """The host, with its port."""
        return urlsplit(self.base).netloc.lower()

    @property
    def provider(self) -> Service | None:
        """The provider that owns the host."""
        return provider_at(self.base)

    @property
    def local_service(self) -> Service | None:
        """The user's own Ollama or LM Studio, if that was named."""
        return self.service if self.service and self.service.is_local and self.provider is None else None

    @property
    def paid_service(self) -> Service | None:
        """The `provider`, or the one that was named if its variable leads to a gateway."""
        return None if self.local_service else self.provider or self.service

    def rules_for(self, model: str) -> Rules:
        """The documented rules of its `paid_service`, if they apply to this model."""
        rules = NO_RULES if self.paid_service is None else self.paid_service.rules
        is_foreign = self.provider is None and rules.own_models is not None and not re.match(rules.own_models, model)
        return NO_RULES if is_foreign else rules

    @property
    def key_variables(self) -> tuple[str, ...]:
        """The variables that may have its key, in the order of preference.

        A service's key goes only to that service, or to the address in the service's own variable.
        """
        if self.service is not None:
            return self.service.key_variables
        own = self.provider.key_variables if self.provider and self.base.startswith("https://") else ()
        return tuple(dict.fromkeys((*own, API_KEY))) if self.is_base_url else own

    @property
    def key_advice(self) -> str:
        """How to give the server a key, or another one."""
        if not self.key_variables:
            return say("give it a valid key with ", _KEY_HEADER)
        variable = self.key_variable(os.environ) or self.key_variables[0]
        return say(f"set {variable} to a valid key for it, or give one with [[--header]]")

    def key_variable(self, environment: Mapping[str, str]) -> str | None:
        return next((name for name in self.key_variables if environment.get(name, "").strip()), None)

    def key(self, environment: Mapping[str, str]) -> str | None:
        """The API key for the server, or ``None`` if there is none."""
        if (name := self.key_variable(environment)) is None:
            return None

        key = environment[name].strip()
        if not key.isascii() or not key.isprintable() or " " in key:
            raise ModelError(
                f"{name} contains characters that are invalid in a key; set it again (it is not shown here)"
            )
        return key

    def with_model(self, name: str) -> str:
        """The value of ``--model`` for a model of this server, in the user's spelling."""
        return f"{self.base}#{name}" if self.service is None else f"{self.service.name}:{name}"


def service_of(model: str, engine: object, environment: Mapping[str, str]) -> Service | None:
    """The service that ``--model`` names. With ``--engine openai``, ``mistral:7b`` is a model at `BASE_URL`."""
    return None if engine == "openai" and environment.get(BASE_URL) else named_service(model)


def as_url(model: str, engine: object, environment: Mapping[str, str]) -> str:
    """``SERVICE:NAME`` as the URL that it stands for, and any other model as it is. URLs are without secrets."""
    if service_of(model, engine, environment) is None:
        return without_url_secrets(model)
    address = parse_address(model, environment)
    return f"{address.base}#{address.model}" if address.model else address.base


def as_short_name(model: str, environment: Mapping[str, str]) -> str:
    """The reverse of `as_url`."""
    url, _, name = model.partition("#")
    return next((f"{one.name}:{name}" for one in SERVICES.values() if one.url(environment) == url), model)


def parse_address(model: str, environment: Mapping[str, str], engine: str | None = None) -> Address:
    if is_url(model):
        address = _parse_url(model, say("[[--model]]"))
        with suppress(ModelError):  # the variable is not set, or not to a URL
            named = _parse_url(environment.get(BASE_URL, ""), BASE_URL)
            address = replace(address, is_base_url=named.base == address.base)
        return address
    if (service := service_of(model, engine, environment)) is not None:
        address = _parse_url(service.url(environment), service.root_variable)
        return replace(address, model=model.partition(":")[2] or None, service=service)

    base = environment.get(BASE_URL, "")
    if not is_url(base):
        raise ModelError(f"which server has '{model}'? Set {BASE_URL}, or give it: [[--model {EXAMPLE}#{model}]]")
    if not model:
        raise ModelError(f"[[--model]] is empty; give the name of a model that {BASE_URL} has")
    return replace(_parse_url(base, BASE_URL), model=model, is_base_url=True)


def parse_addresses(model: str, environment: Mapping[str, str], engine: str | None = None) -> tuple[Address, ...]:
    """The addresses in ``URL,URL,…``, or in ``@FILE`` with one on each line.

    If the addresses contain only one model name (``#MODEL``), that name applies to all of them.
    """
    is_url_list = is_url(model) or model.startswith("@")
    texts = read_urls(model, say("[[--model]]")) if is_url_list else [model]
    addresses = tuple(dict.fromkeys(parse_address(text, environment, engine) for text in texts))
    names = {address.model for address in addresses} - {None}
    if len(names) != 1:
        return addresses
    (name,) = names
    return tuple(replace(address, model=name) for address in addresses)


def read_urls(value: str, option: str) -> list[str]:
    """The URLs in ``URL,URL,…``, or in ``@FILE`` with one on each line."""
    format_hint = "write for example http://localhost:8000"
    if value.startswith("@"):
        source = Source(say(option, f" {value}"), ModelError)
        path = os.path.expanduser(local_path(value.removeprefix("@")))  # a shell does not expand @~/servers.txt
        with open_file(path, source, wanted="a file with a server's address on each line", extension=".txt") as stream:
            urls = [line.strip() for line in read_text(stream, source).splitlines()]
        urls = [line for line in urls if line]
        if not urls:
            raise source.invalid(f"it is empty; {format_hint} on each line")
    else:
        source = Source(option, ModelError)
        urls = re.split(r"\s*,\s*(?=https?://)", value.strip(), flags=re.IGNORECASE)  # at each comma before a URL
    for url in urls:
        try:
            is_valid = is_url(url) and urlsplit(url).hostname and urlsplit(url).port != 0 and " " not in url
        except ValueError:
            is_valid = False
        if not is_valid:
            raise source.invalid(f"an entry is not a server address; {format_hint}")  # not shown: may hold a password
    return urls


def _parse_url(url: str, origin: str) -> Address:
    """Parse `url`. Errors name its `origin` (an option or variable), because the URL may contain a password."""
    try:
        parts = urlsplit(url)
        host, has_port = parts.hostname, parts.port is not None
    except ValueError:
        host, has_port, parts = None, False, urlsplit("")
    if "api-version=" in parts.query:
        raise ModelError(origin, ": Azure's dated API; give https://NAME.openai.azure.com/openai/v1#DEPLOYMENT")
    if "@" in parts.netloc or parts.query:
        raise ModelError(origin, ": leave user, password and query out of the URL; give a key with ", _KEY_HEADER)
    if hidden := PLACEHOLDER.search(parts.path):
        raise ModelError(origin, f": {hidden[0]} stands for a secret in the URL; put that in its place")
    if not host or not is_url(url) or (not has_port and parts.netloc.endswith(":")) or " " in parts.netloc:
        raise ModelError(origin, f": not a valid server URL; write for example {EXAMPLE}")
    path = parts.path.rstrip("/") or "/v1"  # the default path of OpenAI-compatible servers
    api_path = next(filter(path.endswith, _API_PATHS), "")
    base = f"{parts.scheme}://{parts.netloc}{path.removesuffix(api_path)}"
    model, is_local = parts.fragment or None, host in _LOOPBACK
    return Address(without_url_secrets(base), model, is_local, api_path, secrets=secrets_in(base))
