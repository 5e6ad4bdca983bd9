"""What is known of the token limits that a server takes. It sends nothing: `request_limit` finds these facts out.

They last for one session, and are no part of a run's identity.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections import Counter
from dataclasses import dataclass, field

from halo_forge.advice import say, with_advice_of
from halo_forge.models.messages import Prompt
from halo_forge.models.remote.failures import Failure, is_throttling
from halo_forge.models.remote.server_kinds import Overflow, ServedModel
from halo_forge.types.usage import Usage

_log = logging.getLogger(__name__)

SLACK_TOKENS = 16  # a server may count a few more tokens than it reports, such as those of speculative decoding
_TEMPLATE_TOKENS = 32
_MIN_THROTTLED = 4
_ESTIMATE_MARGIN = 1.1


@dataclass(eq=False)
class ServerLimits:
    """The limits of the server at `base`. An unknown one is ``None``.

    Attributes:
        cap: the highest limit that it is known to take.
        context: the most tokens that it takes for prompt and limit together.
        has_refused_overflow: whether it has refused a request for exceeding `context`.
        books: whether it throttles requests for their limit, and not only for the tokens that they use.
        needs_limit: whether it refuses a request without a limit.
        own_cuts: the counts of the answers that it has cut although they had no limit.
        own_end: the counts of such an answer, if a limit gave no longer one. A silent cap or context ended it then.
        refusal: its error for the limit `refused`, if `cap` or `context` comes from control requests.
        is_guess: whether it may take more than that `cap` or `context`.
        revision: rises with each change, so that a request that failed before it is simply sent again.
        lock: held during control requests. Other requests wait, because they would compete for the server's rate.
    """

    base: str
    cap: int | None = None
    context: int | None = None
    has_refused_overflow: bool = False
    books: bool = False
    needs_limit: bool = False
    own_cuts: set[Usage] = field(default_factory=set)
    own_end: Usage | None = None
    refusal: Failure | None = None
    refused: int = 0
    is_guess: bool = False
    controls: int = 0
    revision: int = 0
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    _highest_limit: int = 0  # of the answered requests
    _highest_total: int = 0
    _has_answered_without_limit: bool = False
    _occasions: Counter[str] = field(default_factory=Counter)
    _throttled_since_answer: int = 0
    _prompt_tokens: int = 100  # of all prompts so far, after a start at three bytes for each token
    _prompt_bytes: int = 300
    _said: set[str] = field(default_factory=set)

    @classmethod
    def of(cls, model: ServedModel, base: str) -> ServerLimits:
        return cls(base, model.output_cap, None if model.kind.overflow is Overflow.LOWERS_LIMIT else model.context)

    @property
    def is_cap_a_quota(self) -> bool:
        """Whether the server only throttles a higher limit. An answer may then be continued beyond `cap`."""
        return self.refusal is not None and is_throttling(self.refusal)

    def is_own_end(self, usage: Usage) -> bool:
        """Whether the server would have cut an answer with these counts at any limit."""
        if _total(usage) + SLACK_TOKENS >= (self.context or math.inf) and not self.is_guess:
            return True
        end = self.own_end
        return end is not None and (usage.completion == end.completion or _total(usage) + SLACK_TOKENS >= _total(end))

    def estimated_tokens(self, prompt: Prompt) -> int:
        """The tokens of a prompt, with a margin."""
        tokens = _size(prompt) * self._prompt_tokens / self._prompt_bytes
        return _TEMPLATE_TOKENS + math.ceil(_ESTIMATE_MARGIN * tokens) + SLACK_TOKENS

    def may_omit(self, limit: int) -> bool:
        """Whether an answer without a limit can be as long as with `limit`, as far as is known."""
        has_low_default = any((cut.completion or 0) < limit and not self.is_own_end(cut) for cut in self.own_cuts)
        return not (self.needs_limit or has_low_default)

    def has_taken(self, limit: int | None, prompt: Prompt | None = None) -> bool:
        """Whether the server has answered a request with such a limit, and with such a `prompt` too."""
        if limit is None:
            return self._has_answered_without_limit
        return limit <= self._highest_limit and (prompt is None or limit + _size(prompt) <= self._highest_total)

    def note_taken(self, limit: int | None) -> None:
        self._has_answered_without_limit |= limit is None
        self._highest_limit = max(self._highest_limit, limit or 0)

    def note_answer(self, limit: int | None, prompt: Prompt, prompt_tokens: int | None) -> None:
        size = _size(prompt)
        self.note_taken(limit)
        self._throttled_since_answer = 0
        self._highest_total = max(self._highest_total, (limit or 0) + size)  # a token has at least one byte
        if prompt_tokens:
            self._prompt_tokens += max(0, prompt_tokens - _TEMPLATE_TOKENS)
            self._prompt_bytes += size

    def throttles_most(self, running: int) -> bool:
        """Count a rate limit, and say whether more came in a row than requests are `running`."""
        self._throttled_since_answer += 1
        return self._throttled_since_answer >= max(_MIN_THROTTLED, running + 1)

    def is_test_due(self, occasion: str) -> bool:
        """Whether to repeat a test. Tests use up the rate too, so they thin out."""
        self._occasions[occasion] += 1
        return self._occasions[occasion].bit_count() == 1

    def advice(self, what: str, failure: Failure) -> str:
        return say(
            f"the server at {self.base} {what} ({failure.message}); "
            "a new run can give [[--max-tokens]] with what it allows"
        )

    def say_once(self, message: str, *values: object) -> None:
        if message not in self._said:
            self._said.add(message)
            _log.warning("the server at %s %s", self.base, with_advice_of(message % values, message, *values))


def _total(usage: Usage) -> int:
    return (usage.prompt or 0) + (usage.completion or 0)


def _size(prompt: Prompt) -> int:
    """The bytes of what the model reads."""
    parts = [part for one in prompt.messages for part in (one.content, one.tool_calls, one.echo) if part]
    return sum(len(str(part).encode(errors="replace")) for part in (*parts, *prompt.tools))
