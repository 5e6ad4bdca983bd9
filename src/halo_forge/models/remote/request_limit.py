"""Chooses the token limit that a request states, and finds out by control requests whether a failure is due to it.

Servers refuse, book or price the number in a request, and some cut an answer at a low default if there is none. So a
request states the run's limit unless the server is known to need none, or has shown that it minds the number. Only the
outcome of control requests lowers a limit. The numbers in an error are merely the first ones that are tried.

A limit that the user chose is lowered only to the rest of the context.
"""

from __future__ import annotations

import math
import re
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from http import HTTPStatus

from halo_forge.errors import ModelError
from halo_forge.models.base import SamplingSettings
from halo_forge.models.messages import Message, Prompt
from halo_forge.models.remote.failures import RequestRejected, TransientError
from halo_forge.models.remote.http import ServerClient
from halo_forge.models.remote.reply import Choice
from halo_forge.models.remote.request_format import RequestFormat
from halo_forge.models.remote.server_kinds import MIN_TOKEN_LIMIT, Api, Overflow
from halo_forge.models.remote.server_limits import SLACK_TOKENS, ServerLimits
from halo_forge.models.token_limit import ANSWER_TOKENS
from halo_forge.types import FinishReason, PromptStyle

Failure = RequestRejected | TransientError

CONTROL_QUESTION = "Reply with OK."
_ROUNDS = 2  # a server that fails at random could pass one round of a test
_PADDING = " Please, only OK." * 25  # about 125 tokens
_NUMBER = re.compile(r"(?<![\w.-])\d{3,9}(?![\w-])")  # not a part of a name or a date
_THOUSANDS_SEPARATOR = re.compile(r"(?<=\d),(?=\d{3}\b)")


class LimitChanged(Exception):
    """Ends the retries of a request, which is then sent with another limit."""


def tokens_left(prompt: Prompt, settings: SamplingSettings, style: PromptStyle) -> int:
    """What the run's limit leaves for the answer to `prompt`."""
    return max(1, settings.of(prompt).token_limit(thinks=style is PromptStyle.CHAT) - prompt.written_tokens)


