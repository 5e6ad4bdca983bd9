"""OpenAI's Responses API. `halo_forge.models.wire.responses` converts the messages."""

from __future__ import annotations

from collections.abc import Mapping
from typing import ClassVar

from halo_forge.models.base import SamplingSettings
from halo_forge.models.messages import Prompt, as_object
from halo_forge.models.remote.apis.base import Api, ThinkingField
from halo_forge.models.remote.apis.partial_reply import PartialReply
from halo_forge.models.remote.apis.token_counts import read_usage
from halo_forge.models.remote.server_kinds import MIN_TOKEN_LIMIT, ServedModel
from halo_forge.models.wire import responses
from halo_forge.types import JSONObject

_DELTA_FIELDS = {"response.output_text.delta": "content", "response.reasoning_text.delta": "reasoning"}
_ITEM_EVENT = "response.output_item.done"
_LAST_EVENTS = ("response.completed", "response.incomplete", "response.failed")


class Responses(Api):
    path = "/responses"
    names: ClassVar[Mapping[str, str]] = {
        "top_p": "top_p",
        "temperature": "temperature",
        "max_tokens": "max_output_tokens",
    }
    stream_fields: ClassVar[JSONObject] = {"stream": True}
    min_token_limit = MIN_TOKEN_LIMIT

    def prompt_fields(self, prompt: Prompt, model: ServedModel, *, fills_reasoning: bool) -> JSONObject:
        return responses.request_fields(prompt)

    def optional_fields(self, model: ServedModel, settings: SamplingSettings) -> JSONObject:
        return {"include": ["reasoning.encrypted_content"]} if settings.offers_tools else {}

    def thinking_switches(self, model: ServedModel, settings: SamplingSettings, form: ThinkingField) -> JSONObject:
        effort = model.rules.family_of(model.name).thinking_effort if settings.thinking else "none"
        return {} if effort is None else self.effort_fields(model, effort)

    def effort_fields(self, model: ServedModel, effort: str) -> JSONObject:
        return {"reasoning": {"effort": effort}}

    def has_sent(self, event: JSONObject) -> bool:
        return event.get("type") in (*_DELTA_FIELDS, _ITEM_EVENT, *_LAST_EVENTS) or "output" in event

    def delta_of(self, event: JSONObject) -> JSONObject:
        name = _DELTA_FIELDS.get(str(event.get("type")))
        return {} if name is None else {name: event.get("delta")}

    def facts_of(self, event: JSONObject) -> JSONObject:
        return as_object(event.get("response")) if event.get("type") in _LAST_EVENTS else event

    def read(self, reply: PartialReply, event: JSONObject, max_tokens: int) -> None:
        """The last event of a stream repeats the whole response, so the deltas are ignored."""
        if event.get("type") == _ITEM_EVENT:
            reply.streamed_items.append(as_object(event.get("item")))
        elif "output" in (response := self.facts_of(event)):
            _read_response(reply, response, max_tokens)


RESPONSES = Responses()


def _read_response(reply: PartialReply, response: JSONObject, max_tokens: int) -> None:
    answer = reply.answers[0]
    output = response["output"] if isinstance(response["output"], list) else ()
    items = list(map(as_object, output)) or reply.streamed_items  # some gateways do not repeat them at the end
    answer.other_echo = responses.echo_of(items)
    for item in items:
        if item.get("type") == "reasoning":
            answer.add({"reasoning": item.get("content") or item.get("summary")})
        else:
            answer.add(item)

    answer.reason = as_object(response.get("incomplete_details")).get("reason") or response.get("status")
    if answer.reason == "completed" and (read_usage(reply.usage).completion or 0) >= max_tokens:
        answer.reason = "max_output_tokens"  # llama-server and Ollama report "completed" even at the limit
