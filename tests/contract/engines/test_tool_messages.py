"""A conversation with tool calls reaches each engine in the form that its template or its server takes."""

from __future__ import annotations

import threading
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from halo_forge.models.base import SamplingSettings
from halo_forge.models.function import FunctionEngine
from halo_forge.models.llamacpp import LlamaCppEngine, library
from halo_forge.models.messages import Message, Prompt, Request, Tool, ToolCall
from halo_forge.models.prompts.prompt_tokenizer import PromptTokenizer
from halo_forge.models.remote.apis.base import Api
from halo_forge.models.remote.apis.chat import CHAT
from halo_forge.models.remote.apis.ollama import OLLAMA_CHAT
from halo_forge.models.remote.apis.request_format import RequestFormat, request_body
from halo_forge.models.remote.apis.responses import RESPONSES
from halo_forge.models.remote.server_kinds import OLLAMA, OTHER, ServedModel
from support.models.fixtures_models import own_llama_server, with_template

pytestmark = pytest.mark.extended

SETTINGS = SamplingSettings(max_tokens=2)
SCHEMA = {"type": "object", "properties": {"command": {"type": "string"}}, "required": ["command"]}
PROMPT = Prompt(
    "p",
    (
        Message("user", "Look."),
        Message("assistant", "", (ToolCall("c1", "bash", {"command": "ls"}),)),
        Message("tool", "a.py", tool_call_id="c1"),
    ),
    tools=(Tool("bash", "Runs it.", SCHEMA),),
)
TEMPLATE = (
    "{% for t in tools %}[{{t.function.name}}]{% endfor %}{% for m in messages %}{{m.role}}:{{m.content}}"
    "{% for c in m.tool_calls %}{{c.function.name}}("
    "{% for k, v in c.function.arguments.items() %}{{v}}{% endfor %}){% endfor %};{% endfor %}"
    "{% if add_generation_prompt %}assistant:{% endif %}"
)
RENDERED = "[bash]user:Look.;assistant:bash(ls);tool:a.py;assistant:"


@pytest.mark.parametrize("engine", ["llamacpp", "llama-server"])
def test_llama_cpp_renders_tools_calls_and_results(engine: str, small_file: Path, tmp_path: Path) -> None:
    build = library.build() if engine == "llamacpp" else own_llama_server()
    file = with_template(small_file, TEMPLATE, tmp_path / "tools.gguf")
    with closing(LlamaCppEngine(file, SETTINGS, 400, build=build)) as opened:
        (reply,) = opened.reply([Request(PROMPT)], threading.Event())
        assert opened._model is not None
        fields, _ = opened._prompt_fields(PROMPT, opened._render_prompt(opened._model, PROMPT))
        assert opened._model.post("/apply-template", fields).json()["prompt"] == RENDERED
    assert (reply.prompt_id, reply.prompt_tokens) == ("p", len(library.tokenize(file, RENDERED)))


@pytest.mark.parametrize("engine", ["llamacpp", "llama-server"])
def test_a_template_that_raises_refuses_one_conversation_and_not_the_run(
    engine: str, small_file: Path, tmp_path: Path
) -> None:
    build = library.build() if engine == "llamacpp" else own_llama_server()
    raising = "{% if messages[-1].content == 'a.py' %}{{raise_exception('No!')}}{% endif %}"
    file = with_template(small_file, raising + "{% for m in messages %}{{m.content}}{% endfor %}", tmp_path / "m.gguf")
    question = Prompt("q", PROMPT.messages[:1], in_conversation=True)
    requests = [Request(replace(PROMPT, in_conversation=True)), Request(question)]
    with closing(LlamaCppEngine(file, SETTINGS, 400, build=build)) as opened:
        replies = {reply.prompt_id: reply for reply in opened.reply(requests, threading.Event())}
    assert (replies["p"].finish_reason, replies["q"].finish_reason) == ("refused", "length")
    assert "No!" in str(replies["p"].refusal)


@pytest.mark.engines
def test_transformers_renders_the_same_text(small_directory: Path) -> None:
    from transformers import AutoTokenizer

    tokenizer = AutoTokenizer.from_pretrained(small_directory)
    tokenizer.chat_template = TEMPLATE
    assert PromptTokenizer(tokenizer, set(), SETTINGS, "here").render(PROMPT) == RENDERED


def body(api: Api) -> dict:
    form = RequestFormat(api, ServedModel("m", OLLAMA if api.is_native else OTHER), api.names)
    return request_body(Request(PROMPT), SETTINGS, form, 2)


@pytest.mark.parametrize(("api", "arguments"), [(CHAT, '{"command": "ls"}'), (OLLAMA_CHAT, {"command": "ls"})])
def test_a_chat_request_has_the_arguments_in_its_servers_form(api: Api, arguments: object) -> None:
    call = {"id": "c1", "type": "function", "function": {"name": "bash", "arguments": arguments}}
    assert body(api)["messages"] == [
        {"role": "user", "content": "Look."},
        {"role": "assistant", "content": "", "tool_calls": [call]},
        {
            "role": "tool",
            "content": "a.py",
            "tool_call_id": "c1",
            **({"tool_name": "bash"} if api.is_native else {}),
        },
    ]
    function = {"name": "bash", "description": "Runs it.", "parameters": SCHEMA}
    assert body(api)["tools"] == [{"type": "function", "function": function}]


def test_the_responses_api_gets_calls_and_results_as_items() -> None:
    sent = body(RESPONSES)
    assert sent["input"] == [
        {"role": "user", "content": "Look."},
        {"type": "function_call", "call_id": "c1", "name": "bash", "arguments": '{"command": "ls"}'},
        {"type": "function_call_output", "call_id": "c1", "output": "a.py"},
    ]
    assert sent["tools"] == [{"type": "function", "name": "bash", "description": "Runs it.", "parameters": SCHEMA}]


def test_a_model_function_gets_only_role_and_content_without_tools() -> None:
    request = Request(Prompt("p", (Message("system", "Be brief."), Message("user", "Hi."))))
    (reply,) = FunctionEngine(repr, SETTINGS, "f").reply([request], threading.Event())
    assert reply.text == repr([{"role": "system", "content": "Be brief."}, {"role": "user", "content": "Hi."}])
