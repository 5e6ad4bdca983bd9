"""Chooses chat or completion prompts for a server's model, from what the server reveals about it.

llama-server reports its chat template, and a local one also its GGUF file, so the choice is that of ``llamacpp``.
Ollama reports its template and the file's metadata. vLLM only reveals whether it has a template. Any other model counts
as a chat model until its server says that it has no chat template.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from halo_forge.errors import ModelError
from halo_forge.models.base import SamplingSettings
from halo_forge.models.messages import Message, Prompt, Request, as_object
from halo_forge.models.prompts import fim
from halo_forge.models.prompts.chat_template import QUESTION, TODAY, ChatTemplate, prints_date, thinking_in_effect
from halo_forge.models.prompts.prompt_style import (
    ASSUMED_CHAT,
    WITH_TEMPLATE,
    WITHOUT_TEMPLATE,
    PromptChoice,
    choice_from_metadata,
    choose,
    gguf_evidence,
)
from halo_forge.models.remote.apis.request_format import RequestFormat, request_body
from halo_forge.models.remote.connecting.http import ObjectReader, ServerClient
from halo_forge.models.remote.failures import RequestRejected, TransientError
from halo_forge.models.remote.server_kinds import LLAMACPP, OLLAMA, VLLM, ServedModel
from halo_forge.models.weights.gguf import read_header
from halo_forge.types import JSONObject, PromptStyle
from halo_forge.types.thinking import trailing_start_mark

# The parts of an Ollama template that base models have too: actions without a string such as {{ .Prompt }}, tokens such
# as <|fim_prefix|>, and white space. If anything remains without them, it is a chat template.
_NOT_CHAT_MARKUP = re.compile(r'\{\{[^"`]*?\}\}|<[^<>]*fim[^<>]*>|<(?:PRE|SUF|MID)>|\s')
_BUILT_IN_TEMPLATE = re.compile(r"^(?:RENDERER|PARSER) ", re.MULTILINE)  # a line of a Modelfile
_CHAT_CAPABILITIES = ("tools", "thinking", "vision")  # among Ollama's capabilities


async def find_prompts(
    client: ServerClient, model: ServedModel, settings: SamplingSettings
) -> tuple[ServedModel, PromptChoice]:
    """The model with its `template_defaults`, and the prompts chosen for it. No text is generated."""
    if model.kind is LLAMACPP and model.template is not None:
        return await _llama_server_prompts(client, model, model.template, settings)
    if model.kind is OLLAMA and model.has_ollama_api:
        return model, await _ollama_choice(client, model, settings)
    by_template = await _vllm_choice(client, model) if model.kind is VLLM else ASSUMED_CHAT
    if by_template.style is PromptStyle.COMPLETION and settings.prompt_style is PromptStyle.CHAT:
        by_template = ASSUMED_CHAT  # the server will refuse the first request with its own message
    return model, replace(choose(settings, by_template), thinking=settings.thinking)


async def _llama_server_prompts(
    client: ServerClient, model: ServedModel, template: ChatTemplate, settings: SamplingSettings
) -> tuple[ServedModel, PromptChoice]:
    by_template = ASSUMED_CHAT if model.file is None else WITH_TEMPLATE
    choice = choose(settings, by_template, partial(_choice_by_file, model, template, by_template))
    if choice.style is not PromptStyle.CHAT:
        return model, choice

    # llama.cpp switches thinking on by default, so requests switch it off if the template's own default is off. If the
    # server has it off, its owner has chosen that, and it stays off.
    thinks_by_default = thinking_in_effect(settings, template.question)
    switches_off = settings.thinking is None and thinks_by_default is False and not settings.uses_prompt_revision_1
    defaults = {} if settings.uses_prompt_revision_1 else template.fixed_date
    if switches_off:
        defaults |= SamplingSettings(thinking=False).template_arguments

    async def render_on_server(thinking: bool | None) -> str | None:
        variables = defaults | replace(settings, thinking=thinking).template_arguments
        body = {"model": model.name, "messages": QUESTION, "chat_template_kwargs": variables}
        prompt = (await client.try_json(f"{client.root}/apply-template", body)).get("prompt")
        return prompt if isinstance(prompt, str) else None

    thinking = False if switches_off else settings.thinking
    prompt = await render_on_server(thinking)
    if thinking is None and thinks_by_default is not None and prompt is not None:
        # The template has a switch that nobody set. It is on if switching it on leaves the server's prompt unchanged.
        thinking = prompt == await render_on_server(thinking=True)
    unset = {} if settings.uses_prompt_revision_1 else template.unset_switch(settings.template_arguments)
    if unset and prompt == await render_on_server(thinking=True):  # else its owner may have switched it off
        defaults |= unset
        prompt = await render_on_server(thinking)
    reference = replace(settings, thinking=thinking).template_arguments
    if prompt is not None:
        template.warn_of_difference(f"the server at {client.base}", reference, prompt)
    model = replace(model, template_defaults=defaults)
    choice = replace(choice, thinking=thinking, date=TODAY if prints_date(template.source) else None)
    return replace(model, opening_mark=await _opening_mark(client, model, settings)), choice


async def _opening_mark(client: ServerClient, model: ServedModel, settings: SamplingSettings) -> str | None:
    """`ServedModel.opening_mark`. The server renders a whole request, since any part of it may switch thinking off."""
    system = () if settings.system_prompt is None else (Message("system", settings.system_prompt),)
    question = Request(Prompt("", (*system, Message("user", QUESTION[0]["content"]))))
    body = request_body(question, settings, RequestFormat.of(model, PromptStyle.CHAT, None), None)
    prompt = (await client.try_json(f"{client.root}/apply-template", body)).get("prompt")
    return trailing_start_mark(prompt) if isinstance(prompt, str) else None


def _choice_by_file(model: ServedModel, template: ChatTemplate, default: PromptChoice) -> PromptChoice:
    if model.file is None:
        return default
    try:
        header = read_header(model.file)
        if not header.has_chat_template and _is_default_chatml(template):
            return WITHOUT_TEMPLATE
        return gguf_evidence(model.file, header, template)
    except ModelError:  # the file is being replaced, for example
        return default


def _is_default_chatml(template: ChatTemplate) -> bool:
    """Whether a template is the plain ChatML that llama-server uses if the GGUF file has no template."""
    return template.question({}) == f"<|im_start|>user\n{QUESTION[0]['content']}<|im_end|>\n<|im_start|>assistant\n"


def has_built_in_template(details: JSONObject) -> bool:
    """Whether Ollama's own code renders the prompts of a model, by its reply to ``/api/show``."""
    return _BUILT_IN_TEMPLATE.search(str(details.get("modelfile"))) is not None


