"""Tells the user when `benchmark update` would help, with its whole command."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from halo_forge.cli.terminal import err, suggest
from halo_forge.errors import (
    ModelError,
    StoreError,
    ToolchainError,
    UserError,
    first_few,
    quote_path,
)
from halo_forge.host import program
from halo_forge.problems.task_edits import EDITS_FILE
from halo_forge.report.terminal.progress import Display
from halo_forge.results.reading.find import load_results
from halo_forge.results.reading.newer_edits import update_command, with_newer_edits
from halo_forge.results.schema import Result
from halo_forge.types.events import Note


def note_newer_edits(results: Sequence[Result]) -> None:
    """Say which results are older than the edits of their tasks, with the command that updates them."""
    if outdated := with_newer_edits(results):
        names = first_few([quote_path(result.path) for result in outdated], 3)
        Display(err())(Note.warning(f"the scores in {names} are older than {EDITS_FILE}"))
        suggest(err(), "apply the edits, which needs no model", update_command(outdated, program()))


@contextmanager
def advising_update(output: str | Path, *, rejudges: bool) -> Iterator[None]:
    """If a run is refused for its model or its program, say how to judge the answers at `output` without them."""
    try:
        yield
    except (ModelError, ToolchainError, StoreError):
        with suppress(UserError):  # there may be no results yet
            results = load_results([str(output)]).results
            if rejudges and results and not Path(output).is_dir():
                command = f"{update_command(results, program())} --rejudge"
                suggest(err(), "judge the stored answers without a model", command)
            else:
                note_newer_edits(results)
        raise
