"""Shows a `Result` as the tables that a user reads at the end of a run."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from rich.console import Group, RenderableType
from rich.table import Table
from rich.text import Text

from halo_forge._util.verbose import is_verbose
from halo_forge.errors import pluralise
from halo_forge.host import shell_quote
from halo_forge.metrics import Metric, mean_pass_at_k
from halo_forge.report.content.agent_text import ENDING_MEANINGS, FACT_LABELS, effort_lines, is_agent
from halo_forge.report.content.caveat_text import ending_of, lines_of
from halo_forge.report.content.numbers import (
    PRICE_SOURCES,
    format_dollars,
    format_interval,
    format_percent,
    format_period,
    format_seconds,
    format_significant,
)
from halo_forge.report.content.tries_text import gain_lines
from halo_forge.report.terminal.review import review_lines
from halo_forge.results.caveats.finding import caveats_of
from halo_forge.results.caveats.limit_advice import can_finish, has_cut_thinking, higher_limit
from halo_forge.results.failure_facts import Fact, count_facts
from halo_forge.results.reading.companion_files import stored_outlines
from halo_forge.results.schema import AgentCount, Cost, Hardware, Result, Timing
from halo_forge.results.stages import is_greedy
from halo_forge.results.tries import solved_in_any_try
from halo_forge.types import UNCATEGORIZED, Caveat, Estimate, Language, Outcome
from halo_forge.types.project import NO_CHANGE

OUTCOME_MEANINGS = {
    Outcome.ACCEPTED: "passed",
    Outcome.WRONG_ANSWER: "ran, gave a wrong answer",
    Outcome.RUNTIME_ERROR: "crashed or raised an exception",
    Outcome.TIME_LIMIT: "too slow",
    Outcome.MEMORY_LIMIT: "needed too much memory",
    Outcome.OUTPUT_LIMIT: "printed too much",
    Outcome.COMPILE_ERROR: "did not compile",
    Outcome.NO_CODE: "no code in the answer",
    Outcome.BAD_EDIT: "its edit could not be applied",
    Outcome.JUDGE_ERROR: "NOT JUDGED: tests, judge, machine or server failed; in no rate",
}
OUTCOME_STYLES = dict.fromkeys(Outcome, "yellow") | {
    Outcome.ACCEPTED: "green",
    Outcome.COMPILE_ERROR: "magenta",
    Outcome.NO_CODE: "magenta",
    Outcome.BAD_EDIT: "magenta",
    Outcome.JUDGE_ERROR: "bold red",
}
type RerunCommand = Callable[[Mapping[str, str]], str]
"""Returns the command line that created a result, with some options changed."""
_INTERPRETED = {language.value for language in Language if language.info.is_interpreted}
_INTERVAL_TITLE = "95% interval"
_BAR_WIDTH = 20  # so that the table of outcomes fits into 80 columns
_MIN_CATEGORY_SIZE = 5  # problems, on average; the rates of smaller categories are noise
_CUT_THRESHOLD = 0.1  # suggest a higher token limit if it cut the code of a larger share of the samples
_AFTER_CODE_THRESHOLD = 0.15  # suggest --stop-after-code if this share of the tokens follows the code


def render(result: Result, *, has_own_ks: bool = False, shows_hardware: bool = False) -> RenderableType:
    """The complete output, top to bottom, with everything that a new user needs.

    A pass@k with too few samples is only shown if the user chose the values of k (`has_own_ks`). With
    `shows_hardware`, the user has asked for all figures of the hardware.
    """
    caveats = caveats_of(result)
    lines = lines_of((one for one in caveats if ending_of(one) is None), result)  # the table of endings has the others
    parts: list[RenderableType] = [_headline(result), *_protocol(result)]
    if result.unfinished is not None and lines:  # show the "unfinished" caveat before any rate
        parts.append(lines.pop(0))
        if not result.unfinished.judged:
            return Group(*parts)
    if result.ended_at_time_limit and not result.total:
        return Group(*parts, *lines)
    parts += [Text(), _rate_table(result, has_own_ks)]
    if result.later_tries:
        parts += [Text(), *_tries(result)]
    if result.agent is not None:
        parts += [Text(), _endings(result.agent, caveats), *map(Text, effort_lines(result))]
        parts += _facts(result)
    if lines:
        parts += [Text(), *lines]
    if _shows_categories(result):
        parts += [Text(), _category_table(result)]
    if result.outcomes:  # the part that `decide` draws from a stored result has none
        parts += [Text(), _outcome_table(result)]
    if review := list(review_lines([result])):
        parts += [Text(), *review]
    parts += [Text(), *_usage_lines(result, shows_hardware=shows_hardware or is_verbose())]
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


def _rate_table(result: Result, has_own_ks: bool) -> Table:
    value_title = "so far" if result.is_partial else "value"
    table = plain_table("metric", value_title, _INTERVAL_TITLE, "what it means", right_aligned=[1, 2])
    rates = result.rates
    meaning = "the source parses" if result.run_record.problems.languages == ("python",) else "samples that compile"
    if result.swe_bench is not None:
        meaning = "the patch applies, and the source parses"
    if _shows_compile_rate(result):
        compiled = rates["compile_rate"]
        table.add_row("compile rate", format_percent(compiled), format_interval(compiled), meaning)
    if (rate := rates.get("bad_edit_rate")) is not None and (rate.value or is_verbose()):
        table.add_row("bad edits", format_percent(rate), format_interval(rate), "answers whose edit can't be applied")
    passes = "compiles (there are no tests)" if result.judged_by == "compile" else "is right"
    if result.problems and all(k > 1 and value is None for k, value in result.pass_at_k.items()):
        # No requested k has enough samples, so show pass@1 instead of no score at all.
        counts = [(count.n, count.c) for count in result.problems.values()]
        pass_at_1 = mean_pass_at_k(counts, 1, result.groups_of(result.problems))
        pass_at_1 = pass_at_1.within(*result.pass_at_k_range.get(1, (None, None)))
        pass_at_1 = replace(pass_at_1, low=None, high=None) if result.is_partial else pass_at_1
        table.add_row(*_rate_row("pass@1", 1, pass_at_1, f"chance that a sample {passes}"))
    for k, value in result.pass_at_k.items():
        if value is None and k > 1 and not has_own_ks:
            continue
        subject = "a sample" if k == 1 else f"at least one of {k} samples"
        table.add_row(*_rate_row(f"pass@{k}", k, rates[f"pass@{k}"], f"chance that {subject} {passes}"))
    for name in () if result.has_only_range else result.metrics:
        metric = Metric.parse(name)
        table.add_row(*_rate_row(name, metric.k, rates[name], metric.meaning.format(right=passes)))
    solved, meaning = (
        result.solved,
        f"problems with a sample that {'compiles' if result.judged_by == 'compile' else 'passed'}",
    )
    if (in_any_try := solved_in_any_try(result)) is not None:
        solved, meaning = in_any_try, f"problems that passed within {result.max_tries} tries; {solved} at the first"
    if in_any_try is not None or _has_several_samples(result):
        table.add_row("solved", f"{solved} of {result.total}", "", meaning)
    if (official := result.swe_bench) is not None and official.official_rate is not None:
        explanation = f"{official.resolved} resolved of {pluralise(official.asked, 'instance')}, judged or not"
        table.add_row("official rate", f"{official.official_rate:.1%}", "", explanation)
    return _drop_empty_columns(table, _INTERVAL_TITLE)


def _shows_compile_rate(result: Result) -> bool:
    if is_agent(result):  # it would mostly count empty patches
        return False
    languages = set(result.run_record.problems.languages or ())
    only_parses = bool(languages) and languages <= _INTERPRETED and result.swe_bench is None
    return is_verbose() or result.judged_by == "compile" or not only_parses


def _has_several_samples(result: Result) -> bool:
    """Whether some problem has more than one judged sample. Otherwise "solved" only repeats pass@1."""
    return result.samples.total > (result.total or 0)


def _drop_empty_columns(table: Table, *titles: str) -> Table:
    for column in [column for column in table.columns if column.header in titles]:
        if all(cell in ("", "n/a") for cell in column.cells):
            table.columns.remove(column)
    return table


def _tries(result: Result) -> Iterator[RenderableType]:
    table = number_table("try", "samples", "passed", "pass so far", _INTERVAL_TITLE, "tokens in", "tokens out")
    for number, try_ in result.all_tries.items():
        rate = result.rates[f"pass_after_{number}"]
        counts = map(str, (number, try_.samples, try_.passed))
        tokens = ("n/a" if count is None else f"{count:,}" for count in (try_.prompt_tokens, try_.completion_tokens))
        table.add_row(*counts, Text(format_percent(rate), "bold"), format_interval(rate), *tokens)
    yield _drop_empty_columns(table, _INTERVAL_TITLE, "tokens in", "tokens out")
    yield from map(Text, gain_lines(result))
    yield Text(f"--feedback {result.feedback}; numbers that do not mention tries describe the first try", "dim")


def _endings(agent: AgentCount, caveats: Sequence[Caveat]) -> Table:
    advice = {ending_of(caveat): caveat.advice for caveat in caveats}
    table = plain_table("ending", "episodes", "passed", "", right_aligned=[1, 2])
    for name, count in agent.endings.items():
        meaning = "; ".join(filter(None, (ENDING_MEANINGS.get(name), advice.get(name))))
        table.add_row(name, str(count.episodes), str(count.passed), meaning)
    return table


def _facts(result: Result) -> Iterator[RenderableType]:
    """A table of how many failed and passed episodes have each fact, if any failed. It reads the run's samples."""
    counts = {fact: count for fact, count in count_facts(stored_outlines(result)).items() if count.occurs}
    counts.pop(Fact.NO_CHANGE, None)  # the table of outcomes already shows this as `no_code`
    if not any(count.of_failed for count in counts.values()):
        return
    table = Table(box=None, pad_edge=False, header_style="dim")
    table.add_column("why it failed")
    table.add_column("failed", justify="right", no_wrap=True)
    table.add_column("passed", justify="right", no_wrap=True)
    table.add_column("", style="dim")
    for fact, count in counts.items():
        title, meaning = FACT_LABELS[fact]
        table.add_row(title, f"{count.failed} of {count.of_failed}", f"{count.passed} of {count.of_passed}", meaning)
    yield ""
    yield table


