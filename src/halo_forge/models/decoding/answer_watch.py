"""Follows an answer while it is generated, and decides for every engine where it ends (`EndRule`).

The work for each piece of text is bounded, so an answer takes time in proportion to its length.

Limits: only a loop that repeats exactly, or apart from its numbers, is found. Any other runs to the token limit.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import NamedTuple

from halo_forge.models.base import SamplingSettings
from halo_forge.types import FinishReason, PromptStyle
from halo_forge.types.thinking import ThinkingWatch

_CHECK_EVERY_CHARS = 64
_WINDOW_CHARS = 24_000
_NUMBER = re.compile(r"\d+")

# A text loops if its end is one passage that occurs this often in a row, and fills this many characters.
_REPEATS, _LOOP_CHARS = 5, 1_000
# A right program may have a long table, or many tests that differ only in their numbers.
_COUNTING_REPEATS, _COUNTING_LOOP_CHARS = 10, 3_000
_THINKING_PATIENCE = 3  # thinking repeats drafts and traces loops by hand, and often finds its way out
# A completion has no examples or tests, so less is enough. It is measured in tokens, because each digit takes one.
_COMPLETION_REPEATS, _COMPLETION_LOOP_TOKENS = 6, 400
_TOKEN = re.compile(r"[^\W\d_]+|\S|\n")  # an estimate


def is_certain_loop(text: str, *, is_thinking: bool = False) -> bool:
    """Whether `text` ends by repeating itself for so long that the model will not stop."""
    patience = _THINKING_PATIENCE if is_thinking else 1
    if _period(text, patience * _REPEATS, patience * _LOOP_CHARS):
        return True
    counting = _period(_NUMBER.sub("0", text), patience * _COUNTING_REPEATS, patience * _COUNTING_LOOP_CHARS)
    return any(map(str.isalpha, counting))  # numbers alone are a table, such as one of primes


def _is_looping_completion(text: str) -> bool:
    text = text[-_COUNTING_LOOP_CHARS:]
    starts = [token.start() for token in _TOKEN.finditer(text)]
    if len(starts) < _COMPLETION_LOOP_TOKENS:
        return False

    end = text[starts[-_COMPLETION_LOOP_TOKENS] :]
    without_numbers = _NUMBER.sub("0", end)
    counting = _period(without_numbers, _COMPLETION_REPEATS, len(without_numbers))
    return end.isdigit() or "#" in counting or any(map(str.isalpha, counting))


def _period(text: str, repeats: int, chars: int) -> str:
    """The passage that fills the last `chars` characters, and occurs `repeats` times in a row; else ""."""
    if len(text) < chars:
        return ""
    end = text[-chars // 2 :]
    previous = text.rfind(end, 0, len(text) - 1)
    period = len(text) - len(end) - previous
    length = max(chars, repeats * period)
    is_periodic = previous >= 0 and length <= len(text) and text[-length:-period] == text[period - length :]
    return text[-period:] if is_periodic else ""


class AnswerWatch(ThinkingWatch):
    """The state of one answer, which starts with the text `start`."""

    def __init__(self, start: str = "") -> None:
        super().__init__()
        self._window = ""
        self._unchecked: list[str] = []
        self._unchecked_chars = 0
        self.add(start)

    def add(self, piece: str) -> None:
        super().add(piece)
        self._unchecked.append(piece)
        self._unchecked_chars += len(piece)

    def loops(self, *, may_be_thinking: bool = False, is_completion: bool = False) -> bool:
        """Whether the answer is in a certain loop. It is cheap enough to ask after each token."""
        is_thinking = may_be_thinking or self.is_thinking
        if self._unchecked_chars < max(_CHECK_EVERY_CHARS, len(self._window) // 32):  # a check reads the whole window
            return False
        self._window = (self._window + "".join(self._unchecked))[-_WINDOW_CHARS:]
        self._unchecked, self._unchecked_chars = [], 0
        if is_completion and not is_thinking and _is_looping_completion(self._window):
            return True
        return is_certain_loop(self._window, is_thinking=is_thinking)


class Ending(NamedTuple):
    """Why an answer ends, and its text if that is less than all that was generated."""

    reason: FinishReason
    text: str | None = None


class EndRule:
    """Ends one answer before the model does: after its code, in a loop, or at the token limit.

    The engine adds each piece of text to `watch`. `settings` are those of the answer's prompt.
    """

    def __init__(self, settings: SamplingSettings, style: PromptStyle, start: str = "") -> None:
        self.watch = AnswerWatch(start)
        self._limit, self._ends_loops = settings.limit, settings.ends_loops
        self._is_chat = style is PromptStyle.CHAT

    @property
    def limit(self) -> int:
        """The tokens that the answer may have. A base model may have learned to think, too."""
        return self._limit.total if self._is_chat or self.watch.thinks else self._limit.without_room

    def ending(
        self, end_of_code: Callable[[], Ending | None], *, tokens: int | None, may_be_thinking: bool = False
    ) -> Ending | None:
        """How the answer ends with its latest piece; ``None`` if it continues.

        Args:
            end_of_code: finds a stop sequence, or the end of the program. Neither ends thinking.
            tokens: the answer's length; ``None`` if a server applies the limit. Its events are not tokens.
            may_be_thinking: whether the piece may be thinking, although the text has no mark for that.
        """
        if not (may_be_thinking or self.watch.is_thinking) and (end := end_of_code()) is not None:
            return end
        if self._ends_loops and self.watch.loops(may_be_thinking=may_be_thinking, is_completion=not self._is_chat):
            return Ending(FinishReason.LOOP)
        return Ending(FinishReason.LENGTH) if tokens is not None and tokens >= self.limit else None
