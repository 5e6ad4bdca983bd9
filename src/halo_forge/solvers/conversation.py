"""Turns a stored episode into the messages that its model gets. Nothing is sent here."""

from __future__ import annotations

from collections.abc import Iterator

from halo_forge.episode import TOOL_DESCRIPTION, TOOL_NAME, TOOL_PARAMETERS, AgentFormat, Episode, Step
from halo_forge.models.messages import Message, Tool, ToolCall

BASH = Tool(TOOL_NAME, TOOL_DESCRIPTION, TOOL_PARAMETERS)
"""The only tool of halo-forge's own loop."""
_NO_TEXT = "(no answer)"  # servers reject an empty message


def conversation(episode: Episode) -> tuple[Message, ...]:
    """The messages of an episode. A broken call is never among them as a call."""
    messages = [Message("system", episode.system), Message("user", episode.task)]
    for step in episode.steps:
        messages += _messages_of(step, episode.format)
    return tuple(messages)


def _messages_of(step: Step, form: AgentFormat) -> Iterator[Message]:
    answered = [call for call in step.calls if call.output is not None]
    if step.format_error is not None:
        if not step.is_dropped:
            yield Message("assistant", step.text if step.text.strip() else _NO_TEXT)
        yield Message("user", step.format_error)
    elif form is AgentFormat.TEXT:
        yield Message("assistant", step.text)
        yield from (Message("user", str(call.output)) for call in answered)
    else:
        calls = tuple(ToolCall(call.id, call.tool_name, call.tool_arguments, call.echo) for call in step.calls)
        yield Message("assistant", step.text, calls, echo=step.echo)
        yield from (Message("tool", str(call.output), tool_call_id=call.id) for call in answered)