def _rate_row(name: str, k: int, estimate: Estimate, description: str) -> tuple[Text, Text, str, str]:
    if estimate.is_only_range:
        description = "no single score: from all lost samples failing to all passing"
    elif estimate.value is None:
        description = "no sample was judged" if k == 1 else f"needs {k} samples a problem"
    return Text(name, "bold"), Text(format_percent(estimate), "bold"), format_interval(estimate), description


def _shows_categories(result: Result) -> bool:
    categories = len(result.by_category)
    are_large = (result.total or 0) >= _MIN_CATEGORY_SIZE * categories
    return categories > 1 and not result.has_only_range and (are_large or is_verbose())


def _category_table(result: Result) -> Table:
    counts: dict[str, list[tuple[int, int]]] = {}
    for problem in (result.problems or {}).values():
        category = UNCATEGORIZED if problem.category is None else problem.category
        counts.setdefault(category, []).append((problem.n, problem.c))
    table = number_table("category", "problems", "pass@1", "solved")
    for name, count in result.by_category.items():
        rate = format_percent(mean_pass_at_k(counts.get(name, []), 1))
        table.add_row(name, str(count.total), rate, str(count.solved) if _has_several_samples(result) else "")
    return _drop_empty_columns(table, "pass@1", "solved")


def _outcome_table(result: Result) -> Table:
    table = plain_table("outcome", "episodes" if is_agent(result) else "samples", "", "", right_aligned=[1])
    max_count = max(result.outcomes.values(), default=1)
    for outcome, count in ((Outcome(name), count) for name, count in result.outcomes.items()):
        style = OUTCOME_STYLES[outcome]
        bar = "█" * max(1, round(_BAR_WIDTH * count / max_count))
        meaning = NO_CHANGE if result.agent and outcome is Outcome.NO_CODE else OUTCOME_MEANINGS[outcome]
        table.add_row(Text(outcome.value, style), str(count), Text(bar, style), meaning)
    return table


