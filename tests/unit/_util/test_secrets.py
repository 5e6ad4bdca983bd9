"""Which parts of URLs and request fields count as secrets."""

from __future__ import annotations

import pytest

from halo_forge._util.secrets import secrets_in, without_field_secrets, without_url_secrets
from halo_forge.errors import UserError
from halo_forge.runs.fields import parse_request_fields

KEY = "Zq7x4Lm9Tb2K" * 2


@pytest.mark.parametrize(
    "fields",
    [
        {"api_key": KEY},
        {"vertex_credentials": {"id": KEY}},
        {"metadata": [{"x": KEY}]},
        {"api_base": f"https://me:{KEY}@example.com/v1"},
        {"api_base": f"https://example.com/v1?{KEY}"},
    ],
)
def test_a_secret_in_a_field_is_hidden_once(fields: dict[str, object]) -> None:
    hidden = without_field_secrets(fields)
    assert (KEY in str(hidden), KEY in str(secrets_in(fields))) == (False, True)
    assert without_field_secrets(hidden) == hidden
    with pytest.raises(UserError, match="stands for a secret"):
        parse_request_fields(hidden)


def test_ordinary_settings_stay_as_they_are() -> None:
    fields = {"provider": {"only": ["deepinfra"]}, "min_tokens": 5, "stop_token": "</s>", "api_key": None}
    fields |= {"fallbacks": ["Qwen/Qwen3-Coder-30B-A3B-Instruct"], "grammar": 'root ::= "yes" | "no" | "maybe"'}
    assert without_field_secrets(fields) == fields
    urls = "https://generativelanguage.googleapis.com/v1beta/openai#gemini-3.5-flash-latest, http://a/v1,http://b/v1"
    assert without_url_secrets(urls) == urls


def test_hidden_values_stay_different_unless_they_are_named_as_credentials() -> None:
    one, other = (without_field_secrets({"api_key": value, "cache_key": value}) for value in (KEY, KEY + "x"))
    assert (one["api_key"] == other["api_key"], one["cache_key"] == other["cache_key"]) == (True, False)
    assert without_url_secrets(f"http://a/{KEY}/v1") != without_url_secrets(f"http://a/{KEY}x/v1")
