"""Finds out how a server's model has to be prompted, from what the server shows of it.

llama-server shows its chat template, and on this machine also its file, so it gets the prompts of engine ``llamacpp``.
Ollama shows its template and the file's metadata, and vLLM whether it has a template. Any other model counts as a chat
model until its server says that it has no chat template.
"""

from __future__ import annotations

import logging
import re
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from functools import partial

from halo_forge.errors import ModelError
from halo_forge.models import fim
from halo_forge.models.base import SamplingSettings
from halo_forge.models.chat_template import OTHER_RENDERING, QUESTION, ChatTemplate, thinking_in_effect
from halo_forge.models.gguf import read_header
from halo_forge.models.messages import as_object
from halo_forge.models.prompt_style import (
    WITH_TEMPLATE,
    WITHOUT_TEMPLATE,
    PromptChoice,
    choose,
    described_choice,
    gguf_evidence,
)
from halo_forge.models.remote.failures import RequestRejected
from halo_forge.models.remote.http import ServerClient
from halo_forge.models.remote.server_kinds import LLAMACPP, OLLAMA, VLLM, ServedModel
from halo_forge.types import JSONObject, PromptStyle

_log = logging.getLogger(__name__)

_UNKNOWN = PromptChoice(PromptStyle.CHAT, "the server does not show whether this is a base model")
# What a Go template has besides the text of a chat: actions without a string, such as {{ .Prompt }}, and tokens such as
# <|fim_prefix|>.
_NOT_OF_A_CHAT = re.compile(r'\{\{[^"`]*?\}\}|<[^<>]*fim[^<>]*>|<(?:PRE|SUF|MID)>|\s')
_BUILT_IN_TEMPLATE = re.compile(r"^(?:RENDERER|PARSER) ", re.MULTILINE)
_OF_CHAT_MODELS = ("tools", "thinking", "vision")  # among Ollama's capabilities


@dataclass(frozen=True, slots=True)
class ServedPrompts:
    """How a server's model is prompted.

    Attributes:
        template_defaults: variables that requests have to set, because the server would not follow the template.
    """

    choice: PromptChoice
    template_defaults: JSONObject = field(default_factory=dict)


async def find_prompts(client: ServerClient, model: ServedModel, settings: SamplingSettings) -> ServedPrompts:
    """Choose the prompts for a server's model. No text is generated."""
    if model.kind is LLAMACPP and model.template is not None:
        return await _of_llama_server(client, model, model.template, settings)
    if model.kind is OLLAMA and model.has_ollama_api:
        return ServedPrompts(await _of_ollama(client, model, settings))
    by_template = await _of_vllm(client, model) if model.kind is VLLM else _UNKNOWN
    if by_template.style is PromptStyle.COMPLETION and settings.prompt_style is PromptStyle.CHAT:
        by_template = _UNKNOWN  # the server will refuse the first request in its own words
    return ServedPrompts(replace(choose(settings, by_template), thinking=settings.thinking))


async def _of_llama_server(
    client: ServerClient, model: ServedModel, template: ChatTemplate, settings: SamplingSettings
) -> ServedPrompts:
    by_template = _UNKNOWN if model.file is None else WITH_TEMPLATE
    choice = choose(settings, by_template, partial(_by_file, model, template, by_template))
    if choice.style is not PromptStyle.CHAT:
        return ServedPrompts(choice)

    # A server whose thinking is off has been told so by its owner. One whose thinking is on has llama.cpp's default.
    by_default = thinking_in_effect(settings, template.question)
    switches_off = settings.thinking is None and by_default is False and not settings.has_first_prompts
    defaults = {} if settings.has_first_prompts else template.own_date
    if switches_off:
        defaults |= SamplingSettings(thinking=False).template_arguments

    async def rendered(thinking: bool | None) -> str | None:
        variables = defaults | replace(settings, thinking=thinking).template_arguments
        body = {"model": model.name, "messages": QUESTION, "chat_template_kwargs": variables}
        prompt = (await client.look_up(f"{client.root}/apply-template", body)).get("prompt")
        return prompt if isinstance(prompt, str) else None

    thinking = False if switches_off else settings.thinking
    prompt = await rendered(thinking)
    if thinking is None and by_default is not None and prompt is not None:
        thinking = prompt == await rendered(True)
    reference = replace(settings, thinking=thinking).template_arguments
    if prompt is not None and (difference := template.difference(reference, prompt)) is not None:
        _log.warning(OTHER_RENDERING, f"the server at {client.base}", difference)
    return ServedPrompts(replace(choice, thinking=thinking), defaults)


