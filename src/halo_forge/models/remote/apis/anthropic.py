"""Anthropic's Messages API. `halo_forge.models.wire.anthropic` converts the messages, and assembles a reply."""

from __future__ import annotations

from collections.abc import Mapping
from typing import ClassVar

from halo_forge.errors import ModelError
from halo_forge.models.base import SamplingSettings
from halo_forge.models.controls import CONTROLS, Backend
from halo_forge.models.messages import Prompt, as_object
from halo_forge.models.remote.apis.base import Api, ThinkingField
from halo_forge.models.remote.apis.cache_marks import CACHE_CONTROL
from halo_forge.models.remote.apis.chat import CHAT
from halo_forge.models.remote.apis.partial_reply import PartialReply
from halo_forge.models.remote.failures import BrokenStream
from halo_forge.models.remote.server_kinds import ServedModel
from halo_forge.models.wire import anthropic
from halo_forge.types import JSONObject


class Messages(Api):
    path = "/messages"
    names: ClassVar[Mapping[str, str]] = {setting: setting for setting in Api.names if setting != "seed"}
    stop_field = "stop_sequences"
    stream_fields: ClassVar[JSONObject] = {"stream": True}
    needs_limit = True
    has_anthropic_headers = True

    def prompt_fields(self, prompt: Prompt, model: ServedModel, *, fills_reasoning: bool) -> JSONObject:
        return anthropic.request_fields(prompt)

    def optional_fields(self, model: ServedModel, settings: SamplingSettings) -> JSONObject:
        return dict(CACHE_CONTROL) if settings.reuses_prompts else {}

    def thinking_switches(self, model: ServedModel, settings: SamplingSettings, form: ThinkingField) -> JSONObject:
        return {"thinking": form.value_for(settings)}

    def effort_fields(self, model: ServedModel, effort: str) -> JSONObject:
        if model.kind.renders_template:
            return super().effort_fields(model, effort)
        return {"output_config": {"effort": effort}}

    def control_fields(self, model: ServedModel, name: str, value: float) -> JSONObject:
        fields = super().control_fields(model, name, value)
        if Backend.MESSAGES not in CONTROLS[name].backends:
            raise ModelError(
                f"the Messages API has no [[--{name}]]; [[leave it out]], or end the address in {CHAT.path}"
            )
        return fields

    def has_sent(self, event: JSONObject) -> bool:
        return event.get("type") in anthropic.EVENTS and "choices" not in event

    def delta_of(self, event: JSONObject) -> JSONObject:
        """The delta has the field ``text`` or ``thinking``."""
        return as_object(event.get("delta")) if event["type"] == "content_block_delta" else {}

    def facts_of(self, event: JSONObject) -> JSONObject:
        return {}  # they are spread over the events, and `finish_message` takes them

    def read(self, reply: PartialReply, event: JSONObject, max_tokens: int) -> None:
        reply.message = reply.message or anthropic.MessageReader()
        reply.message.add(event)


MESSAGES = Messages()


def finish_message(reply: PartialReply, message: anthropic.MessageReader) -> None:
    """Read a message after its last event. Raises `BrokenStream` if that is missing."""
    answer = reply.answers[0]
    answer.reason = answer.reason or message.stop_reason
    if answer.reason is None:
        raise BrokenStream("the stream ended before the answer did")
    answer.add(message.message())
    answer.other_echo = message.echo()
    reply.model = message.model
    reply.usage = message.usage()
