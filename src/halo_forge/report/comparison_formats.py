"""Results for other programs and papers: a `Comparison` as JSON, CSV, Markdown and LaTeX.

JSON and CSV have unrounded numbers. Keys: docs/compare.md.
"""

from __future__ import annotations

import csv
import io
from collections.abc import Iterator
from dataclasses import asdict

from halo_forge.comparison.gate import GateOutcome
from halo_forge.comparison.types import Comparison, Pair, Row
from halo_forge.report.comparison_text import against_baseline, comparison_table, headline, sentence, verdict
from halo_forge.report.escaping import for_csv, for_latex, for_markdown, printable
from halo_forge.report.gate_text import gate_lines
from halo_forge.results.result_file import COMPARISON
from halo_forge.types import Estimate, JSONObject

_GATE_MARKS = {GateOutcome.PASSED: "✅", GateOutcome.FAILED: "❌", GateOutcome.UNDECIDED: "❔"}


def to_json(comparison: Comparison) -> JSONObject:
    """The complete comparison as JSON."""
    tested = sum(pair.p_value is not None for pair in comparison.pairs)
    return {
        "kind": COMPARISON,
        "headline": headline(comparison),
        "k": comparison.k,
        "baseline": comparison.baseline,
        "gate": _gate(comparison),
        "models": [_row(row) for row in comparison.rows],
        "pairs": [_pair(pair, tested) for pair in comparison.pairs],
        "by_category": {
            category.name: {
                "problems": category.problems,
                "pass_at_k": {name: _rate(estimate) for name, estimate in category.pass_at_k.items()},
            }
            for category in comparison.categories
        },
        "forced": list(comparison.forced),
        "notes": list(comparison.remarks),
    }


def _gate(comparison: Comparison) -> JSONObject | None:
    if (gate := comparison.gate) is None:
        return None
    return {
        "require": gate.rule.require,
        "margin_points": gate.rule.margin_points,
        "outcome": gate.outcome,
        "models": [
            {
                "name": one.name,
                "outcome": one.outcome,
                "difference": one.difference,
                "interval": _bounds(one.low, one.high),
                "more_problems": one.more_problems,
                "samples_needed": one.samples_needed,
                "sentence": line,
            }
            for one, (_, line) in zip(gate.candidates, gate_lines(comparison), strict=True)
        ],
    }


def _row(row: Row) -> JSONObject:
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
        "missing": result.missing,
        "unscored": result.unscored,
        "caveats": [asdict(caveat) for caveat in row.caveats],
    }


def _pair(pair: Pair, tested: int) -> JSONObject:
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
        "distinguishable": pair.distinguishable,
        "direction": pair.direction,
        "verdict": verdict(pair),
        "sentence": sentence(pair, tested),
        "why_not": pair.why_not,
        "smallest_gap": pair.smallest_gap,
        "problems_needed": pair.problems_needed,
        "better": pair.better,
        "worse": pair.worse,
        "equal": pair.equal,
        "solved_by_a_only": [asdict(change) for change in pair.gained],
        "solved_by_b_only": [asdict(change) for change in pair.lost],
    }


def _rate(estimate: Estimate) -> JSONObject:
    return {"value": estimate.value, "interval": _bounds(estimate.low, estimate.high)}


def _bounds(low: float | None, high: float | None) -> list[float] | None:
    return None if low is None or high is None else [low, high]


def to_csv(comparison: Comparison) -> str:
    """One line for each result, with unrounded fractions. Unknown values are empty."""
    text = io.StringIO()
    rows = [
        {key: for_csv(value) if isinstance(value, str) else value for key, value in _numbers(comparison, row)}
        for row in comparison.rows
    ]
    writer = csv.DictWriter(text, list(rows[0]), lineterminator="\n")
    writer.writeheader()
    writer.writerows(rows)
    return text.getvalue()


def to_markdown(comparison: Comparison) -> str:
    """The outcome of the gate, the table, and the verdict."""
    rows = _one_line_rows(comparison)
    lines = [list(rows[0]), ["---", *["---:"] * (len(rows[0]) - 1)]]
    lines += [[for_markdown(cell) for cell in row.values()] for row in rows]
    table = "".join(f"| {' | '.join(line)} |\n" for line in lines)
    gate = "".join(
        f"{_GATE_MARKS[outcome]} **{outcome.upper()}**: {for_markdown(line)}\n\n"
        for outcome, line in gate_lines(comparison)
    )
    return gate + table + "".join(f"\n{for_markdown(line)}\n" for line in _verdicts(comparison))


def to_latex(comparison: Comparison) -> str:
    """A tabular for the booktabs package. The verdict is in comments above it."""
    rows = _one_line_rows(comparison)
    lines = [
        *(f"% {outcome.upper()}: {printable(line)}" for outcome, line in gate_lines(comparison)),
        *(f"% {printable(line)}" for line in _verdicts(comparison)),
        rf"\begin{{tabular}}{{l{'r' * (len(rows[0]) - 1)}}}",
        r"\toprule",
        " & ".join(map(for_latex, rows[0])) + r" \\",
        r"\midrule",
        *(" & ".join(map(for_latex, row.values())) + r" \\" for row in rows),
        r"\bottomrule",
        r"\end{tabular}",
    ]
    return "\n".join(lines) + "\n"


def _verdicts(comparison: Comparison) -> Iterator[str]:
    yield headline(comparison)
    yield from (line for _, line in against_baseline(comparison))
    yield from (f"WARNING: {line}" for line in comparison.caveats)
    yield from (f"FORCED, not comparable: {line}" for line in comparison.forced)
    yield from (f"note: {line}" for line in comparison.remarks)


def _one_line_rows(comparison: Comparison) -> list[dict[str, str]]:
    return [
        {title: f"{cell.value} ({cell.below})" if cell.below else cell.value for title, cell in row.items()}
        for row in comparison_table(comparison)
    ]


def _numbers(comparison: Comparison, row: Row) -> Iterator[tuple[str, object]]:
    result, pair = row.result, comparison.against_baseline(row.result.name)
    yield from (("name", result.name), ("file", result.path), ("model", result.model))
    yield from (("total", row.total), ("solved", row.solved), ("samples", row.samples))
    for k, estimate in row.pass_at_k.items():
        yield from _estimate(f"pass@{k}", estimate)
    for name, estimate in row.metrics.items():
        yield from _estimate(name, estimate)
    for key in ("difference", "low", "high", "p_value", "p_holm", "distinguishable"):
        named = f"difference_{key}" if key in ("low", "high") else key
        yield named, None if pair is None else getattr(pair, key)
    yield from _estimate("compile_rate", row.compile_rate)
    yield from (("tokens", result.tokens.completion), ("generation_time", result.timing.generation_time))
    yield from (("verification_time", result.timing.verification_time), ("energy_wh", result.energy_wh))
    yield "caveats", " ".join(map(str, row.caveats))
    yield "direction", None if pair is None else pair.direction
    if comparison.gate is not None:
        yield "gate", next((one.outcome for one in comparison.gate.candidates if one.name == result.name), None)


def _estimate(name: str, estimate: Estimate) -> Iterator[tuple[str, object]]:
    yield from ((name, estimate.value), (f"{name}_low", estimate.low), (f"{name}_high", estimate.high))
