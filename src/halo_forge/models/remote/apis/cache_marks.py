"""Asks Claude behind a gateway to cache a conversation, which it does only up to a message with ``cache_control``."""

from __future__ import annotations

import logging
import re
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from halo_forge.models.remote.failures import RequestRejected, TransientError
from halo_forge.models.remote.server_kinds import ServedModel
from halo_forge.types import JSONObject

_log = logging.getLogger(__name__)


_CLAUDE = re.compile("claude|anthropic|sonnet|opus|haiku", re.IGNORECASE)
CACHE_CONTROL = {"cache_control": {"type": "ephemeral"}}  # Claude's prompts are cached only on request
_REFUSAL_STATUSES = (400, 403, 422, 500, 502)
_MAX_REFUSALS = 5  # in a row. Fewer may be chance, and a run without the cache costs several times as much


@dataclass(slots=True)
class CacheMarks:
    """Whether the requests to one server are marked."""

    are_sent: bool
    _refusals: int = 0

    @classmethod
    def of(cls, model: ServedModel, *, reuses_prompts: bool) -> CacheMarks:
        """Writing to the cache costs extra, so only conversations do. Anthropic and OpenRouter have a simpler field."""
        is_gateway = model.kind.is_generic and not (model.is_anthropic or model.is_openrouter)
        return cls(reuses_prompts and is_gateway and any(map(_CLAUDE.search, (model.name, *model.upstream_names))))

    async def send[T](self, body: JSONObject, post: Callable[[JSONObject], Awaitable[T]]) -> T:
        """Post a chat request with a mark. If that is refused, post it as it is."""
        try:
            answer = await post(_marked(body))
        except (RequestRejected, TransientError) as failure:
            # A second answer would give the model another chance.
            is_about_answer = failure.is_paid or (isinstance(failure, RequestRejected) and failure.is_about_text)
            if failure.status not in _REFUSAL_STATUSES or is_about_answer:
                raise
            answer = await post(body)
            self._refusals += 1
            if self.are_sent and (self._refusals >= _MAX_REFUSALS or "cache_control" in failure.message):
                self.are_sent = False
                _log.warning("the server refuses cache_control, so prompts may not be cached (%s)", failure.message)
        else:
            self._refusals = 0
        return answer


def _marked(body: JSONObject) -> JSONObject:
    *earlier, last = body["messages"]
    if last["role"] == "tool":  # Anthropic takes no mark inside a tool's result
        last = last | CACHE_CONTROL
    elif isinstance(last.get("content"), str) and last["content"].strip():
        last = last | {"content": [{"type": "text", "text": last["content"], **CACHE_CONTROL}]}
    return body | {"messages": [*earlier, last]}
