"""Completes the table of a suite or a folder with the models that have no score, and says if it is only interim.

The reasons come from the suite's stored state. Without one, they come from the runs' own results.
"""

from __future__ import annotations

import os
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import islice
from pathlib import Path

from halo_forge.comparison.board import Leaderboard, with_rows
from halo_forge.comparison.grid import suite_folder_at
from halo_forge.comparison.types import Absent, Comparison, Row
from halo_forge.errors import HOW_TO_RESUME, ResultFileError, pluralise
from halo_forge.results.caveats.missing_work import NO_TIME_FOR_A_SCORE
from halo_forge.results.reading.find import ResultSource, entries_under, load_results, with_unique_names
from halo_forge.results.reading.run_state import files_of_run
from halo_forge.results.schema import Result
from halo_forge.store.suite import STATE_FILE, CellState, Status, StoredSuite, read_suite_in, suite_with
from halo_forge.types.events import WarningText

_MAX_ENTRIES = 50_000  # the folder may be a home directory
_ENDED_EARLY = ("time_limit", "incomplete", "unfinished")  # the kinds of caveats that the end of any round gives a run
_WITHOUT_MESSAGE = {
    Status.WAITING: "it is waiting for its turn",
    Status.RUNNING: "it is running",
    Status.FAILING: "its server is failing",
    Status.STOPPED: "the suite was stopped before it had a score",
    Status.DONE: "its result is left out",
}


def scored_so_far(results: Sequence[Result], optional: Collection[str]) -> list[Result]:
    """The results without those among the paths in `optional` that have no score, unless none has one."""
    scored = [one for result in results if (one := latest_score(result) if result.path in optional else result)]
    return with_unique_names(scored) if scored else list(results)


def latest_score(result: Result) -> Result | None:
    """What a run adds to the ranking of its folder. In the middle of a suite's round, that is its earlier result."""
    if result.is_partial and suite_folder_at(result.path) is not None:
        earlier = _load(result.path) if result.unfinished and os.path.isfile(result.path) else None
        return earlier if earlier is not None and earlier.total and not earlier.is_partial else None
    has_failed = result.unfinished is None and result.missing and not result.total
    return None if has_failed else result


def folder_contents(sources: Sequence[ResultSource]) -> tuple[list[StoredSuite], list[Path]]:
    """The suites and the runs' result files, which need not exist, under the folders among `sources`."""
    folders = (Path(source) for source in sources if not isinstance(source, Result) and os.path.isdir(source))
    entries = (entry for folder in folders for entry in entries_under(folder, skip_unreadable=True))
    current = sorted(entry for entry in islice(entries, _MAX_ENTRIES) if ".old-" not in str(entry.parent))
    suites = (read_suite_in(entry.parent) for entry in current if entry.name == STATE_FILE)
    runs = (files_of_run(entry) for entry in current if entry.name.endswith(".run.json"))
    return list(filter(None, suites)), [run.result for run in runs if run is not None]


def with_absent[Table: Comparison | Leaderboard](
    table: Table, suites: Sequence[StoredSuite], runs: Iterable[Path] = ()
) -> Table:
    """A table with a row for each cell of the `suites` that it lacks, and for each of the `runs` without a score."""
    shown = list(table.named_results.values())
    known = {os.path.realpath(result.path) for result in shown}
    absent = []
    for suite in suites:
        for cell in suite.state.cells:
            if (path := os.path.realpath(suite.path_of(cell))) not in known:
                known.add(path)
                absent.append(Absent(cell.model, cell.benchmark, _why_absent(cell, exists=os.path.exists(path))))

    scored = {(result.model, result.run_record.problems.name) for result in shown}
    others = _without_score(run for run in runs if os.path.realpath(run) not in known)
    absent += (one for one in others if (one.model, one.benchmark) not in scored)
    return replace(table, absent=tuple(absent))


def _why_absent(cell: CellState, *, exists: bool) -> str:
    if cell.status is Status.DONE and not exists:
        return "its result has been deleted"
    if cell.status in (Status.FAILED, Status.WAITING) and cell.messages:
        return cell.messages[-1]
    return _WITHOUT_MESSAGE.get(cell.status, cell.status)


def _without_score(files: Iterable[Path]) -> Iterator[Absent]:
    """Outside a suite, a run without a result file may be a training's sampling, and so is no model's row."""
    loaded = (_load(file, unfinished=True) for file in files if os.path.isfile(file) or suite_folder_at(file))
    for result in filter(None, loaded):
        if (reason := _why_no_score(result)) is not None:
            yield Absent(result.model or result.name, result.run_record.problems.name or "", reason)


def _why_no_score(result: Result) -> str | None:
    """``None`` for a result that is left out for another reason, which a note gives."""
    if result.unfinished is not None:
        return f"its run is unfinished ({result.unfinished})"
    if result.ended_at_time_limit:
        return None if result.total else NO_TIME_FOR_A_SCORE
    return f"it has ended early, after {pluralise(result.total or 0, 'problem')}" if result.missing else None


def _load(file: str | Path, *, unfinished: bool = False) -> Result | None:
    with suppress(ResultFileError, IndexError):
        return load_results([file], unfinished=unfinished).results[0]
    return None


def as_interim(table: Comparison | Leaderboard) -> Comparison | Leaderboard:
    """Mark the table of a suite that has not ended. Its results say that their time is over, but only a round's was."""
    suites = {result.path: suite_with(result.path) for result in table.named_results.values() if not result.is_partial}
    interim = {path: suite for path, suite in suites.items() if suite is not None and not suite.state.has_ended}
    if not interim:
        return table

    def without_ending(row: Row) -> Row:
        suite = interim.get(row.result.path)
        if suite is None or (cell := suite.cell_at(row.result.path)) is None or cell.status is Status.FAILED:
            return row
        return replace(row, caveats=tuple(caveat for caveat in row.caveats if caveat.kind not in _ENDED_EARLY))

    is_stopped = not all(suite.is_running for suite in interim.values())
    remarks = (WarningText.of(f"the suite was stopped; {HOW_TO_RESUME}"),) * is_stopped + table.remarks
    return replace(with_rows(table, without_ending), remarks=remarks, is_interim=True)
