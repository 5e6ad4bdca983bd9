"""Finds out whether a reasoning effort reaches the model. Ollama, vLLM and SGLang accept one for any model.

An effort works only through the prompt, so it has no effect if every level gives the same prompt.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable
from dataclasses import replace
from functools import partial

from halo_forge.advice import say
from halo_forge.models.messages import as_object
from halo_forge.models.prompts.chat_template import QUESTION
from halo_forge.models.remote.apis.chat import CHAT
from halo_forge.models.remote.apis.ollama import OLLAMA_CHAT
from halo_forge.models.remote.connecting.http import ServerClient
from halo_forge.models.remote.discovery.prompts import has_built_in_template
from halo_forge.models.remote.server_kinds import SGLANG, VLLM, ServedModel

_log = logging.getLogger(__name__)

_LEVELS = ("low", "medium", "high", "max")
_TEMPLATE_VARIABLES = ("ThinkLevel", "reasoning_effort")  # in Go's templates, and in Jinja's
_NO_TEMPLATE = "{{ .Prompt }}"  # what Ollama shows if it renders the prompts in another way
_LOAD_TIMEOUT_S = 600.0


async def with_tested_effort(client: ServerClient, model: ServedModel, effort: str, *, dry_run: bool) -> ServedModel:
    """The model, with the effort among its `ignored` settings if that is proven to have no effect."""
    if effort == "none":  # that switches the thinking off, which the answers show
        return model
    if model.has_ollama_api:
        is_ignored = await _is_ignored_by_ollama(client, model, effort, may_load=not dry_run)
    else:
        is_ignored = model.kind in (VLLM, SGLANG) and await _are_alike(partial(_tokens, client, model), effort)
    if not is_ignored:
        return model

    _log.warning(
        "the chat template of %s has no reasoning effort, so %s has no effect",
        model.name,
        say("[[--reasoning-effort]]"),
    )
    return replace(model, ignored=model.ignored | {"reasoning_effort"})


async def _is_ignored_by_ollama(client: ServerClient, model: ServedModel, effort: str, *, may_load: bool) -> bool:
    details = await client.try_json(f"{client.root}/api/show", {"model": model.name})
    if isinstance(levels := as_object(details.get("thinking")).get("values"), list):  # newer versions state them
        return not any(isinstance(level, str) for level in levels)
    if details.get("remote_host"):  # a cloud model has its template elsewhere
        return False
    template = str(details.get("template") or _NO_TEMPLATE)
    if template != _NO_TEMPLATE and not has_built_in_template(details):
        return not any(variable in template for variable in _TEMPLATE_VARIABLES)

    client.retry = replace(client.retry, timeout_s=_LOAD_TIMEOUT_S)  # it renders a prompt only with a loaded model
    return may_load and await _are_alike(partial(_ollama_prompt, client, model), effort)


async def _are_alike(render: Callable[[str], Awaitable[object]], effort: str) -> bool:
    """Whether the server renders `effort` and other levels, all in the same way. It may refuse some of them."""
    if (prompt := await render(effort)) is None:
        return False
    others = [other for level in _LEVELS if level != effort and (other := await render(level)) is not None]
    return bool(others) and all(other == prompt for other in others)


async def _tokens(client: ServerClient, model: ServedModel, effort: str) -> object:
    body = {"model": model.name, "messages": QUESTION, **CHAT.effort_fields(model, effort)}
    return (await client.try_json(f"{client.root}/tokenize", body)).get("tokens") or None


async def _ollama_prompt(client: ServerClient, model: ServedModel, effort: str) -> object:
    body = {"model": model.name, "messages": QUESTION, "stream": False, **OLLAMA_CHAT.effort_fields(model, effort)}
    body |= {"_debug_render_only": True, "shift": False, "options": {"num_predict": 1}}
    reply = await client.try_json(client.root + OLLAMA_CHAT.path, body)
    return as_object(reply.get("_debug_info")).get("rendered_template") or None
