"""Plays several episodes side by side on one engine, so that the engine works while commands run.

Each lane is a thread that plays one episode after another. One more thread drives the engine: it takes the requests of
all lanes as they come, and hands each reply back to its lane. Episodes never wait for each other's steps. What happens
within an episode is not decided here.
"""

from __future__ import annotations

import itertools
import queue
import threading
from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import closing
from functools import partial

from halo_forge.models.base import Engine, GenerationRequest, ModelInfo
from halo_forge.models.messages import Reply, Request
from halo_forge.solvers.episodes.request_queue import POLL_S, Exchange
from halo_forge.solvers.episodes.watching import FIRST_EPISODES, unless_all_refused
from halo_forge.types import Problem, Sample

Ask = Callable[[Request], Reply]
Play = Callable[[Ask, Problem, int, int], Sample]
"""Plays one episode, given a way to ask the model, the problem, the sample's index and the lane."""

_ENGINE_END_S = 2.0


class Lanes:
    """A `halo_forge.models.base.Sampler` whose samples are episodes. It does not own its engine."""

    def __init__(
        self,
        engine: Engine,
        play: Play,
        count: int,
        on_reply: Callable[[Reply], None],
        *,
        is_new_run: bool,
        stop: threading.Event | None = None,
    ) -> None:
        """Play `count` episodes side by side.

        Args:
            on_reply: is told of every reply, from another thread.
            is_new_run: whether the run has no finished episode yet.
            stop: is set when `generate` ends, for episodes that would otherwise notice only at their next request.
        """
        self._stop = stop
        self._is_new_run = is_new_run
        self._engine = engine
        self._play = play
        self._count = count
        self._on_reply = on_reply

    @property
    def info(self) -> ModelInfo:
        return self._engine.info

    def generate(self, requests: Iterable[GenerationRequest], cancel: threading.Event) -> Iterator[Sample]:
        episodes = ((one.problem, one.first_index + at) for one in requests for at in range(one.count))
        first = list(itertools.islice(episodes, FIRST_EPISODES if self._is_new_run else 0))
        with closing(self._played(_Episodes(itertools.chain(first, episodes)), cancel)) as samples:
            yield from unless_all_refused(samples, [(problem.id, index) for problem, index in first])

    def _played(self, episodes: _Episodes, cancel: threading.Event) -> Generator[Sample, None, None]:
        stop = self._stop or threading.Event()
        exchange = Exchange(self._engine, stop, self._on_reply)
        done: queue.SimpleQueue[Sample | BaseException | None] = queue.SimpleQueue()  # `None`: a thread has ended

        def play(lane: int) -> None:
            while not stop.is_set() and (episode := episodes.take()) is not None:
                done.put(self._play(exchange.ask, *episode, lane))

        driver = _started(exchange.drive, done.put)
        lanes = [_started(partial(play, lane), done.put) for lane in range(self._count)]
        try:
            playing = len(lanes)
            while playing and not cancel.is_set():
                try:
                    item = done.get(timeout=POLL_S)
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

    def __init__(self, remaining: Iterator[tuple[Problem, int]]) -> None:
        self._lock = threading.Lock()
        self._remaining = remaining

    def take(self) -> tuple[Problem, int] | None:
        with self._lock:
            return next(self._remaining, None)
