"""Hides the secrets that users type into URLs and request fields, before those are shown or stored.

A secret is known by its place and its form. To hide something else by mistake costs only readability: its placeholder
has a digest, so different settings stay different. Only what is named as a credential gets no digest, so that a run can
resume with a new key. Hiding twice changes nothing.

`halo_forge._util.masking` masks known values in a program's output, and `halo_forge.data.from_repo.secrets` finds the
secrets in a repository.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Callable
from typing import Any

HIDDEN = "[hidden]"
PLACEHOLDER = re.compile(r"\[hidden(:[0-9a-f]{6})?\]")
CREDENTIAL_NAME = (
    r"(?:api|access|secret|private|subscription)[_-]?key|(?:api|access|auth|bearer|refresh|session)[_-]?token"
    r"|secret|passw(?:or)?d|authorization|credentials?"
)
"""Matches the end of a name whose value is certainly a secret, if case is ignored."""

_MIN_CHARS = 16  # of a secret that no name gives away. A placeholder is shorter
_CREDENTIAL = re.compile(rf"(?i)(?:{CREDENTIAL_NAME}|^key|^token)$")
_MAY_BE_CREDENTIAL = re.compile(r"(?i)key|token|auth|cookie")
_KEY_FORM = re.compile(r"(\w+ )?[\w.+/=-]*[A-Za-z0-9]{20}[\w.+/=-]*", re.ASCII)
_MAX_KEY_CHARS = 4096
_URL = re.compile(r"(?i)(https?://)([^/?#\s]*@)?([^/?#\s,]*)((?:(?!,\s|,https?://)[^#\s])*)")
_LONG_PART = re.compile(rf"[^/?&]{{{_MIN_CHARS},}}")

type _Hide = Callable[[str, bool], str]  # gets a secret, and whether it is certainly one


def without_url_secrets(text: str) -> str:
    """`text` without the logins in its URLs, and without the long parts of their paths and queries."""
    return _in_urls(text, _placeholder)


def without_field_secrets[Value](fields: Value) -> Value:
    """A copy of the JSON of ``--request-field`` without its secrets, at any depth."""
    hidden: Value = _in_fields(fields, "", _placeholder)
    return hidden


def secrets_in(value: object) -> dict[str, str]:
    """The secrets in a URL or in request fields, each with its placeholder."""
    found: dict[str, str] = {}
    _in_fields(value, "", lambda secret, is_certain: found.setdefault(secret, _placeholder(secret, is_certain)))
    return found


def _placeholder(secret: str, is_certain: bool) -> str:
    if is_certain:
        return HIDDEN
    return f"[hidden:{hashlib.sha256(secret.encode(errors='surrogatepass')).hexdigest()[:6]}]"


def _in_urls(text: str, hide: _Hide) -> str:
    def hidden(url: re.Match[str]) -> str:
        scheme, login, host, path = url.groups()
        login = f"{hide(login.removesuffix('@'), True)}@" if login else ""
        return scheme + login + host + _LONG_PART.sub(lambda part: hide(part[0], False), path)

    return _URL.sub(hidden, text)


def _in_fields(value: Any, name: str, hide: _Hide, *, is_credential: bool = False) -> Any:
    is_credential = is_credential or _CREDENTIAL.search(name) is not None
    if isinstance(value, dict):
        return {key: _in_fields(item, str(key), hide, is_credential=is_credential) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return type(value)(_in_fields(item, name, hide, is_credential=is_credential) for item in value)
    if not isinstance(value, str) or not value:
        return value

    if is_credential:
        return hide(value, True)
    is_long = _MIN_CHARS <= len(value) <= _MAX_KEY_CHARS
    if is_long and (_MAY_BE_CREDENTIAL.search(name) or _KEY_FORM.fullmatch(value)):
        return hide(value, False)
    return _in_urls(value, hide)
