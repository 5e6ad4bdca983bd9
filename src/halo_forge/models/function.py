"""A Python function as a model: it gets the messages of a chat, and returns the answer.

The function does its own sampling, so the result's temperature, top-p, token limit and seed are ``null``.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable, Iterator

from halo_forge.models.base import ModelInfo, SamplingSettings
from halo_forge.models.messages import Reply, Request
from halo_forge.version import __version__

ModelFunction = Callable[[list[dict[str, str]]], str]
"""Takes the messages of a chat, each with ``role`` and ``content``, and returns the answer."""

FUNCTION_OWNED_SETTINGS = ("temperature", "top_p", "max_tokens", "seed")  # recorded as null in the result


class FunctionEngine:
    """An `Engine` that calls the user's function once for each sample."""

    def __init__(self, function: ModelFunction, settings: SamplingSettings, name: str) -> None:
        self.info = ModelInfo(name, name, "function", __version__, deterministic=False)
        self._function = function
        self.settings = settings

    def reply(self, requests: Iterable[Request], cancel: threading.Event) -> Iterator[Reply]:
        for request in requests:
            for index in request.indices:
                if cancel.is_set():
                    return
                yield Reply(request.prompt.id, index, self._function(request.prompt.message_dicts()))

    def close(self) -> None:
        """Do nothing: there are no resources to free."""
