"""Runs generation and judging at the same time.

One thread generates and several threads judge. A bounded queue connects them, so that programs are compiled and run
while the next ones are still being generated. Every text and every verdict is stored immediately.

Identical programs for the same problem are judged once. Later samples with that program take the stored verdict, even
if it is from an earlier session. A judge error is never reused: the next sample with that program is judged anew.

A stop withdraws the latest failures, because the same signal may have reached a part of those programs first.

Limits: sampling, judging and showing progress are left to the objects that the caller passes in.
"""

from __future__ import annotations

import logging
import queue
import threading
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import nullcontext, suppress
from dataclasses import dataclass, field, replace
from itertools import groupby
from typing import NamedTuple, Protocol
from weakref import WeakValueDictionary

from halo_forge.errors import Cancelled, EngineError, GenerationStopped, UserError
from halo_forge.models.base import GenerationRequest, Sampler, generate_requested
from halo_forge.store import GeneratedSample, JudgedSample, RunStore, Times
from halo_forge.types import Anomaly, Outcome, Problem, Sample, SampleKey, Turn, Verdict
from halo_forge.verifiers.base import Verifier
from halo_forge.verifiers.missing_tools import excused
from halo_forge.verifiers.verdict import judge, why_unanswered

_log = logging.getLogger(__name__)

_QUEUE_SIZE = 256  # generated samples that may wait in memory; their texts are short
_POLL_S = 0.1  # how soon a thread notices that the run was cancelled
_BEFORE_STOP_S = 2.0  # a failure this long before a stop coincides with it


class _StoredFailure(NamedTuple):
    stored_at: float
    offset: int
    key: SampleKey


class Observer(Protocol):
    """Is notified of each generated or judged sample. Several threads call it, so it must be fast and thread-safe."""

    def generated(self, sample: Sample) -> None:
        """A model finished a sample."""

    def judged(self, sample: Sample, verdict: Verdict) -> None:
        """A verdict was reached and stored."""

    def withdrawn(self, count: int) -> None:
        """A stop has removed this many verdicts of this session from the store."""