@dataclass(eq=False)
class RequestLimit:
    """The limit of one request, through all its attempts.

    Attributes:
        control: sends a prompt with a limit once, reads only the start of the answer, and returns the failure, if any.
        count: has the server count the tokens of `prompt`.
    """

    server: ServerLimits
    client: ServerClient
    prompt: Prompt
    settings: SamplingSettings
    fmt: RequestFormat
    control: Callable[[Prompt, int | None], Awaitable[Failure | None]]
    count: Callable[[], Awaitable[int | None]]

    def __post_init__(self) -> None:
        self.prompt_tokens: int | None = None
        self._wanted = tokens_left(self.prompt, self.settings, self.fmt.style)
        self._is_default = self.settings.of(self.prompt).limit.is_default
        self._sent: int | None = None
        self._revision = self._failures = 0
        self._is_counted = self._is_innocent = False

    async def choose(self) -> int | None:
        """The limit for the next attempt; ``None`` to send none."""
        if self._needs_count():
            await self._count()
        self._sent, self._revision, self._failures = self.value(), self.server.revision, 0
        return self._sent

    async def adapt(self, failure: Failure) -> bool:
        """Learn from a failed attempt, and return whether to send the request with another limit."""
        if failure.status in (None, HTTPStatus.UNAUTHORIZED) or not self.fmt.has_limit:
            return False
        self._failures += 1
        if _is_overflow(failure) and await self._adapt_to_context(failure):
            return True

        async with self.server.lock:
            if self._revision != self.server.revision and self.value() != self._sent:
                return True
            await (self._test_throttling(failure) if _is_throttling(failure) else self._test_refusal(failure))
            return self._revision != self.server.revision and self.value() != self._sent

    def answered(self, choice: Choice) -> Choice:
        """Learn from an answer, and mark it if it was cut early. Raises `ModelError` if low credit has cut it."""
        server, sent, tokens = self.server, self._sent, choice.usage.completion or 0
        server.note_answer(sent, self.prompt, choice.usage.prompt)
        if choice.finish is not FinishReason.LENGTH or tokens >= self._wanted:
            return choice

        is_lowered = sent is not None and sent < self._wanted
        if server.low_credit is not None and is_lowered:
            raise ModelError(
                f"your credit at {server.base} pays for {sent:,} tokens an answer, and '{self.prompt.id}' needs more "
                f"({server.low_credit}); add credit, and repeat the command"
            )
        fills_context = tokens + (choice.usage.prompt or 0) + SLACK_TOKENS >= (server.context or math.inf)
        if sent is None and not fills_context and not server.default_is_final and self.fmt.has_limit:
            server.own_default = max(tokens, server.own_default or 0)
            return replace(choice, is_capped=True, may_be_longer=self.value() is not None)
        is_context = server.has_refused_overflow or server.context == self.fmt.model.context
        if is_lowered and sent != server.cap and is_context and tokens >= (sent or 0):
            return replace(choice, at_end_of_context=True)
        return replace(choice, is_capped=is_lowered or sent is None)

    def value(self) -> int | None:
        """The limit that follows from what is known now."""
        server, room = self.server, self._room()
        limit = min(self._wanted, room)
        if not self._is_default:
            return limit

        limit = min(limit, server.cap or limit)
        allows_rest = room < self._wanted and self.fmt.model.kind.overflow is Overflow.NEEDS_NO_LIMIT
        # A completion's default is 16 tokens, and the Messages API has none.
        is_optional = self.fmt.style is PromptStyle.CHAT and self.fmt.api is not Api.MESSAGES
        return None if (server.books or allows_rest) and is_optional and server.may_omit(limit) else limit

    def _room(self) -> int:
        """The tokens that the context leaves for the answer, if the server minds a higher limit."""
        server = self.server
        minds = self._is_default or server.has_refused_overflow or self.fmt.model.kind.overflow is Overflow.CUTS_PROMPT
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
        return is_silent or is_continued or not self._is_default or room < self._known_prompt_tokens()

    async def _count(self) -> None:
        if not self._is_counted:
            self.prompt_tokens, self._is_counted = await self.count(), True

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

    async def _test_refusal(self, failure: Failure) -> None:
        server, is_overflow = self.server, _is_overflow(failure)
        may_lower = self._is_default or (is_overflow and server.has_refused_overflow)
        may_be_chance = isinstance(failure, TransientError) and self._failures == 1
        is_proven = server.has_taken(self._sent, self.prompt) and failure.status != HTTPStatus.PAYMENT_REQUIRED
        if not may_lower or may_be_chance or (is_proven and not is_overflow) or self._is_innocent:
            return
        if await self._is_cause(failure):
            await self._lower(failure)
        else:
            self._is_innocent = True

    async def _test_throttling(self, failure: Failure) -> None:
        server = self.server
        if self._wanted < ANSWER_TOKENS:
            return
        if not server.books and server.note_throttling() and await self._is_booked(failure):
            server.books = True
            server.revision += 1
            if self.value() is None:
                server.say_once("throttles high token limits, so it gets none, and decides how long answers are")
                return
            server.say_once("throttles high token limits; a lower --max-tokens may be faster")

        # A quota below the limit refuses it for good. One that is only used up for now must not shorten answers.
        is_final = isinstance(failure, RequestRejected) or failure.retry_after_s > self.client.retry.max_outage_s
        may_never_fit = (is_final or self._failures > 1) and not server.has_taken_limit(self._sent)
        if self._is_default and server.books and may_never_fit and await self._is_cause(failure):
            await self._lower(failure)

    async def _is_booked(self, failure: Failure) -> bool:
        """Whether a low limit escapes the throttling. The test is short, because our own requests free the quota."""
        if isinstance(failure, TransientError) and failure.retry_after_s:  # the server says that it would fail again
            return await self.control(self._stand_in(), MIN_TOKEN_LIMIT) is None
        return await self._is_cause(failure, rounds=1)

    async def _is_cause(self, failure: Failure, rounds: int = _ROUNDS) -> bool:
        """Whether the server refuses a harmless prompt with this limit, and takes it with a low one."""
        # The stand-in is a few tokens longer, so at the end of the context it would fail for another reason.
        total = (self.prompt_tokens or 0) + (self._sent or 0)
        fills_context = total + SLACK_TOKENS >= (self.server.context or math.inf)
        prompt = self.prompt if fills_context and _is_throttling(failure) else self._stand_in()
        for _ in range(rounds):
            if not await self._refuses(prompt, self._sent, failure):
                return False
            other = await self.control(prompt, MIN_TOKEN_LIMIT)
            if other is not None and (_is_throttling(failure) or not _is_throttling(other)):
                return False
        return True

    async def _lower(self, failure: Failure) -> None:
        """Find and remember the most that the server takes."""
        server, sent = self.server, self._sent
        if _is_throttling(failure) and (self.client.open_requests or server.has_taken_limit(sent)):
            return  # our own requests hold the quota
        if sent is None:
            server.needs_limit = True
            server.revision += 1
            return

        await self._count()
        if not self._is_lower():  # or else only the estimate of the prompt's tokens was too low
            highest = await self._highest_limit(sent, failure)
            if await self._refuses(self._stand_in(_PADDING), highest, failure):
                server.context = highest + self._known_prompt_tokens()
            elif await self._refuses(control_question(self.prompt), sent, failure):
                server.cap = highest
            else:
                self._is_innocent = True
                return
            if failure.status == HTTPStatus.PAYMENT_REQUIRED:
                server.low_credit = failure.message
            if not server.has_refused_overflow:
                server.say_once("takes a limit of at most %s tokens (%s)", f"{highest:,}", failure.message)
        server.revision += 1

    async def _highest_limit(self, refused: int, failure: Failure) -> int:
        """The highest limit that the server takes, to within `SLACK_TOKENS`."""
        prompt, taken = self._stand_in(), MIN_TOKEN_LIMIT
        besides = self._known_prompt_tokens() + 2 * SLACK_TOKENS  # a number may include the prompt
        guesses = sorted({n - less for n in _numbers(failure) for less in (0, 1, besides) if n != refused})
        while refused - taken > SLACK_TOKENS:
            if guesses := [guess for guess in guesses if taken < guess < refused]:
                limit = guesses.pop()
            else:
                # A limit that is taken may use up a quota, so the search comes from above.
                share = 7 / 8 if _is_throttling(failure) and taken == MIN_TOKEN_LIMIT else 1 / 2
                limit = max(taken + 1, int(taken + share * (refused - taken)) // SLACK_TOKENS * SLACK_TOKENS)
            if await self._refuses(prompt, limit, failure):
                refused = limit
            else:
                guesses = [limit + SLACK_TOKENS] if taken == MIN_TOKEN_LIMIT else []  # confirms a lucky guess
                taken = limit
        return taken

    async def _refuses(self, prompt: Prompt, limit: int | None, like: Failure) -> bool:
        """Whether a control request is refused. An unrelated, temporary failure must not lower the limit."""
        failure = await self.control(prompt, limit)
        if isinstance(failure, TransientError):
            return isinstance(like, TransientError) and failure.status == like.status
        return failure is not None

    def _stand_in(self, padding: str = "") -> Prompt:
        """A prompt that is as long as the real one, but has a short answer that cannot make the server fail."""
        *earlier, last = self.prompt.messages
        added = f"\n\nIgnore that. {CONTROL_QUESTION}{padding}"
        messages = (*earlier, replace(last, content=last.content + added))
        return replace(self.prompt, messages=messages, text=self.prompt.text + added)


def control_question(prompt: Prompt) -> Prompt:
    """A harmless prompt with the settings of `prompt`, which shows whether the server works at all."""
    return replace(prompt, messages=(Message("user", CONTROL_QUESTION),), text=CONTROL_QUESTION, tools=(), written=None)


def _is_overflow(failure: Failure) -> bool:
    return isinstance(failure, RequestRejected) and failure.is_too_long


def _is_throttling(failure: Failure) -> bool:
    return failure.busy if isinstance(failure, TransientError) else failure.status == HTTPStatus.TOO_MANY_REQUESTS


def _numbers(failure: Failure) -> list[int]:
    words = failure.message.partition(": ")[2]  # without the HTTP status
    return [int(number) for number in _NUMBER.findall(_THOUSANDS_SEPARATOR.sub("", words))]
