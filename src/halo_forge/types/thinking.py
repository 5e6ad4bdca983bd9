"""The markers that models put around their thinking, collected from their chat templates.

Engines use the table to keep the markers when they decode, to count thinking tokens and to end the thinking.
`answers.extract` uses it to judge the answer and not a draft. The functions here only recognize thinking at the start
of a text, which is where chat templates put it.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

THINKING_TOKENS = 32_768  # the default room for thinking, which is what Qwen's model cards ask for


@dataclass(frozen=True, slots=True)
class Marks:
    """The text that starts a model's thinking, and the text after which its answer follows."""

    start: str
    end: str
    # For formats in which thinking is a separate message: the tokens between the thinking and `end`.
    between: str = ""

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


def answer_start(text: str) -> int | None:
    """Where the answer starts: after the thinking, at 0 without any, and ``None`` if the thinking has not ended."""
    marks = marks_of(text)
    if marks is None:
        return 0
    end = text.find(marks.end)
    return None if end < 0 else end + len(marks.end)


def thinks(text: str) -> bool:
    """Whether a text starts with thinking, finished or not."""
    return marks_of(text) is not None


def has_unfinished_thinking(text: str) -> bool:
    """Whether a text starts with thinking that has not ended."""
    return answer_start(text) is None


def advised_budget(used_up: int) -> int:
    """The ``--think-budget`` to suggest after thinking hit a limit of `used_up` tokens."""
    return max(THINKING_TOKENS, 2 * used_up)
