"""How many tokens an answer may have, and who chose that.

This belongs to a run, and is the same for every engine. What a request to a server says is up to
`halo_forge.models.remote.request_limit`.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import Enum, auto

ANSWER_TOKENS = 4096  # the default of --max-tokens
FORMER_DEFAULT_TOKENS = 512  # its default up to version 1.2
USUAL_ANSWER_TOKENS = 512  # for estimates: most answers are shorter, apart from their thinking


class Origin(Enum):
    """Where a token limit comes from."""

    DEFAULT = auto()
    FORMER_DEFAULT = auto()  # a stored run of version 1.2 or earlier keeps its limit
    CHOSEN = auto()  # by an option, a protocol or the problem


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
    is_former_default: bool = field(default=False, compare=False)

    @property
    def origin(self) -> Origin:
        if self.think_budget is None and self.think_room is not None:
            return Origin.DEFAULT
        return Origin.FORMER_DEFAULT if self.think_budget is None and self.is_former_default else Origin.CHOSEN

    @property
    def is_default(self) -> bool:
        return self.origin is Origin.DEFAULT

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
