"""The marks that models put around their thinking, and the one reading of a text into its thinking and its answer.

A "mark" starts or ends thinking, like ``<think>`` and ``</think>``. The table is collected from chat templates.
Everything that judges, runs, rewards or learns a text uses `read`, and `ThinkingWatch` follows a text that still grows.

Limits: thinking that a chat template has opened, and that never ends, has no mark and reads as an answer. So whoever
receives a text first puts the opening mark back; see `halo_forge.answers.opened_thinking`.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

from halo_forge.types import mentions

THINKING_TOKENS = 32_768  # the default room for thinking, which is what Qwen's model cards ask for


@dataclass(frozen=True, slots=True)
class Marks:
    """The text that starts a model's thinking, and the text after which its answer follows."""

    start: str
    end: str
    # For formats in which thinking is a separate message: the tokens between the thinking and `end`.
    between: str = ""

    @property
    def opening(self) -> str:
        """The text to put before thinking that came without its start mark."""
        return f"{self.start}\n"

    @property
    def closing(self) -> str:
        """The text to insert so that the model stops thinking and answers."""
        return f"\n{self.end}\n\n" if self is THINK else self.between + self.end


THINK = Marks("<think>", "</think>")  # Qwen, DeepSeek, GLM, Kimi K2, MiniMax M2, Nemotron and most others
HARMONY = Marks("<|channel|>analysis<|message|>", "<|channel|>final<|message|>", "<|end|><|start|>assistant")  # gpt-oss
MARKS = (
    THINK,
    HARMONY,
    Marks("<|channel>thought", "<channel|>"),  # Gemma 4
    Marks("[THINK]", "[/THINK]"),  # Magistral, Ministral
    Marks("<seed:think>", "</seed:think>"),  # Seed
    Marks("<mm:think>", "</mm:think>"),  # MiniMax M3
    Marks("<|START_THINKING|>", "<|END_THINKING|>"),  # Cohere
    Marks("<|open|>think<|sep|>", "<|close|>think<|sep|>"),  # Kimi K3
    Marks("\u25c1think\u25b7", "\u25c1/think\u25b7"),  # Kimi VL
    Marks("<think:opensource>", "</think:opensource>"),  # Hunyuan 3
    *(Marks(f"<ifm|{name}>", f"</ifm|{name}>") for name in ("think", "think_fast", "think_faster")),  # K2 Horizon
    Marks("<|inner_prefix|>", "<|inner_suffix|>"),  # Apertus
    Marks("<|think|>", "<|content|>", "<|end|><|begin|>assistant"),  # Solar Open
    Marks("<|content_thinking|>", "<|content_text|>", "<|end_message|><|message_model|>"),  # Inkling
    Marks("to=self<|message|>", "to=user<|message|>", "<|eom|><|start|>assistant "),  # Muse
    Marks("Here are my reasoning steps:", "[BEGIN FINAL RESPONSE]"),  # Apriel
    # Tags that a system prompt or a training set asks for.
    Marks("<|begin_of_thought|>", "<|end_of_thought|>"),
    *(Marks(f"<{name}>", f"</{name}>") for name in ("thinking", "thought", "reasoning")),
)
# What is left of HARMONY and of Muse's marks if a text was decoded without special tokens. These are ordinary words, so
# they count only at the very start of a text, and only if the next word follows without a space.
STRIPPED_MARKS = (Marks("analysis", "assistantfinal"), Marks("to=self", "assistant to=user"))

_MARKS_BY_START = {marks.start: marks for marks in (*MARKS, *STRIPPED_MARKS)}
# A start marker at the beginning of a text, possibly after the header of the assistant's turn.
_THINKING_START = re.compile(
    r"\s*+(?:<\|start\|>|<\|begin\|>|<\|message_model\|>)?(?:assistant ?)?"
    rf"(?:(?P<marked>{'|'.join(re.escape(marks.start) for marks in MARKS)})|(?P<word>analysis|to=self))"
)
_CONTINUES_AS_CODE = re.compile(r"[a-z_\d\s:,;]|\w*+\s*+(?:[=(\[]|\.\w|\Z)")  # analysisResult = …
_TOKEN = re.compile(r"<[^<>]+>|\[[^\[\]]+\]|\u25c1[^\u25b7]+\u25b7")  # a special token: <think>, [THINK]
_TOKENS = frozenset(token for marks in MARKS for token in _TOKEN.findall(marks.start + marks.between + marks.end))

