"""Implements `data from-repo`: shows the progress, and what was kept and left out."""

from __future__ import annotations

import shlex
import time
from collections import defaultdict
from contextlib import closing
from pathlib import Path

from rich import progress as bars

from halo_forge.cli.options import given
from halo_forge.cli.terminal import err, note, out, program, stoppable
from halo_forge.cli.verbs.from_repo import FromRepoOptions
from halo_forge.errors import Cancelled, pluralise
from halo_forge.from_repo.build import Request, make_set
from halo_forge.from_repo.folder import LEFT_OUT_FILE, SetFolder
from halo_forge.from_repo.screening import Reason
from halo_forge.problems.selection import Selection
from halo_forge.report.terminal import plain_table
from halo_forge.runs.spec import JudgingSettings

_LINE_EVERY_S = 10.0


def from_repo(options: FromRepoOptions) -> int:
    """Make a set; returns the exit status."""
    request = Request(
        repository=Path(options.repository),
        output=Path(options.output),
        settings=JudgingSettings(**given(options, JudgingSettings.model_fields)),
        selection=Selection.of(options.limit, options.since, None, None),
        tests=options.tests or (),
        fresh=options.fresh,
    )
    if options.unsafe:
        note("no sandbox: the tests will run with your own rights, and nothing hides the originals (--unsafe)")
    with stoppable() as cancel, closing(_Progress()) as progress:
        try:
            folder, untried = make_set(request, progress, cancel)
        except Cancelled:
            note("stopped; the same command goes on from here")
            raise
    _show_left_out(folder)
    if untried:
        out().print(f"--limit left {pluralise(untried, 'function')} untried; a higher one adds to the set")
    if not folder.problems:
        out().print(f"no function makes a problem; {folder.path / LEFT_OUT_FILE} says why", soft_wrap=True)
        return 1
    marked = sum(folder.problems.values())
    out().print(f"{pluralise(len(folder.problems), 'problem')} in {folder.path}", style="bold", soft_wrap=True)
    out().print(f"{len(folder.problems) - marked:>5} with the tests in another process than the answer")
    if marked:
        out().print(f"{marked:>5} in one process, where a pass can be forged: marked, and not trained on")
    if folder.path.resolve().is_relative_to(request.repository.resolve()):
        note(f"note: {folder.path} has a copy of the tests, which pytest may collect; move it out of the repository")
    name = str(folder.path) if "/" in str(folder.path) else f"./{folder.path}"  # a bare one may be a built-in set's
    out().print(f"\nnext     {program()} benchmark run --model MODEL --prompts {shlex.quote(name)}", soft_wrap=True)
    return 0


def _show_left_out(folder: SetFolder) -> None:
    by_reason = defaultdict(list)
    for function in folder.left_out.values():
        by_reason[function.reason].append(function.id)
    table = plain_table("left out", "functions", "for example")
    table.columns[1].justify, table.columns[2].overflow = "right", "fold"
    for reason in filter(by_reason.__contains__, Reason):
        table.add_row(reason, str(len(by_reason[reason])), by_reason[reason][0])
    if table.rows:
        out().print(table)
        out().print(f"details  {folder.path / LEFT_OUT_FILE}\n", soft_wrap=True)


class _Progress:
    """A bar on a terminal, otherwise a line now and then."""

    def __init__(self) -> None:
        columns = (bars.BarColumn(30), bars.MofNCompleteColumn(), "{task.description}", bars.TimeRemainingColumn())
        self._bar = bars.Progress(*columns, console=err(), transient=True, disable=not err().is_terminal)
        self._task, self._what = self._bar.add_task(""), ""
        self._line_at = time.monotonic()

    def note(self, text: str) -> None:
        note(f"note: {text}")

    def show(self, what: str, done: int, total: int) -> None:
        if what != self._what:
            self._what = what
            self._bar.reset(self._task, completed=done, description=what)
            self._bar.start()
        self._bar.update(self._task, completed=done, total=total or None)
        if not err().is_terminal and time.monotonic() - self._line_at >= _LINE_EVERY_S:
            self._line_at = time.monotonic()
            note(f"{what}: {done}/{total}")

    def close(self) -> None:
        if err().is_terminal:
            self._bar.stop()
