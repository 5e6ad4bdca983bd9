"""Decides which runs each page of `halo-forge view` shows, and makes the list of runs. `server` handles HTTP.

A page is of some named runs, or of a folder. A folder's page follows its runs as they come and go.
"""

from __future__ import annotations

import functools
import time
from collections.abc import Sequence
from pathlib import Path
from weakref import WeakValueDictionary

from halo_forge.errors import HaloForgeError
from halo_forge.report.content.raft_text import summary_errors
from halo_forge.report.html import raft_to_html, runs_to_html
from halo_forge.report.html.runs import ListedRun, folder_address, page_address
from halo_forge.report.view.catalogue import Catalogue
from halo_forge.report.view.pauses import Pauses
from halo_forge.report.view.reader import RunReader, changed_at, started_at
from halo_forge.report.view.selection import Selection
from halo_forge.results.raft_run import SUMMARY_FILE, RaftRun, is_summary, read_run
from halo_forge.store.lines import parse_json
from halo_forge.store.suite import Status, StoredSuite

_LONGEST_LIST_PAUSE_S = 30.0
_MAX_CACHED_SELECTIONS = 4  # the runs of this many recently viewed pages stay in memory
_MAX_OPENING_RUNS = 100  # a larger folder opens on its list, which does not have to read every sample


class UnknownRun(HaloForgeError):
    """A request names a run that is not in the catalogue."""


class Site:
    """Builds the pages for the runs of a catalogue. Not thread-safe."""

    def __init__(self, catalogue: Catalogue) -> None:
        self.catalogue = catalogue
        self._readers = WeakValueDictionary[Path, RunReader]()
        self._unfinished: list[RunReader] = []  # keeps these readers alive, since they are expensive to rebuild
        self._list_pauses = Pauses(_LONGEST_LIST_PAUSE_S)
        self._selection = functools.lru_cache(_MAX_CACHED_SELECTIONS)(self._new_selection)

    def _reader(self, path: Path) -> RunReader:
        return self._readers.setdefault(path, RunReader(path))

    def _new_selection(self, paths: tuple[Path, ...], folder: Path | None = None) -> Selection:
        return Selection([self._reader(path) for path in paths], self.catalogue, folder)

    def _paths(self, names: Sequence[str]) -> tuple[Path, ...]:
        """The paths of these runs, without those that have been removed since we have seen them."""
        paths = {name: self.catalogue.path(name) for name in names}
        present = tuple(filter(None, paths.values()))
        if any(path is None and not self.catalogue.was_removed(name) for name, path in paths.items()) or not paths:
            raise UnknownRun("there is no such run")
        if not present:
            raise UnknownRun("the run has been removed; the address that halo-forge view has printed shows the others")
        return present

    def selection(self, names: Sequence[str]) -> Selection:
        """The runs with these names. Raises `UnknownRun`."""
        return self._selection(self._paths(names))

    def folder(self, name: str = "") -> Selection:
        """All runs of the catalogue, or of its suite with this name, as they are now. Raises `UnknownRun`."""
        catalogue, names = self.catalogue, self.catalogue.names()
        folders = {catalogue.name_of(suite.folder): suite.folder for suite in catalogue.suites(catalogue.folder)}
        if (folder := (folders | {"": catalogue.folder}).get(name)) is None:
            raise UnknownRun("there is no such suite")

        paths = (catalogue.folder / name for name in names if Path(name).name != SUMMARY_FILE)
        in_suites = [suite.path_of(cell) for suite in catalogue.suites(folder) for cell in suite.state.cells]
        present = sorted((path for path in paths if path.is_relative_to(folder)), key=started_at)
        ordered = dict.fromkeys([*(path for path in in_suites if path in present), *present])
        return self._selection(tuple(ordered), folder)

    def oldest_first(self, names: Sequence[str]) -> list[str]:
        """The names in the order in which their runs started. Raises `UnknownRun`."""
        return [self.catalogue.name_of(path) for path in sorted(self._paths(names), key=started_at)]

    def opening_address(self) -> str | None:
        """Where the printed address leads; ``None`` if it shows the whole folder itself."""
        catalogue, names = self.catalogue, self.catalogue.names()
        if catalogue.is_one_run:
            return page_address(*names) if names else "runs"

        suites = catalogue.suites(catalogue.folder)
        if any(suite.folder == catalogue.folder for suite in suites):
            return None
        if running := [suite for suite in suites if suite.is_running]:
            return folder_address(catalogue.name_of(running[0].folder))
        if any(Path(name).name == SUMMARY_FILE for name in names):
            return page_address(*names) if len(names) == 1 else "runs"
        return None if len(names) <= 1 or (len(names) <= _MAX_OPENING_RUNS and self._has_ranking()) else "runs"

    def _has_ranking(self) -> bool:
        try:
            return self.folder().has_ranking()
        except (HaloForgeError, OSError):  # the list says which run cannot be read
            return False

    def page(self, names: Sequence[str]) -> bytes:
        """The report of one run, or of several side by side."""
        first, *others = self._paths(names)
        if not others and (raft := _raft_run(first)) is not None:
            with summary_errors(first):
                return raft_to_html(raft)
        return self.selection(names).page()

    def check(self, name: str) -> None:
        """Raise `UserError` if a run's result cannot be read."""
        (path,) = self._paths([name])
        if _raft_run(path) is None:
            (reader,) = self.selection([name]).readers
            reader.update(samples=False)
            reader.result()

    def list_of_runs(self) -> bytes:
        """The page on which the user picks runs."""
        started = time.thread_time()
        unfinished: list[RunReader] = []
        names = self.catalogue.names()
        suites = self.catalogue.suites(self.catalogue.folder)
        runs = [self._listed_run(name, unfinished, suites) for name in names]
        self._unfinished = unfinished
        return runs_to_html(self.catalogue.folder.name, runs, self._list_pauses.after(time.thread_time() - started))

    def _listed_run(self, name: str, unfinished: list[RunReader], suites: Sequence[StoredSuite]) -> ListedRun:
        try:
            (path,) = self._paths([name])
            if (raft := _raft_run(path)) is not None:
                return ListedRun(name, changed_at(path), raft)
            reader = self._reader(path)
            reader.update(samples=False)
            if reader.result().unfinished is not None:
                unfinished.append(reader)
            cells = (suite.cell_at(path) for suite in suites if not suite.state.has_ended)
            in_suite = next((cell for cell in cells if cell is not None and cell.status is not Status.DONE), None)
            return ListedRun(name, changed_at(path), reader.result(), in_suite)
        except (HaloForgeError, OSError) as error:
            return ListedRun(name, None, str(error))


def _raft_run(path: Path) -> RaftRun | None:
    """Read `path` as the summary of a RAFT run; ``None`` if it is not one."""
    if path.name != SUMMARY_FILE or not path.exists():
        return None
    with summary_errors(path):
        summary = parse_json(path.read_bytes())
        return read_run(summary) if is_summary(summary) else None
