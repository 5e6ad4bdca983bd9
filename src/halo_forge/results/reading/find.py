"""Loads the results at the paths that the user typed: named files, and every result under a folder."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import islice
from pathlib import Path
from typing import NamedTuple

from halo_forge._util.readers.files import Source, open_file, read_text, stem
from halo_forge._util.text import natural_sort_key
from halo_forge.errors import ResultFileError, UserError, first_few, quote_path
from halo_forge.results import other_tools, swe_bench
from halo_forge.results.other_tools import harbor
from halo_forge.results.raft_run import is_summary
from halo_forge.results.reading.run_state import files_of_run, state_of
from halo_forge.results.result_file import (
    is_comparison,
    is_result,
    looks_like_result,
    parse_object,
    read_result,
    read_sample_lines,
    starts_like_result,
)
from halo_forge.results.schema import Intervals, Result
from halo_forge.results.stages import in_training_order, is_decision
from halo_forge.store import RunFiles
from halo_forge.store.ownership import read_document

ResultSource = Result | str | os.PathLike[str]
"""A result, its file, or a folder of results."""

_RUN_JSON = ".run.json"
_MAX_DEPTH = 4  # levels of folders that are searched below the named one
_MAX_ENTRIES = 5_000
_MAX_FILE_BYTES = 256 * 1024 * 1024  # bytes; a larger file in a folder is skipped, unless it starts like a result


class LoadedResults(NamedTuple):
    """The results in order, and a line for each file that was skipped."""

    results: list[Result]
    notes: list[str]


def load_result(path: str | os.PathLike[str]) -> Result:
    """Read a stored result: a result file, a job of Harbor or Pier, or a log of Inspect.

    Raises:
        UserError: `path` has no result, or several.
    """
    if not isinstance(path, str | os.PathLike):
        raise UserError(f"path has the type {type(path).__name__}; give the file of a result")
    results, notes = load_results([os.path.expanduser(path)], imports=True)
    if len(results) != 1:
        found = first_few([quote_path(result.path) for result in results] or notes, 3) or "none"
        advice = "name a single one, or read all with load_results"
        raise UserError(f"{quote_path(os.fspath(path))} has {len(results)} results ({found}); {advice}")
    return results[0]


def load_results(
    sources: Sequence[ResultSource],
    *,
    unfinished: bool = False,
    by_stage: bool = False,
    imports: bool = False,
    is_gate: bool = False,
) -> LoadedResults:
    """Load every result of `sources`, in order, with unique names. A file that is named twice is read once.

    Settings of runs (``*.run.json``) and earlier comparisons are skipped, because a shell pattern such as
    ``results/*.json`` matches them too. In such a pattern, so are other JSON objects, such as a training's plan.

    Args:
        unfinished: also read running and stopped runs, as results with `Result.unfinished`. A run that is being
            extended then gives its present state instead of its earlier result.
        by_stage: put the stages of a training in their order, within each folder and within a pattern.
        imports: also read the runs of `other_tools`. In a folder, an unreadable one is left out, unless `is_gate`.

    Raises:
        ResultFileError: a file cannot be read or is not a result, or a folder holds none.
    """
    results: list[Result] = []
    notes: list[str] = []
    seen: set[str] = set()
    is_pattern = is_shell_pattern(sources)
    for source in sources:
        if isinstance(source, Result):
            results.append(source)
            continue
        path = os.fspath(source)
        official_result = swe_bench.read_logs(path) if os.path.isdir(path) else None
        is_folder = os.path.isdir(path) and official_result is None and not (imports and other_tools.is_run(path))
        found: list[Result] = []
        for file in _results_in_folder(path, notes, unfinished, imports) if is_folder else [path]:
            run = unfinished_run(file) if unfinished else None  # x.json and x.samples.jsonl may name the same run
            if (real_path := os.path.realpath(file if run is None else run.result)) in seen:
                continue
            seen.add(real_path)
            if imports and other_tools.is_run(file):
                found += _import(file, notes, is_optional=is_folder and not is_gate)
                continue
            result = _read_unfinished(run) if run else official_result or _load_file(file, notes, is_pattern=is_pattern)
            if result is None or (is_folder and _is_among(result, sources)):
                continue
            if result.unfinished is not None and not unfinished:  # a JSON report that was saved from an unfinished run
                raise _unfinished_error(result)
            found.append(result)
        results += _in_order(found, by_stage=by_stage)
    results = harbor.join_jobs(results if is_gate else _with_scores(results, notes), notes)
    notes += _missed_by_pattern(sources, seen)
    results = _in_order(results, by_stage=by_stage) if is_pattern else results
    return LoadedResults(with_unique_names(swe_bench.narrow_reports(results, notes)), notes)


def _with_scores(results: list[Result], notes: list[str]) -> list[Result]:
    """Leave out the runs whose time has ended before their first score. Nothing else would have common problems."""
    without_score = [result for result in results if result.ended_at_time_limit and not result.total]
    if len(without_score) == len(results):
        return results
    notes += [f"{quote_path(result.path)} is left out, because it has no score yet" for result in without_score]
    return [result for result in results if result.total or not result.ended_at_time_limit]


def _import(path: str, notes: list[str], *, is_optional: bool) -> Sequence[Result]:
    try:
        return other_tools.read_runs(path)
    except ResultFileError as error:
        if not is_optional:
            raise
        notes.append(f"left out: {error}")
        return []


def _is_among(result: Result, sources: Sequence[ResultSource]) -> bool:
    """Whether the caller has passed this file's result as an object. One of an earlier run may have the same path."""
    same_counts = (source for source in sources if isinstance(source, Result) and source.problems == result.problems)
    return any(os.path.realpath(source.path) == os.path.realpath(result.path) for source in same_counts)


def _missed_by_pattern(sources: Sequence[ResultSource], seen: set[str]) -> Iterator[str]:
    """A note for each result such as ``qwen2.5-0.5b``, of whose run ``*.json`` matches only the settings."""
    paths = (os.fspath(source) for source in sources if not isinstance(source, Result))
    for run in (files_of_run(path) for path in paths if path.endswith(_RUN_JSON)):
        if run is not None and run.result.suffix != ".json" and os.path.realpath(run.result) not in seen:
            why = "because its name does not end in .json"
            yield f"{quote_path(str(run.result))} is left out, {why}; name it too, or its folder"


def _in_order(results: list[Result], *, by_stage: bool) -> list[Result]:
    """Reorder results that come in the order of their files' names, and not in one that the user chose."""
    if is_decision(results):  # with its candidate first, ``--require`` would be inverted
        results = sorted(results, key=lambda result: result.run_record.looks.role != "baseline")
    return in_training_order(results) if by_stage else results


def is_shell_pattern(sources: Sequence[ResultSource]) -> bool:
    """Whether a shell has expanded a pattern such as ``*.json``. Nobody would name a ``.run.json`` file by hand."""
    return any(not isinstance(source, Result) and _is_settings(os.fspath(source)) for source in sources)


def _is_settings(path: str) -> bool:
    """Whether a file has a run's settings. SWE-bench's grader calls its report ``MODEL.RUN_ID.json``."""
    with suppress(OSError, ValueError):
        return path.endswith(_RUN_JSON) and not swe_bench.is_report(read_document(Path(path)))
    return True


def unfinished_run(path: str) -> RunFiles | None:
    """The files of the run at `path`, if it is running or was stopped."""
    files = files_of_run(path) or files_of_run(os.path.realpath(path))  # a link, such as "latest.json"
    return files if files is not None and state_of(files) is not None else None


def _read_unfinished(files: RunFiles) -> Result:
    from halo_forge.results.reading.unfinished import read_unfinished  # imports all that computes a result

    return read_unfinished(files)


def _unfinished_error(result: Result) -> ResultFileError:
    return ResultFileError(
        f"{quote_path(result.path)} is unfinished ({result.unfinished}), so its rates may mislead; let the run "
        "finish, or look at it with benchmark report"
    )


def _load_file(path: str, notes: list[str], *, is_pattern: bool) -> Result | None:
    """The result in a file. A file of another known kind has none, and may add to `notes`."""
    if _is_settings(path) and os.path.isfile(path):
        if (run := files_of_run(path)) is not None and not run.result.exists():
            notes.append(f"{quote_path(path)} belongs to a run that has no result yet")
        return None
    if (run := unfinished_run(path)) is not None:
        if not run.result.exists() or path.endswith(run.samples.name):  # otherwise `path` is an earlier result
            raise _unfinished_error(_read_unfinished(run))
        notes.append(f"{quote_path(path)} is an earlier result of a run that has been started again since")
    owner = files_of_run(re.sub(r"\.\w+\.jsonl$", ".json", path))  # ``results/*`` matches x.problems.jsonl too
    if owner is not None and Path(path) in set(owner.all()) - {owner.result, owner.samples}:
        advice = f"name {quote_path(str(owner.result))}, or its folder"
        raise ResultFileError(f"{quote_path(path)} is a run's own file, not a result; {advice}")
    source = Source(path, ResultFileError)
    with open_file(path, source, wanted="a result file, or a folder of them", extension=".json") as stream:
        if _has_sample_lines(path):
            return _with_facts_of_run(read_sample_lines(stream, source))
        data = parse_object(read_text(stream, source), source)
    if is_comparison(data):
        notes.append(f"{quote_path(path)} is an earlier comparison, not a result; skipped")
    elif is_summary(data):
        notes.append(f"{quote_path(path)} is the summary of a RAFT run, not a result; skipped")
    elif swe_bench.is_report(data):
        return swe_bench.read_report(data, source)
    elif is_pattern and not is_result(data) and not _is_output_of_run(Path(path)):
        notes.append(f"{quote_path(path)} is not a result; skipped")
    else:
        return read_result(data, source)
    return None


def result_of_run(result: Result) -> Result:
    """For ``x.samples.jsonl``, whose lines name no model and no set, the result beside it; otherwise `result`."""
    if result.path.endswith(".samples.jsonl"):
        name = result.path.removesuffix(".samples.jsonl")
        files = [file for file in (f"{name}.json", name) if os.path.isfile(file)]  # as --output qwen-0.5b has no .json
        with suppress(ResultFileError, IndexError):
            return load_results(files[:1]).results[0]
    return result


def _with_facts_of_run(counted: Result) -> Result:
    """The counts from a run's samples with the hashes and groups of its result, which its lines do not have."""
    of_run = result_of_run(counted)
    facts = {name: count.model_dump(include={"hash", "group"}) for name, count in (of_run.problems or {}).items()}
    problems = {name: count.model_copy(update=facts.get(name)) for name, count in (counted.problems or {}).items()}
    return counted.model_copy(update={"problems": problems, "intervals": Intervals(groups=of_run.intervals.groups)})


def _has_sample_lines(path: str) -> bool:
    """Whether a file has a line for each sample. Its name is not enough, since --output takes any name."""
    return ".jsonl" in os.path.basename(path) and not path.endswith(".json") and not starts_like_result(Path(path))


def _results_in_folder(path: str, notes: list[str], unfinished: bool, imports: bool) -> list[str]:
    """The result files under a folder, sorted by name, with numbers in numerical order."""
    # On other file systems, macOS adds "._x.json" with the attributes of "x.json". Such files would look like a run.
    files = [entry for entry in _current_entries(Path(path)) if not (entry.is_dir() or entry.name.startswith("._"))]
    results = [str(file) for file in files if _may_be_result(file)]
    links = [str(file) for file in files if not os.path.exists(file)]  # such as "latest.json", before its run ends
    runs = map(unfinished_run, links + [str(file) for file in files if file.name.endswith(_RUN_JSON)])
    by_real_path = {os.path.realpath(run.result): str(run.result) for run in runs if run and not run.result.exists()}
    without_result = sorted(by_real_path.values())
    if unfinished:
        results += without_result
    else:
        notes += [f"{quote_path(file)} is left out, because its run is not finished" for file in without_result]
    imported = other_tools.runs_among(files, Path(path)) if imports else []
    if not results and not imported:
        advice = "name the result files themselves"
        if without_result:
            advice = f"the run of {stem(without_result[0])} is not finished"
        raise ResultFileError(f"{quote_path(path)}: there is no result in this folder; {advice}")
    # Prefer result files to their sample lines.
    results = [file for file in results if not _has_sample_lines(file)] or results
    return sorted([*results, *imported], key=natural_sort_key)


def entries_under(top: Path, *, skip_unreadable: bool = False, depth: int = _MAX_DEPTH) -> Iterator[Path]:
    """The files and folders under `top`, breadth first. Hidden folders are not searched."""
    folders = [top]
    for _ in range(depth + 1):
        parents, folders = folders, []
        for parent in parents:
            try:
                with os.scandir(parent) as entries:
                    for entry in entries:
                        if os.path.isdir(entry) and not entry.name.startswith("."):
                            folders.append(Path(entry.path))
                        yield Path(entry.path)
            except OSError as error:
                if not skip_unreadable:
                    raise ResultFileError(f"{quote_path(str(parent))}: cannot be read: {error.strerror}") from None


def _current_entries(top: Path, *, skip_unreadable: bool = False) -> Iterator[Path]:
    """The entries under `top`, except those that ``--fresh`` has moved to a folder such as ``raft.old-1``."""
    entries = entries_under(top, skip_unreadable=skip_unreadable)
    return (entry for entry in entries if not re.search(r"\.old-\d+/", entry.relative_to(top).as_posix()))


def _may_be_result(path: Path) -> bool:
    """Whether a file that was found in a folder is a result, or a ``NAME_results.jsonl``."""
    if not _is_output_of_run(path):  # --output takes any name, so the name only matters for other files
        if path.name.startswith("."):
            return False
        if path.suffix != ".json":
            return path.name.endswith("_results.jsonl")
    elif path.suffix == ".json" and files_of_run(path) is not None:
        return True
    if starts_like_result(path):  # even if the rest is damaged, so that no model is silently left out
        return True
    try:
        return path.is_file() and path.stat().st_size <= _MAX_FILE_BYTES and looks_like_result(path.read_bytes())
    except OSError:
        return False


def _is_output_of_run(path: Path) -> bool:
    return os.path.exists(str(path).removesuffix(".json") + _RUN_JSON)


def results_in_subfolders(results: Sequence[Result]) -> list[str]:
    """Other result files, in the folders below those of `results`. A shell pattern such as ``*.json`` misses them.

    The user did not ask for this search, and the folder may be a home directory. So it reads only the start of each
    file, never fails, and stops after `_MAX_ENTRIES` files and folders.
    """
    loaded_paths = {os.path.realpath(result.path) for result in results}
    folders = dict.fromkeys(Path(result.path).parent for result in results if os.path.isfile(result.path))
    below = (file for top in folders for file in _current_entries(top, skip_unreadable=True) if file.parent != top)
    by_real_path = {
        os.path.realpath(file): str(file)
        for file in islice(below, _MAX_ENTRIES)
        if (file.suffix == ".json" or _is_output_of_run(file)) and starts_like_result(file)
    }
    return sorted((file for real, file in by_real_path.items() if real not in loaded_paths), key=natural_sort_key)


def with_unique_names(results: Sequence[Result]) -> list[Result]:
    """Name the results after their models if these differ, otherwise after their files, otherwise after their paths."""
    results = _with_paths(results)
    models = [result.model for result in results]
    with_folders = [harbor.name_from_folder(result) or result.model for result in results]
    candidates = (with_folders, models, [stem(result.path) for result in results], _places(results))
    escaped = [quote_path(result.path) for result in results]  # for terminals and LaTeX comments
    names = next((choice for choice in candidates if _are_unique(choice)), escaped)
    return [result.model_copy(update={"name": str(name)}) for result, name in zip(results, names, strict=True)]


def _with_paths(results: Sequence[Result]) -> list[Result]:
    """Give each result whose path is empty or repeated a numbered one, because messages identify results by path."""
    paths = [result.path for result in results]
    return [
        result
        if result.path and result.path not in paths[:position]
        else result.model_copy(update={"path": f"result {position + 1}"})
        for position, result in enumerate(results)
    ]


def _are_unique(names: Sequence[str | None]) -> bool:
    return all(name and name.isprintable() for name in names) and len(set(names)) == len(names)


def _places(results: Sequence[Result]) -> list[str]:
    """The results' paths without their common folder and their extensions."""
    paths = [Path(os.path.abspath(result.path)) for result in results]
    shared = os.path.commonpath([path.parent for path in paths]) if paths else ""
    return [os.path.relpath(path.parent / stem(path.name), shared) for path in paths]
