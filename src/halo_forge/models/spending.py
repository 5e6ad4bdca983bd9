"""Counts what the requests to a paid model cost, and starts none that could pass the user's limit.

A running request is reserved at its token limit, because the earlier answers say nothing about the next one. So the
bill can pass the limit only by a request that runs alone.

The ledger gets an estimate before a request is sent, which stays if the process is killed, and the counts when they
arrive.

A request that never gets its counts keeps a high estimate, because a service may bill hidden thinking, and may write on
after the connection is lost. If it has streamed tokens, that is a multiple of those, plus an allowance for each silent
second. If it has shown nothing, it may be booked at its whole token limit. A request that is refused or fails at once
is free.
"""

from __future__ import annotations

import asyncio
import itertools
import math
import os
import threading
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace

from halo_forge.errors import GenerationStopped, OutOfMoney, StoreError
from halo_forge.types import Prices
from halo_forge.types.figures import ONLY_STATED_COSTS
from halo_forge.types.usage import NO_TOKENS, Charge, Spent, Usage

_POLL_S = 0.02  # the servers of one run have an event loop each, so they can share no condition
_LOOK_EVERY_S = 2.0  # at the progress of a running request
_MARGIN = 2  # on the tokens that a stream has shown, because some services show only a summary of the thinking
_HEADROOM = 1.25  # on a running request's estimate, so that the ledger gets only a few lines for it
_HIDDEN_TOKENS_PER_S = 300  # several times the usual speed of the services that hide a model's thinking
_AT_ONCE_S = (0.25, 2.0)  # an error comes at once if it is quicker than any answer, within these bounds


@dataclass(eq=False)
class Booking:
    """One request.

    Attributes:
        most: the tokens of its prompt and of its limit.
        priced: adds the listed cost to some tokens.
        shown: counts the tokens that its stream has shown so far.
        is_short_test: whether it tests the server with a few tokens.
    """

    most: Usage
    priced: Callable[[Usage], Usage] = lambda usage: usage
    shown: Callable[[], int] = lambda: 0
    is_short_test: bool = False
    id: str = field(default_factory=lambda: os.urandom(6).hex())
    started: float = 0.0
    most_cost: float = 0.0
    _last_shown: int = 0
    _looked_after_s: float = 0.0
    _silent_s: float = 0.0

    @property
    def seconds(self) -> float:
        return time.monotonic() - self.started

    def usage_with(self, tokens: float) -> Usage:
        return self.priced(replace(self.most, completion=math.ceil(min(tokens, self.most.completion or 0))))

    def tokens_so_far(self) -> float:
        """A high estimate: what the stream has shown, and what the model may have thought while it was silent."""
        shown, seconds = self.shown(), self.seconds
        if not self._last_shown or shown == self._last_shown:
            self._silent_s += seconds - self._looked_after_s
        self._last_shown, self._looked_after_s = shown, seconds
        return _MARGIN * shown + _HIDDEN_TOKENS_PER_S * self._silent_s


