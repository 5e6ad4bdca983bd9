"""Compares results or their files, with the same checks for the command line and for Python."""

from __future__ import annotations

import os
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace

from halo_forge.comparison.build import build_comparison, with_gate
from halo_forge.comparison.checks import obstacles
from halo_forge.comparison.gate import Rule
from halo_forge.comparison.types import Comparison
from halo_forge.errors import ResultFileError, UserError, closest, quote, quote_path
from halo_forge.optional_metrics import Metric
from halo_forge.problems.files import stem
from halo_forge.result import Result
from halo_forge.results.find import LoadedResults, ResultSource, load_results, results_below, with_names

_SHOWN_OBSTACLES = 6
_SHOWN_FILES = 6


def compare(
    sources: Sequence[ResultSource],
    *,
    baseline: ResultSource | None = None,
    ks: Sequence[int] = (1,),
    metrics: Sequence[Metric] = (),
    force: bool = False,
    require: str | None = None,
    margin: float | None = None,
) -> Comparison:
    """Compare two or more results.

    Args:
        sources: results, their files, or folders of them.
        baseline: one of the results, its path or its name; ``None`` for the first.
        ks: values of k for pass@k. The verdict is on the first.
        force: compare results that are not comparable; the comparison then says so.
        require: ``no-worse``, ``better`` or ``equivalent``; the outcome is the comparison's `gate`.
        margin: for `require`, in percentage points.

    Raises:
        UserError: a file is no result, there are fewer than two, or they are not comparable.
    """
    rule = Rule.of(require, margin)
    results, notes = gather(sources)
    comparison = side_by_side(results, baseline=baseline, ks=ks, metrics=metrics, force=force, rule=rule)
    return replace(comparison, remarks=(*notes, *comparison.remarks))


def gather(sources: Sequence[ResultSource]) -> LoadedResults:
    """The two or more results to compare, with notes on what was added or left out.

    A single result is joined by the comparable ones in the folders below it: ``results/*.json`` matches
    ``results/sft.json``, but not ``results/raft/cycle_1.json``.
    """
    results, notes = load_results(sources)
    if not results:
        raise ResultFileError("no result to compare; name two result files or more, or a folder of them")
    below = results_below(results)
    if len(results) > 1:
        if below:
            advice = "to compare them too, name them or their folder"
            notes.append(f"left out, in the folders below: {_listed(below)}; {advice}")
        return LoadedResults(results, notes)
    (only,) = results
    path = quote_path(only.path)
    added = {file: found for file in below if (found := _comparable_with(only, file)) is not None}
    others = _listed([file for file in below if file not in added])
    if not added:
        unfit = f" (not comparable with it, in the folders below: {others})" if others else ""
        raise ResultFileError(f"only {path} to compare{unfit}; name two result files or more, or a folder of them")
    notes.append(f"only {path} was named, so it is compared with the results in the folders below: {_listed([*added])}")
    if others:
        notes.append(f"left out, because they are not comparable with {path}: {others}")
    return LoadedResults(with_names([only, *added.values()]), notes)


def _comparable_with(result: Result, file: str) -> Result | None:
    try:
        (other,) = load_results([file]).results
    except ResultFileError:
        return None
    return None if obstacles([result, other]) else other


def _listed(files: Sequence[str]) -> str:
    """The files, or their folders if there are many; the nearest first."""
    names = list(map(quote_path, files))
    if len(files) > _SHOWN_FILES:
        folders = Counter(os.path.dirname(file) for file in sorted(files, key=lambda file: file.count(os.sep)))
        names = [f"{count} in {quote_path(folder)}" for folder, count in folders.items()]
    return ", ".join(names[:_SHOWN_FILES]) + (", and more" if len(names) > _SHOWN_FILES else "")


def side_by_side(
    results: Sequence[Result],
    *,
    baseline: ResultSource | None = None,
    ks: Sequence[int] | None = None,
    metrics: Sequence[Metric] = (),
    force: bool = False,
    rule: Rule | None = None,
) -> Comparison:
    """`compare` for results that are loaded. One will do, for its report; `ks` defaults to those that all have."""
    if not results:
        raise ResultFileError("no result to show; name a result file, or a folder of them")
    results = with_names(results)
    ks = _common_ks(results) if ks is None else ks
    if isinstance(baseline, Result):
        baseline = _name_of(baseline, results)
    base = results[0].name if baseline is None else _find_baseline(os.fspath(baseline), results)
    against = obstacles(results)
    if against and not force:
        more = [f"and {len(against) - _SHOWN_OBSTACLES} more"] if len(against) > _SHOWN_OBSTACLES else []
        reasons = "; ".join([*against[:_SHOWN_OBSTACLES], *more])
        raise ResultFileError(f"not comparable: {reasons}; --force compares them anyway")
    _check_ks(results, ks)
    comparison = build_comparison(results, base, ks, metrics, against)
    return comparison if rule is None else with_gate(comparison, rule)


def _common_ks(results: Sequence[Result]) -> tuple[int, ...]:
    """Every k for which all results have pass@k; 1 if there is none."""
    defined = ({k for k, value in result.pass_at_k.items() if value is not None} for result in results)
    return tuple(sorted(set.intersection(*defined))) or (1,)


def _check_ks(results: Sequence[Result], ks: Sequence[int]) -> None:
    """The first k decides which result is better, so every problem needs that many samples."""
    if not ks or min(ks) < 1:
        raise UserError("--k needs at least one number, and k starts at 1")
    k = ks[0]
    for result in results:
        for name, problem in (result.problems or {}).items():
            if problem.n < k:
                raise ResultFileError(
                    f"{quote_path(result.path)}: pass@{k} needs {k} samples of every problem, and {quote(name)} has "
                    f"{problem.n}; put another k first in --k, or run it with more --samples"
                )


def _name_of(wanted: Result, results: Sequence[Result]) -> str:
    """The name that `wanted` has among `results`. Naming copies a result, but not its fields."""
    for result in results:
        if result.pass_at_k is wanted.pass_at_k:
            return result.name
    if wanted.path:
        return wanted.path
    raise UserError("the baseline is not one of the results to compare")


def _find_baseline(wanted: str, results: Sequence[Result]) -> str:
    """The name of the one result that `wanted` refers to: by its path, its name in the table, or its file name."""
    names = [result.name for result in results]
    paths, stems = [os.path.realpath(result.path) for result in results], [stem(result.path) for result in results]
    for typed, candidates in ((os.path.realpath(wanted), paths), (wanted, names), (stem(wanted), stems)):
        if candidates.count(typed) == 1:
            return names[candidates.index(typed)]
    near = closest(wanted, names)
    advice = f"did you mean {quote_path(near)}?" if near is not None else f"there are {', '.join(names)}"
    raise UserError(f"--baseline {quote_path(wanted)}: not one of these results; {advice}")
