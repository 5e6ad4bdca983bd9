"""Chooses the token limit that a request states, and adapts it to what `limit_search` finds out.

Servers refuse, book or price the number in a request, and some cut an answer at a low default if there is none. So a
request states the run's limit unless the server is known to need none, or has shown that it minds the number. Before a
conclusion may leave an answer cut, it is tested again.

A limit that the user chose is lowered only to the rest of the context.
"""

from __future__ import annotations

import asyncio
import math
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from http import HTTPStatus

from halo_forge.errors import ModelError
from halo_forge.models.messages import Request
from halo_forge.models.remote.failures import AnswerFailed, Failure, RequestRejected, TransientError, is_throttling
from halo_forge.models.remote.limit_search import LIKELY, LimitSearch
from halo_forge.models.remote.refusals import RefusalTest
from halo_forge.models.remote.reply import Choice
from halo_forge.models.remote.sender import Sender, tokens_left
from halo_forge.models.remote.server_kinds import Api, Overflow
from halo_forge.models.remote.server_limits import SLACK_TOKENS, ServerLimits
from halo_forge.models.token_limit import ANSWER_TOKENS
from halo_forge.types import FinishReason, PromptStyle

_CONTRADICTION = 0.25  # a server that takes this much more contradicts a bound, which is not exact for a quota


class PromptTooLong(Exception):
    """The prompt does not fit the context, even with the lowest token limit."""

    def __init__(self, tokens: int | None) -> None:
        super().__init__()
        self.tokens = tokens


