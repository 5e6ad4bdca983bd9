"""Plays several episodes side by side on one engine, so that the engine works while commands run.

Each lane is a thread that plays one episode after another. One more thread drives the engine: it takes the requests of
all lanes as they come, and hands each reply back to its lane. Episodes never wait for each other's steps.
"""

from __future__ import annotations

import queue
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from functools import partial

from halo_forge.episode import AgentFormat
from halo_forge.errors import Cancelled, EngineError
from halo_forge.models.base import Engine, GenerationRequest, ModelInfo, agent_support
from halo_forge.models.messages import NOTHING_YET, Reply, Request
from halo_forge.solvers.agent import probe
from halo_forge.solvers.agent.config import AgentConfig
from halo_forge.solvers.agent.loop import Agent, Workspaces
from halo_forge.store.steps import StepLog
from halo_forge.types import Problem, Sample, SampleKey

_POLL_S = 0.1  # how soon a thread notices that the run has stopped
_ENGINE_END_S = 2.0


class AgentSolver:
    """A `halo_forge.models.base.Sampler` whose samples are episodes. It does not own its engine."""

    def __init__(
        self,
        engine: Engine,
        config: AgentConfig,
        workspaces: Workspaces,
        log: StepLog,
        lanes: int,
        commands: int,
        on_reply: Callable[[Reply], None],
    ) -> None:
        """Play `lanes` episodes side by side, with at most `commands` commands at once.

        `on_reply` is told of every reply, from another thread.
        """
        self._engine, self._config, self._workspaces, self._log = engine, config, workspaces, log
        self._lanes = lanes
        self._busy = threading.Semaphore(commands)
        self._on_reply = on_reply
        self._context: int | None = None

    @property
    def info(self) -> ModelInfo:
        return self._engine.info

    def check_engine(self, cancel: threading.Event) -> None:
        """Test the engine before the first episode. Raises `ModelError` if its tool calls do not work."""
        if self._config.format is AgentFormat.TOOLS:
            probe.check_tool_calls(self._engine, cancel)
        self._context = probe.check_context(self._engine, cancel)

    def generate(self, requests: Iterable[GenerationRequest], cancel: threading.Event) -> Iterator[Sample]:
        stop = threading.Event()
        exchange = _Exchange(self._engine, stop, self._on_reply)
        agent = Agent(
            self._config, self._engine.settings, self._workspaces, self._log, exchange.ask, self._context, self._busy
        )
        episodes = _Episodes(requests)
        done: queue.SimpleQueue[Sample | BaseException | None] = queue.SimpleQueue()  # `None`: a thread has ended

        def play(lane: int) -> None:
            while not stop.is_set() and (episode := episodes.take()) is not None:
                done.put(agent.play(*episode, lane))

        driver = _started(exchange.drive, done.put)
        lanes = [_started(partial(play, lane), done.put) for lane in range(self._lanes)]
        try:
            playing = len(lanes)
            while playing and not cancel.is_set():
                try:
                    item = done.get(timeout=_POLL_S)
                except queue.Empty:
                    continue
                if isinstance(item, BaseException):
                    raise item
                if item is None:
                    playing -= 1
                else:
                    yield item
        finally:
            stop.set()
            for lane in lanes:  # their workspaces have to be closed before the sandbox is
                lane.join()
            driver.join(_ENGINE_END_S)

    def close(self) -> None:
        """Do nothing: the caller closes the engine."""


def _started(work: Callable[[], None], report: Callable[[BaseException | None], None]) -> threading.Thread:
    """Start a thread that does `work`, and then reports its exception or ``None``."""

    def run() -> None:
        try:
            work()
        except BaseException as error:  # raised again in the consumer's thread
            report(error)
        else:
            report(None)

    thread = threading.Thread(target=run, name="halo-forge-agent", daemon=True)
    thread.start()
    return thread


class _Episodes:
    """The problem and the index of each episode that is still to be played, for several threads to take."""

    def __init__(self, requests: Iterable[GenerationRequest]) -> None:
        self._lock = threading.Lock()
        self._remaining = ((one.problem, one.first_index + at) for one in requests for at in range(one.count))

    def take(self) -> tuple[Problem, int] | None:
        with self._lock:
            return next(self._remaining, None)


class _Exchange:
    """Connects threads that each wait for one reply with an engine that takes an iterable of requests."""

    def __init__(self, engine: Engine, stop: threading.Event, on_reply: Callable[[Reply], None]) -> None:
        self._engine, self._stop, self._on_reply = engine, stop, on_reply
        self._requests: queue.SimpleQueue[Request] = queue.SimpleQueue()
        self._mailboxes: dict[SampleKey, queue.SimpleQueue[Reply]] = {}
        self._taken = 0  # requests that the engine has taken in this pass

    def ask(self, request: Request) -> Reply:
        """Wait for the reply to a request for one sample. Raises `Cancelled` if the run stops first."""
        mailbox = self._mailboxes[request.prompt.id, request.first_index] = queue.SimpleQueue()
        self._requests.put(request)
        while not self._stop.is_set():
            with suppress(queue.Empty):
                return mailbox.get(timeout=_POLL_S)
        raise Cancelled("stopped")

    def drive(self) -> None:
        """Answer requests until the run stops. An engine ends a pass when it is idle, and then gets a new one."""
        while not self._stop.is_set():
            try:
                first = self._requests.get(timeout=_POLL_S)
            except queue.Empty:
                continue
            self._taken = 0
            answered = 0
            for reply in self._engine.reply(self._ready_requests(first), self._stop):
                answered += 1
                self._on_reply(reply)
                self._mailboxes.pop(reply.key).put(reply)
            if answered < self._taken and not self._stop.is_set():
                raise EngineError(f"engine {self._engine.info.engine} left a request without a reply")

    def _ready_requests(self, first: Request) -> Iterator[Request]:
        polls, request = agent_support(self._engine).polls, first
        while polls or request is not NOTHING_YET:
            self._taken += request.count
            yield request
            try:
                request = self._requests.get_nowait()
            except queue.Empty:
                request = NOTHING_YET
