"""How many tokens an answer may have.

This belongs to a run, and is the same for every engine. What a request to a server says is up to
`halo_forge.models.remote.limits.request_limit`.
"""

from __future__ import annotations

from dataclasses import dataclass

ANSWER_TOKENS = 4096  # the default of --max-tokens
USUAL_ANSWER_TOKENS = 512  # for estimates: most answers are shorter, apart from their thinking


@dataclass(frozen=True, slots=True)
class TokenLimit:
    """The limit of an answer, in the three parts that a run stores.

    Attributes:
        think_budget: further tokens, after which an engine closes the thinking.
        think_room: further tokens that a chat answer has by default, whether it thinks or not.
    """

    max_tokens: int
    think_budget: int | None = None
    think_room: int | None = None

    @property
    def has_room(self) -> bool:
        """Whether the limit includes `think_room`, which a server that refuses so many tokens need not get."""
        return self.think_budget is None and self.think_room is not None

    @property
    def total(self) -> int:
        """The tokens of a chat answer, including its thinking."""
        return self.max_tokens + (self.think_budget or self.think_room or 0)

    @property
    def without_room(self) -> int:
        """The tokens of a completion, and those that a conversation keeps free for a reply."""
        return self.max_tokens + (self.think_budget or 0)

    def __str__(self) -> str:
        if self.think_budget is None:
            return f"{self.total:,}"
        return f"{self.max_tokens:,} plus {self.think_budget:,} for thinking"
