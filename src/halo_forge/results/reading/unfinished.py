"""Reads a running or stopped run as a result that is marked as unfinished. It takes no lock, and writes nothing.

The samples that finish first are not typical: short episodes end before long ones. So the rates of a running run have
no intervals, and its first caveat says where the final rate can lie. Comparisons give no verdict on it. A stopped run
counts the finished beginning of its order (`halo_forge.store.order`), if that is long enough.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from halo_forge._util.privacy import without_home
from halo_forge.errors import ResultFileError, SampleFileError, StoreError, quote_path
from halo_forge.metrics import Metric
from halo_forge.problems.base import ProblemSet
from halo_forge.problems.jsonl import StoredProblem
from halo_forge.results.caveats.finding import find_caveats
from halo_forge.results.reading.run_state import state_of
from halo_forge.results.schema import CountedBeginning, Intervals, Result, RunState, Unfinished
from halo_forge.results.summary import Summary
from halo_forge.results.tries import tries_of, with_tries
from halo_forge.store import JudgedSample, RunFiles, Scope
from halo_forge.store.following import StoreFollower
from halo_forge.store.identity import earlier_times, stored_record
from halo_forge.store.lines import decode_as, decode_judged, intact_lines
from halo_forge.store.pending import PendingResult, ProblemFacts, read_pending
from halo_forge.store.record import ModelRecord, ProblemsRecord, RunRecord
from halo_forge.store.resume import peek
from halo_forge.types import CustomTest, Problem, SampleKey, SamplingOverrides
from halo_forge.types.project import Project, Tree


@dataclass(frozen=True, slots=True)
class Restart:
    """Signals that the run's files were rewritten. Discard all samples read so far; valid ones are yielded again."""


def stamp_of(path: Path) -> tuple[int, int, int] | None:
    """A file's inode, size and mtime, for detecting changes; ``None`` if the file is missing."""
    try:
        stat = os.stat(path)
    except FileNotFoundError:
        return None
    return stat.st_ino, stat.st_size, stat.st_mtime_ns


def is_running(result: Result) -> bool:
    """Whether a process was still working on the run when this result was read."""
    return result.unfinished is not None and result.unfinished.state is RunState.RUNNING


def read_unfinished(files: RunFiles) -> Result:
    """The partial result of the run in `files`. To poll a run repeatedly, use a `RunWatch`."""
    watch = RunWatch(files)
    watch.update()
    return watch.result()


