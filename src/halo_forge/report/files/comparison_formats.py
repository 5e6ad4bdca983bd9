"""Results for other programs: a `Comparison` or a `Leaderboard` as JSON and CSV, with unrounded numbers.

`make docs` writes docs/reference/keys.md from the sections ``Keys:`` of the docstrings.
"""

from __future__ import annotations

import csv
import io
from collections.abc import Iterator, Sequence
from dataclasses import asdict

from halo_forge._util.privacy import without_home
from halo_forge.comparison import Leaderboard
from halo_forge.comparison.causes import ComparedCauses, causes_of, fallen_problems
from halo_forge.comparison.settings import differing_sampling, sampling_of
from halo_forge.comparison.types import Comparison, EffortChange, Pair, Place, Row
from halo_forge.report.content.absent_text import unscored_models
from halo_forge.report.content.comparison_text import sentence, verdict
from halo_forge.report.content.gate_text import gate_sentence
from halo_forge.report.content.numbers import NO_ESTIMATE
from halo_forge.report.content.resource_text import amounts_by_key, pareto_fronts
from halo_forge.report.escaping import for_csv
from halo_forge.results.causes.counts import MAX_LISTED
from halo_forge.results.result_file import COMPARISON
from halo_forge.types import Estimate, JSONObject


def to_json(compared: Comparison | Leaderboard) -> JSONObject:
    """The complete comparison as JSON. A leaderboard has its table, and the comparison on each benchmark."""
    return without_home(_document(compared, compared.baseline))


def _document(compared: Comparison | Leaderboard, gate_baseline: str) -> JSONObject:
    """The output of ``benchmark compare --format json``. The CSV adds `largest_cause`, `largest_cause_share` and
    `no_score`.

    A gate holds the models against the leaderboard's baseline, even on a benchmark where that has no result.

    Keys:
        headline: the conclusion as a sentence.
        k, tries, baseline: the k and the number of tries that were tested, and the baseline's name.
        gate, models, pairs: see below. The pairs with the baseline come first.
        ranking: best first, each with `name`, `rank`, `value`, `interval`, `range` if samples are lost, `may_be_best`
            and `beaten_by`.
        absent: each `model` without a score, with the `benchmark` and the `reason`.
        unbeaten: for each known cost, the models on the Pareto front.
        by_category: each category's `problems`, and each model's `pass_at_k`.
        failed_by_all: the tests that every model failed, by task.
        forced, notes: the checks that ``--force`` overrode, and notes for the reader.
        benchmarks: with several benchmarks, a comparison for each. A model then has its `mean`, and `scores` with
            `value`, `interval` and `standing` (``best``, ``not_distinguishable_from_best`` or ``behind``).
    """
    details: JSONObject
    if isinstance(compared, Leaderboard):
        models = [_leaderboard_row(compared, model) for model in compared.models]
        details = {"benchmarks": {name: _document(part, gate_baseline) for name, part in compared.benchmarks.items()}}
    else:
        causes = causes_of(compared)
        models = [_row(row) | _causes(compared, causes, row.result.name) for row in compared.rows]
        details = _pairs_and_categories(compared)
        if compared.failed_by_all:
            details["failed_by_all"] = {task: list(tests) for task, tests in compared.failed_by_all.items()}

    trade_offs = compared.trade_offs
    return {
        "kind": COMPARISON,
        "headline": compared.headline,
        "k": compared.k,
        "tries": compared.tries,
        "baseline": compared.baseline,
        "gate": _gate(compared, gate_baseline),
        "models": [model | amounts_by_key(trade_offs, model["name"]) for model in models],
        "ranking": [_place(name, place) for name, place in compared.ranking.items()],
        **({"absent": [asdict(one) for one in compared.absent]} if compared.absent else {}),
        "unbeaten": pareto_fronts(trade_offs),
        **details,
        "forced": list(compared.forced),
        "notes": list(compared.remarks),
    }


def _place(name: str, place: Place) -> JSONObject:
    verdict = {"may_be_best": place.may_be_best, "beaten_by": place.beaten_by}
    return {"name": name, "rank": place.rank, **_rate(place.mean), **verdict}


