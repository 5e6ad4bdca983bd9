"""Arranges results as a table of models by benchmarks, for a `Leaderboard`.

The user only names files, so their contents and paths have to tell which belong to the same model or benchmark.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping, Sequence
from itertools import chain, filterfalse
from pathlib import Path

from halo_forge._util.readers.files import stem
from halo_forge.errors import quote_path
from halo_forge.results.reading.find import result_of_run
from halo_forge.results.schema import Result
from halo_forge.store.suite import STATE_FILE, CellState, read_suite_in

# A file in a suite's folder with a line for each complete cell. Without it, each run is resumed, and loads its model.
COMPLETE_CELLS_FILE = ".complete"

Cells = dict[tuple[str, str], Result]
"""Results by the names of their model and their benchmark."""


def as_grid(results: Sequence[Result]) -> Cells | None:
    """The results as cells of a table; ``None`` if all are on one benchmark, or no two share a row or column."""
    # A file of samples has only ids, which different sets may share. Its run's result tells the sets apart.
    runs = {result.path: result_of_run(result) for result in results}
    groups = by_benchmark([run.model_copy(update={"path": path}) for path, run in runs.items()])
    if len(groups) < 2:
        return None
    in_suite = suite_cells(results)
    model_of = _model_names(results, runs, groups)
    as_in_suite = model_of | _row_names(in_suite)
    if _tells_apart(as_in_suite, groups):
        model_of = as_in_suite

    names = _benchmark_names(groups, set(model_of.values()))
    given = [benchmark_in_suite(group, in_suite) or name for name, group in zip(names, groups, strict=True)]
    benchmarks = zip(given if len(set(given)) == len(given) else names, groups, strict=True)
    benchmark_of = {result.path: name for name, group in benchmarks for result in group}
    if len(set(model_of.values())) == len(groups) == len(results):
        return None
    return {(model_of[result.path], benchmark_of[result.path]): result for result in results}


def suite_cells(results: Sequence[Result]) -> dict[str, CellState]:
    """The names that a suite has given its results, by path; empty unless all results are in that suite's folder."""
    folder, *others = {suite_folder_at(result.path) for result in results} or {None}
    if folder is None or others or (suite := read_suite_in(folder)) is None:
        return {}
    cells = {result.path: suite.cell_at(result.path) for result in results}
    return {path: cell for path, cell in cells.items() if cell and (cell.model + cell.benchmark).isprintable()}


def benchmark_in_suite(results: Sequence[Result], cells: Mapping[str, CellState]) -> str | None:
    """The suite's name for the benchmark of these results, if it has exactly one."""
    names = {cells[result.path].benchmark for result in results if result.path in cells}
    return names.pop() if len(names) == 1 else None


def named_as_in_suite(results: Sequence[Result], cells: Mapping[str, CellState]) -> list[Result]:
    """The named results of one benchmark, with the names of the suite's rows if those tell them apart."""
    names = {result.path: result.name for result in results} | _row_names(cells)
    if not _tells_apart(names, [results]):
        return list(results)
    return [result.model_copy(update={"name": names[result.path]}) for result in results]


def _row_names(cells: Mapping[str, CellState]) -> dict[str, str]:
    """Until its first turn has ended, a cell has its server's address, and its stored result has the better name."""
    return {path: cell.model for path, cell in cells.items() if "://" not in cell.model}


def _tells_apart(names: Mapping[str, str], groups: Sequence[Sequence[Result]]) -> bool:
    """Whether the results of each benchmark have distinct `names`, which are keyed by path."""
    return all(len({names[result.path] for result in group}) == len(group) for group in groups)


def by_benchmark(results: Sequence[Result]) -> list[list[Result]]:
    by_identical_problems: dict[object, list[Result]] = {}
    unknown: list[Result] = []  # results that state neither their set nor their problems
    for result in results:
        in_suite = _folder(result) if _suite_of(result) else None
        key = _problem_set_name([result]), _ids_and_hashes([result]), in_suite
        (by_identical_problems.setdefault(key, []) if any(key) else unknown).append(result)
    groups: list[list[Result]] = []
    for group in by_identical_problems.values():
        for earlier in groups:
            if _are_one_benchmark(earlier, group):
                earlier.extend(group)
                break
        else:
            groups.append(group)
    known = [(result, group) for group in groups for result in group]
    for result in unknown:
        in_folder = (group for other, group in known if _folder(other) == _folder(result))
        namesakes = (group for other, group in known if _file_name(other) == _file_name(result))
        next(chain(in_folder, namesakes, groups), []).append(result)
    return groups


def _are_one_benchmark(first: Sequence[Result], second: Sequence[Result]) -> bool:
    """Whether two groups of results belong in the same column of the table.

    Parts, copies and edited versions of a problem set stay together, so that the checks can report what differs.

    If the same models ran on both sets, the sets count as separate, unless they both overlap and have the same name.
    """
    names = {_problem_set_name(first), _problem_set_name(second)}
    a, b = ({_suite_of(result): _folder(result) for result in group} for group in (first, second))
    are_apart_in_suite = any(a[suite] != b[suite] for suite in (a.keys() & b.keys()) - {None})
    have_different_names = len(names - {None}) == 2 or are_apart_in_suite
    first_problems, second_problems = _ids_and_hashes(first), _ids_and_hashes(second)
    if not first_problems or not second_problems:  # totals only
        return not have_different_names
    shared_models = _count_shared_models(first, second)
    min_shared_models = 2 if first_problems == second_problems else 1  # identical problems need more evidence
    if have_different_names and shared_models >= min_shared_models:
        return False
    # HumanEval and HumanEval+ have the same ids, so the problems' hashes must match too, where both are known.
    named = [item for result in first for item in (result.problems or {}).items()]
    counts = dict(sorted(named, key=lambda item: item[1].hash or ""))  # a known hash replaces None
    others = (item for result in second for item in (result.problems or {}).items())
    edited = {name for result in (*first, *second) for name in result.run_record.problems.edits}
    if any(name in counts and (name in edited or counts[name].is_same_problem(count)) for name, count in others):
        return True
    is_shard = any(result.run_record.shard for result in (*first, *second))
    have_same_name = len(names) == 1 and None not in names
    return have_same_name and (not shared_models or is_shard)


