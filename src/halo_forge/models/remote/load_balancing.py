"""Balances requests over several servers that have the same model. Each server gets work as fast as it answers.

A sample's seed does not depend on the server, so a run can be resumed with other servers. A server that fails is
dropped if others still answer, and they take over its requests and continue its answers. If no server answers, all are
retried for some minutes.
"""

from __future__ import annotations

import logging
import queue
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Protocol

from halo_forge.answers.opened_thinking import Opening
from halo_forge.errors import EngineError, GenerationStopped, ModelError, first_line
from halo_forge.models.base import Capabilities, split_requests
from halo_forge.models.messages import NOTHING_YET, Prompt, Reply, Request
from halo_forge.models.prompts.prompt_style import WITHOUT_TEMPLATE, PromptChoice
from halo_forge.models.remote.connecting.address import Address
from halo_forge.models.remote.discovery.fingerprint import Match, compare_fingerprints
from halo_forge.models.remote.engine import OpenAIEngine
from halo_forge.models.remote.running import MIN_KEPT_TOKENS, as_written
from halo_forge.models.request_pool import POLL_S, join_threads, start_thread
from halo_forge.types import JSONObject, SampleKey

_log = logging.getLogger(__name__)

_SAMPLES_PER_REQUEST = 16  # samples of a problem that go to the same server, which then processes the prompt once
_QUEUE_SIZE = 256  # samples that may wait for the consumer
_ALL_SILENT_S = 30.0  # if no server has delivered a sample for this long, all are assumed to be failing
_MAX_OUTAGE_S = 300.0  # the run fails when no server has answered for this long
_MAX_PARALLEL_CONNECTS = 32  # servers that are connected to at the same time


class LoadBalancer:
    """An `Engine` that distributes requests over several servers with the same model."""

    def __init__(self, engines: Sequence[OpenAIEngine]) -> None:
        """Take over the engines. If their models or kinds of server differ, close them and raise `ModelError`."""
        self._engines = engines
        first = engines[0].info
        for other in (engine.info for engine in engines[1:]):
            if replace(other, source=first.source) != first:
                self.close()
                raise ModelError(
                    f"the servers differ: {first.source} has {first.name} ({first.engine_version}), and {other.source} "
                    f"{other.name} ({other.engine_version})"
                )
        self.settings = engines[0].settings
        self.spending = engines[0].spending  # they share it
        self.info = replace(first, source=", ".join(engine.info.source for engine in engines))

    @property
    def prompt_choice(self) -> PromptChoice:
        choices = [engine.prompt_choice for engine in self._engines]  # only one may have refused chat prompts so far
        return WITHOUT_TEMPLATE if WITHOUT_TEMPLATE in choices else choices[0]

    def known_tokens(self, texts: Sequence[str]) -> list[str] | None:
        return self._engines[0].known_tokens(texts)

    def use_whole_context(self) -> None:
        for engine in self._engines:
            engine.use_whole_context()

    def can_continue(self, prompt: Prompt) -> bool:
        return self._engines[0].can_continue(prompt)

    def find_opening(self, prompt: Prompt, may_ask: bool) -> Opening | None:
        return self._engines[0].find_opening(prompt, may_ask)

    def fingerprint(self) -> JSONObject:
        """The first server's fingerprint. Raises `ModelError` if another server has other weights."""
        first, *others = (engine.fingerprint() for engine in self._engines)
        for engine, other in zip(self._engines[1:], others, strict=True):
            other.pop("path", None)  # each machine may keep the weights elsewhere
            if (comparison := compare_fingerprints(first, other)).match is Match.OTHER:
                sources = f"{engine.info.source} has other weights than {self._engines[0].info.source}"
                raise ModelError(f"the servers differ: {sources} ({comparison.observed})")
        return first

    @property
    def omitted_settings(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys(name for engine in self._engines for name in engine.omitted_settings))

    @property
    def outage_s(self) -> float | None:
        """For how long all servers have been down; ``None`` while one works."""
        outages = [seconds for engine in self._engines if (seconds := engine.outage_s) is not None]
        return min(outages) if len(outages) == len(self._engines) else None

    @property
    def capabilities(self) -> Capabilities:
        servers = [engine.capabilities for engine in self._engines]
        return replace(
            servers[0],
            lanes=sum(server.lanes for server in servers),
            context=min((server.context for server in servers if server.context is not None), default=None),
            tells_context_later=all(server.tells_context_later for server in servers),
            thinking_opened=next(filter(None, (server.thinking_opened for server in servers)), None),
        )

    def reply(self, requests: Iterable[Request], cancel: threading.Event) -> Iterator[Reply]:
        yield from Dispatcher(self._engines, requests, cancel, are_servers=True).samples()

    def close(self) -> None:
        for engine in self._engines:
            engine.close()