@dataclass(slots=True)
class Pipeline:
    """Judges samples, and generates new ones at the same time. Each object runs once.

    Attributes:
        workers: how many samples are judged at once.
        cancel: set by the caller to stop the run; `run` then raises `Cancelled`.
        digest: hashes a sample's program, so that identical programs are judged once. ``None`` judges every sample.
        history: the earlier tries of a sample, in a run with several tries.
        screened: gives a problem its `Problem.fault`, if that is found only when its first sample is judged.
        excuses_missing_tools: see `RunPolicy`.
        is_published: whether the problems are those of a named set; see `excused`.
    """

    verifier: Verifier
    problems: dict[str, Problem]
    store: RunStore
    observer: Observer
    workers: int
    cancel: threading.Event
    digest: Callable[[Problem, Sample], str | None] | None = None
    history: Callable[[Sample], tuple[Turn, ...]] | None = None
    screened: Callable[[Problem], Problem] | None = None
    excuses_missing_tools: bool = True
    is_published: bool = False
    _queue: queue.Queue[GeneratedSample] = field(default_factory=lambda: queue.Queue(_QUEUE_SIZE), init=False)
    _generating: threading.Event = field(default_factory=threading.Event, init=False)
    _error: BaseException | None = field(default=None, init=False)  # stops all threads
    _engine_error: EngineError | None = field(default=None, init=False)
    _lock: threading.Lock = field(default_factory=threading.Lock, init=False)
    _latest_failures: deque[_StoredFailure] = field(default_factory=deque, init=False)
    # One lock per program digest. An entry disappears when no thread uses it.
    _program_locks: WeakValueDictionary[str, threading.Lock] = field(default_factory=WeakValueDictionary, init=False)

    def run(self, backlog: Iterable[GeneratedSample], generate: Callable[[], Iterator[Sample]] | None = None) -> None:
        """Judge `backlog` and everything that `generate` yields. Returns when all samples are judged.

        Raises:
            Cancelled: `cancel` was set.
            EngineError: generation failed. Everything generated before is judged.
            StoreError: a result could not be stored.
        """
        backlog = iter(backlog)  # all threads take from one iterator
        threads = [threading.Thread(target=self._judge_all, args=(backlog,), daemon=True) for _ in range(self.workers)]
        if generate is not None:
            self._generating.set()
            threads.append(threading.Thread(target=self._generate_all, args=(generate,), daemon=True))
        try:
            for thread in threads:
                thread.start()
        except RuntimeError:
            self._error = UserError(f"the system refuses {self.workers} threads for judging; give fewer [[--workers]]")
        for thread in threads:
            while thread.is_alive():  # join() without a timeout would block signals
                self._forget_old_failures()
                thread.join(_POLL_S)

        if self.cancel.is_set() and self._latest_failures:
            self.store.withdraw_verdicts({failure.offset: failure.key for failure in self._latest_failures})
            self.observer.withdrawn(len(self._latest_failures))
        if self._error is None and self.cancel.is_set():  # Ctrl-C may also be why the engine failed
            raise Cancelled("stopped")
        if (error := self._error or self._engine_error) is not None:
            raise (error.user_error or error) if isinstance(error, GenerationStopped) else error

    def _forget_old_failures(self) -> None:
        failures, oldest = self._latest_failures, time.monotonic() - _BEFORE_STOP_S
        while failures and failures[0].stored_at < oldest and not self.cancel.is_set():
            failures.popleft()

    def _stopped(self) -> bool:
        return self._error is not None or self.cancel.is_set()

    def _generate_all(self, generate: Callable[[], Iterator[Sample]]) -> None:
        started = time.time()
        try:
            for sample in map(self._marked_if_redrawn, generate()):
                times = Times(generation_started_at=started, generated_at=time.time())
                self.store.add_generated(sample, times)
                self.observer.generated(sample)
                if not self._put(GeneratedSample(sample, times)):
                    return
        except EngineError as error:
            self._engine_error = error  # samples generated so far can still be judged
        except BaseException as error:
            self._error = self._error or error
        finally:
            self._generating.clear()

    def _marked_if_redrawn(self, sample: Sample) -> Sample:
        """The engine knows only of the answers that broke off in this session."""
        anomalies = sample.anomalies or ()
        lacks_mark = sample.key in self.store.broken_keys and Anomaly.REDRAWN not in anomalies
        return replace(sample, anomalies=(*anomalies, Anomaly.REDRAWN)) if lacks_mark else sample

    def _put(self, generated: GeneratedSample) -> bool:
        while not self._stopped():
            with suppress(queue.Full):
                self._queue.put(generated, timeout=_POLL_S)
                return True
        return False

    def _take(self, backlog: Iterator[GeneratedSample]) -> GeneratedSample | None:
        """The next sample to judge. New samples come first, so that the model never waits for the backlog."""
        while not self._stopped():
            still_generating = self._generating.is_set()  # read before the queue, so that the last sample is not missed
            with suppress(queue.Empty):
                return self._queue.get_nowait()
            with self._lock:
                waiting = next(backlog, None)
            if waiting is not None:
                return waiting
            if not still_generating:
                return None
            with suppress(queue.Empty):
                return self._queue.get(timeout=_POLL_S)
        return None

    def _judge_all(self, backlog: Iterator[GeneratedSample]) -> None:
        try:
            while (generated := self._take(backlog)) is not None:
                self._judge(generated)
        except BaseException as error:
            self._error = self._error or error

    def _judge(self, generated: GeneratedSample) -> None:
        sample = generated.sample
        problem = self.problems[sample.problem_id]
        if self.screened is not None:
            problem = self.screened(problem)
        if self.history is not None:
            problem = problem.in_try(self.history(sample))
        digest = self._digest(problem, sample)
        with self._lock:
            lock = nullcontext() if digest is None else self._program_locks.setdefault(digest, threading.Lock())
        with lock:
            started = time.time()
            start_s = time.monotonic()
            earlier_verdict = None if digest is None else self.store.find_verdict(digest)
            if earlier_verdict is None:
                verdict = replace(judge(self.verifier, problem, sample), program=digest, same_as=None)
                if self.excuses_missing_tools:
                    verdict = excused(problem, sample, verdict, is_published=self.is_published)
            else:
                wall_s = time.monotonic() - start_s
                verdict = replace(earlier_verdict, index=sample.index, wall_s=wall_s, same_as=earlier_verdict.index)
            times = replace(generated.times, judging_started_at=started, judged_at=time.time())
            offset = self.store.add_judged(sample, verdict, times)
        if verdict.score == 0 and verdict.outcome is not Outcome.NO_CODE:
            self._latest_failures.append(_StoredFailure(time.monotonic(), offset, sample.key))
        self.observer.judged(sample, verdict)

    def _digest(self, problem: Problem, sample: Sample) -> str | None:
        if self.digest is None or problem.fault is not None or why_unanswered(problem, sample) is not None:
            return None  # an unanswered sample must not share the verdict of a real answer with the same text
        try:
            return self.digest(problem, sample)
        except Exception:  # a bug in halo-forge; judging the sample will hit it too, and report it
            _log.debug("no digest of %s #%d", problem.id, sample.index, exc_info=True)
            return None


def missing_requests(problems: Iterable[Problem], samples: int, store: RunStore) -> Iterator[GenerationRequest]:
    """The samples that still have to be generated, problem by problem; see `missing_among`."""
    for problem in problems:
        yield from missing_among(problem, range(samples), store)


def missing_among(problem: Problem, indices: range, store: RunStore) -> Iterator[GenerationRequest]:
    """Those of these samples that are not stored, as ranges of consecutive indices, and each cut one by itself."""
    # Check `waiting_keys` first: another thread may move a sample from there to `judged_keys` between the checks.
    keys = ((problem.id, index) for index in indices)
    for is_stored, group in groupby(keys, lambda key: key in store.waiting_keys or key in store.judged_keys):
        if is_stored:
            continue
        for cut, same_start in groupby(group, store.cut.get):
            missing = [index for _, index in same_start]
            yield GenerationRequest(problem, missing[0], len(missing), cut)


def generate_missing(
    sampler: Sampler, problems: Iterable[Problem], samples: int, store: RunStore, cancel: threading.Event
) -> Iterator[Sample]:
    """Have `sampler` generate all missing samples; see `generate_requested`."""
    return generate_requested(sampler, missing_requests(problems, samples, store), cancel)


def with_unjudgeable(
    judged: Iterable[JudgedSample], problems: Iterable[Problem], samples: int
) -> Iterator[JudgedSample]:
    """`judged`, with a judge error for each sample of a problem that cannot be judged.

    Such samples are neither generated nor stored, so they are generated once their problem is fixed.
    """
    reason_by_problem = {problem.id: problem.fault for problem in problems if problem.fault is not None}
    yield from (stored for stored in judged if stored.sample.problem_id not in reason_by_problem)
    for name, reason in reason_by_problem.items():
        for index in range(samples):
            sample = Sample(name, index, "", n_tokens=0, prompt_tokens=0, think_tokens=0)
            yield JudgedSample(sample, Verdict(name, index, Outcome.JUDGE_ERROR, compiled=None, detail=reason), Times())