class RunWatch:
    """Follows one run. After the first call, `read_new` and `update` read only what was added. Not thread-safe.

    Attributes:
        store: tracks the file offsets of the samples, and the episodes in progress. A `Restart` replaces it.
        state: see `state_of`, as of the last update. If it is ``None``, load the result file instead of calling
            `result`. `store` works for a finished run too.

    Raises:
        ResultFileError: from any method, if the run's files cannot be read.
    """

    def __init__(self, files: RunFiles) -> None:
        self.files = files
        self.state: RunState | None = None
        with self._reading():
            self._start()

    def _start(self) -> None:
        self._stamp = stamp_of(self.files.pending)  # a new session, which may request other samples, changes it
        record = stored_record(self.files)
        pending = read_pending(self.files.pending)
        self._pending, self._knows_tests = pending or _from_record(record, self.files), pending is not None
        lines = intact_lines(self.files.problems, partial(decode_as, StoredProblem))
        stored = {problem.id: problem for problem in lines}
        self._problems = {facts.id: _bare_problem(facts, stored.get(facts.id)) for facts in self._pending.problems}
        self._summary = Summary(self._pending.problems, earlier_times(record))
        self._run = RunRecord.of(self._pending.run)
        self._scope = Scope(self._problems, self._run.samples)
        self.store = StoreFollower(self.files, self._covers)

    def _covers(self, key: SampleKey) -> bool:
        is_covered = self._scope.has(key)
        self._summary.has_all_times &= is_covered  # as in a result file, a part of a run has no times
        return is_covered

    def read_new(self) -> Iterator[Restart | JudgedSample]:
        """Yield each sample that was judged since the last call. `store.judged` has its offset."""
        with self._reading():
            self.state = state_of(self.files)
            is_new_session = stamp_of(self.files.pending) not in (None, self._stamp)  # None: the run has no such file
            if is_new_session or self.store.is_outdated():
                self._start()
                yield Restart()
            for judged in self.store.read_new():
                self._summary.add(self._problems[judged.sample.problem_id], judged)
                yield judged

    def update(self) -> None:
        """Read what is new, for a caller that does not need each sample."""
        for _ in self.read_new():
            pass

    def result(self) -> Result:
        """The partial result as of the last update. This only reads files if the run is stopped or has tries."""
        pending = self._pending
        progress = Unfinished(
            state=self.state or RunState.STOPPED,
            judged=len(self.store.judged),
            wanted=pending.wanted,
            waiting=len(self.store.waiting),
            playing=len(self.store.playing),
            error=None if self.state is RunState.RUNNING else pending.error,
        )
        requested = max(progress.judged, pending.wanted or 0)
        metrics = [Metric.parse(name) for name in pending.metrics]
        summary, counted = self._beginning() or (self._summary, None)
        result = summary.result(
            pending.ks, self._run, requested, metrics=metrics, prices=pending.prices, beginning=counted
        )
        result = result.model_copy(update={"unfinished": progress})
        if not self._knows_tests:  # only the pending file says which problems have tests
            result = result.model_copy(update={"judged_by": None})
        no_problems = ProblemSet(name="", source="", problems=())  # their tests are known only in part
        result = result.with_caveats(find_caveats(result, no_problems, summary.findings))
        if result.max_tries > 1 and self.files.tries.exists():
            with self._reading(), contextlib.suppress(SampleFileError):  # a damaged line, which resuming drops
                result = with_tries(result, self._problems.values(), tries_of(result, self.files), pending.prices)

        counts = without_home(result.problems)  # as in a result file, so that the two can be paired
        intervals = Intervals() if counted is None else result.intervals
        return result.model_copy(update={"intervals": intervals, "problems": counts, "path": str(self.files.result)})

    def _beginning(self) -> tuple[Summary, CountedBeginning] | None:
        """The counts of a stopped run's finished beginning."""
        order, judged = self._pending.order, self.store.judged
        if self.state is not RunState.STOPPED or order is None:
            return None
        if (scope := order.beginning(judged)) is None or not order.is_enough(scope):
            return None

        summary, kept = Summary(self._pending.problems), sum(not scope.has(key) for key in judged)
        with self._reading():
            for sample in scope.of(intact_lines(self.files.samples, decode_judged), timed=False):
                summary.add(self._problems[sample.sample.problem_id], sample)
        return summary, CountedBeginning(set_size=len(order.problems), kept=kept, gap=scope.gap)

    @contextlib.contextmanager
    def _reading(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            path = quote_path(str(error.filename or self.files.result))
            raise ResultFileError(f"{path}: cannot be read: {error.strerror}") from None
        except StoreError:
            raise ResultFileError(f"{quote_path(str(self.files.run))} is damaged, so its run cannot be read") from None


def _bare_problem(facts: ProblemFacts, stored: StoredProblem | None) -> Problem:
    """What the run has stored of a problem. It lacks some details, so the final result may have other caveats."""
    has_no_stored_tests = stored is not None and not (stored.tests or stored.cases or stored.cases_left_out)
    if stored is None or facts.prompt_starts_program is None:  # a completion still ends with the tested function
        stored = StoredProblem(facts.id, "", facts.language, tests=None if facts.entry_point is None else "")
    return Problem(
        facts.id,
        stored.prompt,
        facts.language,
        tests=stored.tests,
        entry_point=facts.entry_point,
        custom=CustomTest("") if facts.has_tests and has_no_stored_tests else None,
        any_language=facts.any_language,
        prompt_is_code=facts.prompt_starts_program or facts.has_suffix,
        suffix="" if facts.has_suffix else None,
        project=Project(Tree(), editable=facts.own_files, test="") if facts.is_tree else None,
        prompt_tokens=0 if facts.is_long_context else None,
        limits=facts.limits,
        sampling=SamplingOverrides(max_tokens=facts.max_tokens),
    )


def _from_record(record: RunRecord, files: RunFiles) -> PendingResult:
    """Reconstruct a missing ``x.pending.jsonl`` from the stored settings. The sample count may remain unknown."""
    facts = tuple(ProblemFacts(name, digest) for name, digest in record.problems.hashes.items())
    if not facts:  # the record does not list the problems
        stored = peek(files)
        names = dict.fromkeys(name for name, _ in stored.judged | stored.waiting)
        facts = tuple(ProblemFacts(name, None) for name in names)

    model = record.model or ModelRecord(name=record.samples_file.name)
    run = replace(record, model=model, problems=ProblemsRecord(name=record.problems.name))
    return PendingResult(run.to_json(), facts, wanted=record.samples_file.samples)
