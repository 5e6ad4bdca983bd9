"""Finds the answer in a model's turn, by removing the thinking and the special tokens around it.

A "mark" starts or ends thinking, like ``<think>`` and ``</think>``. A special token is one like ``<|im_end|>``. The
answer starts after the thinking and the opening tokens, and stops at the token that ends the turn. Marks and tokens
that prose quotes, or that are in a string or comment of the program, are ordinary text.
"""

from __future__ import annotations

import re

from halo_forge.answers.extract.blocks import first_line_start, looks_like_code
from halo_forge.answers.extract.literals import literal_at
from halo_forge.types import thinking
from halo_forge.types.languages import Language

# Marks in plain words start thinking only at the start of a text, where `thinking.marks_of` finds them.
_MARKS_BY_START = {marks.start.lower(): marks for marks in thinking.MARKS if not marks.start[0].isalpha()}
_MARKS_BY_END = {marks.end.lower(): marks for marks in (*thinking.MARKS, *thinking.STRIPPED_MARKS)}
# The start of the answer in gpt-oss's format: <|channel|>final<|message|>, possibly with <|constrain|>json between
_HARMONY_FINAL = r"<\|channel\|>final(?:[^<\n]{0,40}<\|constrain\|>)?[^<\n]{0,40}<\|message\|>"
_CONTEXT_CHARS = 200  # characters that are looked at on each side of a mark


def _any_of(marks: list[str]) -> str:
    """A pattern that matches any of the marks. Tags such as ``<think>`` match in any letter case, others exactly.

    Models vary the case of tags that a prompt asks for, but ``a[think]`` is code.
    """
    return "|".join(f"(?i:{mark})" if re.fullmatch(r"</?\w+>", mark) else re.escape(mark) for mark in marks)


_START_MARK = _any_of([marks.start for marks in _MARKS_BY_START.values()])
_END_MARK = _any_of([marks.end for marks in _MARKS_BY_END.values()])
_FENCE_OR_MARK = re.compile(
    r"^[ \t]*+(?P<fence>`{3,}|~{3,})"
    r"|(?=[<\[\u25c1at])"  # the first character of any mark, so that most positions fail at once
    rf"(?:(?P<start>{_START_MARK})"
    rf"|(?!assistant to=user<)(?P<end>{_HARMONY_FINAL}|{_END_MARK}))",
    re.M,
)
_OPENS_STRING = re.compile(r"""(?:["'(\[{=,+;\\]|(?<!``)`)\Z""")  # text ends where a string may start: x = or f(
_CLOSES_STRING = re.compile(r"""\\|["'`]++(?!\w)""")  # an escape, or quotes that start no word
_COMMENT = re.compile(r"(?<!\S)(?:#|//) ")
_MENTION = re.compile(r" [a-z]")  # prose that continues after a mark, as in "<think> tags are removed"


def strip_reasoning(text: str) -> str | None:
    """The answer without its thinking; None if the thinking never ended and no answer came before it.

    An end mark without a start mark ends thinking that the chat template opened. A start mark counts only at the start
    or end of a line, outside fences, and not directly after a character that can open a string.
    """
    open_marks = thinking.marks_of(text)  # the markers of the current thinking section; None outside thinking
    kept = [text[: first_line_start(text)]] if open_marks else []  # the text before each start mark
    start = 0  # the offset of the text after the last thinking section
    fence = ""  # the opening fence of the current code block; empty outside a block
    has_closed_block = False  # whether a code block has ended
    ignores_lone_end = False  # whether an end mark without a start mark is ordinary text from here on
    for match in _FENCE_OR_MARK.finditer(text):
        # The pair of marks that this match ends, if any. Only gpt-oss's end mark varies, and is not in the table.
        ended_marks = match["end"] and _MARKS_BY_END.get(match["end"].lower(), thinking.HARMONY)
        if open_marks:  # within thinking, only its own end mark counts
            if ended_marks is open_marks and not _is_between_quotes(text, match):
                open_marks = None
                start = match.end()
                fence = _fence_at(text, start)
        elif match["fence"]:
            has_closed_block = has_closed_block or bool(fence)
            fence = _open_fence_after(text, match, fence)
        elif ended_marks:  # without a start mark
            had_start_mark = bool(kept)
            if had_start_mark or ignores_lone_end:
                continue
            is_text = _is_quoted(text, match) or (bool(fence) and _is_in_comment(text, match))
            if not is_text:  # the template opened the thinking
                start = match.end()
                fence = _fence_at(text, start)
                has_closed_block = False
                ignores_lone_end = True
        elif fence or not _opens_thinking(text, match) or (has_closed_block and _MENTION.match(text, match.end())):
            ignores_lone_end = True  # code or prose mentions the start mark, so a later end mark is only a mention too
        else:  # a real start mark
            kept.append(text[start : match.start()])
            open_marks = _MARKS_BY_START[match["start"].lower()]

    if open_marks:
        return "".join(kept) if has_closed_block else None
    if start == 0:  # there was no thinking
        return text
    return "".join(kept) + text[start:].lstrip("\r\n")


