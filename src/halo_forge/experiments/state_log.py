"""Keeps the stored state of a running suite up to date (`halo_forge.store.suite`)."""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Hashable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from itertools import takewhile
from pathlib import Path
from typing import Any

from halo_forge._util.processes.closing import Closeable
from halo_forge._util.processes.threads import periodically
from halo_forge.errors import StoreError
from halo_forge.report.terminal.progress import progress_line
from halo_forge.store.files import atomic_write, is_locked
from halo_forge.store.heartbeat import beating
from halo_forge.store.suite import STATE_FILE, CellState, Status, SuiteState, write_state
from halo_forge.types.events import Counted, Event, Note, NoteKind, Progress, Waiting

_STORE_EVERY_S = 2.0
_KEPT_NOTES = 2


class StateLog(Closeable):
    """Writes the state until it is closed. A state that can't be written stops no suite.

    If another suite is working in the same folder, that one keeps the file.
    """

    def __init__(
        self, folder: Path, cells: Mapping[Any, CellState], seconds_left: float | None, max_cost: float | None
    ) -> None:
        now = time.time()
        self._folder, self._file = folder, folder / STATE_FILE
        self._cells = dict(cells)
        self._suite = SuiteState((), now, None if seconds_left is None else now + seconds_left, max_cost=max_cost)
        self._written: SuiteState | None = None
        self._generated: int | None = None  # in the latest progress
        self._is_own = not is_locked(self._file)
        self._lock, self._file_lock, self._threads = threading.RLock(), ExitStack(), ExitStack()

    @property
    def state(self) -> SuiteState:
        with self._lock:
            return replace(self._suite, cells=tuple(self._cells.values()))

    @contextmanager
    def checking(self) -> Iterator[None]:
        """Start to store the state, while the suite is checked. A suite that is refused leaves no trace."""
        new_folders = list(takewhile(lambda path: not os.path.lexists(path), (self._folder, *self._folder.parents)))
        earlier = None
        with suppress(OSError):
            self._folder.mkdir(parents=True, exist_ok=True)
            earlier = self._file.read_bytes()

        self.update(is_checking=True)
        if self._is_own:
            self._threads.enter_context(beating(self._file))
            self._threads.enter_context(periodically(_STORE_EVERY_S, self._store))
        try:
            yield
        except BaseException:
            self._withdraw(earlier, new_folders)
            raise
        self.update(is_checking=False)

    def _withdraw(self, earlier: bytes | None, new_folders: list[Path]) -> None:
        self.close()
        if not self._is_own:
            return
        self._is_own = False
        with suppress(OSError, StoreError):
            if earlier is not None:
                atomic_write(self._file, [earlier])
                return
            self._file.unlink(missing_ok=True)
            for folder in new_folders:
                folder.rmdir()

    def update(self, **changes: Any) -> None:
        """Change fields of the `SuiteState`."""
        with self._lock:
            self._suite = replace(self._suite, **changes)
            self._store()

    def set_status(self, cell: Hashable, status: Status, *messages: str, **changes: Any) -> None:
        with self._lock:
            self._cells[cell] = replace(self._cells[cell], status=status, progress="", messages=messages, **changes)
            self._generated = None
            self._store()

    def follow(self, cell: Hashable, event: Event) -> None:
        """Take in an event of the running cell. It is stored a little later."""
        with self._lock:
            now = self._cells[cell]
            match event:
                case Progress():
                    now = self._with_progress(now, event)
                case Waiting(title=title) | Counted(title=title):
                    now = replace(now, progress=title)
                case Note(text=text, kind=None | NoteKind.SERVER_FAILS):
                    now = replace(now, messages=(*now.messages, text)[-_KEPT_NOTES:])
            self._cells[cell] = now

    def _with_progress(self, cell: CellState, progress: Progress) -> CellState:
        if progress.generated != self._generated:  # a new answer has outdated the notes, such as a server's error
            cell, self._generated = replace(cell, messages=()), progress.generated
        if progress.try_number == 1:
            cell = replace(cell, judged=progress.judged, total=progress.total)
        status = Status.RUNNING if progress.outage_s is None else Status.FAILING
        return replace(cell, status=status, progress=progress_line(progress))

    def _store(self) -> None:
        with self._lock, suppress(StoreError), ExitStack() as new_lock:
            if self._is_own and (state := self.state) != self._written:
                write_state(self._folder, state, new_lock)
                self._file_lock.close()
                self._file_lock, self._written = new_lock.pop_all(), state

    def close(self) -> None:
        self._threads.close()
        self._store()
        self._file_lock.close()
