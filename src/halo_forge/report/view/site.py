"""Makes the pages of `halo-forge view`, and the JSON that they fetch. `server` handles HTTP.

An open page polls for changes. It waits longer after expensive requests, so that watching a run hardly slows it down.
"""

from __future__ import annotations

import functools
import hashlib
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from weakref import WeakValueDictionary

from halo_forge.comparison import Comparison, Leaderboard, tabulate
from halo_forge.comparison.odd_runs import without_odd_runs
from halo_forge.errors import HaloForgeError
from halo_forge.report.content.chart_data import as_listed
from halo_forge.report.content.raft_text import summary_errors
from halo_forge.report.content.ranking_text import shows_differences
from halo_forge.report.html import evidences_of, raft_to_html, runs_to_html, to_served_html
from halo_forge.report.html.packing import problem_content, unjudged_rows
from halo_forge.report.html.runs import Baseline, ListedRun, page_address
from halo_forge.report.view.catalogue import RAFT_SUMMARY, Catalogue
from halo_forge.report.view.reader import RunReader
from halo_forge.report.view.search import SearchTerm
from halo_forge.report.view.writing import writing_content
from halo_forge.results.other_tools.harbor import join_jobs, stored_at
from halo_forge.results.raft_run import RaftRun, is_summary, read_run
from halo_forge.results.reading.companion_files import ResultEvidence, files_of_result, joined_id
from halo_forge.store.lines import decode_judged, parse_json
from halo_forge.types import JSONObject

INTERVAL_S = 2.0  # between two polls of a page
_PAUSE_FACTOR = 100  # a page waits this many times as long as its last update took
_LONGEST_PAUSE_S = 60.0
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
        self._list_cpu_s = 0.0  # CPU time spent on the previous list of runs
        self._selection = functools.lru_cache(_MAX_CACHED_SELECTIONS)(self._new_selection)

    def _reader(self, path: Path) -> RunReader:
        return self._readers.setdefault(path, RunReader(path))

    def _new_selection(self, paths: tuple[Path, ...]) -> Selection:
        return Selection([self._reader(path) for path in paths], self.catalogue)

    def _paths(self, names: Sequence[str]) -> tuple[Path, ...]:
        paths = [self.catalogue.path(name) for name in dict.fromkeys(names)]
        if not paths or None in paths:
            raise UnknownRun("there is no such run")
        return tuple(filter(None, paths))

    def selection(self, names: Sequence[str]) -> Selection:
        """The runs with these names. Raises `UnknownRun`."""
        return self._selection(self._paths(names))

    def oldest_first(self, names: Sequence[str]) -> list[str]:
        """The names in the order in which their runs started. Raises `UnknownRun`."""
        return sorted(names, key=lambda name: _started_at(*self._paths([name])))

    def opening_runs(self) -> list[str]:
        """The runs of the first page: the only one, or all if they can be ranked. Otherwise the user has to pick."""
        names = self.catalogue.names()
        if len(names) == 1:
            return names
        if not names or len(names) > _MAX_OPENING_RUNS:
            return []

        try:
            names = self.oldest_first(names)
            has_training = any(_raft_run(path) is not None for path in self._paths(names))
            return names if not has_training and self.selection(names).has_ranking() else []
        except (HaloForgeError, OSError):  # the list says which run cannot be read
            return []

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
        runs = [self._listed_run(name, unfinished) for name in self.catalogue.names()]
        self._unfinished = unfinished
        # Use the faster of the last two calls, because the first call also has to read the unfinished runs.
        previous_s, self._list_cpu_s = self._list_cpu_s, time.thread_time() - started
        return runs_to_html(self.catalogue.folder.name, runs, _pause_after(min(previous_s, self._list_cpu_s)))

    def _listed_run(self, name: str, unfinished: list[RunReader]) -> ListedRun:
        try:
            (path,) = self._paths([name])
            if (raft := _raft_run(path)) is not None:
                return ListedRun(name, _changed_at(path), raft)
            reader = self._reader(path)
            reader.update(samples=False)
            if reader.result().unfinished is not None:
                unfinished.append(reader)
            return ListedRun(name, _changed_at(path), reader.result())
        except (HaloForgeError, OSError) as error:
            return ListedRun(name, None, str(error))


