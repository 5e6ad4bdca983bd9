"""Describes whether each model meets ``--require`` (the gate), and what would settle an undecided case."""

from __future__ import annotations

from halo_forge.comparison.board import Leaderboard
from halo_forge.comparison.gate import Candidate, GateOutcome, Requirement, Rule
from halo_forge.comparison.types import Comparison
from halo_forge.errors import pluralise
from halo_forge.report.content.cut_text import cut_clause, how_to_finish, measure_within_limit
from halo_forge.report.content.numbers import format_bound, format_points, rounded_up

WORST_FIRST = (GateOutcome.FAILED, GateOutcome.UNDECIDED, GateOutcome.PASSED)


def gate_lines(comparison: Comparison | Leaderboard) -> list[tuple[GateOutcome, str]]:
    """For each model, whether it meets ``--require`` and a sentence that says so; empty without that option.

    The worst outcome comes first, so that the output of a gate that failed never starts with "passed".
    """
    lines = []
    for name, compared in comparison.benchmarks.items():
        if compared.gate is None:
            continue
        for candidate in compared.gate.candidates:
            sentence = gate_sentence(compared, comparison.baseline, compared.gate.rule, candidate)
            lines.append((candidate.outcome, f"{name}: {sentence}" if name else sentence))
    return sorted(lines, key=lambda line: WORST_FIRST.index(line[0]))


def gate_sentence(comparison: Comparison, baseline: str, rule: Rule, candidate: Candidate) -> str:
    """Whether one model meets the rule, with the numbers, and what would settle an undecided case."""
    claim, opposite = rule_phrases(rule, baseline)
    start = {
        GateOutcome.PASSED: f"{candidate.name} is {claim}",
        GateOutcome.FAILED: f"{candidate.name} is {opposite}",
        GateOutcome.UNDECIDED: f"The data cannot tell whether {candidate.name} is {claim}",
    }[candidate.outcome]
    pair = comparison.against_baseline(candidate.name)
    if candidate.depends_on_cut:
        results = [row.result for row in comparison.rows if row.result.name in (baseline, candidate.name)]
        return f"{start}: {cut_clause(results)}, which could reverse the outcome. {how_to_finish(results)}"
    if pair is None or candidate.difference is None or candidate.low is None or candidate.high is None:
        return f"{start}: {candidate.why_not}."
    text = (
        f"{start}: {format_points(candidate.difference)} pts at {measure_within_limit(comparison)}; "
        f"the gate's interval is {_bound_text(candidate.low, rule)} to {_bound_text(candidate.high, rule)}."
    )
    if candidate.outcome is not GateOutcome.UNDECIDED:
        return text
    if candidate.more_problems is None:
        reason = "The difference is right at the limit"
        if pair.groups != pair.problems:
            reason = "The limit is at or between the difference and the mean of the groups' differences"
        return (
            f"{text} {reason}, so more data may not decide either; "
            f"about {3 * (pair.problems or 0)} more problems would halve the interval."  # 4 times as many in all
        )
    problems = f"About {pluralise(rounded_up(candidate.more_problems), 'more problem')} would probably decide it"
    if candidate.samples_needed is not None:
        return f"{text} {problems}, or {rounded_up(candidate.samples_needed)} samples of each of these problems."
    if candidate.samples_may_decide:
        return f"{text} {problems}, and more samples might."
    return f"{text} {problems}; more samples of these problems are very unlikely to."


def rule_phrases(rule: Rule, baseline: str) -> tuple[str, str]:
    """Two phrases that complete "the model is …": one for meeting the rule of ``--require``, one for failing it."""
    margin = f"{rule.margin_points:g} pts"
    if rule.require is Requirement.EQUIVALENT:
        return f"within {margin} of {baseline}", f"more than {margin} away from {baseline}"
    by_margin = f" by more than {margin}" if rule.margin_points else ""
    if rule.require is Requirement.BETTER:
        return f"better than {baseline}{by_margin}", f"not better than {baseline}{by_margin}"
    return f"no worse than {baseline} (margin {margin})", f"worse than {baseline}{by_margin}"


def _bound_text(value: float, rule: Rule) -> str:
    """Format a bound in percentage points, with a second decimal if it is very close to the margin."""
    is_close = rule.margin_points and abs(100 * abs(value) - rule.margin_points) < 0.05
    return f"{100 * value:+.2f}" if is_close else format_bound(value)
