"""Turns a stored episode into chat messages, for the model's next request and for training. Nothing is sent here."""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Iterator
from dataclasses import replace

from halo_forge.models.messages import Message, Tool, ToolCall
from halo_forge.solvers.stored_requests import rebuilt_requests
from halo_forge.types import JSONObject
from halo_forge.types.episode import TOOL_DESCRIPTION, TOOL_NAME, TOOL_PARAMETERS, AgentFormat, Episode, Step

BASH = Tool(TOOL_NAME, TOOL_DESCRIPTION, TOOL_PARAMETERS)
"""The only tool of halo-forge's own loop."""
NO_ANSWER = "(no answer)"  # servers reject an empty message


def conversation(episode: Episode, *, with_echo: bool = False) -> tuple[Message, ...]:
    """The messages of an episode, without side requests such as those for a title or a summary (`Step.aside`).

    An agent program's requests are stored, so its last one is used. An episode without stored requests, such as one
    of our own loop, is rebuilt from its steps. Only such an episode can keep `Message.echo` (`with_echo`): the fields
    that the server wants to get back, such as signed thinking.
    """
    if episode.has_requests:
        return _last_request_and_reply(episode)
    is_own_loop = episode.tools is None  # only an agent program's episode stores its tools
    messages = [Message("system", episode.system), Message("user", episode.task)]
    for step in _with_unique_ids(step for step in episode.steps if step.aside is None):
        if step.told is not None:  # text that an agent program added before this step
            messages.append(Message("user", step.told))
        # Our loop tells the model of a malformed call. An agent program never sees one.
        if is_own_loop or step.format_error is None:
            messages += _messages_of(step if with_echo else without_echo(step), episode.format)
    return tuple(messages)


def _last_request_and_reply(episode: Episode) -> tuple[Message, ...]:
    pairs = zip(episode.steps, rebuilt_requests(episode.steps), strict=True)
    main_steps = [(step, sent) for step, sent in pairs if step.aside is None and step.format_error is None]
    if not main_steps:
        return ()
    last, sent = main_steps[-1]
    return (*map(message_without_echo, sent.messages), *_messages_of(without_echo(last), episode.format))


def tools_of(episode: Episode) -> list[JSONObject]:
    """The tools of an episode's main conversation, in the form of OpenAI's chat API."""
    if episode.tools is not None:
        return episode.tools
    return [BASH.as_dict()] if episode.format is AgentFormat.TOOLS else []


def without_echo(step: Step) -> Step:
    """The step without the fields that only its server wants to get back, such as signed thinking."""
    return replace(step, echo=None, calls=tuple(replace(call, echo=None) for call in step.calls))


def message_without_echo(message: Message) -> Message:
    """Like `without_echo`, for a message."""
    return replace(message, echo=None, tool_calls=tuple(replace(call, echo=None) for call in message.tool_calls))


def _with_unique_ids(steps: Iterable[Step]) -> Iterator[Step]:
    """Replace repeated call ids. Some models write the ids themselves and repeat them, which servers refuse."""
    used: set[str] = set()
    for step in steps:
        calls = []
        for call in step.calls:
            # Kimi's ids have to stay `functions.NAME:NUMBER`. Mistral's have to be nine letters or digits.
            name, colon, _ = call.id.rpartition(":")
            replacements = (f"{name}:{number}" if colon else f"r{number:08}" for number in itertools.count(len(used)))
            unique = next(candidate for candidate in itertools.chain([call.id], replacements) if candidate not in used)
            used.add(unique)
            calls.append(replace(call, id=unique))
        yield replace(step, calls=tuple(calls))


def _messages_of(step: Step, form: AgentFormat) -> Iterator[Message]:
    answered_calls = [call for call in step.calls if call.output is not None]
    if step.format_error is not None:
        if not step.is_dropped:
            yield Message("assistant", step.text if step.text.strip() else NO_ANSWER, echo=step.echo)
        yield Message("user", step.format_error)
    elif form is AgentFormat.TEXT:
        yield Message("assistant", step.text)
        yield from (Message("user", str(call.output)) for call in answered_calls)
    else:
        calls = tuple(ToolCall(call.id, call.tool_name, call.tool_arguments, call.echo) for call in step.calls)
        yield Message("assistant", step.text, calls, echo=step.echo)
        yield from (Message("tool", str(call.output), tool_call_id=call.id) for call in answered_calls)
