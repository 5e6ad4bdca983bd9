"""The work that a run has left, whether its samples come from a model or from a file, and the session that does it."""

from __future__ import annotations

import threading
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, replace
from itertools import chain

from halo_forge.errors import Cancelled, EngineError, pluralise
from halo_forge.problems.vacuous import is_vacuous
from halo_forge.results.schema import Result
from halo_forge.runs.resuming.resume import Resumption
from halo_forge.runs.session.counts import Counts
from halo_forge.runs.session.judging import Judging
from halo_forge.runs.session.outputs import Outputs
from halo_forge.runs.session.time_limit import TimeLimit
from halo_forge.store import JudgedSample, RunStore, Scope
from halo_forge.store.order import SampleOrder
from halo_forge.store.record import ModelRecord, RunRecord
from halo_forge.store.running import UnfinishedAnswers
from halo_forge.types import Caveat, JSONObject, Outcome, Prices, Verdict
from halo_forge.types.events import Listener, Note


@dataclass(frozen=True, slots=True)
class Session:
    """One start or resumption of a run.

    Attributes:
        monitor: measures the hardware. It is entered once, after the model has loaded.
        hint: tells the user how to resume.
    """

    store: RunStore
    counts: Counts
    monitor: AbstractContextManager[None]
    listener: Listener
    limit: TimeLimit
    hint: str

    @property
    def cancel(self) -> threading.Event:
        return self.limit.stop_working

    def noting_kept_work(self) -> AbstractContextManager[None]:
        """If the user stops the run within this context, say what is kept."""
        return noting_a_stop(self.listener, lambda: f"stopped: {self._kept_work()}; " + self.hint)

    def _kept_work(self) -> str:
        store = self.store
        answers = sum(map(store.has_answer, chain(store.judged_keys, store.waiting_keys)))
        kept = pluralise(answers, "sample is kept", "samples are kept")
        if store.files.steps.exists():
            return f"{kept}, and so are the steps of unfinished episodes"
        unfinished = len(UnfinishedAnswers.read(store.files.running).kept)
        also = pluralise(unfinished, "unfinished answer", "unfinished answers")
        return f"{kept}, and so {'is' if unfinished == 1 else 'are'} {also}" if unfinished else kept


@dataclass(frozen=True, slots=True)
class WorkDone:
    """What a session adds to the stored samples for the result.

    Attributes:
        model: its description. Another engine may have taken over from the one that was opened.
        failure: why generating ended early, if it did.
        model_names: for SWE-bench predictions from a file, the model's name for each problem id.
        notes: shown after the result.
        has_time_limit: whether that is why samples may be missing.
        advice: what to do about samples without a verdict, if resuming this work would not help.
    """

    model: ModelRecord
    failure: EngineError | None = None
    caveats: tuple[Caveat, ...] = ()
    model_names: Mapping[str, str] | None = None
    notes: tuple[Note, ...] = ()
    has_time_limit: bool = False
    advice: str | None = None


@dataclass(frozen=True, kw_only=True)
class RunWork(ABC):
    """The remaining work of a run. Nothing has been written yet.

    Attributes:
        settings: those that the result shows.
        scope: the stored samples that the result covers.
        judgeable: `scope` without the problems that cannot be judged.
        wanted, total: the number of samples in `scope`, and in `judgeable`.
        draws_more: whether the run stores samples beyond `scope`, as a training does.
        order: in which a model generates the samples of `judgeable`. A file and a training have none.
    """

    judging: Judging
    settings: RunRecord
    outputs: Outputs
    resumption: Resumption
    scope: Scope
    judgeable: Scope
    wanted: int
    total: int
    prices: Prices | None
    draws_more: bool = False
    order: SampleOrder | None = None

    @abstractmethod
    def description(self, store: RunStore) -> ModelRecord:
        """The model's description, as far as it is known before the work."""

    @abstractmethod
    def complete(self, session: Session) -> WorkDone:
        """Get and judge the samples that have no verdict yet."""

    def adjusted(self, result: Result) -> Result:
        """The result to write, given the one that the stored samples add up to."""
        return result

    def counted(self, judged: Iterable[JudgedSample]) -> Iterable[JudgedSample]:
        """The samples that the result counts, given the stored ones in `scope`."""
        # A verdict may be from before its problem was left out. A failed set-up leaves earlier verdicts valid.
        left_out = {problem.id: problem.fault for problem in self.judging.problems.problems if is_vacuous(problem)}
        left_out |= {} if self.judging.screener is None else self.judging.screener.faults

        for stored in judged:
            if (fault := left_out.get(stored.sample.problem_id)) is None:
                yield stored
            else:
                error = Verdict(*stored.sample.key, Outcome.JUDGE_ERROR, compiled=None, detail=fault)
                yield replace(stored, verdict=error)

    @abstractmethod
    def result_lines(self, store: RunStore) -> Iterator[JSONObject]:
        """The lines of ``--results-jsonl``."""


@contextmanager
def noting_a_stop(listener: Listener, message: Callable[[], str]) -> Iterator[None]:
    try:
        yield
    except Cancelled:
        listener(Note(message()))
        raise
