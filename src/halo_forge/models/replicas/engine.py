"""An engine that consists of one replica on each GPU, or on each group of GPUs over which the model is split.

The replicas share one queue, as several servers do. A sample's seed does not depend on its replica, so a run can be
resumed with another number of them. One that fails is not started again: the others take its work.
"""

from __future__ import annotations

import logging
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Any, cast

from halo_forge._util.processes.closing import on_failure
from halo_forge._util.processes.hangs import HangWatch, log_tail
from halo_forge._util.processes.remote import start_connected
from halo_forge.advice import say
from halo_forge.errors import Cancelled, EngineError, HaloForgeError, ModelError, stop_if_cancelled
from halo_forge.models.base import Capabilities, ModelInfo, Placement
from halo_forge.models.hardware.cards import card_count, cards_per_replica, chosen_count, worker_environment
from halo_forge.models.hardware.layout import EngineChoice, Layout, Machine, plan_layout
from halo_forge.models.llamacpp import LlamaCppEngine
from halo_forge.models.local import EngineWrapper, LocalEngine
from halo_forge.models.messages import Reply, Request
from halo_forge.models.prompts.prompting import max_sequence_length
from halo_forge.models.remote.load_balancing import Dispatcher
from halo_forge.models.replicas import protocol
from halo_forge.models.request_pool import POLL_S
from halo_forge.models.transformers.sizing import this_machine
from halo_forge.models.vllm.process import EXIT_GRACE_S
from halo_forge.sandbox.cgroups import free_memory
from halo_forge.types.running import Changes, RunningAnswers

if TYPE_CHECKING:
    from halo_forge.models.registry import EngineRequest
    from halo_forge.models.transformers.engine import TransformersEngine
    from halo_forge.models.vllm.engine import VllmEngine

_log = logging.getLogger(__name__)


