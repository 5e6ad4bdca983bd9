"""Shows samples at a terminal: lists of failures and of running work, and one problem in full for ``--show``."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence

from rich.console import RenderableType
from rich.text import Text

from halo_forge.errors import pluralise
from halo_forge.report.content.agent_text import FACT_LABELS, SIDE_STEP_TITLES, episode_warnings
from halo_forge.report.content.numbers import format_count, format_seconds
from halo_forge.report.content.running_text import answer_state, pace_text, writing_title
from halo_forge.report.content.transcript import (
    changed_nothing,
    detail_of,
    failure_text,
    missing_reply,
    repetitions,
    text_without_command,
)
from halo_forge.report.escaping import printable
from halo_forge.report.terminal.result import OUTCOME_STYLES
from halo_forge.report.terminal.tables import plain_table
from halo_forge.results.failure_facts import Fact
from halo_forge.results.reading.companion_files import has_its_verdicts
from halo_forge.results.reading.inspecting import Overview, ProblemSamples
from halo_forge.results.reading.unfinished import is_running
from halo_forge.results.schema import Result
from halo_forge.store import JudgedSample
from halo_forge.types import FinishReason, Outcome, Sample
from halo_forge.types.episode import AgentFormat, Call, EpisodeProgress, Step
from halo_forge.types.running import AnswerProgress

_MAX_LISTED_IDS = 5
_MAX_LISTED_EPISODES = 32  # the default number of concurrent episodes
_MAX_NAME_CHARS = 34
_KEPT_LINES = 10  # lines kept at the start and at the end of a long text
_KEPT_CHARS = 400  # characters kept of a line that is more than twice as long


def playing_lines(episodes: Sequence[EpisodeProgress], width: int, limit: int) -> list[Text]:
    """A line of at most `width` characters for each episode, the longest episodes first. At most `limit` are listed."""
    shown = sorted(episodes, key=lambda episode: -episode.steps)[:limit]
    names = [_sample_name(episode.problem_id, episode.index) for episode in shown]
    name_width = max(map(len, names))
    lines = []
    for name, episode in zip(names, shown, strict=True):
        command = printable(" ".join((episode.last_command or "").split()))
        effort = f"step {episode.steps:<3} {format_count(episode.tokens):>5} tokens"
        line = Text.assemble(f"{name:<{name_width}}  {effort}  ", (f"$ {command}" if command else "", "dim"))
        line.truncate(width, overflow="ellipsis")
        lines.append(line)
    if len(episodes) > limit:
        lines.append(Text(f"and {len(episodes) - limit} more", "dim"))
    return lines


def writing_lines(answers: Sequence[AnswerProgress], width: int, limit: int) -> list[Text]:
    """A line for each running answer, which ends with its latest words. The longest `limit` answers are listed."""
    longest = sorted(answers, key=lambda answer: -answer.tokens)[:limit]
    shown = [answer for answer in answers if answer in longest]  # lines that change places can't be read
    names = [_sample_name(answer.problem_id, answer.number) for answer in shown]
    lines = []
    for name, answer in zip(names, shown, strict=True):
        line = Text(
            f"{name:<{max(map(len, names))}}  {format_count(answer.tokens):>5} tokens  {answer_state(answer):<9} "
        )
        room = max(0, width - line.cell_len)
        line.append(printable(" ".join(answer.last_words.split()))[-room:] if room else "", "dim")
        line.truncate(width, overflow="ellipsis")
        lines.append(line)
    if len(answers) > limit:
        lines.append(Text(f"and {len(answers) - limit} more", "dim"))
    return lines


def _sample_name(problem_id: str, index: int) -> str:
    name = printable(problem_id)
    if len(name) > _MAX_NAME_CHARS:  # ids mostly differ at their end
        name = f"…{name[1 - _MAX_NAME_CHARS :]}"
    return f"{name} #{index}" if index else name


def overview_parts(result: Result, overview: Overview, width: int) -> Iterator[RenderableType]:
    """The episodes and answers that have not ended, and the ids of some failures of each kind."""
    if overview.playing:
        state = "being played" if is_running(result) else "interrupted"
        yield Text(f"\n{pluralise(len(overview.playing), 'episode')} {state}", "dim")
        yield from playing_lines(overview.playing, width, _MAX_LISTED_EPISODES)
    if (writing := overview.writing).answers:
        pace = "" if writing.pace is None else f": {pace_text(writing.pace)}"
        yield Text(f"\n{writing_title(len(writing.answers), is_running=writing.pace is not None)}{pace}", "dim")
        yield from writing_lines([answer.progress for answer in writing.answers], width, _MAX_LISTED_EPISODES)
    if not overview.failed:
        return
    has_endings = any(kind.ending is not None for kind in overview.failed)
    table = plain_table("not passed", *(["ending"] if has_endings else []), "", "problems", right_aligned=[-2])
    table.columns[-1].overflow = "fold"
    for (outcome, ending, facts), problems in sorted(overview.failed.items(), key=lambda item: -len(item[1])):
        ids = sorted(set(problems))
        listed = ", ".join(ids[:_MAX_LISTED_IDS]) + (", …" if len(ids) > _MAX_LISTED_IDS else "")
        endings = [", ".join([ending or "", *(FACT_LABELS[fact][0] for fact in facts)])] if has_endings else []
        table.add_row(Text(outcome.value, OUTCOME_STYLES[outcome]), *endings, str(len(problems)), listed)
    yield Text()
    yield table


class ProblemView:
    """Formats the samples of one problem. The output starts with the verdict, and so does each sample."""

    def __init__(self, *, is_full: bool) -> None:
        """Unless `is_full` is set, repeated steps and the middle of long texts are omitted."""
        self._is_full = is_full

    def lines(self, result: Result, problem: ProblemSamples) -> Iterator[Text]:
        """The whole output, top to bottom."""
        state = "" if result.unfinished is None else f" (unfinished: {result.unfinished})"
        yield Text.assemble((problem.id, "bold"), f" in {result.path}{state}")
        if problem.counts_differ:
            yield Text("The samples do not belong to this result: their counts differ.", "yellow")
        if result.later_tries and not (problem.counts_differ or has_its_verdicts(result)):
            yield Text("Not all tries are shown: a file of them is missing or incomplete.", "yellow")
        is_single = len(problem.judged) == 1 and not (problem.waiting or problem.playing)
        if is_single:
            yield from self._verdict(problem.judged[0][1])
        elif problem.judged:
            yield _verdict_counts(problem)
        if problem.prompt is not None:
            yield from self._section("prompt", self._shortened(problem.prompt))
        for number, judged in problem.judged:
            yield _title(judged.sample, number if result.max_tries > 1 else None)
            if not is_single:
                yield from self._verdict(judged)
            yield from self._sample(judged.sample)
        for sample in problem.waiting:
            yield _title(sample, None)
            yield Text("not judged yet", "bold")
            yield from self._sample(sample)
        for index, steps in problem.playing.items():
            state = "being played" if is_running(result) else "interrupted"
            yield Text(f"\n── episode {index}: {state}, {pluralise(len(steps), 'step')} so far", "bold")
            form = AgentFormat.TEXT if result.run_record.agent.format == "text" else AgentFormat.TOOLS
            yield from self._steps(steps, form, "still running" if is_running(result) else "interrupted")
        if not (problem.judged or problem.waiting or problem.playing):
            yield Text("\nNo reply of the model is stored for this problem.")

    def _verdict(self, judged: JudgedSample) -> Iterator[Text]:
        yield _verdict_line(judged)
        if (detail := detail_of(judged.sample, judged.verdict)).strip():
            yield _indented(detail)
        if judged.verdict.stdout:
            yield from self._section("its output", self._shortened(judged.verdict.stdout))

    def _sample(self, sample: Sample) -> Iterator[Text]:
        if sample.feedback is not None:
            yield from self._section("feedback", self._shortened(sample.feedback))
        if sample.episode is not None:
            yield from self._steps(sample.episode.for_display().steps, sample.episode.format, "no output is stored")
            if warnings := episode_warnings(sample.episode):
                yield from self._section("warnings", "\n".join(warnings))
            if sample.episode.last_words is not None:
                yield from self._section("the agent program's last words", sample.episode.last_words)
            if sample.text.strip():
                yield from self._section("changes", sample.text)
        else:
            if sample.reasoning:
                yield from self._section("thinking", self._shortened(sample.reasoning))
            yield from self._section("answer", sample.text or "(empty)")
        if sample.refusal is not None:
            yield from self._section("the server refused", sample.refusal)

    def _steps(self, steps: Sequence[Step], form: AgentFormat, no_output_text: str) -> Iterator[Text]:
        repeats = () if self._is_full else repetitions(steps)
        repeat_by_step = {number: repeat for repeat in repeats for number in range(repeat.first, repeat.last + 1)}
        for number, step in enumerate(steps, 1):
            if number not in repeat_by_step:
                yield _step_title(step, number)
                yield from self._step(step, form, no_output_text)
            elif number == repeat_by_step[number].first:
                yield Text.assemble((f"\n{repeat_by_step[number]}", "bold yellow"), ("  --full shows them", "dim"))

    def _step(self, step: Step, form: AgentFormat, no_output_text: str) -> Iterator[Text]:
        if step.told:  # what an agent program sent to the model before this step
            yield _indented("the program's message:", "dim")
            yield _indented("\n".join(f"│ {line}" for line in self._shortened(step.told).split("\n")), "dim")
        if step.reasoning:
            yield _indented(f"thinking: {self._shortened(step.reasoning)}", "dim italic")
        if (text := text_without_command(step, form)).strip():
            yield _indented(self._shortened(text))
        if step.rejected_calls:
            yield _indented(f"rejected call: {self._shortened(step.rejected_calls)}", "cyan")
        if (why := missing_reply(step)) is not None:
            yield _indented(f"({why})", "dim")
        if step.format_error is not None:
            label = "cut reply" if step.is_cut else "format error"
            yield _indented(f"{label}: {self._shortened(step.format_error)}", "yellow")
        for call in step.calls:
            yield from self._call(call, no_output_text)

    def _call(self, call: Call, no_output_text: str) -> Iterator[Text]:
        prompt = "$ " if call.is_command else ""
        yield _indented(f"{prompt}{self._shortened(call.shown)}", "cyan")
        if (failure := failure_text(call)) is not None:
            yield _indented(f"failed: {failure}", "red")
            # halo-forge's agent loop puts the exit status in the first line of the output. Don't show it twice.
            yield _indented(self._shortened(f"{call.output}\n".removeprefix(f"{failure}\n")), depth=2)
        elif call.output is not None:
            yield _indented(self._shortened(call.output), depth=2)
        else:  # only the command that submits the work has an exit status but no output
            yield _indented(f"({no_output_text if call.exit_code is None else 'submitted'})", "dim", depth=2)

    @staticmethod
    def _section(title: str, text: str) -> Iterator[Text]:
        yield Text(f"\n{title}", "bold")
        yield _indented(text)

    def _shortened(self, text: str) -> str:
        if self._is_full:
            return text
        lines = text.strip("\n").split("\n")
        if (left_out := len(lines) - 2 * _KEPT_LINES) > 1:
            lines[_KEPT_LINES:-_KEPT_LINES] = [f"[{left_out:,} lines left out; --full shows them]"]
        return "\n".join(map(_shortened_line, lines))


def _shortened_line(line: str) -> str:
    if len(line) <= 2 * _KEPT_CHARS:
        return line
    left_out = f"[{len(line) - _KEPT_CHARS:,} characters left out; --full shows them]"
    return f"{line[: _KEPT_CHARS // 2]} {left_out} {line[-_KEPT_CHARS // 2 :]}"


def _indented(text: str, style: str = "", depth: int = 1) -> Text:
    """Indent every line, so that no output of a program looks like one of our own lines."""
    return Text("\n".join("  " * depth + line for line in text.strip("\n").split("\n")), style)


def _title(sample: Sample, try_number: int | None) -> Text:
    episode = sample.episode
    name = f"{'sample' if episode is None else 'episode'} {sample.index}"
    if try_number is not None:
        name += f", try {try_number}"
    details = []
    if episode is not None:
        details += [episode.ending or "interrupted", pluralise(len(episode.steps), "step")]
    if sample.n_tokens is not None:
        details.append(f"{sample.n_tokens:,} tokens")
    if sample.finish_reason is FinishReason.LENGTH:
        details.append("cut at the token limit")
    if sample.finish_reason is FinishReason.LOOP:
        details.append("ended in a loop")
    if sample.finish_reason is FinishReason.CODE:
        details.append("stopped after its code")
    return Text(f"\n── {name}: {', '.join(details)}".removesuffix(": "), "bold")


def _step_title(step: Step, number: int) -> Text:
    details = [] if step.aside is None else [SIDE_STEP_TITLES[step.aside]]  # a step outside the main conversation
    details += [] if step.n_tokens is None else [pluralise(step.n_tokens, "token")]
    details += [] if step.duration_s is None else [format_seconds(step.duration_s)]
    details += ["cut at the token limit"] if step.is_cut else []
    return Text.assemble((f"\nstep {number}", "bold"), (f"  {', '.join(details)}", "dim"))


def _verdict_counts(problem: ProblemSamples) -> Text:
    """How many samples have each outcome. For a sample with several tries, only the last try counts."""
    outcomes = {judged.sample.index: judged.verdict.outcome for _, judged in problem.judged}
    counts = Counter(outcomes.values()).most_common()
    parts = (Text(f"{count} {outcome.value}", OUTCOME_STYLES[outcome]) for outcome, count in counts)
    title = "verdicts" if len(outcomes) == len(problem.judged) else "verdicts of the last tries"
    return Text.assemble((f"{title}: ", "bold"), Text(", ").join(parts))


def _verdict_line(judged: JudgedSample) -> Text:
    verdict = judged.verdict
    has_count = verdict.tests_total is not None and verdict.outcome is not Outcome.JUDGE_ERROR
    tests = f", {verdict.tests_passed} of {pluralise(verdict.tests_total or 0, 'test')} passed" if has_count else ""
    why = f", {FACT_LABELS[Fact.NO_CHANGE][1]}" if changed_nothing(judged.sample, verdict) else tests
    return Text.assemble(("verdict: ", "bold"), (verdict.outcome.value, OUTCOME_STYLES[verdict.outcome]), why)
