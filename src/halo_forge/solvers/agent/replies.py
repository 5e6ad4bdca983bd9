"""Turns a model's reply into a step: the commands that it asks for, or a format error. Nothing is run here."""

from __future__ import annotations

import json
import re
from dataclasses import replace
from typing import Any, NamedTuple

from halo_forge import thinking
from halo_forge.episode import TOOL_ARGUMENT, TOOL_NAME, AgentFormat, Call, Step
from halo_forge.models.messages import Reply
from halo_forge.solvers.agent.config import AgentConfig
from halo_forge.types import FinishReason

_SURROGATE = re.compile("[\ud800-\udfff]")
_OPENS_BLOCK = re.compile(r"```(?:bash|sh|shell)\b")
_BLOCK_START = re.compile(r" {0,3}`{3,}(?:bash|sh|shell)\s*$")
_HERE_DOCUMENT = re.compile(r"(?<!<)<<-?[ \t]*['\"\\]?(?P<end>\w+)")
# Marks of a call that the server has left in the text. They are only noticed, never parsed.
_UNPARSED_CALL = re.compile(
    rf'<tool_call>|<function=|\[TOOL_CALLS\]|<[|\uff5c]tool[_\u2581]call|"name":\s*"{TOOL_NAME}"'
)
_CUT = "Your reply reached the token limit before its command was complete."


class _Parsed(NamedTuple):
    """The calls of a reply. If there is an `error`, none of them is run."""

    calls: tuple[Call, ...] = ()
    error: str | None = None


def step_of(reply: Reply, config: AgentConfig, number: int, task: str) -> Step:
    """The step for the reply with this number, from 0, in its episode."""
    thoughts, text = _split_thinking(_encodable(reply.text))
    is_cut = reply.finish_reason is FinishReason.LENGTH
    calls, error = _in_text(text, config) if config.format is AgentFormat.TEXT else tool_calls_of(reply, number)
    if is_cut and not (calls and config.format is AgentFormat.TEXT):  # a parser may have completed a call that was cut
        calls, error = (), _CUT
    elif not calls and error is None and config.submitting.needs_command:
        error = "No tool call was found in the reply, and every reply needs one."
    elif not calls and error is None and config.format is AgentFormat.TOOLS and _has_unparsed_call(text):
        error = "The reply has a tool call in its text, where it could not be parsed."
    step = Step(
        text,
        reasoning=_encodable(reply.reasoning) or thoughts or None,
        is_cut=is_cut,
        n_tokens=reply.n_tokens,
        prompt_tokens=reply.prompt_tokens,
        cached_tokens=reply.cached_tokens,
        think_tokens=reply.think_tokens,
        model=reply.model,
        anomalies=tuple(map(str, reply.anomalies or ())),
    )
    if error is None:
        return replace(step, calls=calls, echo=_encodable(reply.echo) if calls else None)
    message = config.render(
        config.format_error_template,
        task=task,
        error=error,
        actions=[call.command for call in calls],
        finish_reason=reply.finish_reason.value,
        has_tool_calls=bool(reply.tool_calls or reply.broken_call),
    )
    return replace(step, format_error=message, is_dropped=config.drops_bad_replies)


def tool_calls_of(reply: Reply, number: int) -> _Parsed:
    """The tool calls of a reply, if all of them are valid."""
    if reply.broken_call is not None:
        return _Parsed(error=reply.broken_call)
    calls = []
    for position, call in enumerate(reply.tool_calls):
        command = call.arguments.get(TOOL_ARGUMENT)
        if call.name != TOOL_NAME:
            return _Parsed(error=f"There is no tool {call.name[:100]!r}.")
        if not isinstance(command, str):
            return _Parsed(error=f"The tool call has no text as its argument '{TOOL_ARGUMENT}'.")
        call_id = call.id or f"c{number:05}{position:03}"  # Mistral's templates insist on nine letters or digits
        calls.append(Call(_encodable(call_id), _encodable(command), echo=_encodable(call.echo)))
    return _Parsed(tuple(calls))


def _has_unparsed_call(text: str) -> bool:
    return TOOL_NAME in text and _UNPARSED_CALL.search(text) is not None


def _in_text(text: str, config: AgentConfig) -> _Parsed:
    searched = _without_fences_in_here_documents(text) if config.knows_here_documents else text
    spans = (match.span(match.re.groups) for match in re.finditer(config.command_pattern, searched, re.DOTALL))
    calls = tuple(Call("", text[start:end].strip()) for start, end in spans)
    if len(calls) == 1 or not (calls or config.submitting.needs_command or _OPENS_BLOCK.search(text)):
        return _Parsed(calls)
    return _Parsed(calls, f"Expected exactly 1 action, found {len(calls)}.")


def _without_fences_in_here_documents(text: str) -> str:
    """A text of the same length, in which a command that writes Markdown does not end its own code block."""
    lines = text.split("\n")
    last_numbers = {line.strip(): number for number, line in enumerate(lines)}
    first = next((number for number, line in enumerate(lines) if _BLOCK_START.match(line)), len(lines))
    end = None
    for number, line in enumerate(lines[first:], first):
        if end is not None:
            lines[number] = line.replace("`", "'")
            end = None if line.strip() == end else end
        elif (found := _HERE_DOCUMENT.search(line)) and last_numbers.get(found["end"], 0) > number:
            end = found["end"]
    return "\n".join(lines)


def _split_thinking(text: str) -> tuple[str, str]:
    """A reply's thinking, without its tags, and its answer. A command in the thinking is never run."""
    if (marks := thinking.marks_of(text)) is not None:
        thoughts, _, answer = text.partition(marks.end)
        return thoughts.partition(marks.start)[2].strip(), answer.lstrip("\n")
    thoughts, end, answer = text.partition(f"\n{thinking.THINK.end}\n")  # the chat template has opened the thinking
    return (thoughts.strip(), answer.lstrip("\n")) if end else ("", text)


def _encodable(value: Any) -> Any:
    """A JSON value without lone surrogates, which a server may send, and no request or shell takes."""
    return json.loads(_SURROGATE.sub("\ufffd", json.dumps(value, ensure_ascii=False)))