def _pairs_and_categories(comparison: Comparison) -> JSONObject:
    tested_pairs = comparison.testable_pairs
    by_category = {}
    for category in comparison.categories:
        rates = {name: _rate(estimate) for name, estimate in category.pass_at_k.items()}
        by_category[category.name] = {"problems": category.problems, "pass_at_k": rates}
    return {"pairs": [_pair(pair, tested_pairs) for pair in comparison.pairs], "by_category": by_category}


def _gate(compared: Comparison | Leaderboard, baseline: str) -> JSONObject | None:
    """The key `gate`, which is ``None`` without ``--require``.

    Keys:
        require, margin_points: the requirement.
        outcome: ``passed``, ``failed`` or ``undecided``.
        models: each with `name`, `outcome`, `difference`, `interval` and `sentence`. If it is undecided,
            `more_problems` or a total of `samples_needed` per problem would probably decide.
    """
    if (gate := compared.gate) is None:
        return None
    fields: JSONObject = {**asdict(gate.rule), "outcome": gate.outcome}
    if isinstance(compared, Comparison):  # a leaderboard lists the models under each of its benchmarks
        fields["models"] = [
            {
                "name": model.name,
                "outcome": model.outcome,
                "difference": model.difference,
                "interval": _bounds(model.low, model.high),
                "more_problems": model.more_problems,
                "samples_needed": model.samples_needed,
                "sentence": gate_sentence(compared, baseline, gate.rule, model),
            }
            for model in gate.candidates
        ]
    return fields


def _leaderboard_row(board: Leaderboard, model: str) -> JSONObject:
    scores = {benchmark: _score(board, model, benchmark) for benchmark in board.benchmarks}
    return {"name": model, "scores": scores, "mean": board.mean(model)}


def _score(board: Leaderboard, model: str, benchmark: str) -> JSONObject | None:
    if (row := board.row(model, benchmark)) is None:
        return None
    return {**_rate(row.pass_at_k[board.k]), "standing": board.standings(benchmark).get(model)}


def _row(row: Row) -> JSONObject:
    """An entry of `models`.

    Keys:
        name, file, model: the result's name, its path, and the measured model.
        total, solved, missing, unscored, unfinished, ended_at_time_limit, generation_time, verification_time,
            energy_wh, caveats, causes: as in a result.
        samples, tokens: the judged samples, and the generated tokens.
        pass_rate, pass_at_k, metrics, compile_rate: each with `value` and `interval`. pass@k also has the
            `rerun_standard_error` for new samples of the same problems.
        changed_causes: each `cause` that has changed from the baseline, with its shares `before` and `after`,
            `problems`, `example` and `p_holm`.
        fell_most: the ten problems that fell most from the baseline.
        size_bytes, peak_memory_gb, gpu_peak_memory_gb, tokens_per_second, wh_per_solved, cost_per_solved,
            prompt_tokens_per_episode, completion_tokens_per_episode, cost_per_episode: its costs.
    """
    result = row.result
    return {
        "name": result.name,
        "file": result.path,
        "model": result.model,
        "total": row.total,
        "solved": row.solved,
        "samples": row.samples,
        "pass_rate": _rate(row.pass_rate),
        "pass_at_k": {
            str(k): {**_rate(estimate), "rerun_standard_error": row.rerun_se[k]}
            for k, estimate in row.pass_at_k.items()
        },
        "metrics": {name: _rate(estimate) for name, estimate in row.metrics.items()},
        "compile_rate": _rate(row.compile_rate),
        "tokens": result.tokens.completion,
        "generation_time": result.timing.generation_time,
        "verification_time": result.timing.verification_time,
        "energy_wh": result.energy_wh,
        **({} if result.unfinished is None else {"unfinished": result.unfinished.model_dump(mode="json")}),
        "missing": result.missing,
        **({"ended_at_time_limit": True} if result.ended_at_time_limit else {}),
        "unscored": result.unscored,
        "caveats": [asdict(caveat) for caveat in row.caveats],
    }


