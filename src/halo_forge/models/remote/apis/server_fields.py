"""The request fields that a kind of server takes beyond OpenAI's API: for top-k, penalties, thinking and prefills."""

from __future__ import annotations

from halo_forge.errors import ModelError
from halo_forge.models.base import LLAMACPP_NAMES, LLAMACPP_SAMPLER_ORDER, SamplingSettings
from halo_forge.models.controls import CONTROLS, Backend
from halo_forge.models.decoding import negligible_tokens
from halo_forge.models.messages import Prompt
from halo_forge.models.prompts import fim
from halo_forge.models.remote.apis.cache_marks import CACHE_CONTROL
from halo_forge.models.remote.server_kinds import LLAMACPP, OLLAMA, ServedModel
from halo_forge.types import JSONObject

_DEFAULT_PENALTY_WINDOW = 131_072  # tokens; used if the server does not report its context length


def optional_fields(model: ServedModel, settings: SamplingSettings) -> JSONObject:
    """The fields that may be dropped if the server rejects them."""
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
    if settings.fim_template is not None:
        fields |= kind.infill_fields
    if kind is LLAMACPP:
        fields |= _llama_server_fields(settings)
    if settings.reuses_prompts and model.is_openrouter:
        fields |= CACHE_CONTROL
    if kind.think_budget is not None and settings.think_budget is not None:
        fields[kind.think_budget] = settings.think_budget
    if model.template_defaults:
        fields["chat_template_kwargs"] = dict(model.template_defaults)
    return fields


def _llama_server_fields(settings: SamplingSettings) -> JSONObject:
    fields: JSONObject = {}
    # Any other setting could change the order of the samplers, or the temperature that the prefilter assumes.
    has_other_settings = settings.left_to_server or settings.controls or settings.request_fields
    if settings.temperature > 0 and not has_other_settings:
        # The server's own penalties must stay off, so their sampler is not listed.
        fields |= negligible_tokens.prefilter_fields(settings, penalties=False)
    if settings.fim_template is not None:  # see `ServerKind.infill_fields`
        fields["preserved_tokens"] = list(fim.end_tokens(settings.fim_template))
    if settings.stop_after_code or settings.ends_loops:
        fields["timings_per_token"] = True  # token counts usually come last, and we close the stream early
    return fields


def prefill_fields(model: ServedModel, prompt: Prompt) -> JSONObject:
    """The fields that make the server continue the last message, if that is the start of the answer."""
    kind, last = model.kind, prompt.messages[-1]
    if last.role != "assistant":
        return {}
    return {**(kind.prefill_fields or {}), **({} if last.echo else kind.unparsed_fields)}


def control_fields(model: ServedModel, name: str, value: float) -> JSONObject:
    """The fields for one of the `CONTROLS`, in any API but Ollama's own."""
    if model.kind is OLLAMA and Backend.OLLAMA_V1 not in CONTROLS[name].backends:
        raise ModelError(
            f"Ollama ignores [[--{name}]] at /v1, and its own interface (/api) cannot be reached; "
            "[[leave it out]], or give the address of Ollama itself"
        )
    if model.kind is LLAMACPP:
        return {**llamacpp_control(model, name, value), "samplers": list(LLAMACPP_SAMPLER_ORDER)}
    return {model.kind.control_names.get(name, name): value}


def llamacpp_control(model: ServedModel, name: str, value: float) -> JSONObject:
    """One of the `CONTROLS` under the names of llama.cpp, which Ollama has too."""
    fields: JSONObject = {LLAMACPP_NAMES.get(name, name): value}
    if CONTROLS[name].is_penalty:
        fields["repeat_last_n"] = model.context or _DEFAULT_PENALTY_WINDOW  # by default only the last 64 tokens
    return fields


def effort_fields(model: ServedModel, effort: str) -> JSONObject:
    template_fields = {"chat_template_kwargs": {"reasoning_effort": effort}} if model.kind.renders_template else {}
    return template_fields if model.kind is LLAMACPP else {"reasoning_effort": effort, **template_fields}