def _open_fence_after(text: str, match: re.Match[str], open_fence: str) -> str:
    """The fence of the block that is open after the fence in `match`; empty if that one closes the block."""
    if not open_fence:
        return match["fence"]
    names_language = text[match.end() : match.end() + 1].isalpha()  # such a fence never closes a block
    closes = match["fence"].startswith(open_fence) and not names_language
    return "" if closes else open_fence


def _fence_at(text: str, position: int) -> str:
    """The three backticks of a code fence if `text` has them at `position`; otherwise an empty string."""
    return "```" if text.startswith("```", position) else ""


def _line_around(text: str, mark: re.Match[str]) -> tuple[str, str]:
    """The text before and after a mark on its line, without fences."""
    before = text[max(0, mark.start() - _CONTEXT_CHARS) : mark.start()].rpartition("\n")[2]
    after = text[mark.end() : mark.end() + _CONTEXT_CHARS].partition("\n")[0]
    return before.replace("```", ""), after.partition("```")[0]


def _is_between_quotes(text: str, mark: re.Match[str]) -> bool:
    """Whether a mark is in quotes on its line: `</think>`, '</think>', r"</think>\\s*", "a </think> b"."""
    before, after = _line_around(text, mark)
    # Single quotes can't be counted, because prose has apostrophes. One of them has to touch the mark.
    if "'" in before and (after.startswith("'") or (before.endswith("'") and "'" in after)):
        return True
    return any(before.count(quote) % 2 == 1 and quote in after for quote in '"`')


def _is_quoted(text: str, mark: re.Match[str]) -> bool:
    """Whether a mark is in quotes on its line, or at the end of a string that may have started on an earlier line."""
    _, after = _line_around(text, mark)
    return _is_between_quotes(text, mark) or _CLOSES_STRING.match(after) is not None


def _is_in_comment(text: str, mark: re.Match[str]) -> bool:
    before, _ = _line_around(text, mark)
    return _COMMENT.search(before) is not None


def _opens_thinking(text: str, mark: re.Match[str]) -> bool:
    before = text[max(0, mark.start() - _CONTEXT_CHARS) : mark.start()]
    line = _TURN_START.sub("", before.rpartition("\n")[2])
    ends_line = text.startswith("\n", mark.end()) and mark[0].startswith("<")
    starts_line = not line.strip()
    return (starts_line or ends_line) and not _OPENS_STRING.search(before.rstrip()[-3:])


