"""The key and the further headers (``--header``) of one model's server.

Every value is treated as a secret: it is sent to that server, and is never shown or stored.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace

from halo_forge._util.secrets import without_field_secrets
from halo_forge.errors import ModelError, UserError

_NAME = re.compile(r"([12]:)?[A-Za-z][\w.-]*", re.ASCII)  # a number selects one of the models of a decision
_FROM_VARIABLE = re.compile(r"(?P<scheme>[A-Za-z]+ )?\$\{?(?P<variable>[A-Za-z_]\w*)\}?")  # $TEAM, Bearer ${KEY}
_OWN_HEADERS = ("content-length", "content-type", "transfer-encoding")
_KEY_HEADERS = ("authorization", "x-api-key", "api-key")
_MIN_MASKED_CHARS = 6  # a value such as "1" also occurs by chance, and masking it would garble a server's message
_FORM = "write NAME=VALUE, such as 'X-Team=$TEAM'"


@dataclass(frozen=True, slots=True, repr=False)
class Credentials:
    """What a server gets besides a request's body. The names in `headers` are in lower case.

    `others` has the secrets in its URL and in the request fields, each with its placeholder.
    """

    key: str | None = None
    headers: Mapping[str, str] = field(default_factory=dict)
    others: Mapping[str, str] = field(default_factory=dict)

    @classmethod
    def of(cls, key: str | None, headers: Mapping[str, str], environment: Mapping[str, str]) -> Credentials:
        """Fill in the variables. The header ``Authorization`` replaces `key`, which may be another server's."""
        values = {name.lower(): _value_of(name, value, environment) for name, value in headers.items()}
        if "authorization" in values:
            scheme, _, token = values["authorization"].partition(" ")
            key = token if scheme.lower() == "bearer" and values.pop("authorization") else None
        return cls(key or None, {name: value for name, value in values.items() if value})

    def also_masking(self, secrets: Mapping[str, str]) -> Credentials:
        return replace(self, others={**self.others, **secrets})

    def masked(self, text: str) -> str:
        """A server's text without the secrets, because some servers echo them."""
        parts = {part for value in self.headers.values() for part in (value, value.rpartition(" ")[2])}
        masks = {**self.others, **dict.fromkeys(parts, "[header]")}
        for secret in sorted((part for part in masks if len(part) >= _MIN_MASKED_CHARS), key=len, reverse=True):
            text = text.replace(secret, masks[secret]).replace(json.dumps(secret)[1:-1], masks[secret])
        return text if self.key is None else text.replace(self.key, "[key]")

    @property
    def keys(self) -> set[str]:
        """The API keys among the secrets."""
        return set(filter(None, (self.key, *map(self.headers.get, _KEY_HEADERS))))


def parse_headers(given: object) -> dict[str, str]:
    """The values of ``--header`` by name, from a mapping or ``NAME=VALUE`` texts. Variables are not read yet."""
    if isinstance(given, Mapping):
        given = [f"{name}={value}" for name, value in given.items()]
    headers = {}
    for text in given if isinstance(given, Iterable) and not isinstance(given, str) else [given]:
        name, equals, value = str(text).partition("=")
        if not equals or not _NAME.fullmatch(name):
            raise UserError(f"[[--header]]: {_FORM} (what you gave is not shown here)")
        if name.lower() in _OWN_HEADERS:
            raise UserError(f"[[--header {name}]]: halo-forge sets that header; leave it out")
        headers[name] = value.strip()
    return headers


def without_secret(header: str) -> str:
    """``NAME=VALUE`` for a suggested command: a variable takes the place of a value that was typed."""
    name, _, value = header.partition("=")
    variable = re.sub(r"\W", "_", f"HEADER_{name.upper()}")
    return header if not value or _FROM_VARIABLE.fullmatch(value) else f"{name}=${variable}"


def without_field_secret(assignment: str) -> str:
    """``KEY=JSON`` of ``--request-field`` for a suggested command, with placeholders for its secrets."""
    name, _, text = assignment.partition("=")
    try:
        value = json.loads(text)
    except ValueError:  # a plain word
        value = text
    hidden = without_field_secrets({name: value})[name]
    return assignment if hidden == value else f"{name}={json.dumps(hidden)}"


def _value_of(name: str, value: str, environment: Mapping[str, str]) -> str:
    if ":" in name:
        raise ModelError(f"[[--header {name}]]: a model's number is only for benchmark decide; leave it out")
    if (found := _FROM_VARIABLE.fullmatch(value)) is not None:
        if not (content := environment.get(found["variable"], "").strip()):
            raise ModelError(f"[[--header {name}]]: the variable {found['variable']} is not set; export it")
        value = (found["scheme"] or "") + content
    if not (value.isascii() and value.isprintable()):
        raise ModelError(
            f"[[--header {name}]]: its value has characters that a header cannot have (it is not shown here)"
        )
    return value