class Spending:
    """The spending of one run, on all its servers. It is thread-safe.

    Attributes:
        spent: the cost of the requests that have ended, including those of earlier sessions.
        limits_requests: false if the caller reserves money itself, for several requests together.
        correct_estimates: replaces the stored estimates of requests by their tokens, and returns the dollars saved.
    """

    def __init__(self) -> None:
        self.prices: Prices | None = None
        self.limit: float | None = None
        self.spent = Spent()
        self.limits_requests = True
        self.correct_estimates: Callable[[Mapping[str, int]], float] = lambda tokens: 0.0
        self._longest_answer, self._quickest_answer_s = 0, math.inf  # of this session
        self._running: set[Booking] = set()
        self._reserved: list[float] = []
        self._queue: set[tuple[int, int]] = set()  # the places of the requests that wait; the least is next
        self._arrivals = itertools.count()
        self._refused_at = -math.inf
        self._before_start: list[Charge] = []
        self._record: Callable[[Charge], None] = self._before_start.append
        self._lock = threading.Lock()

    def start(
        self, prices: Prices | None, limit: float | None, earlier: Spent, record: Callable[[Charge], None]
    ) -> None:
        """Continue after what was spent `earlier`. Each further booking and correction is passed to `record`."""
        self.prices, self.limit, self.spent, self._record = prices, limit, earlier, record
        for charge in {one.request: one for one in self._before_start}.values():  # tests of the server
            self._charge(charge)
        self._before_start.clear()

    @property
    def is_slowing(self) -> bool:
        """Whether work has waited for money in the last second."""
        return time.monotonic() - self._refused_at < 1

    def cost(self, usage: Usage) -> float:
        return (self.prices or ONLY_STATED_COSTS).cost(usage) or 0.0

    async def book(self, booking: Booking, turns: int) -> None:
        """Wait until there is money for a request, and record it. Raises `GenerationStopped` if there never will be.

        The conversation with the most `turns` goes first, so that the last money finishes some of them. Otherwise the
        requests keep their order, which is the one in which a run that is cut short counts its answers.
        """
        if self.limit is not None and self.limits_requests:
            booking.most_cost = self.cost(booking.usage_with(math.inf))

        place = (-turns, next(self._arrivals))
        try:
            while not self._try_to_book(booking, place):
                await asyncio.sleep(_POLL_S)
        finally:
            with self._lock:
                self._queue.discard(place)

        if self.prices is not None:
            asyncio.get_running_loop().call_later(_LOOK_EVERY_S, self._follow, booking, 0)

    def settle(self, booking: Booking, usage: Usage = NO_TOKENS, *, is_estimate: bool = False) -> None:
        """Correct a booking. Without `usage`, the request was free."""
        with self._lock:
            self._running.remove(booking)
            self._charge(Charge(booking.id, usage, is_estimate))

    def settle_broken(self, booking: Booking, *, stopped_answers: int = 0) -> None:
        """Close a booking that gets no counts. Unless its stream has started, the model may write on unseen.

        `stopped_answers` counts the answers that have most likely ended with the request all the same.
        """
        if booking.shown():
            tokens = booking.tokens_so_far()
        elif stopped_answers:
            tokens = stopped_answers * max(booking.tokens_so_far(), _MARGIN * self._longest_answer)
        else:
            tokens = math.inf
        self.settle(booking, booking.usage_with(tokens), is_estimate=True)

    def recount(self, tokens: Mapping[str, int]) -> None:
        """Count the stopped requests with these ids by the tokens that they have written, and not by estimates."""
        with self._lock:
            self.spent = replace(self.spent, estimated=max(0.0, self.spent.estimated - self.correct_estimates(tokens)))

    def note_answer(self, booking: Booking, tokens: int) -> None:
        with self._lock:
            self._longest_answer = max(self._longest_answer, tokens)
            self._quickest_answer_s = min(self._quickest_answer_s, booking.seconds)

    def affordable_tokens(self, share: float) -> int | None:
        """The output tokens that a `share` of the remaining money pays for; ``None`` without a limit or a price."""
        price = self.cost(replace(NO_TOKENS, completion=1))
        return None if self.limit is None or not price else max(1, int(share * (self.limit - self.spent.total) / price))

    def has_ended_at_once(self, booking: Booking) -> bool:
        """Whether a request has ended too soon for the model to have worked on it."""
        least_s, most_s = _AT_ONCE_S
        return booking.seconds < min(most_s, max(least_s, self._quickest_answer_s))

    def reserve(self, dollars: float, expected: float) -> bool:
        """Reserve `dollars` if the `expected` cost fits now. Raises `GenerationStopped` if it never will."""
        with self._lock:
            if fits := self._fits(self.spent.total + expected, self._reserved):
                self._reserved.append(dollars)
        return fits

    def release(self, dollars: float) -> None:
        with self._lock:
            self._reserved.remove(dollars)

    def _try_to_book(self, booking: Booking, place: tuple[int, int]) -> bool:
        with self._lock:
            is_next = booking.is_short_test or all(place <= other for other in self._queue)
            if booking.most_cost and not (is_next and self._has_money_for(booking)):
                self._queue.add(place)
                return False

            self._record(Charge(booking.id, booking.usage_with(math.inf), is_estimate=True))
            booking.started = time.monotonic()
            self._running.add(booking)
        return True

    def _has_money_for(self, booking: Booking) -> bool:
        # A test may show that stopped answers can be continued, which corrects their estimates.
        spent = self.spent.known if booking.is_short_test else self.spent.total
        reserved = [one.most_cost for one in self._running]
        # Alone, a request needs only the mean cost. Otherwise a limit below the most that it can cost would allow none.
        usual = min(booking.most_cost, self.spent.total / max(1, self.spent.requests))
        return self._fits(spent + (booking.most_cost if reserved else usual), reserved)

    def _follow(self, booking: Booking, recorded_tokens: float) -> None:
        """Keep the ledger's estimate of a running request a little ahead of its stream, in case of a kill."""
        tokens = booking.tokens_so_far() + _HIDDEN_TOKENS_PER_S * _LOOK_EVERY_S
        with self._lock, suppress(StoreError):  # the next sample that is stored reports a full disk
            if booking not in self._running:
                return
            if tokens > recorded_tokens and booking.shown():
                recorded_tokens = _HEADROOM * tokens
                self._record(Charge(booking.id, booking.usage_with(recorded_tokens), is_estimate=True))
        asyncio.get_running_loop().call_later(_LOOK_EVERY_S, self._follow, booking, recorded_tokens)

    def _fits(self, dollars: float, reserved: list[float]) -> bool:
        assert self.limit is not None
        if dollars + sum(reserved) < self.limit:
            return True
        if not reserved:
            raise self._stopped()
        self._refused_at = time.monotonic()
        return False

    def _charge(self, charge: Charge) -> None:
        self.spent = self.spent.plus(self.cost(charge.usage), is_estimate=charge.is_estimate)
        self._record(charge)

    def _stopped(self) -> GenerationStopped:
        total, estimated = (
            f"${usd:,.2f}" if usd >= 1 else f"${round(usd, 4):g}" for usd in (self.spent.total, self.spent.estimated)
        )
        part = f", of which {estimated} is estimated for requests without counts" if self.spent.estimated else ""
        return OutOfMoney(f"the spending limit is reached, after {total} for this run{part}; raise [[--max-cost]]")


def spending_of(engine: object) -> Spending | None:
    """What an engine has spent; ``None`` unless it asks servers."""
    spending = getattr(engine, "spending", None)
    return spending if isinstance(spending, Spending) else None
