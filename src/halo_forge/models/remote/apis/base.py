"""What halo-forge has to know of an API: its path, its names for the settings, its body, and its events.

The defaults are the conventions of OpenAI's completions, which the other APIs have partly copied. An API only converts:
it sends nothing, and has no state.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Mapping
from enum import Enum, auto
from typing import ClassVar

from halo_forge.errors import ModelError
from halo_forge.models.base import SamplingSettings
from halo_forge.models.messages import Prompt
from halo_forge.models.remote.apis import server_fields
from halo_forge.models.remote.apis.partial_reply import PartialReply
from halo_forge.models.remote.server_kinds import ServedModel
from halo_forge.models.wire.chat import REASONING_CONTENT
from halo_forge.types import JSONObject, PromptStyle

CORE_SETTINGS = ("top_p", "temperature", "seed", "max_tokens")  # in the order in which they are dropped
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
            raise ModelError(
                f"[[--thinking on]]: this model needs {budget} tokens to think; add [[--think-budget {budget}]]"
            )
        return {"type": "enabled", "budget_tokens": budget}


class Api(ABC):
    """An endpoint that generates text.

    Attributes:
        path: what follows the server's base URL, or its root if the API `is_native`.
        names: its field for each of the `CORE_SETTINGS` that it has.
        other_names: the fields that some servers take in their place.
        thought_field: the field of an assistant's message that has its thinking.
        needs_limit: whether a request without a token limit is refused, or gets a very short answer.
        takes_cache_marks: whether `cache_marks` can mark its messages.
    """

    path: ClassVar[str]
    is_native: ClassVar[bool] = False
    style: ClassVar[PromptStyle] = PromptStyle.CHAT
    names: ClassVar[Mapping[str, str]] = {setting: setting for setting in CORE_SETTINGS}
    other_names: ClassVar[Mapping[str, str]] = {}
    stop_field: ClassVar[str] = "stop"
    thought_field: ClassVar[str] = REASONING_CONTENT
    stream_fields: ClassVar[JSONObject] = {"stream": True, "stream_options": {"include_usage": True}}
    min_token_limit: ClassVar[int] = 1
    needs_limit: ClassVar[bool] = False
    takes_cache_marks: ClassVar[bool] = False
    has_anthropic_headers: ClassVar[bool] = False

    @abstractmethod
    def prompt_fields(self, prompt: Prompt, model: ServedModel, *, fills_reasoning: bool) -> JSONObject:
        """The fields with what the model reads. `fills_reasoning` is that of `EchoRules`."""

    def settings_fields(self, sampling: JSONObject, optional: JSONObject, context: int | None) -> JSONObject:
        """Put the `sampling` settings and the `optional` fields where they belong, with the `context` to ask for."""
        return sampling | optional

    def optional_fields(self, model: ServedModel, settings: SamplingSettings) -> JSONObject:
        """This API's own fields that are left out if the server refuses them."""
        return {}

    def thinking_switches(self, model: ServedModel, settings: SamplingSettings, form: ThinkingField) -> JSONObject:
        """The fields that may apply ``--thinking``, if the server has no `known_thinking_switch`.

        Each service has its own, so all are sent. The reply shows whether one of them worked.
        """
        fields = {"chat_template_kwargs": settings.template_arguments, "thinking": form.value_for(settings)}
        if not settings.thinking:
            return {**fields, "reasoning_effort": "none"}
        if settings.reasoning_effort is not None:
            return fields
        if (effort := model.rules.family_of(model.name).thinking_effort) is not None:
            return {**fields, "reasoning_effort": effort}
        return {**fields, "reasoning": {"enabled": True}}  # OpenRouter's switch; a reasoning effort implies it

    def known_thinking_switch(self, model: ServedModel, settings: SamplingSettings) -> JSONObject | None:
        """The field that this server is known to have for ``--thinking``."""
        return {"chat_template_kwargs": settings.template_arguments} if model.kind.renders_template else None

    def effort_fields(self, model: ServedModel, effort: str) -> JSONObject:
        """The fields for ``--reasoning-effort``. Raises `ModelError` if the server ignores them in this API."""
        return server_fields.effort_fields(model, effort)

    def control_fields(self, model: ServedModel, name: str, value: float) -> JSONObject:
        """The fields for one of the `CONTROLS`. Raises `ModelError` if the server ignores them in this API."""
        return server_fields.control_fields(model, name, value)

    def advice_if_missing(self, url: str, refusal: str) -> str | None:
        """The message for a server that lacks this API, if the usual advice about its address would mislead."""
        return None

    @abstractmethod
    def has_sent(self, event: JSONObject) -> bool:
        """Whether an event has the keys of this API. A whole reply that was not streamed is one event."""

    @abstractmethod
    def delta_of(self, event: JSONObject) -> JSONObject:
        """The text and the reasoning that a streamed event adds, as a delta of chat completions."""

    def facts_of(self, event: JSONObject) -> JSONObject:
        """The part of an event that has the model's name and the counts, under OpenAI's keys."""
        return event

    @abstractmethod
    def read(self, reply: PartialReply, event: JSONObject, max_tokens: int) -> None:
        """Add what an event has of the answers to `reply`."""