def _usage_lines(result: Result, *, shows_hardware: bool) -> Iterator[Text]:
    tokens, timing = result.tokens, result.timing
    about = "about " if tokens.estimated else ""
    if tokens.completion is not None:
        speed = "" if tokens.per_second is None else f", {tokens.per_second:.0f} tokens/s"
        part = "" if result.beginning is None else " for the samples that count"
        thought = f", of them {tokens.thinking:,} of thinking" if tokens.thinking else ""
        taken = "" if timing.generation_time is None else f" in {format_seconds(timing.generation_time)}"
        yield Text(f"{about}{tokens.completion:,} tokens generated{part}{taken}{thought}{speed}")
    if tokens.loops:
        yield Text(f"{pluralise(tokens.loops, 'answer was', 'answers were')} ended in a loop")
    if tokens.estimated:
        closed_streams = pluralise(tokens.estimated, "stream was", "streams were")
        yield Text(f"tokens and cost are estimates: {closed_streams} closed before the server had sent its counts")
    if (after := result.after_code) is not None and tokens.completion and is_verbose():
        share = after.tokens / tokens.completion
        changed = f"{after.other_programs:,} of {pluralise(result.generated_samples, 'program')}"
        changed += f" ({after.other_programs_passed:,} of them passed)" if after.other_programs else ""
        if share >= _AFTER_CODE_THRESHOLD:
            yield Text(f"--stop-after-code would have saved about {share:.0%} of the tokens, and changed {changed}")
    if result.cost is not None and (result.cost.total or not result.missing):  # unfinished episodes are not in it
        about = "" if result.cost.total is None else about
        later_costs = [retry.cost for retry in result.later_tries.values() if retry.cost is not None]
        suffix = f", and {format_dollars(sum(later_costs))} for the later tries" if later_costs else ""
        yield Text(f"cost: {about}{_cost(result.cost)}{suffix}{_cost_origin(result.cost, tokens.cached)}")
    if (spending := result.spending) is not None and spending.estimated:
        known, estimated = format_dollars(spending.known), format_dollars(spending.estimated)
        yield Text(f"spent in all: {known} as counted, and an estimated {estimated} for requests without counts")
    elif spending is not None and result.beginning is not None:
        yield Text(f"spent in all: {format_dollars(spending.known)}, with the answers that do not count yet")
    elif spending is not None and spending.known > 1.005 * _cost_of_tries(result):
        yield Text(f"spent in all: {format_dollars(spending.known)}, with the requests that gave no counted answer")
    if (repeats := result.samples.repeats) and is_verbose():
        yield Text(f"judged once: {pluralise(repeats, 'sample')} repeated a program, and got its verdict")
    if is_verbose() or tokens.completion is None or timing.generation_time is None:
        yield from _time_line(timing)
    if (hardware := result.hardware) is not None:
        has_news = hardware.gpu_peak_memory_gb is not None or hardware.energy_wh is not None
        yield from _hardware_lines(hardware) if shows_hardware or has_news else ()
    if result.run_record.sandbox.tier == "unsafe":
        yield Text("NO SANDBOX was used: these programs ran with your own rights", "bold red")


