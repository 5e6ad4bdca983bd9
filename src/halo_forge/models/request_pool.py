"""Run several requests concurrently for a single consumer, in threads or as tasks of an event loop.

The consumer itself takes and starts requests, when it asks for a sample and enough slots are free. So a slow consumer
slows the engine down, and only the consumer's thread uses the iterable of requests. `ThreadRequestPool` starts a
request only after the previous one has started to answer, so that one prompt is processed at a time.

Limits: a thread cannot be stopped during a call that does not return. Such a thread is a daemon thread, and is
abandoned after one second.
"""

from __future__ import annotations

import asyncio
import queue
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Coroutine, Generator, Iterable, Iterator
from concurrent.futures import Future, wait
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from halo_forge._util.processes.threads import start_daemon
from halo_forge.errors import GenerationStopped
from halo_forge.models.messages import Reply, Request, ready_request

POLL_S = 0.1  # interval at which `cancel` and the requests are checked while no sample is finished
JOIN_TIMEOUT_S = 1.0  # how long to wait for threads and tasks to end


def start_thread(
    name: str, work: Callable[[], None], report: Callable[[BaseException | None], None]
) -> threading.Thread:
    """Start a thread that does `work`, and then reports its exception or ``None``."""

    def run() -> None:
        try:
            work()
        except BaseException as error:  # raised again in the consumer's thread
            report(error)
        else:
            report(None)

    return start_daemon(name, run)


def join_threads(threads: Iterable[threading.Thread]) -> None:
    """Wait for threads that were told to stop, and abandon those that take too long."""
    deadline = time.monotonic() + JOIN_TIMEOUT_S
    for thread in threads:
        thread.join(max(0.0, deadline - time.monotonic()))


@dataclass(eq=False)
class RequestPool(ABC):
    """Runs `requests` with at most `slots` concurrent samples. No request may ask for more than `slots` samples."""

    _requests: Iterator[Request]
    _slots: int
    _cancel: threading.Event

    def __post_init__(self) -> None:
        self._next_request: Request | None = None  # taken already, but too large for the free slots
        self._in_prefill = False  # whether a thread is still processing its prompt
        self._ended = threading.Event()  # the consumer stopped iterating, or a request failed
        self._done: queue.SimpleQueue[Reply | BaseException | None] = queue.SimpleQueue()  # `None` wakes the consumer
        self._running_samples = 0

    def samples(self, holds_back: threading.Event | None = None) -> Generator[Reply, None, None]:
        """Yield each sample as soon as it is finished. Errors of the engine and of `requests` are raised here.

        `GenerationStopped` is raised only after the running samples, which are paid for. While `holds_back` is set,
        no request starts, so the samples end with the running ones.
        """
        stopped: GenerationStopped | None = None
        try:
            while not self._cancel.is_set():
                try:
                    while stopped is None and not (holds_back and holds_back.is_set()) and self._start_next():
                        pass
                except GenerationStopped as error:  # `requests` may test the server
                    stopped = error
                if not self._running_samples:
                    if stopped is not None:
                        raise stopped
                    return
                item = self._next_item()
                if isinstance(item, GenerationStopped):
                    self._running_samples -= 1
                    stopped = item
                elif isinstance(item, BaseException):
                    raise item
                elif item is not None:
                    self._running_samples -= 1
                    yield item
        finally:
            self._ended.set()
            self._stop()

    @abstractmethod
    def _launch(self, request: Request) -> None:
        """Start a request. Its samples, or its exception, are put into ``_done``."""

    @abstractmethod
    def _stop(self) -> None:
        """Stop the requests that are in progress."""

    def _start_next(self) -> bool:  # returns whether a request was started
        if self._in_prefill or self._running_samples == self._slots:
            return False
        if self._next_request is None:
            self._next_request = ready_request(self._requests)
        request = self._next_request
        if request is None or self._running_samples + request.count > self._slots:
            return False
        self._next_request = None
        self._running_samples += request.count
        self._launch(request)
        return True

    def _next_item(self) -> Reply | BaseException | None:
        try:
            return self._done.get(timeout=POLL_S)
        except queue.Empty:
            return None


@dataclass(eq=False)
class ThreadRequestPool(RequestPool):
    """Runs each request in its own thread, for engines whose calls block."""

    _answer: Callable[[Request, ThreadRequestPool], None]  # calls the pool's `prefill_done`, `deliver` and `stopped`
    _threads: list[threading.Thread] = field(default_factory=list)

    def prefill_done(self) -> None:
        """Report that the prompt has been processed, so that the next request may start. Call it once."""
        self._in_prefill = False
        self._done.put(None)

    def deliver(self, sample: Reply) -> None:
        self._done.put(sample)

    def stopped(self) -> bool:
        """Whether a request should stop early, which is not an error."""
        return self._cancel.is_set() or self._ended.is_set()

    def _launch(self, request: Request) -> None:
        self._in_prefill = True
        self._threads = [thread for thread in self._threads if thread.is_alive()]
        self._threads.append(start_thread("request", partial(self._answer, request, self), self._done.put))

    def _stop(self) -> None:
        join_threads(self._threads)


class EventLoopThread:
    """An event loop in its own thread, for engines whose calls are coroutines."""

    def __init__(self) -> None:
        self.loop = asyncio.new_event_loop()
        self._thread = start_daemon("loop", self.loop.run_forever)

    def start[T](self, work: Coroutine[Any, Any, T]) -> Future[T]:
        return asyncio.run_coroutine_threadsafe(work, self.loop)

    def close(self, last: Coroutine[Any, Any, None] | None = None) -> None:
        """Cancel all tasks, run the cleanup coroutine `last`, and end the thread. May be called only once."""
        self.start(_cancel_other_tasks()).result()
        if last is not None:
            self.start(last).result()
        self.loop.call_soon_threadsafe(self.loop.stop)
        self._thread.join()
        self.loop.close()


async def _cancel_other_tasks() -> None:
    deadline = time.monotonic() + JOIN_TIMEOUT_S
    while tasks := asyncio.all_tasks() - {asyncio.current_task()}:  # a cancelled task may have started others
        for task in tasks:
            task.cancel()
        remaining_s = deadline - time.monotonic()
        if remaining_s <= 0:
            return
        await asyncio.wait(tasks, timeout=remaining_s)


@dataclass(eq=False)
class AsyncRequestPool(RequestPool):
    """Runs each request as a task. Prompts are not sent one at a time, because the server schedules them itself."""

    _loop: EventLoopThread
    _answer: Callable[[Request], Awaitable[Iterable[Reply]]]
    _tasks: set[asyncio.Task[None]] = field(default_factory=set)  # only the loop's thread uses it

    def _launch(self, request: Request) -> None:
        self._loop.loop.call_soon_threadsafe(self._start_task, request)

    def _start_task(self, request: Request) -> None:
        task = asyncio.create_task(self._run(request))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _run(self, request: Request) -> None:
        try:
            for sample in await self._answer(request):
                self._done.put(sample)
        except Exception as error:
            for _ in request.indices:
                self._done.put(error)

    def _stop(self) -> None:
        # A cancelled request corrects its booking, which must reach the run's files before they are closed.
        if self._running_samples and not self._loop.loop.is_closed():
            wait([self._loop.start(self._cancel_tasks())], JOIN_TIMEOUT_S)

    async def _cancel_tasks(self) -> None:
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
