"""The parts of the HTML report for agents: transcripts for the scripts, and the tasks to review."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import asdict

from markupsafe import Markup

from halo_forge.models.messages import without_none
from halo_forge.report.content.agent_text import SIDE_STEP_TITLES, episode_warnings
from halo_forge.report.content.review import Review
from halo_forge.report.content.transcript import failure_text, missing_reply, repetitions, text_without_command
from halo_forge.report.html.parts import Section, element, text_lines
from halo_forge.results.failure_facts import EpisodeOutline
from halo_forge.results.schema import Result
from halo_forge.types import JSONObject, Sample
from halo_forge.types.episode import AgentFormat, Call, Step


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
