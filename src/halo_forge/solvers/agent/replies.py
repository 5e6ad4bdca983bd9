"""Turns a model's reply into a step: the commands that it asks for, or a format error. Nothing is run here."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace

from halo_forge.models.messages import Reply, encodable
from halo_forge.solvers.agent.config import AgentConfig
from halo_forge.solvers.conversation import BASH
from halo_forge.solvers.episodes.call_syntax import CALL_IN_THINKING, has_call_in_thinking, has_unparsed_call
from halo_forge.solvers.episodes.recording import ParsedCalls, parse_tool_calls, plain_step, rejected_calls_of
from halo_forge.types.episode import TOOL_NAME, AgentFormat, Call, Step

_OPENS_BLOCK = re.compile(r"```(?:bash|sh|shell)\b", re.IGNORECASE)  # anywhere in a line
_BLOCK_START = re.compile(r" {0,3}`{3,}(?:bash|sh|shell)\s*$")  # alone on its line
_HERE_DOCUMENT = re.compile(r"(?<!<)<<-?[ \t]*['\"\\]?(?P<end>\w+)")  # <<EOF, <<-'EOF'
_SPECIAL_TOKEN = re.compile(r"<\|\w{1,40}\|>|</s>|<end_of_turn>")
_MIN_TOKENS_OF_A_CALL = 10
_TRUNCATED_ERROR = "Your reply reached the token limit before its command was complete."


def step_from_reply(reply: Reply, config: AgentConfig, number: int, variables: Mapping[str, object]) -> Step:
    """Convert a reply into a step. `number` is its index in the episode. `variables` are for the templates."""
    step = plain_step(reply)
    calls, error = _parse_calls(reply, step, config, number)
    if error is None:
        return replace(step, calls=calls, echo=step.echo if calls else None)
    message = config.render(
        config.format_error_template,
        **variables,
        error=error,
        actions=[call.command for call in calls],
        finish_reason="length" if reply.finish_reason.is_cut else reply.finish_reason.value,
        has_tool_calls=bool(reply.tool_calls or reply.broken_call),
    )
    # Rejected calls are not sent back, and signed or encrypted thinking is invalid without them. So keep only strings.
    plain_echo = {name: value for name, value in encodable(reply.echo or {}).items() if isinstance(value, str)}
    return replace(
        step,
        format_error=message,
        rejected_calls=rejected_calls_of(reply),
        is_dropped=config.drops_bad_replies,
        echo=plain_echo or None,
    )


def _parse_calls(reply: Reply, step: Step, config: AgentConfig, number: int) -> ParsedCalls:
    """The calls of a reply. Without calls and without an error, the reply ends its episode."""
    answer, is_text = step.text, config.format is AgentFormat.TEXT
    parsed = _parse_text_calls(answer, config) if is_text else parse_tool_calls(reply, number)
    if reply.finish_reason.is_cut and not (parsed.calls and is_text):
        return ParsedCalls(error=_TRUNCATED_ERROR)  # the server's parser may have completed a truncated call
    if parsed.calls or parsed.error is not None:
        return parsed
    if config.submitting.needs_command:
        return ParsedCalls(error="No tool call was found in the reply, and every reply needs one.")
    if not _SPECIAL_TOKEN.sub("", answer).strip():
        return ParsedCalls(error=_empty_reply_error(step, is_text=is_text))
    if has_unparsed_call(answer):
        return ParsedCalls(error="The reply has a tool call in its text, where it could not be parsed.")

    is_first = number == 0  # after the first step, a block is more likely part of a summary
    if is_first and _OPENS_BLOCK.search(answer):
        return ParsedCalls(error="The reply has a command in a code block, and not in a tool call.")
    has_block_in_thinking = is_first and is_text and _parse_text_calls(step.reasoning or "", config).calls
    if has_block_in_thinking or has_call_in_thinking(step.reasoning, [BASH]):
        return ParsedCalls(error=CALL_IN_THINKING)
    return parsed


def _empty_reply_error(step: Step, *, is_text: bool) -> str:
    # Ollama drops a call to an unknown tool. Only the token count shows that the reply had content.
    has_lost_text = not step.reasoning and not step.think_tokens and (step.n_tokens or 0) >= _MIN_TOKENS_OF_A_CALL
    if has_lost_text and not is_text:
        return (
            f"The reply arrived empty. If it was a tool call, it could not be read, or its tool is not `{TOOL_NAME}`."
        )
    return "The reply has neither a command nor an answer. A command in your thinking does not count."


def _parse_text_calls(text: str, config: AgentConfig) -> ParsedCalls:
    searchable_text = _without_fences_in_here_documents(text) if config.skips_here_documents else text
    matches = re.finditer(config.command_pattern, searchable_text, re.DOTALL)
    spans = (match.span(match.re.groups) for match in matches)  # the last group is the command
    calls = tuple(Call(id="", command=text[start:end].strip()) for start, end in spans)
    is_final_reply = not (calls or config.submitting.needs_command or _OPENS_BLOCK.search(text))
    if len(calls) == 1 or is_final_reply:
        return ParsedCalls(calls)
    return ParsedCalls(calls, f"Expected exactly 1 action, found {len(calls)}.")


def _without_fences_in_here_documents(text: str) -> str:
    """Replace backticks inside here-documents, so that they can't close the code block. Offsets stay the same."""
    lines = text.split("\n")
    last_index_of_line = {line.strip(): number for number, line in enumerate(lines)}
    first = next((number for number, line in enumerate(lines) if _BLOCK_START.match(line)), len(lines))
    delimiter = None  # the delimiter of the open here-document
    for number, line in enumerate(lines[first:], first):
        if delimiter is not None:
            lines[number] = line.replace("`", "'")
            delimiter = None if line.strip() == delimiter else delimiter
        elif (opening := _HERE_DOCUMENT.search(line)) and last_index_of_line.get(opening["end"], 0) > number:
            delimiter = opening["end"]  # only if a later line has the delimiter, so "1 << n" opens nothing
    return "\n".join(lines)
