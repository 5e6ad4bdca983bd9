"""Shows the `Decision` of `benchmark decide` at a terminal, as Markdown and as JSON.

That command samples two models in rounds. After each round, an interim analysis (a "look") decides whether to stop.
"""

from __future__ import annotations

from dataclasses import asdict

from rich.console import Group, RenderableType
from rich.text import Text

from halo_forge._util.privacy import without_home
from halo_forge.comparison.decision import Decision
from halo_forge.comparison.gate import GateOutcome
from halo_forge.comparison.interim import Conclusion
from halo_forge.comparison.lost_samples import lost_clause
from halo_forge.errors import pluralise
from halo_forge.report.content.caveat_text import CaveatLine, remark_line
from halo_forge.report.content.cut_text import cut_clause, how_to_finish, within_limit
from halo_forge.report.content.gate_text import rule_phrases
from halo_forge.report.content.numbers import (
    format_bounds,
    format_percent,
    format_points,
    format_significant,
    rounded_up,
)
from halo_forge.report.content.ranking_summary import compared_lines
from halo_forge.report.escaping import for_markdown
from halo_forge.report.files import comparison_formats
from halo_forge.report.terminal.result import plain_table
from halo_forge.report.terminal.sentences import labelled, with_whole_commands
from halo_forge.types import JSONObject
from halo_forge.types.caveat_kinds import Severity

_COLUMNS = ("look", "problems", "samples each", "difference", "interval", "level")


def headline(decision: Decision) -> str:
    """One sentence with the decision's conclusion, the difference and its interval."""
    last = decision.looks[-1]
    measure = decision.comparison.measure()
    difference = format_points(last.difference)
    results = decision.baseline, decision.candidate
    if last.depends_on_cut:
        why = f"{cut_clause(results)}, which could explain {difference} pts at {measure}"
        return f"{_claim(decision)}: {why}. {how_to_finish(results)}"
    if last.depends_on_lost:
        return f"{_claim(decision)}: it depends on {lost_clause(results, [result.name for result in results])}."
    measure += within_limit(results)
    return f"{_claim(decision)}: {difference} pts at {measure}, {format_bounds(last.low, last.high)}."


def _claim(decision: Decision) -> str:
    candidate = decision.candidate.name
    baseline = decision.baseline.name
    question = decision.question
    if question.rule is not None:
        claim, opposite = rule_phrases(question.rule, baseline)
        if decision.outcome is GateOutcome.UNDECIDED:
            return f"Undecided whether {candidate} is {claim}"
        return f"{candidate} is {claim if decision.passed else opposite}"
    if decision.finding is Conclusion.WITHIN_MARGIN:
        return f"{candidate} is within {question.margin_points:g} pts of {baseline}"
    if decision.finding is Conclusion.UNDECIDED:
        return f"Undecided whether {candidate} is better or worse than {baseline}"
    return f"{candidate} is {decision.finding} than {baseline}"


def _sentences(decision: Decision) -> list[str]:
    """The scores, how many samples the decision needed, and what would settle it if it is not settled."""
    comparison = decision.comparison
    last = decision.looks[-1].look
    final = decision.planned[-1]
    problems = comparison.rows[0].total or 0  # without those that exceed a context, or have no verdict
    most = (problems + final.problems - last.problems) * final.samples
    limit = f"at most {most}" if problems < last.problems < final.problems else most  # later looks may lose some too
    scores = ", ".join(f"{row.result.name} {format_percent(row.pass_at_k[1])}" for row in comparison.rows)
    lines = [
        f"{comparison.measure()} on {pluralise(problems, 'problem')}: {scores}.",
        f"Stopped at look {len(decision.looks)} of {len(decision.planned)}, "
        f"after {problems * last.samples} of {limit} samples a model. "
        "The intervals of all looks hold together in 95% of runs.",
    ]
    is_explained = decision.looks[-1].depends_on_cut or decision.looks[-1].depends_on_lost  # by the headline
    if decision.is_out_of_time:
        lines.append("--max-time is over; run the same command, without --fresh, to continue with the next look.")
    elif decision.outcome is GateOutcome.UNDECIDED and not is_explained:
        lines.append(_what_would_settle(decision, has_samples_left=last != final))
    return lines


def _what_would_settle(decision: Decision, *, has_samples_left: bool) -> str:
    why = "The samples so far suggest that more would not settle it" if has_samples_left else "All samples are used"
    if decision.more_problems is not None:
        more = pluralise(rounded_up(decision.more_problems), "more problem")
        return f"{why}; it needs about {more}."
    advice = "" if decision.question.margin_points else " To show that they are alike, give a margin."
    return f"{why}. It needs more problems, but is too close to say how many.{advice}"


def _warnings(decision: Decision) -> list[CaveatLine]:
    forced = [CaveatLine(Severity.FAULT, line) for line in decision.comparison.forced]
    return [*forced, *compared_lines(decision.comparison), *map(remark_line, decision.comparison.remarks)]


def _rows(decision: Decision) -> list[tuple[str, ...]]:
    return [
        (
            str(number),
            str(analysis.look.problems),
            str(analysis.look.samples),
            f"{format_points(analysis.difference)} pts",
            format_bounds(analysis.low, analysis.high),
            f"{format_significant(100 * analysis.look.alpha, 2)}%",
        )
        for number, analysis in enumerate(decision.looks, 1)
    ]


def render(decision: Decision) -> RenderableType:
    """The decision for the terminal: its conclusion, the table of interim analyses, and warnings."""
    table = plain_table(*_COLUMNS, right_aligned=range(len(_COLUMNS)))
    for row in _rows(decision):
        table.add_row(*row)
    title = with_whole_commands(headline(decision), f"bold {_colour(decision)}")
    sentences = map(Text, _sentences(decision))
    return Group(title, "", table, "", *sentences, *map(labelled, _warnings(decision)))


def _colour(decision: Decision) -> str:
    if decision.outcome is GateOutcome.UNDECIDED:
        return "yellow"
    if decision.question.rule is not None:
        return "green" if decision.passed else "red"
    return "red" if decision.finding is Conclusion.WORSE else "green"


def to_markdown(decision: Decision) -> str:
    """The decision as Markdown, which a notebook shows."""
    title = f"**{for_markdown(headline(decision))}**"
    right_aligned = ["---:"] * len(_COLUMNS)
    rows = (_COLUMNS, right_aligned, *_rows(decision))
    table = "\n".join(f"| {' | '.join(row)} |" for row in rows)
    below = map(for_markdown, (*_sentences(decision), *map(str, _warnings(decision))))
    return "\n\n".join((title, table, *below)) + "\n"


def to_json(decision: Decision) -> JSONObject:
    """``decision.json`` is a comparison with its own `headline`, and with these keys under `decision`.

    Keys:
        finding: ``better``, ``worse``, ``within_margin`` or ``undecided``.
        outcome, more_problems: as in a gate.
        planned, looks: the planned interim analyses, and those that were done, with their `difference` and `interval`.
        ended_at_time_limit: true if ``--max-time`` has ended it.
    """
    looks = [
        {**asdict(analysis.look), "difference": analysis.difference, "interval": [analysis.low, analysis.high]}
        for analysis in decision.looks
    ]
    details = {
        "finding": decision.finding,
        "outcome": decision.outcome,
        "looks": looks,
        "planned": [asdict(look) for look in decision.planned],
        "more_problems": decision.more_problems,
        **({"ended_at_time_limit": True} if decision.is_out_of_time else {}),
    }
    document = comparison_formats.to_json(decision.comparison)
    return document | {"headline": without_home(headline(decision)), "decision": details}