# A token before any text opens the answer, unless its name says that it ends a turn or starts another role's turn.
_ENDS_TURN = r"end|eo[mst]|sep|close|return|call|user|system|observation|pad|fim|repo|box"
_OPENING_TOKEN = (
    r"<\|open\|>(?:response|message[^<\n]{0,40})<\|sep\|>"
    r"|<\|(?:end_header_id|header_end|end_of_role)\|>"  # these end only the header of the turn
    r"|<\|(?!\w{0,40}(?i:" + _ENDS_TURN + r"))\w{1,40}\|>"
    r"|<s>|<bos>|<seed:bos>|<start_of_turn>|<\|turn>|\[/INST\]|<\uff5cAssistant\uff5c>"
)
TURN_START = re.compile(rf"\A(?:\s*+(?:{_OPENING_TOKEN})(?:assistant|model)?)+")  # <|im_start|>assistant

# Marks in plain words start thinking only at the start of a text, where `marks_of` finds them.
_MARKS_BY_TAG = {marks.start.lower(): marks for marks in MARKS if not marks.start[0].isalpha()}
_MARKS_BY_END = {marks.end.lower(): marks for marks in (*MARKS, *STRIPPED_MARKS)}
# The start of the answer in gpt-oss's format: <|channel|>final<|message|>, possibly with <|constrain|>json between
_HARMONY_FINAL = r"<\|channel\|>final(?:[^<\n]{0,40}<\|constrain\|>)?[^<\n]{0,40}<\|message\|>"


def _any_of(marks: list[str]) -> str:
    """A pattern that matches any of the marks. Tags such as ``<think>`` match in any letter case, others exactly.

    Models vary the case of tags that a prompt asks for, but ``a[think]`` is code.
    """
    return "|".join(f"(?i:{mark})" if re.fullmatch(r"</?\w+>", mark) else re.escape(mark) for mark in marks)


_START_MARK = _any_of([marks.start for marks in _MARKS_BY_TAG.values()])
_END_MARK = _any_of([marks.end for marks in _MARKS_BY_END.values()])
_FENCE_OR_MARK = re.compile(
    r"^[ \t]*+(?P<fence>`{3,}|~{3,})"
    r"|(?=[<\[\u25c1at])"  # the first character of any mark, so that most positions fail at once
    rf"(?:(?P<start>{_START_MARK})"
    rf"|(?!assistant to=user<)(?P<end>{_HARMONY_FINAL}|{_END_MARK}))",
    re.M,
)
_OPENS_STRING = re.compile(r"""(?:["'(\[{=,+;\\]|(?<!``)`)\Z""")  # text ends where a string may start: x = or f(
_MENTION = re.compile(r" [a-z]")  # prose that continues after a mark, as in "<think> tags are removed"
_HEAD_CHARS = 128  # a mark that opens the thinking lies within these first characters
_LONGEST_MARK = max(len(marks.end) for marks in MARKS)


@dataclass(frozen=True, slots=True)
class Reading:
    """A model's text, split into its thinking and its answer.

    Attributes:
        answer: the text outside the thinking; ``None`` if the thinking never ended and no answer came before it.
        thinking: without its outer marks. Several sections come as one, with the marks and the text between them.
        marks: those of the first section of thinking; ``None`` if there is none, not even an empty one.
        lacks_start: whether that section has only an end mark, as when the chat template wrote the start mark.
        answer_start: the offset after the thinking that the text starts with: 0 without any, ``None`` if unfinished.
    """

    answer: str | None
    thinking: str = ""
    marks: Marks | None = None
    lacks_start: bool = False
    answer_start: int | None = 0


@dataclass(slots=True)
class _Section:
    """The offsets of one section of thinking: `start` and `end` include its marks, and the inner ones do not."""

    marks: Marks
    start: int
    inner_start: int
    inner_end: int | None = None
    end: int | None = None


def is_mark(token: str) -> bool:
    """Whether a special token is part of a thinking marker such as ``<think>``, so that decoding has to keep it."""
    return token in _TOKENS


def trailing_start_mark(prompt: str) -> str:
    """If a rendered prompt ends with a marker that opens thinking, that marker with trailing whitespace; else ""."""
    stripped = prompt.rstrip()
    for marks in MARKS:
        if stripped.endswith(marks.start):
            return prompt[len(stripped) - len(marks.start) :]
    return ""


def marks_of(text: str) -> Marks | None:
    """The thinking markers that `text` uses, if it starts with thinking; otherwise ``None``."""
    found = _THINKING_START.match(text)
    if found is None:
        return None
    marks = _MARKS_BY_START[found["marked"] or found["word"]]
    # One of `STRIPPED_MARKS` may start a program instead, as in "analysis = []". Such a text needs the end marker too.
    if found["word"] and _CONTINUES_AS_CODE.match(text, found.end()) and marks.end not in text:
        return None
    return marks


def thinks(text: str) -> bool:
    """Whether a text starts with a mark that opens thinking."""
    return marks_of(text) is not None


def has_unfinished_thinking(text: str) -> bool:
    """Whether a text starts with thinking that has not ended."""
    return thinks(text) and read(text).answer_start is None


