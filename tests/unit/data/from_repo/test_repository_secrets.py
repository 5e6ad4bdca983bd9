"""What counts as a secret in a repository's file, and what replaces it."""

from __future__ import annotations

import base64
import random

import pytest

from halo_forge.data.from_repo.secrets import find_secrets, with_dummies

pytestmark = pytest.mark.extended

KEY = "Zq7x4Lm9Tb2K" * 2
PEM = "-----BEGIN {0}-----\n{1}-----END {0}-----\n".format(
    "RSA PRIVATE KEY", base64.encodebytes(random.Random(0).randbytes(570)).decode()
)


@pytest.mark.parametrize(
    ("path", "text"),
    [
        ("a.py", f'OPENAI_KEY: str = "sk-{KEY}"'),
        ("a.py", f"key = os.getenv('API_KEY', '{KEY}')"),
        ("a.go", f'apiKey := "{KEY}"'),
        ("a.js", f'headers = {{"Authorization": "Bearer {KEY}"}}'),
        ("a.yml", f"password: {KEY}"),
        ("deploy.py", PEM),
    ],
)
def test_a_secret_gets_a_dummy_of_its_shape(path: str, text: str) -> None:
    replaced = with_dummies(text.encode(), find_secrets(path, text.encode())).decode()
    assert list(map(len, replaced.splitlines())) == list(map(len, text.splitlines()))
    assert not any(secret in replaced for secret in (KEY, *PEM.splitlines()[1:-1]))


@pytest.mark.parametrize(
    ("path", "text"),
    [
        ("a.py", "api_key = base64url_decode_v2(stored)"),
        ("a.py", 'API_KEY = "your-api-key-goes-here"'),
        ("a.py", 'URL = "postgres://postgres:postgres@db.acme.io/test"'),
        ("data.json", f'{{"key": "{KEY}", "sha256": "{KEY}"}}'),
        ("tests/certificates/server.key", PEM),
    ],
)
def test_code_examples_and_the_tests_own_certificates_stay(path: str, text: str) -> None:
    assert find_secrets(path, text.encode()) == set()
