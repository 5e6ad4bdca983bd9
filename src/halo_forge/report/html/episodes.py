"""An agent's parts of the HTML report: the section on endings, and an episode's fields for ``app/episode.js``."""

from __future__ import annotations

from collections.abc import Sequence

from halo_forge.episode import AgentFormat, Episode, Step
from halo_forge.report.agent_text import ENDING_MEANINGS, effort_lines
from halo_forge.report.comparison_text import Cell
from halo_forge.report.html.parts import Section
from halo_forge.result import Result
from halo_forge.types import JSONObject


def episode_section(results: Sequence[Result]) -> Section | None:
    """The section with each result's endings, steps and tokens; ``None`` if no result is an agent's."""
    table: list[dict[str, str | Cell]] = []
    notes = []
    for result in results:
        if result.agent is None:
            continue
        named = {"result": result.name} if len(results) > 1 else {}
        for name, count in result.agent.endings.items():
            ending = Cell(name.replace("_", " "), ENDING_MEANINGS.get(name, ""))
            table.append({**named, "ending": ending, "episodes": f"{count.episodes:,}", "passed": f"{count.passed:,}"})
        sentences = " ".join(f"{line[0].upper()}{line[1:]}." for line in effort_lines(result))
        notes.append(f"{result.name}. {sentences}" if named else sentences)
    return Section("episodes", "Episodes", note=" ".join(notes), table=table, open_table=True) if table else None


def episode_fields(episode: Episode) -> JSONObject:
    """An episode as the page's script reads it."""
    steps = [_step_fields(step, episode.format) for step in episode.steps]
    ending = None if episode.ending is None else ENDING_MEANINGS[episode.ending]
    return {"system": episode.system, "task": episode.task, "steps": steps, "ending": ending}


def _step_fields(step: Step, form: AgentFormat) -> JSONObject:
    text = step.text
    if form is AgentFormat.TEXT and step.calls:  # the command is shown once, in a box of its own
        before, found, after = text.rpartition(step.calls[0].command or text)
        if found and before.rstrip().rpartition("\n")[2].lstrip().startswith("```") and not after.strip("` \r\n"):
            text = before.rstrip().rpartition("\n")[0]
    calls = [{"command": call.shown, "output": call.output, "exitCode": call.exit_code} for call in step.calls]
    return {"text": text, "reasoning": step.reasoning, "calls": calls, "formatError": step.format_error}
