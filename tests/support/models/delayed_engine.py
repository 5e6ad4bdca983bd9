"""A plug-in engine that needs a fixed time for each answer, and no CPU. It answers with the cards that it sees."""

from __future__ import annotations

import os
import threading
from collections.abc import Iterable, Iterator
from pathlib import Path

from halo_forge.errors import EngineUnfit
from halo_forge.models.base import Capabilities, ModelInfo, Placement, SamplingSettings
from halo_forge.models.hardware.layout import Layout
from halo_forge.models.messages import Reply, Request
from halo_forge.models.registry import ENTRY_POINTS, EngineRequest, ModelSource
from halo_forge.models.replicas.engine import Replicas


class DelayedEngine:
    info = ModelInfo("delayed", "delayed", "delayed", "1")

    def __init__(self, request: EngineRequest) -> None:
        self.settings = request.settings
        self._cards = os.environ.get("CUDA_VISIBLE_DEVICES", "")
        self.capabilities = Capabilities(lanes=2 if self._cards == "small" else 4)

    def load_model(self, cancel: threading.Event) -> Placement:
        if self._cards == "full":
            raise EngineUnfit("the card is full")
        return Placement(self._cards)

    def reply(self, requests: Iterable[Request], cancel: threading.Event) -> Iterator[Reply]:
        for request in requests:
            if self._cards == "broken":
                os._exit(1)
            lane = request.prompt.lane
            for index in request.indices:
                if cancel.wait(0.1):
                    return
                yield Reply(request.prompt.id, index, self._cards + ("" if lane is None else f" slot {lane}"))

    def close(self) -> None:
        pass


def install(folder: Path) -> str:
    """Returns the PYTHONPATH with which a replica finds the plug-in."""
    (package := folder / "delayed-1.dist-info").mkdir()
    (package / "entry_points.txt").write_text(f"[{ENTRY_POINTS}]\ndelayed = {__name__}:DelayedEngine\n")
    return os.pathsep.join(filter(None, [str(folder), str(Path(__file__).parents[2]), os.environ.get("PYTHONPATH")]))


def delayed_replicas(count: int, cards_each: int = 1) -> Replicas:
    request = EngineRequest(ModelSource("delayed", "delayed"), SamplingSettings(), 0)
    return Replicas(DelayedEngine(request), request, Layout.even(count, cards_each))
