"""Runs the cells of a suite, whole or for one round of its time, and records which are complete."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Any

from halo_forge.comparison.grid import COMPLETE_CELLS_FILE
from halo_forge.comparison.odd_runs import stopped_early
from halo_forge.errors import (
    Cancelled,
    EngineError,
    HaloForgeError,
    ResultFileError,
    pluralise,
    stop_if_cancelled,
)
from halo_forge.experiments.check import CheckedRuns
from halo_forge.experiments.contenders import SampledModel
from halo_forge.experiments.stage_spec import RoundSpec
from halo_forge.experiments.stored_cells import EarlierWeights, complete_line
from halo_forge.experiments.suite_file import Suite
from halo_forge.models.function import ModelFunction
from halo_forge.results.reading.find import load_results
from halo_forge.results.revisions import other_revision
from halo_forge.results.schema import Result
from halo_forge.runs.session.costs import remaining_limit
from halo_forge.runs.session.outputs import write_file
from halo_forge.runs.session.publish import track_result
from halo_forge.runs.session.time_limit import Deadline
from halo_forge.runs.spec import RunSpec
from halo_forge.runs.updating import UpdateSpec
from halo_forge.store.order import MIN_PROBLEMS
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
NO_TIME_FOR_A_SCORE = f"--max-time is over before its first {MIN_PROBLEMS} answers, which a score needs"


class Cells:
    """Runs the cells of a suite, and remembers the latest result or failure of each."""

    def __init__(
        self,
        suite: Suite,
        specs: Mapping[Cell, RunSpec],
        checked: CheckedRuns,
        listener: Listener,
        cancel: threading.Event,
    ) -> None:
        self._suite, self._specs, self._checked, self._listener, self._cancel = suite, specs, checked, listener, cancel
        self._earlier = EarlierWeights(listener)
        self._models: dict[Cell, SampledModel] = {}
        self._results: dict[Cell, Result] = {}
        self._failures: dict[Cell, str] = {}
        self._generated: set[int] = set()  # the counts in the progress of the latest run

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

        self._listener(Note(f"{self._heading(cell)}: complete{found.remark}"))
        track_result(stored, self._specs[cell].track, self._listener, self._cancel)  # a tracker may have failed
        self._results[cell] = stored
        return True

    def run(self, cell: Cell, **changes: Any) -> Result | None:
        """Run a cell, with other settings for one round. Returns its result, unless it has failed."""
        stop_if_cancelled(self._cancel)
        spec, goal = self._specs[cell], f", up to answer {changes['answers']}" if changes else ""
        self._listener(Note(self._heading(cell) + goal))
        model = self._models[cell] = self._models.get(cell) or self._model(cell)
        model.max_cost, self._generated = remaining_limit(spec, self._suite.max_cost, self._specs.values()), set()

        try:
            result = model.run(**changes)
        except Cancelled:
            raise
        except HaloForgeError as error:
            self._fail(cell, str(error))
            return None

        self._results.pop(cell, None)
        if result.total and (result.beginning or result.ended_at_time_limit or not result.total_missing):
            self._results[cell] = result
        if result.total_missing and not result.ended_at_time_limit:
            self._fail(cell, f"{pluralise(result.total_missing, 'sample is', 'samples are')} missing")
            return None
        is_whole = not (result.total_missing or result.total_unscored or result.ended_at_time_limit)
        if result.total and is_whole:  # a shard may have no problem
            _record_as_complete(self._suite, spec, self._checked.digests[title_of(*cell)])
        if result.total_unscored and not result.total_missing:
            self._fail(cell, _not_judged(result))
        return result

    def advance(self, cell: Cell, answers: int, seconds: float) -> tuple[int, int] | None:
        """Run a cell for one round; see `in_rounds`."""
        allowed = Deadline(seconds)
        result = self.run(cell, answers=answers, max_time=max(seconds, _INSTANT_S))
        if result is None or not result.ended_at_time_limit or not (result.missing or allowed.has_passed()):
            return None
        reached = max(result.samples.total, 0 if allowed.has_passed() else answers)  # some may have no verdict
        return reached, max(self._generated, default=0) - min(self._generated, default=0)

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
                self._fail(cell, NO_TIME_FOR_A_SCORE)
            elif result is not None and result.total_unscored:
                self._fail(cell, _not_judged(result))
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
            if isinstance(event, Progress) and event.try_number == 1 and event.generated is not None:
                self._generated.add(event.generated)
            if isinstance(event, Note) and self._suite.max_seconds is not None:  # each round would repeat them
                if (key := event.kind if event.kind is NoteKind.RESUMING else event.text) in shown:
                    return
                shown.add(key)
            forward(event)

        move = partial(self._set_aside, cell, "its files have changed")
        return SampledModel(title, spec, listen, self._cancel, self._checked.earlier[title], kind=kind, set_aside=move)

    def _set_aside(self, cell: Cell, why: str) -> None:
        output = Path(str(self._specs[cell].output))
        self._earlier.set_aside(output, f"{title_of(*cell)} is measured anew, because {why}")

    def _fail(self, cell: Cell, why: str) -> None:
        self._failures[cell] = why
        self._listener(Note(f"{title_of(*cell)} failed: {why}", alarming=True))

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
