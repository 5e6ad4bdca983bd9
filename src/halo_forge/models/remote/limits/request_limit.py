"""Chooses the token limit that a request states, and adapts it to what `limit_search` finds out.

Servers refuse, book or price the number in a request, and some cut an answer at a low default if there is none. So a
request states the run's limit unless the server is known to need none, or has shown that it minds the number. A lower
limit is then only a guess, which is raised if it cuts an answer.

A limit that the user chose is lowered only to the rest of the context.
"""

from __future__ import annotations

import asyncio
import math
import time
from dataclasses import replace
from http import HTTPStatus

from halo_forge.advice import say
from halo_forge.errors import GenerationStopped
from halo_forge.models.messages import Request
from halo_forge.models.remote.apis.reply import Choice
from halo_forge.models.remote.failures import AnswerFailed, Failure, RequestRejected, TransientError, is_throttling
from halo_forge.models.remote.limits.limit_search import MAX_CONTROLS, LimitSearch, stated_limit
from halo_forge.models.remote.refusals import RefusalTest
from halo_forge.models.remote.sender import Sender, tokens_left
from halo_forge.models.remote.server_kinds import MIN_TOKEN_LIMIT, Overflow
from halo_forge.models.remote.server_limits import SLACK_TOKENS, ServerLimits
from halo_forge.models.token_limit import ANSWER_TOKENS
from halo_forge.types import FinishReason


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
        self._search = LimitSearch(server, sender, request)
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
        async with self.server.lock:
            if self.prompt.written and self.value() is None:
                await self._test_for_cap()
            self._sent = self.value()
            self._revision = self.server.revision
        return self._sent

    async def adapt(self, failure: Failure) -> bool:
        """Learn from a failed attempt, and return whether to send the request with another limit."""
        if failure.status in (None, HTTPStatus.UNAUTHORIZED) or not self.fmt.has_limit:
            return False
        self._failures += 1
        self._search.was_rejected = isinstance(failure, RequestRejected)
        if _is_overflow(failure) and await self._adapt_to_context(failure):
            return True

        async with self.server.lock:
            if not self._is_outdated():
                await (self._test_throttling(failure) if is_throttling(failure) else self._test_refusal(failure))
        if self._is_outdated():
            self._failures = 0
        return self._is_outdated()

    async def answered(self, choice: Choice) -> Choice:
        """Learn from an answer, and mark it if it was cut early. Low credit stops the run if it has cut one."""
        server = self.server
        tokens = choice.usage.completion or 0
        server.note_answer(self._sent, self.prompt, choice.usage.prompt)
        self._search.takes_prompt = True
        if choice.finish is not FinishReason.LENGTH or max(tokens, self._sent or 0) >= self._wanted:
            return choice
        if self._sent is not None:
            is_below_limit = not choice.is_estimated and 0 < tokens < self._sent - SLACK_TOKENS  # so it cut nothing
            return replace(choice, is_capped=True) if is_below_limit else await self._cut_at_bound(choice, self._sent)
        if server.is_own_end(choice.usage) or not self.fmt.has_limit:
            return replace(choice, is_capped=True)

        server.own_cuts.add(choice.usage)
        choice = replace(choice, is_capped=True, had_no_limit=True)
        if self.value() is not None:
            server.say_once(
                say("cuts an answer without a token limit, so it gets one; a lower [[--max-tokens]] may be faster")
            )
            await self._test_whole_limit()
        if server.is_guess and self._highest() <= tokens + SLACK_TOKENS:
            return await self._cut_at_bound(choice, max(tokens, self._highest()))
        return replace(choice, may_be_longer=self.value() is not None, may_continue=server.is_cap_a_quota)

    def value(self) -> int | None:
        """The limit that follows from what is known now."""
        server, limit = self.server, self._highest()
        if not self._has_room or (self.prompt.written and server.cap):
            return limit

        allows_rest = self.fmt.model.kind.overflow is Overflow.NEEDS_NO_LIMIT and self._room() < self._wanted
        may_omit = not self.fmt.api.needs_limit and server.may_omit(limit + self.prompt.written_tokens)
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
        is_affordable = server.controls < MAX_CONTROLS // 2 or not server.has_taken(self._sent)
        if may_lower and is_affordable and not is_retry_cheaper and (_is_overflow(failure) or not is_proven):
            await self._lower(self._sent if _is_overflow(failure) else self._limit_to_test())

    async def _test_throttling(self, failure: Failure) -> None:
        server, running = self.server, self.sender.client.open_requests
        if self._wanted < ANSWER_TOKENS:
            return
        may_be_booked = self._sent is not None and not server.books
        if may_be_booked and server.throttles_most(running) and server.is_test_due("throttled"):
            self._note_booking(await self._search.control(MIN_TOKEN_LIMIT) is None)

        # A quota below the limit refuses it for good. One that is only used up for now must not shorten answers.
        may_never_fit = not server.has_taken(self._sent) and (isinstance(failure, RequestRejected) or not running)
        if self._has_room and may_never_fit and not self._is_outdated():
            await self._wait_for_quota(failure)
            await self._lower(self._limit_to_test())

    def _note_booking(self, books: bool) -> None:
        if books and not self.server.books:
            self.server.books = True
            self.server.revision += 1
            gets_none = say(", so it gets none; [[--max-tokens]] sends one")
            effect = say("; a lower [[--max-tokens]] may be faster") if self.value() else gets_none
            self.server.say_once("throttles high token limits%s", effect)

    def _limit_to_test(self) -> int | None:
        """A control prompt is a few tokens longer, so at the end of the context it would fail for another reason."""
        total = (self.prompt_tokens or 0) + (self._sent or 0) + SLACK_TOKENS
        fills_context = total >= (self.server.context or math.inf)
        return max(self.fmt.min_token_limit, self._sent - SLACK_TOKENS) if self._sent and fills_context else self._sent

    async def _lower(self, limit: int | None) -> None:
        """If the server refuses `limit`, find and remember one that it takes."""
        server = self.server
        if (refusal := await self._search.refusal(limit)) is None:
            return
        server.revision += 1
        server.needs_limit |= limit is None
        self._note_booking(is_throttling(refusal))
        if server.context is not None:  # perhaps only the estimate of the prompt's tokens was too low
            await self._count()
        if limit is None or self.value() is None or self._is_lower():
            return

        taken = await self._search.lower(limit, refusal, self._known_prompt_tokens())
        self._set_bound(taken, includes_prompt=_is_overflow(refusal), is_guess=True)
        if not server.has_refused_overflow:
            server.say_once("gets a limit of %s tokens, since it refuses more (%s)", f"{taken:,}", refusal.message)

    def _set_bound(self, limit: int | None, *, includes_prompt: bool = False, is_guess: bool = False) -> None:
        """Replace what control requests have shown earlier. Without a `limit`, the server takes more again."""
        server, listed = self.server, ServerLimits.of(self.fmt.model, self.server.base)
        server.cap = listed.cap if limit is None or includes_prompt else limit
        if limit is None:
            server.context, server.refusal = listed.context, None
        elif includes_prompt:
            server.context = limit + self._known_prompt_tokens()
        server.is_guess = is_guess
        server.revision += 1

    async def _test_whole_limit(self) -> None:
        """Test the limit of an uninterrupted answer. A continuation asks for less, so it might miss a cap."""
        async with self.server.lock:
            if self.server.cap is None and not self.server.has_taken(limit := self.value()):
                await self._lower(limit)

    async def _test_for_cap(self) -> None:
        """Requests without a limit show a cap only when it cuts one, so an answer in two parts could outgrow it."""
        server, written = self.server, self.prompt.written_tokens
        limit = self._highest() + written - SLACK_TOKENS  # a control prompt is a few tokens longer
        if server.books or server.has_taken(limit) or not server.is_test_due("continued"):
            return
        search = self._search.without_prefill()
        if (refusal := await search.refusal(limit)) is None or _is_overflow(refusal):
            return
        if is_throttling(refusal):
            self._note_booking(books=True)
        else:
            self._set_bound(await search.lower(limit, refusal, self._known_prompt_tokens() - written), is_guess=True)

    async def _cut_at_bound(self, choice: Choice, sent: int) -> Choice:
        """Mark an answer that a lowered limit has cut, after testing whether the server takes more."""
        server = self.server
        self.prompt_tokens = self.prompt_tokens or choice.usage.prompt
        async with server.lock:
            # Another request may have raised a guessed cap meanwhile, but by too little for `_has_risen`.
            is_cap = sent + (SLACK_TOKENS if server.cap else 0) >= self._rest_of_cap()
            refusal = server.refusal if is_cap or server.context != self.fmt.model.context else None
            if refusal is not None and not self._has_risen(sent):
                bound = max(sent, server.cap or 0) if is_cap else sent + self.prompt.written_tokens
                await self._raise_bound(bound, refusal)
        if self._has_risen(sent):
            await self._test_whole_limit()  # a bound that is withdrawn may have hidden another
            if not self._has_risen(sent):
                return await self._cut_at_bound(choice, sent)
            return replace(choice, is_capped=True, may_be_longer=True)

        lacks_credit = isinstance(refusal, RequestRejected) and refusal.is_out_of_credit
        if refusal is not None and (lacks_credit or refusal.status == HTTPStatus.PAYMENT_REQUIRED):
            raise GenerationStopped(
                f"your credit at {server.base} pays for {sent:,} tokens an answer, and '{self.prompt.id}' needs more "
                f"({refusal.message}); add credit"
            )
        is_context = server.has_refused_overflow or server.context == self.fmt.model.context
        if not is_cap and is_context and (choice.usage.completion or 0) >= sent:
            return replace(choice, at_end_of_context=True)
        if refusal is not None and server.is_guess:
            what = f"throttles high token limits, and {sent:,} tokens did not suffice"
            choice = replace(choice, error_if_cut=server.advice(what, server.refusal or refusal))
        return replace(choice, is_capped=True, may_continue=is_cap and server.is_cap_a_quota)

    async def _raise_bound(self, bound: int, refusal: Failure) -> None:
        """All limits here are those of an uninterrupted answer."""
        server, written = self.server, self.prompt.written_tokens
        search, prompt_tokens = self._search.without_prefill(), self._known_prompt_tokens() - written
        if (server.is_cap_a_quota or not server.is_guess) and server.is_test_due("cut"):  # the bound may be gone
            await self._wait_for_quota(refusal)
            limit = server.refused if server.is_guess else min(2 * bound + prompt_tokens, self._wanted + written)
            stated = stated_limit(refusal, server.refused, prompt_tokens)
            if (failure := await search.refusal(limit, doubts_quota=server.is_guess and not stated)) is None:
                self._set_bound(None)
            elif server.is_guess and not is_throttling(failure):
                server.refusal, server.refused = failure, limit
            elif server.is_guess and stated > bound and await search.refusal(stated) is None:
                self._set_bound(stated)

        if server.is_guess and not server.is_cap_a_quota:
            highest = await search.highest(bound)
            if _is_overflow(refusal):  # the guess was one of the context, and the bound may turn out to be a cap
                server.context = ServerLimits.of(self.fmt.model, server.base).context
            if highest and not server.is_cap_a_quota and await search.includes_prompt(highest):
                self._set_bound(highest - written, includes_prompt=True)
            else:
                self._set_bound(highest, is_guess=bool(highest) and server.is_cap_a_quota)

    def _has_risen(self, sent: int) -> bool:
        return self._revision != self.server.revision and self._highest() > sent + SLACK_TOKENS

    async def _wait_for_quota(self, failure: Failure) -> None:
        """If `failure` comes from a quota, wait until that has recovered from our requests."""
        client = self.sender.client
        if self.server.books and isinstance(failure, TransientError) and failure.busy:
            while client.open_requests:
                await asyncio.sleep(client.retry.first_delay_s)
            if failure.retry_after_s <= client.retry.max_outage_s:
                await asyncio.sleep(client.last_answer_at + failure.retry_after_s - time.monotonic())


def _is_overflow(failure: Failure) -> bool:
    return isinstance(failure, RequestRejected) and failure.is_too_long
