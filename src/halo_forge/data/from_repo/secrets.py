"""Finds the keys and passwords in a repository's files, and replaces them with dummies of the same shape.

Kingfisher's rules know the forms of several hundred services' keys. They are only matched: no key is ever tested at its
service. They have no rule for a key without a form of its own, so a random text under a credential's name counts too.
"""

from __future__ import annotations

import functools
import hashlib
import re
from collections.abc import Collection, Iterator
from itertools import chain, repeat
from typing import TYPE_CHECKING

from halo_forge._util.secrets import CREDENTIAL_NAME

if TYPE_CHECKING:
    from kingfisher_sdk import Scanner

_MIN_CHARS = 8
_ASSIGNMENT = re.compile(  # API_KEY = "…", "api_key": "…", os.getenv("API_KEY", "…"), api_key: …
    rf"""(?:(?i:{CREDENTIAL_NAME})|_KEY|_TOKEN|\btoken)["'\]]*(?: *: *[\w&]+)? *[=:,][=>]? *"""
    r"""(?P<quote>["']?)(?:Bearer )?(?P<value>[^\s"'\\{}<>]{12,})(?P=quote)""".encode()
)
_TAKES_BARE_VALUES = re.compile(r"(?i)\.(?:ya?ml|ini|cfg|conf|properties|sh|txt|md|rst)$|\.env\b")
_DIGIT_AFTER_LETTER, _LONG_WORD = re.compile(rb"[A-Za-z]\d"), re.compile(rb"[A-Za-z0-9]{32}")
_PREFIX = re.compile(rb"[A-Za-z]{2,6}[-_]")  # such as sk- or ghp_, which code may check
# Tests of TLS and of logins need these as they are, and they are made for the tests.
_FIXTURE_RULE, _TEST_PATH = re.compile(r"private-key|jwt"), re.compile(r"(?i)(?<![a-z])(?:test|spec|fixture)")


def find_secrets(path: str, content: bytes) -> set[bytes]:
    """The secrets in a text file. One of several lines is found line by line, as a patch has it."""
    if b"\0" in content:
        return set()
    secrets = chain(_known_forms(path, content), _named_values(path, content))
    return {secret for secret in secrets if len(secret) >= _MIN_CHARS and secret in content}


def with_dummies(content: bytes, secrets: Collection[bytes]) -> bytes:
    for secret in sorted(secrets, key=lambda secret: (-len(secret), secret)):  # one may contain another
        content = content.replace(secret, _dummy(secret))
    return content


def _known_forms(path: str, content: bytes) -> Iterator[bytes]:
    for finding in _scanner().scan(content):
        if not finding.visible or (_FIXTURE_RULE.search(finding.rule_id) and _TEST_PATH.search(path)):
            continue
        secret = finding.secret.encode()
        if "private-key" in finding.rule_id:
            yield from re.findall(rb"[A-Za-z0-9+/]{16,}", secret.replace(b"\\n", b"\n"))
        elif "generic" not in finding.rule_id or _is_random(secret):  # not postgres://postgres:postgres@localhost
            yield secret


def _named_values(path: str, content: bytes) -> Iterator[bytes]:
    takes_bare_values = _TAKES_BARE_VALUES.search(path)  # in a program, that would be an expression
    for found in _ASSIGNMENT.finditer(content):
        if (found["quote"] or takes_bare_values) and _is_random(value := found["value"]) and b"://" not in value:
            yield value


def _is_random(value: bytes) -> bool:
    return len(_DIGIT_AFTER_LETTER.findall(value)) >= 2 or _LONG_WORD.search(value) is not None


def _dummy(secret: bytes) -> bytes:
    """Digits are valid in any encoding. The first ones keep different secrets apart."""
    prefix = found[0] if (found := _PREFIX.match(secret)) else b""
    digits = chain(b"%04d" % (int.from_bytes(hashlib.sha256(secret).digest()) % 10_000), repeat(ord("0")))
    return prefix + re.sub(rb"[A-Za-z0-9]", lambda _: bytes([next(digits)]), secret.removeprefix(prefix))


@functools.cache
def _scanner() -> Scanner:
    from kingfisher_sdk import Scanner  # it compiles its rules once, and keeps them in its own cache

    return Scanner(base64=False)
