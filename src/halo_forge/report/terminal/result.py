"""Lays out a `Result` as the tables that a user reads at the end of a run, and suggests what to do next."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping

from rich.console import Group, RenderableType
from rich.table import Table
from rich.text import Text

from halo_forge._util.verbose import is_verbose
from halo_forge.errors import pluralise
from halo_forge.host import shell_quote
from halo_forge.report.content.agent_text import is_agent
from halo_forge.report.content.caveat_text import ending_of, lines_of
from halo_forge.report.content.numbers import (
    format_period,
)
from halo_forge.report.content.sections import sections_of
from halo_forge.report.content.sections.base import ResultSection
from halo_forge.report.content.sections.rates import Rates
from halo_forge.report.terminal.review import review_lines
from halo_forge.report.terminal.sentences import labelled
from halo_forge.report.terminal.tables import number_table
from halo_forge.results.caveats.finding import caveats_of
from halo_forge.results.caveats.limit_advice import can_finish, has_cut_thinking, higher_limit
from halo_forge.results.reading.companion_files import stored_outlines
from halo_forge.results.schema import Result
from halo_forge.results.stages import is_greedy
from halo_forge.types import Outcome

OUTCOME_STYLES = dict.fromkeys(Outcome, "yellow") | {
    Outcome.ACCEPTED: "green",
    Outcome.COMPILE_ERROR: "magenta",
    Outcome.NO_CODE: "magenta",
    Outcome.BAD_EDIT: "magenta",
    Outcome.JUDGE_ERROR: "bold red",
}
type RerunCommand = Callable[[Mapping[str, str]], str]
"""Returns the command line that created a result, with some options changed."""
_BAR_WIDTH = 20  # so that the table of outcomes fits into 80 columns
_CUT_THRESHOLD = 0.1  # suggest a higher token limit if it cut the code of a larger share of the samples


def render(result: Result, *, has_own_ks: bool = False, shows_hardware: bool = False) -> RenderableType:
    """The complete output, top to bottom, with everything that a new user needs.

    A pass@k with too few samples is only shown if the user chose the values of k (`has_own_ks`). With
    `shows_hardware`, the user has asked for all figures of the hardware.
    """
    caveats = (one for one in caveats_of(result) if ending_of(one) is None)  # the table of endings has the others
    lines = list(map(labelled, lines_of(caveats, result)))
    parts: list[RenderableType] = [_headline(result), *_protocol(result)]
    if result.unfinished is not None and lines:  # show the "unfinished" caveat before any rate
        parts.append(lines.pop(0))
        if not result.unfinished.judged:
            return Group(*parts)
    if result.ended_at_time_limit and not result.total:
        return Group(*parts, *lines)

    rates = Rates.stated_by(result, has_own_ks=has_own_ks)
    episodes = stored_outlines(result)
    sections = sections_of(result, rates, episodes, is_detailed=is_verbose(), shows_hardware=shows_hardware)
    costs = [line for section in sections.costs for line in laid_out(section)]
    if result.run_record.sandbox.tier == "unsafe":
        costs.append(Text("NO SANDBOX was used: these programs ran with your own rights", "bold red"))

    for block in (
        *map(laid_out, (sections.rates, *sections.attempts)),
        lines,
        *map(laid_out, sections.breakdowns),
        review_lines([result]),
        costs,
    ):
        if shown := list(block):
            parts += [Text(), *shown]
    return Group(*parts)


def next_steps(
    result: Result, program: str, rerun: RerunCommand | None, *, has_page: bool
) -> Iterator[tuple[str, str]]:
    """Suggestions for the reader, most useful first: a description, and the command for it.

    Args:
        program: how to call ``halo-forge`` in the command.
        rerun: ``None`` if the current command did not generate the samples, and so lacks the options for that.
        has_page: whether the user already requested an HTML page, which shows the samples.
    """
    if result.total_missing:  # the caveat already says how to resume, which is the only sensible next step
        return
    run = result.run_record
    judged = result.samples.total
    if rerun and run.is_generated:  # otherwise the samples came from a file
        is_code_cut = any(caveat.option == "--max-tokens" for caveat in result.caveats)
        if has_cut_thinking(result) or (is_code_cut and (result.samples.cut or 0) > _CUT_THRESHOLD * judged):
            command = rerun(higher_limit(result))
            if can_finish(result):
                yield "finish the answers that were cut; the others are kept", command
            else:
                yield "start over with more room, since the cut answers cannot be continued", f"{command} --fresh"
    if rerun and result.can_continue and result.agent is not None and run.agent.max_steps is not None:
        at_limit = pluralise(result.agent.continuable, "episode")
        doubled_steps = 2 * run.agent.max_steps
        description = f"continue {at_limit} that reached the step limit; the others are kept"
        yield description, rerun({"--max-steps": str(doubled_steps)})
    if suggests_page := result.samples.passed < judged and not has_page:
        command = f"{program} benchmark report {shell_quote(result.path)} --html report.html"
        yield f"look at every {'episode' if is_agent(result) else 'sample'}", command
    max_k = max(result.pass_at_k, default=1)
    is_cheap = not is_agent(result)  # ten times as many episodes may take weeks
    would_differ = run.is_generated and not is_greedy(result)
    lacks_samples = would_differ and result.common_failure is None and max_k > (run.samples or 0)
    if rerun and is_cheap and lacks_samples and (is_verbose() or not suggests_page):
        yield f"add samples for pass@{max_k}; existing samples are reused", rerun({"--samples": str(max_k)})
    if run.problems.name == "demo":
        command = f"{program} benchmark run --model smollm2-135m --prompts humaneval --greedy"
        yield "a real benchmark; your own --model is a .gguf file, a directory, a hub id or a server's URL", command


def _headline(result: Result) -> Text:
    samples = result.samples.total + result.unscored
    noun = "episode" if is_agent(result) else "sample"
    period = format_period(result.run_record.problems.dates)
    counted = pluralise(result.total or 0, "problem")
    if result.beginning is not None and result.total != result.beginning.set_size:
        counted = f"{result.total} of {pluralise(result.beginning.set_size, 'problem')}"
    size = f"{counted}{period}, {pluralise(samples, noun)}"
    if (progress := result.unfinished) is not None:
        size += " so far" + (f", and {progress.waiting} not judged yet" if progress.waiting else "")
    problems = str(result.run_record.problems.name)
    return Text.assemble((str(result.model), "bold"), " on ", (problems, "bold"), f": {size}")


def _protocol(result: Result) -> Iterator[Text]:
    """A line that names the harness protocol of the run, if any, and the settings that differ from it."""
    if protocol := result.run_record.protocol:
        changed = ", ".join(
            f"{value:,} more tokens for thinking" if name == "think_room" else f"{name} {value}"
            for name, value in (protocol.changed or {}).items()
        )
        but = f", but with {changed}" if changed else ""
        yield Text(f"protocol {protocol.name} ({protocol.harness}){but}")


def laid_out(section: ResultSection) -> Iterator[RenderableType]:
    """A section's table, and its lines."""
    if section.table:
        yield _table(section)
    yield from (Text(line.text, "dim" if line.is_aside else "") for line in section.lines)


def _table(section: ResultSection) -> Table:
    """A section's table. What its rows mean gets the last column."""
    rows = [list(row.values()) for row in section.table]
    table = number_table(*section.table[0])
    shown = [[Text(cell.value, "bold" if cell.tone else "") for cell in row] for row in rows]
    if section.id == "outcomes":
        table.add_column()
        most = max(count.number or 1 for _, count, *_ in rows)
        for (name, count, *_), texts in zip(rows, shown, strict=True):
            style = texts[0].style = OUTCOME_STYLES[Outcome(name.value)]
            texts.append(Text("█" * max(1, round(_BAR_WIDTH * (count.number or 0) / most)), style))
    if has_meanings := any(name.below for name, *_ in rows):
        table.add_column("what it means" if section.id == "summary" else "")
    for (name, *_), texts in zip(rows, shown, strict=True):
        table.add_row(*texts, *([name.below] if has_meanings else []))
    return table
