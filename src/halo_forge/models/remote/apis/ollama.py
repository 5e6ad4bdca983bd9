"""Ollama's own ``/api/chat`` and ``/api/generate`` (https://docs.ollama.com/api).

At ``/v1``, Ollama puts a completion's prompt into the chat template, and cuts what does not fit its context.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import ClassVar

from halo_forge.models.base import LLAMACPP_NAMES, OFF_VALUES, SamplingSettings
from halo_forge.models.messages import Prompt, as_object, without_none
from halo_forge.models.remote.apis import server_fields
from halo_forge.models.remote.apis.base import Api
from halo_forge.models.remote.apis.partial_reply import PartialReply
from halo_forge.models.remote.failures import count_in
from halo_forge.models.remote.server_kinds import ServedModel
from halo_forge.models.wire import chat
from halo_forge.types import JSONObject, PromptStyle


class _Ollama(Api):
    is_native = True
    names: ClassVar[Mapping[str, str]] = {**Api.names, "max_tokens": "num_predict"}
    thought_field = "thinking"
    stream_fields: ClassVar[JSONObject] = {}  # it streams by default

    def settings_fields(self, sampling: JSONObject, optional: JSONObject, context: int | None) -> JSONObject:
        options = sampling | without_none(num_ctx=context) | optional.get("options", {})
        return optional | {"options": options, "truncate": False, "shift": False}  # or it cuts what does not fit

    def optional_fields(self, model: ServedModel, settings: SamplingSettings) -> JSONObject:
        if settings.fim_template is None:
            return {}
        # Ollama 0.24 penalises repeated tokens by default, and infilled code repeats the names around it.
        ours = (name for name in OFF_VALUES if name not in (settings.left_to_server or ()))
        return {"options": {LLAMACPP_NAMES.get(name, name): OFF_VALUES[name] for name in ours}}

    def known_thinking_switch(self, model: ServedModel, settings: SamplingSettings) -> JSONObject | None:
        return {"think": settings.thinking}

    def effort_fields(self, model: ServedModel, effort: str) -> JSONObject:
        return {"think": False if effort == "none" else effort}

    def control_fields(self, model: ServedModel, name: str, value: float) -> JSONObject:
        return {"options": server_fields.llamacpp_control(model, name, value)}

    def has_sent(self, event: JSONObject) -> bool:
        return "done" in event

    def delta_of(self, event: JSONObject) -> JSONObject:
        if event["done"] is not False:
            return {}
        return as_object(event.get("message")) or {"text": event.get("response")}

    def read(self, reply: PartialReply, event: JSONObject, max_tokens: int) -> None:
        answer = reply.answers[0]
        generated = {"text": event.get("response"), "thinking": event.get("thinking")}
        answer.add(as_object(event.get("message")) or generated)
        answer.reason = event.get("done_reason") or ("stop" if event["done"] else None)
        if not event["done"]:
            return

        reply.usage = {"prompt_tokens": event.get("prompt_eval_count"), "completion_tokens": event.get("eval_count")}
        if (nanoseconds := count_in(event, "eval_duration")) is not None:  # "total_duration" includes the queue
            reply.seconds = (nanoseconds + (count_in(event, "prompt_eval_duration") or 0)) / 1e9


class OllamaChat(_Ollama):
    path = "/api/chat"

    def prompt_fields(self, prompt: Prompt, model: ServedModel, *, fills_reasoning: bool) -> JSONObject:
        return chat.request_fields(prompt, is_ollama_native=True, fills_reasoning=fills_reasoning)


class OllamaGenerate(_Ollama):
    path = "/api/generate"
    style = PromptStyle.COMPLETION
    needs_limit = True

    def prompt_fields(self, prompt: Prompt, model: ServedModel, *, fills_reasoning: bool) -> JSONObject:
        return {"prompt": prompt.text, "raw": True}

    def advice_if_missing(self, url: str, refusal: str) -> str | None:
        return (
            f"Ollama puts every prompt to /v1/completions into the chat template, and {url} refuses ({refusal}); "
            "give the address of Ollama itself, or use chat prompts"
        )


OLLAMA_CHAT, OLLAMA_GENERATE = OllamaChat(), OllamaGenerate()
