"""Replaces the values of secret variables in what programs print, as CI systems do in their logs.

Limits: a value that a program has cut or encoded, for example in Base64, is not found.
"""

from __future__ import annotations

import html
import json
import re
from collections.abc import Collection, Mapping

_NAMED_LIKE_A_SECRET = re.compile(r"KEY|SECRET|TOKEN|PASS|CREDENTIAL", re.IGNORECASE)
# Masking a value such as "1" or "test" would make all output unreadable.
_MIN_LENGTH, _MIN_LENGTH_IF_SECRET_NAME = 8, 4


def find_secrets(variables: Mapping[str, str], public_files: Collection[bytes]) -> dict[str, str]:
    """The variables whose values may be secret: they are not very short, and appear in no public file."""

    def is_secret(name: str, value: str) -> bool:
        min_length = _MIN_LENGTH_IF_SECRET_NAME if _NAMED_LIKE_A_SECRET.search(name) else _MIN_LENGTH
        return len(value) >= min_length and not any(_encoded(value) in content for content in public_files)

    return {name: value for name, value in variables.items() if is_secret(name, value)}


def masked(content: bytes, secrets: Mapping[str, str]) -> bytes:
    """`content` with ``${NAME}`` in place of each secret, also where JSON, XML or Python has escaped it."""
    for name, value in sorted(secrets.items(), key=lambda item: -len(item[1])):  # longest first: secrets may overlap
        in_xml = html.escape(value, quote=False)
        for form in {value, json.dumps(value)[1:-1], repr(value)[1:-1], in_xml, in_xml.replace('"', "&quot;")}:
            content = content.replace(_encoded(form), f"${{{name}}}".encode())
    return content


def _encoded(text: str) -> bytes:
    return text.encode(errors="surrogateescape")
