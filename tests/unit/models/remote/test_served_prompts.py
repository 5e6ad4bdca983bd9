"""Whether a server's model gets chat or completion prompts."""

from __future__ import annotations

from contextlib import closing

import pytest

from halo_forge.models.base import SamplingSettings
from halo_forge.models.remote.connecting.address import parse_address
from halo_forge.models.remote.engine import OpenAIEngine
from halo_forge.types import PromptStyle
from support.servers.serving import Body, serving

INFILLING = (
    "{{- if .Suffix }}<|fim_prefix|>{{ .Prompt }}<|fim_suffix|>{{ .Suffix }}<|fim_middle|>"
    "{{ else }}{{ .Prompt }}{{ end }}"
)
AS_EXPORTED = '{{ range .Messages }}{{ "<|im_start|>user\\n" }}{{ .Content }}{{ end }}'


@pytest.mark.parametrize(
    ("shown", "style"),
    [
        ({"template": "{{ .Prompt }}"}, PromptStyle.COMPLETION),
        ({"template": INFILLING}, PromptStyle.COMPLETION),
        ({"template": "[INST] {{ .Prompt }} [/INST]"}, PromptStyle.CHAT),
        ({"template": AS_EXPORTED}, PromptStyle.CHAT),
        ({"template": "{{ .Prompt }}", "modelfile": "FROM a.gguf\nRENDERER qwen3.5\n"}, PromptStyle.CHAT),
        ({"template": "{{ .Prompt }}", "capabilities": ["completion", "tools"]}, PromptStyle.CHAT),
        ({}, PromptStyle.CHAT),
    ],
)
def test_ollamas_model_is_a_base_model_if_its_template_adds_nothing(shown: Body, style: PromptStyle) -> None:
    pages = {"/api/version": {"version": "0.24.0"}, "/api/show": {"capabilities": ["completion"], **shown}}
    with (
        serving(models=("tiny:latest",), owned_by="library", pages=pages) as server,
        closing(OpenAIEngine(parse_address(server.url, {}), SamplingSettings())) as engine,
    ):
        assert engine.prompt_choice.style is style
