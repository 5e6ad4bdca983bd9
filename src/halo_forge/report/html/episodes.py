"""The parts of the HTML report for agents: how episodes ended, why they failed, and transcripts for the scripts."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import asdict

from markupsafe import Markup

from halo_forge.comparison import Row
from halo_forge.models.messages import without_none
from halo_forge.report.content.agent_text import ENDING_MEANINGS, FACT_LABELS, SIDE_STEP_TITLES, episode_warnings
from halo_forge.report.content.caveat_text import ending_of
from halo_forge.report.content.comparison_text import UNKNOWN, Cell
from halo_forge.report.content.transcript import failure_text, missing_reply, repetitions, text_without_command
from halo_forge.report.html.parts import Section, element, filter_link, text_lines
from halo_forge.report.terminal.review import Review
from halo_forge.results.failure_facts import EpisodeOutline, Fact, FactCount, count_facts
from halo_forge.results.reading.companion_files import ResultEvidence
from halo_forge.results.schema import Result
from halo_forge.types import JSONObject, Outcome, Sample
from halo_forge.types.episode import AgentFormat, Call, Ending, Step


def endings_section(rows: Sequence[Row]) -> Section | None:
    """The section with a row for each ending, and a column for each result; ``None`` if no result is an agent's."""
    caveats = [caveat for row in rows for caveat in row.caveats]
    agents = {row.result.name: row.result.agent for row in rows if row.result.agent is not None}
    names = dict.fromkeys([*Ending, *(name for agent in agents.values() for name in agent.endings)])
    table = []
    for name in map(str, names):
        counts = {model: agent.endings.get(name) for model, agent in agents.items()}
        if not any(counts.values()):
            continue
        title = filter_link(name.replace("_", " "), ending=name)
        advice = dict.fromkeys(caveat.advice for caveat in caveats if ending_of(caveat) == name)
        row: dict[str, str | Cell] = {"": Cell(title, "; ".join([ENDING_MEANINGS.get(name, ""), *advice]))}
        for model, count in counts.items():
            if count is None:
                row[model] = "0"
            elif len(rows) == 1:
                row |= {"episodes": f"{count.episodes:,}", "passed": f"{count.passed:,}"}
            else:
                link = filter_link(f"{count.episodes:,}", ending=name, model=model)
                row[model] = Cell(link, f"{count.passed:,} passed")
        table.append(row)
    return Section("episodes", "Endings", table=table, open_table=True, is_narrow=len(rows) < 3) if table else None


def failure_section(results: Sequence[Result], evidences: Sequence[ResultEvidence]) -> Section | None:
    """The section that counts observations such as "repeated itself" in failed and passed episodes, if any failed."""
    counts = {}
    failed_outcomes = set()
    for result, evidence in zip(results, evidences, strict=True):
        episodes = [(answer.outline, answer.verdict) for answer in evidence.answers if answer.outline is not None]
        failed_outcomes |= {verdict.outcome for _, verdict in episodes if verdict.score == 0}  # not judge errors
        if episodes:
            counts[result.name] = count_facts(episodes)
    if not failed_outcomes:
        return None
    failures = [outcome.value for outcome in Outcome if outcome in failed_outcomes]
    table = []
    for fact in Fact:
        if not any(fact in by_fact and by_fact[fact].occurs for by_fact in counts.values()):
            continue
        title, meaning = FACT_LABELS[fact]
        row: dict[str, str | Cell] = {"": Cell(filter_link(title, fact=fact), meaning)}
        for model, by_fact in counts.items():
            row |= _fact_cells(fact, by_fact.get(fact), failures, model if len(results) > 1 else None)
        table.append(row)
    note = "" if table else "No episode has any of the facts that halo-forge looks for."
    return Section("facts", "Why it failed", note=note, table=table, open_table=True, is_narrow=len(results) < 3)


