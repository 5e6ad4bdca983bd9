"""The runs that one page shows: its report, and the JSON that it fetches while it is open."""

from __future__ import annotations

import hashlib
import time
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import replace
from pathlib import Path

from halo_forge.comparison import Comparison, Leaderboard, tabulate
from halo_forge.comparison.absent import latest_score, with_absent
from halo_forge.comparison.odd_runs import without_odd_runs
from halo_forge.errors import HaloForgeError, ResultFileError
from halo_forge.report.content.chart_data import as_listed
from halo_forge.report.content.ranking_text import shows_differences
from halo_forge.report.html import evidences_of, to_served_html, waiting_to_html
from halo_forge.report.html.packing import problem_content, unjudged_rows
from halo_forge.report.html.runs import Baseline, page_address
from halo_forge.report.view.catalogue import Catalogue
from halo_forge.report.view.pauses import INTERVAL_S, PAUSE_FACTOR, Pauses
from halo_forge.report.view.reader import RunReader, started_at
from halo_forge.report.view.search import SearchTerm
from halo_forge.report.view.suite_status import suite_content, waiting_headline
from halo_forge.report.view.writing import WritingRun, writing_content
from halo_forge.results.other_tools.harbor import join_jobs
from halo_forge.results.reading.companion_files import ResultEvidence, joined_id
from halo_forge.store.suite import StoredSuite, suite_with
from halo_forge.types import JSONObject

_LONGEST_POLL_PAUSE_S, _LONGEST_PAGE_PAUSE_S = 10.0, 60.0


