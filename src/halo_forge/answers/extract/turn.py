"""Removes the special tokens around a model's answer, such as ``<|im_end|>``. `thinking.read` removes the thinking.

The answer starts after the opening tokens, and stops at the token that ends the turn. Tokens that prose quotes, or that
are in a string or comment of the program, are ordinary text.
"""

from __future__ import annotations

import re

from halo_forge.answers.extract.blocks import looks_like_code
from halo_forge.answers.extract.literals import literal_at
from halo_forge.types.languages import Language
from halo_forge.types.mentions import is_quoted, line_around
from halo_forge.types.thinking import TURN_START

_TOKEN = (
    r"<\|[A-Za-z][\w|]{0,40}?\|>"  # nearly all models write special tokens as <|name|>
    r"|\[\|endofturn\|\]"
    r"|<\uff5c[^\uff5c\n]{1,40}\uff5c>"  # DeepSeek has full-width bars
    r"|</s>|<(?:start|end)_of_turn>"
    r"|<(?:eos|EOT|eoa|seed:[be]os|file_sep|turn\||\|turn|end_of_sentence|SPECIAL_\d\d)>"
    r"|^</assistant>|\[e~\[|^\[/?INST\]|\[END FINAL RESPONSE\]"
)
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
    text = TURN_START.sub("", text)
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
        if is_quoted(text, token):
            continue
        in_fence = fence_count % 2 == 1
        may_be_code = in_fence or fence_count == 0
        if may_be_code and (end := _end_of_literal_around(text, code_start, token, language)) is not None:
            scan_from = end
            continue
        if token["done"] and not saw_begin_mark and line_around(text, token)[0].strip():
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
            if text.startswith("```", scan_from):  # `_FENCE_OR_TOKEN` misses this fence, because it is mid-line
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
