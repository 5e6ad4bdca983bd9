"""Keeps an engine loaded from one run to the next, so that the phases of a training start it once for each model."""

from __future__ import annotations

import atexit
import threading
from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import NamedTuple, cast

from halo_forge.advice import say
from halo_forge.models.base import Engine, LoadsModel, Placement, Sampler, SamplingSettings, SizesCache
from halo_forge.models.local import EngineWrapper, LocalEngine
from halo_forge.models.messages import NOTHING_YET, Reply, Request
from halo_forge.models.registry import ENGINES, EngineRequest, open_engine


class Lengths(NamedTuple):
    """The longest prompt and answer of several runs, as in `EngineRequest`. Some engines size their context by them."""

    prompt: int = 0
    answer: int = 0


class EngineKeeper:
    """Opens engines. After `keep`, the latest one stays open until another is needed, or the process ends."""

    def __init__(self) -> None:
        self._lengths: Lengths | None = None
        self._kept: tuple[EngineRequest, LocalEngine] | None = None

    def keep(self, lengths: Lengths) -> None:
        if self._lengths is None:
            atexit.register(self.close)
        self._lengths = lengths

    def open(self, request: EngineRequest) -> Engine | Sampler:
        if self._lengths is None or request.source.engine not in ENGINES:
            return open_engine(request)

        request = replace(
            request,
            longest_prompt=max(request.longest_prompt, self._lengths.prompt),
            longest_answer=max(request.longest_answer or request.settings.max_total_tokens, self._lengths.answer),
        )
        if self._kept is None or not _can_serve(*self._kept, request):
            self.close()
            engine = open_engine(request)
            if not isinstance(engine, LoadsModel):
                return engine
            self._kept = request, cast(LocalEngine, engine)
        return _KeptEngine(self._kept[1], request.settings)

    def close(self) -> None:
        if self._kept is not None:
            self._kept[1].close()
        self._kept = None


KEEPER = EngineKeeper()
"""Opens the engines of this process's runs."""


def _can_serve(opened: EngineRequest, engine: LocalEngine, wanted: EngineRequest) -> bool:
    _device, _, dtype = " ".join((engine.info.runs_as or ())[:1]).partition(" ")
    if wanted.options.get("dtype") == dtype:  # it may have chosen that type by itself
        opened = replace(opened, options={**opened.options, "dtype": dtype})
    return wanted.source.engine == engine.info.engine and _fixed_part(wanted) == _fixed_part(opened)


def _fixed_part(request: EngineRequest) -> EngineRequest:
    """A request without the settings that reach an engine with each prompt, and without how the engine was chosen."""
    settings = replace(request.settings, temperature=0, seed=0, stop_after_code=False, system_prompt=None, stop=())
    if settings.tries is not None:  # to an engine, tries only mean chat prompts
        settings = replace(settings, tries=None, needs_chat=say("[[--tries]]"))
    source = replace(request.source, engine="", why="", otherwise=None)
    return replace(request, source=source, settings=settings, chosen={})


class _KeptEngine(EngineWrapper):
    """A kept engine with the settings of one run."""

    def __init__(self, engine: LocalEngine, settings: SamplingSettings) -> None:
        super().__init__(engine)
        self.settings = settings

    def expect(self, samples: int) -> None:
        if isinstance(self._engine, SizesCache):
            self._engine.expect(samples)

    def load_model(self, cancel: threading.Event) -> Placement:
        return self._engine.load_model(cancel)

    def reply(self, requests: Iterable[Request], cancel: threading.Event) -> Iterator[Reply]:
        return self._engine.reply(map(self._with_temperature, requests), cancel)

    def _with_temperature(self, request: Request) -> Request:
        if request is NOTHING_YET:
            return request
        sampling = replace(request.prompt.sampling, temperature=self.settings.of(request.prompt).temperature)
        return replace(request, prompt=replace(request.prompt, sampling=sampling))

    def close(self) -> None:
        """Leave the engine open for the next run."""