def _fact_cells(fact: Fact, count: FactCount | None, failures: Sequence[str], model: str | None) -> dict[str, Cell]:
    """One result's cells: "failed" and "passed" if it is the only result, otherwise one cell titled `model`."""
    if count is None:
        return {str(model): Cell(UNKNOWN)}
    failed = f"{count.failed:,} of {count.of_failed:,}"
    passed = f"{count.passed:,} of {count.of_passed:,}"
    if model is not None:
        link = filter_link(f"{failed} failed", fact=fact, outcome=failures, model=model)
        return {model: Cell(link, f"{passed} passed")}
    return {
        "failed": Cell(filter_link(failed, fact=fact, outcome=failures), _share(count.failed, count.of_failed)),
        "passed": Cell(filter_link(passed, fact=fact, outcome=Outcome.ACCEPTED), _share(count.passed, count.of_passed)),
    }


def _share(part: int, whole: int) -> str:
    return f"{part / whole:.1%}" if whole else ""


def outline_fields(outline: EpisodeOutline) -> JSONObject:
    """An episode's row in the page's table. Unknown values are left out."""
    return without_none(
        ending=outline.ending,
        steps=outline.steps,
        tokensIn=outline.prompt_tokens,
        tokensOut=outline.n_tokens,
        seconds=None if outline.seconds is None else round(outline.seconds, 1),
        files=outline.files,
        facts=[fact for fact, is_true in outline.facts.items() if is_true] or None,
        lastCommand=outline.last_command if outline.ending is None else None,
    )


def episode_fields(sample: Sample, outline: EpisodeOutline | None) -> JSONObject | None:
    """A sample's whole episode as the page's script reads it."""
    if (episode := sample.episode) is None or outline is None:
        return None
    episode, warnings = episode.for_display(), episode_warnings(episode)
    return {
        **outline_fields(outline),
        **({} if episode.tools is None else {"hasProgram": True, "warnings": warnings}),  # no tools: our own loop
        "system": episode.system,
        "task": episode.task,
        "steps": [_step_fields(step, episode.format) for step in episode.steps],
        "repetitions": [{**asdict(stretch), "words": str(stretch)} for stretch in repetitions(episode.steps)],
        "firstSteps": dict(outline.first_steps),
        "refusal": sample.refusal or episode.last_words,
    }


def _step_fields(step: Step, form: AgentFormat) -> JSONObject:
    optional = {
        "aside": None if step.aside is None else SIDE_STEP_TITLES[step.aside],
        "told": step.told,  # what an agent program sent to the model before this step
        "rejectedCalls": step.rejected_calls,
        "missingReply": missing_reply(step),
    }
    return {
        "text": text_without_command(step, form),
        "reasoning": step.reasoning,
        "calls": [_call_fields(call) for call in step.calls],
        "formatError": step.format_error,
        "seconds": step.duration_s,
        "tokensIn": step.prompt_tokens,
        "tokensOut": step.n_tokens,
        "isCut": step.is_cut,
        **without_none(**optional),
    }


def _call_fields(call: Call) -> JSONObject:
    fields = {"command": call.shown, "output": call.output, "exitCode": call.exit_code, "failure": failure_text(call)}
    if call.tool is None:  # only the calls of an agent program name their tool
        return fields
    command = call.command if call.is_command else _argument_lines(call)
    return {**fields, "command": command, "tool": call.tool, "isCommand": call.is_command}


def _argument_lines(call: Call) -> str:
    """A call's arguments without JSON's escapes, which would make the text of a file unreadable."""
    lines = []
    for name, value in call.tool_arguments.items():
        text = value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)
        lines.append(f"{name}:\n{text}" if "\n" in text else f"{name}: {text}")
    return "\n".join(lines)


def review_section(results: Sequence[Result]) -> Section | None:
    """Each near miss, with its prompt beside its failing tests. The first one is unfolded."""

    def block(label: str, text: str) -> Markup:
        return element("div", element("h3", label), element("pre", text_lines(text), tabindex="0"))

    review = Review.of(results)
    body: list[Markup] = []
    for miss in review.misses:
        left = element("div", block("Prompt", miss.task.prompt), *(block(*edit) for edit in review.edits(miss)))
        tests = (*miss.messages.items(), *review.sources(miss, list(miss.messages)))
        right = element("div", *(block(label, text) for label, text in tests))
        content = element("summary", review.heading(miss)), element("div", left, right, class_="columns")
        body.append(element("details", *content, **({} if body else {"open": ""})))
    return (
        Section("near-misses", "Tasks to review", note=f"{review.title}. {review.advice} {review.command}", body=body)
        if body
        else None
    )
