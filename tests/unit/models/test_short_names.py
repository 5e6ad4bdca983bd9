"""``SERVICE:NAME``: its address, its key, and the advice for other spellings. No provider gets a request."""

from __future__ import annotations

import os
from contextlib import closing
from pathlib import Path

import pytest

from halo_forge.errors import ModelError
from halo_forge.experiments.suite_file import read_suite, suite_of
from halo_forge.models.registry import find_model
from halo_forge.models.remote.connecting.address import parse_address
from halo_forge.models.remote.discovery.listed_prices import published_prices
from halo_forge.models.remote.keys import Recipient, check_keys
from halo_forge.models.remote.services import SERVICES
from halo_forge.models.remote.spelling import spelling_advice
from halo_forge.runs.from_model.opening_notes import announce_shared_keys
from halo_forge.runs.spec import RunSpec
from support.servers.local_ollama import Model, Ollama

OPENAI, ANTHROPIC = "https://api.openai.com/v1#m", "https://api.anthropic.com/v1#m"


def checked(*models: str, **headers: str) -> list[str]:
    return check_keys(Recipient(parse_address(model, os.environ), headers) for model in models)


@pytest.mark.parametrize(
    ("service", "value", "base"),
    [
        ("ollama", "", "http://localhost:11434/v1"),
        ("ollama", "0.0.0.0", "http://localhost:11434/v1"),
        ("ollama", ":5000", "http://localhost:5000/v1"),
        ("ollama", "[::1]", "http://[::1]:11434/v1"),
        ("ollama", "box/path/", "http://box:11434/path/v1"),
        ("ollama", '"box:5000"', "http://box:5000/v1"),
        ("ollama", " ' box ' ", "http://box:11434/v1"),
        ("ollama", "::", "http://localhost:11434/v1"),
        ("ollama", "::1", "http://[::1]:11434/v1"),
        ("ollama", "https://fd00::2/path", "https://[fd00::2]/path/v1"),
        ("ollama", "ollama.com", "https://ollama.com/v1"),
        ("ollama", "https://box", "https://box/v1"),
        ("lmstudio", "http://box:1234/v1", "http://box:1234/v1"),
        ("anthropic", "https://box/claude", "https://box/claude/v1"),
        ("openai", "https://box/v4", "https://box/v4"),
        ("groq", "", "https://api.groq.com/openai/v1"),
    ],
)
def test_a_services_variable_is_read_as_its_sdk_reads_it(service: str, value: str, base: str) -> None:
    address = parse_address(f"{service}:a/b:7b", {SERVICES[service].root_variable: value})
    assert address == parse_address(f"{base}#a/b:7b", {})


def test_an_invalid_address_names_its_variable() -> None:
    with pytest.raises(ModelError, match="OLLAMA_HOST: not a valid"):
        parse_address("ollama:m", {"OLLAMA_HOST": "box:port"})


def test_files_hub_ids_and_names_at_the_base_url_keep_their_meaning(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("OPENAI_BASE_URL", "http://box/v1")
    Path("mistral:7b.gguf").touch()
    assert find_model("mistral:7b.gguf", "llamacpp").path == Path("mistral:7b.gguf")
    assert find_model("openai/gpt-oss-20b").hub_id == "openai/gpt-oss-20b"
    assert find_model("mistral:7b", "openai").address == parse_address("http://box/v1#mistral:7b", {})
    assert list(read_suite({"engine": "openai", "models": ["mistral:7b"]}).models) == ["mistral:7b"]


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("ollama/llama3.2", "ollama:llama3.2"),
        ("ollama://llama3.2", "ollama:llama3.2"),
        ("llama3.2", "ollama:llama3.2"),
        ("gpt-oss:20b", "ollama:gpt-oss:20b"),
        ("lm_studio/qwen/coder", "lmstudio:qwen/coder"),
        ("claude-haiku-5-5", "anthropic:claude-haiku-5-5"),
        ("openrouter/qwen/coder", "openrouter:qwen/coder"),
    ],
)
def test_another_spelling_gets_the_one_to_type(typed: str, meant: str) -> None:
    with pytest.raises(ModelError, match=meant):
        find_model(typed)


