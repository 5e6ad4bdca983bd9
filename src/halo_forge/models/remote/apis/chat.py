"""OpenAI's chat completions, which nearly every server has. `halo_forge.models.wire.chat` converts the messages."""

from __future__ import annotations

from collections.abc import Mapping
from typing import ClassVar

from halo_forge.models.messages import Prompt
from halo_forge.models.remote.apis import server_fields
from halo_forge.models.remote.apis.completions import ChoicesApi
from halo_forge.models.remote.server_kinds import ServedModel
from halo_forge.models.wire import chat
from halo_forge.types import JSONObject


class Chat(ChoicesApi):
    path = "/chat/completions"
    # OpenAI's and Mistral's
    other_names: ClassVar[Mapping[str, str]] = {"max_tokens": "max_completion_tokens", "seed": "random_seed"}
    takes_cache_marks = True

    def prompt_fields(self, prompt: Prompt, model: ServedModel, *, fills_reasoning: bool) -> JSONObject:
        fields = chat.request_fields(prompt, fills_reasoning=fills_reasoning)
        return fields | server_fields.prefill_fields(model, prompt)


CHAT = Chat()
