"""The section that says when a result was made, with the user's note, and the command that repeats it."""

from __future__ import annotations

from contextlib import suppress
from datetime import datetime

from halo_forge.host import shell_join
from halo_forge.report.content.sections.base import Line, ResultSection
from halo_forge.report.escaping import printable
from halo_forge.results.schema import Result
from halo_forge.store.record import RunRecord


def provenance_section(result: Result) -> ResultSection:
    run = result.run_record
    version = f" with halo-forge {run.halo_forge}" if run.halo_forge else ""
    texts = {
        "made": (date := local_date(run)) and f"{date}{version}",
        "note": run.note,
        "repeat it": command_of(run),
    }
    lines = [Line(f"{label}: {_shown(text)}") for label, text in texts.items() if text]
    return ResultSection("provenance", "How it was made", lines=lines)


def _shown(text: str) -> str:
    """A system prompt may have line breaks and tabs, which the command has to keep."""
    return "".join(character if character in "\n\t" else printable(character) for character in text)


def local_date(run: RunRecord) -> str:
    """The date in the reader's time zone; empty if it is unknown."""
    with suppress(ValueError, OverflowError):
        return f"{datetime.fromisoformat(run.date or '').astimezone():%Y-%m-%d %H:%M}"
    return ""


def command_of(run: RunRecord) -> str | None:
    if not run.options:
        return None
    return shell_join(["halo-forge", "benchmark", "score" if run.samples_file else "run", *run.options])
