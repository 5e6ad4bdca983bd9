"""Build request bodies in the format that a server accepts, and adapt the format when the server rejects a field.

A setting that the user chose is never left out. A server of an unknown kind gets nothing beyond OpenAI's API unless the
user asks for it. `first_format` gives the first format, `request_body` applies a format, and after a rejection
`without_rejected` gives the next one to try.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Container, Mapping
from dataclasses import dataclass, field, replace

from halo_forge.advice import say
from halo_forge.errors import ModelError, option_of
from halo_forge.models.base import SamplingSettings
from halo_forge.models.messages import Prompt, Request, without_none
from halo_forge.models.prompts import prompting
from halo_forge.models.remote.apis import server_fields
from halo_forge.models.remote.apis.anthropic import MESSAGES
from halo_forge.models.remote.apis.base import CORE_SETTINGS, Api, ThinkingField
from halo_forge.models.remote.apis.chat import CHAT
from halo_forge.models.remote.apis.completions import COMPLETIONS
from halo_forge.models.remote.apis.earlier_replies import EchoRules
from halo_forge.models.remote.apis.ollama import OLLAMA_CHAT, OLLAMA_GENERATE
from halo_forge.models.remote.apis.responses import RESPONSES
from halo_forge.models.remote.failures import RequestRejected, count_in
from halo_forge.models.remote.server_kinds import OLLAMA, ServedModel
from halo_forge.models.token_limit import ANSWER_TOKENS
from halo_forge.types import JSONObject, PromptStyle

_OPENAI_MAX_STOPS = 4  # stop sequences that OpenAI's API accepts
_UNSUPPORTED_PHRASES = ("not support", "unsupported", "instead", "extra", "unrecognized", "unknown", "not permitted")
_NO_SUCH_API_STATUSES = (404, 405)
# Errors about another field, such as "`temperature` may only be set to 1 when thinking is enabled".
_BECAUSE_OF_THINKING = re.compile(r"when (extended )?thinking|greater than .?thinking")


@dataclass(frozen=True, slots=True)
class RequestFormat:
    """The request format for one server. It starts as what most servers accept, and rejected fields are removed."""

    api: Api
    model: ServedModel
    names: Mapping[str, str]  # sampling setting -> the server's name for it. Settings that it refuses are absent
    dropped: frozenset[str] = frozenset()  # optional fields that the server refuses
    max_samples: int = 1  # number of samples that one request may ask for
    max_stops: int | None = None  # how many stop sequences the server accepts; `None` means any number
    has_seen_thinking: bool = False  # if the model thinks, stop sequences are not sent
    thinking_field: ThinkingField = ThinkingField.PLAIN
    echo: EchoRules = field(default_factory=EchoRules)  # how the model's earlier thinking is sent back
    may_fall_back: bool = False  # whether chat completions are used if the server does not have `api`
    ollama_context: int | None = None  # the context to ask Ollama for, if its own is too short
    gateway_fields: Mapping[str, object] = field(default_factory=dict)  # see `GATEWAY_FIELDS`
    ignored: frozenset[str] = frozenset()  # sampling settings that are known to have no effect, even if they are sent
    plain: RequestFormat | None = None  # the format without the service's documented rules, if it has any

    @classmethod
    def of(cls, model: ServedModel, style: PromptStyle, api: Api | None = None) -> RequestFormat:
        """The request format to try first for this model and prompt style. A chat uses `api` if that is given."""
        if style is not PromptStyle.CHAT:
            api = OLLAMA_GENERATE if model.kind is OLLAMA else COMPLETIONS
        elif api is None:
            api = OLLAMA_CHAT if model.has_ollama_api else CHAT
        return cls(api, model, api.names)

    @property
    def style(self) -> PromptStyle:
        return self.api.style

    @property
    def omitted(self) -> tuple[str, ...]:
        """The sampling settings that the server refuses or ignores."""
        refused = tuple(setting for setting in CORE_SETTINGS if setting not in self.names or setting in self.ignored)
        refused += tuple(sorted(self.ignored.difference(CORE_SETTINGS)))
        return (*refused, "stop") if self.max_stops == 0 else refused

    @property
    def has_limit(self) -> bool:
        """Whether the server has a field for the token limit."""
        return "max_tokens" in self.names

    @property
    def min_token_limit(self) -> int:
        """The lowest token limit that the API takes."""
        return self.api.min_token_limit

    def sent_stops(self, prompt: Prompt) -> tuple[str, ...]:
        """The stop sequences to send to the server. None are sent if the model may think.

        The server would apply them to the thinking too, and any new chat answer may start with thinking.
        """
        may_think = self.has_seen_thinking or (self.style is PromptStyle.CHAT and not prompt.answer_start)
        return () if may_think else prompt.stop(self.style)[: self.max_stops]

    def optional_fields(self, settings: SamplingSettings) -> JSONObject:
        """The fields that are left out if the server refuses them."""
        api, model = self.api, self.model
        fields = server_fields.optional_fields(model, settings) | api.optional_fields(model, settings)
        if settings.thinking is not None and api.known_thinking_switch(model, settings) is None:
            fields |= api.thinking_switches(model, settings, self.thinking_field)
        fields |= self.gateway_fields
        if not (model.kind is OLLAMA and settings.offers_tools):  # at /v1, a stream loses the error for a broken call
            fields |= api.stream_fields
        if settings.reuses_prompts and (name := self.model.rules.cache_field) is not None:
            fields[name] = ""  # each request has its own `cache_key`
        dropped = self.dropped | ({"stream_options"} if "stream" in self.dropped else set())
        return {name: value for name, value in fields.items() if name not in dropped}

    def chosen_fields(self, settings: SamplingSettings) -> dict[str, JSONObject]:
        """Each user option's fields; later entries win. Raises `ModelError` if the server ignores an option."""
        api, model = self.api, self.model
        if model.kind.backend is not None:
            settings.check_backend(model.kind.backend, model.kind.name)

        fields = {option_of(name): api.control_fields(model, name, value) for name, value in settings.controls.items()}
        if settings.thinking is not None and (switch := api.known_thinking_switch(model, settings)) is not None:
            fields[say("[[--thinking]]")] = switch
        if settings.reasoning_effort is not None:
            self._require_effort()
            fields[say("[[--reasoning-effort]]")] = api.effort_fields(model, settings.reasoning_effort)
        for name, value in (settings.request_fields or {}).items():
            fields[say(f"[[--request-field {name}]]")] = {name: value}
        return fields

    def _require_effort(self) -> None:
        model = self.model
        if model.template is not None and "reasoning_effort" not in model.template.source:
            raise ModelError(
                f"the chat template of {model.name} has no reasoning effort; leave out [[--reasoning-effort]]"
            )
        if model.is_anthropic and self.api is not MESSAGES:
            raise ModelError(
                "Anthropic's OpenAI-compatible API ignores [[--reasoning-effort]]; "
                f"leave it out, or give an address that ends in {MESSAGES.path}"
            )