def _time_line(timing: Timing) -> Iterator[Text]:
    phases = [
        f"{label} {format_seconds(seconds)}"
        for label, seconds in (("generating", timing.generation_time), ("judging", timing.verification_time))
        if seconds is not None
    ]
    if len(phases) == 2:
        phases[1] += " (side by side)"
    if timing.load_time is not None and timing.load_time >= 1:
        phases.insert(0, f"loading {format_seconds(timing.load_time)}")
    if phases:
        yield Text("time: " + ", ".join(phases))


def _cost_of_tries(result: Result) -> float:
    first = None if result.cost is None else result.cost.total
    return sum(filter(None, (first, *(retry.cost for retry in result.later_tries.values()))))


def _cost(cost: Cost) -> str:
    if cost.total is None:
        return "not known, because tokens were not counted"
    each = "no problem was solved" if cost.per_solved is None else f"{format_dollars(cost.per_solved)} a solved problem"
    return f"{format_dollars(cost.total)} ({each})"


def _cost_origin(cost: Cost, cached_tokens: int | None) -> str:
    if cost.total is None:
        return ""
    if cost.stated:
        return ", as the service has stated it"
    in_full = (
        "; cached tokens count in full without --price-cached" if cached_tokens and cost.prices.lacks_cached else ""
    )
    return f", at {PRICE_SOURCES[cost.prices.source]}{in_full}"


def plain_table(*columns: str, right_aligned: Iterable[int] = ()) -> Table:
    """A table without borders. `right_aligned` has the positions of the columns with numbers."""
    table = Table(*columns, box=None, pad_edge=False, padding=(0, 3, 0, 0), header_style="dim")
    for position in right_aligned:
        table.columns[position].justify = "right"
    return table


def number_table(*columns: str) -> Table:
    """A `plain_table` with names in its first column, and right-aligned numbers in all others."""
    return plain_table(*columns, right_aligned=range(1, len(columns)))


def _hardware_lines(hardware: Hardware) -> Iterator[Text]:
    memory = []
    if hardware.gpu_peak_memory_gb is not None:
        memory.append(f"{hardware.gpu_peak_memory_gb:.1f} GB of the GPU")
    if hardware.peak_memory_gb is not None:
        memory.append(f"{hardware.peak_memory_gb:.1f} GB of this run's processes")
    if memory:
        yield Text(f"memory: at most {', '.join(memory)}")
    if hardware.energy_wh is not None:
        yield Text(f"energy: {', '.join(_energy(hardware))}")
    for note in hardware.notes:
        yield Text(f"note: {note}", "dim")


def _energy(hardware: Hardware) -> Iterator[str]:
    if hardware.gpu_energy_wh is not None and hardware.cpu_energy_wh is not None:
        yield f"{format_significant(hardware.energy_wh or 0, 4)} Wh"
    if hardware.gpu_energy_wh is not None:
        yield f"GPU {format_significant(hardware.gpu_energy_wh, 4)} Wh at {hardware.gpu_power_avg_w:.1f} W"
    if hardware.cpu_energy_wh is not None:
        yield f"CPUs {format_significant(hardware.cpu_energy_wh, 4)} Wh at {hardware.cpu_power_avg_w:.1f} W"
    if hardware.wh_per_solved is not None:
        yield f"{format_significant(hardware.wh_per_solved)} Wh a solved problem"
    if hardware.tokens_per_wh is not None:
        yield f"{hardware.tokens_per_wh:.0f} tokens/Wh"