def open_load_balancer(open_one: Callable[[Address], OpenAIEngine], addresses: Sequence[Address]) -> LoadBalancer:
    """Open an engine for each address. Servers that do not answer are left out, unless none does."""
    engines: list[OpenAIEngine] = []
    errors: list[ModelError] = []
    with ThreadPoolExecutor(_MAX_PARALLEL_CONNECTS) as threads:
        for future in [threads.submit(open_one, address) for address in addresses]:
            try:
                engines.append(future.result())
            except ModelError as error:
                errors.append(error)
    if not engines:
        raise errors[0]
    for failure in errors:
        _log.warning("left out: %s", failure)
    return LoadBalancer(engines)


class _Replier(Protocol):
    def reply(self, requests: Iterable[Request], cancel: threading.Event) -> Iterator[Reply]: ...


class Dispatcher:
    """Distributes one iterable of requests over servers, with a thread for each.

    It treats the replicas of a local engine alike, except that it does not wait for a failed one to come back.
    """

    def __init__(
        self, engines: Sequence[_Replier], requests: Iterable[Request], cancel: threading.Event, *, are_servers: bool
    ) -> None:
        self._are_servers = are_servers
        self._engines = engines
        self._requests = split_requests(requests, lambda: _SAMPLES_PER_REQUEST)
        self._stopped = _LinkedEvent(cancel)
        self._unassigned: list[Request] = []  # requeued after a failure, or waiting for a particular server
        self._healthy_engines = list(engines)  # the servers that have not failed
        self._is_finished = False
        # the samples that each server is working on
        self._pending: dict[_Replier, dict[SampleKey, Request]] = {engine: {} for engine in engines}
        self._condition = threading.Condition()
        self._last_sample = time.monotonic()  # when any server last delivered a sample
        self._results: queue.Queue[Reply | BaseException | None] = queue.Queue(_QUEUE_SIZE)

    def samples(self) -> Iterator[Reply]:
        threads = [start_thread("server", partial(self._serve, engine), self._put) for engine in self._engines]
        active_threads = len(threads)
        failure: EngineError | None = None
        try:
            while active_threads:
                try:
                    item = self._results.get(timeout=POLL_S)
                except queue.Empty:
                    if self._stopped.is_set():
                        return
                    continue
                if isinstance(item, Reply):
                    yield item
                    continue
                active_threads -= 1  # any other item is the last one of a server's thread
                if isinstance(item, EngineError):
                    failure = item
                    if active_threads and not isinstance(item, GenerationStopped):
                        others = "servers" if self._are_servers else "replicas"
                        _log.warning("%s; the other %s continue without it", first_line(item), others)
                elif item is not None:
                    raise item
            if failure is not None and self._unassigned:
                raise failure
        finally:
            self._stopped.set()
            join_threads(threads)  # their cancelled requests correct their bookings

    def _serve(self, engine: _Replier) -> None:
        """Send requests to one server until none is left."""
        try:
            while self._wait_for_request(engine):
                try:
                    self._generate_on(engine)
                except GenerationStopped:
                    raise
                except EngineError:
                    # Drop this server if others answer. If none does, retry until the outage has lasted too long.
                    silent_s = time.monotonic() - self._last_sample
                    if not (self._are_servers and _ALL_SILENT_S < silent_s < _MAX_OUTAGE_S):
                        raise
                finally:
                    self._requeue(engine)
        finally:
            with self._condition:
                self._healthy_engines.remove(engine)
                self._condition.notify_all()

    def _generate_on(self, engine: _Replier) -> None:
        for sample in engine.reply(self._assigned_requests(engine), self._stopped):
            self._last_sample = time.monotonic()
            self._put(sample)
            with self._condition:
                del self._pending[engine][sample.key]
                self._condition.notify_all()

    def _requeue(self, engine: _Replier) -> None:
        with self._condition:
            pending = self._pending[engine].values()
            self._unassigned += map(_with_running_answer, pending) if self._are_servers else pending
            self._pending[engine].clear()
            self._condition.notify_all()

    def _wait_for_request(self, engine: _Replier) -> bool:
        """Wait for an unassigned request, and return False if there will be none.

        This waits as long as other servers have pending samples, because those servers may fail.
        """
        with self._condition:
            while not (self._stopped.is_set() or self._is_finished):
                if (request := self._take_request(engine)) is not None and request is not NOTHING_YET:
                    self._unassigned.append(request)  # put it back; `_assigned_requests` takes it from there
                    return True
                # All servers stop together, because a conversation's next request may be for any of them.
                self._is_finished = not (self._unassigned or any(self._pending.values()))
                if self._is_finished:
                    self._condition.notify_all()
                else:
                    self._condition.wait(POLL_S)
        return False

    def _take_request(self, engine: _Replier) -> Request | None:
        """The next request for one server; `NOTHING_YET` or ``None`` if there is none. The caller holds the lock."""
        for index in reversed(range(len(self._unassigned))):
            if self._may_answer(engine, self._unassigned[index]):
                return self._unassigned.pop(index)
        for request in self._requests:
            if self._may_answer(engine, request):
                return request
            self._unassigned.append(request)
            self._condition.notify_all()
        return None

    def _may_answer(self, engine: _Replier, request: Request) -> bool:
        """A conversation stays with the server that has its earlier turns in its cache, unless that server failed."""
        lane = request.prompt.lane  # the index of the prompt's conversation, if it is part of one
        home_engine = engine if lane is None else self._engines[lane % len(self._engines)]
        return home_engine is engine or home_engine not in self._healthy_engines

    def _assigned_requests(self, engine: _Replier) -> Iterator[Request]:
        """Yield requests for one server, and record each of their samples as pending."""
        while True:
            with self._condition:
                request = self._take_request(engine)
                if request is None:
                    return
                for index in request.indices:
                    self._pending[engine][request.prompt.id, index] = Request(request.prompt, index, 1)
            yield request

    def _put(self, item: Reply | BaseException | None) -> None:
        while not self._stopped.is_set():
            with suppress(queue.Full):
                self._results.put(item, timeout=POLL_S)
                return


def _with_running_answer(request: Request) -> Request:
    """The request for one sample, with what a failed server has written of it."""
    prompt = request.prompt
    if prompt.running is None or prompt.tools:
        return request
    stopped = prompt.running.so_far((prompt.id, request.first_index))
    if stopped is None or stopped.n_tokens < prompt.written_tokens + MIN_KEPT_TOKENS:
        return request
    return replace(request, prompt=replace(prompt, written=as_written(stopped)))


class _LinkedEvent(threading.Event):
    """An event that also counts as set while the event `other` is set."""

    def __init__(self, other: threading.Event) -> None:
        super().__init__()
        self._other = other

    def is_set(self) -> bool:
        return super().is_set() or self._other.is_set()
