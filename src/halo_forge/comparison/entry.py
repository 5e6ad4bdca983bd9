"""Compares results or their files, with the same checks for the command line and for Python."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from itertools import product
from typing import TypedDict, Unpack

from halo_forge._util.readers.files import stem
from halo_forge.advice import say
from halo_forge.comparison.absent import as_interim, folder_contents, scored_so_far, with_absent
from halo_forge.comparison.board import Leaderboard
from halo_forge.comparison.build import build_comparison, with_gate
from halo_forge.comparison.checks import common_problems, obstacles, remarks
from halo_forge.comparison.gate import Candidate, Gate, GateOutcome, Rule
from halo_forge.comparison.gathering import gather
from halo_forge.comparison.grid import as_grid, benchmark_in_suite, named_as_in_suite, suite_cells
from halo_forge.comparison.odd_runs import not_named, without_odd_runs
from halo_forge.comparison.types import Comparison
from halo_forge.errors import ResultFileError, UserError, closest, quote, quote_path
from halo_forge.metrics import Metric
from halo_forge.results.reading.find import ResultSource, with_unique_names
from halo_forge.results.schema import Result
from halo_forge.results.tries import AfterTries, first_try
from halo_forge.settings.values import MAX_TRIES
from halo_forge.store.identity import join_differences
from halo_forge.types.events import WarningText

_MAX_LISTED_OBSTACLES = 6


def compare(
    sources: Sequence[ResultSource],
    *,
    baseline: ResultSource | None = None,
    ks: Sequence[int] = (1,),
    metrics: Sequence[Metric] = (),
    force: bool = False,
    require: str | None = None,
    margin: float | None = None,
    tries: int = 1,
    judge_again: Callable[[Sequence[Result]], list[Result]] = list,
) -> Comparison | Leaderboard:
    """Compare two or more results. Results on several benchmarks give a table of models by benchmarks.

    Args:
        sources: results, their files, or folders of them.
        baseline: one of the results, its path or its name; ``None`` for the first.
        ks: values of k for pass@k. The significance test uses the first k.
        force: compare results that are not comparable, or have different judges; the comparison then says so.
        require: ``no-worse``, ``better`` or ``equivalent``; the outcome is the comparison's `gate`.
        margin: for `require`, in percentage points.
        tries: compare the rates after this many tries, instead of pass@k.
        judge_again: gives the results the verdicts of one judge, where it can. `force` does without it.

    Raises:
        UserError: a file is no result, there are fewer than two, or they are not comparable.
    """
    rule = Rule.of(require, margin)
    results, notes = gather(sources, is_gate=rule is not None)
    comparison = tabulate(
        results if force else judge_again(results),
        baseline=baseline,
        ks=ks,
        metrics=metrics,
        force=force,
        any_judge=force,
        rule=rule,
        tries=tries,
        sources=sources,
    )
    return replace(comparison, remarks=(*notes, *comparison.remarks))


class _TableOptions(TypedDict, total=False):
    """The options that `tabulate` only passes on, to `side_by_side` or to `leaderboard`."""

    metrics: Sequence[Metric]
    any_judge: bool
    tries: int
    all_pairs: bool


def tabulate(
    results: Sequence[Result],
    *,
    baseline: ResultSource | None = None,
    ks: Sequence[int] | None = None,
    force: bool = False,
    rule: Rule | None = None,
    sources: Sequence[ResultSource] = (),
    **options: Unpack[_TableOptions],
) -> Comparison | Leaderboard:
    """Compare loaded results: a `Comparison` for one benchmark, or a `Leaderboard` of models by benchmarks.

    A single result is allowed. `ks` defaults to every k for which all results have pass@k.
    The odd runs of the folders among `sources` are left out, except in a gate, which could pass by that.
    Suites and the viewer set `force` themselves. Only the user's ``--force`` also sets `any_judge`.
    """
    results = with_unique_names([first_try(result) for result in results])  # they may come from an earlier table
    optional = set() if force or rule is not None else not_named(results, sources, baseline)
    results, notes = without_odd_runs(scored_so_far(results, optional), optional)

    table: Comparison | Leaderboard
    if (cells := as_grid(results)) is None:
        table = side_by_side(results, baseline=baseline, ks=ks, force=force, rule=rule, **options)
    else:
        if baseline is not None:
            baseline = _find_baseline(baseline, [(model, result) for (model, _), result in cells.items()])
        table = leaderboard(cells, baseline=baseline, ks=ks, force=force, rule=rule, **options)
    table = with_absent(as_interim(table), *folder_contents(sources))
    return replace(table, remarks=(*notes, *table.remarks), is_baseline_chosen=baseline is not None)


def leaderboard(
    cells: Mapping[tuple[str, str], Result],
    *,
    baseline: str | None = None,
    ks: Sequence[int] | None = (1,),
    metrics: Sequence[Metric] = (),
    force: bool = False,
    any_judge: bool = False,
    rule: Rule | None = None,
    tries: int = 1,
    all_pairs: bool = True,
) -> Leaderboard:
    """Build a `Leaderboard` from `cells`, which maps (model, benchmark) to a result. Cells may be missing.

    Each benchmark gets the checks of `compare`, except that the token limits of agents may differ too.
    """
    results, ks = _results_and_ks([first_try(result) for result in cells.values()], tries, ks, metrics)
    models = list(dict.fromkeys(model for model, _ in cells))
    base = models[0] if baseline is None else baseline
    if base not in models:
        raise _no_such_baseline(base, models)
    if rule is not None and len(models) < 2:
        raise UserError(f"[[--require]] needs a model to hold against {base}; name its results too")
    cells = dict(zip(cells, results, strict=True))
    columns: dict[str, list[Result]] = {}
    for (model, benchmark), result in sorted(cells.items(), key=lambda cell: models.index(cell[0][0])):
        column = columns.setdefault(benchmark, [])
        is_repeated = any(other.path == result.path for other in column)  # the checks tell results apart by path
        path = result.path if result.path and not is_repeated else model
        column.append(result.model_copy(update={"name": model, "path": path}))
    objections = {name: obstacles(results, any_token_limit=True) for name, results in columns.items()}
    forced = [say(f"{name}: ", reason) for name, reasons in objections.items() for reason in reasons]
    _raise_unless_forced(forced, [*columns.values()], force=force)
    benchmarks = {}
    for name, results in columns.items():
        _check_ks(results, ks)
        present = [result.name for result in results]
        first = base if base in present else present[0]
        comparison = build_comparison(
            results, first, ks, metrics, objections[name], all_pairs=all_pairs, any_judge=any_judge
        )
        if rule is not None:
            gate = with_gate(comparison, rule, tests=len(columns)).gate if base in present else None
            candidates = [] if gate is None else list(gate.candidates)
            for model in models:
                missing = model if base in present else base  # without the baseline, no model can be tested
                if model != base and missing not in present:
                    candidates.append(Candidate(model, GateOutcome.UNDECIDED, why_not=f"{missing} has no result"))
            comparison = replace(comparison, gate=Gate(rule, tuple(candidates)))
        benchmarks[name] = comparison
    return Leaderboard(tuple(ks), base, tuple(models), benchmarks, _merged_remarks(columns), tuple(forced))


def _about(benchmarks: Sequence[str], remark: str) -> str:
    subject = ", ".join(benchmarks)
    return remark.about(subject) if isinstance(remark, WarningText) else say(f"{subject}: ", remark)


def _merged_remarks(columns: Mapping[str, Sequence[Result]]) -> tuple[str, ...]:
    """The notes on all benchmarks. They name models instead of files, so that equal notes can be merged."""
    columns_of: dict[str, list[str]] = {}  # note -> the benchmarks to which it applies
    hashes_of: dict[str, set[str]] = {}  # model -> the hashes of its file
    for benchmark, results in columns.items():
        by_model = [result.model_copy(update={"path": result.name}) for result in results]
        for line in remarks(by_model):
            columns_of.setdefault(line, []).append(benchmark)
        for result in results:
            if result.run_record.is_generated and (digest := result.run_record.model.sha256) is not None:
                hashes_of.setdefault(result.name, set()).add(digest)
    return (
        *(line if len(names) == len(columns) else _about(names, line) for line, names in columns_of.items()),
        *(f"{model} is not the same file on all benchmarks" for model, hashes in hashes_of.items() if len(hashes) > 1),
    )


def side_by_side(
    results: Sequence[Result],
    *,
    baseline: ResultSource | None = None,
    ks: Sequence[int] | None = None,
    metrics: Sequence[Metric] = (),
    force: bool = False,
    any_judge: bool = False,
    rule: Rule | None = None,
    tries: int = 1,
    all_pairs: bool = True,
) -> Comparison:
    """Compare loaded results that are all on the same benchmark."""
    results = with_unique_names([first_try(result) for result in results])
    in_suite = suite_cells(results)
    results = named_as_in_suite(results, in_suite)
    results, ks = _results_and_ks(results, tries, ks, metrics)
    base = results[0].name if baseline is None else _find_baseline(baseline, [(one.name, one) for one in results])
    reasons_against = obstacles(results)
    _raise_unless_forced(reasons_against, [results], force=force)
    _check_ks(results, ks)
    comparison = build_comparison(results, base, ks, metrics, reasons_against, all_pairs=all_pairs, any_judge=any_judge)
    comparison = replace(comparison, name_in_suite=benchmark_in_suite(results, in_suite))
    return comparison if rule is None else with_gate(comparison, rule)


def _results_and_ks(
    results: list[Result], tries: int, ks: Sequence[int] | None, metrics: Sequence[Metric]
) -> tuple[list[Result], Sequence[int]]:
    """What to compare: the results after `tries` tries, and the values of k."""
    if not results:
        raise ResultFileError("no result to show; name a result file, or a folder of them")
    if tries == 1:
        return results, _common_ks(results) if ks is None else ks
    if type(tries) is not int or not 1 <= tries <= MAX_TRIES:
        raise UserError(f"[[--tries {tries!r}]] is out of range; give a whole number from 1 to {MAX_TRIES}")
    if metrics or (ks is not None and tuple(ks) != (1,)):
        raise UserError(
            "[[--tries]] compares the share of samples that pass within them; leave [[--k]] and [[--metrics]] out"
        )
    return [AfterTries.of(result, tries) for result in results], (1,)


def _raise_unless_forced(reasons: Sequence[str], columns: Sequence[Sequence[Result]], *, force: bool) -> None:
    if reasons and not force:
        listed = join_differences(reasons, _MAX_LISTED_OBSTACLES)
        are_disjoint = all(any(one.problems for one in results) and not common_problems(results) for results in columns)
        advice = "name results that share problems" if are_disjoint else say("[[--force]] compares them anyway")
        raise ResultFileError("not comparable: ", listed, "; ", advice)


def _common_ks(results: Sequence[Result]) -> tuple[int, ...]:
    """Every k for which all results have pass@k; 1 if there is none."""
    available_ks = ({k for k, value in result.pass_at_k.items() if value is not None} for result in results)
    return tuple(sorted(set.intersection(*available_ks))) or (1,)


def _check_ks(results: Sequence[Result], ks: Sequence[int]) -> None:
    """Raise an error unless the compared problems have enough samples for the first k, which the test uses."""
    if not ks or min(ks) < 1:
        raise UserError("[[--k]] needs at least one number, and k starts at 1")
    k = ks[0]
    for result, name in product(results, common_problems(results)):
        is_tested = result.unfinished is None or result.beginning is not None
        if result.problems and is_tested and (samples := result.problems[name].n) < k:
            raise ResultFileError(
                f"{quote_path(result.path)}: pass@{k} needs {k} samples of every problem, "
                f"and {quote(name)} has {samples}; put another k first in [[--k]], or use a result with more samples"
            )


def _find_baseline(baseline: ResultSource, rows: Sequence[tuple[str, Result]]) -> str:
    """The row that `baseline` refers to: by its name, or by the path, the file name or the model of one of its results.

    `rows` has each result with the name of its row. In a `Leaderboard`, several results share a row.
    """
    names, results = [name for name, _ in rows], [result for _, result in rows]
    if isinstance(baseline, Result):
        for name, result in rows:
            if result.pass_at_k is baseline.pass_at_k:  # a renamed copy shares this object
                return name
        if not baseline.path:
            raise UserError("the baseline is not one of the results to compare")

    text = baseline.path if isinstance(baseline, Result) else os.fspath(baseline)
    is_path = os.path.dirname(text) or os.path.isfile(text)  # old/x.json and ./x.json are not new/x.json
    ways: tuple[tuple[str | None, Sequence[str | None]], ...] = (  # the first that matches decides
        (text, names),
        (os.path.realpath(text), [os.path.realpath(result.path) for result in results]),
        (text, [result.name for result in results]),
        (None if is_path else stem(text), [stem(result.path) for result in results]),
        (text, [result.model for result in results]),
    )
    for key, candidates in ways:
        found = [*dict.fromkeys(name for name, one in zip(names, candidates, strict=True) if one and one == key)]
        if len(found) > 1:
            raise UserError(f"[[--baseline {quote_path(text)}]]: names several results; choose from {', '.join(found)}")
        if found:
            return found[0]
    raise _no_such_baseline(text, [*dict.fromkeys(names)])


def _no_such_baseline(baseline: str, names: Sequence[str]) -> UserError:
    suggestion = closest(baseline, names)
    advice = f"did you mean {quote_path(suggestion)}?" if suggestion is not None else f"there are {', '.join(names)}"
    return UserError(f"[[--baseline {quote_path(baseline)}]]: not one of these results; {advice}")
