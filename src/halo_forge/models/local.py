"""What the engines that load a model on this machine have in common, and a base class for engines that wrap one."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Protocol

from halo_forge.models.base import Capabilities, ContinuesAnswers, Engine, LoadsModel, capabilities, runs_on_this_cpu
from halo_forge.models.messages import Prompt
from halo_forge.models.prompts.fim import KnowsTokens
from halo_forge.models.prompts.prompt_style import prompt_choice


class LocalEngine(Engine, LoadsModel, ContinuesAnswers, KnowsTokens, Protocol):
    """A built-in engine for a GGUF file or for Hugging Face weights."""


class EngineWrapper:
    """Describes itself as `engine` does. A subclass loads, replies and closes."""

    def __init__(self, engine: LocalEngine) -> None:
        self._engine = engine
        self.info = engine.info
        self.settings = engine.settings
        self.prompt_choice = prompt_choice(engine)
        self.device: str | None = getattr(engine, "device", None)

    @property
    def capabilities(self) -> Capabilities:
        return capabilities(self._engine)

    @property
    def on_processors(self) -> bool:
        return runs_on_this_cpu(self._engine)

    def can_continue(self, prompt: Prompt) -> bool:
        return self._engine.can_continue(prompt)

    def known_tokens(self, texts: Sequence[str]) -> Collection[str] | None:
        return self._engine.known_tokens(texts)
