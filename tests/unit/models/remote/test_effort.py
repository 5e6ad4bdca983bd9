"""A reasoning effort that never reaches the model is listed as omitted."""

from __future__ import annotations

import json
from collections.abc import Callable
from contextlib import closing

import pytest

from halo_forge.models.base import SamplingSettings
from halo_forge.models.remote.connecting.address import parse_address
from halo_forge.models.remote.engine import OpenAIEngine
from support.servers.serving import Act, Body, Server, error, serving


def is_omitted(server: Server, effort: str = "low") -> bool:
    with closing(OpenAIEngine(parse_address(server.url, {}), SamplingSettings(reasoning_effort=effort))) as engine:
        return "reasoning_effort" in engine.omitted_settings


@pytest.mark.parametrize("owner", ["vllm", "sglang"])
@pytest.mark.parametrize(
    ("tokens", "expected"),
    [
        (lambda effort: [1], True),
        (lambda effort: [len(effort)], False),
        (lambda effort: [1] if effort == "low" else None, False),
        (lambda effort: None, False),
    ],
    ids=["one prompt", "a prompt for each", "other levels are refused", "no tokenizer"],
)
def test_the_servers_own_rendering_decides(owner: str, tokens: Callable[[str], object], expected: bool) -> None:
    def tokenize(number: int, body: Body) -> Act:
        rendered = tokens(body.get("chat_template_kwargs", {}).get("reasoning_effort", ""))
        return error(400, "no") if rendered is None else Act({"tokens": rendered})

    with serving(tokenize, owned_by=owner, paths=("/tokenize",)) as server:
        assert (is_omitted(server), is_omitted(server, "none")) == (expected, False)


@pytest.mark.parametrize(
    ("shown", "expected"),
    [
        ({"template": "User: {{ .Prompt }}{{ if .Think }}<think>{{ end }}"}, True),
        ({"template": "Reasoning: {{ .ThinkLevel }} {{ .Prompt }}"}, False),
        ({"template": "{{ .Prompt }}", "modelfile": "RENDERER levels"}, False),
        ({"template": "{{ .Prompt }}", "remote_host": "https://cloud.example"}, False),
        ({"template": "{{ .Prompt }}", "thinking": {"values": [False, True]}}, True),
        ({"template": "{{ .Prompt }}", "thinking": {"values": [False, "low", "high"]}}, False),
    ],
)
def test_ollama_shows_whether_a_model_has_levels(shown: Body, expected: bool) -> None:
    def render(number: int, body: Body) -> Act:
        return Act({"_debug_info": {"rendered_template": json.dumps(body["think"])}})

    pages = {"/api/version": {"version": "0.24.0"}, "/api/show": {"capabilities": ["thinking"], **shown}}
    with serving(render, owned_by="library", pages=pages, paths=("/api/chat",)) as server:
        assert is_omitted(server) == expected