class Selection:
    """The runs that one page shows. The first is the baseline."""

    def __init__(self, readers: Sequence[RunReader], catalogue: Catalogue) -> None:
        self.readers = readers
        self._catalogue = catalogue
        self._by_path = {str(reader.path): reader for reader in readers}
        self._compared: Comparison | Leaderboard | None = None
        self._page_cpu_s = 0.0  # CPU time spent on the previous page

    def _update(self) -> None:
        for reader in self.readers:
            reader.update()

    def _compare(self) -> Comparison | Leaderboard:
        # The user has picked these runs, perhaps all at once. If they are not comparable, the page says why.
        notes: list[str] = []
        results = join_jobs([reader.result() for reader in self.readers], notes)
        results, left_out = without_odd_runs(results, self._by_path)
        compared = tabulate(results, baseline=results[0].path, force=True, all_pairs=False)
        self._compared = replace(compared, remarks=(*notes, *left_out, *compared.remarks), is_baseline_chosen=False)
        return self._compared

    def has_ranking(self) -> bool:
        """Whether at least two models have a rank, on results that are comparable."""
        for reader in self.readers:
            reader.update(samples=False)
        compared = self._compare()
        return len(compared.ranking) > 1 and not compared.forced

    def _results_version(self) -> str:
        return _digest([reader.results_version() for reader in self.readers])

    def page(self) -> bytes:
        """The report, with the index of the samples but without their texts."""
        version = self._results_version()  # before reading, so that data stored meanwhile counts as a change
        self._update()
        started = time.thread_time()
        compared = self._compare()
        evidences = self._evidences(RunReader.evidence)

        def polling() -> JSONObject:
            # Use the faster of the last two calls, because the first call also imports scipy.
            previous_s, self._page_cpu_s = self._page_cpu_s, time.thread_time() - started
            pause = _PAUSE_FACTOR * min(previous_s, self._page_cpu_s)
            timing = {"interval": INTERVAL_S, "pause": pause, "patience": _PAUSE_FACTOR}
            is_unfinished = any(reader.result().unfinished for reader in self.readers)
            return {"results": version, "isUnfinished": is_unfinished, **timing}

        has_list = not self._catalogue.is_one_run
        return to_served_html(compared, evidences, polling, has_list=has_list, baseline=self._baseline(compared))

    def _baseline(self, compared: Comparison | Leaderboard) -> Baseline | None:
        paths = [reader.path for reader in self.readers]
        links = {}
        for model, column in zip(compared.models, self._columns(), strict=True):
            if model != compared.baseline:
                _, reader = column[0]
                ordered = [reader.path, *(path for path in paths if path != reader.path)]  # the first is the baseline
                links[model] = page_address(*(path.relative_to(self._catalogue.folder).as_posix() for path in ordered))
        if not links or not shows_differences(compared):
            return None
        baseline_start, *other_starts = map(_started_at, paths)
        return Baseline(compared.baseline, baseline_start < min(other_starts), links)

    def changes(self, seen: str | None) -> JSONObject:
        """Answer a poll with the runs' version. If that differs from `seen`, add the work that has no verdict."""
        started = time.thread_time()
        results = self._results_version()
        version = _digest([results, *(reader.steps_version() for reader in self.readers)])
        response: JSONObject = {"results": results, "version": version}
        if version != seen:
            self._update()
            parts = self._evidences(lambda reader: ResultEvidence(unjudged=reader.unjudged()))
            response["unjudged"] = unjudged_rows(parts)
            response["writing"] = writing_content([(reader.result().name, reader.writing()) for reader in self.readers])
        return {**response, "pause": _pause_after(time.thread_time() - started)}

    def problem(self, shown_id: str) -> JSONObject:
        """The whole texts of one problem, and of each result's samples of it."""
        self._update()
        prefixes = {reader: prefix for column in self._columns() for prefix, reader in column}

        def texts(reader: RunReader) -> ResultEvidence:
            prefix = prefixes[reader]
            return reader.texts(shown_id.removeprefix(prefix)) if shown_id.startswith(prefix) else ResultEvidence()

        return problem_content(shown_id, self._evidences(texts))

    def search(self, text: str) -> list[tuple[str, bool | list[list[int]]]]:
        """Pairs of a problem id and ``True`` (its id or prompt matches), or the matching sample indices by model."""
        self._update()
        term = SearchTerm(text)
        columns = list(self._columns())
        matched_problems: set[str] = set()
        samples: dict[str, list[list[int]]] = {}
        for position, column in enumerate(columns):
            for prefix, reader in column:
                matched_problems |= {prefix + name for name in reader.problem_ids() if term.is_in([prefix + name])}
                matched_problems |= {prefix + name for name in reader.problems_with(term)}
                for name, index in reader.samples_with(term):
                    samples.setdefault(prefix + name, [[] for _ in columns])[position].append(index)
        return [(name, True if name in matched_problems else samples[name]) for name in {*matched_problems, *samples}]

    def _columns(self) -> Iterator[list[tuple[str, RunReader]]]:
        """For each model on the page, its runs, each with the prefix that the page adds to its problem ids."""
        compared = as_listed(self._compared or self._compare())
        if isinstance(compared, Comparison):
            yield from ([("", self._by_path[row.result.path])] for row in compared.rows)
            return
        for model in compared.models:
            results = compared.results(model).items()
            yield [(joined_id(benchmark, ""), self._by_path[result.path]) for benchmark, result in results]

    def _evidences(self, read: Callable[[RunReader], ResultEvidence]) -> list[ResultEvidence]:
        """What `read` returns for each run, joined by model."""
        return evidences_of(self._compared or self._compare(), lambda result: read(self._by_path[result.path]))


def _changed_at(result: Path) -> float:
    """When a run last wrote one of its files, in Unix seconds."""
    result = stored_at(result)
    files = files_of_result(result)
    return max(path.stat().st_mtime for path in (result, files.run, files.samples, files.steps) if path.exists())


def _started_at(result: Path) -> float:
    """When a run started its first sample, or else `_changed_at`. File times change on copying or resuming."""
    with suppress(OSError, ValueError), files_of_result(result).samples.open("rb") as samples:
        times = decode_judged(samples.readline()).times
        if (started := times.generation_started_at or times.judging_started_at) is not None:
            return started
    return _changed_at(result)


def _digest(value: object) -> str:
    return hashlib.sha256(repr(value).encode()).hexdigest()[:16]


def _pause_after(cpu_s: float) -> float:
    return min(_LONGEST_PAUSE_S, max(INTERVAL_S, _PAUSE_FACTOR * cpu_s))


def _raft_run(path: Path) -> RaftRun | None:
    """Read `path` as the summary of a RAFT run; ``None`` if it is not one."""
    if path.name != RAFT_SUMMARY or not path.exists():
        return None
    with summary_errors(path):
        summary = parse_json(path.read_bytes())
        return read_run(summary) if is_summary(summary) else None
