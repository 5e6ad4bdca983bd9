"""Build request bodies in the format that a server accepts, and adapt the format when the server rejects a field.

The APIs are OpenAI's (https://platform.openai.com/docs/api-reference), Ollama's (https://docs.ollama.com/api) and
Anthropic's. A setting that the user chose is never left out. A server of an unknown kind gets nothing beyond OpenAI's
API unless the user asks for it.
"""

from __future__ import annotations

import re
from collections.abc import Container, Mapping
from dataclasses import dataclass, field, replace

from halo_forge.models import prompting
from halo_forge.models.base import SamplingSettings
from halo_forge.models.messages import Prompt, Request
from halo_forge.models.remote.earlier_replies import EchoRules
from halo_forge.models.remote.failures import RequestRejected, count_in
from halo_forge.models.remote.sampling_fields import ThinkingField, chosen_fields, optional_fields
from halo_forge.models.remote.server_kinds import MIN_TOKEN_LIMIT, OLLAMA, Api, ServedModel
from halo_forge.models.wire import anthropic, chat, responses
from halo_forge.types import JSONObject, PromptStyle

_OPENAI_MAX_STOPS = 4  # stop sequences that OpenAI's API accepts
_UNSUPPORTED_PHRASES = ("not support", "unsupported", "instead", "extra", "unrecognized", "unknown", "not permitted")
_CORE_SETTINGS = ("top_p", "temperature", "seed", "max_tokens")  # in the order in which they are dropped
_ALTERNATIVE_NAMES = {"max_tokens": "max_completion_tokens", "seed": "random_seed"}  # OpenAI's and Mistral's
_LIMIT_NAMES = {Api.RESPONSES: "max_output_tokens"}
_NO_SUCH_API_STATUSES = (404, 405)
# Errors about another field, such as "`temperature` may only be set to 1 when thinking is enabled".
_BECAUSE_OF_THINKING = re.compile(r"when (extended )?thinking|greater than .?thinking")
_STREAMING = {"stream": True, "stream_options": {"include_usage": True}}


@dataclass(frozen=True, slots=True)
class RequestFormat:
    """The request format for one server. It starts as what most servers accept, and rejected fields are removed."""

    api: Api
    model: ServedModel
    dropped: frozenset[str] = frozenset()  # optional fields that the server refuses
    group: int = 1  # number of samples that one request may ask for
    # sampling setting -> the server's name for it. Settings that the server refuses are absent
    names: Mapping[str, str] = field(default_factory=lambda: {setting: setting for setting in _CORE_SETTINGS})
    stops: int | None = None  # how many stop sequences the server accepts; `None` means any number
    thinks: bool = False  # whether the model was seen to think; stop sequences are then not sent
    thinking: ThinkingField = ThinkingField.PLAIN
    echo: EchoRules = field(default_factory=EchoRules)  # how the model's earlier thinking is sent back
    may_fall_back: bool = False  # whether chat completions are used if the server does not have `api`

    @classmethod
    def of(cls, model: ServedModel, style: PromptStyle, api: Api | None = None) -> RequestFormat:
        """The request format to try first for this model and prompt style. A chat uses `api` if that is given."""
        if style is not PromptStyle.CHAT:
            api = Api.OLLAMA_GENERATE if model.kind is OLLAMA else Api.COMPLETIONS
        elif api is None:
            api = Api.OLLAMA_CHAT if model.has_ollama_api else Api.CHAT
        names = {setting: setting for setting in _CORE_SETTINGS}
        if api in (Api.RESPONSES, Api.MESSAGES):
            del names["seed"]
        names["max_tokens"] = "num_predict" if api.is_ollama_native else _LIMIT_NAMES.get(api, "max_tokens")
        return cls(api, model, names=names)

    @property
    def style(self) -> PromptStyle:
        return PromptStyle.COMPLETION if self.api in (Api.COMPLETIONS, Api.OLLAMA_GENERATE) else PromptStyle.CHAT

    @property
    def omitted(self) -> tuple[str, ...]:
        """The sampling settings that the server refuses."""
        refused = tuple(setting for setting in _CORE_SETTINGS if setting not in self.names)
        return (*refused, "stop") if self.stops == 0 else refused

    @property
    def min_token_limit(self) -> int:
        """The lowest token limit that the API takes."""
        return MIN_TOKEN_LIMIT if self.api is Api.RESPONSES else 1

    def sent_stops(self, prompt: Prompt) -> tuple[str, ...]:
        """The stop sequences to send to the server. None are sent if the model may think.

        The server would apply them to the thinking too, and any new chat answer may start with thinking.
        """
        may_think = self.thinks or (self.style is PromptStyle.CHAT and not prompt.answer_start)
        return () if may_think else prompt.stop(self.style)[: self.stops]

    def optional(self, settings: SamplingSettings) -> JSONObject:
        """The fields that are left out if the server refuses them."""
        fields = optional_fields(self.model, self.api, settings, self.thinking)
        # Ollama's native API streams by default. Streams from its /v1 API lose the error for a malformed tool call.
        if not self.api.is_ollama_native and not (self.model.kind is OLLAMA and settings.offers_tools):
            fields |= {"stream": True} if self.api in (Api.RESPONSES, Api.MESSAGES) else _STREAMING
        dropped = self.dropped | ({"stream_options"} if "stream" in self.dropped else set())
        return {name: value for name, value in fields.items() if name not in dropped}

    def chosen(self, settings: SamplingSettings) -> dict[str, JSONObject]:
        """The extra request fields that the user asked for, grouped by the command-line option that asked for them."""
        return chosen_fields(self.model, self.api, settings)