def _by_file(model: ServedModel, template: ChatTemplate, otherwise: PromptChoice) -> PromptChoice:
    if model.file is None:
        return otherwise
    try:
        header = read_header(model.file)
        if not header.has_chat_template and _is_fallback(template):
            return WITHOUT_TEMPLATE
        return gguf_evidence(model.file, header, template)
    except ModelError:  # the file is being replaced, for example
        return otherwise


def _is_fallback(template: ChatTemplate) -> bool:
    """Whether a template is the plain ChatML that llama-server takes for a file without one."""
    return template.question({}) == f"<|im_start|>user\n{QUESTION[0]['content']}<|im_end|>\n<|im_start|>assistant\n"


async def _of_ollama(client: ServerClient, model: ServedModel, settings: SamplingSettings) -> PromptChoice:
    shown = await client.look_up(f"{client.root}/api/show", {"model": model.name})
    template, capabilities = shown.get("template"), shown.get("capabilities")
    if not isinstance(template, str) or not isinstance(capabilities, list):
        return replace(choose(settings, _UNKNOWN), thinking=settings.thinking)
    chats = (
        bool(_NOT_OF_A_CHAT.sub("", template))
        or _BUILT_IN_TEMPLATE.search(str(shown.get("modelfile"))) is not None
        or any(name in capabilities for name in _OF_CHAT_MODELS)
    )
    bare = PromptChoice(PromptStyle.COMPLETION, "Ollama has no chat template for it")
    trained = described_choice(as_object(shown.get("model_info")))
    choice = choose(settings, WITH_TEMPLATE, lambda: (trained or WITH_TEMPLATE) if chats else bare)
    # Ollama lets every model think that can, whatever the model's own template does by default.
    by_default = True if "thinking" in capabilities and settings.reasoning_effort is None else None
    thinking = by_default if settings.thinking is None else settings.thinking
    return replace(choice, thinking=thinking if choice.style is PromptStyle.CHAT else None)


async def _of_vllm(client: ServerClient, model: ServedModel) -> PromptChoice:
    body = {"model": model.name, "messages": QUESTION}
    try:
        await client.look_up(f"{client.root}/tokenize", body, raises=True)
    except RequestRejected as rejected:
        if rejected.lacks_chat_template:
            return WITHOUT_TEMPLATE
    return _UNKNOWN


async def known_tokens(client: ServerClient, model: ServedModel, texts: Sequence[str]) -> list[str] | None:
    """Those of `texts` that are single tokens of a server's model; ``None`` if the server does not show its tokens."""
    if model.kind is OLLAMA:
        shown = await client.look_up(f"{client.root}/api/show", {"model": model.name, "verbose": True})
        tokens = as_object(shown.get("model_info")).get("tokenizer.ggml.tokens")
        return fim.in_vocabulary(texts, set(map(str, tokens))) if isinstance(tokens, list) and tokens else None
    if model.kind not in (LLAMACPP, VLLM):
        return None
    known = []
    for text in texts:
        asked = {"content": text} if model.kind is LLAMACPP else {"prompt": text, "add_special_tokens": False}
        tokens = (await client.look_up(f"{client.root}/tokenize", {"model": model.name, **asked})).get("tokens")
        if not isinstance(tokens, list):
            return None
        known += [text] if len(tokens) == 1 else []
    return known
