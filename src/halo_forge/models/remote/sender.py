"""The one place that sends a prompt to a server, and counts its cost. `requesting` has the remedies for failures."""

from __future__ import annotations

import asyncio
import math
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Protocol

from halo_forge.errors import ModelError
from halo_forge.models.base import SamplingSettings
from halo_forge.models.messages import Message, Prompt, Request
from halo_forge.models.remote.apis.cache_marks import CacheMarks
from halo_forge.models.remote.apis.reply import Choice, ReplyReader, StartReader
from halo_forge.models.remote.apis.request_format import RequestFormat, request_body, request_headers
from halo_forge.models.remote.connecting.http import Backoff, Reader, ServerClient
from halo_forge.models.remote.discovery import servers
from halo_forge.models.remote.discovery.listed_prices import Pricing
from halo_forge.models.remote.discovery.opened_thinking import OpenedThinking
from halo_forge.models.remote.early_stop import EarlyStop, StreamWatch
from halo_forge.models.remote.failures import (
    Failure,
    NoAnswer,
    RequestRejected,
    TransientError,
    is_server_error,
    may_be_billed,
)
from halo_forge.models.remote.refusals import RefusalTest
from halo_forge.models.remote.running import StreamReport
from halo_forge.models.remote.server_kinds import OLLAMA
from halo_forge.models.remote.server_limits import ServerLimits
from halo_forge.models.remote.tiers import Tier
from halo_forge.models.spending import Booking, Spending
from halo_forge.types import JSONObject, PromptStyle
from halo_forge.types.usage import Usage

CONTROL_QUESTION = "Reply with OK."
_MAX_TEST_TOKENS = 32  # such a request tests the server, and says nothing about the length of answers


class _PaidReader[T](Reader[T], Protocol):
    @property
    def usage(self) -> Usage | None: ...

    @property
    def has_counts(self) -> bool: ...

    @property
    def tier(self) -> Tier: ...


def control_question(prompt: Prompt) -> Prompt:
    """A harmless prompt with the settings of `prompt`, which shows whether the server works at all."""
    return replace(prompt, messages=(Message("user", CONTROL_QUESTION),), text=CONTROL_QUESTION, tools=(), written=None)


def tokens_left(prompt: Prompt, settings: SamplingSettings, style: PromptStyle) -> int:
    """What the run's limit leaves for the answer to `prompt`."""
    return max(1, settings.of(prompt).token_limit(thinks=style is PromptStyle.CHAT) - prompt.written_tokens)


