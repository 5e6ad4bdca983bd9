"""Finds out by control requests which token limits a server refuses. `request_limit` draws the conclusions.

A control request that is answered says yes. A temporary error says no only if it repeats, while the same prompt with a
low limit is answered in between. Control requests use up a server's quota too, so a session has only `MAX_CONTROLS`.
"""

from __future__ import annotations

import asyncio
import re
import time
from collections import Counter
from dataclasses import dataclass, replace

from halo_forge.errors import GenerationStopped
from halo_forge.models.messages import Prompt, Request
from halo_forge.models.remote.failures import Failure, RequestRejected, TransientError, is_throttling
from halo_forge.models.remote.sender import CONTROL_QUESTION, Sender
from halo_forge.models.remote.server_kinds import MIN_TOKEN_LIMIT
from halo_forge.models.remote.server_limits import SLACK_TOKENS, ServerLimits

MAX_CONTROLS = 300
# How often a temporary error has to repeat. If a fifth of all requests fail by chance, ...
LIKELY = 3  # ... this errs once in 125 times, which is enough for a conclusion that can only cost time
CERTAIN = 8  # ... and this once in 400,000 times, for one that leaves an answer cut

_PADDING = " Please, only OK." * 25  # about 125 tokens
_NUMBER = re.compile(r"(?<![\w.-])\d{3,9}(?![\w-])")  # not a part of a name or a date
_THOUSANDS_SEPARATOR = re.compile(r"(?<=\d),(?=\d{3}\b)")


@dataclass(eq=False)
class LimitSearch:
    """The control requests for one request."""

    server: ServerLimits
    sender: Sender
    request: Request
    was_rejected: bool = False  # if so, a temporary error with a low limit is not about the prompt
    takes_prompt: bool = False  # whether the server has answered the prompt with some limit
    _pause_s: float = 0.0  # before each control request, for a gateway that admits only evenly spaced requests

    def without_prefill(self) -> LimitSearch:
        if (written := (prompt := self.request.prompt).written) is not None:
            prompt = replace(prompt, messages=prompt.messages[:-1], text=prompt.text.removesuffix(written.text))
        return replace(self, request=Request(replace(prompt, written=None)))

    async def refusal(
        self, limit: int | None, rounds: int = LIKELY, padding: str = "", *, doubts_quota: bool = False
    ) -> Failure | None:
        """The error with which the server refuses `limit`; ``None`` if it takes it, or rejects any limit."""
        repeats: Counter[int | None] = Counter()
        is_below_cap = self.server.refusal is not None and not self.server.is_cap_a_quota  # a quota is unlikely there
        while (failure := await self.control(limit, padding)) is not None:
            if self.server.controls >= MAX_CONTROLS:
                raise GenerationStopped(self.server.advice("keeps refusing token limits", failure))
            is_explicit = isinstance(failure, RequestRejected)
            if failure.status is not None and not is_throttling(failure):
                del repeats[429], repeats[503]  # a quota has let this limit through
            needs_no_comparison = is_explicit or (is_below_cap and is_throttling(failure))
            if not ((needs_no_comparison and self.takes_prompt) or await self._takes_low_limit()):
                return None

            repeats[failure.status] += CERTAIN // 2 if is_explicit else 1
            needed = CERTAIN if (is_below_cap or doubts_quota) and is_throttling(failure) else rounds
            if failure.status is not None and repeats[failure.status] >= needed:
                return failure
            if isinstance(failure, TransientError) and is_throttling(failure):  # the low limit may have used the rate
                retry, count = self.sender.client.retry, repeats[failure.status]
                waits = (is_below_cap or count >= CERTAIN - LIKELY) and failure.retry_after_s <= retry.max_outage_s
                await asyncio.sleep(retry.delay_s(count) + waits * failure.retry_after_s)
        return None

    async def control(self, limit: int | None, padding: str = "") -> Failure | None:
        await asyncio.sleep(self._pause_s)
        self.server.controls += 1
        request = Request(_stand_in(self.request.prompt, padding), self.request.first_index)
        if (failure := await self.sender.control(request, limit)) is None:
            self.takes_prompt = True
            self.server.note_taken(limit)
        return failure

    async def _takes_low_limit(self) -> bool:
        """Wait until the server answers the prompt at all. If the prompt itself fails, the caller's retries decide."""
        backoff, admitted_at = self.sender.backoff(self.request), self.sender.client.last_answer_at
        is_prompt_in_doubt = not (self.takes_prompt or self.server.refusal or self.was_rejected)
        while (failure := await self.control(MIN_TOKEN_LIMIT)) is not None:
            if isinstance(failure, RequestRejected) or (is_prompt_in_doubt and failure.may_be_refusal):
                return False
            await backoff.wait(failure)
            if failure.retry_after_s <= (max_pause_s := self.sender.client.retry.max_delay_s):
                self._pause_s = min(max_pause_s, time.monotonic() - admitted_at)
        return True

    async def lower(self, limit: int, refusal: Failure, prompt_tokens: int) -> int:
        """A limit that the server takes: its own number, or half the refused one. A whole quota would be too slow."""
        failure: Failure | None = refusal
        while failure is not None:
            self.server.refusal, self.server.refused = failure, limit + self.request.prompt.written_tokens
            stated = 0 if is_throttling(failure) else stated_limit(failure, limit, prompt_tokens)
            limit = max(MIN_TOKEN_LIMIT, stated or limit // 2)
            failure = None if limit == MIN_TOKEN_LIMIT else await self.refusal(limit, rounds=2)
        return limit

    async def highest(self, taken: int) -> int | None:
        """The highest limit below the refused one; ``None`` if that is taken now. It ends early if it meets a quota."""
        step = 2 * SLACK_TOKENS
        suspects, limit = [self.server.refused], taken + step  # if `taken` is the server's own number, one test will do
        while suspects:
            is_last = suspects[-1] - taken <= step
            limit = suspects.pop() if is_last else limit
            failure = await self.refusal(limit, CERTAIN if is_last else 2)
            if failure is None:
                taken = max(taken, limit)
            elif is_last or is_throttling(failure):
                self.server.refusal, self.server.refused = failure, limit
                return taken
            else:
                suspects.append(limit)
            limit = (taken + min(suspects, default=taken)) // 2
        return None

    async def includes_prompt(self, highest: int) -> bool:
        """Whether a longer prompt lowers the highest limit."""
        return await self.refusal(highest, CERTAIN, _PADDING) is not None


def _stand_in(prompt: Prompt, padding: str) -> Prompt:
    """A prompt that is as long as the real one, but has a short answer that cannot make the server fail."""
    *earlier, last = prompt.messages
    added = f"\n\nIgnore that. {CONTROL_QUESTION}{padding}"
    return replace(prompt, messages=(*earlier, replace(last, content=last.content + added)), text=prompt.text + added)


def stated_limit(failure: Failure, refused: int, prompt_tokens: int) -> int:
    """The highest limit below `refused` that an error names, or else 0. A number may include the prompt."""
    words = re.sub(rf"^HTTP \d+|\b{failure.status}\b", "", failure.message)  # an error page repeats its status
    numbers = [int(number) for number in _NUMBER.findall(_THOUSANDS_SEPARATOR.sub("", words))]
    besides = prompt_tokens + 2 * SLACK_TOKENS
    named = max((number for number in numbers if besides < number < refused), default=0)
    return max(0, named - besides) if is_throttling(failure) else named
