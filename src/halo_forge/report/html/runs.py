"""Builds the page of `halo-forge view` that lists the runs of a folder."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from urllib.parse import urlencode

from markupsafe import Markup

from halo_forge.errors import pluralise
from halo_forge.report.content.cells import Cell, rate_cell
from halo_forge.report.escaping import printable
from halo_forge.report.html.build import Content
from halo_forge.report.html.parts import element
from halo_forge.results.other_tools.trials import lost_trials
from halo_forge.results.raft_run import RaftRun
from halo_forge.results.reading.unfinished import is_running
from halo_forge.results.schema import Result
from halo_forge.store.suite import CellState, Status

_COLUMNS = ("run", "pass@1", "state", "model", "problems", "last change")
_CHECKBOX = Markup(
    '<input type="checkbox" name="run" value="{0}" autocomplete="off" aria-label="Compare {0}" data-role="tick {0}">'
)


@dataclass(frozen=True, slots=True)
class ListedRun:
    """A row of the list. `changed_at` is a Unix time. `content` is an error message if the run can't be read.

    `in_suite` is the run's state in its suite, if that tells more than its files.
    """

    name: str
    changed_at: float | None
    content: Result | RaftRun | str
    in_suite: CellState | None = None


@dataclass(frozen=True, slots=True)
class Baseline:
    """The baseline of a served comparison.

    Attributes:
        is_oldest: whether its run started before all others.
        others: for each other model, the address of the page that has it as the baseline.
    """

    name: str
    is_oldest: bool
    others: Mapping[str, str]


def page_address(*names: str) -> str:
    """The relative address of the page of some runs. The first is the baseline."""
    return f"page?{urlencode({'run': names}, doseq=True, errors='surrogateescape')}"


def folder_address(name: str) -> str:
    """The relative address of the page of a suite's folder."""
    return f"page?{urlencode({'folder': name}, errors='surrogateescape')}"


def runs_content(folder: str, runs: Sequence[ListedRun]) -> Content:
    """The content of the page. Running runs come first, and within each group the most recently changed."""
    running = [run for run in runs if _is_running(run)]
    ordered = sorted(runs, key=lambda run: (not _is_running(run), -(run.changed_at or 0)))
    subline = pluralise(len(runs), "run") + (f" · {len(running)} running" if running else "")
    return Content(
        title=folder,
        headline=f"Runs in {folder}",
        subline=subline if runs else "There is no result or run here yet. A run appears when it starts.",
        runs=[dict.fromkeys(_COLUMNS, "") | _row(run) for run in ordered],
    )


def _is_running(run: ListedRun) -> bool:
    return isinstance(run.content, Result) and is_running(run.content)


def _row(run: ListedRun) -> dict[str, str | Cell]:
    result = run.content
    if isinstance(result, str):
        return {"run": run.name, "state": Cell("cannot be read", result, "worse")}
    link = element("a", run.name, href=page_address(run.name), data_role=f"open {printable(run.name)}")
    changed = time.strftime("%Y-%m-%d %H:%M", time.localtime(run.changed_at))
    if isinstance(result, RaftRun):
        return {"run": link, "model": result.model, "state": "RAFT", "last change": changed}
    return {
        "run": _CHECKBOX.format(printable(run.name)) + link,
        "model": Cell(result.model or "", "as an agent" if result.agent else ""),
        "problems": Cell(result.run_record.problems.name or "", pluralise(result.total or 0, "problem")),
        "state": _state(result) if run.in_suite is None else _state_in_suite(run.in_suite),
        "pass@1": _rate(result),
        "last change": changed,
    }


def _state_in_suite(cell: CellState) -> Cell:
    if cell.status in (Status.FAILING, Status.FAILED):
        return Cell(cell.status, "; ".join(cell.messages), "worse")
    return Cell(cell.status, "" if cell.total is None else f"{cell.judged} of {cell.total} judged", "leading")


def _state(result: Result) -> Cell:
    if result.unfinished is not None:
        state, _, progress = str(result.unfinished).partition(", ")
        return Cell(state, progress, "leading")
    if result.ended_at_time_limit and result.beginning and not result.total_unscored:
        return Cell("at its time limit", f"{result.total} of {pluralise(result.beginning.set_size, 'problem')}")
    if without_verdict := result.total_missing + result.total_unscored:
        return Cell("not complete", f"{without_verdict:,} without a verdict", "worse")
    lost = len(lost_trials(result))
    return Cell("finished", pluralise(lost, "lost trial") if lost else "")


def _rate(result: Result) -> Cell:
    if (rate := result.rates.get("pass@1")) is None:
        return Cell("")
    return Cell(rate_cell(rate).value, "so far", number=rate.value) if result.is_partial else rate_cell(rate)
