"""``.suite.json``: which runs a suite was asked for, and how each is doing. Reports and the viewer read it.

No result depends on this file. The suite replaces it as it works, and holds its lock, so a reader can tell a running
suite from one that was stopped or killed.
"""

from __future__ import annotations

import os
from contextlib import ExitStack, suppress
from dataclasses import asdict, dataclass, replace
from enum import StrEnum
from pathlib import Path

from halo_forge._util.privacy import without_home
from halo_forge.store.files import atomic_write, is_locked
from halo_forge.store.lines import decode_as, encode_document
from halo_forge.store.ownership import Output, document_with

STATE_FILE = ".suite.json"


class Status(StrEnum):
    WAITING = "waiting"
    RUNNING = "running"
    FAILING = "failing"  # its server fails, and is being asked again
    FAILED = "failed"
    DONE = "done"
    STOPPED = "stopped"  # the suite was stopped while this run had work left


@dataclass(frozen=True, slots=True)
class CellState:
    """One model on one benchmark.

    Attributes:
        file: its result, within the suite's folder.
        judged, total: its samples; `total` is unknown before its first turn.
        progress: while it runs, the line that the terminal shows.
        messages: why it has failed or has to wait, or the latest notes of its turn.
    """

    model: str
    benchmark: str
    file: str
    status: Status = Status.WAITING
    judged: int = 0
    total: int | None = None
    progress: str = ""
    messages: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class SuiteState:
    """The latest command of a suite.

    Attributes:
        started_at, ends_at: Unix times. `ends_at` is that of ``--max-time``.
        goal: the number of answers that each run is to reach in this round.
        spent: US dollars, if there is a `max_cost`.
        has_ended: whether the command has come to its end by itself.
    """

    cells: tuple[CellState, ...]
    started_at: float
    ends_at: float | None = None
    goal: int | None = None
    max_cost: float | None = None
    spent: float | None = None
    is_checking: bool = False
    has_ended: bool = False


@dataclass(frozen=True, slots=True)
class StoredSuite:
    """The state in a `folder`, as a reader has found it."""

    folder: Path
    state: SuiteState
    is_running: bool

    def path_of(self, cell: CellState) -> Path:
        return self.folder / cell.file

    def cell_at(self, result: str | Path) -> CellState | None:
        wanted = os.path.abspath(result)
        return next((cell for cell in self.state.cells if os.path.abspath(self.path_of(cell)) == wanted), None)


def state_output(folder: Path) -> Output:
    return Output(folder / STATE_FILE, document_with("cells", "started_at"))


def write_state(folder: Path, state: SuiteState, locks: ExitStack) -> None:
    """Replace the state. The new file is locked until `locks` is closed."""
    atomic_write(folder / STATE_FILE, [encode_document(without_home(asdict(state)))], locks=locks)


def read_suite_in(folder: Path) -> StoredSuite | None:
    """``None`` if the folder has no readable state."""
    file = folder / STATE_FILE
    if not os.path.isfile(file):
        return None

    # The first test may meet a file that has just been replaced. Both come before reading, as a suite unlocks last.
    is_held = is_locked(file) or is_locked(file)
    with suppress(OSError, ValueError):
        state = decode_as(SuiteState, file.read_bytes())
        if not is_held and not state.has_ended:
            state = replace(state, cells=tuple(map(_after_stop, state.cells)))
        return StoredSuite(folder, state, is_running=is_held and not state.has_ended)
    return None


def suite_with(result: str | Path) -> StoredSuite | None:
    """The suite that has asked for the run of this result file."""
    suite = read_suite_in(Path(os.path.abspath(result)).parent.parent)
    return suite if suite is not None and suite.cell_at(result) is not None else None


def _after_stop(cell: CellState) -> CellState:
    if cell.status in (Status.DONE, Status.FAILED):
        return cell
    return replace(cell, status=Status.STOPPED, progress="", messages=())
