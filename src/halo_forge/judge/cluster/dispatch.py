"""`ClusterVerifier`: a verifier whose samples are judged on other machines.

A "judge" here is one remote process; a machine may have several. Queued samples are sent in batches, two per judge
at a time, so that no judge idles. The samples of a lost judge are requeued. New judges get work within seconds.

`verify` puts a sample into the queue. `open`, and later `_watch`, start a `_run_judge` thread for each new judge. That
thread starts two `_feed` threads, which take batches from the queue and set their verdicts.
"""

from __future__ import annotations

import itertools
import logging
import queue
import threading
import time
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from concurrent.futures import CancelledError, Future, InvalidStateError
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import NamedTuple, Protocol

from halo_forge._util.processes.threads import start_daemon
from halo_forge.errors import (
    Cancelled,
    ClusterLost,
    HaloForgeError,
    JudgeError,
    ToolchainError,
    first_line,
    stop_if_cancelled,
)
from halo_forge.types import JSONObject, Language, Problem, Sample, Turn, Verdict
from halo_forge.verifiers.base import Verifier
from halo_forge.verifiers.registry import judges_by_program

_log = logging.getLogger(__name__)

BATCHES_IN_FLIGHT = 2  # per judge
_MAX_LOST_JUDGES = 3  # a sample gets no verdict after this many judges were lost while judging it alone
_CHECK_EVERY_S = 2.0  # between checks for new judges, and between probes of one that does not answer
_POLL_S = 0.1  # how soon callers notice that the run was cancelled
_END_TIMEOUT_S = 2.0  # how long `close` waits for the threads
_GRACE_S = 5.0  # how long to wait for the other judges once the first one is ready
_BATCH_S = 1.0  # target duration of a batch; it is short because a lost batch has to be judged again
_MAX_BATCH = 32  # samples per batch; the overhead of a call is several times the cost of judging a short program
_WORKERS_PER_CPU = 4  # samples in flight for each CPU of the judges
_MIN_WORKERS, _MAX_WORKERS = 128, 512  # threads that wait for verdicts: enough for machines that join later
_MAX_CPUS = 256  # one process cannot keep more CPUs busy, so the rest are left to other runs


class JudgeLost(Exception):
    """A judge does not respond, so its samples have to go to other judges."""


class CpusBusy(Exception):
    """A judge cannot start, or take samples, because other work uses its CPUs."""


class SampleToJudge(NamedTuple):
    """A sample to send to a judge, with its earlier tries if there are any. The judge already has the problems."""

    sample: Sample
    history: tuple[Turn, ...] | None = None

    def problem(self, problems: Mapping[str, Problem]) -> Problem:
        """The sample's problem from `problems`, with the sample's earlier tries added."""
        problem = problems[self.sample.problem_id]
        return problem if self.history is None else problem.in_try(self.history)


class RemoteJudge(Protocol):
    """A process on another machine that judges batches of samples."""

    machine: str  # the name of the machine on which it runs
    cpus: int  # its number of CPUs, which is how many samples it judges at the same time

    def open(self) -> str:
        """Prepare the judge for work, and return its sandbox tier (the kind of isolation, such as ``strict``).

        Raises:
            HaloForgeError: this machine must not judge; the message is shown after the machine's name.
            JudgeLost: the judge no longer answers.
            CpusBusy: other work uses its CPUs.
        """

    def judge(self, answers: Sequence[SampleToJudge]) -> list[Verdict]:
        """Judge a batch. Raises `JudgeLost` or `CpusBusy`, like `open`."""

    def is_reachable(self) -> bool | None:
        """Probe a judge that was lost, and return whether it can judge again; ``None`` if that is not known yet."""

    def close(self) -> None:
        """Release the judge's CPUs, so that `Cluster.new_judges` returns another judge for them."""


class Cluster(Protocol):
    """The machines of a run."""

    description: JSONObject  # what the result records of the cluster, apart from its machines

    def new_judges(self) -> Iterable[RemoteJudge]:
        """Judges for the CPUs that have no judge yet, for example because a machine has joined.

        Each is started when it is taken from the iterator. Raises `ClusterLost` if there will never be a judge again.
        """


@dataclass(slots=True)
class _QueuedSample:
    answer: SampleToJudge
    verdict: Future[Verdict]
    send_alone: bool = False  # set when a judge was lost while judging this sample, which may have been the cause
    lost_machines: list[str] = field(default_factory=list)  # machines lost while judging only this sample


