"""Finds the answer in what a trainer sends: the last code that the assistant wrote.

An episode is a list of chat messages, or their decoded tokens, with or without the special ones. What the user or a
tool wrote is never the answer. Code in the arguments of a tool call is the assistant's, unless the call is a part of
its thinking.

Limits: in decoded text, turns are recognised by the role markers of common chat templates. A model can write such
markers itself, but that only changes which of its own texts is judged.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any

from halo_forge.answers.extract import extract_code, extract_program
from halo_forge.answers.extract.completions import is_chat_answer
from halo_forge.problems.records.code_prompts import code_at_end
from halo_forge.types import Language, Problem, Sample, SampleForm, Turn, thinking

Text = str | Sequence[Mapping[str, Any]]
"""A prompt or a completion: plain text, or the messages of a chat."""

# What comes before and after a role's name, as in <|im_start|>user or <|start_header_id|>user<|end_header_id|>.
_HEADER = r"(?:<\|(?:im_start|start_header_id|header_start|start|start_of_role|turn)\|?>|<start_of_turn>|<seed:bos>)"
_END_OF_HEADER = r"(?:<\|(?:end_header_id|header_end|end_of_role|im_sep)\|>)?"
# The start of a turn that is not the assistant's: <|im_start|>user, [INST], <tool_response>, or a bare "user\n".
_OTHER_TURN_START = re.compile(
    rf"{_HEADER}(?:user|tool|ipython|system|developer|environment|functions\.)"
    r"|<\|(?:user|system|observation|tool|tool_response|im_user|im_system|USER_TOKEN|SYSTEM_TOKEN)\|?>"
    r"|<｜(?:User|tool▁outputs?▁begin)｜>|\[(?:INST|TOOL_RESULTS)\]|^<user>|<end_of_utterance>\nUser:"
    r"|<(?P<tag>tool_response|tool_result|observation|interpreter)>"
    # Without special tokens, only the role's name is left of a header. The code below calls such a header "bare".
    r"|(?:^|(?<=[`>.!}]))(?P<bare>user|tool|ipython|environment)\n",
    re.MULTILINE,
)
# <|im_start|>assistant, <|assistant|> or [/INST]
_ASSISTANT_TURN_START = re.compile(
    rf"{_HEADER}(?:assistant|model){_END_OF_HEADER}"
    r"|<\|(?:assistant|CHATBOT_TOKEN)\|>|<\|im_assistant\|>assistant<\|im_middle\|>|<tool_response\|>"
    r"|<｜(?:Assistant|tool▁outputs?▁end)｜>|\[/(?:INST|TOOL_RESULTS)\]|<assistant>|<end_of_utterance>\nAssistant:"
)
_BARE_ASSISTANT_HEADER = re.compile(r"(?<![ \t])(?:assistant|model)\n")  # not the last word of a sentence
_RECIPIENT_HEADER = re.compile(r"\A ?to=user<\|message\|>")  # e.g. " to=user<|message|>"
_FENCE = re.compile(r"^[ \t]*+`{3,}", re.MULTILINE)
# A code block, <<<<<<< SEARCH, a hunk of a diff, or *** Begin Patch.
_EDITS = re.compile(r"^[ \t]*+(?:`{3}|[<-]{5,9} ?SEARCH|@@ |\*{3} Begin Patch)", re.MULTILINE)

_PARSED_THINKING = ("reasoning_content", "reasoning", "thinking")  # set if the thinking was split from the content
_CODE_ARGUMENTS = ("code", "source", "source_code", "program", "solution", "script", "file_text", "content")
_NAME = f"(?:{'|'.join(_CODE_ARGUMENTS)})"  # matches the name of a tool argument that holds code
# <tool_call>, [TOOL_CALLS], <function=run>, or a line that starts with {"name":
_TOOL_CALL = re.compile(
    r"<\|?tool_call|\[TOOL_CALLS\]|tool▁call|<\|python_tag\|>|to=functions\."
    r"|<(?:\w+:|｜DSML｜ ?)?(?:function[=_]|invoke )|^\{\"name\":",
    re.MULTILINE,
)
# "code": "print(1)" or run(code='print(1)') in the group `quoted`, and <parameter=code>print(1)</parameter> in `raw`.
_ARGUMENT = re.compile(
    rf"""(?:"{_NAME}"\s*:\s*|[(,] ?{_NAME}=)(?P<quoted>"[^"\\]*+(?:\\.[^"\\]*+)*"|'[^'\\]*+(?:\\.[^'\\]*+)*')"""
    rf'|(?:parameter(?:={_NAME}| name="{_NAME}"[^<>]*)>|<arg_key>{_NAME}</arg_key>\s*<arg_value>|\b{_NAME}:<\|"\|>)'
    r'(?P<raw>.*?)(?:</(?:\w+:|｜DSML｜ ?)?parameter>|</arg_value>|<\|"\|>|\Z)',
    re.DOTALL,
)
_DEFINITION = re.compile(r"^(?:(?:async )?def|class) +(\w+)|^(\w+) *= *lambda\b", re.MULTILINE)  # def f, f = lambda


def answer_and_problem(episode: Text, problem: Problem, prompt: Text | None = None) -> tuple[str, Problem]:
    """The answer to judge in an episode, and the problem to judge it against.

    In a project, the edits of earlier turns still apply, so they become the problem's history.
    `prompt` is what the trainer gave the model, if that is known.
    """
    if problem.suffix is not None and isinstance(episode, str):  # fill-in-the-middle: the text is the answer
        return episode, problem
    if not problem.is_tree:
        return _continued_function(prompt, episode, problem) or last_code(episode, problem), problem
    edits = [part for part in _assistant_texts(episode) if _EDITS.search(part)]
    answer = edits[-1] if edits else last_code(episode, problem)
    return answer, replace(problem, history=tuple(Turn(part, feedback="") for part in edits[:-1]))


def _continued_function(prompt: Text | None, episode: Text, problem: Problem) -> str | None:
    """The whole function, if a task in words ends with its start, and the episode is its body."""
    if not isinstance(prompt, str) or not isinstance(episode, str) or problem.prompt_starts_program:
        return None
    if not episode.lstrip("\n").startswith(("  ", "\t")) or is_chat_answer(episode):
        return None
    if (start := code_at_end(prompt, problem.language)) is None:
        return None
    started = replace(problem, prompt=start, prompt_is_code=True)
    body = extract_program(started, Sample(problem.id, 0, episode, SampleForm.COMPLETION))
    return started.program_of(body) if isinstance(body, str) else None


def last_code(episode: Text, problem: Problem) -> str:
    """The last part of an episode that contains code, which is the one to judge.

    For a Python problem with tests, a part that defines a tested name is preferred. So a later example call or test
    does not replace the solution.
    """
    parts = list(_assistant_texts(episode))
    if len(parts) < 2:
        return "".join(parts)
    programs = [(part, code) for part in reversed(parts) if (code := extract_code(part, problem.language))]
    if problem.tests is not None and problem.language is Language.PYTHON:
        programs = [(part, code) for part, code in programs if _defines_tested_name(code, problem)] or programs
    return programs[0][0] if programs else ""


def _defines_tested_name(code: str, problem: Problem) -> bool:
    tested_names = {*re.findall(r"\w+", f"{problem.tests} {problem.entry_point}")}
    return any((match[1] or match[2]) in tested_names for match in _DEFINITION.finditer(code))


def _assistant_texts(episode: Text) -> Iterator[str]:
    return _parts_of_text(episode) if isinstance(episode, str) else _parts_of_messages(episode)


def text_of(message: Mapping[str, Any]) -> str:
    """The content of a chat message, which may be a list of parts."""
    content = message.get("content")
    return content if isinstance(content, str) else "".join(part.get("text") or "" for part in content or ())


def thinking_of(message: Mapping[str, Any]) -> str | None:
    """The thinking that a parser has split from a message's content; ``None`` if none has."""
    return next((str(message[key]) for key in _PARSED_THINKING if message.get(key) is not None), None)


def _parts_of_messages(messages: Sequence[Mapping[str, Any]]) -> Iterator[str]:
    for message in messages:
        if message.get("role", "assistant") != "assistant":
            continue
        text = text_of(message)
        yield text
        if thinking.has_unfinished_thinking(text):  # a parser has found these calls in the thinking
            continue
        for call in message.get("tool_calls") or ():
            arguments = call.get("function", call).get("arguments")
            yield from _code_arguments(arguments if isinstance(arguments, str) else json.dumps(arguments, default=str))


def _parts_of_text(text: str) -> Iterator[str]:
    """Yield the text of each assistant turn, and then the code in its tool calls."""
    for turn in _assistant_turns(text):
        answer = thinking.read(turn).answer or ""
        call = _TOOL_CALL.search(answer)
        if call is None or _is_in_fence(answer, call.start()):
            yield _RECIPIENT_HEADER.sub("", turn)
        else:
            yield answer[: call.start()]
            yield from _code_arguments(answer[call.start() :])


def _assistant_turns(text: str) -> Iterator[str]:
    """Yield the assistant's turns in a decoded conversation that starts with an assistant turn."""
    turn_start = position = fence_count = 0
    while header := _OTHER_TURN_START.search(text, position):
        fence_count += len(_FENCE.findall(text, position, header.start()))
        position = header.end()
        if _is_false_header(text, header, in_fence=fence_count % 2 == 1):
            continue
        next_start = _next_assistant_turn(text, header)
        if next_start is None and header["bare"]:
            break  # an ordinary word: a real header of another role would be followed by the assistant's
        yield text[turn_start : header.start()]
        if next_start is None:  # the conversation ends with the other role's turn
            return
        turn_start, position, fence_count = next_start, next_start, 0
    yield text[turn_start:]


def _is_false_header(text: str, header: re.Match[str], *, in_fence: bool) -> bool:
    """Whether an apparent user or tool header is only a word or a string inside the assistant's own text."""
    if header["bare"]:  # in a code block, a line such as "user" is code, unless a tool's response follows
        return in_fence and not text.startswith("<tool_response>", header.end())
    # An odd number of quotes or backticks earlier in the line means that it is inside a string or inline code.
    line_prefix = text[max(0, header.start() - 200) : header.start()].rpartition("\n")[2].replace("```", "")
    is_string = any(line_prefix.count(quote) % 2 for quote in ('"', "'")) and in_fence
    return is_string or line_prefix.count("`") % 2 == 1


def _next_assistant_turn(text: str, header: re.Match[str]) -> int | None:
    """Where the assistant's text resumes after the header of another role; ``None`` if it does not."""
    if header["tag"]:  # <tool_response> ends at </tool_response>
        end = text.find(closing := f"</{header['tag']}>", header.end())
        return None if end < 0 else end + len(closing)
    match = (_BARE_ASSISTANT_HEADER if header["bare"] else _ASSISTANT_TURN_START).search(text, header.end())
    return None if match is None else match.end()


def _is_in_fence(text: str, position: int) -> bool:
    return len(_FENCE.findall(text, 0, position)) % 2 == 1


def _code_arguments(calls: str) -> Iterator[str]:
    for match in _ARGUMENT.finditer(calls):
        with suppress(ValueError):  # an invalid escape sequence, so no tool could have received this code
            yield _unquoted(match["quoted"]) if match["quoted"] else match["raw"]


def _unquoted(string: str) -> str:
    """The value of a quoted string literal: JSON in double quotes, or Python in single quotes."""
    if string[0] == '"':
        return str(json.loads(string, strict=False))
    return string[1:-1].encode("latin-1", "backslashreplace").decode("unicode_escape")  # that codec reads Latin-1