def _causes(comparison: Comparison, causes: ComparedCauses, name: str) -> JSONObject:
    """A result's largest causes of failures, and what has changed since the baseline."""
    largest, changes = causes.largest.get(name), causes.changes.get(name)
    return {
        "causes": None if largest is None else [cause.model_dump() for cause in largest[:MAX_LISTED]],
        "changed_causes": None if changes is None else [asdict(change) for change in changes],
        "fell_most": [asdict(change) for change in fallen_problems(comparison, name)],
    }


def _pair(pair: Pair, tested_pairs: int) -> JSONObject:
    """An entry of `pairs`.

    Keys:
        a, b, problems: the names of the two results, and the number of their common problems.
        difference, interval, rerun_standard_error: a minus b, its 95% interval, and its standard error for new samples.
        p_value, p_holm, method: the p-value, the same after Holm's correction, and its test.
        look_alpha: the level of the interim analysis at which ``benchmark decide`` stopped.
        distinguishable, direction: whether the difference is significant, and whether a is ``better``, ``worse`` or
            ``not_distinguishable``.
        verdict, sentence, why_not: the conclusion in words, or why the pair could not be tested.
        depends_on_cut, depends_on_lost: whether cut answers or lost samples leave it open.
        smallest_gap, problems_needed: the smallest difference that these problems can detect, and the problems that the
            observed one needs.
        better, worse, equal: the problems on which a passes a larger, smaller or equal share of its samples.
        solved_by_a_only, solved_by_b_only: the problems that only one of them solved.
        effort: for agents, the `change`, `interval`, `p_holm` and `distinguishable` of tokens, steps and cost.
    """
    return {
        "a": pair.a,
        "b": pair.b,
        "problems": pair.problems,
        "difference": pair.difference,
        "interval": _bounds(pair.low, pair.high),
        "rerun_standard_error": pair.rerun_se,
        "p_value": pair.p_value,
        "p_holm": pair.p_holm,
        "method": pair.method,
        "look_alpha": pair.look_alpha,
        "distinguishable": pair.distinguishable,
        "direction": pair.direction,
        "verdict": verdict(pair),
        "sentence": sentence(pair, tested_pairs),
        "why_not": pair.why_not,
        "depends_on_cut": pair.depends_on_cut,
        "depends_on_lost": pair.depends_on_lost,
        "smallest_gap": pair.smallest_gap,
        "problems_needed": pair.problems_needed,
        "better": pair.better,
        "worse": pair.worse,
        "equal": pair.equal,
        "solved_by_a_only": [asdict(change) for change in pair.gained],
        "solved_by_b_only": [asdict(change) for change in pair.lost],
        **({"effort": {change.measure: _effort(change) for change in pair.effort}} if pair.effort else {}),
    }


def _effort(change: EffortChange) -> JSONObject:
    verdict = {"p_holm": change.p_holm, "distinguishable": change.distinguishable}
    return {"change": change.change, "interval": _bounds(change.low, change.high), **verdict}


def _rate(estimate: Estimate) -> JSONObject:
    """A rate with its interval."""
    rate = {"value": estimate.value, "interval": _bounds(estimate.low, estimate.high)}
    return rate if estimate.range is None else rate | {"range": list(estimate.range)}


def _bounds(low: float | None, high: float | None) -> list[float] | None:
    return None if low is None or high is None else [low, high]


def to_records(compared: Comparison | Leaderboard) -> list[JSONObject]:
    """One flat dict for each model, with unrounded fractions."""
    if isinstance(compared, Leaderboard):
        rows = [dict(_leaderboard_columns(compared, model)) for model in compared.models]
    else:
        rows = [dict(_comparison_columns(compared, row)) for row in compared.rows]
    trade_offs = compared.trade_offs
    causes = causes_of(compared).largest if isinstance(compared, Comparison) else {}
    for columns, name in zip(rows, compared.models, strict=True):
        columns |= amounts_by_key(trade_offs, name)
        place = compared.ranking.get(name)
        columns |= {"rank": place and place.rank, "may_be_best": place and place.may_be_best}
        if isinstance(compared, Leaderboard):
            columns |= {"mean_low": place and place.mean.low, "mean_high": place and place.mean.high}
        else:
            largest = next(iter(causes.get(name, ())), None)
            columns |= {"largest_cause": largest and largest.cause, "largest_cause_share": largest and largest.share}
    for key, values in _sampling_columns(compared):
        for columns, name in zip(rows, compared.models, strict=True):
            columns[key] = values.get(name)
    if not compared.absent:
        return rows

    reasons = {one.model: one.reason for one in compared.absent}
    rows += [dict.fromkeys(rows[0]) | {"name": name} for name in unscored_models(compared)]
    return [row | {"no_score": reasons.get(str(row["name"]))} for row in rows]