async def _ollama_choice(client: ServerClient, model: ServedModel, settings: SamplingSettings) -> PromptChoice:
    details = await client.try_json(f"{client.root}/api/show", {"model": model.name})
    template, capabilities = details.get("template"), details.get("capabilities")
    if not isinstance(template, str) or not isinstance(capabilities, list):
        return replace(choose(settings, ASSUMED_CHAT), thinking=settings.thinking)
    is_chat_model = (
        bool(_NOT_CHAT_MARKUP.sub("", template))
        or has_built_in_template(details)
        or any(name in capabilities for name in _CHAT_CAPABILITIES)
    )
    if is_chat_model:
        detected = choice_from_metadata(as_object(details.get("model_info"))) or WITH_TEMPLATE
    else:
        detected = PromptChoice(PromptStyle.COMPLETION, "Ollama has no chat template for it")
    choice = choose(settings, WITH_TEMPLATE, lambda: detected)
    # Ollama enables thinking for every model that supports it, whatever the default of the model's template is.
    thinks_by_default = True if "thinking" in capabilities and settings.reasoning_effort is None else None
    thinking = thinks_by_default if settings.thinking is None else settings.thinking
    if choice.style is not PromptStyle.CHAT:
        return replace(choice, thinking=None)
    return replace(choice, thinking=thinking, date=TODAY if prints_date(template) else None)


async def _vllm_choice(client: ServerClient, model: ServedModel) -> PromptChoice:
    body = {"model": model.name, "messages": QUESTION}
    try:
        await client.request_once(f"{client.root}/tokenize", body, ObjectReader())
    except (RequestRejected, TransientError) as error:
        if isinstance(error, RequestRejected) and error.lacks_chat_template:
            return WITHOUT_TEMPLATE
    return ASSUMED_CHAT


async def known_tokens(client: ServerClient, model: ServedModel, texts: Sequence[str]) -> list[str] | None:
    """Those of `texts` that are single tokens of a server's model; ``None`` if the server does not show its tokens."""
    if model.kind is OLLAMA:
        details = await client.try_json(f"{client.root}/api/show", {"model": model.name, "verbose": True})
        tokens = as_object(details.get("model_info")).get("tokenizer.ggml.tokens")
        return fim.in_vocabulary(texts, set(map(str, tokens))) if isinstance(tokens, list) and tokens else None
    if model.kind not in (LLAMACPP, VLLM):
        return None
    known = []
    for text in texts:
        fields = {"content": text} if model.kind is LLAMACPP else {"prompt": text, "add_special_tokens": False}
        tokens = (await client.try_json(f"{client.root}/tokenize", {"model": model.name, **fields})).get("tokens")
        if not isinstance(tokens, list):
            return None
        if len(tokens) == 1:
            known.append(text)
    return known
