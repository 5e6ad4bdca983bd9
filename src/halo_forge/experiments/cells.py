"""Runs the cells of a suite, whole or for one round, and records how each is doing and which are complete."""

from __future__ import annotations

import contextlib
import math
import threading
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any

from halo_forge._util.privacy import without_home
from halo_forge.advice import say
from halo_forge.comparison.grid import COMPLETE_CELLS_FILE
from halo_forge.comparison.odd_runs import stopped_early
from halo_forge.errors import (
    Cancelled,
    EngineError,
    HaloForgeError,
    OutOfMoney,
    ResultFileError,
    pluralise,
    stop_if_cancelled,
)
from halo_forge.experiments.check import CheckedRuns
from halo_forge.experiments.contenders import SampledModel
from halo_forge.experiments.rounds import Budget, Reached, Turn
from halo_forge.experiments.stage_spec import RoundSpec
from halo_forge.experiments.state_log import StateLog
from halo_forge.experiments.stored_cells import EarlierWeights, complete_line
from halo_forge.experiments.suite_file import Suite
from halo_forge.models.function import ModelFunction
from halo_forge.results.caveats.missing_work import NO_TIME_FOR_A_SCORE
from halo_forge.results.reading.find import load_results
from halo_forge.results.revisions import other_revision
from halo_forge.results.schema import Result
from halo_forge.runs.session.costs import remaining_limit, spent_by
from halo_forge.runs.session.outputs import write_file
from halo_forge.runs.session.publish import track_result
from halo_forge.runs.session.time_limit import Deadline
from halo_forge.runs.spec import RunSpec
from halo_forge.runs.updating import UpdateSpec
from halo_forge.store.lines import encode_document
from halo_forge.store.ownership import read_document
from halo_forge.store.suite import Status
from halo_forge.types.events import (
    Event,
    Finished,
    Listener,
    Note,
    NoteKind,
    Planned,
    Progress,
    without_events,
)

Cell = tuple[str, str]  # a model and a benchmark
_INSTANT_S = 0.001  # a run without any time still reports what it has
_PUT_BACK = "a first score would take too much of what is left, so the others go first"


@dataclass(slots=True)
class _Observed:
    """What the events of the latest run have shown.

    Attributes:
        has_share: whether the run has only a share of the money that is left.
        generated: the counts in its progress.
        working_s: the seconds of each try.
        stopped_by: the error that has ended its generating.
        outage: how its server fails, unless it has answered since.
    """

    has_share: bool = False
    generated: set[int] = field(default_factory=set)
    working_s: dict[int, float] = field(default_factory=dict)
    stopped_by: Exception | None = None
    outage: str | None = None

    def add(self, event: Event) -> None:
        if isinstance(event, Progress):
            self.working_s[event.try_number] = event.elapsed_s or 0.0
            if event.try_number == 1 and event.generated is not None:
                if self.generated and event.generated not in self.generated:
                    self.outage = None
                self.generated.add(event.generated)
        elif isinstance(event, Note) and event.kind is NoteKind.SERVER_FAILS:
            self.outage = event.text.rpartition("; ")[0]
        elif isinstance(event, Note) and event.cause is not None:
            self.stopped_by = event.cause

    @property
    def has_spent_share(self) -> bool:
        return self.has_share and isinstance(self.stopped_by, OutOfMoney)


