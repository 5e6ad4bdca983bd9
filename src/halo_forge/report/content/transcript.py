"""Simplifies an episode's transcript for the terminal and the HTML report, for example by folding repeated steps."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from halo_forge.types import Outcome, Sample, Verdict
from halo_forge.types.episode import AgentFormat, Call, Step

_MAX_CYCLE = 4  # the longest repeating sequence of steps that is detected
_MIN_FOLDED = 2  # folding a single step would save nothing


@dataclass(frozen=True, slots=True)
class Repetition:
    """The steps from `first` to `last`, counted from 1, which repeat the `cycle` steps before them."""

    first: int
    last: int
    cycle: int

    def __str__(self) -> str:
        before = self.first - 1
        original = f"step {before}" if self.cycle == 1 else f"steps {self.first - self.cycle} to {before}"
        return f"steps {self.first} to {self.last} repeat {original}, with the same results"


def repetitions(steps: Sequence[Step]) -> Iterator[Repetition]:
    """The stretches of steps that only repeat the steps before them, in order."""
    actions = [_action(step) for step in steps]
    position = unfolded_from = 0
    while position < len(actions):
        max_cycle = min(_MAX_CYCLE, position - unfolded_from)  # the original steps must not be folded themselves
        for cycle in range(1, max_cycle + 1):
            length = _repeat_length(actions, position, cycle)
            if length >= max(cycle, _MIN_FOLDED):
                yield Repetition(position + 1, position + length, cycle)
                position = unfolded_from = position + length
                break
        else:
            position += 1


def _action(step: Step) -> object:
    """A key for comparing steps. It ignores the text around commands, which a stuck model often varies."""
    calls = [(call.shown, call.output, call.exit_code) for call in step.calls]
    return (calls or step.text), step.format_error, step.rejected_calls, step.told, step.aside


def _repeat_length(actions: Sequence[object], start: int, cycle: int) -> int:
    """How many steps from `start` on equal the step that is `cycle` steps earlier."""
    return next((at for at in range(start, len(actions)) if actions[at] != actions[at - cycle]), len(actions)) - start


def failure_text(call: Call) -> str | None:
    """How a command failed; ``None`` if it did not, or if an agent program ran it, which reports no exit status."""
    if call.tool is not None or call.output is None or call.exit_code == 0:
        return None
    return "stopped at a limit" if call.exit_code is None else f"exit status {call.exit_code}"


def text_without_command(step: Step, form: AgentFormat) -> str:
    """The text of a reply without the final code block that holds its command, which is shown separately."""
    if form is not AgentFormat.TEXT or not step.calls or not step.text:
        return step.text
    before, command, after = step.text.rpartition(step.calls[0].command or step.text)
    text, _, fence = before.rstrip().rpartition("\n")  # `fence` is the line before the command, such as ```bash
    is_final_block = bool(command) and fence.lstrip().startswith("```") and not after.strip("` \r\n")
    return text if is_final_block else step.text


def missing_reply(step: Step) -> str | None:
    """Why a step with a format error has no reply to show; ``None`` if it has one, or has no such error."""
    if step.format_error is None or step.text.strip() or step.rejected_calls:
        return None
    return "the reply has no text, and no tool call is stored for it"


def changed_nothing(sample: Sample, verdict: Verdict) -> bool:
    """Whether an episode failed because it left the files as they were."""
    return sample.episode is not None and verdict.outcome is Outcome.NO_CODE and not sample.text.strip()


def detail_of(sample: Sample, verdict: Verdict) -> str:
    """A verdict's detail. If the episode changed nothing, the first line is dropped, since it only repeats that."""
    return verdict.detail.partition("\n")[2] if changed_nothing(sample, verdict) else verdict.detail