def _count_shared_models(first: Sequence[Result], second: Sequence[Result]) -> int:
    """How many models ran on both sets. For `benchmark score`, files or folders may be named after the models."""
    counts = [len({result.model for result in first} & {result.model for result in second})]
    for place_of in (_file_name, _folder):
        a, b = (
            {place_of(result) for result in group if not result.run_record.is_generated} for group in (first, second)
        )
        if len(a & b) > 1:  # a single one may be "result.json" or "results/"
            counts.append(len(a & b))
    return max(counts)


def _ids_and_hashes(group: Sequence[Result]) -> frozenset[tuple[str, str | None]]:
    return frozenset((name, count.hash) for result in group for name, count in (result.problems or {}).items())


def _problem_set_name(group: Sequence[Result]) -> str | None:
    return next(filter(None, (result.run_record.problems.name for result in group)), None)


def suite_folder_at(path: str | Path) -> Path | None:
    """The folder of the suite that has this result file."""
    folder = Path(os.path.abspath(path)).parent.parent
    return folder if any(os.path.isfile(folder / name) for name in (COMPLETE_CELLS_FILE, STATE_FILE)) else None


def _suite_of(result: Result) -> Path | None:
    """A suite's benchmarks may be one set with different settings, which only their folders tell apart."""
    return suite_folder_at(result.path) if result.problems else None


def _file_name(result: Result) -> str:
    return stem(result.path)


def _folder(result: Result) -> str:
    return os.path.basename(os.path.dirname(os.path.abspath(result.path)))


def _benchmark_names(groups: Sequence[Sequence[Result]], row_names: set[str]) -> list[str]:
    """A distinct column name for each group of results: the name of its problem set.

    If those names are missing or not distinct, folder names are used, then file names, and finally numbered names.
    """
    set_names = [_problem_set_name(group) or "" for group in groups]
    # If a column's results are in several folders, those are named after the models.
    folders = [_folder(group[0]) if len(set(map(_folder, group))) == 1 else "" for group in groups]
    files = ["" if _file_name(group[0]) in row_names else _file_name(group[0]) for group in groups]
    for names in (set_names, folders, files):
        if all(names) and len(set(names)) == len(names):
            return list(map(quote_path, names))
    return [quote_path(f"{name or 'benchmark'} {number}") for number, name in enumerate(set_names, 1)]


def _model_names(
    results: Sequence[Result], runs: Mapping[str, Result], groups: Sequence[Sequence[Result]]
) -> dict[str, str]:
    """A row's name for each result, by its path. `runs` has its `result_of_run`.

    A result of `benchmark score` is named after its sample file, which differs between benchmarks. In that case we use
    the names of the result files or of their folders instead, if that gives fewer rows.
    """

    def mixes_models(names: dict[str, str]) -> bool:  # only a result of `score` may have another name than its model
        rows = {(names[path], run.model) for path, run in runs.items() if run.run_record.is_generated}
        return len(dict(rows)) < len(rows)

    models = {result.path: quote_path(result.model or stem(result.path)) for result in results}
    of_runs = {path: quote_path(run.model or stem(path)) for path, run in runs.items()}
    files = {result.path: quote_path(stem(result.path)) for result in results}
    folders = {result.path: quote_path(_folder(result)) for result in results}
    places = [names for names in (files, folders) if len(set(names.values())) > 1 and not mixes_models(names)]
    sampled = {path: of_runs[path] for path, run in runs.items() if run.run_record.is_generated}
    places = [*(names | sampled for names in places), *places]  # a run keeps its model's name, unless that adds rows
    disambiguated = models | {result.path: _file_in_folder(result, results) for result in _further_runs(groups, models)}
    paths = {result.path: quote_path(result.path) for result in results}  # a model may be named like one of these
    distinct = (names for names in (models, *places, disambiguated, of_runs) if _tells_apart(names, groups))
    candidates = filterfalse(mixes_models, distinct)
    return min(candidates, key=lambda names: len({*names.values()}), default=paths)


def _further_runs(groups: Sequence[Sequence[Result]], models: Mapping[str, str]) -> Iterator[Result]:
    """The results that can't have their model's name, because a benchmark has that model twice.

    The name stays with the run that was sampled like the model's runs on the other benchmarks, if only one was.
    """

    def namesakes(result: Result, group: Sequence[Result]) -> list[Result]:
        return [other for other in group if models[other.path] == models[result.path]]

    def sampling(result: Result) -> object:
        return result.run_record.samples, result.run_record.sampling

    for group in groups:
        for result in group:
            if len(rivals := namesakes(result, group)) > 1:
                usual = [sampling(own[0]) for other in groups if len(own := namesakes(result, other)) == 1]
                if [rival.path for rival in rivals if sampling(rival) in usual] != [result.path]:
                    yield result


def _file_in_folder(result: Result, results: Sequence[Result]) -> str:
    """A result's path without the folder that all share."""
    shared = os.path.commonpath([os.path.dirname(os.path.abspath(other.path)) for other in results])
    return quote_path(os.path.relpath(result.path, shared))
