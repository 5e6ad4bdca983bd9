"""Collects the results to compare from the files and folders that the user named."""

from __future__ import annotations

import os
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress

from halo_forge.comparison.absent import folder_contents
from halo_forge.comparison.checks import obstacles
from halo_forge.errors import ResultFileError, quote_path
from halo_forge.results.reading.find import (
    LoadedResults,
    ResultSource,
    is_shell_pattern,
    load_results,
    results_in_subfolders,
    with_unique_names,
)
from halo_forge.results.reading.run_state import files_of_run
from halo_forge.results.schema import Result
from halo_forge.results.stages import in_training_order, is_greedy, stage_numbers

_SHOWN_FILES = 6


def gather(sources: Sequence[ResultSource], *, is_gate: bool = False) -> LoadedResults:
    """The two or more results to compare, with notes on what was added or left out.

    ``results/*.json`` matches ``results/sft.json``, but not ``results/raft/cycle_1.json``. So we search subfolders too:
    for a single result we add all comparable results, and for a glob pattern the other stages of the same training.
    The files of a folder or a pattern have no order that the user chose, so stages are sorted in training order. With
    `is_gate` (``--require``) nothing is sorted or added to two or more results, as that would change what is tested.
    """
    results, notes = load_results(sources, by_stage=not is_gate, imports=True, is_gate=is_gate)
    if not results:
        raise _too_few_error("no result", notes)
    subfolder_files = results_in_subfolders(results)
    wants_stages = is_shell_pattern(sources) and not is_gate
    if len(results) == 1 and not is_gate and _has_suite_of_several(sources):  # its other runs get rows without a score
        added = []
    elif len(results) == 1:
        if is_gate and _names_a_candidate(sources, results[0]):  # no other result may pass the gate in its place
            raise _too_few_error(f"only {quote_path(results[0].path)}", notes)
        added = _comparable_files(results[0], subfolder_files, notes)
    else:
        added = _other_stages(results, subfolder_files) if wants_stages else []
        if added:
            notes.append(f"other stages of the same training, from the folders below: {_show_files(added)}")
        left_out = [file for file in subfolder_files if file not in added]
        if left_out and is_shell_pattern(sources):  # a user who has named the files wants no others
            advice = "to compare them too, name them or their folder"
            notes.append(f"left out, in the folders below: {_show_files(left_out)}; {advice}")
    added_results, added_notes = load_results(added)
    results = with_unique_names([*results, *added_results])
    return LoadedResults(in_training_order(results) if wants_stages else results, notes + added_notes)


def _has_suite_of_several(sources: Sequence[ResultSource]) -> bool:
    suites, _ = folder_contents(sources)
    return any(len(suite.state.cells) > 1 for suite in suites)


def _names_a_candidate(sources: Sequence[ResultSource], single_result: Result) -> bool:
    """Whether the sources of a single result were meant to have a second one, which was left out or is the same."""
    if not is_shell_pattern(sources):
        return len(sources) > 1
    runs = (files_of_run(os.fspath(source)) for source in sources if not isinstance(source, Result))
    return any(run and os.path.realpath(run.result) != os.path.realpath(single_result.path) for run in runs)


def _other_stages(results: Sequence[Result], files: Sequence[str]) -> list[str]:
    """Those of `files` that hold stages of the same training as `results`, on any of their benchmarks."""
    # The results of `decide` repeat the runs of stages, or a part of them.
    others = {file: other for file, other in _readable(files).items() if not other.run_record.looks}
    added: list[str] = []
    while results and others:
        alike = [result for result in results if _are_alike(results[0], result)]
        added += _comparable_stages(alike, others)
        results = [result for result in results[1:] if result not in alike]
    return list(dict.fromkeys(added))  # a result with only totals may match several benchmarks


def _are_alike(a: Result, b: Result) -> bool:
    # `benchmark full` keeps a greedy test of the same stages in a subfolder.
    return is_greedy(a) == is_greedy(b) and not obstacles([a, b])


def _comparable_stages(results: Sequence[Result], others: Mapping[str, Result]) -> list[str]:
    def fits(other: Result) -> bool:  # each is checked by itself, because a stage of another run would hide all stages
        numbers = stage_numbers([*results, other], named=len(results))
        return numbers[-1] is not None and _are_alike(results[0], other)

    comparable = {file: other for file, other in others.items() if fits(other)}
    candidates = [*results, *comparable.values()]
    numbers = stage_numbers(candidates, named=len(results))
    if all(number is None for number in numbers[: len(results)]):
        return []

    # A copy has the same stage and the same model. A server may give all stages the same name.
    keys = [(number, one.run_record.model.source) for number, one in zip(numbers, candidates, strict=True)]
    first_files: dict[object, str] = {}
    for file, key in zip(comparable, keys[len(results) :], strict=True):
        if key[0] is not None and key not in keys[: len(results)]:
            first_files.setdefault(key, file)
    return list(first_files.values())


def _comparable_files(single_result: Result, subfolder_files: Sequence[str], notes: list[str]) -> list[str]:
    """Those of `subfolder_files` that are comparable with the only result that was named. Adds to `notes`."""
    path = quote_path(single_result.path)
    added = [file for file, other in _readable(subfolder_files).items() if not obstacles([single_result, other])]
    others = _show_files([file for file in subfolder_files if file not in added])
    if not added:
        below = [f"unreadable or not comparable with it, in the folders below: {others}"] if others else []
        raise _too_few_error(f"only {path}", notes + below)
    listed = _show_files(added)
    notes.append(f"only {path} was named, so it is compared with the results in the folders below: {listed}")
    if others:
        notes.append(f"left out, as unreadable or not comparable with {path}: {others}")
    return added


def _too_few_error(found: str, notes: Sequence[str]) -> ResultFileError:
    left_out = f" ({'; '.join(notes)})" if notes else ""
    return ResultFileError(f"{found} to compare{left_out}; name two result files or more, or a folder of them")


def _readable(files: Sequence[str]) -> dict[str, Result]:
    """The results in those of `files` that can be read, by file."""
    results = {}
    for file in files:
        with suppress(ResultFileError):
            if loaded := load_results([file]).results:  # some files are skipped without an error
                results[file] = loaded[0]
    return results


def _show_files(files: Sequence[str]) -> str:
    """List file names for a message. If there are many, list their folders with counts, least nested first."""
    names = list(map(quote_path, files))
    if len(files) > _SHOWN_FILES:
        folders = Counter(os.path.dirname(file) for file in sorted(files, key=lambda file: file.count(os.sep)))
        names = [f"{count} in {quote_path(folder)}" for folder, count in folders.items()]
    return ", ".join(names[:_SHOWN_FILES]) + (", and more" if len(names) > _SHOWN_FILES else "")
