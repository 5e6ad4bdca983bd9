"""What is known of the token limits that a server takes. It sends nothing: `request_limit` finds these facts out.

They last for one session, and are no part of a run's identity.
"""

from __future__ import annotations

import asyncio
import logging
import math
from dataclasses import dataclass, field

from halo_forge.models.messages import Prompt
from halo_forge.models.remote.failures import Failure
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
        cap: the highest limit that it takes.
        is_cap_a_quota: whether it only throttles a higher one. An answer may then be continued beyond `cap`.
        context: the most tokens that it takes for prompt and limit together. A quota has that effect too.
        has_refused_overflow: whether it has refused a request for exceeding `context`.
        throttles_most: whether it has throttled more requests in a row than it has taken, which is hardly chance.
        books: whether it throttles requests for their limit, and not only for the tokens that they use.
        needs_limit: whether it refuses a request without a limit.
        own_cuts: the counts of the answers that it has cut although they had no limit.
        own_end: the counts of such an answer, if a limit gave no longer one. A silent cap or context ended it then.
        refusal: its error for a higher limit, if `cap` or `context` comes from control requests.
        revision: rises with each change, so that a request that failed before it is simply sent again.
        lock: held during control requests. The other failed requests wait for their outcome.
        pause: held while a quota is tested, which any other request would use up.
    """

    base: str
    cap: int | None = None
    is_cap_a_quota: bool = field(default=False, kw_only=True)
    context: int | None = None
    has_refused_overflow: bool = False
    throttles_most: bool = False
    books: bool = False
    needs_limit: bool = False
    own_cuts: set[Usage] = field(default_factory=set)
    own_end: Usage | None = None
    refusal: Failure | None = None
    revision: int = 0
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    pause: asyncio.Lock = field(default_factory=asyncio.Lock)
    _highest_limit: int = 0  # of the answered requests
    _highest_total: int = 0
    _has_answered_without_limit: bool = False
    _throttled: int = 0
    _throttled_since_answer: int = 0
    _prompt_tokens: int = 100  # of all prompts so far, after a start at three bytes for each token
    _prompt_bytes: int = 300
    _said: set[str] = field(default_factory=set)

    @classmethod
    def of(cls, model: ServedModel, base: str) -> ServerLimits:
        return cls(base, model.output_cap, None if model.kind.overflow is Overflow.LOWERS_LIMIT else model.context)

    def withdraw_bounds(self, model: ServedModel) -> None:
        """Forget the bounds that control requests have found, because the server has taken more."""
        listed = ServerLimits.of(model, self.base)
        self.cap = listed.cap
        self.is_cap_a_quota = False
        self.context = listed.context
        self.refusal = None
        self.revision += 1
        self.say_once("takes higher token limits again")

    def is_own_end(self, usage: Usage) -> bool:
        """Whether the server would have cut an answer with these counts at any limit."""
        if _total(usage) + SLACK_TOKENS >= (self.context or math.inf):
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

    def has_taken(self, limit: int | None, prompt: Prompt) -> bool:
        """Whether the server has answered a request that was at least as large."""
        if limit is None:
            return self._has_answered_without_limit
        return limit <= self._highest_limit and limit + _size(prompt) <= self._highest_total

    def has_taken_limit(self, limit: int | None) -> bool:
        return self._has_answered_without_limit if limit is None else limit <= self._highest_limit

    def note_answer(self, limit: int | None, prompt: Prompt, prompt_tokens: int | None) -> None:
        size = _size(prompt)
        self._throttled_since_answer = 0
        if limit is None:
            self._has_answered_without_limit = True
        else:
            self._highest_limit = max(self._highest_limit, limit)
            self._highest_total = max(self._highest_total, limit + size)  # a token has at least one byte
        if prompt_tokens:
            self._prompt_tokens += max(0, prompt_tokens - _TEMPLATE_TOKENS)
            self._prompt_bytes += size

    def note_throttling(self, running: int) -> None:
        """Count a rate limit that has come while `running` other requests were open."""
        self._throttled_since_answer += 1
        if self._throttled_since_answer >= max(_MIN_THROTTLED, running + 1):
            self.throttles_most = True
            self._throttled_since_answer = 0

    def is_test_due(self) -> bool:
        """Whether to test for the cause of this rate limit. Tests use up the rate too, so they thin out."""
        self._throttled += 1
        return self._throttled.bit_count() == 1

    def say_once(self, message: str, *values: object) -> None:
        if message not in self._said:
            self._said.add(message)
            _log.warning("the server at %s %s", self.base, message % values)


def _total(usage: Usage) -> int:
    return (usage.prompt or 0) + (usage.completion or 0)


def _size(prompt: Prompt) -> int:
    """The bytes of what the model reads."""
    parts = [part for one in prompt.messages for part in (one.content, one.tool_calls, one.echo) if part]
    return sum(len(str(part).encode(errors="replace")) for part in (*parts, *prompt.tools))
