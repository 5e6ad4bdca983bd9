"""Counts what the requests to a paid model cost, and starts none that could pass the user's limit.

Each request is booked with an estimate before it is sent, and corrected when its counts arrive. While it runs, it is
reserved at its token limit, because the longest answers finish last. Only while the run is projected to stay far below
the limit, it is reserved by the lengths of the answers so far.
"""

from __future__ import annotations

import asyncio
import math
import os
import threading
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace

from halo_forge.errors import GenerationStopped, OutOfMoney
from halo_forge.types import Prices
from halo_forge.types.figures import ONLY_STATED_COSTS
from halo_forge.types.usage import NO_TOKENS, Charge, Spent, Usage

_POLL_S = 0.02  # the servers of one run have an event loop each, so they can share no condition
_FAR_BELOW = 0.5  # of the limit
_MARGIN, _ENOUGH_ANSWERS = 2, 16  # a multiple of the longest answer, which is higher while there are fewer answers
_HIDDEN_TOKENS_PER_S = 300  # several times the usual speed of the services that hide a model's thinking
_AT_ONCE_S = (0.25, 2.0)  # an error comes at once if it is quicker than any answer, within these bounds


@dataclass(eq=False)
class Booking:
    """One request. `most` has the tokens of its prompt and its limit, and `priced` adds their listed cost."""

    most: Usage
    priced: Callable[[Usage], Usage] = lambda usage: usage
    id: str = field(default_factory=lambda: os.urandom(6).hex())
    started: float = 0.0
    prompt_cost: float = 0.0
    most_cost: float = 0.0

    @property
    def seconds(self) -> float:
        return time.monotonic() - self.started

    def usage_with(self, tokens: float) -> Usage:
        return self.priced(replace(self.most, completion=math.ceil(min(tokens, self.most.completion or 0))))

    def cost_with(self, tokens: float) -> float:
        share = min(1.0, tokens / (self.most.completion or 1))
        return self.prompt_cost + share * (self.most_cost - self.prompt_cost)


@dataclass(slots=True)
class _Answers:
    """The lengths and the times of this session's answers."""

    count: int = 0
    longest: int = 0
    quickest_s: float = math.inf
    slowest_s: float = 0.0

    def add(self, tokens: int, seconds: float) -> None:
        self.count += 1
        self.longest = max(self.longest, tokens)
        self.quickest_s, self.slowest_s = min(self.quickest_s, seconds), max(self.slowest_s, seconds)

    @property
    def margin(self) -> float:
        return _MARGIN * max(1, _ENOUGH_ANSWERS / max(1, self.count))

    def cautious_tokens(self, seconds: float) -> float:
        """What a request may write. The answers say nothing about one that has outlasted them all."""
        return self.margin * self.longest if seconds < self.slowest_s else math.inf