class Cells:
    """Runs the cells of a suite, and remembers the latest result or failure of each."""

    def __init__(
        self,
        suite: Suite,
        specs: Mapping[Cell, RunSpec],
        checked: CheckedRuns,
        log: StateLog,
        listener: Listener,
        cancel: threading.Event,
    ) -> None:
        self._suite, self._specs, self._checked, self._listener, self._cancel = suite, specs, checked, listener, cancel
        self._earlier = EarlierWeights(listener)
        self._models: dict[Cell, SampledModel] = {}
        self._outages: dict[Cell, str | None] = {}  # at the end of each cell's latest turn
        self._results: dict[Cell, Result] = {}
        self._failures: dict[Cell, str] = {}
        self._totals: dict[Cell, int] = {}  # the samples of each whole run
        self._log, self._observed = log, _Observed()

    def keep(self, cell: Cell) -> bool:
        """Take a cell's stored result, if that is complete. Verdicts of another judge are replaced first."""
        found = self._checked.stored[title_of(*cell)]
        if found.other_weights is not None:
            self._set_aside(cell, f"its server has other weights now: {found.other_weights}")
        if (stored := found.result) is None:
            return False

        if found.needs_verdicts:
            self._models[cell] = self._model(cell, UpdateSpec)  # its server may be gone, or have another model now
            self.run(cell)
            return True

        self._listener(Note(say(f"{self._heading(cell)}: complete", found.remark)))
        stored = self._with_note(cell, stored)
        track_result(stored, self._specs[cell].track, self._listener, self._cancel)  # a tracker may have failed
        self._results[cell] = stored
        self._note_turn(cell, stored, Status.DONE)
        return True

    def _with_note(self, cell: Cell, result: Result) -> Result:
        """Give a complete result its note. Its run is not resumed for that, because its server may be down."""
        spec = self._specs[cell]
        has_own = "note" in self._suite.models[cell[0]] | self._suite.benchmarks[cell[1]]
        if result.run_record.note and not has_own:  # this week's --note must not replace last week's
            return result
        if spec.note is None or (note := without_home(spec.note) or None) == result.run_record.note:
            return result
        noted, file = result.with_run(replace(result.run_record, note=note)), Path(str(spec.output))
        write_file(file, encode_document(read_document(file) | {"run": noted.run}))
        _record_as_complete(self._suite, spec, self._checked.digests[title_of(*cell)])
        return noted

    def run(self, cell: Cell, dollars: float | None = None, **changes: Any) -> Result | None:
        """Run a cell. For one round, it has other settings, and may spend only some `dollars`.

        Returns its result, unless it has failed.
        """
        stop_if_cancelled(self._cancel)
        spec, answers = self._specs[cell], changes.get("answers")
        self._listener(Note(self._heading(cell) + ("" if answers is None else f", up to answer {answers}")))
        self._log.update(goal=answers)
        self._log.set_status(cell, Status.RUNNING)

        model = self._models[cell] = self._models.get(cell) or self._model(cell)
        model.max_cost = remaining_limit(spec, self._suite.max_cost, self._specs.values())
        self._observed = seen = _Observed(outage=self._outages.get(cell))  # a turn may end before its first request
        if dollars is not None and (share := self._spent(cell) + dollars) < (model.max_cost or 0):
            model.max_cost, seen.has_share = share, True

        try:
            result = model.run(**changes)
        except Cancelled:
            raise
        except HaloForgeError as error:
            self._fail(cell, str(error))
            return None

        self._outages[cell] = seen.outage
        is_paused = result.ended_at_time_limit or seen.has_spent_share or (answers is not None and not seen.stopped_by)
        self._note_turn(
            cell, result, Status.WAITING if result.total_missing or result.ended_at_time_limit else Status.DONE
        )
        self._results.pop(cell, None)
        if result.total and (result.beginning or result.ended_at_time_limit or not result.total_missing):
            self._results[cell] = result
        if result.total_missing and not is_paused:
            self._fail(cell, f"{pluralise(result.total_missing, 'sample is', 'samples are')} missing", seen.stopped_by)
            return None
        is_whole = not (result.total_missing or result.total_unscored or result.ended_at_time_limit)
        if result.total and is_whole:  # a shard may have no problem
            _record_as_complete(self._suite, spec, self._checked.digests[title_of(*cell)])
        if result.total_unscored and not result.total_missing:
            self._fail(cell, _not_judged(result))
        return result

    def advance(self, cell: Cell, turn: Turn) -> Reached | None:
        """Run a cell for one round; see `in_rounds`."""
        allowed, total = Deadline(turn.seconds), self._totals.get(cell, math.inf)
        changes: dict[str, Any] = {"answers": min(turn.answers, total)}
        if turn.seconds is not None:
            changes["max_time"] = max(turn.seconds, _INSTANT_S)
        elif turn.answers >= total:
            changes = {}  # a whole run asks for a problem's samples together, and so pays for fewer prompts
        if (result := self.run(cell, turn.dollars, **changes)) is None:
            return None

        seen = self._observed
        is_cut_short = seen.has_spent_share or allowed.has_passed()
        if not (result.missing or (is_cut_short and (result.total_missing or result.ended_at_time_limit))):
            return None
        answers = max(result.samples.total, 0 if is_cut_short else turn.answers)  # some may have no verdict
        new = max(seen.generated, default=0) - min(seen.generated, default=0)
        paid_for = max([answers, *seen.generated])
        price = self._spent(cell) / paid_for if paid_for else (turn.dollars or 0.0) * seen.has_spent_share
        return Reached(answers, new, sum(seen.working_s.values()), price)

    def put_back(self, cell: Cell) -> None:
        self._listener(Note(f"{title_of(*cell)}: {_PUT_BACK}"))
        self._log.set_status(cell, Status.WAITING, _PUT_BACK)

    def budget(self, cells: Iterable[Cell], deadline: Deadline) -> Budget:
        """What these cells share."""
        if (limit := self._suite.max_cost) is None:
            return Budget(deadline)
        paid = [cell for cell in cells if self._specs[cell].max_cost is not None]
        return Budget(deadline, paid, lambda: max(0.0, limit - sum(map(self._spent, self._specs))))

    def _spent(self, cell: Cell) -> float:
        return spent_by(self._specs[cell]).total

    def stored_answers(self, cell: Cell) -> int:
        """How many answers a cell's earlier result counts."""
        with contextlib.suppress(ResultFileError, IndexError):
            return load_results([str(self._specs[cell].output)]).results[0].samples.total
        return 0

    def outcome(self) -> tuple[dict[Cell, Result], dict[Cell, str]]:
        """The results and the failures, in the order of the cells."""
        for cell in self._models.keys() - self._failures.keys():
            result = self._results.get(cell)
            if result is None and self._suite.max_seconds is not None:
                self._fail(cell, self._outages.get(cell) or NO_TIME_FOR_A_SCORE)
            elif result is not None and result.total_unscored:
                self._fail(cell, _not_judged(result))
            else:
                self._log.set_status(cell, Status.DONE)
        results = {cell: self._results[cell] for cell in self._specs if cell in self._results}
        for benchmark in {name for _, name in results}:
            stopped = stopped_early([result for (_, name), result in results.items() if name == benchmark])
            results = {cell: result for cell, result in results.items() if not any(result is one for one in stopped)}

        for cell, result in results.items():
            column = [other for (_, benchmark), other in results.items() if benchmark == cell[1]]
            caveat = result.why_invalid or other_revision(result, column)  # without its samples, it keeps its judge
            if caveat is not None and cell not in self._failures:
                self._fail(cell, caveat.what)
        return results, {cell: self._failures[cell] for cell in self._specs if cell in self._failures}

    def _model(self, cell: Cell, kind: type[RunSpec] = RoundSpec) -> SampledModel:
        spec, title, shown = self._specs[cell], title_of(*cell), set[object]()
        if callable(spec.model):
            spec = spec.model_copy(update={"model": _with_engine_errors(spec.model)})
        forward = without_events(self._listener, Planned, Finished)

        def listen(event: Event) -> None:
            self._observed.add(event)
            self._log.follow(cell, event)
            if isinstance(event, Note) and event.cause is not None and self._observed.has_spent_share:
                return  # only its turn has ended
            if isinstance(event, Note):  # each round would repeat them
                if (key := event.kind if event.kind is NoteKind.RESUMING else event.text) in shown:
                    return
                shown.add(key)
            forward(event)

        move = partial(self._set_aside, cell, "its files have changed")
        return SampledModel(title, spec, listen, self._cancel, self._checked.earlier[title], kind=kind, set_aside=move)

    def _set_aside(self, cell: Cell, why: str) -> None:
        output = Path(str(self._specs[cell].output))
        self._earlier.set_aside(output, f"{title_of(*cell)} is measured anew, because {why}")

    def _note_turn(self, cell: Cell, result: Result, status: Status) -> None:
        counted = result.samples.total + result.unscored
        self._totals[cell] = counted + result.missing
        name = self._suite.row_name(cell[0], result.model)
        judged = counted + (result.beginning.kept if result.beginning else 0)
        self._log.set_status(cell, status, model=name, judged=judged, total=self._totals[cell])
        if self._suite.max_cost is not None:
            self._log.update(spent=sum(map(self._spent, self._specs)))

    def _fail(self, cell: Cell, why: str, cause: Exception | None = None) -> None:
        self._failures[cell] = why
        self._log.set_status(cell, Status.FAILED, str(cause or why))
        self._listener(Note(say(f"{title_of(*cell)} failed: ", why), alarming=True))

    def _heading(self, cell: Cell) -> str:
        return f"[{list(self._specs).index(cell) + 1}/{len(self._specs)}] {title_of(*cell)}"


def _not_judged(result: Result) -> str:
    return f"{pluralise(result.total_unscored, 'sample')} could not be judged"


def title_of(model: str, benchmark: str) -> str:
    """A cell's title, which is also its key in the check, and so has to be unambiguous."""
    return f"{model} on {benchmark!r}" if "on" in benchmark.split() else f"{model} on {benchmark}"


def _with_engine_errors(function: ModelFunction) -> ModelFunction:
    """Wrap a model function so that its exceptions become `EngineError`, which fails only its own cell."""

    def ask(messages: list[dict[str, str]]) -> str:
        try:
            return function(messages)
        except Exception as error:
            raise EngineError(f"the model's function raised {error!r}") from error

    return ask


def _record_as_complete(suite: Suite, spec: RunSpec, inputs_hash: str) -> None:
    file = suite.folder / COMPLETE_CELLS_FILE
    write_file(file, complete_line(spec, inputs_hash) + (file.read_bytes() if file.exists() else b""))