def with_replicas(engine: LocalEngine, request: EngineRequest) -> LocalEngine:
    """The replicas that ``request.gpus`` asks for, or `engine` itself if that is enough. It must not be loaded."""
    tokens = max_sequence_length(request.longest_prompt // 2, request.settings, request.longest_answer)
    choice = EngineChoice(request.source.engine, request.gpus, request.options, tokens)
    if isinstance(engine, LlamaCppEngine):
        cards = engine.replica_cards()
        chosen_count(request.gpus, lambda: len(cards), finder="with CUDA or ROCm, llama.cpp")
        if len(cards) < 2:
            return engine
        layout = plan_layout(engine.replica_size(), Machine(cards, free_memory()), choice)
        by_itself = len(cards)
    else:
        chosen_count(request.gpus, card_count)
        if (torch_engine := cast("TransformersEngine | VllmEngine", engine)).device == "cpu":
            return engine
        layout = plan_layout(torch_engine.description, this_machine(), choice)
        by_itself = cards_per_replica(request.options) or 1

    return engine if layout.groups == (range(by_itself),) else Replicas(engine, request, layout)


def conversation_places(slots: Sequence[int]) -> list[tuple[int, int]]:
    """The replica and the slot for each lane, given each replica's `slots`. The replicas take turns until full."""
    return [(replica, slot) for slot in range(max(slots)) for replica, count in enumerate(slots) if slot < count]


class Replicas(EngineWrapper):
    """The wrapped engine only describes the model, and is never loaded."""

    def __init__(self, engine: LocalEngine, request: EngineRequest, layout: Layout) -> None:
        super().__init__(engine)
        self.layout = layout
        # A replica must not fall back by itself, or the texts of two engines would be mixed.
        source = replace(request.source, otherwise=None)
        self._request = replace(request, gpus=None, source=source, options={**layout.options, **request.options})
        self._replicas: list[_Replica] = []
        self._loaded: list[tuple[Placement, Capabilities]] = []

    @property
    def capabilities(self) -> Capabilities:
        each = [declared for _, declared in self._loaded] or [super().capabilities] * len(self.layout.groups)
        context = min((one.context for one in each if one.context is not None), default=None)
        return replace(each[0], lanes=sum(one.lanes for one in each), context=context, replicas=len(each))

    def load_model(self, cancel: threading.Event) -> Placement:
        if not self._loaded:
            with on_failure(self.close):
                self._start(cancel)
        placements = [placement for placement, _ in self._loaded]
        devices = " and ".join(dict.fromkeys(placement.device for placement in placements))
        slowest = min(placements, key=lambda placement: placement.gpu_layers or 0)
        loaded = Layout.even(len(placements), len(self.layout.groups[0]))
        return replace(slowest, device=f"{devices}, {loaded}" if loaded.cards > 1 else devices)

    def _start(self, cancel: threading.Event) -> None:
        for cards in self.layout.groups:
            self._replicas.append(_Replica(self._request, cards, len(self.layout.groups)))

        failures: dict[str, HaloForgeError] = {}
        for replica in self._replicas:
            try:
                info, placement, declared = replica.wait_until_loaded(cancel)
            except (ModelError, EngineError) as error:
                failures[replica.name] = error
                replica.close()
                continue
            if info.runs_as != self.info.runs_as:
                what = f"{replica.name} runs as {info.engine_version}, and the first as {self.info.engine_version}"
                raise ModelError(f"{what}; give [[--engine-option dtype=float16]], or use GPUs of one kind")
            self._loaded.append((placement, declared))

        if not self._loaded:
            raise next(iter(failures.values()))
        for name, failure in failures.items():
            _log.warning("%s is left out: %s", name, failure)

    def reply(self, requests: Iterable[Request], cancel: threading.Event) -> Iterator[Reply]:
        try:
            self.load_model(cancel)
        except Cancelled:
            return
        if not (running := [replica for replica in self._replicas if replica.is_open]):
            raise EngineError("all replicas have failed")
        places = conversation_places([replica.slots for replica in running])
        for replica in running:
            replica.peers = len(running)

        def placed(request: Request) -> Request:
            if request.prompt.lane is None:
                return request
            # The dispatcher divides a lane by the replicas: the remainder is the replica, so the quotient is the slot.
            number, slot = places[request.prompt.lane % len(places)]
            return _in_lane(request, slot * len(running) + number)

        yield from Dispatcher(running, map(placed, requests), cancel, are_servers=False).samples()

    def close(self) -> None:
        deadline = time.monotonic() + EXIT_GRACE_S
        for replica in self._replicas:
            replica.send(protocol.EXIT)
        for replica in self._replicas:
            replica.kill(after_s=deadline - time.monotonic())
            replica.close()
        self._replicas.clear()
        self._loaded.clear()
        self._engine.close()


def _in_lane(request: Request, lane: int) -> Request:
    return replace(request, prompt=replace(request.prompt, lane=lane))


class _Replica:
    """Our end of one replica's process. `halo_forge.models.replica_child` describes the messages."""

    def __init__(self, request: EngineRequest, cards: range, count: int) -> None:
        environment = worker_environment(cards.start, count, len(cards))
        self.name = f"the replica on GPU {environment['CUDA_VISIBLE_DEVICES']}"
        self.is_open = True
        self.slots = 1  # known once it is loaded
        self.peers = count  # the replicas that share the current queue, including this one
        self._in_use = threading.RLock()  # a stopped call may still be reading its last messages
        self._sending = threading.Lock()
        self._is_awaited = False
        self._running: RunningAnswers | None = None  # that of the latest request

        self._log = tempfile.TemporaryFile()  # noqa: SIM115, closed in `close`
        module = "halo_forge.models.replica_child"
        self._child, self._connection = start_connected(module, env=environment, stderr=self._log)
        self._watch = HangWatch(self._child, self._log.fileno(), lambda: self._is_awaited)
        self.send(request)

    def wait_until_loaded(self, cancel: threading.Event) -> tuple[ModelInfo, Placement, Capabilities]:
        info, placement, declared = self._receive(cancel)
        self.slots = declared.lanes
        return info, placement, declared

    def reply(self, requests: Iterable[Request], cancel: threading.Event) -> Iterator[Reply]:
        with self._in_use:
            try:
                yield from self._replies(map(self._in_own_slot, requests), cancel)
            except EngineError as error:
                self.close()
                raise type(error)(say(f"{self.name}: ", error)) from error

    def _in_own_slot(self, request: Request) -> Request:
        return request if request.prompt.lane is None else _in_lane(request, request.prompt.lane // self.peers)

    def _replies(self, requests: Iterator[Request], cancel: threading.Event) -> Iterator[Reply]:
        self.send(protocol.START)
        try:
            while (message := self._receive(cancel)) != protocol.END:
                if message == protocol.NEXT:
                    self.send(self._for_child(next(requests, None)))
                else:
                    yield message
        except Cancelled:
            self.send(protocol.STOP)
            while self._receive(threading.Event()) != protocol.END:  # the next call must not get these replies
                pass

    def _for_child(self, request: Request | None) -> Request | None:
        """A request without its record, to which the child reports by messages."""
        if request is None or request.prompt.running is None:
            return request
        self._running = request.prompt.running
        return replace(request, prompt=replace(request.prompt, running=None))

    def send(self, message: object) -> None:
        with self._sending, suppress(OSError):  # `_receive` reports that the process has ended
            self._connection.send(message)

    def _receive(self, cancel: threading.Event) -> Any:
        """The next message. An error is raised, and so is the end of the process."""
        self._is_awaited = True
        try:
            while True:
                stop_if_cancelled(cancel)
                if not self._connection.poll(POLL_S):
                    continue
                message = self._connection.recv()
                if isinstance(message, HaloForgeError):
                    raise message
                if isinstance(message, logging.LogRecord):
                    _log.warning("%s: %s", self.name, message.msg)
                elif not isinstance(message, Changes):
                    return message
                elif self._running is not None:
                    self._running.apply(message.grown)
        except (EOFError, OSError):
            ending = f"ended with status {self._child.process.wait()}"
            if self.is_open and (tail := log_tail(self._log.fileno())):
                ending += f": {tail}"
            raise EngineError(f"its process {self._watch.reason or ending}") from None
        finally:
            self._is_awaited = False

    def kill(self, after_s: float) -> None:
        with suppress(subprocess.TimeoutExpired):
            self._child.process.wait(max(0.0, after_s))
        self._child.kill()

    def close(self) -> None:
        with self._in_use, self._sending:
            self.is_open = False
            self._watch.close()
            self._child.close()
            self._connection.close()
            self._log.close()