@dataclass(frozen=True, slots=True)
class Sender:
    """Sends requests in one format."""

    client: ServerClient
    settings: SamplingSettings
    fmt: RequestFormat
    early_stop: EarlyStop
    limits: ServerLimits
    spending: Spending
    cache_marks: CacheMarks
    opened_thinking: OpenedThinking
    pricing: Pricing
    check_model: Callable[[str], None]

    @property
    def url(self) -> str:
        return (self.client.root if self.fmt.api.is_native else self.client.base) + self.fmt.api.path

    async def send(
        self, request: Request, max_tokens: int | None, held_back: str = "", *, is_test: bool = False
    ) -> list[Choice]:
        """Make one attempt. Raises `RequestRejected` or `TransientError`.

        `held_back` is the white space that token healing took off the prompt.
        """

        async def post(body: JSONObject) -> list[Choice]:
            booking, reader = self._booking(request, max_tokens), self._reader(request, max_tokens)
            if request.prompt.running is not None and not is_test:
                opening = self.opened_thinking.known if self.fmt.style is PromptStyle.CHAT else None
                reader.report = StreamReport(request, booking.id, opening.marks.opening if opening else "", held_back)
            is_short = max_tokens is not None and max_tokens <= _MAX_TEST_TOKENS
            booking.is_short_test = is_test and is_short
            try:
                choices = await self._post(request, body, reader, booking)
            except (RequestRejected, TransientError) as failure:
                failure.unfinished = () if reader.report is None else reader.report.so_far()
                raise

            seconds = round(min(booking.seconds, choices[0].seconds or math.inf), 4)  # without the wait in its queue
            if (tokens := choices[0].usage.completion) and not (is_test or is_short):
                self.spending.note_answer(booking, tokens)
            return [
                replace(choice, usage=self.pricing.of_reply(choice.usage, reader.tier), seconds=seconds)
                for choice in choices
            ]

        body = request_body(request, self.settings, self.fmt, max_tokens)
        is_marked = self.cache_marks.are_sent and self.fmt.api.takes_cache_marks
        try:
            return await (self.cache_marks.send(body, post) if is_marked else post(body))
        except (RequestRejected, TransientError) as failure:
            if failure.is_about_tool_call if isinstance(failure, RequestRejected) else failure.may_be_refusal:
                await servers.free_ollama_slot(self.client, self.fmt.model)
            raise

    async def control(self, request: Request, max_tokens: int | None, *, reads_all: bool = False) -> Failure | None:
        """Send a control request once, and return its failure. By default, it is closed at its first token."""
        body = request_body(request, self.settings, self.fmt, max_tokens)
        booking = self._booking(request, max_tokens)
        try:
            await self._post(request, body, self._reader(request, max_tokens) if reads_all else StartReader(), booking)
        except TransientError as error:
            return error
        except RequestRejected as rejected:
            return None if rejected.hit_limit_in_thinking else rejected  # then the model did run
        return None

    async def short_answer(
        self, request: Request, max_tokens: int, test: RefusalTest, attempts: float = math.inf
    ) -> Choice:
        """A few tokens that test the server. Temporary errors are retried, in at most so many `attempts`."""
        backoff = self.backoff(request)
        while True:
            try:
                return (await self.send(replace(request, count=1), max_tokens, is_test=True))[0]
            except TransientError as error:
                if (attempts := attempts - 1) <= 0:
                    raise NoAnswer(f"the server failed each time it was asked: {error}") from error
                await test.record_failure(error)
                await backoff.wait(error)

    async def count_tokens(self, request: Request, test: RefusalTest) -> int | None:
        """The tokens of a prompt. Some servers count them only in a reply that is not streamed."""
        choice = await self.short_answer(request, self.fmt.min_token_limit, test)
        if choice.usage.prompt is None and "stream" not in self.fmt.dropped:
            unstreamed = replace(self.fmt, dropped=self.fmt.dropped | {"stream"})
            with suppress(RequestRejected):
                return await replace(self, fmt=unstreamed).count_tokens(request, test)
        return choice.usage.prompt

    def backoff(self, request: Request) -> Backoff:
        return Backoff(self.client, f"problem '{request.prompt.id}'")

    async def _post[T](self, request: Request, body: JSONObject, reader: _PaidReader[T], booking: Booking) -> T:
        api, url = self.fmt.api, self.url
        headers = request_headers(request, self.settings, self.fmt)
        booking.shown = lambda: (reader.usage or Usage()).completion or 0
        await self.spending.book(booking, len(request.prompt.messages))

        is_broken, stopped_answers = True, 0
        try:
            answer = await self.client.request_once(url, body, reader, headers, as_anthropic=api.has_anthropic_headers)
        except (RequestRejected, TransientError) as failure:
            is_broken = failure.has_broken_off = may_be_billed(
                failure, at_once=self.spending.has_ended_at_once(booking)
            )
            stopped_answers = request.count if is_server_error(failure) else 0
            raise
        except ModelError:  # a certificate or a proxy has kept it from the server
            is_broken = False
            raise
        except asyncio.CancelledError:  # most services stop when their stream is closed
            stopped_answers = request.count if body.get("stream") else 0
            raise
        else:
            is_broken = False
            return answer
        finally:
            self._settle(booking, reader, stopped_answers, is_broken=is_broken)

    def _booking(self, request: Request, max_tokens: int | None) -> Booking:
        prompt = self.limits.estimated_tokens(request.prompt)
        limit = max_tokens or tokens_left(request.prompt, self.settings, self.fmt.style)
        return Booking(Usage(prompt, request.count * limit, cache_write=prompt), self.pricing.at_most)

    def _settle[T](self, booking: Booking, reader: _PaidReader[T], stopped_answers: int, *, is_broken: bool) -> None:
        usage = reader.usage
        if is_broken and not reader.has_counts:
            self.spending.settle_broken(booking, stopped_answers=stopped_answers)
        elif usage is None:
            self.spending.settle(booking)
        else:
            usage = self.pricing.of_reply(replace(usage, prompt=usage.prompt or booking.most.prompt), reader.tier)
            self.spending.settle(booking, usage, is_estimate=not reader.has_counts)

    def _reader(self, request: Request, max_tokens: int | None) -> ReplyReader:
        prompt = request.prompt
        settings = self.settings.of(prompt)
        style = self.fmt.style
        may_end_early = settings.ends_loops or prompt.program_end_for(style) is not None
        return ReplyReader(
            request.count,
            max_tokens or tokens_left(prompt, settings, style),
            is_chat=style is PromptStyle.CHAT,
            is_ollama=self.fmt.model.kind is OLLAMA,
            has_tools=bool(prompt.tools),
            context=self.fmt.ollama_context or self.fmt.model.context,
            ends_here=StreamWatch(self.early_stop, prompt, style, settings).ends_here if may_end_early else None,
            check_model=self.check_model,
        )