def test_a_local_model_is_suggested_before_a_paid_one(monkeypatch: pytest.MonkeyPatch) -> None:
    with closing(Ollama({"deepseek-r1:8b": Model(), "mistral:7b": Model()})) as server:
        monkeypatch.setenv("OLLAMA_HOST", server.url)
        assert spelling_advice("deepseek-r1") == "for the model in Ollama, write ollama:deepseek-r1:8b"
        with pytest.raises(ModelError, match=r"set MISTRAL_API_KEY, or .* write ollama:mistral:7b"):
            checked("mistral:7b")


def test_a_key_goes_only_to_its_service_or_to_the_address_in_its_variable() -> None:
    one, both = {"OPENAI_API_KEY": "o"}, {"OPENAI_API_KEY": "o", "ANTHROPIC_API_KEY": "a"}
    assert [parse_address(ANTHROPIC, {}).key(keys) for keys in (one, both)] == [None, "a"]
    named = both | {"OPENAI_BASE_URL": "http://box/team/v1/"}
    for url in ("https://api.anthropic.com.example.com/v1", "http://api.openai.com/v1", "http://box/other/v1"):
        assert parse_address(url, named).key(named) is None
    for url in (OPENAI, "https://eu.api.openai.com/v1", "http://box/team/v1/responses#m"):
        assert parse_address(url, named).key(named) == "o"
    assert [name for name in SERVICES if parse_address(f"{name}:m", {}).key(one)] == ["openai"]


def test_one_key_for_two_providers_is_refused_and_for_other_servers_announced(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OPENAI_API_KEY", "o")
    monkeypatch.setenv("OPENAI_BASE_URL", ANTHROPIC)
    with pytest.raises(ModelError, match="OPENAI_API_KEY would go to OpenAI and Anthropic"):
        checked(OPENAI, ANTHROPIC)
    monkeypatch.setenv("OPENAI_BASE_URL", "http://box/v1")
    (warning,) = checked(OPENAI, "http://box/v1")
    assert "OPENAI_API_KEY goes to several servers: api.openai.com, box" in warning

    monkeypatch.setenv("ANTHROPIC_API_KEY", "a")
    monkeypatch.delenv("OPENAI_BASE_URL")
    assert checked(OPENAI, ANTHROPIC, "openai:other", "ollama:m") == []
    with pytest.raises(ModelError, match="--header would go"):
        checked(OPENAI, ANTHROPIC, Authorization="Bearer x")


def test_both_addresses_of_together_have_its_prices() -> None:
    prices = {
        published_prices(f"https://api.together.{end}/v1", "meta-llama/Llama-3-8b-chat-hf") for end in ("ai", "xyz")
    }
    assert len(prices - {None}) == len(prices) == 1


def test_two_services_with_one_model_have_their_own_runs_and_local_models_are_free() -> None:
    settings = {"price_in": 1, "price_out": 2, "max_cost": 3}
    specs = suite_of(["ollama:m", "groq:m", OPENAI, "openai:m"], ["demo"], settings).specs().values()
    assert [(Path(str(spec.output)).stem, spec.price_in, spec.max_cost) for spec in specs] == [
        ("ollama-m", None, None), ("groq-m", 1, 3), ("openai-m", 1, 3)
    ]  # fmt: skip


@pytest.mark.parametrize("order", [1, -1])
def test_a_models_own_entry_wins_over_a_pattern(order: int, monkeypatch: pytest.MonkeyPatch) -> None:
    with closing(Ollama({"a:latest": Model(), "a:7b": Model(), "b:7b": Model()})) as server:
        monkeypatch.setenv("OLLAMA_HOST", server.url)
        models = read_suite({"models": ["ollama:a:*", {"model": "ollama:a", "seed": 1}][::order]}).models
    assert models == {"a": {"model": "ollama:a", "seed": 1}, "a:7b": {"model": "ollama:a:7b"}}


def test_a_key_in_a_request_field_for_two_servers_is_announced() -> None:
    fields, notes = {"api_key": "sk-1", "user": "ada"}, []
    specs = [RunSpec(model=f"http://{host}/v1#m", prompts="demo", request_field=fields) for host in "ab"]
    announce_shared_keys(specs, notes.append)
    assert [note.text.partition(" (")[0] for note in notes] == [
        "WARNING: the key in --request-field goes to several servers: a, b"
    ]
