"""Splits a long answer into several requests, between which it can move to another slot or to a larger cache.

Each request continues the tokens of the one before, whose KV cache it finds in its slot, so nothing is computed twice.
llama.cpp seeds its sampler with each request. So every answer is split at the same lengths, whether it moves or not,
and its text still depends only on its seed.

Limits: llama.cpp holds back an incomplete character and the possible start of a stop sequence. If a segment ends in
one, those few tokens are drawn again.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

FIRST_TOKENS = 512  # most answers without thinking are shorter, and so take one request
_LATER_TOKENS = 256  # the longest wait for a larger cache
_MAX_HELD_BACK = 8
_CLOSING_TOKENS = 64  # for the tags with which a thinking budget ends

Chunk = dict[str, Any]


class Segments:
    """The segments of one answer, whose chunks it turns into those of a single request.

    Attributes:
        tokens: those of the prompt and of the finished segments.
    """

    def __init__(self, prompt_tokens: Sequence[int], limit: int, think_budget: int | None = None) -> None:
        self.tokens = list(prompt_tokens)
        self._prompt_length, self._limit, self._think_budget = len(prompt_tokens), limit, think_budget
        self._ids: dict[int, int] = {}  # of the running segment, by position
        self._pieces: list[str] = []
        self._shown = 0  # how many of its tokens have had their text sent

    @property
    def generated(self) -> int:
        return len(self.tokens) - self._prompt_length

    @property
    def length(self) -> int:
        """The token limit of the running segment, or else of the next one."""
        length = _LATER_TOKENS if self.generated else FIRST_TOKENS
        if self._think_budget is not None and 0 <= self._think_budget - self.generated <= length:
            length += _CLOSING_TOKENS
        return min(length, self._limit - self.generated)

    @property
    def needed_context(self) -> int:
        return len(self.tokens) + self.length + 1

    def translated(self, chunk: Chunk) -> Chunk | None:
        """A chunk with the counts of the whole answer; ``None`` if it only ends a segment."""
        details = chunk.get("__verbose") or {}
        count = (chunk.get("timings") or {}).get("predicted_n", 0)
        for choice in chunk.get("choices", ()):
            if choice.get("finish_reason") == "length" and self._has_more(count) and not details.get("truncated"):
                return None
            if details.get("tokens"):
                self._ids[count - 1] = details["tokens"][0]
            if choice.get("text"):
                self._pieces.append(choice["text"])
                self._shown = count

        if not self.generated or "error" in chunk:
            return chunk
        chunk["timings"] = {"prompt_n": self._prompt_length, "predicted_n": self.generated + count}
        if chunk.get("usage"):
            chunk["usage"] = {"prompt_tokens": self._prompt_length, "completion_tokens": self.generated + count}
        return chunk

    def end_segment(self, cached: Callable[[], Sequence[int]], tokenize: Callable[[str], Sequence[int]]) -> None:
        """Add the finished segment to `tokens`.

        Args:
            cached: the tokens in the answer's slot. The stream leaves out those that don't complete a character.
            tokenize: is the last resort, because the model may have chosen other tokens for the same text.
        """
        ids, length = self._ids, self.length
        kept = self._shown if length - self._shown <= _MAX_HELD_BACK else length - 1
        if any(position not in ids for position in range(kept)):
            ids = dict(enumerate(cached()[len(self.tokens) :])) | ids

        is_known = all(position in ids for position in range(kept))
        new = [ids[position] for position in range(kept)] if is_known else tokenize("".join(self._pieces))[:kept]
        if not new:
            raise ValueError("its tokens are unknown")
        self.tokens += new
        self._ids, self._pieces, self._shown = {}, [], 0

    def _has_more(self, count: int) -> bool:
        return count == self.length and self.generated + count < self._limit