class RequestLimit:
    """The limit of one request, through all its attempts in one format."""

    def __init__(self, server: ServerLimits, sender: Sender, request: Request, test: RefusalTest) -> None:
        self.server = server
        self.sender = sender
        self.request = request
        self.fmt = sender.fmt
        self.prompt = request.prompt
        self.prompt_tokens: int | None = None
        self._test = test
        self._search = LimitSearch(sender, request)
        self._wanted = tokens_left(self.prompt, sender.settings, self.fmt.style)
        self._has_room = sender.settings.of(self.prompt).limit.has_room
        self._sent: int | None = None
        self._revision = 0
        self._failures = 0
        self._is_counted = False

    async def choose(self) -> int | None:
        """The limit for the next attempt; ``None`` to send none."""
        if self._needs_count():
            await self._count()
        async with self.server.pause:
            self._sent = self.value()
            self._revision = self.server.revision
        return self._sent

    async def adapt(self, failure: Failure) -> bool:
        """Learn from a failed attempt, and return whether to send the request with another limit."""
        if failure.status in (None, HTTPStatus.UNAUTHORIZED) or not self.fmt.has_limit:
            return False
        self._failures += 1
        if is_throttling(failure):
            self.server.note_throttling(self.sender.client.open_requests)
        if _is_overflow(failure) and await self._adapt_to_context(failure):
            return True

        async with self.server.lock:
            if not self._is_outdated():
                await (self._test_throttling(failure) if is_throttling(failure) else self._test_refusal(failure))
        if self._is_outdated():
            self._failures = 0
        return self._is_outdated()

    async def answered(self, choice: Choice) -> Choice:
        """Learn from an answer, and mark it if it was cut early. Raises `ModelError` if low credit has cut it."""
        server = self.server
        tokens = choice.usage.completion or 0
        server.note_answer(self._sent, self.prompt, choice.usage.prompt)
        if choice.finish is not FinishReason.LENGTH or max(tokens, self._sent or 0) >= self._wanted:
            return choice
        if self._sent is not None:
            return await self._cut_at_bound(choice, self._sent)
        if server.is_own_end(choice.usage) or not self.fmt.has_limit:
            return replace(choice, is_capped=True)

        server.own_cuts.add(choice.usage)
        if self.value() is not None:
            server.say_once("cuts an answer without a token limit, so it gets one; a lower --max-tokens may be faster")
            await self._find_bounds()
        return replace(
            choice,
            is_capped=True,
            had_no_limit=True,
            may_be_longer=self.value() is not None,
            may_continue=server.is_cap_a_quota,
        )

    def value(self) -> int | None:
        """The limit that follows from what is known now."""
        server = self.server
        limit = self._highest()
        if not self._has_room:
            return limit

        allows_rest = self.fmt.model.kind.overflow is Overflow.NEEDS_NO_LIMIT and self._room() < self._wanted
        # A completion's default is 16 tokens, and the Messages API has none.
        is_optional = self.fmt.style is PromptStyle.CHAT and self.fmt.api is not Api.MESSAGES
        may_omit = is_optional and server.may_omit(limit + self.prompt.written_tokens)
        return None if (server.books or allows_rest) and may_omit else limit

    def _highest(self) -> int:
        """The tokens that the known bounds allow, whether the request states them or not."""
        limit = min(self._wanted, self._room())
        return min(limit, self._rest_of_cap()) if self._has_room else limit

    def _rest_of_cap(self) -> int:
        """A continued answer ends where an uninterrupted one would, so that no score depends on which it was."""
        if self.server.cap is None or self.server.is_cap_a_quota:
            return self.server.cap or self._wanted
        return max(self.fmt.min_token_limit, self.server.cap - self.prompt.written_tokens)

    def _room(self) -> int:
        """The tokens that the context leaves for the answer, if the server minds a higher limit."""
        server = self.server
        minds = self._has_room or server.has_refused_overflow or self.fmt.model.kind.overflow is Overflow.CUTS_PROMPT
        if server.context is None or not minds:
            return self._wanted
        return max(self.fmt.min_token_limit, server.context - self._known_prompt_tokens())

    def _known_prompt_tokens(self) -> int:
        return self.prompt_tokens or self.server.estimated_tokens(self.prompt)

    def _needs_count(self) -> bool:
        """Whether the context decides the limit, and an estimate of the prompt's tokens is not good enough."""
        room = self._room()
        if room >= self._wanted or self.value() != room:
            return False
        is_silent = self.fmt.model.kind.overflow is Overflow.CUTS_PROMPT
        is_continued = self.prompt.written_tokens > 0  # the estimate's margin would grow with the answer
        return is_silent or is_continued or not self._has_room or room < self._known_prompt_tokens()

    async def _count(self) -> None:
        if self._is_counted:
            return
        try:
            self.prompt_tokens = await self.sender.count_tokens(self.request, self._test)
        except RequestRejected as rejected:  # some models merely take no limit that low
            if rejected.is_too_long:
                raise PromptTooLong(rejected.prompt_tokens) from rejected
            if rejected.is_shared_context_full:
                raise
        self._is_counted = True

    async def _adapt_to_context(self, failure: Failure) -> bool:
        """Give the answer the rest of the context. Counting also shows whether the prompt is too long by itself."""
        server = self.server
        stated = failure.context if isinstance(failure, RequestRejected) else None
        if known := [tokens for tokens in (stated, server.context, self.fmt.model.context) if tokens]:
            server.context, server.has_refused_overflow = min(known), True
        await self._count()
        return self.prompt_tokens is not None and self._is_lower()

    def _is_lower(self) -> bool:
        value = self.value()
        return self._sent is not None and (value is None or value < self._sent)

    def _is_outdated(self) -> bool:
        return self._revision != self.server.revision and self.value() != self._sent

    async def _test_refusal(self, failure: Failure) -> None:
        server = self.server
        may_lower = self._has_room or (_is_overflow(failure) and server.has_refused_overflow)
        is_retry_cheaper = self._failures == 1 and not isinstance(failure, RequestRejected | AnswerFailed)
        is_proven = server.has_taken(self._sent, self.prompt) and failure.status != HTTPStatus.PAYMENT_REQUIRED
        if may_lower and not is_retry_cheaper and (_is_overflow(failure) or not is_proven):
            await self._lower(failure)

    async def _test_throttling(self, failure: Failure) -> None:
        server = self.server
        if self._wanted < ANSWER_TOKENS:
            return
        if not (server.books or (self._sent is None and server.has_taken_limit(None))):
            self._note_booking(await self._booking(failure))

        # A quota below the limit refuses it for good. One that is only used up for now must not shorten answers.
        is_final = isinstance(failure, RequestRejected) or failure.retry_after_s > self.sender.client.retry.max_outage_s
        may_never_fit = (is_final or self._failures > 1) and not server.has_taken_limit(self._sent)
        if self._has_room and (server.books or is_final) and may_never_fit and not self._is_outdated():
            async with self._unused_quota(failure):
                if not server.has_taken_limit(self._sent):
                    await self._lower(failure)

    async def _booking(self, failure: Failure) -> Failure | None:
        """The error by which the server shows that it throttles a high limit, but not a low one."""
        server = self.server
        if server.is_test_due():
            refusal = await self._search.refusal(self._limit_to_test(failure), LIKELY)
            if refusal is not None:
                return refusal

        # The few requests that fit a quota soon free it, so a control request with a high limit may pass too.
        is_in_pause = isinstance(failure, TransientError) and time.monotonic() < failure.at + failure.retry_after_s
        is_suspected = server.throttles_most and is_in_pause
        server.throttles_most = False
        return failure if is_suspected and await self._search.takes_low_limit_now() else None

    def _note_booking(self, refusal: Failure | None) -> None:
        if refusal is None or not is_throttling(refusal) or self.server.books:
            return
        self.server.books = True
        self.server.revision += 1
        if self.value() is None:
            self.server.say_once("throttles high token limits, so it gets none; --max-tokens sends one")
        else:
            self.server.say_once("throttles high token limits; a lower --max-tokens may be faster")

    def _limit_to_test(self, failure: Failure) -> int | None:
        """A control prompt is a few tokens longer, so at the end of the context it would fail for another reason."""
        total = (self.prompt_tokens or 0) + (self._sent or 0)
        fills_context = total + SLACK_TOKENS >= (self.server.context or math.inf)
        if self._sent is None or not fills_context or _is_overflow(failure):
            return self._sent
        return max(self.fmt.min_token_limit, self._sent - SLACK_TOKENS)

    async def _lower(self, failure: Failure) -> None:
        """If the limit is the cause of `failure`, find and remember the most that the server takes."""
        server = self.server
        limit = self._limit_to_test(failure)
        refusal = await self._search.refusal(limit, LIKELY, is_retried=isinstance(failure, TransientError))
        if refusal is None:
            return
        if limit is None:
            server.needs_limit = True
            server.revision += 1
            return

        await self._count()
        if self._is_lower():  # only the estimate of the prompt's tokens was too low
            server.revision += 1
        elif (bound := await self._search.bound(limit, refusal, self._known_prompt_tokens())) is not None:
            if bound.includes_prompt:
                server.context = bound.limit + self._known_prompt_tokens()
            else:
                server.cap = bound.limit
                server.is_cap_a_quota = is_throttling(bound.refusal)
            server.refusal = bound.refusal
            server.revision += 1
            self._note_booking(bound.refusal)
            if not server.has_refused_overflow:
                server.say_once("takes a limit of at most %s tokens (%s)", f"{bound.limit:,}", bound.refusal.message)

    async def _find_bounds(self) -> None:
        """Test the limit of an uninterrupted answer. A continuation asks for less, so it might miss a cap."""
        whole = RequestLimit(self.server, self.sender, self.request, self._test)
        async with self.server.lock:
            limit = whole._sent = whole.value()
            if limit is None or self.server.cap is not None or self.server.has_taken_limit(limit):
                return
            if (refusal := await whole._search.refusal(limit, LIKELY)) is not None:
                async with self._unused_quota(refusal):
                    await whole._lower(refusal)

    async def _cut_at_bound(self, choice: Choice, sent: int) -> Choice:
        """Mark an answer that a lowered limit has cut, after testing that the server still takes no more."""
        server = self.server
        is_cap = sent == self._rest_of_cap()
        bound = (server.cap or sent) if is_cap else sent
        margin = int(_CONTRADICTION * (sent + self._known_prompt_tokens()))
        higher = min(self._wanted + self.prompt.written_tokens, bound + margin)
        async with server.lock:
            if server.refusal is not None and not self._has_risen(sent):
                async with self._unused_quota(server.refusal):
                    if await self._search.takes(higher):
                        server.withdraw_bounds(self.fmt.model)
        if self._has_risen(sent):
            await self._find_bounds()
            return replace(choice, is_capped=True, may_be_longer=True)

        if server.refusal is not None and server.refusal.status == HTTPStatus.PAYMENT_REQUIRED:
            raise ModelError(
                f"your credit at {server.base} pays for {sent:,} tokens an answer, and '{self.prompt.id}' needs more "
                f"({server.refusal.message}); add credit, and repeat the command"
            )
        is_context = server.has_refused_overflow or server.context == self.fmt.model.context
        if not is_cap and is_context and (choice.usage.completion or 0) >= sent:
            return replace(choice, at_end_of_context=True)
        return replace(choice, is_capped=True, may_continue=is_cap and server.is_cap_a_quota)

    def _has_risen(self, sent: int) -> bool:
        """Whether the bound that gave `sent` has been withdrawn, and not only the prompt's estimate has changed."""
        limit = self._highest()
        has_more = limit == self._wanted or limit > sent + _CONTRADICTION * self._known_prompt_tokens() + SLACK_TOKENS
        return self._is_outdated() and has_more

    @asynccontextmanager
    async def _unused_quota(self, failure: Failure) -> AsyncIterator[None]:
        """If `failure` may come from a quota, hold back our other requests until it has recovered from them."""
        if not (isinstance(failure, TransientError) and failure.busy):
            yield
            return
        client = self.sender.client
        async with self.server.pause:
            while client.open_requests:
                await asyncio.sleep(client.retry.first_delay_s)
            if failure.retry_after_s <= client.retry.max_outage_s:
                await asyncio.sleep(client.last_answer_at + failure.retry_after_s - time.monotonic())
            yield


def _is_overflow(failure: Failure) -> bool:
    return isinstance(failure, RequestRejected) and failure.is_too_long