def request_body(request: Request, settings: SamplingSettings, fmt: RequestFormat, max_tokens: int) -> JSONObject:
    """The JSON body to send to the server for `request`."""
    prompt = request.prompt
    settings = settings.of(prompt)
    values = {
        "max_tokens": max_tokens,
        "temperature": settings.temperature,
        "top_p": settings.top_p,
        "seed": prompt.seed_of(request.first_index),
    }
    left_to_server = {name for name in settings.left_to_server or () if getattr(prompt.sampling, name, None) is None}
    sampling: JSONObject = {
        fmt.names[name]: values[name] for name in values if name in fmt.names and name not in left_to_server
    }
    if stops := fmt.sent_stops(prompt):
        sampling["stop_sequences" if fmt.api is Api.MESSAGES else "stop"] = list(stops)
    if request.count > 1:
        sampling["n"] = request.count
    optional = fmt.optional(settings)
    if fmt.api.is_ollama_native:
        sampling = {"options": sampling | optional.pop("options", {}), "truncate": False, "shift": False}
    body = {"model": fmt.model.name, **sampling, **optional, **_prompt_fields(prompt, fmt)}
    is_shortened = max_tokens < settings.max_total_tokens
    if is_shortened and (count_in(body.get("thinking"), "budget_tokens") or 0) >= max_tokens:
        del body["thinking"]  # Anthropic would refuse the budget, and not say whether the prompt fits
    for fields in fmt.chosen(settings).values():
        body = _deep_merge(body, fields)
    if body.get("stream") is not True:
        body.pop("stream_options", None)
    return body


def _prompt_fields(prompt: Prompt, fmt: RequestFormat) -> JSONObject:
    if fmt.style is PromptStyle.COMPLETION:
        raw = {"raw": True} if fmt.api.is_ollama_native else {}
        return {"prompt": prompt.text, **raw}
    prompt = fmt.echo.applied_to(prompt)
    if fmt.api is Api.RESPONSES:
        return responses.request_fields(prompt)
    if fmt.api is Api.MESSAGES:
        return anthropic.request_fields(prompt)
    fields = chat.request_fields(
        prompt, is_ollama_native=fmt.api.is_ollama_native, fills_reasoning=fmt.echo.fills_reasoning
    )
    prefill_fields = fmt.model.kind.prefill_fields if prompt.answer_start else None
    return {**fields, **(prefill_fields or {})}


