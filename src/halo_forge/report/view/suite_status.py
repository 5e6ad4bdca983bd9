"""The data with which a served page shows how a suite is doing (``app/suite.js``)."""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from halo_forge.errors import HOW_TO_RESUME, pluralise
from halo_forge.report.content.numbers import format_dollars
from halo_forge.report.content.running_text import format_clock
from halo_forge.store.suite import Status, StoredSuite
from halo_forge.types import JSONObject


def suite_content(suite: StoredSuite, addresses: Mapping[Path, str]) -> JSONObject:
    """`addresses` has the page of each run that has started, by its result file."""
    cells = suite.state.cells
    has_benchmarks = len({cell.benchmark for cell in cells}) > 1
    rows = [
        {
            "name": f"{cell.model} on {cell.benchmark}" if has_benchmarks else cell.model,
            "address": addresses.get(suite.path_of(cell)),
            "status": cell.status,
            "judged": cell.judged,
            "total": cell.total,
            "progress": cell.progress,
            "messages": cell.messages,
        }
        for cell in cells
    ]
    return {"title": _title(suite), "facts": " · ".join(_facts(suite)), "hasEnded": suite.state.has_ended, "rows": rows}


def _title(suite: StoredSuite) -> str:
    if suite.state.has_ended:
        failed = sum(cell.status is Status.FAILED for cell in suite.state.cells)
        return "The suite has ended" + (f", and {pluralise(failed, 'run has', 'runs have')} failed" if failed else "")
    if not suite.is_running:
        return "The suite was stopped"
    return "The suite is checking its runs" if suite.state.is_checking else "The suite is running"


def _facts(suite: StoredSuite) -> Iterator[str]:
    state, now = suite.state, time.time()
    if suite.is_running:
        if state.ends_at is not None:
            limit = format_clock(round(state.ends_at - state.started_at))
            yield (
                f"{format_clock(state.ends_at - now)} left of {limit}" if now < state.ends_at else "--max-time is over"
            )
        yield f"{format_clock(now - state.started_at)} elapsed"
        if state.goal is not None:
            yield f"this round goes up to answer {state.goal:,}"
    if state.max_cost is not None and state.spent is not None:
        yield f"{format_dollars(state.spent, cents_from=1)} spent, of --max-cost {state.max_cost:g}"
    if not (suite.is_running or state.has_ended):
        yield HOW_TO_RESUME


def waiting_headline(suites: Sequence[StoredSuite]) -> str:
    """The headline of a folder in which no run has a score."""
    if not suites:
        return "There is no result or run here yet. A run appears when it starts."
    return "No model has a score yet." if any(suite.is_running for suite in suites) else "No model has a score."