_TOKEN = (
    r"<\|[A-Za-z][\w|]{0,40}?\|>"  # nearly all models write special tokens as <|name|>
    r"|\[\|endofturn\|\]"
    r"|<\uff5c[^\uff5c\n]{1,40}\uff5c>"  # DeepSeek has full-width bars
    r"|</s>|<(?:start|end)_of_turn>"
    r"|<(?:eos|EOT|eoa|seed:[be]os|file_sep|turn\||\|turn|end_of_sentence|SPECIAL_\d\d)>"
    r"|^</assistant>|\[e~\[|^\[/?INST\]|\[END FINAL RESPONSE\]"
)
# A token before any text opens the answer, unless its name says that it ends a turn or starts another role's turn.
_ENDS_TURN = r"end|eo[mst]|sep|close|return|call|user|system|observation|pad|fim|repo|box"
_OPENING_TOKEN = (
    r"<\|open\|>(?:response|message[^<\n]{0,40})<\|sep\|>"
    r"|<\|(?:end_header_id|header_end|end_of_role)\|>"  # these end only the header of the turn
    r"|<\|(?!\w{0,40}(?i:" + _ENDS_TURN + r"))\w{1,40}\|>"
    r"|<s>|<bos>|<seed:bos>|<start_of_turn>|<\|turn>|\[/INST\]|<\uff5cAssistant\uff5c>"
)
_TURN_START = re.compile(rf"\A(?:\s*+(?:{_OPENING_TOKEN})(?:assistant|model)?)+")  # <|im_start|>assistant
# Tokens that enclose a part of the answer. Unlike those that start the next turn or document, they do not end it.
_OPENS_PART = (
    r"<\|(?!\w{0,40}(?i:turn|header|role|of_text|im_start|assistant|user|system))"
    r"(?i:(?:start|begin)_\w{1,40}|\w{1,40}_(?:start|begin)|python_tag)\|>"
)
_BOX = re.compile(r"<\|begin_of_box\|>(?P<text>[^<]*+(?:<(?!\|)[^<]*+)*)<\|end_of_box\|>")  # GLM's final answer
_FENCE_OR_TOKEN = re.compile(
    r"(?P<fence>^[ \t]*+(?:`{3,}|~{3,}))"
    rf"|(?P<part>{_OPENS_PART}|<\|(?:end_of_box|box_end)\|>)"
    # The usual few-shot prompt of MBPP has these around each program.
    r"|(?P<begin>^[ \t]*+\[BEGIN\](?![,.]) ?)|(?P<done>\[DONE\][ \t]*+$)"
    rf"|{_TOKEN}",
    re.M,
)
_TEXT_END = re.compile(rf"\s*(?:\Z|{_TOKEN})", re.M)  # the end of the text, or a further token


def without_special_tokens(text: str, language: Language) -> str:
    """The answer up to the token that ends it, without the tokens that open it or a part of it.

    A token in a comment ends the answer only if nothing or a further token follows it.
    """
    text = _TURN_START.sub("", text)
    kept: list[str] = []
    keep_from = 0  # where the text that is not kept yet starts
    scan_from = 0  # where the scan for literals resumes
    fence_count = 0
    saw_begin_mark = False
    for token in _FENCE_OR_TOKEN.finditer(text):
        if token.start() < scan_from:
            continue
        code_start, scan_from = scan_from, token.end()
        if token["fence"]:
            fence_count += 1
            continue

        # Skip a token that is ordinary text.
        if _is_quoted(text, token):
            continue
        in_fence = fence_count % 2 == 1
        may_be_code = in_fence or fence_count == 0
        if may_be_code and (end := _end_of_literal_around(text, code_start, token, language)) is not None:
            scan_from = end
            continue
        if token["done"] and not saw_begin_mark and _line_around(text, token)[0].strip():
            continue  # this is code, such as: states = [DONE]

        # The token is real. It ends the answer, or else it is cut out.
        kept.append(text[keep_from : token.start()])
        is_inside_answer = token["part"] or token["begin"] or (token["done"] and in_fence)
        if not is_inside_answer:
            return "".join(kept)
        if token["begin"]:
            saw_begin_mark = True
        if token["part"] and not in_fence:
            box = _BOX.match(text, token.start())
            if box and _is_unfenced_code(box["text"], language):  # add a fence, or an earlier fenced draft would win
                kept.append(f"\n```\n{box['text']}\n```")
                scan_from = box.end()
            kept.append("\n")
            if _fence_at(text, scan_from):  # `_FENCE_OR_TOKEN` misses this fence, because it is mid-line
                fence_count += 1
        keep_from = scan_from
    return "".join(kept) + text[keep_from:]


def _end_of_literal_around(text: str, start: int, token: re.Match[str], language: Language) -> int | None:
    """The end of the string or comment that makes a token ordinary text; ``None`` if there is none."""
    literal = literal_at(text, start, token.start(), language)
    if literal is None:
        return None
    is_comment = text[literal[0]] in "#/"
    if is_comment and _TEXT_END.match(text, token.end()):
        return None
    return literal[1]


def _is_unfenced_code(text: str, language: Language) -> bool:
    return "\n" in text.strip() and "```" not in text and looks_like_code(text, language)
