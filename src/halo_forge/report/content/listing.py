"""Lists any results with their dates and notes. Nothing is compared or tested, so they need not be comparable."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Self

from halo_forge.comparison.settings import sampling_of
from halo_forge.report.content.cells import Cell, Table, without_empty_columns
from halo_forge.report.content.numbers import NO_ESTIMATE, format_percent
from halo_forge.report.content.sections.provenance import command_of, local_date
from halo_forge.report.escaping import printable
from halo_forge.results.schema import Result
from halo_forge.types import Estimate, JSONObject


class Results(list[Result]):
    """A list of results, which need not be comparable."""

    @classmethod
    def by_date(cls, results: Iterable[Result]) -> Self:
        """The oldest first. Those without a date come before all others."""
        return cls(sorted(results, key=lambda result: result.run_record.date or ""))

    def records(self) -> list[JSONObject]:
        """One flat dict for each result, all with the same keys. The list can be passed to ``pandas``."""
        rows = [_record(result) | sampling_of(result) for result in self]
        empty = dict.fromkeys(key for row in rows for key in row)
        return [empty | row for row in rows]


def listing_table(results: Sequence[Result]) -> Table:
    """A row for each result. Its file says which model it is of, and is what other commands take."""

    def row(result: Result) -> dict[str, Cell]:
        run, state = result.run_record, _state(result)
        texts = {
            "date": local_date(run),
            "result": result.path,
            "set": run.problems.name or "",
            "problems": "" if result.total is None else str(result.total),
            "pass@1": format_percent(_score(result)),
            "state": "" if state == "finished" else state,
            "note": " ".join((run.note or "").split()),
        }
        return {title: Cell(printable(text)) for title, text in texts.items()}

    return without_empty_columns(list(map(row, results)), keep=["pass@1"])


def _record(result: Result) -> JSONObject:
    run, score = result.run_record, _score(result)
    return {
        "date": run.date,
        "file": result.path,
        "model": result.model,
        "set": run.problems.name,
        "total": result.total,
        "samples": result.samples.total,
        "pass@1": score.value,
        "pass@1_low": score.low,
        "pass@1_high": score.high,
        "compile_rate": None if result.is_partial else result.compile_rate,
        "state": _state(result),
        "note": run.note,
        "command": command_of(run),
    }


def _score(result: Result) -> Estimate:
    """The first samples of a run are no random part of all, and a list has no room for a caveat."""
    return NO_ESTIMATE if result.is_partial or result.why_invalid else result.rates.get("pass@1", NO_ESTIMATE)


def _state(result: Result) -> str:
    if result.unfinished is not None:
        return result.unfinished.state.value
    if result.why_invalid is not None:
        return "invalid"
    return "incomplete" if result.total_missing or result.total_unscored else "finished"