def request_body(
    request: Request, settings: SamplingSettings, fmt: RequestFormat, max_tokens: int | None
) -> JSONObject:
    """The JSON body to send to the server for `request`."""
    prompt = request.prompt
    settings = settings.of(prompt)
    if settings.think_budget is not None and prompt.written is not None:
        settings = replace(settings, think_budget=max(1, settings.think_budget - prompt.written_tokens))
    lowered = max_tokens if max_tokens is not None and max_tokens < settings.max_total_tokens else 0
    if settings.limit.has_room and lowered >= ANSWER_TOKENS:
        # The server has a lower cap. Anthropic's budget for thinking has to leave room for the answer within it.
        settings = replace(settings, think_room=max(lowered // 2, lowered - settings.max_tokens))
    values = {
        **without_none(max_tokens=max_tokens),
        "temperature": settings.temperature,
        "top_p": settings.top_p,
        "seed": prompt.sent_seed(request.first_index),
    }
    if settings.temperature == 0 and (only_top_p := fmt.model.rules.greedy_top_p) is not None:
        values["top_p"] = only_top_p
    left_to_server = settings.left_to_server or ()
    sampling: JSONObject = {
        fmt.names[name]: values[name] for name in values if name in fmt.names and name not in left_to_server
    }
    if stops := fmt.sent_stops(prompt):
        sampling[fmt.api.stop_field] = list(stops)
    if request.count > 1:
        sampling["n"] = request.count
    optional = fmt.optional_fields(settings)
    if (name := fmt.model.rules.cache_field) in optional:
        optional[str(name)] = cache_key(request)
    body = {
        "model": fmt.model.asked_as or fmt.model.name,
        **fmt.api.settings_fields(sampling, optional, fmt.ollama_context),
        **fmt.api.prompt_fields(fmt.echo.applied_to(prompt), fmt.model, fills_reasoning=fmt.echo.fills_reasoning),
    }
    # The caller lowers `max_tokens` to test whether a prompt fits. Anthropic would then refuse a thinking budget that
    # exceeds the limit, and say nothing about the prompt.
    if lowered and (count_in(body.get("thinking"), "budget_tokens") or 0) >= lowered:
        del body["thinking"]
    for fields in fmt.chosen_fields(settings).values():
        body = _deep_merge(body, fields)
    if body.get("stream") is not True:
        body.pop("stream_options", None)
    return body


def request_headers(request: Request, settings: SamplingSettings, fmt: RequestFormat) -> dict[str, str]:
    """The headers that belong to one request."""
    name = fmt.model.rules.cache_header
    return {name: cache_key(request)} if name is not None and settings.reuses_prompts else {}


def cache_key(request: Request) -> str:
    """A key that all turns of a conversation share, also after it is resumed: a digest of its index and its task."""
    task = next((message.content for message in request.prompt.messages if message.role == "user"), "")
    return hashlib.sha256(f"{request.first_index}\0{task}".encode(errors="surrogatepass")).hexdigest()[:32]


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
    user_settings: Container[str],
    *,
    is_chat: bool = False,
) -> RequestFormat | None:
    """The format to try after a rejection, or ``None`` if the rejected part cannot be changed or left out.

    Only the first of these that applies is changed: the API, optional fields, a sampling setting, the stop sequences.

    Args:
        user_settings: the sampling settings that the user set explicitly, which are never left out.
        is_chat: whether the request has to stay a chat, whatever the server says of its template.
    """
    if fmt.api is CHAT and rejected.asks_for_responses_api:
        responses_format = replace(RequestFormat.of(fmt.model, PromptStyle.CHAT, RESPONSES), ignored=fmt.ignored)
        if "seed" in user_settings:  # that API has no seed; send it anyway, so that the rejection tells the user
            return replace(responses_format, names={**responses_format.names, "seed": "seed"})
        return responses_format
    if fmt.may_fall_back and rejected.status in _NO_SUCH_API_STATUSES:  # a proxy may pass on only OpenAI's paths
        return replace(RequestFormat.of(fmt.model, PromptStyle.CHAT), ignored=fmt.ignored)
    may_be_base_model = settings.prompt_style is PromptStyle.AUTO and not is_chat
    if rejected.lacks_chat_template and fmt.api is CHAT and may_be_base_model:
        # Switching to completions is safe: with a base model, no chat request can have succeeded yet.
        return RequestFormat.of(fmt.model, prompting.style_of(settings, PromptStyle.COMPLETION))

    is_about_content = rejected.is_about_context or rejected.hit_limit_in_thinking or rejected.is_about_policy
    if rejected.status not in (400, 422) or is_about_content:  # no field is at fault
        return None
    own_names = () if fmt.plain is None else {*fmt.names.values()} - {*fmt.plain.names.values()}
    if _is_unsupported(rejected) and any(map(rejected.mentions, own_names)):
        return fmt.plain  # the service's record is outdated
    return (
        _adapt_optional_fields(fmt, rejected, settings)
        or _adapt_sampling_setting(fmt, rejected, user_settings)
        or _adapt_stops(fmt, rejected)
    )


def _adapt_optional_fields(
    fmt: RequestFormat, rejected: RequestRejected, settings: SamplingSettings
) -> RequestFormat | None:
    """Give ``thinking`` the format that the error asks for, or else drop the optional fields that it names."""
    message = rejected.message.lower()
    refused_fields = {name for name in fmt.optional_fields(settings) if rejected.mentions(name)}
    if _BECAUSE_OF_THINKING.search(message):
        refused_fields.discard("thinking")
    else:
        required = _required_thinking_field(fmt.thinking_field, message, settings.thinking)
        if required is not fmt.thinking_field:
            return replace(fmt, thinking_field=required)
    # Several samples in one request need the field for token ids, which may be among the dropped ones.
    return replace(fmt, dropped=fmt.dropped | refused_fields, max_samples=1) if refused_fields else None


def _adapt_sampling_setting(
    fmt: RequestFormat, rejected: RequestRejected, user_settings: Container[str]
) -> RequestFormat | None:
    """Try the alternative name of a setting that the error names, or else drop that setting."""
    message = rejected.message.lower()
    refuses_unknown_fields = "extra" in message  # Mistral: "Extra inputs are not permitted"
    for setting in rejected_settings(fmt, rejected):
        if setting == "max_tokens" and not _is_unsupported(rejected):
            continue  # only the value is wrong, and without a limit an answer may be long and expensive
        alternative = fmt.api.other_names.get(setting)
        if setting == "seed" and not refuses_unknown_fields:
            alternative = None  # this server might silently ignore "random_seed"
        if alternative is not None and fmt.names[setting] != alternative:
            return replace(fmt, names={**fmt.names, setting: alternative})
        if setting not in user_settings:
            names = {key: name for key, name in fmt.names.items() if key != setting}
            return replace(fmt, names=names, max_samples=1 if setting == "seed" else fmt.max_samples)
    return None


def _is_unsupported(rejected: RequestRejected) -> bool:
    """Whether a refusal is about a field itself, and not about its value."""
    return any(phrase in rejected.message.lower() for phrase in _UNSUPPORTED_PHRASES)


def _adapt_stops(fmt: RequestFormat, rejected: RequestRejected) -> RequestFormat | None:
    """Send first as many stop sequences as OpenAI accepts, and then none. Answers are still cut at all of them."""
    if fmt.max_stops == 0 or not rejected.mentions("stop"):
        return None
    return replace(fmt, max_stops=_OPENAI_MAX_STOPS if fmt.max_stops is None else 0)


def _required_thinking_field(sent: ThinkingField, message: str, is_on: bool | None) -> ThinkingField:
    """The format of the field ``thinking`` that the error asks for, or else `sent`. No format is tried twice."""
    if is_on is False and "between_tools" in message:  # 'Use "thinking.type.between_tools"'
        return ThinkingField.BETWEEN_TOOLS
    if is_on and sent is ThinkingField.PLAIN and "budget_tokens" in message:  # "budget_tokens: Field required"
        return ThinkingField.BUDGET
    if is_on and "adaptive" in message:  # 'Use "thinking.type.adaptive"'
        return ThinkingField.ADAPTIVE
    return sent


def rejected_settings(fmt: RequestFormat, rejected: RequestRejected) -> list[str]:
    """The sampling settings that a refusal names, in the order in which they are dropped."""
    return [setting for setting in CORE_SETTINGS if setting in fmt.names and rejected.mentions(fmt.names[setting])]
