"""The request fields for top-k, penalties and thinking, which OpenAI's API lacks or each server names differently."""

from __future__ import annotations

from enum import Enum, auto

from halo_forge.errors import ModelError, option_of
from halo_forge.models.base import LLAMACPP_NAMES, LLAMACPP_SAMPLER_ORDER, OFF_VALUES, SamplingSettings
from halo_forge.models.controls import CONTROLS, Backend
from halo_forge.models.decoding import negligible_tokens
from halo_forge.models.prompts import fim
from halo_forge.models.remote.server_kinds import LLAMACPP, OLLAMA, SGLANG, VLLM, Api, ServedModel
from halo_forge.types import JSONObject

_DEFAULT_PENALTY_WINDOW = 131_072  # tokens; used if the server does not report its context length
_BACKENDS = {
    LLAMACPP.name: Backend.LLAMACPP,
    OLLAMA.name: Backend.OLLAMA,
    VLLM.name: Backend.VLLM,
    SGLANG.name: Backend.VLLM,
}
_MIN_THINK_BUDGET = 1024  # tokens of thinking; Anthropic takes no fewer


class ThinkingField(Enum):
    """The formats of the request field ``thinking``.

    To enable thinking, each Anthropic model accepts only one of `BUDGET` and `ADAPTIVE`. To disable it, some take
    `BETWEEN_TOOLS` instead of `PLAIN`.
    """

    PLAIN = auto()
    BUDGET = auto()
    ADAPTIVE = auto()
    BETWEEN_TOOLS = auto()

    def value_for(self, settings: SamplingSettings) -> JSONObject:
        """The field's value. With only ``--max-tokens``, half of the tokens are for thinking."""
        if not settings.thinking:
            return {"type": "between_tools" if self is ThinkingField.BETWEEN_TOOLS else "disabled"}
        if self is not ThinkingField.BUDGET:
            return {"type": "adaptive" if self is ThinkingField.ADAPTIVE else "enabled"}
        limit = settings.limit
        budget = (limit.total - limit.max_tokens) or max(_MIN_THINK_BUDGET, limit.total // 2)
        if budget >= limit.total:
            raise ModelError(f"--thinking on: this model needs {budget} tokens to think; add --think-budget {budget}")
        return {"type": "enabled", "budget_tokens": budget}


def optional_fields(model: ServedModel, api: Api, settings: SamplingSettings, thinking: ThinkingField) -> JSONObject:
    """The request fields that may be dropped if the server rejects them."""
    kind, left_to_server = model.kind, settings.left_to_server or ()
    omitted_names = {*left_to_server, *(LLAMACPP_NAMES.get(name) for name in left_to_server)}
    if left_to_server:
        omitted_names.add("samplers")  # that list would switch off the server's own samplers
    fields = {
        name: value
        for name, value in kind.extra_fields.items()
        if name not in omitted_names and name not in settings.controls
    }
    if settings.temperature > 0 and "temperature" not in left_to_server:
        fields |= kind.sampling_switch
    # Any other setting could change the order of the samplers, or the temperature that the prefilter assumes.
    has_other_settings = left_to_server or settings.controls or settings.request_fields
    if kind is LLAMACPP and settings.temperature > 0 and not has_other_settings:
        # The server's own penalties must stay off, so their sampler is not listed.
        fields |= negligible_tokens.prefilter_fields(settings, penalties=False)
    # Fill-in-the-middle stops at special tokens, so the server must not strip them from the text.
    if settings.fim_template is not None and kind is LLAMACPP:
        fields["preserved_tokens"] = list(fim.end_tokens(settings.fim_template))
    if settings.fim_template is not None and kind in (VLLM, SGLANG):
        fields["skip_special_tokens"] = False
    if settings.fim_template is not None and api.is_ollama_native:
        # Ollama 0.24 penalises repeated tokens by default, and infilled code repeats the names around it.
        fields["options"] = {
            LLAMACPP_NAMES.get(name, name): off for name, off in OFF_VALUES.items() if name not in left_to_server
        }
    if (settings.stop_after_code or settings.ends_loops) and kind is LLAMACPP:
        fields["timings_per_token"] = True  # token counts usually come last, and we close the stream early
    if settings.reuses_prompts and (api is Api.MESSAGES or model.is_openrouter):
        fields["cache_control"] = {"type": "ephemeral"}  # Claude's prompts are cached only on request
    if settings.offers_tools and api is Api.RESPONSES:
        fields["include"] = ["reasoning.encrypted_content"]
    if kind.think_budget is not None and settings.think_budget is not None:
        fields[kind.think_budget] = settings.think_budget
    if model.template_defaults:
        fields["chat_template_kwargs"] = dict(model.template_defaults)
    if settings.thinking is None or kind.renders_template or api.is_ollama_native:
        return fields  # no switch is needed, or `chosen_fields` sets the one that this server is known to have
    # Each service has its own field for thinking, so all are sent. The reply shows whether one of them worked.
    if api is Api.RESPONSES:
        return fields if settings.thinking else {**fields, "reasoning": {"effort": "none"}}
    if api is Api.MESSAGES:
        return {**fields, "thinking": thinking.value_for(settings)}
    fields["chat_template_kwargs"] = settings.template_arguments
    fields["thinking"] = thinking.value_for(settings)
    if not settings.thinking:
        return {**fields, "reasoning_effort": "none"}
    if settings.reasoning_effort is None:  # OpenRouter's switch; a reasoning effort implies it
        fields["reasoning"] = {"enabled": True}
    return fields


def chosen_fields(model: ServedModel, api: Api, settings: SamplingSettings) -> dict[str, JSONObject]:
    """Each user option's request fields; later entries win. Raises `ModelError` if the server ignores an option."""
    if (backend := _BACKENDS.get(model.kind.name)) is not None:
        settings.check_backend(backend, model.kind.name)
    fields_by_option: dict[str, JSONObject] = {}
    for name, value in settings.controls.items():
        fields_by_option[option_of(name)] = _sampler_fields(model, api, name, value)
    if settings.thinking is not None and model.kind.renders_template:
        fields_by_option["--thinking"] = {"chat_template_kwargs": settings.template_arguments}
    elif settings.thinking is not None and api.is_ollama_native:
        fields_by_option["--thinking"] = {"think": settings.thinking}
    if settings.reasoning_effort is not None:
        fields_by_option["--reasoning-effort"] = _effort_fields(model, api, settings.reasoning_effort)
    for name, value in (settings.request_fields or {}).items():
        fields_by_option[f"--request-field {name}"] = {name: value}
    return fields_by_option


def _sampler_fields(model: ServedModel, api: Api, name: str, value: float) -> JSONObject:
    control = CONTROLS[name]
    if model.kind is OLLAMA and not api.is_ollama_native and Backend.OLLAMA_V1 not in control.backends:
        raise ModelError(
            f"Ollama ignores {option_of(name)} at /v1, and its own interface (/api) cannot be reached; "
            "leave it out, or give the address of Ollama itself"
        )
    if api is Api.MESSAGES and Backend.MESSAGES not in control.backends:
        raise ModelError(
            f"the Messages API has no {option_of(name)}; leave it out, or end the address in {Api.CHAT.value}"
        )
    if model.kind is not LLAMACPP and not api.is_ollama_native:
        return {model.kind.control_names.get(name, name): value}
    fields: JSONObject = {LLAMACPP_NAMES.get(name, name): value}
    if control.is_penalty:
        fields["repeat_last_n"] = model.context or _DEFAULT_PENALTY_WINDOW  # by default only the last 64 tokens
    return {"options": fields} if api.is_ollama_native else {**fields, "samplers": list(LLAMACPP_SAMPLER_ORDER)}


def _effort_fields(model: ServedModel, api: Api, effort: str) -> JSONObject:
    if model.template is not None and "reasoning_effort" not in model.template.source:
        raise ModelError(f"the chat template of {model.name} has no reasoning effort; leave out --reasoning-effort")
    if api is Api.MESSAGES and not model.kind.renders_template:
        return {"output_config": {"effort": effort}}
    if model.is_anthropic:
        raise ModelError(
            "Anthropic's OpenAI-compatible API ignores --reasoning-effort; leave it out, or give an address that "
            f"ends in {Api.MESSAGES.value}"
        )
    if api.is_ollama_native:
        return {"think": False if effort == "none" else effort}
    if api is Api.RESPONSES:
        return {"reasoning": {"effort": effort}}
    template_fields = {"chat_template_kwargs": {"reasoning_effort": effort}} if model.kind.renders_template else {}
    return template_fields if model.kind is LLAMACPP else {"reasoning_effort": effort, **template_fields}
