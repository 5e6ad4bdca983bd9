"""Chooses the format of the first request to a server, by what its service documents (`services.Rules`)."""

from __future__ import annotations

from collections.abc import Container
from dataclasses import replace

from halo_forge.models.base import SamplingSettings
from halo_forge.models.remote.apis.anthropic import MESSAGES
from halo_forge.models.remote.apis.base import ThinkingField
from halo_forge.models.remote.apis.chat import CHAT
from halo_forge.models.remote.apis.request_format import RequestFormat
from halo_forge.models.remote.apis.responses import RESPONSES
from halo_forge.models.remote.server_kinds import ServedModel
from halo_forge.models.remote.services import NO_RULES
from halo_forge.types import PromptStyle


def first_format(
    model: ServedModel, style: PromptStyle, api_path: str, settings: SamplingSettings, chosen: Container[str]
) -> RequestFormat:
    """A setting that the user has `chosen` is always sent, so that the service itself decides about it."""
    chosen_api = next((api for api in (CHAT, RESPONSES, MESSAGES) if api.path == api_path), None)
    plain = RequestFormat.of(model, style, chosen_api)
    needs_messages = settings.reuses_prompts or settings.reasoning_effort or settings.thinking
    if chosen_api is None and model.is_anthropic and needs_messages:
        # Anthropic's chat completions have no prompt cache, no effort and no adaptive thinking, and return none.
        plain = replace(RequestFormat.of(model, style, MESSAGES), may_fall_back=True)

    rules, family = model.rules, model.rules.family_of(model.name)
    effort = settings.reasoning_effort
    thinks = settings.thinking if settings.thinking is not None else effort != "none" if effort else family.thinks
    ignored = model.ignored.union(family.ignores, family.ignores_in_thinking if thinks else ())
    plain = fmt = replace(plain, ignored=ignored)
    if rules is NO_RULES or style is not PromptStyle.CHAT:
        return plain

    tools_need_responses = settings.offers_tools and thinks and family.tools_need_responses
    if chosen_api is None and (tools_need_responses or effort in rules.responses_efforts):
        fmt = replace(RequestFormat.of(model, style, RESPONSES), ignored=ignored, may_fall_back=True)
        if "seed" in chosen:
            fmt = replace(fmt, names={**fmt.names, "seed": "seed"})
    if fmt.api is CHAT:
        fmt = replace(fmt, names={**fmt.names, **rules.field_names}, dropped=frozenset(rules.lacks))
    if settings.thinking and family.thinking_type is not None:
        fmt = replace(fmt, thinking_field=ThinkingField[family.thinking_type.upper()])

    refused = (*family.refuses, *(family.refuses_in_thinking if thinks else ()))
    names = {setting: name for setting, name in fmt.names.items() if setting in chosen or setting not in refused}
    return replace(fmt, names=names, plain=plain)
