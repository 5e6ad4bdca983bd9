"""Results for other programs and papers: a `Comparison` as JSON, CSV, Markdown and LaTeX.

JSON and CSV have unrounded numbers. Keys: docs/reference/compare.md.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import asdict

from halo_forge._util.privacy import without_home
from halo_forge.comparison import Leaderboard
from halo_forge.comparison.types import Comparison, Pair, Row
from halo_forge.report.comparison_text import against_baseline, comparison_table, sentence, verdict
from halo_forge.report.gate_text import gate_sentence
from halo_forge.report.resource_text import amounts_by_key, pareto_fronts
from halo_forge.report.table_formats import csv_text, latex_text, markdown_text
from halo_forge.results.result_file import COMPARISON
from halo_forge.types import Estimate, JSONObject


def to_json(comparison: Comparison) -> JSONObject:
    """The complete comparison as JSON."""
    tested_pairs = sum(pair.p_value is not None for pair in comparison.pairs)
    pairs = [_pair(pair, tested_pairs) for pair in comparison.pairs]
    by_category = {}
    for category in comparison.categories:
        rates = {name: rate_as_json(estimate) for name, estimate in category.pass_at_k.items()}
        by_category[category.name] = {"problems": category.problems, "pass_at_k": rates}
    return json_document(comparison, [_row(row) for row in comparison.rows], pairs=pairs, by_category=by_category)


def json_document(compared: Comparison | Leaderboard, models: list[JSONObject], **details: object) -> JSONObject:
    """The keys that a comparison and a leaderboard share, with the `models` and the `details` of either."""
    trade_offs = compared.trade_offs
    document = {
        "kind": COMPARISON,
        "headline": compared.headline,
        "k": compared.k,
        "tries": compared.tries,
        "baseline": compared.baseline,
        "gate": _gate(compared),
        "models": [model | amounts_by_key(trade_offs, model["name"]) for model in models],
        "unbeaten": pareto_fronts(trade_offs),
        **details,
        "forced": list(compared.forced),
        "notes": list(compared.remarks),
    }
    return without_home(document)


def _gate(compared: Comparison | Leaderboard) -> JSONObject | None:
    if (gate := compared.gate) is None:
        return None
    fields: JSONObject = {
        "require": gate.rule.require,
        "margin_points": gate.rule.margin_points,
        "outcome": gate.outcome,
    }
    if isinstance(compared, Comparison):  # a leaderboard lists the models under each of its benchmarks
        fields["models"] = [
            {
                "name": model.name,
                "outcome": model.outcome,
                "difference": model.difference,
                "interval": _bounds(model.low, model.high),
                "more_problems": model.more_problems,
                "samples_needed": model.samples_needed,
                "sentence": gate_sentence(compared, compared.baseline, gate.rule, model),
            }
            for model in gate.candidates
        ]
    return fields


def _row(row: Row) -> JSONObject:
    result = row.result
    return {
        "name": result.name,
        "file": result.path,
        "model": result.model,
        "total": row.total,
        "solved": row.solved,
        "samples": row.samples,
        "pass_rate": rate_as_json(row.pass_rate),
        "pass_at_k": {
            str(k): {**rate_as_json(estimate), "rerun_standard_error": row.rerun_se[k]}
            for k, estimate in row.pass_at_k.items()
        },
        "metrics": {name: rate_as_json(estimate) for name, estimate in row.metrics.items()},
        "compile_rate": rate_as_json(row.compile_rate),
        "tokens": result.tokens.completion,
        "generation_time": result.timing.generation_time,
        "verification_time": result.timing.verification_time,
        "energy_wh": result.energy_wh,
        **({} if result.unfinished is None else {"unfinished": result.unfinished.model_dump(mode="json")}),
        "missing": result.missing,
        "unscored": result.unscored,
        "caveats": [asdict(caveat) for caveat in row.caveats],
    }


def _pair(pair: Pair, tested_pairs: int) -> JSONObject:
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
        "smallest_gap": pair.smallest_gap,
        "problems_needed": pair.problems_needed,
        "better": pair.better,
        "worse": pair.worse,
        "equal": pair.equal,
        "solved_by_a_only": [asdict(change) for change in pair.gained],
        "solved_by_b_only": [asdict(change) for change in pair.lost],
    }


def rate_as_json(estimate: Estimate) -> JSONObject:
    """A rate with its interval."""
    return {"value": estimate.value, "interval": _bounds(estimate.low, estimate.high)}


def _bounds(low: float | None, high: float | None) -> list[float] | None:
    return None if low is None or high is None else [low, high]


def to_csv(comparison: Comparison) -> str:
    """One line for each result, with unrounded fractions. Unknown values are empty."""
    trade_offs = comparison.trade_offs
    rows = [
        dict(_csv_columns(comparison, row)) | amounts_by_key(trade_offs, row.result.name) for row in comparison.rows
    ]
    return csv_text(rows)


def to_markdown(comparison: Comparison) -> str:
    """The comparison as Markdown: the ``--require`` outcome and the table, or else the table and the verdict."""
    return markdown_text(comparison, [comparison_table(comparison)], verdict_lines(comparison))


def to_latex(comparison: Comparison) -> str:
    """A tabular for the booktabs package. The verdict is in comments above it."""
    return latex_text(comparison, [comparison_table(comparison)], verdict_lines(comparison))


def verdict_lines(compared: Comparison | Leaderboard) -> list[str]:
    """The headline and, for one benchmark, each difference from the baseline. Empty with ``--require``."""
    if compared.gate is not None:
        return []
    differences = against_baseline(compared) if isinstance(compared, Comparison) else []
    return [compared.headline, *(line for _, line in differences)]


def _csv_columns(comparison: Comparison, row: Row) -> Iterator[tuple[str, object]]:
    result, pair = row.result, comparison.against_baseline(row.result.name)
    yield from (("name", result.name), ("file", result.path), ("model", result.model))
    yield from (("total", row.total), ("solved", row.solved), ("samples", row.samples))
    for k, estimate in row.pass_at_k.items():
        yield from estimate_columns(comparison.measure(k), estimate)
    for name, estimate in row.metrics.items():
        yield from estimate_columns(name, estimate)
    for key in ("difference", "low", "high", "p_value", "p_holm", "distinguishable"):
        column = f"difference_{key}" if key in ("low", "high") else key
        yield column, None if pair is None else getattr(pair, key)
    yield from estimate_columns("compile_rate", row.compile_rate)
    yield from (("tokens", result.tokens.completion), ("generation_time", result.timing.generation_time))
    yield from (("verification_time", result.timing.verification_time), ("energy_wh", result.energy_wh))
    yield "caveats", " ".join(map(str, row.caveats))
    yield "direction", None if pair is None else pair.direction
    if comparison.gate is not None:
        yield "gate", next((model.outcome for model in comparison.gate.candidates if model.name == result.name), None)


def estimate_columns(name: str, estimate: Estimate) -> Iterator[tuple[str, object]]:
    """A rate and its bounds, as three columns."""
    yield from ((name, estimate.value), (f"{name}_low", estimate.low), (f"{name}_high", estimate.high))
