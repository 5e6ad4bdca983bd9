"""Runs several episodes at once on one engine, so that the engine keeps generating while commands run.

Each worker thread plays one episode after another. A worker's number is its *lane* (`Prompt.lane`), by which the engine
keeps a conversation in the same cache slot. One more thread passes the workers' requests to the engine, so episodes
never wait for each other's steps. The solver's `Play` function decides what happens within an episode.
"""

from __future__ import annotations

import itertools
import queue
import threading
from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import closing
from dataclasses import dataclass
from functools import partial

from halo_forge.errors import GenerationStopped
from halo_forge.models.base import Engine, GenerationRequest, ModelInfo, split_requests
from halo_forge.models.messages import Reply, Request
from halo_forge.models.request_pool import POLL_S, start_thread
from halo_forge.solvers.episodes.request_queue import RequestQueue
from halo_forge.solvers.episodes.watching import FIRST_EPISODES, stop_if_all_refused
from halo_forge.types import Problem, Sample
from halo_forge.types.running import RunningAnswers

type Ask = Callable[[Request], Reply]
type Play = Callable[[Ask, Problem, int, int], Sample]
"""Plays one episode, given a way to ask the model, the problem, the sample's index and the lane."""

_ENGINE_JOIN_TIMEOUT_S = 2.0  # how long to wait for the engine's thread after the last episode


@dataclass(frozen=True, slots=True)
class ParallelEpisodes:
    """A `halo_forge.models.base.Sampler` that plays `count` episodes at once. It does not own its engine.

    Attributes:
        on_reply: is called with every reply, from another thread.
        is_new_run: whether the run has no finished episode yet.
        stop: is set when `generate` ends, so that episodes can stop without waiting for their next request.
    """

    engine: Engine
    play: Play
    count: int
    on_reply: Callable[[Reply], None]
    is_new_run: bool
    stop: threading.Event | None = None
    running: RunningAnswers | None = None

    @property
    def info(self) -> ModelInfo:
        return self.engine.info

    def generate(self, requests: Iterable[GenerationRequest], cancel: threading.Event) -> Iterator[Sample]:
        episodes = split_requests(requests, lambda: 1)
        # A new run is stopped early if the server refuses all of its first episodes.
        first_episodes = list(itertools.islice(episodes, FIRST_EPISODES if self.is_new_run else 0))
        with closing(self._play_all(itertools.chain(first_episodes, episodes), cancel)) as samples:
            yield from stop_if_all_refused(samples, [(first.problem.id, first.first_index) for first in first_episodes])

    def _play_all(
        self, requests: Iterator[GenerationRequest], cancel: threading.Event
    ) -> Generator[Sample, None, None]:
        stop = self.stop or threading.Event()
        request_queue = RequestQueue(self.engine, stop, self.on_reply, self.running)
        requests_lock = threading.Lock()
        results: queue.SimpleQueue[Sample | BaseException | None] = queue.SimpleQueue()  # `None`: a thread has ended

        def play(lane: int) -> None:
            while not stop.is_set():
                with requests_lock:
                    request = next(requests, None)
                if request is None:
                    return
                results.put(self.play(request_queue.ask, request.problem, request.first_index, lane))

        engine_thread = start_thread("agent", request_queue.serve, results.put)
        workers = [start_thread("agent", partial(play, lane), results.put) for lane in range(self.count)]
        try:
            running_workers = len(workers)
            stopped: GenerationStopped | None = None
            while running_workers and not cancel.is_set():
                try:
                    item = results.get(timeout=POLL_S)
                except queue.Empty:
                    continue
                if item is None or isinstance(item, GenerationStopped):
                    running_workers -= 1
                    stopped = item or stopped
                elif isinstance(item, BaseException):
                    raise item
                else:
                    yield item
            if stopped is not None and not cancel.is_set():
                raise stopped
        finally:
            stop.set()
            for worker in workers:  # their workspaces have to be closed before the sandbox is
                worker.join()
            engine_thread.join(_ENGINE_JOIN_TIMEOUT_S)

    def close(self) -> None:
        """Do nothing: the caller closes the engine."""