class Selection:
    """Some runs, of which the first is the baseline.

    If they are all those of a `folder`, the page ranks the runs that have a score, and has a row for each other one.
    """

    def __init__(self, readers: Sequence[RunReader], catalogue: Catalogue, folder: Path | None = None) -> None:
        self.readers = readers
        self._catalogue, self._folder = catalogue, folder
        self._by_path = {str(reader.path): reader for reader in readers}
        self._unreadable: dict[RunReader, str] = {}
        self._compared: Comparison | Leaderboard | None = None
        self._poll_pauses, self._page_pauses = Pauses(_LONGEST_POLL_PAUSE_S), Pauses(_LONGEST_PAGE_PAUSE_S)

    def _update(self, *, samples: bool = True) -> None:
        """Read what is new. A run that is being deleted or is damaged does not take its folder's page with it."""
        self._unreadable = {}
        for reader in self.readers:
            try:
                reader.update(samples=samples)
                reader.result()
            except (HaloForgeError, OSError) as error:
                if self._folder is None:
                    raise
                self._unreadable[reader] = str(error)

    @property
    def _readable(self) -> list[RunReader]:
        return [reader for reader in self.readers if reader not in self._unreadable]

    def _suites(self) -> list[StoredSuite]:
        """The suites of the folder, or the parts of them that the chosen runs are."""
        if self._folder is not None:
            return self._catalogue.suites(self._folder)
        parts = []
        for suite in {suite.folder: suite for suite in filter(None, map(suite_with, self._by_path))}.values():
            cells = tuple(filter(None, map(suite.cell_at, self._by_path)))
            parts.append(replace(suite, state=replace(suite.state, cells=cells)))
        return parts

    def _compare(self) -> Comparison | Leaderboard | None:
        """``None`` while a folder has nothing to show. If the runs are not comparable, the page says why."""
        notes = [f"left out: {error}" for error in self._unreadable.values()]
        results = join_jobs([reader.result() for reader in self._readable], notes)
        suites = [] if self._folder is None else self._suites()
        if self._folder is not None:
            results = list(filter(None, map(latest_score, results))) or ([] if suites else results)
        if not (results or suites) and self._unreadable:
            raise ResultFileError("; ".join(self._unreadable.values()))
        if not results:
            self._compared = None
            return None

        results, left_out = without_odd_runs(results, self._by_path)
        compared = tabulate(results, baseline=results[0].path, force=True, all_pairs=False)
        if self._folder is not None:
            compared = with_absent(compared, suites, (reader.path for reader in self.readers))
        self._compared = replace(compared, remarks=(*notes, *left_out, *compared.remarks), is_baseline_chosen=False)
        return self._compared

    def has_ranking(self) -> bool:
        """Whether all runs can be read, and at least two models have a rank, on results that are comparable."""
        self._update(samples=False)
        compared = None if self._unreadable else self._compare()
        return compared is not None and len(compared.ranking) > 1 and not compared.forced

    def _results_version(self, suites: Sequence[StoredSuite]) -> str:
        def is_ranked_by_rounds(reader: RunReader) -> bool:
            return self._folder is not None and any(suite.cell_at(reader.path) for suite in suites)

        runs = [(reader.path, reader.results_version(by_rounds=is_ranked_by_rounds(reader))) for reader in self.readers]
        statuses = [(one.is_running, one.state.has_ended, [cell.status for cell in one.state.cells]) for one in suites]
        return _digest([runs, statuses])

    def page(self) -> bytes:
        """The report, with the index of the samples but without their texts."""
        suites = self._suites()
        version = self._results_version(suites)  # before reading, so that data stored meanwhile counts as a change
        self._update()
        started = time.thread_time()
        if (compared := self._compare()) is None:
            return waiting_to_html((self._folder or self._catalogue.folder).name, waiting_headline(suites))
        evidences = self._evidences(RunReader.evidence)

        def polling() -> JSONObject:
            pause = self._page_pauses.after(time.thread_time() - started)
            if self._folder is not None and suites:  # its ranking changes only between turns
                pause = 0.0
            timing = {"interval": INTERVAL_S, "pause": pause, "patience": PAUSE_FACTOR}
            is_unfinished = bool(suites) or any(reader.result().unfinished for reader in self._readable)
            return {"results": version, "isUnfinished": is_unfinished, **timing}

        has_list = not self._catalogue.is_one_run
        baseline = None if self._folder is not None and suites else self._baseline(compared)
        return to_served_html(compared, evidences, polling, has_list=has_list, baseline=baseline)

    def _baseline(self, compared: Comparison | Leaderboard) -> Baseline | None:
        paths = [reader.path for reader in self._readable]
        links = {}
        for model, column in zip(compared.models, self._columns(), strict=True):
            if model != compared.baseline:
                _, reader = column[0]
                ordered = [reader.path, *(path for path in paths if path != reader.path)]  # the first is the baseline
                links[model] = page_address(*map(self._catalogue.name_of, ordered))
        if not links or not shows_differences(compared):
            return None
        baseline_start, *other_starts = map(started_at, paths)
        return Baseline(compared.baseline, baseline_start < min(other_starts), links)

    def changes(self, seen: str | None, opened: Collection[str] = ()) -> JSONObject:
        """Answer a poll with the runs' version and the suites' state, and with the work that has no verdict.

        That work is left out if the version is the one that the page has `seen`. `opened` has the keys of the running
        answers whose texts it shows.
        """
        started, suites = time.thread_time(), self._suites()
        results = self._results_version(suites)
        version = _digest([results, *(reader.steps_version() for reader in self.readers)])
        shown = [suite for suite in suites if suite.is_running or len(suites) == 1]
        addresses = {reader.path: page_address(self._catalogue.name_of(reader.path)) for reader in self.readers}
        response: JSONObject = {"results": results, "version": version}
        response["suites"] = [suite_content(suite, addresses) for suite in shown]
        if version != seen:
            self._update()
            response["unjudged"] = unjudged_rows(self._evidences(lambda one: ResultEvidence(unjudged=one.unjudged())))
            response["writing"] = writing_content(list(self._writing_runs()), opened)
        return {**response, "pause": self._poll_pauses.after(time.thread_time() - started)}

    def _writing_runs(self) -> Iterator[WritingRun]:
        """Each run's running answers. Among several runs, or in a folder, they are labelled with their model."""
        models = Counter(reader.result().model for reader in self._readable)
        for reader in self._readable:
            name, model = self._catalogue.name_of(reader.path), reader.result().model
            label = model if model and models[model] == 1 else name.removesuffix(".json")
            is_alone = len(self.readers) == 1 and self._folder is None
            yield WritingRun(name, "" if is_alone else label, reader.writing())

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
            for prefix, reader in (item for item in column if item[1] not in self._unreadable):
                matched_problems |= {prefix + name for name in reader.problem_ids() if term.is_in([prefix + name])}
                matched_problems |= {prefix + name for name in reader.problems_with(term)}
                for name, index in reader.samples_with(term):
                    samples.setdefault(prefix + name, [[] for _ in columns])[position].append(index)
        return [(name, True if name in matched_problems else samples[name]) for name in {*matched_problems, *samples}]

    def _columns(self) -> Iterator[list[tuple[str, RunReader]]]:
        """For each model on the page, its runs, each with the prefix that the page adds to its problem ids."""
        compared = self._compared or self._compare()
        compared = None if compared is None else as_listed(compared)
        if isinstance(compared, Comparison):
            yield from ([("", self._by_path[row.result.path])] for row in compared.rows)
        elif compared is not None:
            for model in compared.models:
                results = compared.results(model).items()
                yield [(joined_id(benchmark, ""), self._by_path[result.path]) for benchmark, result in results]

    def _evidences(self, read: Callable[[RunReader], ResultEvidence]) -> list[ResultEvidence]:
        """What `read` returns for each run, joined by model."""
        if (compared := self._compared or self._compare()) is None:
            return []
        readable = {str(reader.path): reader for reader in self._readable}
        return evidences_of(
            compared, lambda one: read(readable[one.path]) if one.path in readable else ResultEvidence()
        )


def _digest(value: object) -> str:
    return hashlib.sha256(repr(value).encode()).hexdigest()[:16]
