"""Asks Ollama for a longer context than its default, which is 4,096 tokens on most machines and would cut thinking.

A context is never shortened, and one that the user has chosen stays.
"""

from __future__ import annotations

import re

from halo_forge.models.base import SHORT_LIMIT, SamplingSettings
from halo_forge.models.messages import as_object
from halo_forge.models.remote import servers
from halo_forge.models.remote.http import ServerClient
from halo_forge.models.remote.server_kinds import ServedModel

_DEFAULT_CONTEXTS = (2048, 4096, 32_768)  # by Ollama's version, and by the memory of the GPUs
_PROMPT_TOKENS = 4096  # the same for all problems, because Ollama loads a model again for each other context
_OWN_CONTEXT = re.compile(r"^num_ctx\s", re.MULTILINE)  # among the parameters of a Modelfile


async def longer_context(client: ServerClient, model: ServedModel, settings: SamplingSettings) -> int | None:
    """The ``num_ctx`` to send; ``None`` to keep Ollama's. It loads the model, since only then is its context known."""
    is_chosen = "num_ctx" in as_object((settings.request_fields or {}).get("options"))
    if is_chosen or not model.has_ollama_api or settings.max_total_tokens <= SHORT_LIMIT:
        return None
    details = await client.try_json(f"{client.root}/api/show", {"model": model.name})
    if _OWN_CONTEXT.search(str(details.get("parameters"))):
        return None

    await client.try_json(f"{client.root}/api/generate", {"model": model.name, "shift": False})
    context = await servers.ollama_context(client, model.name)
    is_long = settings.reuses_prompts or "thinking" in (details.get("capabilities") or ())
    wanted = _PROMPT_TOKENS + settings.token_limit(thinks=is_long)  # Ollama lowers it to the model's own
    return wanted if context in _DEFAULT_CONTEXTS and context < wanted else None
