"""Asks Ollama for a longer context than its default, which is 4,096 tokens on most machines and would cut thinking.

A long context costs gigabytes, so it starts with what the prompts need, and doubles when it has cut an answer. It grows
only as far as the model still loads, and stays on the GPU if it was there. It is never shortened, and one that the user
has chosen stays.
"""

from __future__ import annotations

import asyncio
import logging
import os
import re

from halo_forge.advice import say
from halo_forge.models.base import SamplingSettings
from halo_forge.models.messages import as_object
from halo_forge.models.remote.apis.request_format import RequestFormat
from halo_forge.models.remote.connecting.http import ServerClient
from halo_forge.models.remote.discovery import servers
from halo_forge.models.remote.failures import count_in
from halo_forge.models.token_limit import USUAL_ANSWER_TOKENS
from halo_forge.types import JSONObject, PromptStyle

_log = logging.getLogger(__name__)

_STEP = 2048  # each context that is tried loads the model again
_DEFAULT_CONTEXTS = (2048, 4096, 32_768)  # by Ollama's version, and by the memory of the GPUs
_PROMPT_TOKENS = 4096  # the same for all problems, because Ollama loads a model again for each other context
_FIRST_ANSWER_TOKENS = 2 * USUAL_ANSWER_TOKENS  # the least room that a prompt has to leave
_HOW_TO_CHOOSE = say("[[--request-field 'options={\"num_ctx\": N}']] sets another")
_OWN_CONTEXT = re.compile(r"^num_ctx\s", re.MULTILINE)  # among the parameters of a Modelfile


class OllamaContext:
    """The context of one model. For any other server than Ollama, it does nothing.

    Attributes:
        tokens: the ``num_ctx`` to send; ``None`` to keep Ollama's.
        grows: if false, the next request gets the longest context at once.
    """

    def __init__(self, client: ServerClient, fmt: RequestFormat, settings: SamplingSettings) -> None:
        self._client = client
        self._name = fmt.model.name
        self._options = as_object((settings.request_fields or {}).get("options"))
        self._needs_long_context = settings.needs_long_context
        self._longest = _PROMPT_TOKENS + settings.token_limit(thinks=fmt.style is PromptStyle.CHAT)
        self._was_on_gpu = False
        self._lock = asyncio.Lock()  # requests wait for it, because Ollama would load the model again for them

        is_chosen = "num_ctx" in self._options or (client.is_local and os.environ.get("OLLAMA_CONTEXT_LENGTH"))
        can_be_set = fmt.model.has_ollama_api and fmt.api.is_native
        self.grows = can_be_set and not is_chosen and settings.max_total_tokens > USUAL_ANSWER_TOKENS
        self._needs_default = self.grows
        self.tokens: int | None = None

    async def fit(self, prompt_tokens: int) -> None:
        """Make room for a prompt and a usual answer."""
        async with self._lock:
            if self._needs_default:
                self.tokens, self._needs_default = await self._default(), False
            await self._extend(prompt_tokens + _FIRST_ANSWER_TOKENS if self.grows else self._longest)

    async def outgrow(self, full: int) -> bool:
        """Make the context longer than a `full` one, unless another request has done so. Returns whether it is."""
        async with self._lock:
            await self._extend(2 * full)
            return (self.tokens or 0) > full

    async def _default(self) -> int | None:
        """Ollama's own context, if we may extend it. It is known only once the model is loaded."""
        details = await self._client.try_json(f"{self._client.root}/api/show", {"model": self._name})
        if _OWN_CONTEXT.search(str(details.get("parameters"))):
            return None

        loaded = await self._load()
        self._was_on_gpu = _is_on_gpu(loaded)
        self._longest = min([self._longest, *_trained_contexts(details)])
        if self._needs_long_context and self._was_on_gpu:  # in main memory, it would leave no room for the tests
            self._longest = max([self._longest, *_trained_contexts(details)])

        default = count_in(loaded, "context_length") or 0
        return default if default in _DEFAULT_CONTEXTS and default < self._longest else None

    async def _extend(self, needed: int) -> None:
        wanted = min(self._longest, 1 << (needed - 1).bit_length())  # a power of two, so that few loads are needed
        if self.tokens is None or wanted <= self.tokens:
            return

        fitting, too_long, context, why = self.tokens, wanted, wanted, ""
        while context > fitting:
            if (loaded := await self._load(num_ctx=context)) is None:
                too_long, why = context, "it does not load"
            elif self._was_on_gpu and not _is_on_gpu(loaded):
                too_long, why = context, "a part of it leaves the GPU"
            else:
                fitting = context
            context = (fitting + too_long) // 2 // _STEP * _STEP
        self.tokens = fitting

        got = f"{self._name} gets a context of {fitting:,} tokens"
        if fitting < wanted:
            self._longest = fitting
            _log.warning("%s instead of %s, because with more %s; %s", got, f"{wanted:,}", why, _HOW_TO_CHOOSE)
        elif self.grows:
            _log.warning("%s for a long prompt or answer, which takes more memory; %s", got, _HOW_TO_CHOOSE)

    async def _load(self, **context: int) -> JSONObject | None:
        body = {"model": self._name, "shift": False, "options": self._options | context}
        has_loaded = await self._client.try_json(f"{self._client.root}/api/generate", body)
        return await servers.ollama_entry(self._client, "ps", self._name) if has_loaded else None


def _trained_contexts(details: JSONObject) -> list[int]:
    """The model's own context, if Ollama shows it."""
    info = as_object(details.get("model_info"))
    tokens = count_in(info, f"{info.get('general.architecture')}.context_length")
    return [tokens] if tokens else []


def _is_on_gpu(entry: JSONObject | None) -> bool:
    return 0 < (count_in(entry, "size") or 0) <= (count_in(entry, "size_vram") or 0)
