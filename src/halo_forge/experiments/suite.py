"""Runs a suite: every model on every benchmark, each an ordinary run in a process of its own.

A cell is one model on one benchmark. All cells are validated before the first one runs, without loading a model. A
cell that is complete and unchanged is skipped, so its model is not loaded and its server may be down
(`halo_forge.experiments.stored_cells`).
"""

from __future__ import annotations

import contextlib
import math
import os
import threading
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from halo_forge.advice import say
from halo_forge.comparison import Leaderboard, leaderboard
from halo_forge.comparison.absent import with_absent
from halo_forge.comparison.grid import COMPLETE_CELLS_FILE
from halo_forge.errors import (
    ResultFileError,
    SuiteFailed,
    UserError,
    pluralise,
)
from halo_forge.experiments.cells import Cell, Cells, title_of
from halo_forge.experiments.check import CheckedRuns, CheckRequest, check_in_child
from halo_forge.experiments.rounds import in_rounds
from halo_forge.experiments.state_log import StateLog
from halo_forge.experiments.stored_cells import CellReader
from halo_forge.experiments.suite_file import Suite, within
from halo_forge.models.remote.connecting.address import Address
from halo_forge.results.caveats.missing_work import NO_TIME_FOR_A_SCORE
from halo_forge.results.revisions import outdated_prompt_revision
from halo_forge.results.schema import Result
from halo_forge.runs.child import forking_children
from halo_forge.runs.estimates.precision import ALPHA
from halo_forge.runs.fields import parse_metrics
from halo_forge.runs.from_model.opening_notes import announce_shared_keys, kept_revision_note
from halo_forge.runs.resuming.resume import start_over
from halo_forge.runs.session.costs import total_text
from halo_forge.runs.session.outputs import page_output, path_of, run_outputs
from halo_forge.runs.session.publish import write_comparison_page
from halo_forge.runs.session.time_limit import Deadline
from halo_forge.runs.spec import RunSpec
from halo_forge.store import RunFiles
from halo_forge.store.files import is_locked
from halo_forge.store.identity import started_run
from halo_forge.store.ownership import Output, declare, head_matches, set_aside
from halo_forge.store.suite import CellState, StoredSuite, state_output
from halo_forge.types.events import Listener, Planned, waiting
from halo_forge.types.plan import DryRun


@dataclass(frozen=True, slots=True)
class SuiteResult:
    """What a suite has measured.

    Attributes:
        table: one row per model and one column per benchmark. Its remarks list the `failures`, and `absent` has the
            cells without a score.
        results: keyed by (model name, benchmark name). A server without a model name is keyed by its address.
        failures: with the same keys, why a cell has failed, or has samples that could not be judged.
    """

    table: Leaderboard
    results: Mapping[tuple[str, str], Result]
    failures: Mapping[tuple[str, str], str]

    def _repr_markdown_(self) -> str:
        """The table, which a notebook shows."""
        return self.table._repr_markdown_()