class ClusterVerifier:
    """Judges with all machines of `cluster`. Callers of `verify` wait for their verdict.

    Attributes:
        by_program: whether verdicts depend only on the extracted program (see `judges_by_program`).
        tiers: the kinds of sandbox that the judges use, such as ``strict``.
    """

    chooses_readings = True  # each judge has the whole problem, with its `Problem.other_readings`

    def __init__(self, inner: Verifier, cluster: Cluster, cancel: threading.Event) -> None:
        """`inner` is the local verifier. When `open` starts the judges, each of them opens an identical one."""
        self.name = inner.name
        self.languages = inner.languages
        self.by_program = judges_by_program(inner)
        self.tiers: set[str] = set()
        self._inner = inner
        self._cluster = cluster
        self._cancel = cancel
        self._closed = threading.Event()
        self._queue: queue.SimpleQueue[_QueuedSample | None] = queue.SimpleQueue()  # `None` wakes a thread at the end
        self._watcher = threading.Thread(target=self._watch, name="halo-forge-cluster", daemon=True)
        self._threads: list[threading.Thread] = []  # one for each judge that was started
        self._cluster_lost_reason: str | None = None  # set if the whole cluster was lost
        self._pending: set[Future[Verdict]] = set()
        self._changed = threading.Condition()  # guards everything below
        self._starting: set[RemoteJudge] = set()
        self._ready: set[RemoteJudge] = set()
        self._suspected_lost: set[RemoteJudge] = set()  # these get no samples until they respond again
        self._saw_busy_cpus = False  # whether a judge could not start because no CPUs were free
        self._busy_failures = Counter[str]()  # judges that did not start because their CPUs were busy, by machine
        self._batch_sizes: dict[RemoteJudge, int] = {}  # how many samples each judge finishes in `_BATCH_S`
        self._samples_by_machine: dict[str, int] = {}
        self._last_warnings: dict[str, str] = {}  # by machine, so that its judges do not repeat a warning

    def open(self) -> None:
        """Start the judges, and return when all are ready, or some seconds after the first one.

        Raises:
            ToolchainError: no machine can judge.
            Cancelled: the run was cancelled.
        """
        while not self._ready:
            self._saw_busy_cpus = False
            self._start_new_judges()
            with self._changed:
                while self._starting and not (self._ready or self._cancel.is_set()):
                    self._changed.wait(_POLL_S)
            stop_if_cancelled(self._cancel)
            if not self._ready and not self._saw_busy_cpus:  # busy CPUs may become free, so then we try again
                raise ToolchainError("no machine of the cluster can judge; the lines above say why")
        with self._changed:
            self._changed.wait_for(lambda: not self._starting, _GRACE_S)
        self._watcher.start()

    def close(self) -> None:
        """Stop all judges and threads, so that none of them calls Ray after the run has left the cluster."""
        self._closed.set()
        if self._watcher.is_alive():
            self._watcher.join()
        with self._changed:
            judges = self._ready | self._starting
        for judge in judges:  # closing a judge interrupts its current work
            judge.close()
            for _ in range(BATCHES_IN_FLIGHT):
                self._queue.put(None)
        end = time.monotonic() + _END_TIMEOUT_S
        for thread in self._threads:
            thread.join(max(0.0, end - time.monotonic()))

    @property
    def workers(self) -> int:
        """How many samples should be in flight at once to keep the cluster busy."""
        return min(_MAX_WORKERS, max(_MIN_WORKERS, _WORKERS_PER_CPU * self._cpu_count()))

    def description(self) -> JSONObject:
        """The cluster for the result file, with the number of samples that each machine has judged in this session."""
        with self._changed:
            return {**self._cluster.description, "machines": dict(sorted(self._samples_by_machine.items()))}

    def reset_counts(self) -> None:
        """Leave what was judged so far out of the `description`."""
        with self._changed:
            self._samples_by_machine.clear()

    def prepare(self, languages: frozenset[Language]) -> Mapping[str, str]:
        """Return the local tool versions. Machines with other versions are left out."""
        return self._inner.prepare(languages)

    def verify(self, problem: Problem, sample: Sample) -> Verdict:
        """Have a machine of the cluster judge one sample, and wait for the verdict."""
        sample = replace(sample, episode=None)  # the agent's transcript is large, and no verifier reads it
        history = problem.history if problem.wants_errors else None  # `Problem.in_try` sets both again on the judge
        queued = _QueuedSample(SampleToJudge(sample, history), Future())
        self._pending.add(queued.verdict)
        self._queue.put(queued)
        try:
            return queued.verdict.result()
        except CancelledError:
            self.check_connection()
            raise Cancelled("stopped") from None
        finally:
            self._pending.discard(queued.verdict)

    def check_connection(self) -> None:
        """Raise `ClusterLost` if there will never be a judge again."""
        if self._cluster_lost_reason is not None:
            raise ClusterLost(self._cluster_lost_reason)

    def usable_judges(self) -> list[RemoteJudge]:
        """The judges that are ready, and are not suspected to be lost."""
        with self._changed:
            return list(self._ready - self._suspected_lost)

    def suspect(self, judge: RemoteJudge, error: JudgeLost) -> None:
        """Mark all judges on this judge's machine as possibly lost. They get no work until they respond again."""
        with self._changed:
            if judge not in self._ready:  # its machine may have a new judge by now
                return
            self._suspected_lost |= {other for other in self._ready if other.machine == judge.machine}
        self._warn(judge, f"was lost ({first_line(error)}); others take over its work")

    def _cpu_count(self) -> int:
        with self._changed:
            return sum(judge.cpus for judge in self._ready | self._starting)

    def _watch(self) -> None:
        """Start judges on machines that join, and cancel all pending verdicts once the run has to end."""
        checked_at, had_judges = time.monotonic(), True
        while not self._closed.wait(_POLL_S):
            if self._cancel.is_set() or self._cluster_lost_reason is not None:
                for verdict in tuple(self._pending):
                    verdict.cancel()
            elif time.monotonic() - checked_at > _CHECK_EVERY_S:
                checked_at = time.monotonic()
                try:
                    self._start_new_judges()
                except ClusterLost as error:
                    self._cluster_lost_reason = str(error)
                    continue
                except Exception:  # raised by the cluster's library; the next check may succeed
                    _log.debug("checking for new machines failed", exc_info=True)
                has_judges = bool(self.usable_judges())
                if had_judges and not has_judges:
                    _log.warning("no machine is left to judge; the run waits for one, and Ctrl-C keeps what is judged")
                had_judges = has_judges

    def _start_new_judges(self) -> None:
        judges = iter(self._cluster.new_judges())
        while self._cpu_count() < _MAX_CPUS and (judge := next(judges, None)) is not None:
            with self._changed:
                self._starting.add(judge)
            thread = start_daemon("judge", self._run_judge, judge)
            self._threads = [*(other for other in self._threads if other.is_alive()), thread]

    def _run_judge(self, judge: RemoteJudge) -> None:
        """Open a judge, and send it batches until it is lost."""
        is_ready = self._open_judge(judge)
        with self._changed:
            self._starting.discard(judge)
            if is_ready:
                self._ready.add(judge)
                self._last_warnings.pop(judge.machine, None)
            self._changed.notify_all()
        if not is_ready:
            return
        feeders = [start_daemon("feeder", self._feed, judge) for _ in range(BATCHES_IN_FLIGHT)]
        for feeder in feeders:
            feeder.join()
        with self._changed:
            self._ready.discard(judge)
            self._suspected_lost.discard(judge)
            self._batch_sizes.pop(judge, None)
        judge.close()

    def _open_judge(self, judge: RemoteJudge) -> bool:
        """Open a judge, and return whether it is ready. Closing a failed judge lets the cluster offer it again."""
        try:
            self.tiers.add(self._open_when_free(judge))
        except HaloForgeError as error:
            self._warn(judge, f"is left out: {error}")
            return False  # not closed, so it is never retried
        except CpusBusy:
            self._saw_busy_cpus = True
        except Exception as error:
            self._warn(judge, f"cannot judge: {first_line(error)}")
        else:
            return True
        judge.close()
        return False

    def _open_when_free(self, judge: RemoteJudge) -> str:
        """Open a judge, and keep waiting while its machine is busy: a replacement would have to wait all over again.

        We give up on the judge only if the cluster has more CPUs than this run uses, so that other CPUs may be free.
        Each time that happens on a machine, its next judge waits one round longer.
        """
        for rounds_waited in itertools.count():
            with suppress(CpusBusy):
                return judge.open()
            if not self._ready:
                self._warn(judge, "is busy with other work; the run starts when CPUs are free")
            has_alternatives = self._cpu_count() >= _MAX_CPUS and rounds_waited >= self._busy_failures[judge.machine]
            if has_alternatives or self._closed.wait(_CHECK_EVERY_S):
                break
        self._busy_failures[judge.machine] += 1
        raise CpusBusy

    def _warn(self, judge: RemoteJudge, message: str) -> None:
        with self._changed:
            is_repeat = self._last_warnings.get(judge.machine) == message
            self._last_warnings[judge.machine] = message
        if not is_repeat:
            _log.warning("%s %s", judge.machine, message)

    def _feed(self, judge: RemoteJudge) -> None:
        """Send batches to a judge, one after another, until it is lost permanently."""
        while not self._closed.is_set():
            if judge in self._suspected_lost:
                if (is_reachable := judge.is_reachable()) is None:  # not known yet
                    self._closed.wait(_CHECK_EVERY_S)
                    continue
                if not is_reachable:
                    return
                self._suspected_lost.discard(judge)
            batch = self._next_batch(judge)
            if judge in self._suspected_lost:  # its machine was lost meanwhile
                self._requeue(batch)
            elif batch:
                self._judge_batch(judge, batch)

    def _judge_batch(self, judge: RemoteJudge, batch: Sequence[_QueuedSample]) -> None:
        started = time.monotonic()
        try:
            verdicts = judge.judge([queued.answer for queued in batch])
        except CpusBusy:
            self._requeue(batch)
            self._closed.wait(_CHECK_EVERY_S)
        except JudgeLost as error:
            if self._closed.is_set() or self._cancel.is_set():
                return
            self.suspect(judge, error)
            self._requeue_lost(batch, judge)
        except JudgeError as error:
            self._fail(batch, str(error))
        except Exception as error:  # our own bug; another judge would hit it too
            _log.debug("a batch for %s failed", judge.machine, exc_info=True)
            self._fail(batch, f"{type(error).__name__}: {first_line(error)}")
        else:
            rate = len(batch) / max(time.monotonic() - started, 0.001)
            with self._changed:
                self._batch_sizes[judge] = max(1, min(_MAX_BATCH, int(_BATCH_S * rate)))
                self._samples_by_machine[judge.machine] = self._samples_by_machine.get(judge.machine, 0) + len(batch)
            for queued, verdict in zip(batch, verdicts, strict=True):
                with suppress(InvalidStateError):  # the run was cancelled
                    queued.verdict.set_result(verdict)

    def _next_batch(self, judge: RemoteJudge) -> list[_QueuedSample]:
        """The next batch of samples for `judge`; empty if none are waiting.

        A batch is never more than a fair share, so that no judge is idle while others have the last samples.
        """
        batch: list[_QueuedSample] = []
        max_size = 1
        with suppress(queue.Empty):
            while len(batch) < max_size:
                queued = self._queue.get(timeout=0.0 if batch else _CHECK_EVERY_S)  # wait only for the first sample
                if queued is None:  # put there by `close`
                    break
                if batch and queued.send_alone:  # leave it for a batch of its own
                    self._queue.put(queued)
                    break
                batch.append(queued)
                if not queued.send_alone:  # otherwise `max_size` stays 1
                    # The + 1 leaves one share in the queue, for the next judge that finishes.
                    fair_share = len(self._pending) // (BATCHES_IN_FLIGHT * len(self._ready) + 1)
                    allowed_size = min(fair_share, self._batch_sizes.get(judge, 1))
                    max_size = max(max_size, allowed_size)
        return batch

    def _requeue(self, batch: Iterable[_QueuedSample]) -> None:
        for queued in batch:
            self._queue.put(queued)

    def _requeue_lost(self, batch: Iterable[_QueuedSample], judge: RemoteJudge) -> None:
        """Queue the samples of a lost judge again. A sample that seems to crash every judge fails instead."""
        for queued in batch:
            if queued.send_alone:  # the first loss does not count: another sample of its batch may have caused it
                queued.lost_machines.append(judge.machine)
            queued.send_alone = True
            if len(queued.lost_machines) < _MAX_LOST_JUDGES:
                self._queue.put(queued)
            else:
                self._fail([queued], f"machines were lost while they judged it: {', '.join(queued.lost_machines)}")

    def _fail(self, batch: Iterable[_QueuedSample], why: str) -> None:
        for queued in batch:
            with suppress(InvalidStateError):
                queued.verdict.set_exception(JudgeError(why))