def read(text: str) -> Reading:
    """Split a text into its thinking and its answer, in linear time.

    An end mark without a start mark ends thinking that the chat template opened. A start mark counts only at the start
    or end of a line, outside fences, and not directly after a character that can open a string. Marks that prose
    names, or that are in a string or comment of the program, are ordinary text.
    """
    sections, has_closed_block = _sections_of(text)
    if not sections:
        return Reading(text)

    first, last = sections[0], sections[-1]
    ends = [0, *(section.end for section in sections[:-1])]
    before = "".join(text[end : section.start] for end, section in zip(ends, sections, strict=True))
    after = "" if last.end is None else text[last.end :].lstrip("\r\n")
    answer = before + after if last.end is not None or has_closed_block else None

    inner, between = text[first.inner_start : last.inner_end], last.marks.between
    thought = "" if inner in between else inner.removesuffix(between).strip()  # gpt-oss may answer at once
    lacks_start = first.inner_start == 0
    return Reading(answer, thought, first.marks, lacks_start, first.end if lacks_start or thinks(text) else 0)


def _sections_of(text: str) -> tuple[list[_Section], bool]:
    """The sections of thinking, and whether a code block has ended outside them."""
    sections: list[_Section] = []
    if (marks := marks_of(text)) is not None:
        first_line = text.rfind("\n", 0, len(text) - len(text.lstrip())) + 1
        sections.append(_Section(marks, first_line, text.index(marks.start) + len(marks.start)))

    fence = ""  # the opening fence of the current code block; empty outside a block
    has_closed_block = False
    mentions_start = False  # if code or prose mentions a start mark, a later end mark is only a mention too
    for match in _FENCE_OR_MARK.finditer(text):
        # The pair of marks that this match ends, if any. Only gpt-oss's end mark varies, and is not in the table.
        ended_marks = _MARKS_BY_END.get(match["end"].lower(), HARMONY) if match["end"] else None
        if sections and sections[-1].end is None:  # within thinking, only its own end mark counts
            if ended_marks is sections[-1].marks and not mentions.is_between_quotes(text, match):
                sections[-1].inner_end, sections[-1].end = match.span()
                fence = _fence_at(text, match.end())
        elif match["fence"]:
            has_closed_block = has_closed_block or bool(fence)
            fence = _open_fence_after(text, match, fence)
        elif ended_marks:  # without a start mark
            if sections or mentions_start:
                continue
            is_mention = mentions.is_quoted(text, match) or mentions.is_within_sentence(text, match)
            if not (is_mention or (fence and mentions.is_in_comment(text, match))):
                sections.append(_Section(ended_marks, 0, 0, *match.span()))
                fence, has_closed_block = _fence_at(text, match.end()), False
        elif fence or not _opens_thinking(text, match) or (has_closed_block and _MENTION.match(text, match.end())):
            mentions_start = True
        else:
            sections.append(_Section(_MARKS_BY_TAG[match["start"].lower()], *match.span()))
    return sections, has_closed_block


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


def _opens_thinking(text: str, mark: re.Match[str]) -> bool:
    before = text[max(0, mark.start() - mentions.CONTEXT_CHARS) : mark.start()]
    line = TURN_START.sub("", before.rpartition("\n")[2])
    ends_line = text.startswith("\n", mark.end()) and mark[0].startswith("<")
    starts_line = not line.strip()
    return (starts_line or ends_line) and not _OPENS_STRING.search(before.rstrip()[-3:])


class ThinkingWatch:
    """Says whether a growing text still thinks, in constant time for each piece.

    It can't look ahead, so unlike `read` it takes a quoted end mark for a real one. It decides no verdict.

    Attributes:
        has_closed_thinking: whether a closing mark has come, even if the chat template wrote the opening one.
    """

    def __init__(self) -> None:
        self.has_closed_thinking = False
        self._marks: Marks | None = None
        self._head = self._last_chars = ""

    @property
    def thinks(self) -> bool:
        """Whether the text starts with thinking, finished or not."""
        return self._marks is not None

    @property
    def is_thinking(self) -> bool:
        return self.thinks and not self.has_closed_thinking

    def add(self, piece: str) -> None:
        if len(self._head) < _HEAD_CHARS:
            self._head = (self._head + piece).lstrip()
            self._marks = marks_of(self._head)
        if not self.has_closed_thinking:
            self._last_chars = self._last_chars[-_LONGEST_MARK:] + piece
            self.has_closed_thinking = (self._marks or THINK).end in self._last_chars


def advised_budget(used_up: int) -> int:
    """The ``--think-budget`` to suggest after thinking hit a limit of `used_up` tokens."""
    return max(THINKING_TOKENS, 2 * used_up)