@forking_children()
def run_suite(suite: Suite, listener: Listener, cancel: threading.Event, former: Sequence[Path] = ()) -> SuiteResult:
    """Run each model on each benchmark, skipping the pairs ("cells") that are complete. A failure stops no other run.

    `former` are the result files of models that have left the suite. `Suite.fresh` sets their runs aside too.

    Raises:
        UserError: a cell has a mistake; nothing was run.
        SuiteFailed: no cell has a result. Each run has already reported its own error.
        Cancelled: `cancel` was set. Finished work is kept.
    """
    deadline = Deadline(suite.max_seconds)
    specs = _with_common_prompts(suite.specs(), listener, former)
    page = declare_files(suite, specs)
    with StateLog(suite.folder, _first_states(suite, specs), deadline.seconds_left, suite.max_cost) as log:
        with log.checking():
            checked = _check(suite, specs, listener, cancel, dry_run=False)
            to_run = (spec for cell, spec in specs.items() if checked.kept[title_of(*cell)] is None)
            announce_shared_keys(to_run, listener)
            if checked.plan.completion_tokens != 0:
                listener(Planned(checked.plan))
            if suite.fresh:
                specs = _started_over(suite, specs, former)

        cells = Cells(suite, specs, checked, log, listener, cancel)
        _run_cells(cells, list(specs), deadline)
        results, failures = cells.outcome()
        log.update(has_ended=True)

    if not results:
        advice = (
            say("fix the causes above, and [[run the same command]] again")
            if failures
            else "its shard has no problem left"
        )
        if failures and set(failures.values()) == {NO_TIME_FOR_A_SCORE}:
            advice = say("the same command adds as much time again, and a lower [[--concurrency]] gives a score sooner")
        raise SuiteFailed("no run of the suite has a result; ", advice)
    table = _table(_by_row_name(suite, results), [specs[cell] for cell in results])
    failed = (f"{title_of(*cell)} failed: {why}" for cell, why in failures.items())
    empty = (f"{title_of(*cell)}: its shard has no problem left" for cell in specs if cell not in results | failures)
    spent = () if suite.max_cost is None else (total_text(suite.max_cost, specs.values()),)
    table = replace(table, remarks=(*failed, *empty, *spent, *table.remarks))
    table = with_absent(table, [StoredSuite(suite.folder, log.state, is_running=False)])
    if page is not None:
        write_comparison_page(page, table, listener)
    return SuiteResult(table, results, failures)


def _first_states(suite: Suite, specs: Mapping[Cell, RunSpec]) -> dict[Cell, CellState]:
    return {cell: CellState(*cell, os.path.relpath(str(spec.output), suite.folder)) for cell, spec in specs.items()}


def _started_over(suite: Suite, specs: Mapping[Cell, RunSpec], former: Sequence[Path]) -> dict[Cell, RunSpec]:
    """Apply ``--fresh`` to all runs at once, since a suite that stops is resumed without it."""
    if any(is_locked(RunFiles.of(Path(str(spec.output))).run) for spec in specs.values()):
        raise ResultFileError(f"another process is writing {suite.folder}; wait for it or choose another [[--output]]")
    started_over = {cell: start_over(spec) for cell, spec in specs.items()}
    for output in (output for result_file in former for output in run_outputs(result_file)):
        set_aside(output.path)
    return started_over


def _run_cells(cells: Cells, keys: Sequence[Cell], deadline: Deadline) -> None:
    """Run the cells that share a limit in rounds, and each other one whole."""
    budget = cells.budget(keys, deadline)
    sharing = keys if deadline.seconds_left is not None else budget.paid if len(budget.paid) > 1 else ()
    unfinished = []
    for cell in keys:
        if cells.keep(cell):
            continue
        if cell in sharing:
            unfinished.append(cell)
        else:
            cells.run(cell)
    in_rounds(unfinished, budget, cells.advance, min(map(cells.stored_answers, unfinished), default=0), cells.put_back)


def _with_common_prompts(
    specs: Mapping[Cell, RunSpec], listener: Listener, former: Sequence[Path] = ()
) -> dict[Cell, RunSpec]:
    """If some cells were started with an earlier prompt revision, give it to the cells that have not started too."""
    unpinned_cells = [cell for cell, spec in specs.items() if spec.prompt_revision is None and not spec.fresh]
    started = {cell: started_run(RunFiles.of(Path(str(specs[cell].output)))) for cell in unpinned_cells}
    if not (new_cells := [cell for cell in unpinned_cells if not started[cell]]):
        return dict(specs)
    runs = list(filter(None, started.values())) or [started_run(RunFiles.of(output)) for output in former]
    newest = max(specs[cell].newest_prompt_revision for cell in new_cells)
    oldest = min(filter(None, map(outdated_prompt_revision, runs)), default=newest)
    if oldest == newest:
        return dict(specs)
    listener(kept_revision_note(oldest, newest))
    return {**specs, **{cell: specs[cell].model_copy(update={"prompt_revision": oldest}) for cell in new_cells}}


