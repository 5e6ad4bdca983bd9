"""Leaves out the few results of a folder that keep all others from being compared, such as a trial with ``--limit``."""

from __future__ import annotations

import os
from collections.abc import Collection, Iterator, Sequence

from halo_forge.comparison.checks import obstacles
from halo_forge.comparison.grid import by_benchmark, suite_folder_at
from halo_forge.errors import quote_path
from halo_forge.results.reading.find import LoadedResults, ResultSource, is_shell_pattern, with_unique_names
from halo_forge.results.schema import Result


def not_named(results: Sequence[Result], sources: Sequence[ResultSource], baseline: ResultSource | None) -> set[str]:
    """The paths of the results that a folder or a pattern has brought, and that the user did not name one by one."""
    chosen = baseline.path if isinstance(baseline, Result) else baseline and os.fspath(baseline)
    paths = {result.path for result in results if chosen not in (result.path, result.name)}
    if is_shell_pattern(sources):
        return paths
    named = {source.path if isinstance(source, Result) else os.fspath(source) for source in sources}
    folders = tuple(os.path.join(os.path.abspath(path), "") for path in named if os.path.isdir(path))
    exact = {os.path.abspath(path) for path in (*named, chosen) if path}
    return {path for path in paths if os.path.abspath(path).startswith(folders) and os.path.abspath(path) not in exact}


def without_odd_runs(results: Sequence[Result], optional: Collection[str]) -> LoadedResults:
    """The results without the odd ones among the paths in `optional`, and a note for each of those."""
    benchmarks = by_benchmark(results) if optional else []
    odd = (item for group in benchmarks for item in _odd_runs(group, any_token_limit=len(benchmarks) > 1))
    reasons = {path: f"as not comparable: {reason}" for path, reason in odd if path in optional}
    stopped = (result.path for group in benchmarks for result in stopped_early(group))
    reasons |= {path: "because it has ended before the others" for path in stopped if path in optional}
    reasons |= {path: reason for path, reason in _repeated_runs(benchmarks) if path in optional}
    reasons = {path: reason for path, reason in _reused_runs(results) if path in optional} or reasons
    kept = [result for result in results if result.path not in reasons]
    if not reasons or len(kept) < 2:
        return LoadedResults(list(results), [])

    notes = [f"{quote_path(path)} is left out, {reason}" for path, reason in reasons.items()]
    rest = without_odd_runs(with_unique_names(kept), optional)  # the rest may form other benchmarks
    return LoadedResults(rest.results, notes + rest.notes)


def stopped_early(results: Sequence[Result]) -> list[Result]:
    """The results of one benchmark that a failure or the spending limit has ended, and that would narrow a ranking."""
    ended = [result for result in results if result.unfinished is None]
    stopped = [result for result in ended if result.beginning is not None and not result.ended_at_time_limit]
    others = [result.total or 0 for result in ended if result.beginning is None or result.ended_at_time_limit]
    return [result for result in stopped if (result.total or 0) < min(others)] if len(others) > 1 else []


def _reused_runs(results: Sequence[Result]) -> Iterator[tuple[str, str]]:
    """The path of each result whose samples a suite has copied, so that the model would be ranked twice."""

    def samples_of(result: Result) -> tuple[object, ...]:
        return result.run_record.model.source, result.verdict_digests, result.timing.generation_time

    timed = [result for result in results if result.timing.generation_time is not None]
    in_suite = {samples_of(one): one.path for one in timed if _is_in_suite(one)}
    for result in timed:
        if samples_of(result) in in_suite and not _is_in_suite(result):
            yield result.path, f"because {quote_path(in_suite[samples_of(result)])} has the same samples"


def _repeated_runs(benchmarks: Sequence[Sequence[Result]]) -> Iterator[tuple[str, str]]:
    """The path of each further run of a suite's model. Among several benchmarks, it could have no rank of its own."""
    for results in benchmarks if len(benchmarks) > 1 else ():
        in_suite = {result.model: result.path for result in results if result.model and _is_in_suite(result)}
        for result in results:
            if result.model in in_suite and not _is_in_suite(result):
                yield result.path, f"because {quote_path(in_suite[result.model])} is the suite's run of that model"


def _is_in_suite(result: Result) -> bool:
    return suite_folder_at(result.path) is not None


def _odd_runs(results: Sequence[Result], *, any_token_limit: bool) -> Iterator[tuple[str, str]]:
    """The path of each result outside the comparable group that has the most data, with the reason."""

    def reasons(*some: Result) -> list[str]:
        return obstacles(some, any_token_limit=any_token_limit)

    if not reasons(*results):
        return
    groups: list[list[Result]] = []
    for result in sorted(results, key=lambda result: -_size([result])):  # one with only totals would match any
        if group := next((group for group in groups if not reasons(group[0], result)), None):
            group.append(result)
        else:
            groups.append([result])

    usual, *others = sorted(groups, key=_size, reverse=True)
    for group in others:
        if _size(group) < _size(usual):  # in a tie, only the user knows which is odd
            yield from ((result.path, why) for result in group for why in reasons(usual[0], result)[:1])


def _size(results: Sequence[Result]) -> int:
    return sum(len(result.problems or ()) for result in results if result.unfinished is None)
