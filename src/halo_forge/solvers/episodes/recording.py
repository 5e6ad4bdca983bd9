"""Converts a model's reply into a `Step`, and a finished episode into a `Sample`, for both kinds of agent solver."""

from __future__ import annotations

import hashlib
from dataclasses import replace
from typing import NamedTuple

from halo_forge.models.messages import SEED_SPACE, Reply, ToolCall, encodable
from halo_forge.solvers.conversation import without_echo
from halo_forge.solvers.episodes.call_syntax import CALL_IN_THINKING
from halo_forge.types import Anomaly, Answer, FinishReason, Problem, Sample, thinking
from halo_forge.types.episode import TOOL_ARGUMENT, TOOL_NAME, Call, Ending, Episode, Step
from halo_forge.types.usage import total_usage

_CONTEXT_SLACK = 4  # engines may stop this many tokens before the end of their context


class ParsedCalls(NamedTuple):
    """The calls of a reply. If there is an `error`, none of them is run."""

    calls: tuple[Call, ...] = ()
    error: str | None = None


def plain_step(reply: Reply) -> Step:
    """A step with the reply's text, thinking and token counts. The caller adds the tool calls."""
    reading = thinking.read(encodable(reply.text))
    echo = encodable(reply.echo or {})
    # Some servers, such as MiniMax, return the thinking inside the text and expect it back there (`Step.echo`).
    if reading.thinking and reply.tool_calls:
        echo["content"] = encodable(reply.text)
    return Step(
        reading.answer or "",
        reasoning=encodable(reply.reasoning) or reading.thinking or None,
        is_cut=reply.finish_reason.is_cut,
        model=reply.model,
        anomalies=tuple(map(str, reply.anomalies or ())),
        echo=echo or None,
        **reply.usage.fields(),
    )


def call_error(reply: Reply) -> str | None:
    """Why the calls that the server has parsed can't be run, whatever their tools are."""
    # The server may have a parser for calls, but none for thinking.
    if reply.tool_calls and thinking.has_unfinished_thinking(reply.text):
        return CALL_IN_THINKING
    return reply.broken_call


def parse_tool_calls(reply: Reply, number: int) -> ParsedCalls:
    """The tool calls of the reply with index `number`, or an error if any of them is invalid."""
    if (error := call_error(reply)) is not None:
        return ParsedCalls(error=error)
    calls = []
    for position, call in enumerate(reply.tool_calls):
        command = call.arguments.get(TOOL_ARGUMENT)
        if call.name != TOOL_NAME:
            return ParsedCalls(error=f"There is no tool {call.name[:100]!r}.")
        if not isinstance(command, str):
            return ParsedCalls(error=f"The tool call has no text as its argument '{TOOL_ARGUMENT}'.")
        call_id = call.id or f"c{number:05}{position:03}"  # Mistral's templates insist on nine letters or digits
        calls.append(Call(encodable(call_id), encodable(command), echo=encodable(call.echo)))
    return ParsedCalls(tuple(calls))


def rejected_calls_of(reply: Reply) -> str | None:
    """The tool calls of a reply with a format error, one on each line; ``None`` if there are none to show."""
    return encodable(reply.broken_call_text or "\n".join(map(_call_text, reply.tool_calls))) or None


def _call_text(call: ToolCall) -> str:
    try:
        return f"{call.name} {call.encoded_arguments}"
    except RecursionError:  # the deep nesting may be why the call was rejected
        return f"{call.name} …"


def sample_of(problem: Problem, index: int, seed: int, episode: Episode, answer: Answer) -> Sample:
    """An episode and its answer as a sample, whose token counts are summed over the steps."""
    ending = episode.ending
    steps = episode.steps if episode.keeps_echo else tuple(map(without_echo, episode.steps))
    finish_reason = FinishReason.FILTERED if ending is Ending.FILTERED else FinishReason.STOP
    if ending is Ending.CONTEXT_FULL and not steps:  # not even the task fitted
        finish_reason = FinishReason.CONTEXT
    anomalies = {Anomaly(name) for step in steps for name in step.anomalies}
    anomalies -= {Anomaly.CONTEXT_FULL, Anomaly.OUTPUT_CAP, Anomaly.REDRAWN}  # these concern only one reply
    return Sample(
        problem.id,
        index,
        answer.text,
        answer.form,
        finish_reason,
        seed=seed,
        model=next((step.model for step in steps if step.model), None),
        anomalies=tuple(sorted(anomalies)) or None,
        episode=replace(episode, steps=steps, left_out=answer.left_out, removed_files=answer.removed_files),
        **total_usage(step for step in steps if not step.is_withheld).fields(),
    )


def step_seed(episode_seed: int, number: int) -> int:
    """The seed of an episode's request with the zero-based index `number`."""
    return int.from_bytes(hashlib.sha256(f"{episode_seed} {number}".encode()).digest()[:4], "big") % SEED_SPACE


def has_filled_context(step: Step, context: int | None) -> bool:
    """Whether a reply was cut by the end of the context, and not by the token limit."""
    used = (step.prompt_tokens or 0) + (step.n_tokens or 0)
    is_at_end = context is not None and used >= context - _CONTEXT_SLACK
    return step.is_cut and (is_at_end or Anomaly.CONTEXT_FULL in step.anomalies)