def plan_suite(suite: Suite, listener: Listener, cancel: threading.Event, former: Sequence[Path] = ()) -> DryRun:
    """The dry run of `run_suite`. Raises `UserError` if a cell has a mistake."""
    specs = _with_common_prompts(suite.specs(), listener, former)
    declare_files(suite, specs)
    with within(suite.origin):
        announce_shared_keys(specs.values(), listener)
    return _check(suite, specs, listener, cancel, dry_run=True).plan


def declare_files(suite: Suite, specs: Mapping[Cell, RunSpec]) -> Path | None:
    """Check the files of all cells together, since one may read what another writes. Returns the report's path."""
    page = page_output(suite.shared.get("html"), suite.folder.name, creates=suite.folder)
    reads = [suite.origin] if suite.origin else []
    writes = [
        Output(suite.folder / COMPLETE_CELLS_FILE, head_matches(rb"\A[0-9a-f]{64}\n")),
        state_output(suite.folder),
    ]
    for spec in specs.values():
        reads += spec.inputs
        writes += run_outputs(Path(str(spec.output)))
    declare(reads=reads, writes=[*writes, page])
    return path_of(page)


def _check(
    suite: Suite, specs: Mapping[Cell, RunSpec], listener: Listener, cancel: threading.Event, *, dry_run: bool
) -> CheckedRuns:
    model_pairs = max(1, math.comb(len({model for model, _ in specs}), 2))
    alpha = ALPHA / model_pairs  # the strictest level of Holm's correction for comparing every pair
    titled = {title_of(*cell): spec for cell, spec in specs.items()}
    request = CheckRequest(titled, alpha, dry_run, CellReader(suite.folder, _addresses(suite, specs), dry_run))
    with waiting(listener, f"checking {pluralise(len(specs), 'run')}"), within(suite.origin):
        return check_in_child(request, listener, cancel)


def _addresses(suite: Suite, specs: Mapping[Cell, RunSpec]) -> dict[str, Address]:
    """The server of each model that has one. The variants of a sweep are one model, and so don't take turns at it."""
    addresses = {}
    for (model, _), spec in specs.items():
        with contextlib.suppress(UserError):  # the check reports it, with the cell's title
            if not callable(spec.model) and (address := spec.source_of(str(spec.model)).address) is not None:
                addresses[suite.variant(model).model] = address
    return addresses


def _by_row_name(suite: Suite, results: Mapping[Cell, Result]) -> dict[Cell, Result]:
    """The results with a server's model in place of its address. Servers with the same model keep their addresses too.

    Each cell is named on its own, because a server may have had another model for another benchmark.
    """
    rows = {}
    for (model, benchmark), result in results.items():
        name = suite.row_name(model, result.model)
        other_names = {suite.row_name(other, theirs.model) for (other, _), theirs in results.items() if other != model}
        if name != model and name in other_names:
            name = f"{name} ({suite.variant(model).model})"
        rows[name, benchmark] = result
    return rows


def _table(results: Mapping[Cell, Result], specs: list[RunSpec]) -> Leaderboard:
    """Build a suite's leaderboard, with the metrics of all its runs, and each k that the samples allow, or else pass@1.

    As in ``benchmark compare``, the first try decides the ranking, and the rate after all tries is a further table.
    """
    requested_ks = sorted({k for spec in specs for k in spec.k or ()})
    fewest_samples = min(count.n for result in results.values() for count in (result.problems or {}).values())
    ks = [k for k in requested_ks if k <= fewest_samples]
    metrics = parse_metrics([name for name in specs[0].metrics if all(name in spec.metrics for spec in specs)])
    # All cells share their settings. If unjudged problems still make them incomparable, the table says so.
    return leaderboard(results, ks=ks or (1,), metrics=metrics, force=True)