def _deep_merge(body: JSONObject, fields: Mapping[str, object]) -> JSONObject:
    """A copy of `body` updated with `fields`. Nested objects are merged, and ``None`` removes a field."""
    merged = dict(body)
    for name, value in fields.items():
        if value is None:
            merged.pop(name, None)
        elif isinstance(value, dict) and isinstance(body.get(name), dict):
            merged[name] = _deep_merge(body[name], value)
        else:
            merged[name] = value
    return merged


def without_rejected(
    fmt: RequestFormat,
    rejected: RequestRejected,
    settings: SamplingSettings,
    chosen: Container[str],
    *,
    is_chat: bool = False,
) -> RequestFormat | None:
    """The format without the part that the server rejected, or ``None`` if that part cannot be left out.

    Args:
        chosen: the settings that the user set explicitly, which are never left out.
        is_chat: whether the request has to stay a chat, whatever the server says of its template.
    """
    message = rejected.message.lower()
    if fmt.api is Api.CHAT and rejected.asks_for_responses_api:
        responses_format = RequestFormat.of(fmt.model, PromptStyle.CHAT, Api.RESPONSES)
        if "seed" in chosen:  # the Responses API has no seed, and its rejection tells the user so
            return replace(responses_format, names={**responses_format.names, "seed": "seed"})
        return responses_format
    if fmt.may_fall_back and rejected.status in _NO_SUCH_API_STATUSES:  # a proxy may pass on only OpenAI's paths
        return RequestFormat.of(fmt.model, PromptStyle.CHAT)
    if rejected.status not in (400, 422):
        return None
    may_be_base_model = settings.prompt_style is PromptStyle.AUTO and not is_chat
    if rejected.lacks_chat_template and fmt.api is Api.CHAT and may_be_base_model:
        # Switching to completions is safe: with a base model, no chat request can have succeeded yet.
        return RequestFormat.of(fmt.model, prompting.style_of(settings, PromptStyle.COMPLETION))
    if rejected.is_about_context or rejected.hit_limit_in_thinking or rejected.is_about_policy:
        return None
    refused_fields = {name for name in fmt.optional(settings) if rejected.mentions(name)}
    if _BECAUSE_OF_THINKING.search(message):
        refused_fields.discard("thinking")
    elif (thinking_field := _required_thinking_field(fmt.thinking, message, settings.thinking)) is not fmt.thinking:
        return replace(fmt, thinking=thinking_field)
    if refused_fields:
        return replace(fmt, dropped=fmt.dropped | refused_fields, group=1)
    is_unsupported = any(word in message for word in _UNSUPPORTED_PHRASES)
    for setting in rejected_settings(fmt, rejected):
        if setting == "max_tokens" and not is_unsupported:
            continue  # only the value is wrong, and without a limit an answer may be long and expensive
        # A server that ignores unknown fields would ignore the other name of the seed too.
        alternative = None if setting == "seed" and "extra" not in message else _ALTERNATIVE_NAMES.get(setting)
        if alternative is not None and fmt.names[setting] != alternative and fmt.api is Api.CHAT:
            return replace(fmt, names={**fmt.names, setting: alternative})
        if setting not in chosen:
            names = {key: name for key, name in fmt.names.items() if key != setting}
            return replace(fmt, names=names, group=1 if setting == "seed" else fmt.group)
    if fmt.stops != 0 and rejected.mentions("stop"):
        return replace(fmt, stops=_OPENAI_MAX_STOPS if fmt.stops is None else 0)  # the client applies the stops too
    return None


def _required_thinking_field(sent: ThinkingField, message: str, is_on: bool | None) -> ThinkingField:
    """The format of the field ``thinking`` that the server's error message asks for. No format is tried twice."""
    if not is_on:
        return ThinkingField.BETWEEN_TOOLS if is_on is False and "between_tools" in message else sent
    if sent is ThinkingField.PLAIN and "budget_tokens" in message:
        return ThinkingField.BUDGET
    return ThinkingField.ADAPTIVE if "adaptive" in message else sent


def rejected_settings(fmt: RequestFormat, rejected: RequestRejected) -> list[str]:
    """The sampling settings that a refusal names, in the order in which they are dropped."""
    return [setting for setting in _CORE_SETTINGS if setting in fmt.names and rejected.mentions(fmt.names[setting])]
