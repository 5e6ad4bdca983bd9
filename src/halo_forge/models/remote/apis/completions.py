"""OpenAI's text completions (https://platform.openai.com/docs/api-reference), whose choices its chats have too."""

from __future__ import annotations

import re

from halo_forge.models.messages import Prompt, as_object
from halo_forge.models.remote.apis.base import Api
from halo_forge.models.remote.apis.partial_reply import PartialAnswer, PartialReply
from halo_forge.models.remote.apis.tool_calls import BROKEN_CALLS
from halo_forge.models.remote.failures import count_in
from halo_forge.models.remote.server_kinds import ServedModel
from halo_forge.types import JSONObject, PromptStyle

_NATIVE_FAILURE = re.compile("error|abort|cancel|timeout|insufficient", re.IGNORECASE)  # in `native_finish_reason`


class ChoicesApi(Api):
    """An API whose replies have a list of ``choices``."""

    def has_sent(self, event: JSONObject) -> bool:
        return isinstance(event.get("choices"), list)

    def delta_of(self, event: JSONObject) -> JSONObject:
        choice = _first_choice(event)
        if choice.get("finish_reason"):  # a finished stream is read to its end
            return {}
        return {"text": choice["text"]} if choice.get("text") else as_object(choice.get("delta"))

    def read(self, reply: PartialReply, event: JSONObject, max_tokens: int) -> None:
        for position, choice in enumerate(event["choices"] if self.has_sent(event) else ()):
            if isinstance(choice, dict):
                index = count_in(choice, "index")
                _read_choice(choice, reply.answers[position if index is None else index])


class Completions(ChoicesApi):
    path = "/completions"
    style = PromptStyle.COMPLETION
    needs_limit = True  # the default is 16 tokens

    def prompt_fields(self, prompt: Prompt, model: ServedModel, *, fills_reasoning: bool) -> JSONObject:
        return {"prompt": prompt.text}


COMPLETIONS = Completions()


def choice_index(event: JSONObject) -> int:
    """Which of a request's answers the delta of an event belongs to."""
    return count_in(_first_choice(event), "index") or 0


def _first_choice(event: JSONObject) -> JSONObject:
    choices = event.get("choices")
    return as_object(choices[0]) if isinstance(choices, list) and choices else {}


def _read_choice(choice: JSONObject, answer: PartialAnswer) -> None:
    answer.add(as_object(choice.get("delta") or choice.get("message") or choice))
    if isinstance(ids := choice.get("token_ids"), list) and all(type(token) is int for token in ids):
        answer.add_token_ids(ids)
    if reason := choice.get("finish_reason"):
        answer.reason = str(reason)
        # OpenRouter maps some of a provider's failures to "stop"
        raw_reason = str(choice.get("native_finish_reason"))
        if _NATIVE_FAILURE.search(raw_reason) or raw_reason.lower() in BROKEN_CALLS:
            answer.reason = raw_reason