class Spending:
    """The spending of one run, on all its servers. It is thread-safe.

    Attributes:
        spent: the cost of the requests that have ended, including those of earlier sessions.
        limits_requests: false if the caller reserves money itself, for several requests together.
        projected: gives the run's expected total, or ``None`` if that is not known yet.
        correct_estimates: replaces the stored estimates of requests by their tokens, and returns the dollars saved.
    """

    def __init__(self) -> None:
        self.prices: Prices | None = None
        self.limit: float | None = None
        self.spent = Spent()
        self.limits_requests = True
        self.projected: Callable[[], float | None] = lambda: None
        self.correct_estimates: Callable[[Mapping[str, int]], float] = lambda tokens: 0.0
        self._answers = _Answers()
        self._running: set[Booking] = set()
        self._reserved: list[float] = []
        self._waiting_turns: list[int] = []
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

        The conversation with the most `turns` goes first, so that the last money finishes some of them.
        """
        if self.limit is not None and self.limits_requests:
            booking.prompt_cost, booking.most_cost = (self.cost(booking.usage_with(n)) for n in (0, math.inf))

        self._waiting_turns.append(turns)
        try:
            while turns < max(self._waiting_turns) or not self._try_to_book(booking):
                await asyncio.sleep(_POLL_S)
        finally:
            self._waiting_turns.remove(turns)

    def settle(self, booking: Booking, usage: Usage = NO_TOKENS, *, is_estimate: bool = False) -> None:
        """Correct a booking. Without `usage`, the request was free."""
        with self._lock:
            self._running.remove(booking)
            self._charge(Charge(booking.id, usage, is_estimate))

    def settle_broken(self, booking: Booking, seen_tokens: int, *, stopped_answers: int = 0) -> None:
        """Close a booking that gets no counts. The model may have thought unseen, and may have written on.

        `stopped_answers` counts the answers that have most likely ended with the request, so that its time limits them.
        """
        unseen = self._answers.cautious_tokens(booking.seconds)
        if stopped_answers and unseen == math.inf:
            by_time = stopped_answers * _HIDDEN_TOKENS_PER_S * booking.seconds
            unseen = max(by_time, _MARGIN * self._answers.longest)
        self.settle(booking, booking.usage_with(max(_MARGIN * seen_tokens, unseen)), is_estimate=True)

    def recount(self, tokens: Mapping[str, int]) -> None:
        """Count the stopped requests with these ids by the tokens that they have written, and not by estimates."""
        with self._lock:
            self.spent = replace(self.spent, estimated=max(0.0, self.spent.estimated - self.correct_estimates(tokens)))

    def note_answer(self, booking: Booking, tokens: int) -> None:
        with self._lock:
            self._answers.add(tokens, booking.seconds)

    def affordable_tokens(self, share: float) -> int | None:
        """The output tokens that a `share` of the remaining money pays for; ``None`` without a limit or a price."""
        price = self.cost(replace(NO_TOKENS, completion=1))
        return None if self.limit is None or not price else max(1, int(share * (self.limit - self.spent.total) / price))

    def has_ended_at_once(self, booking: Booking) -> bool:
        """Whether a request has ended too soon for the model to have worked on it."""
        least_s, most_s = _AT_ONCE_S
        return booking.seconds < min(most_s, max(least_s, self._answers.quickest_s))

    def reserve(self, dollars: float, expected: float) -> bool:
        """Reserve `dollars` if the `expected` cost fits now. Raises `GenerationStopped` if it never will."""
        with self._lock:
            if fits := self._fits(self._reserved, expected):
                self._reserved.append(dollars)
        return fits

    def release(self, dollars: float) -> None:
        with self._lock:
            self._reserved.remove(dollars)

    def _try_to_book(self, booking: Booking) -> bool:
        with self._lock:
            expected = min(booking.most_cost, self.spent.total / max(1, self.spent.requests))
            if booking.most_cost and not self._fits(self._reservations(), expected):
                return False

            # This entry stays if the process is killed.
            self._record(Charge(booking.id, booking.usage_with(self._answers.cautious_tokens(0)), is_estimate=True))
            booking.started = time.monotonic()
            self._running.add(booking)
        return True

    def _reservations(self) -> list[float]:
        assert self.limit is not None
        projected, answers = self.projected(), self._answers
        if projected is None or projected > _FAR_BELOW * self.limit:
            return [one.most_cost for one in self._running]
        # Some request always outlasts the others, so the margin applies to the time too.
        return [one.cost_with(answers.cautious_tokens(one.seconds / answers.margin)) for one in self._running]

    def _fits(self, reserved: list[float], expected: float) -> bool:
        assert self.limit is not None
        if self.spent.total + sum(reserved) + expected < self.limit:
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
        return OutOfMoney(f"the spending limit is reached, after {total} for this run{part}; raise --max-cost")


def spending_of(engine: object) -> Spending | None:
    """What an engine has spent; ``None`` unless it asks servers."""
    spending = getattr(engine, "spending", None)
    return spending if isinstance(spending, Spending) else None