def to_csv(compared: Comparison | Leaderboard) -> str:
    """A line for each of `to_records`. Unknown values are empty."""
    return records_to_csv(to_records(compared))


def records_to_csv(rows: Sequence[JSONObject]) -> str:
    """Dicts with the same keys as CSV, with a line of titles."""
    text = io.StringIO()
    writer = csv.writer(text, lineterminator="\n")
    for line in (rows[0], *(row.values() for row in rows)):  # iterating over a row gives its keys
        writer.writerow(for_csv(value) if isinstance(value, str) else value for value in line)
    return text.getvalue()


def _sampling_columns(compared: Comparison | Leaderboard) -> Iterator[tuple[str, JSONObject]]:
    """Each setting of sampling in which the models differ, with each model's value, unless it has several."""
    columns = [[row.result for row in part.rows] for part in compared.benchmarks.values()]
    for key in dict.fromkeys(key for results in columns for key in differing_sampling(results)):
        values: dict[str, set[object]] = {}
        for result in (result for results in columns for result in results):
            values.setdefault(result.name, set()).add(sampling_of(result).get(key))
        yield key, {name: own.pop() for name, own in values.items() if len(own) == 1}


def _leaderboard_columns(board: Leaderboard, model: str) -> Iterator[tuple[str, object]]:
    yield "name", model
    for benchmark, comparison in board.benchmarks.items():
        row = board.row(model, benchmark)
        for k in board.ks:
            rate = NO_ESTIMATE if row is None else row.pass_at_k[k]
            yield from _rate_columns(f"{benchmark} {board.measure(k)}", rate)
        for name in comparison.rows[0].metrics:
            yield from _rate_columns(f"{benchmark} {name}", NO_ESTIMATE if row is None else row.metrics[name])
        yield f"{benchmark} standing", board.standings(benchmark).get(model)
        yield f"{benchmark} caveats", None if row is None else " ".join(map(str, row.caveats))
        if (gate := comparison.gate) is not None:
            yield f"{benchmark} gate", next((entry.outcome for entry in gate.candidates if entry.name == model), None)
    yield "mean", board.mean(model)


def _comparison_columns(comparison: Comparison, row: Row) -> Iterator[tuple[str, object]]:
    result, pair = row.result, comparison.against_baseline(row.result.name)
    yield from (("name", result.name), ("file", result.path), ("model", result.model))
    yield from (("total", row.total), ("solved", row.solved), ("samples", row.samples))
    for k, estimate in row.pass_at_k.items():
        yield from _rate_columns(comparison.measure(k), estimate)
    for name, estimate in row.metrics.items():
        yield from _rate_columns(name, estimate)
    for key in ("difference", "low", "high", "p_value", "p_holm", "distinguishable"):
        column = f"difference_{key}" if key in ("low", "high") else key
        yield column, None if pair is None else getattr(pair, key)
    yield from _rate_columns("compile_rate", row.compile_rate)
    yield from (("tokens", result.tokens.completion), ("generation_time", result.timing.generation_time))
    yield from (("verification_time", result.timing.verification_time), ("energy_wh", result.energy_wh))
    yield "caveats", " ".join(map(str, row.caveats))
    yield "direction", None if pair is None else pair.direction
    if comparison.gate is not None:
        yield "gate", next((model.outcome for model in comparison.gate.candidates if model.name == result.name), None)


def _rate_columns(name: str, estimate: Estimate) -> Iterator[tuple[str, object]]:
    """A rate and its bounds, as three columns."""
    yield from ((name, estimate.value), (f"{name}_low", estimate.low), (f"{name}_high", estimate.high))
